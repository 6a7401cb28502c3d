// The leading controller orders the certificates that need a DNS challenge, and stores them for the ingress nodes
// (ADR 66).
// Guarantees: each order has a new key, which no job gets. The output of a job counts only if it is from the node that
// ran it, and has a current certificate for that key and all domains.
// Callers must: call `close`.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import type { Lead } from '#controller/alerts/alerts.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import {
  certificateSecret,
  type DnsCertificate,
  orderedDomainsOf,
  orderKeySecret,
} from '#model/ingress/dns-certificates.ts';
import type { Entry } from '#model/store/entry.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { createCsr } from '#pki/x509/csr.ts';
import * as der from '#pki/x509/der.ts';
import { subjectAltName } from '#pki/x509/extensions.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { withOrder } from '#plan/ingress/dns-certificates/job.ts';
import {
  afterRun,
  type CertificateStep,
  type OrderResult,
  planCertificates,
  renewalTimeMs,
  runProblem,
  withExpiry,
} from '#plan/ingress/dns-certificates/steps.ts';
import { newRun } from '#plan/jobs/run.ts';
import type { ClusterPorts, Guard, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { commitOne } from '#store/commit.ts';
import { getRecord } from '#store/read.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { updateRecord } from '#store/update.ts';

export interface DnsCertificatesOptions extends ClusterPorts {
  vault: Pick<Vault, 'current' | 'delete' | 'put' | 'value'>;
  lead(): Pick<Lead, 'fence'> | undefined;
  /** Returns the records of the cluster; undefined unless the controller has read all of them. */
  tables(): ClusterTables | undefined;
}

const everyMs = 1000;
const pauseAfterErrorMs = 30_000;
/** With its key, it must stay below what a node accepts. */
const maxChainBytes = 24_576;

export class DnsCertificates {
  readonly #options: DnsCertificatesOptions;
  readonly #timer: Timer;
  #round: Promise<void> | undefined;
  /** Monotonic ms. */
  #pausedUntilMs = 0;

  constructor(options: DnsCertificatesOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, everyMs, 'dns_certificates', () => {
      this.#round ??= this.#takeSteps().finally(() => (this.#round = undefined));
      return this.#round;
    });
  }

  async close(): Promise<void> {
    this.#timer.cancel();
    await this.#round;
  }

  async #takeSteps(): Promise<void> {
    const { clock, clusterId, log } = this.#options;
    const fence = this.#options.lead()?.fence;
    const tables = this.#options.tables();
    if (!fence || !tables || clock.monotonic() < this.#pausedUntilMs) return;

    for (const step of planCertificates(clusterId, tables, clock.now())) {
      try {
        await this.#take(step, fence);
      } catch (thrown) {
        // Routes use a certificate until their tables have changed.
        if (asPhotonError(thrown).code === 'conflict') continue;
        log.warn({ err: thrown, step: step.type }, 'could not manage a DNS certificate; the controller retries');
        this.#pausedUntilMs = clock.monotonic() + pauseAfterErrorMs;
      }
    }
  }

  #take(step: CertificateStep, fence: Guard): Promise<void> {
    switch (step.type) {
      case 'order':
        return this.#order(step.job, fence);
      case 'collect':
        return this.#collect(step, fence);
      case 'mark':
        return this.#record(step.name, (before) => withExpiry(before, step.isExpired), fence);
      case 'forget':
        return this.#record(step.name, () => undefined, fence);
      case 'delete':
        return this.#options.vault.delete(step.secret, 'controller');
    }
  }

  /** Stores a new key, gives the job a request for it, and starts a run. */
  async #order({ key, modRevision, record: job }: Entry<Service>, fence: Guard): Promise<void> {
    const { clock, clusterId, random, store, vault } = this.#options;
    // The tables may lack the previous order yet, whose key must stay.
    if ((await store.get(key)).kv?.modRevision !== modRevision) return;
    const meta = await getRecord(this.#options, 'cluster');
    if (!meta) return;

    const { privateKey, privateKeyPem } = generateKey();
    const extensions = [subjectAltName({ dns: orderedDomainsOf(job) })];
    const request = createCsr(privateKey, { subject: der.sequence(), extensions });
    await vault.put({ ...orderKeySecret(job.name), value: Buffer.from(privateKeyPem) }, 'controller');

    const run: JobRun = { ...newRun(job.name, clock.now(), random.hex(2)), trigger: 'schedule' };
    const writes = [
      { key, value: encodeRecord(withOrder(job, request, meta.acme)), expect: modRevision },
      { key: keyOf(clusterId, 'job-run', job.name, run.run_id), value: encodeRecord(run), expect: 0 },
    ];
    const outcome = await commitOne(store, { writes }, fence);
    if (outcome.status === 'failed') throw outcome.error;
  }

  /** Records the result of a run that has ended. */
  async #collect(step: { job: Service; run: JobRun }, fence: Guard): Promise<void> {
    const { job, run } = step;
    const output = await this.#outputOf(run);
    const result = run.state === 'succeeded' ? await this.#store(job, output) : { problem: runProblem(run, output) };

    const nowMs = this.#options.clock.now();
    const change = (before: DnsCertificate | undefined) =>
      before?.run_id === run.run_id ? before : afterRun(before, step, result, nowMs);
    await this.#record(job.name, change, fence);
  }

  async #outputOf({ run_id: id, service, tasks }: JobRun): Promise<string> {
    const { clusterId, store } = this.#options;
    const node = tasks?.[0]?.node_id;
    if (node === undefined) return '';
    const { kv } = await store.get(reportedKeyOf(clusterId, node, 'job-output', service, id, '0'));
    return parseRecord(clusterId, 'job-output', kv)?.text ?? '';
  }

  /** Stores the certificate in a job's output together with its key, if it passes the checks. */
  async #store(job: Service, output: string): Promise<OrderResult> {
    const { clock, vault } = this.#options;
    const keyId = orderKeySecret(job.name);
    const version = await vault.current(keyId);
    if (version === undefined) return { problem: 'the key of the order is missing' };
    const key = (await vault.value({ ...keyId, version })).toString();

    const chain = chainIn(output);
    const result = checkCertificate(chain[0], key, orderedDomainsOf(job), clock.now());
    if ('problem' in result) return result;
    await vault.put({ ...certificateSecret(job.name), value: Buffer.from(chain.join('') + key) }, 'controller');
    return result;
  }

  /** Changes the entry of a job in the cluster's record. Without a result, `change` removes it. */
  async #record(
    job: string,
    change: (before: DnsCertificate | undefined) => DnsCertificate | undefined,
    fence: Guard,
  ): Promise<void> {
    const { clusterId, store } = this.#options;
    const decide: Parameters<typeof updateRecord>[2] = (kv) => {
      const meta = parseRecord(clusterId, 'cluster', kv);
      if (!meta) return { keep: true };
      const { dns_certificates: all = [], ...rest } = meta;
      const before = all.find((entry) => entry.job === job);
      const after = change(before);
      if (after === before) return { keep: true };

      const others = all.filter((entry) => entry !== before);
      const next = [...others, ...(after ? [after] : [])].sort((a, b) => (a.job < b.job ? -1 : 1));
      return { put: encodeRecord(next.length > 0 ? { ...rest, dns_certificates: next } : rest) };
    };
    await updateRecord(store, keyOf(clusterId, 'cluster'), decide, { fence: [fence] });
  }
}

/** Returns the certificates in a text; none if one is unreadable, or they are too large. */
function chainIn(text: string): X509Certificate[] {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  if (blocks.join('').length > maxChainBytes) return [];
  return unlessThrown(() => blocks.map((pem) => new X509Certificate(pem))) ?? [];
}

/** Returns the validity of a new certificate, or why routes must not get it. */
function checkCertificate(
  leaf: X509Certificate | undefined,
  keyPem: string,
  domains: readonly string[],
  nowMs: number,
): OrderResult {
  if (!leaf) return { problem: 'the output of its run has no certificate' };
  if (!leaf.checkPrivateKey(createPrivateKey(keyPem))) return { problem: 'the new certificate is for another key' };
  const names = leaf.subjectAltName?.split(', ') ?? [];
  const missing = domains.find((domain) => !names.includes(`DNS:${domain}`));
  if (missing !== undefined) return { problem: `the new certificate lacks ${missing}` };

  const validity = { notBeforeMs: leaf.validFromDate.getTime(), notAfterMs: leaf.validToDate.getTime() };
  // Otherwise one order would follow the other.
  if (renewalTimeMs(validity) > nowMs) return validity;
  return { problem: "the new certificate is due for renewal already; check the controller's clock" };
}
