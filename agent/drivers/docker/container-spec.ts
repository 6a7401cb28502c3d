// Converts a UnitSpec to the body of Docker's create call, and creates names. Pure.
// Guarantees: a container gets only the capabilities, privileges, processes, memory and swap that its spec names, as
// far as the machine can limit them. With the `json-file` log driver, its logs have a size limit, so that they do not
// fill the disk.
import { initialOomScore } from '#model/apps/oom-score.ts';
import type { UnitLabels, UnitSpec } from '#platform/ports.ts';
import { shortened } from '#model/apps/unit-names.ts';
import { type ContainerOptions, dockerCapabilities } from '#model/apps/run.ts';
import { volumeOfSlot } from '#model/volumes/mounts.ts';
import { unmountedPaths, volumeAt } from '#model/volumes/slot-volumes.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Publication, Run } from '#model/core/generated.ts';
import type { FileMount, UnitCheck } from '#plan/core/unit.ts';
import { settingAgainstRemap } from '#plan/volumes/id-remap.ts';
import type { ContainerCreateOptions, HealthConfig, HostConfig, MountSettings, EndpointSettings } from 'dockerode';
import { isNetworkFile } from '#model/apps/joins.ts';
import { pinsDirectory } from './pins.ts';
import { confinedCalls } from '#agent/drivers/docker/api/system-calls.ts';
import { withoutUndefined, unlessEmpty } from '#model/core/json.ts';

export const labelNames = {
  cluster: 'photoncloud.cluster',
  node: 'photoncloud.node',
  service: 'photoncloud.service',
  instance: 'photoncloud.instance',
  revision: 'photoncloud.revision',
} as const satisfies Record<keyof UnitLabels, string>;

/** In place of `node` for a container beside an app, so that no agent takes it for an app. */
export const debugLabel = 'photoncloud.debug';

/** In place of `node` and `service` for the container of an order: `NODE/ORDER`. */
const orderLabel = 'photoncloud.order';

/** Has `run.container_name`. */
export const givenNameLabel = 'photoncloud.name';

/** The limits that a container was created without. */
const withoutLimitsLabel = 'photoncloud.without-limits';

/**
 * Has the external networks of a container as JSON. Each start attaches them: before API 1.44, a creation takes only
 * one network.
 */
const networksLabel = 'photoncloud.networks';

export const resolvConfTarget = '/etc/resolv.conf';
const nanoCpusPerMillicore = 1_000_000;
/** The engine rejects less than a hundredth of a CPU. */
const minMillicores = 10;
const tmpfsBytes = 67_108_864;

/**
 * Returns a network name with cluster, node and service, so that two agents never share one. Ids have no `_`, so names
 * are unique. It sorts before external networks, because Docker gives a container's default route to the first name.
 */
export function networkName(cluster: string, node: string, service: string): string {
  return shortened(`0-pc_${cluster}_${node}_${service}`, 120);
}

export function labelsOf(labels: Record<string, string> | undefined): UnitLabels {
  const labelOf = (name: keyof UnitLabels): string => labels?.[labelNames[name]] ?? '';
  return {
    cluster: labelOf('cluster'),
    node: labelOf('node'),
    service: labelOf('service'),
    instance: labelOf('instance'),
    revision: labelOf('revision'),
  };
}

/** An external network of a container, with all its names there. */
export type Attached = NonNullable<Run['external_networks']>[number] & { aliases: string[] };

/** Returns the external networks of a container with these labels. */
export function attachedOf(labels: Record<string, string>): Attached[] {
  return JSON.parse(labels[networksLabel] || '[]') as Attached[];
}

/**
 * Returns the label for `attachedOf`. Without networks it is empty: otherwise the container would have that of its
 * image.
 */
function networksLabelOf({ external_networks: networks = [], hostname }: ContainerOptions): Record<string, string> {
  const attached = networks.map(
    (network): Attached => ({ ...network, aliases: [...new Set([network.aliases ?? [], hostname ?? []].flat())] }),
  );
  return { [networksLabel]: attached.length === 0 ? '' : JSON.stringify(attached) };
}

