// The records with which `run` runs one command as a service would: a job, and the service's policies for it. Pure.
// Guarantees: the job has a name of its own, so the grant of the service does not cover it. It gets no calls and no
// port of the machine.
import type { MTLSPolicy, Run, SecretUse, Service } from '#model/core/generated.ts';
import { orderedDomainsOf } from '#model/ingress/dns-certificates.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { marker } from '#model/databases/marker.ts';
import { isOneOff, runOf } from '#model/jobs/one-off.ts';
import { serviceOnly } from '#model/jobs/rules.ts';
import { isImageId } from '#plan/images/reference.ts';

/** What differs from the service. */
export interface OneOff {
  /** Up to eight letters and digits, which make the name of the job unique. */
  id: string;
  /**
   * Replaces the arguments of a container's entrypoint, or the whole command of a process. Empty: that of the service.
   */
  command: readonly string[];
  entrypoint?: readonly string[] | undefined;
  env?: Record<string, string> | undefined;
  user?: string | undefined;
  workdir?: string | undefined;
  /** Does not wait for the services that it depends on. */
  noDeps?: boolean | undefined;
  /**
   * Connects the container's input and output with the caller. Absent: it has no input, and its output is in its logs.
   */
  attach?: 'pipes' | 'terminal' | undefined;
}

/**
 * Checks whether a service is a job that the cluster has created for its own work: for `run`, for a managed
 * database, or for a certificate.
 */
export function isInternalJob(service: Service): boolean {
  const isOfDatabase = service.kind === 'job' && service.metadata?.[marker] !== undefined;
  return isOneOff(service) || isOfDatabase || orderedDomainsOf(service).length > 0;
}

/** Leaves room in a DNS label for the rest of the name, and for the number of a policy. */
const maxStartLength = 44;
const notInherited = [
  ...serviceOnly,
  'aliases',
  'databases',
  'drain_s',
  'fixed_addresses',
  'traffic',
  'schedule',
  'udp_ports',
];
const notInheritedOfRun = [
  'args',
  'command',
  'host_port',
  'image_volumes',
  'post_start',
  'publish',
  'restart_policy',
  'tty',
  'stdin_open',
  'attached',
  'container_name',
];

function without<T extends object>(record: T, fields: readonly string[]): Partial<T> {
  return Object.fromEntries(Object.entries(record).filter(([field]) => !fields.includes(field))) as Partial<T>;
}

/**
 * Builds the job that runs one command as a service would. `image`: the digest that the service runs, if known; its tag
 * may have moved.
 */
export function oneOffJob(service: Service & { run: Run }, request: OneOff, image: string | undefined): Service {
  const { attach, env, id, noDeps, user, workdir } = request;
  const inherited = without(service, [...notInherited, ...(noDeps ? ['after', 'after_started'] : [])]);
  const run = without(service.run, [...notInheritedOfRun, ...(isImageId(image ?? '') ? ['build'] : [])]);
  const start = service.name.slice(0, Math.max(maxStartLength, service.stack?.length ?? 0)).replace(/(?<!-)-+$/, '');
  return {
    ...inherited,
    name: `${start}-run-${id}`,
    kind: 'job',
    metadata: { ...service.metadata, [runOf]: service.name },
    ports: {},
    protocol: 'tcp',
    job: { retries: 0 },
    run: {
      ...run,
      ...commandOf(service.run, request),
      ...(image !== undefined && { image }),
      ...(env && Object.keys(env).length > 0 && { env: { ...run.env, ...env } }),
      ...(run.secrets && { secrets: withoutVariables(run.secrets, Object.keys(env ?? {})) }),
      ...(run.external_networks && { external_networks: run.external_networks.map(({ name }) => ({ name })) }),
      ...(user !== undefined && { user }),
      ...(workdir !== undefined && { working_dir: workdir }),
      ...(attach && { attached: true }),
      ...(attach === 'terminal' && { tty: true }),
    },
  };
}

/** Returns the uses of secrets without those environment variables that have one of these names. */
function withoutVariables(secrets: readonly SecretUse[], names: readonly string[]): SecretUse[] {
  return secrets
    .filter(({ env }) => env === undefined || !names.includes(env))
    .map((use) =>
      use.variables ? { ...use, variables: without(use.variables, names) as Record<string, string> } : use,
    );
}

/**
 * Returns the command and the arguments of a one-off job. For a container, the user's words replace only the arguments.
 * With an entrypoint of the user's, or for a process, they replace the whole command. Without words or an entrypoint,
 * those of the service stay.
 */
function commandOf(run: Run, { command: words, entrypoint }: OneOff): Pick<Run, 'command' | 'args'> {
  const isWhole = entrypoint !== undefined || (words.length > 0 && !abilitiesOf(run).isContainer);
  if (isWhole) return { command: [...(entrypoint ?? []), ...words] };
  const args = words.length > 0 ? [...words] : run.args;
  return { ...(run.command && { command: run.command }), ...(args && { args }) };
}

/**
 * Copies a service's policies for its one-off job. With these and the same networks, it may call exactly what the
 * service may call.
 */
export function oneOffPolicies(service: Service, job: Service, policies: readonly MTLSPolicy[]): MTLSPolicy[] {
  return policies
    .filter(({ source_service: source }) => source === service.name)
    .map((policy, at) => ({ ...policy, policy_id: `${job.name}-${at}`, source_service: job.name }));
}
