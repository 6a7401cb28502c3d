// Adds, lists and deletes the certificates that the cluster orders with a DNS challenge (ADR 66). No operation here
// returns the credentials of a DNS provider.
import { isNumericHost } from '#model/core/address.ts';
import { advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf, prefixOf, reportsPrefix } from '#model/core/keys.ts';
import {
  certificateJobName,
  certificateStack,
  coversHost,
  type DnsCertificate,
  orderedDomainsOf,
  providerSecret,
} from '#model/ingress/dns-certificates.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { encodeVariables } from '#model/secrets/secrets.ts';
import { isVariableName } from '#model/stacks/rules.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { runsOf, stopRun } from '#ops/jobs/runs.ts';
import { existsWithoutServices } from '#model/stacks/existence.ts';
import { deleteWithSecret, readValid, validated, writeNamed } from '#ops/store/change.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { tableReader } from '#ops/store/snapshot.ts';
import { type Row, type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { orderProgress } from '#plan/explain/findings/dns-certificates.ts';
import { hostCertificates } from '#plan/explain/findings/https.ts';
import {
  certificateJob,
  defaultLegoImage,
  isCertificateJob,
  jobVariables,
  withoutOrder,
} from '#plan/ingress/dns-certificates/job.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { checkHostName } from './dns.ts';

export interface NewDnsCertificate {
  /** Such as `*.example.org`. The first one identifies the certificate. */
  domains: string[];
  /** lego's code of the DNS provider, such as `cloudflare`. */
  provider: string;
  /** The environment variables that lego needs for the provider. */
  variables: Record<string, string>;
  /** An image with lego 4 and a shell. Default: `goacme/lego:v4.35.2`. */
  image?: string | undefined;
}

/** A certificate, and the result of its last order. */
export interface ListedDnsCertificate extends Pick<DnsCertificate, 'failure' | 'issued' | 'job'> {
  domains: string[];
  provider: string;
}

/** As the cluster's record allows. */
const maxDomains = 100;
const maxCertificates = 64;
const firstFormat = 4;

/**
 * Lets the cluster order and renew a certificate, or replaces the settings of the one with the same first domain. It
 * orders none if nothing has changed, and the last order has succeeded. Throws `invalid_argument`, and `unsupported`
 * without an ingress node.
 * @role operator, changes, secret
 */
export async function addDnsCertificate(
  context: SecretsContext,
  input: NewDnsCertificate,
): Promise<{ changed: boolean; warnings: string[] } & WithActions> {
  checkInput(input);
  const { image = defaultLegoImage, provider, variables } = input;
  const domains = [...new Set(input.domains)];
  const name = certificateJobName(domains[0] ?? '');
  const meta = (await readValid(context, 'cluster', [])).record;
  const jobs = await readJobs(context);
  const previous = jobs.find((job) => job.name === name);
  await checkCluster(context, meta, jobs.filter((job) => job !== previous).length);
  await checkStackIsFree(context);

  const content = { ...providerSecret(name), value: encodeVariables(variables) };
  const job = await withSecrets(context, async (secrets) => {
    const credentials = { name: content.name, ...(await secrets.fingerprintsOf(content)) };
    const settings = { name, domains, provider, image, credentials, placement: previous?.placement };
    const checked = validated('service', certificateJob(settings));
    await secrets.put(content);
    return checked;
  });

  const hasFailed = meta.dns_certificates?.some((recorded) => recorded.job === name && recorded.failure) === true;
  const changed = hasFailed || !previous || !sameJson(withoutOrder(previous), job);
  if (changed) {
    const activeRuns = (await runsOf(context, name)).filter(({ ended_at: end }) => end === undefined);
    await writeNamed(context, 'service', name, encodeRecord(job));
    for (const { run_id: id } of activeRuns) await stopRun(context, { run: `${name}/${id}` });
  }

  const dashboard = meta.dashboard_host;
  const warnings =
    dashboard !== undefined && coversHost(domains, dashboard)
      ? [`the certificate is valid for ${dashboard} too, so each ingress node could pose as the dashboard`]
      : [];
  return { changed, ...warningFields(warnings) };
}

/** Throws `invalid_argument`, and quotes no environment variable. */
function checkInput({ domains, provider, variables }: NewDnsCertificate): void {
  if (domains.length === 0 || domains.length > maxDomains)
    throw new PhotonError('invalid_argument', `a certificate has 1 to ${maxDomains} domains`);
  for (const domain of domains) {
    checkHostName(domain);
    if (isNumericHost(domain) || !domain.replace(/^\*\./, '').includes('.'))
      throw new PhotonError('invalid_argument', `no CA issues a certificate for ${domain} after a DNS challenge`, {
        expected: 'a name in a DNS zone, such as *.example.org',
      });
  }
  if (!/^[a-z0-9]{1,40}$/.test(provider))
    throw new PhotonError('invalid_argument', `${JSON.stringify(provider)} is not the code of a DNS provider`, {
      expected: "one from lego's list, such as cloudflare, hetzner or rfc2136",
    });

  const names = Object.keys(variables);
  if (names.length === 0 || !names.every((name) => isVariableName(name) && !jobVariables.includes(name)))
    throw new PhotonError('invalid_argument', 'the environment variables for the DNS provider are missing or invalid', {
      expected: `lines NAME=VALUE, as https://go-acme.github.io/lego/dns/${provider}/ lists them`,
    });
}

/** Throws `unsupported` if the cluster could not order one more certificate. */
async function checkCluster(context: OpContext, meta: ClusterMeta, otherCertificates: number): Promise<void> {
  // A controller of the previous release would show deployers the credentials.
  if ((meta.format ?? firstFormat) < firstFormat)
    throw new PhotonError('unsupported', 'such a certificate needs a finished upgrade; nothing was written', {
      next: advise`To finish it: ${commandFor('finishUpgrade')}`,
    });
  if (otherCertificates >= maxCertificates)
    throw new PhotonError('unsupported', `a cluster has at most ${maxCertificates} such certificates`, {
      next: 'Add the domains to one of them',
    });
  if (!(await readRecords(context, 'node')).some(({ roles }) => roles?.includes(ingressRole)))
    throw new PhotonError('unsupported', 'no node has the role ingress, so none could order or serve a certificate', {
      next: advise`Add that role to a node: ${commandFor('readForEdit', { kind: 'node', id: 'NODE' })}`,
    });
}

/** Throws `unsupported` if the stack of the jobs has an app, whose services could read the credentials. */
async function checkStackIsFree(context: OpContext): Promise<void> {
  const record = await readRecord(context, 'stack', [certificateStack]);
  const services = (await readRecords(context, 'service')).filter(({ stack }) => stack === certificateStack);
  const hasApp = services.some((service) => service.run?.by_deployer || !isInternalJob(service));
  if (!hasApp && !(record && existsWithoutServices(record))) return;

  const problem = `the stack ${certificateStack} has an app, which could read the credentials; nothing was written`;
  throw new PhotonError('unsupported', problem, {
    next: advise`Deploy that app under another name, and delete this stack. To see it: ${commandFor('stackStatus', { stack: certificateStack })}`,
  });
}

async function readJobs(context: OpContext): Promise<Service[]> {
  return (await readRecords(context, 'service')).filter(isCertificateJob);
}

/**
 * Waits until the certificate with this first domain is issued, and each live ingress node presents it for the routes
 * that it covers.
 * @role viewer
 */
export async function* waitDnsCertificate(
  context: OpContext,
  { domain, timeoutMs }: { domain: string; timeoutMs: number },
): Wait {
  const { clock, clusterId } = context;
  const job = certificateJobName(domain);
  const ofNodes = [prefixOf(clusterId, 'ingress'), prefixOf(clusterId, 'liveness')];
  const ofOrder = [keyOf(clusterId, 'cluster'), prefixOf(clusterId, 'service'), prefixOf(clusterId, 'job-run', job)];
  const watched = [...ofOrder, ...ofNodes, reportsPrefix(clusterId)];
  const read = tableReader(clusterId, [...ofOrder, ...ofNodes]);

  const evaluate: Row['evaluate'] = (mirror) => {
    const tables = read(mirror);
    const reports = [...tables.ingress.keys()].flatMap(
      (node) => mirror.get(keyOf(clusterId, 'tls-report', node)) ?? [],
    );
    const entries = [...ofNodes.flatMap((prefix) => [...mirror.entries(prefix)]), ...reports];
    const parsed = entries.flatMap((kv) => parseEntry(clusterId, kv) ?? []);
    return orderProgress(tables, job, hostCertificates(parsed, clock.now()));
  };
  return yield* waitRows(context, { rows: [{ name: domain, evaluate }], watched }, timeoutMs);
}

/** Lists the certificates that the cluster orders with a DNS challenge. @role viewer */
export async function listDnsCertificates(context: OpContext): Promise<ListedDnsCertificate[]> {
  const recorded = (await readValid(context, 'cluster', [])).record.dns_certificates ?? [];
  return (await readJobs(context)).map((job) => {
    const { failure, issued } = recorded.find((entry) => entry.job === job.name) ?? {};
    return {
      job: job.name,
      domains: orderedDomainsOf(job),
      provider: job.run?.env?.['DNS_PROVIDER'] ?? '',
      ...(issued && { issued }),
      ...(failure && { failure }),
    };
  });
}

/**
 * Deletes the certificate with this first domain, its job, and the credentials of its provider. Its routes return to
 * their default, which is HTTP for wildcards and private names. Throws `not_found`.
 * @role operator, changes
 */
export async function deleteDnsCertificate(context: SecretsContext, { domain }: { domain: string }): Promise<void> {
  const job = certificateJobName(domain);
  if (!(await readJobs(context)).some(({ name }) => name === job))
    throw new PhotonError('not_found', `no certificate has ${domain} as its first domain`, {
      next: advise`See: ${commandFor('listDnsCertificates')}`,
    });
  await deleteWithSecret(context, 'service', job, providerSecret(job));
}