/**
 * Returns the sysctls. A container on two networks does not forward: the others there could send through it, as its
 * service.
 */
function sysctlsOf({ external_networks: networks, sysctls }: ContainerOptions): [string, string][] {
  return Object.entries({ ...(networks && { 'net.ipv4.ip_forward': '0' }), ...sysctls });
}

function mount(source: string, target: string, readOnly: boolean): MountSettings {
  return { Type: 'bind', Source: source, Target: target, ReadOnly: readOnly };
}

/** Returns the labels that mark a volume of the cluster. */
export function volumeLabelsOf({ cluster, node }: Pick<UnitLabels, 'cluster' | 'node'>): Record<string, string> {
  return { [labelNames.cluster]: cluster, [labelNames.node]: node };
}

/** Returns the options of a volume whose files are in this directory. */
export function boundTo(directory: string): Record<string, string> {
  return { type: 'none', o: 'bind', device: directory };
}

/**
 * Returns the mount of a volume or of a host path; an existing volume keeps its labels. `protectsSubmounts`: the engine
 * can make the mounts below a read-only path read-only too; otherwise they are left out. `copies`: Docker copies the
 * image's files into the volume.
 */
function volumeMount(
  { directory, readOnly, source, target }: UnitSpec['volumes'][number] & { directory?: string },
  unit: UnitLabels,
  protectsSubmounts: boolean,
  copies = false,
): MountSettings {
  const bind = mount(source, target, readOnly);
  // By default, mounts below a read-only directory are writable.
  const submounts: object = protectsSubmounts ? { ReadOnlyForceRecursive: true } : { NonRecursive: true };
  if (source.startsWith('/'))
    return readOnly ? { ...bind, BindOptions: submounts as NonNullable<MountSettings['BindOptions']> } : bind;
  // Without the labels, no service can mount a volume that has no name, even if it learns the one that Docker chooses.
  const labels = source === '' ? {} : volumeLabelsOf(unit);
  const driver = directory === undefined ? { Name: '', Options: {} } : { Name: 'local', Options: boundTo(directory) };
  return { ...bind, Type: 'volume', VolumeOptions: { NoCopy: !copies, Labels: labels, DriverConfig: driver } };
}

/** As JSON. Buildpacks write labels of some hundred KB. */
const maxInheritedBytes = { Labels: 512 * 1024, Volumes: 16 * 1024 };

/**
 * Throws `too_large` if a container would inherit too much from its image. Each list of containers repeats their labels
 * and mounts, and the agent needs that list to remove them.
 */
export function checkInherited(image: string, config: { Labels?: object | null; Volumes?: object | null }): void {
  for (const field of ['Labels', 'Volumes'] as const) {
    if (Buffer.byteLength(JSON.stringify(config[field] ?? {})) <= maxInheritedBytes[field]) continue;
    const what = `${field.toLowerCase()} of the image ${image}`;
    throw new PhotonError('too_large', `the ${what} have more than ${bytesText(maxInheritedBytes[field])}`, {
      next: 'Build the image with fewer of them',
    });
  }
}

/**
 * Returns a named volume of the slot for each path that the image or `spec.volumePaths` declares as a volume, and at
 * which the container has no other mount. Returns none unless `spec.imageVolumes` says how to name them.
 */
export function imageVolumesOf(
  spec: UnitSpec,
  { Volumes: declared }: { Volumes?: object | null },
): UnitSpec['volumes'] {
  const { container: { files = [], tmpfs = [] } = {}, imageVolumes: names, secrets, volumePaths = [], volumes } = spec;
  if (!names) return [];
  const mounted = [
    ...[...volumes, ...(secrets?.mounts ?? [])].map(({ target }) => target),
    ...[...files, ...tmpfs].map(({ path }) => path),
  ];
  return unmountedPaths([...Object.keys(declared ?? {}), ...volumePaths], mounted).map((target) => ({
    source: volumeOfSlot(volumeAt(names.prefix, target), names.slot),
    target,
    readOnly: false,
  }));
}

