// Fills in the defaults of a run spec. Resolved parts keep the field names of the record, so that they can be written
// to the store.
import { driverOfRun, plainOptions } from '#model/core/drivers.ts';
import type * as t from '#model/core/generated.ts';
import { unlessEmpty, withoutUndefined } from '#model/core/json.ts';
import { publicationsOf } from '#model/network/publish.ts';
import { resolveSecrets } from '#model/secrets/secrets.ts';

/** The capabilities that Docker gives every container. They need no grant. */
export const dockerCapabilities: readonly string[] =
  'AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT'.split(
    ' ',
  );

/**
 * Returns a container's capabilities, sorted. Unless it runs as root, only setuid programs and file capabilities give
 * it these.
 */
export function capabilitiesOf({ sandbox = {} }: Pick<t.Run, 'sandbox'>): string[] {
  const { cap_add: added = [], cap_drop: dropped = [], strict } = sandbox;
  const kept = strict || dropped.includes('ALL') ? [] : dockerCapabilities.filter((name) => !dropped.includes(name));
  return [...new Set([...kept, ...added])].sort();
}

const strictPidsLimit = 512;

type GivenSandbox = NonNullable<t.Run['sandbox']>;
type Sandbox = GivenSandbox & Required<Pick<GivenSandbox, 'cap_add' | 'no_new_privileges' | 'read_only_root'>>;
type GivenVolume = NonNullable<t.Run['volumes']>[number];
type Volume = GivenVolume & { read_only: boolean };

/** Stops an app if neither its service nor its image names a signal. */
export const defaultStopSignal = 'SIGTERM';

/** A run spec with its defaults filled in. Fields without a default stay optional. */
export interface ResolvedRun extends t.Run {
  driver: t.DriverName;
  args: string[];
  env: Record<string, string>;
  volumes: Volume[];
  stop_timeout_s: number;
  sandbox: Sandbox;
}

/** Fields without a default that only containers have. */
export type ContainerOptions = Pick<
  t.Run,
  | 'cloud_metadata'
  | 'external_networks'
  | 'extra_hosts'
  | 'gpus'
  | 'group_add'
  | 'init'
  | 'internal'
  | 'ipv6'
  | 'isolated'
  | 'join'
  | 'labels'
  | 'network'
  | 'pid'
  | 'privileged'
  | 'shm_bytes'
  | 'sysctls'
  | 'tmpfs'
  | 'ulimits'
  | 'working_dir'
  | (typeof plainOptions)[number]
> & {
  devices?: (NonNullable<t.Run['devices']>[number] & { target: string })[];
  files?: (NonNullable<t.Run['files']>[number] & { mode: string })[];
};

/**
 * Returns a run spec's container options. Empty ones are absent and lists are sorted, because neither may change a
 * revision.
 */
export function containerOptionsOf(run: t.Run): ContainerOptions {
  const {
    devices = [],
    extra_hosts,
    files = [],
    gpus = [],
    group_add = [],
    init,
    internal,
    ipv6,
    isolated,
    labels,
    shm_bytes,
    sysctls,
  } = run;
  const { cloud_metadata, join, network, pid, privileged, tmpfs = [], ulimits = [], working_dir } = run;
  const sorted = <T>(list: readonly T[], key: (entry: T) => string): T[] =>
    [...list].sort((a, b) => (key(a) < key(b) ? -1 : 1));
  const options = {
    cloud_metadata,
    devices: sorted(devices, ({ source, target = source }) => target).map(
      ({ permissions = 'rwm', source, target = source }) => ({
        source,
        target,
        ...(permissions !== 'rwm' && { permissions }),
      }),
    ),
    external_networks: sorted(run.external_networks ?? [], ({ name }) => name).map(
      ({ address, aliases = [], name }) => ({
        name,
        ...(aliases.length > 0 && { aliases: aliases.toSorted() }),
        ...(address !== undefined && { address }),
      }),
    ),
    extra_hosts,
    files: sorted(files, ({ path }) => path).map(({ path, content, mode = '0444' }) => ({ path, content, mode })),
    gpus: [...new Set(gpus)].sort(),
    group_add: [...new Set(group_add)].sort(),
    init,
    internal,
    ipv6,
    isolated,
    join: join && { service: join.service, ...(join.network && { network: true }), ...(join.pid && { pid: true }) },
    labels,
    network,
    pid,
    privileged,
    shm_bytes,
    sysctls,
    tmpfs: sorted(tmpfs, ({ path }) => path).map(({ options: flags = [], path, size_bytes }) => ({
      path,
      ...(size_bytes !== undefined && { size_bytes }),
      ...(flags.length > 0 && { options: flags }),
    })),
    ulimits: sorted(ulimits, ({ name }) => name).map(({ name, soft, hard = soft }) => ({ name, soft, hard })),
    working_dir,
  };
  const isSet = (value: unknown): boolean =>
    typeof value === 'object' && value !== null
      ? Object.keys(value).length > 0
      : value !== undefined && value !== false;
  const plain = plainOptions.map((field) => [field, run[field]] as const);
  return Object.fromEntries([...plain, ...Object.entries(options)].filter(([, value]) => isSet(value)));
}

