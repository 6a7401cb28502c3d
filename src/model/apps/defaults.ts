// Fills in the defaults of records. Only this file and the schemas contain default values; a test compares the two.
// Resolved parts keep the field names of the records, so that they can be written to the store.
import { resolveSecrets } from '#model/secrets/secrets.ts';
import type * as t from '#model/core/generated.ts';
import { abilitiesOf, driverOfRun, plainOptions } from '#model/core/drivers.ts';
import { machinePortsOf, publicationsOf } from '#model/network/publish.ts';

export interface Timings {
  lease_s: number;
  node_grace_s: number;
  unfit_after_s: number;
  heartbeat_s: number;
  events_ttl_s: number;
}

/** Timings of the cluster; the defaults if its meta record is not known yet. */
export function timingsOf(meta: t.ClusterMeta | undefined): Timings {
  const timings = meta?.timings ?? {};
  return {
    lease_s: timings.lease_s ?? 15,
    node_grace_s: timings.node_grace_s ?? 30,
    unfit_after_s: timings.unfit_after_s ?? 20,
    heartbeat_s: timings.heartbeat_s ?? 30,
    events_ttl_s: timings.events_ttl_s ?? 10_800,
  };
}

/** `restart_after_s` has no default: without it an unhealthy instance keeps running. `max_status` is only for `http`. */
export type ResolvedHealth = t.Health & Required<Omit<t.Health, 'restart_after_s' | 'command' | 'max_status'>>;

/**
 * Health check of a service; without a `protocol`, it has no port to probe. For a gRPC probe, `path` is the name of the gRPC service; ''
 * checks the whole server.
 */
export function healthOf(service: Pick<t.Service, 'health'> & { protocol: t.Service['protocol'] | undefined }): ResolvedHealth {
  const health = service.health ?? {};
  const type = health.type ?? (health.command ? 'command' : (service.protocol ?? 'none'));
  // Nothing says that the app has a page at `/`, so only an error of the server counts against it.
  const maxStatus = health.max_status ?? (health.type === undefined && health.path === undefined ? 499 : 399);
  return {
    type,
    ...(health.command && { command: health.command }),
    path: health.path ?? (type === 'http' ? '/' : ''),
    ...(type === 'http' && { max_status: maxStatus }),
    interval_s: health.interval_s ?? 5,
    // A command also needs time to start, and Docker allows this much.
    timeout_s: health.timeout_s ?? (type === 'command' ? 30 : 2),
    healthy_after: health.healthy_after ?? 1,
    unhealthy_after: health.unhealthy_after ?? 3,
    start_period_s: health.start_period_s ?? 30,
    ...(health.restart_after_s !== undefined && { restart_after_s: health.restart_after_s }),
  };
}

/**
 * The health check of instances of a revision. A command is part of their containers, so they keep it, and those without one get none:
 * only `restart_after_s` follows the service.
 */
export function healthOfRevision(service: t.Health | undefined, revision: t.Health | undefined): t.Health | undefined {
  if (!service?.command && !revision?.command) return service;
  const { restart_after_s: _previous, ...kept } = revision ?? {};
  return { ...kept, ...(service?.restart_after_s !== undefined && { restart_after_s: service.restart_after_s }) };
}

export type ResolvedExtraPort = t.ExtraPort & Required<Pick<t.ExtraPort, 'protocol'>>;

/** The extra ports of a service, sorted by number: their order does not matter. */
export function extraPortsOf({ extra_ports: ports = [] }: Pick<t.Service, 'extra_ports'>): ResolvedExtraPort[] {
  const resolved = ports.map(({ port, protocol = 'tcp', host_port }) => ({
    port,
    protocol,
    ...(host_port !== undefined && { host_port }),
  }));
  return resolved.sort((a, b) => a.port - b.port);
}

/** What decides the fixed ports: a service, a revision, or an assignment. */
export interface PortsSpec extends Partial<Pick<t.Service, 'ports' | 'protocol' | 'run'>>, Pick<t.Assignment, 'app'> {
  extra_ports?: readonly t.ExtraPort[];
}