/** Converts millicores to Docker's unit, up to the number of CPUs: the engine rejects more. */
function nanoCpus(millicores: number, cpus: number): number {
  return Math.max(minMillicores, Math.min(millicores, cpus * 1_000)) * nanoCpusPerMillicore;
}

/** Converts the options of a container to Docker's. Docker treats empty values as absent ones. */
function optionsOf({
  devices = [],
  extra_hosts = {},
  gpus = [],
  group_add = [],
  init,
  ...limits
}: ContainerOptions): HostConfig {
  const { network, pid, privileged, shm_bytes = 0, ulimits = [] } = limits;
  return {
    Devices: devices.map(({ permissions = 'rwm', source, target }) => ({
      PathOnHost: source,
      PathInContainer: target,
      CgroupPermissions: permissions,
    })),
    ...(limits.device_cgroup_rules && { DeviceCgroupRules: limits.device_cgroup_rules }),
    DeviceRequests: gpus.length === 0 ? [] : [{ DeviceIDs: gpus, Capabilities: [['gpu']] }],
    ExtraHosts: Object.entries(extra_hosts).map(([name, address]) => `${name}:${address}`),
    GroupAdd: group_add,
    ...(init && { Init: true }),
    ...(network && { NetworkMode: network }),
    ...(pid && { PidMode: pid }),
    ...(limits.ipc && { IpcMode: limits.ipc }),
    ...(limits.cpu_shares && { CpuShares: limits.cpu_shares }),
    ...(limits.cpuset && { CpusetCpus: limits.cpuset }),
    ...(limits.memory_reservation_bytes && { MemoryReservation: limits.memory_reservation_bytes }),
    ...(limits.dns_search && { DnsSearch: limits.dns_search }),
    ...(limits.dns_options && { DnsOptions: limits.dns_options }),
    ...(privileged && { Privileged: true }),
    ShmSize: shm_bytes,
    Ulimits: ulimits.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })),
  };
}

const interfaceSysctl = /^(net\.[^.]+\.[^.]+)\.eth0\./;

/** Converts the sysctls of `eth0` to the option with which Docker takes them for a network endpoint. */
function endpointOptionsOf(sysctls: readonly [string, string][]): Record<string, string> {
  const settings = sysctls.map(([name, value]) => `${name.replace(interfaceSysctl, '$1.IFNAME.')}=${value}`);
  return { 'com.docker.network.endpoint.sysctls': settings.join() };
}

/**
 * Limits the size of `json-file` logs, by default as the process driver does. Other log drivers reject this or have
 * their own limits.
 */
function boundedLogs({ log_file_bytes: size, log_files: files = 2 }: ContainerOptions): HostConfig {
  return { LogConfig: { Type: 'json-file', Config: { 'max-size': String(size ?? '16m'), 'max-file': String(files) } } };
}

/** What a user types and reads must not be kept. */
const withoutLogs: HostConfig = { LogConfig: { Type: 'none', Config: {} } };

/** Checks whether the container has `run.attached`. No image can set this option. */
export function isAttached({ Config: config }: { Config: { StdinOnce: boolean } }): boolean {
  return config.StdinOnce;
}

/** The security option that turns each profile off. */
const withoutProfile = {
  seccomp: 'seccomp=unconfined',
  apparmor: 'apparmor=unconfined',
  selinux: 'label=disable',
} as const;
const profiles = Object.keys(withoutProfile) as (keyof typeof withoutProfile)[];

/**
 * Checks whether a container gets our seccomp profile. A granted capability needs Docker's own, which allows the calls
 * for it.
 */
function hasConfinedCalls({ container, sandbox: { capAdd, unconfined } }: UnitSpec): boolean {
  return (
    !container?.privileged &&
    !unconfined?.includes('seccomp') &&
    capAdd.every((name) => dockerCapabilities.includes(name))
  );
}