/** Checks whether a container has a fixed address on an external network, so that no second one can run on its node. */
export function hasExternalAddress(run: Pick<t.Run, 'external_networks'> | undefined): boolean {
  return run?.external_networks?.some(({ address }) => address !== undefined) === true;
}

/** Returns the run spec of a service with its defaults, or undefined if the service is unmanaged. */
export function runOf(service: Pick<t.Service, 'run'>): ResolvedRun | undefined {
  return service.run && resolveRun(service.run);
}

/** Fills in the defaults of a run spec. Fields that this version does not know are dropped. */
export function resolveRun(run: t.Run): ResolvedRun {
  const resolved = withoutUndefined<ResolvedRun>({
    driver: driverOfRun(run),
    image: run.image,
    pinned_image: run.pinned_image,
    by_deployer: run.by_deployer || undefined,
    build: run.build && { script: run.build.script },
    command: run.command,
    digest: run.digest,
    unit: run.unit,
    guest_address: run.guest_address,
    args: run.args ?? [],
    env: run.env ?? {},
    env_file: run.env_file,
    secrets: run.secrets?.length ? resolveSecrets(run.secrets) : undefined,
    user: run.user,
    volumes: (run.volumes ?? []).map(resolveVolume),
    image_volumes: run.image_volumes,
    volume_paths: unlessEmpty(run.volume_paths?.toSorted()),
    host_port: run.host_port,
    publish: run.publish?.length ? publicationsOf(run) : undefined,
    stop_signal: run.stop_signal,
    stop_timeout_s: run.stop_timeout_s ?? 10,
    post_start: unlessEmpty(run.post_start),
    restart_policy: run.restart_policy === 'always' ? undefined : run.restart_policy,
    sandbox: resolveSandbox(run.sandbox ?? {}),
  });
  return { ...resolved, ...containerOptionsOf(run) };
}

/** Fills in `read_only`, and drops the other options that have their default: they must not change a revision. */
function resolveVolume(volume: NonNullable<t.Run['volumes']>[number]): Volume {
  return withoutUndefined<Volume>({
    source: volume.source,
    target: volume.target,
    read_only: volume.read_only ?? false,
    local: volume.local === false ? false : undefined,
    external: volume.external || undefined,
    driver_opts: volume.driver_opts,
    must_exist: volume.must_exist || undefined,
    relabel: volume.relabel || undefined,
    file: volume.file || undefined,
    per_slot: volume.per_slot || undefined,
    replicated: volume.replicated || undefined,
    pool: volume.pool || undefined,
    size_bytes: volume.size_bytes || undefined,
    origin: volume.origin || undefined,
    content: volume.content || undefined,
    previous_content: volume.previous_content || undefined,
  });
}

function resolveSandbox(sandbox: NonNullable<t.Run['sandbox']>): Sandbox {
  return withoutUndefined<Sandbox>({
    cap_add: sandbox.cap_add ?? [],
    cap_drop: unlessEmpty([...new Set(sandbox.cap_drop)].sort()),
    // Off as in Docker: images use sudo and file capabilities, and these give no more than the container's
    // capabilities.
    no_new_privileges: sandbox.strict === true || (sandbox.no_new_privileges ?? false),
    pids_limit: sandbox.pids_limit ?? (sandbox.strict ? strictPidsLimit : undefined),
    read_only_root: sandbox.read_only_root ?? false,
    strict: sandbox.strict || undefined,
    unconfined: unlessEmpty([...new Set(sandbox.unconfined)].sort()),
  });
}