/** The port of the node that is fixed for the main port, then for each extra port; undefined for one that is allocated. */
export function fixedPortsOf({ app, extra_ports: extra = [], ports, protocol, run }: PortsSpec): (number | undefined)[] {
  if (run?.network !== 'host') return [run, ...extra].map((one) => one?.host_port);
  return [protocol && (ports?.[protocol] ?? app?.container_port), ...extra.map(({ port }) => port)];
}

/** Ports of a node that the service fixes. */
export function hostPortsOf(spec: PortsSpec): number[] {
  return fixedPortsOf(spec).filter((port) => port !== undefined);
}

/** The same, and those that it publishes. */
export function claimedPortsOf(spec: PortsSpec): number[] {
  return [...hostPortsOf(spec), ...machinePortsOf(spec.run).map(({ port }) => port)];
}

export type ResolvedUpdate = Required<Omit<NonNullable<t.Service['update']>, 'follow'>>;

/** Writable local volumes. Only one instance of a slot at a time may use one, and its data stays on one node. */
export function dataVolumes(run: Pick<t.Run, 'volumes'> | undefined): NonNullable<t.Run['volumes']> {
  return (run?.volumes ?? []).filter((volume) => !volume.read_only && volume.local !== false);
}

/** Whether replicas write to a volume of the same name, which only those on one machine share. */
export function hasCommonVolume(run: Pick<t.Run, 'volumes'> | undefined): boolean {
  return dataVolumes(run).some(({ per_slot: isOwn }) => !isOwn);
}

/** The end of the name of a volume that belongs to one slot. */
export const slotSuffix = /\.slot-\d+$/;

/** The name that this slot has for a volume with `per_slot`. */
export function volumeOfSlot(source: string, slot = 0): string {
  return slot === 0 ? source : `${source}.slot-${slot}`;
}

/** A run spec whose volumes have the names that this slot uses. */
export function runOfSlot<R extends Pick<t.Run, 'volumes'> | undefined>(run: R, slot = 0): R {
  if (slot === 0 || !run?.volumes) return run;
  return { ...run, volumes: run.volumes.map((one) => (one.per_slot ? { ...one, source: volumeOfSlot(one.source, slot) } : one)) };
}

/** Whether each machine has this directory or socket for itself. Removable disks are mounted in /run/media, and users try projects below /tmp. */
export function isMachineFile(source: string): boolean {
  return /^\/((dev|proc|run(?!\/media(\/|$))|sys|tmp(?!\/[^.])|var\/run)(\/|$)|$)|\.sock$/.test(source);
}

/** Names and paths of the volumes through which services can share data on a node. */
export function shareableVolumes(run: Pick<t.Run, 'volumes'> | undefined): string[] {
  const local = (run?.volumes ?? []).filter((volume) => volume.local !== false && !isMachineFile(volume.source));
  return [...new Set(local.map(({ source }) => source))];
}

/** What is on the node itself: all but paths that all nodes see. Without a driver for that, the engine creates named volumes on the node. */
export function mountedVolumes(run: Pick<t.Run, 'volumes'> | undefined): string[] {
  const here = (run?.volumes ?? []).filter(({ local, source }) => local !== false || !source.startsWith('/'));
  return [...new Set(here.map(({ source }) => source))];
}

/**
 * How a new revision replaces the old one. Default order: stop-first if old and new can't run side by side (fixed host port, writable
 * local volume, joined network) or `max_surge` is 0, else start-first. A writable local volume always forces stop-first, with one instance unavailable.
 */