/**
 * If NVIDIA's runtime is Docker's default, it gives a container the GPUs that this variable names, even if the image
 * sets it.
 */
const gpusVariable = 'NVIDIA_VISIBLE_DEVICES';

/**
 * Returns a container's environment as Docker's lines. Unless it is privileged, it sees only the GPUs that it is given.
 */
function envOf(
  env: Record<string, string>,
  { gpus = [], privileged, unset_env: unset = [] }: ContainerOptions,
): string[] {
  // A name without a value removes the variable of the image.
  const lines = [
    ...unset.filter((key) => !Object.hasOwn(env, key)),
    ...Object.entries(env).map(([key, value]) => `${key}=${value}`),
  ];
  // It has every device anyway.
  if (privileged) return lines;
  return [
    ...lines.filter((line) => line.split('=', 1)[0] !== gpusVariable),
    `${gpusVariable}=${gpus.join(',') || 'void'}`,
  ];
}

/**
 * Returns the tmpfs mounts of a container, with their options. A read-only container gets a writable /tmp, unless it
 * mounts its own.
 */
function tmpfsOf({ container = {}, sandbox, volumes }: UnitSpec): Record<string, string> {
  const own = (container.tmpfs ?? []).map(({ options = [], path, size_bytes: size }) => [
    path,
    [...options, ...(size === undefined ? [] : [`size=${size}`])].join(),
  ]);
  const hasTmp =
    volumes.some(({ target }) => target === '/tmp') || container.files?.some(({ path }) => path === '/tmp');
  const standard = sandbox.readOnlyRoot && !hasTmp ? { '/tmp': `rw,nosuid,nodev,size=${tmpfsBytes},mode=1777` } : {};
  return { ...standard, ...(Object.fromEntries(own) as Record<string, string>) };
}

/** Returns the published and the declared ports of a container. */
function exposedPortsOf(spec: UnitSpec): Pick<ContainerCreateOptions, 'ExposedPorts'> {
  const ports = [...bindingsOf(spec).map(([target]) => target), ...(spec.exposed ?? []).map((port) => `${port}/tcp`)];
  return ports.length > 0 ? { ExposedPorts: Object.fromEntries(ports.map((port) => [port, {}])) } : {};
}

/**
 * Returns the ports of the machine for each port of the container. Docker takes an empty text for all addresses, or for
 * any port.
 */
function bindingsOf({
  publications = [],
  publish,
  publishExtra = [],
}: UnitSpec): [string, { HostIp: string; HostPort: string }[]][] {
  const appPorts = [publish ?? [], publishExtra].flat();
  const all = [
    ...appPorts.map((port): Publication => ({ address: port.addr, host_port: port.port, port: port.containerPort })),
    ...publications,
  ];
  return [...Map.groupBy(all, ({ port, protocol = 'tcp' }) => `${port}/${protocol}`)].map(([target, places]) => [
    target,
    places.map(({ address = '', host_port: port = '' }) => ({ HostIp: address, HostPort: String(port) })),
  ]);
}

const nanosPerMs = 1_000_000;

/**
 * Returns the health check of a container; undefined if neither the service nor the image has one. `hasStartInterval`:
 * the engine can check more often until the first pass.
 */
export function healthcheckOf(
  check: UnitCheck | undefined,
  imageCheck: HealthConfig | undefined,
  hasStartInterval: boolean,
): HealthConfig | undefined {
  // Docker would run the check of the image, although nothing reads its result.
  if (!check) return imageCheck?.Test?.length ? { Test: ['NONE'] } : undefined;

  const { command, retries } = check;
  const nanos = (ms: number): number => Math.round(ms * nanosPerMs);
  const start = {
    StartPeriod: imageCheck?.StartPeriod || nanos(check.startPeriodMs),
    ...(hasStartInterval && { StartInterval: imageCheck?.StartInterval || nanos(check.startIntervalMs) }),
  };
  if (command)
    return {
      Test: ['CMD', ...command],
      Interval: nanos(check.intervalMs),
      Timeout: nanos(check.timeoutMs),
      Retries: retries,
      ...start,
    };
  // The engine takes all other fields from the image.
  return imageCheck?.Test?.length ? start : undefined;
}

