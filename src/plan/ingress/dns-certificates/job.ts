// The job in which lego orders a certificate (ADR 66). Pure.
// Guarantees: it is confined, runs only on ingress nodes unless an operator moves it, and gets no private key.
import { embed } from '#model/core/embed.ts';
import type { ClusterMeta, SecretUse, Service } from '#model/core/generated.ts';
import { certificateStack, orderedDomainsOf } from '#model/ingress/dns-certificates.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { isOneOff } from '#model/jobs/one-off.ts';

/** The version that the real test runs. A job keeps its image, but gets the script of each new release. */
export const defaultLegoImage = 'goacme/lego:v4.35.2';

/** Some providers need more than half an hour to publish a record. */
const deadlineS = 3600;
const orderCommand = ['/bin/sh', '-c', embed(import.meta, './order.sh'), 'order'];

/** The environment variables that the controller sets for each order. */
const orderVariables = ['CERTIFICATE_REQUEST', 'ACME_DIRECTORY', 'ACME_EMAIL', 'ACME_ROOTS'];

/** The environment variables that the job has besides those for the provider. */
export const jobVariables: readonly string[] = ['CERTIFICATE_DOMAINS', 'DNS_PROVIDER', ...orderVariables];

interface JobSettings {
  name: string;
  domains: readonly string[];
  provider: string;
  image: string;
  credentials: SecretUse;
  placement: Service['placement'];
}

/** Returns the job of a certificate. It has no order yet, which asks the controller for one. */
export function certificateJob({ credentials, domains, image, name, placement, provider }: JobSettings): Service {
  return {
    name,
    kind: 'job',
    stack: certificateStack,
    ports: {},
    protocol: 'tcp',
    job: { deadline_s: deadlineS },
    placement: placement ?? { roles: [ingressRole] },
    run: {
      image,
      command: [...orderCommand],
      args: Object.keys(credentials.variables ?? {}).sort(),
      env: { CERTIFICATE_DOMAINS: domains.join(' '), DNS_PROVIDER: provider },
      secrets: [credentials],
    },
  };
}

/** Checks whether a service is the job of a certificate, and not the copy of it that `run` creates. */
export function isCertificateJob(service: Service): boolean {
  return orderedDomainsOf(service).length > 0 && !isOneOff(service);
}

export function hasOrder({ run }: Service): boolean {
  return run?.env?.['CERTIFICATE_REQUEST'] !== undefined;
}

/** Returns the job as the operator has written it. */
export function withoutOrder(job: Service): Service {
  const env = Object.entries(job.run?.env ?? {}).filter(([name]) => !orderVariables.includes(name));
  return { ...job, run: { ...job.run, env: Object.fromEntries(env) } };
}

/** Returns the job with a certificate request in PEM, the ACME server that gets it, and the script of this release. */
export function withOrder(job: Service, request: string, acme: ClusterMeta['acme'] = {}): Service {
  const env = {
    ...withoutOrder(job).run?.env,
    CERTIFICATE_REQUEST: request,
    ...(acme.directory && { ACME_DIRECTORY: acme.directory }),
    ...(acme.email && { ACME_EMAIL: acme.email }),
    ...(acme.roots_pem && { ACME_ROOTS: acme.roots_pem }),
  };
  return { ...job, run: { ...job.run, command: [...orderCommand], env } };
}