export function updateOf(service: PortsSpec & Pick<t.Service, 'update'>, hasImageVolumes = false): ResolvedUpdate {
  const update = service.update ?? {};
  const hasData = hasImageVolumes || dataVolumes(service.run).length > 0;
  const isOverruled = hasData && update.order === 'start-first';
  const maxSurge = update.max_surge ?? 1;
  const isAlone = hasData || claimedPortsOf(service).length > 0 || service.run?.join?.network === true || service.run?.unit !== undefined;
  const byDefault = isAlone || maxSurge === 0 ? 'stop-first' : 'start-first';
  const order = isOverruled ? 'stop-first' : (update.order ?? byDefault);
  const maxUnavailable = update.max_unavailable ?? (order === 'stop-first' ? 1 : 0);
  return {
    order,
    max_unavailable: isOverruled ? Math.max(1, maxUnavailable) : maxUnavailable,
    max_surge: maxSurge,
    min_ready_s: update.min_ready_s ?? 0,
    deadline_s: update.deadline_s ?? 600,
    auto_rollback: update.auto_rollback ?? false,
    canary: update.canary ?? 0,
    paused: update.paused ?? false,
  };
}

/** The capabilities that Docker gives every container. They need no grant. */
export const dockerCapabilities: readonly string[] =
  'AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT'.split(' ');

/** All capabilities of a container, sorted. If it does not run as root, only setuid programs and file capabilities give it these. */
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
  | 'extra_hosts'
  | 'gpus'
  | 'group_add'
  | 'init'
  | 'internal'
  | 'ipv6'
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