interface Circumstances {
  /** Number of the engine's CPUs. */
  cpus: number;
  /** The content of `run.files`, on this machine. */
  files?: readonly FileMount[];
  /** See etc-copy.ts. */
  etcCopy?: readonly MountSettings[];
  /** Log driver of the engine. */
  logs: string | undefined;
  /** Whether containers can read private files of this machine. */
  readsFiles: boolean;
  /** Whether the engine can make the mounts below a directory read-only. If not, a read-only mount leaves them out. */
  protectsSubmounts?: boolean;
  /**
   * Whether the engine takes the sysctls of an interface with its endpoint. From API 1.48 on, it refuses them among the
   * others.
   */
  hasEndpointSysctls?: boolean;
  /** Whether the agent's seccomp profile may replace that of the engine. */
  replacesSeccomp?: boolean;
  /** Limits that the engine's machine can't enforce. */
  missingLimits?: readonly string[];
  healthcheck?: HealthConfig | undefined;
  /** `systemd` or `cgroupfs`. */
  cgroupDriver?: string | undefined;
}

/**
 * Returns the labels of a container that runs for an order; none for an app. The empty ones keep agents from taking it
 * for an app.
 */
function orderLabelsOf({ labels, order }: UnitSpec): Record<string, string> {
  return order === undefined
    ? {}
    : { [labelNames.node]: '', [labelNames.service]: '', [orderLabel]: `${labels.node}/${order}` };
}

/** Returns the order that a container runs for; undefined for an app, which may have that label from its image. */
export function orderOf(labels: Record<string, string>): string | undefined {
  return labels[labelNames.node] === '' ? labels[orderLabel] : undefined;
}

/** Throws `policy_refused` if a container needs rights or namespaces of the machine, which a remapped one can't have. */
export function refuseHostNamespaces({ container = {} }: UnitSpec): void {
  const setting = settingAgainstRemap(container);
  if (setting)
    throw new PhotonError('policy_refused', `Docker on this node has userns-remap, which does not allow ${setting}`, {
      next: 'Remove that setting, or run it on a node without userns-remap',
    });
}

export function containerBody(
  spec: UnitSpec,
  secretEnv: Record<string, string>,
  circumstances: Circumstances,
): ContainerCreateOptions {
  return withoutLimits(requestedBody(spec, secretEnv, circumstances), circumstances.missingLimits ?? []);
}

/** Returns the request that creates the container of a spec, with all its limits, even those that the engine lacks. */
function requestedBody(
  spec: UnitSpec,
  secretEnv: Record<string, string>,
  circumstances: Circumstances,
): ContainerCreateOptions {
  const { command, container = {}, network } = spec;

  // Newer engines take the sysctls of a network interface only as options of its endpoint.
  const sysctls = sysctlsOf(container);
  const usesEndpointSysctls = network && circumstances.hasEndpointSysctls;
  const endpointSysctls = usesEndpointSysctls ? sysctls.filter(([name]) => interfaceSysctl.test(name)) : [];
  const hostSysctls = sysctls.filter((sysctl) => !endpointSysctls.includes(sysctl));

  // With the entrypoint `['']`, Docker would drop the image's command too.
  const entrypoint = command?.join() === '' ? [] : command;
  const anonymousVolumes = spec.imageVolumes ? undefined : spec.volumePaths;

  return withoutUndefined<ContainerCreateOptions>({
    Image: spec.image ?? '',
    Hostname: container.hostname || undefined,
    Domainname: container.domainname || undefined,
    Tty: container.tty || undefined,
    OpenStdin: container.stdin_open || container.attached || undefined,
    StdinOnce: container.attached || undefined,
    Labels: containerLabelsOf(spec),
    Env: envOf({ ...spec.env, ...secretEnv, ...spec.hookEnv }, container),
    // Without a signal, the engine uses that of the image.
    StopSignal: spec.stopSignal,
    Healthcheck: circumstances.healthcheck,
    Entrypoint: entrypoint,
    // An empty list would remove the image's own arguments.
    Cmd: unlessEmpty(spec.args),
    User: spec.user || undefined,
    Volumes: anonymousVolumes && Object.fromEntries(anonymousVolumes.map((path) => [path, {}])),
    WorkingDir: container.working_dir,
    ...exposedPortsOf(spec),
    HostConfig: hostConfigOf(spec, circumstances, hostSysctls),
    NetworkingConfig: network ? { EndpointsConfig: { [network]: endpointOf(spec, endpointSysctls) } } : undefined,
  });
}

type Sysctls = ReturnType<typeof sysctlsOf>;

/** Returns the labels of a container: those of its service, and the agent's own, which take precedence. */
function containerLabelsOf(spec: UnitSpec): Record<string, string> {
  const { container = {} } = spec;
  const own = Object.entries(labelNames).map(([key, name]) => [name, spec.labels[key as keyof UnitLabels]]);
  return {
    ...container.labels,
    ...Object.fromEntries(own),
    // Set even without a name: otherwise a label of a deployer, or of the image, could choose one.
    [givenNameLabel]: container.container_name ?? '',
    ...networksLabelOf(container),
    ...orderLabelsOf(spec),
  };
}

/** Returns the settings of a container on its network. */
function endpointOf({ address, labels }: UnitSpec, sysctls: Sysctls): EndpointSettings {
  const endpoint: EndpointSettings = { Aliases: [labels.instance] };
  if (address !== undefined) endpoint.IPAMConfig = { IPv4Address: address };
  if (sysctls.length > 0) endpoint.DriverOpts = endpointOptionsOf(sysctls);
  return endpoint;
}

/** Returns the part of the request with the sandbox, the mounts, the limits and the network of a container. */
function hostConfigOf(spec: UnitSpec, circumstances: Circumstances, sysctls: Sysctls): HostConfig {
  const { cgroup, container = {}, cpuMillicores, memoryBytes, sandbox } = spec;
  const config: HostConfig = {
    // Only the agent restarts apps: an engine would ignore health, backoff and the desired state.
    RestartPolicy: { Name: 'no' },
    OomScoreAdj: initialOomScore,
    CapDrop: ['ALL'],
    CapAdd: sandbox.capAdd,
    SecurityOpt: securityOptionsOf(spec, circumstances),
    ReadonlyRootfs: sandbox.readOnlyRoot,
    Tmpfs: tmpfsOf(spec),
  };
  if (circumstances.logs === 'json-file') Object.assign(config, boundedLogs(container));
  if (container.attached) Object.assign(config, withoutLogs);
  if (sandbox.pidsLimit !== undefined) config.PidsLimit = sandbox.pidsLimit;
  Object.assign(config, optionsOf(container));
  config.Sysctls = Object.fromEntries(sysctls);
  config.Mounts = mountsOf(spec, circumstances);

  // systemd takes the name of a slice. Without systemd, a relative path would start at the engine's own cgroup.
  if (cgroup !== undefined) config.CgroupParent = circumstances.cgroupDriver === 'systemd' ? cgroup : `/${cgroup}`;
  if (cpuMillicores !== undefined) config.NanoCpus = nanoCpus(cpuMillicores, circumstances.cpus);
  if (memoryBytes !== undefined) {
    config.Memory = memoryBytes;
    // The limit of memory plus swap. Without it, a container could use the same amount again as swap.
    config.MemorySwap = memoryBytes;
  }

  const ports = bindingsOf(spec);
  if (ports.length > 0) config.PortBindings = Object.fromEntries(ports);
  if (container.join?.network) config.NetworkMode = `container:${spec.joined}`;
  else if (spec.network) config.NetworkMode = spec.network;
  if (container.join?.pid) config.PidMode = `container:${spec.joined}`;
  // Set even if resolv.conf is mounted: apps such as nginx ask Docker's own DNS server, which forwards to these.
  const servers = [...(spec.dns ?? []), ...(container.dns ?? [])];
  if (servers.length > 0) config.Dns = servers;
  return config;
}