/** These fields of a run spec. Empty ones are absent and lists are sorted, because neither may change a revision. */
export function containerOptionsOf(run: t.Run): ContainerOptions {
  const { devices = [], extra_hosts, files = [], gpus = [], group_add = [], init, internal, ipv6, labels, shm_bytes, sysctls } = run;
  const { cloud_metadata, join, network, pid, privileged, tmpfs = [], ulimits = [], working_dir } = run;
  const sorted = <T>(list: readonly T[], key: (entry: T) => string): T[] => [...list].sort((a, b) => (key(a) < key(b) ? -1 : 1));
  const options = {
    cloud_metadata,
    devices: sorted(devices, ({ source, target = source }) => target).map(({ permissions = 'rwm', source, target = source }) => ({
      source,
      target,
      ...(permissions !== 'rwm' && { permissions }),
    })),
    extra_hosts,
    files: sorted(files, ({ path }) => path).map(({ path, content, mode = '0444' }) => ({ path, content, mode })),
    gpus: [...new Set(gpus)].sort(),
    group_add: [...new Set(group_add)].sort(),
    init,
    internal,
    ipv6,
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
    typeof value === 'object' && value !== null ? Object.keys(value).length > 0 : value !== undefined && value !== false;
  const plain = plainOptions.map((field) => [field, run[field]] as const);
  return Object.fromEntries([...plain, ...Object.entries(options)].filter(([, value]) => isSet(value)));
}

/** The run spec of a service with its defaults, or undefined if the service is unmanaged. */
export function runOf(service: Pick<t.Service, 'run'>): ResolvedRun | undefined {
  return service.run && resolveRun(service.run);
}

/** Fills in the defaults of a run spec. Fields that this version does not know are dropped. */
export function resolveRun(run: t.Run): ResolvedRun {
  const sandbox = run.sandbox ?? {};
  const pidsLimit = sandbox.pids_limit ?? (sandbox.strict ? strictPidsLimit : undefined);
  return {
    driver: driverOfRun(run),
    ...(run.image !== undefined && { image: run.image }),
    ...(run.pinned_image !== undefined && { pinned_image: run.pinned_image }),
    ...(run.command !== undefined && { command: run.command }),
    ...(run.digest !== undefined && { digest: run.digest }),
    ...(run.unit !== undefined && { unit: run.unit }),
    args: run.args ?? [],
    env: run.env ?? {},
    ...(run.env_file !== undefined && { env_file: run.env_file }),
    ...(run.secrets?.length && { secrets: resolveSecrets(run.secrets) }),
    ...(run.user !== undefined && { user: run.user }),
    volumes: (run.volumes ?? []).map(
      ({ content, external, file, local, must_exist, origin, per_slot, pool, read_only, size_bytes, source, target }) => ({
        source,
        target,
        read_only: read_only ?? false,
        ...(local === false && { local }),
        ...(external && { external }),
        ...(must_exist && { must_exist }),
        ...(file && { file }),
        ...(per_slot && { per_slot }),
        ...(pool && { pool }),
        ...(size_bytes && { size_bytes }),
        ...(origin && { origin }),
        ...(content && { content }),
      }),
    ),
    ...(run.image_volumes !== undefined && { image_volumes: run.image_volumes }),
    ...(run.volume_paths?.length && { volume_paths: run.volume_paths.toSorted() }),
    ...(run.host_port !== undefined && { host_port: run.host_port }),
    ...(run.publish?.length && { publish: publicationsOf(run) }),
    ...(run.stop_signal !== undefined && { stop_signal: run.stop_signal }),
    stop_timeout_s: run.stop_timeout_s ?? 10,
    ...(run.restart_policy !== undefined && run.restart_policy !== 'always' && { restart_policy: run.restart_policy }),
    sandbox: {
      cap_add: sandbox.cap_add ?? [],
      ...(sandbox.cap_drop?.length && { cap_drop: [...new Set(sandbox.cap_drop)].sort() }),
      // Off as in Docker: images use sudo and file capabilities, and these give no more than the container's capabilities.
      no_new_privileges: sandbox.strict === true || (sandbox.no_new_privileges ?? false),
      ...(pidsLimit !== undefined && { pids_limit: pidsLimit }),
      read_only_root: sandbox.read_only_root ?? false,
      ...(sandbox.strict && { strict: true }),
      ...(sandbox.unconfined?.length && { unconfined: [...new Set(sandbox.unconfined)].sort() }),
    },
    ...containerOptionsOf(run),
  };
}

/** The protocol of calls to the app; undefined if it has no port for them, like a queue worker. */
export function calledProtocolOf({ ports, protocol }: Pick<t.Service, 'ports' | 'protocol'>): t.Service['protocol'] | undefined {
  return ports[protocol] === undefined ? undefined : protocol;
}

/** Whether the name of a service leads to every port of its containers, and to each port only itself. */
export function hasEveryPort({ kind, mesh_mode: mode, run, stack }: Pick<t.Service, 'kind' | 'mesh_mode' | 'run' | 'stack'>): boolean {
  return stack !== undefined && kind !== 'job' && mode !== 'none' && run !== undefined && abilitiesOf(run).hasOwnNetwork;
}

/** The networks that a service joins; none outside of a stack. */
export function joinedNetworksOf({ networks, stack }: Pick<t.Service, 'networks' | 'stack'>): readonly string[] {
  return stack === undefined ? [] : (networks ?? [`${stack}_default`]);
}

/** The main port of a service, if it has one, and its extra ports. */
export function declaredPortsOf({
  extra_ports: extra = [],
  ports,
  protocol,
}: Pick<t.Service, 'extra_ports' | 'ports' | 'protocol'>): number[] {
  return [ports[protocol], ...extra.map(({ port }) => port)].filter((port) => port !== undefined);
}

/** Ports that may be allocated on a node, from and to included. The default is outside the kernel's ephemeral range. */
export function portRangeOf(node: Pick<t.Node, 'port_range'>): { from: number; to: number } {
  return { from: node.port_range?.from ?? 20_000, to: node.port_range?.to ?? 29_999 };
}

/** The address that apps on a node listen on. */
export function appAddrOf(node: Pick<t.Node, 'app_addr'>): string {
  return node.app_addr ?? '127.0.0.1';
}

/** The operator's intent for a node. */
export function intentOf(node: Pick<t.Node, 'intent'>): NonNullable<t.Node['intent']> {
  return node.intent ?? 'active';
}

/** The node's state as the controller determined it. */
export function nodeStateOf(node: Pick<t.Node, 'state'>): NonNullable<t.Node['state']> {
  return node.state ?? 'pending';
}

/** The number of instances of a managed service. */
export function replicasOf(service: Pick<t.Service, 'replicas' | 'stopped'>): number {
  return service.stopped ? 0 : (service.replicas ?? 1);
}

/** Whether the nodes decide the number of instances, and not `replicas`. */
export function isGlobal({ mode, stopped }: Pick<t.Service, 'mode' | 'stopped'>): boolean {
  return mode === 'global' && !stopped;
}

/** The services that new instances wait for, until they are ready or until they have started. */
export function dependenciesOf({ after = [], after_started: started = [], run }: Dependent): string[] {
  return [...new Set([...after, ...started, ...(run?.join ? [run.join.service] : [])])];
}

/** The fields that name the services that a service waits for. */
export type Dependent = Pick<t.Service, 'after' | 'after_started' | 'run' | 'stack'>;

/** The field that makes a service wait for this one. */
export function dependencyFieldOf({ after, run }: Dependent, name = ''): 'after' | 'after_started' | 'run.join' {
  if (after?.includes(name)) return 'after';
  return run?.join?.service === name ? 'run.join' : 'after_started';
}

/** How many seconds a draining instance may keep its connections. */
export function drainOf(service: Pick<t.Service, 'drain_s'>): number {
  return service.drain_s ?? 30;
}

export type ResolvedTraffic = Required<NonNullable<t.Service['traffic']>>;

/** How sidecars call a service. By default one attempt may take as long as the whole call. */
export function trafficOf(service: { traffic?: t.Service['traffic'] }): ResolvedTraffic {
  const traffic = service.traffic ?? {};
  const timeout_ms = traffic.timeout_ms ?? 60_000;
  return {
    timeout_ms,
    try_timeout_ms: traffic.try_timeout_ms ?? timeout_ms,
    retries: traffic.retries ?? 1,
    max_requests: traffic.max_requests ?? 1024,
    queue_ms: traffic.queue_ms ?? 1000,
    prefer_local: traffic.prefer_local ?? false,
    peer_id: traffic.peer_id ?? false,
  };
}

/** Whether the instances of a service have a sidecar. */
export function meshModeOf({ mesh_mode: mode, run }: Pick<t.Service, 'mesh_mode' | 'run'>): 'agent' | 'none' {
  return mode ?? (run && abilitiesOf(run).isModule ? 'none' : 'agent');
}

/** The state that the controller requests for an instance. */
export function desiredOf(instance: Pick<t.ServiceInstance, 'desired'>): NonNullable<t.ServiceInstance['desired']> {
  return instance.desired ?? 'running';
}

/** Whether the service runs continuously or to completion. */
export function serviceKindOf(service: Pick<t.Service, 'kind'>): 'service' | 'job' {
  return service.kind ?? 'service';
}

export interface ResolvedJob {
  parallelism: number;
  retries: number;
  /** Absent: no time limit. */
  deadline_s?: number;
  keep: number;
}

/** Settings for the runs of a job. */
export function jobOf(service: Pick<t.Service, 'job'>): ResolvedJob {
  const job = service.job ?? {};
  return {
    parallelism: job.parallelism ?? 1,
    retries: job.retries ?? 0,
    ...(job.deadline_s !== undefined && { deadline_s: job.deadline_s }),
    keep: job.keep ?? 10,
  };
}

export type ResolvedSchedule = Required<NonNullable<t.Service['schedule']>>;

/** The schedule of a job, with its defaults; undefined if it has none. */
export function scheduleOf(service: Pick<t.Service, 'schedule'>): ResolvedSchedule | undefined {
  const { schedule } = service;
  return (
    schedule && {
      cron: schedule.cron,
      time_zone: schedule.time_zone ?? 'UTC',
      concurrency: schedule.concurrency ?? 'forbid',
      paused: schedule.paused ?? false,
      start_within_s: schedule.start_within_s ?? 300,
    }
  );
}

/** `docker.network_pool` of an agent without this setting. */
export const defaultNetworkPool = '10.210.0.0/16';