function securityOptionsOf(spec: UnitSpec, { replacesSeccomp }: Circumstances): string[] {
  const { noNewPrivileges, unconfined } = spec.sandbox;
  const options: string[] = noNewPrivileges ? ['no-new-privileges'] : [];
  for (const profile of profiles) if (unconfined?.includes(profile)) options.push(withoutProfile[profile]);
  if (replacesSeccomp && hasConfinedCalls(spec)) options.push(confinedCalls);
  return options;
}

/** Returns the mounts of a container: its volumes, and read-only files such as secrets and resolv.conf. */
function mountsOf(spec: UnitSpec, circumstances: Circumstances): NonNullable<HostConfig['Mounts']> {
  const { etcCopy = [], files = [], protectsSubmounts = false, readsFiles } = circumstances;
  const mounts = [
    ...etcCopy,
    ...spec.volumes.map((volume) => volumeMount(volume, spec.labels, protectsSubmounts)),
    ...[...files, ...(spec.secrets?.mounts ?? [])].map((file) => mount(file.source, file.target, true)),
  ];
  if (readsFiles && spec.resolvConf !== undefined) mounts.push(mount(spec.resolvConf, resolvConfTarget, true));
  return mounts;
}

/** The fields of each of `missingLimits`. */
const limitFields: Readonly<Record<string, readonly string[]>> = {
  memory: ['Memory', 'MemorySwap', 'MemoryReservation'],
  CPU: ['NanoCpus', 'CpuShares'],
  processes: ['PidsLimit'],
  cpuset: ['CpusetCpus'],
};

/**
 * Removes the limits that the machine can't enforce, and lists them in a label. Docker would ignore some and refuse
 * others, and Podman would fail at the start.
 */
export function withoutLimits(body: ContainerCreateOptions, missing: readonly string[]): ContainerCreateOptions {
  const { HostConfig: host = {}, Labels: labels } = body;
  const removed = missing.filter((name) => limitFields[name]?.some((field) => field in host));
  const fields = new Set(removed.flatMap((name) => limitFields[name] ?? []));
  const kept = Object.entries(host).filter(([field]) => !fields.has(field));
  // Also an empty list: otherwise the container would have the label of its image.
  return { ...body, Labels: { ...labels, [withoutLimitsLabel]: removed.join() }, HostConfig: Object.fromEntries(kept) };
}

/** Checks whether a container with these labels lacks a limit that the machine can now enforce. */
export function lacksLimits(labels: Record<string, string>, missing: readonly string[]): boolean {
  return labels[withoutLimitsLabel]?.split(',').some((name) => name !== '' && !missing.includes(name)) === true;
}

/** Describes a container that never starts: Docker unpacks an archive into a volume only through a container. */
export function fillContainerBody(
  { image = '', labels }: UnitSpec,
  volume: { source: string; target: string; directory?: string },
  copies = false,
): ContainerCreateOptions {
  return {
    Image: image,
    // No agent takes it for an app, whatever labels the image has.
    Labels: Object.fromEntries(Object.values(labelNames).map((name) => [name, ''])),
    Entrypoint: ['never-started'],
    HostConfig: {
      NetworkMode: 'none',
      Mounts: [volumeMount({ ...volume, readOnly: false }, labels, false, copies)],
    },
  };
}

/** A container for a user, in the network and among the processes of the container `target`. */
export interface DebugSpec {
  clusterId: string;
  nodeId: string;
  image: string;
  target: string;
  /** How the engine describes the target. */
  app: { Config: { User: string }; HostConfig: HostConfig };
  /** Default: that of the image. */
  command?: string[];
  /** The value of TERM; absent: no terminal. */
  term?: string;
}

/** Few, so that the app does not notice it. */
const debugLimits = {
  PidsLimit: 256,
  Memory: 268_435_456,
  MemorySwap: 268_435_456,
  NanoCpus: 500 * nanoCpusPerMillicore,
};
/** The app's files are at /proc/1/root: SYS_PTRACE opens that, and DAC_OVERRIDE the files of other users there. */
const debugCapabilities = ['DAC_OVERRIDE', 'SYS_PTRACE'];

/**
 * Returns the user and capabilities of a debug shell: root with `debugCapabilities`. If the app shares the machine's
 * processes, the shell gets only the app's rights, because SYS_PTRACE would give it root on the machine.
 */
function debugRightsOf({ Config: config, HostConfig: host }: DebugSpec['app']): {
  user: string;
  capabilities: string[];
} {
  if (host.PidMode !== 'host') return { user: '0:0', capabilities: debugCapabilities };
  return { user: config.User || '0:0', capabilities: (host.CapAdd ?? []) as string[] };
}

/**
 * Describes a shell for the node's policy: it has the host access that it shares with its app, or gets by taking the
 * app over.
 */
export function debugRunOf(image: string, { HostConfig: host }: DebugSpec['app']): Run {
  const unconfined = profiles.filter((profile) =>
    ((host.SecurityOpt ?? []) as string[]).includes(withoutProfile[profile]),
  );
  return {
    driver: 'docker',
    image,
    sandbox: {
      strict: true,
      cap_add: ((host.CapAdd ?? []) as string[]).map((name) => name.replace(/^CAP_/, '')),
      unconfined,
    },
    ...(host.NetworkMode === 'host' && { network: 'host' }),
    ...(host.PidMode === 'host' && { pid: 'host' }),
    ...(host.IpcMode === 'host' && { ipc: 'host' }),
    ...(host.Privileged && { privileged: true }),
  };
}

/** Returns the request that creates the container of a debug shell, in the namespaces of an app's container. */
export function debugContainerBody({
  app,
  clusterId,
  command,
  image,
  nodeId,
  target,
  term,
}: DebugSpec): ContainerCreateOptions {
  const place = `container:${target}`;
  const { capabilities, user } = debugRightsOf(app);
  return {
    Image: image,
    // Without the empty ones, it would have those of an image that was made from an app's container.
    Labels: {
      ...Object.fromEntries(Object.values(labelNames).map((name) => [name, ''])),
      [labelNames.cluster]: clusterId,
      [debugLabel]: nodeId,
    },
    User: user,
    // For a check of the image, Docker would open files that the shell can change: see etc-copy.ts.
    Healthcheck: { Test: ['NONE'] },
    Tty: term !== undefined,
    OpenStdin: true,
    StdinOnce: true,
    Env: envOf(term === undefined ? {} : { TERM: term }, {}),
    ...(command && { Entrypoint: command, Cmd: [] }),
    HostConfig: {
      NetworkMode: place,
      PidMode: place,
      // Otherwise Docker would mount them writable, also files of the machine. It skips a pin, which no longer exists.
      Mounts: (app.HostConfig.Mounts ?? [])
        .filter(
          ({ Source, Target, Type }) => Type === 'bind' && isNetworkFile(Target) && !Source.startsWith(pinsDirectory),
        )
        .map(({ Source, Target }) => mount(Source, Target, true)),
      // Otherwise the firewall would take a shell on the host network for root.
      ...(app.HostConfig.CgroupParent && { CgroupParent: app.HostConfig.CgroupParent }),
      RestartPolicy: { Name: 'no' },
      OomScoreAdj: initialOomScore,
      ...withoutLogs,
      CapDrop: ['ALL'],
      CapAdd: capabilities,
      // The app can take over programs of the shell, so they get its filter.
      SecurityOpt: [
        'no-new-privileges',
        ...((app.HostConfig.SecurityOpt ?? []) as string[]).filter((option) => option.startsWith('seccomp={')),
      ],
      ...debugLimits,
    },
  };
}
