// Converts the body of Docker's create call to that of Podman's own. Pure.
// Podman's conversion joins mounts and health commands into texts, and splits them again: a comma in a target would
// mount any path.
// Guarantees: a container gets no right that Docker would not give it for the same body, whatever its image says.
import { constants } from 'node:os';
import type { ContainerCreateOptions, HealthConfig, HostConfig, MountSettings } from 'dockerode';
import { dockerCapabilities } from '#model/apps/run.ts';
import { PhotonError } from '#model/core/errors.ts';
import { normalizePath } from '#model/core/path.ts';
import { capabilities } from '#model/apps/startable.ts';

/** What Podman knows of an image. */
export interface PodmanImage {
  Id: string;
  User?: string;
  Config?: { Env?: string[] | null; Volumes?: object | null; WorkingDir?: string };
  Healthcheck?: HealthConfig | null;
  Annotations?: Record<string, string> | null;
}

/** Has the parts of the body that Podman does not report back, as JSON of `Requested`. */
export const requestedLabel = 'photoncloud.requested';

export type Requested = Pick<ContainerCreateOptions, 'NetworkingConfig' | 'StdinOnce'> & { HostConfig: HostConfig };

/** Podman reads a seccomp profile only from a file. In the label, this replaces the whole profile. */
const ownProfile = 'seccomp={}';
/**
 * Podman passes an image's annotations on. By these, the runtime replaces the seccomp profile, loads plugins, or sets
 * properties of units.
 */
const runtimeAnnotation =
  /^(run\.oci|org\.systemd|org\.criu|io\.podman|io\.kubernetes|io\.container|module\.wasm|cdi\.k8s)/;
const dockerPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Docker sets them in each network namespace that it creates. */
const dockerSysctls = { 'net.ipv4.ip_unprivileged_port_start': '0', 'net.ipv4.ping_group_range': '0 2147483647' };
/** Docker hides them, and Podman 4.3 does not. The counters of energy reveal what other programs compute. */
const dockerMasks = ['/proc/asound', '/sys/devices/virtual/powercap'];
const dockerHealth = { Interval: 30e9, Timeout: 30e9, Retries: 3 };
const cpuPeriod = 100_000;
const realTime = { RTMIN: 34, RTMAX: 64 };
/** A number of JavaScript can't hold it. */
const unlimited = (JSON as JSON & { rawJSON(text: string): object }).rawJSON('18446744073709551615');

/** The agent's security profiles. */
export interface Profiles {
  seccompFile: string;
  /** Its name; undefined if the machine has no AppArmor. */
  apparmor?: string | undefined;
}

/**
 * Converts Docker's create body to Podman's. Throws `process_failed` for a body or an image that Podman can't run
 * safely.
 */
export function podmanSpec(name: string, body: ContainerCreateOptions, image: PodmanImage, profiles: Profiles): object {
  const { HostConfig: host = {}, NetworkingConfig, StdinOnce = false } = body;
  const unsafeAnnotation = Object.keys(image.Annotations ?? {}).find((key) => runtimeAnnotation.test(key));
  if (unsafeAnnotation !== undefined)
    throw new PhotonError(
      'process_failed',
      `the image has the annotation ${JSON.stringify(unsafeAnnotation)}, which would configure the runtime`,
      {
        next: 'Build the image without this annotation, or run the service on a node with Docker',
      },
    );
  const securityOptions = ((host.SecurityOpt ?? []) as string[]).map((option) =>
    option.startsWith('seccomp={') ? ownProfile : option,
  );
  const requested: Requested = {
    HostConfig: { ...host, SecurityOpt: securityOptions },
    StdinOnce,
    ...(NetworkingConfig && { NetworkingConfig }),
  };
  const envLines = [
    `PATH=${dockerPath}`,
    ...(body.Tty ? ['TERM=xterm'] : []),
    ...(image.Config?.Env ?? []),
    ...(body.Env ?? []),
  ];
  return {
    name,
    image: image.Id,
    raw_image_name: body.Image,
    entrypoint: body.Entrypoint,
    command: body.Cmd,
    // For a variable without a value, an image would get that of Podman's own process.
    unsetenvall: true,
    env: variablesOf(envLines),
    // With the label of an image, `podman auto-update` would restart any unit of the machine.
    labels: { ...body.Labels, 'io.containers.autoupdate': 'disabled', [requestedLabel]: JSON.stringify(requested) },
    terminal: body.Tty,
    stdin: body.OpenStdin,
    hostname: body.Hostname,
    // Never empty, or Podman would create that of the image: see working-directory.ts.
    work_dir: normalizePath(body.WorkingDir || image.Config?.WorkingDir || '/'),
    create_working_dir: false,
    stop_signal: body.StopSignal === undefined ? undefined : signalNumber(body.StopSignal),
    healthconfig: healthOf(body.Healthcheck, image.Healthcheck),
    log_configuration: logsOf(host),
    init: host.Init,
    restart_policy: 'no',
    // Otherwise an image whose command is named like systemd gets a writable cgroup.
    systemd: 'false',
    sdnotifyMode: 'ignore',
    manage_password: false,
    user: body.User,
    ...rightsOf(host, body.User || image.User || '0'),
    ...profilesOf(securityOptions, host.Privileged ? {} : profiles),
    mask: host.Privileged ? [] : dockerMasks,
    ...storageOf(host, unnamedVolumesOf(body, image)),
    ...namespacesOf(body),
    ...limitsOf(host),
  };
}

/**
 * Converts lines of `NAME=VALUE`, of which later ones have precedence. As with Docker, a name without a value unsets
 * its variable.
 */
function variablesOf(lines: readonly string[]): object {
  const last = new Map(
    lines.map((line) => line.split(/=(.*)/s, 2) as [string, string?]).map(([name, value]) => [name, value]),
  );
  return Object.fromEntries([...last].filter(([, value]) => value !== undefined));
}

function signalNumber(signal: string): number {
  const [, end, offset = 0] = /^SIG(RTMIN|RTMAX)([+-]\d+)?$/.exec(signal) ?? [];
  return end ? realTime[end as keyof typeof realTime] + Number(offset) : constants.signals[signal as NodeJS.Signals];
}

/**
 * Merges the health checks of body and image, because Podman takes one of them whole. If the agent needs none, it runs
 * none.
 */
function healthOf(requestedCheck: HealthConfig | undefined, imageCheck: HealthConfig | null | undefined): HealthConfig {
  // Podman ignores a start interval, but may report it.
  const setFields = [imageCheck, requestedCheck].flatMap((health) =>
    Object.entries(health ?? {}).filter(([name, value]) => value && name !== 'StartInterval'),
  );
  const check: HealthConfig = { ...dockerHealth, ...Object.fromEntries(setFields) };
  return requestedCheck && check.Test?.[0] !== 'NONE' ? check : { Test: ['NONE'] };
}

/** Converts the log limits to one size: Podman keeps one file, and empties it at the limit. */
function logsOf({ LogConfig: logs }: HostConfig): object {
  if (logs?.Type === 'none') return { driver: 'none' };
  const { 'max-file': files = '2', 'max-size': size = '16m' } = (logs?.Config ?? {}) as Record<string, string>;
  return { driver: 'k8s-file', size: Number.parseInt(size) * (size.endsWith('m') ? 2 ** 20 : 1) * Number(files) };
}

/**
 * Converts the privileges and capabilities of a container. For a user other than root, Podman makes each added
 * capability ambient; with SETUID, that user would be root. So such a user keeps Docker's default ones by not dropping
 * them, and only further ones are added.
 */
function rightsOf(host: HostConfig, user: string): object {
  const added = (host.CapAdd ?? []) as string[];
  const common = {
    privileged: host.Privileged,
    groups: host.GroupAdd,
    read_only_filesystem: host.ReadonlyRootfs,
    read_write_tmpfs: false,
  };
  if (host.Privileged) return common;
  const all = [...capabilities].filter((name) => name !== 'ALL');
  const kept = added.includes('ALL') ? all : added;
  if (/^(0|root)(:|$)/.test(user)) return { ...common, cap_drop: ['ALL'], cap_add: kept };
  const granted = kept.filter((name) => !dockerCapabilities.includes(name));
  return { ...common, cap_drop: all.filter((name) => !kept.includes(name)), cap_add: granted };
}

function profilesOf(options: readonly string[], { apparmor, seccompFile }: Partial<Profiles>): object {
  return {
    no_new_privileges: options.includes('no-new-privileges'),
    seccomp_profile_path:
      seccompFile === undefined || options.includes('seccomp=unconfined') ? 'unconfined' : seccompFile,
    apparmor_profile: options.includes('apparmor=unconfined') ? 'unconfined' : apparmor,
    ...(options.includes('label=disable') && { selinux_opts: ['disable'] }),
  };
}

/**
 * Returns the target of a mount for Podman. If that is exactly `/etc`, Podman looks users up in the mount's source, and
 * follows its symlinks on the machine. Docker reads only the container's own files.
 */
function destinationOf(target: string): string {
  return isEtc(target) ? '/etc/' : target;
}

function isEtc(target: string): boolean {
  return normalizePath(target) === '/etc';
}

/** Returns the targets of volumes without a name. Podman adds those of the image, but /etc needs `destinationOf`. */
function unnamedVolumesOf(body: ContainerCreateOptions, image: PodmanImage): string[] {
  return [...Object.keys(body.Volumes ?? {}), ...Object.keys(image.Config?.Volumes ?? {}).filter(isEtc)];
}

/** Converts Docker's mounts, volumes and devices into the fields of Podman's spec. */
function storageOf(host: HostConfig, unnamed: readonly string[]): object {
  const { Mounts: mounts = [], Tmpfs: tmpfs = {} } = host;
  const access = ({ ReadOnly }: MountSettings): string => (ReadOnly ? 'ro' : 'rw');
  const binds = mounts
    .filter(({ Type }) => Type === 'bind')
    .map((mount) => {
      const { NonRecursive: isFlat } = (mount.BindOptions ?? {}) as { NonRecursive?: boolean };
      return {
        type: 'bind',
        source: mount.Source,
        destination: destinationOf(mount.Target),
        options: [isFlat ? 'bind' : 'rbind', access(mount)],
      };
    });
  const inMemory = Object.entries(tmpfs).map(([destination, text]) => ({
    type: 'tmpfs',
    source: 'tmpfs',
    destination,
    options: tmpfsOptionsOf(text),
  }));
  const named = mounts.filter(({ Type }) => Type === 'volume');
  const mountedTargets = [...Object.keys(tmpfs), ...mounts.map(({ Target }) => Target)].map(destinationOf);
  const unnamedTargets = new Set(unnamed.map(destinationOf)).difference(new Set(mountedTargets));
  return {
    mounts: [...binds, ...inMemory],
    volumes: [
      ...named.map((mount) => ({
        Name: mount.Source,
        Dest: destinationOf(mount.Target),
        Options: ['nocopy', access(mount)],
      })),
      ...[...unnamedTargets].map((path) => ({ Dest: path })),
    ],
    devices: devicesOf(host).map((path) => ({ path })),
    device_cgroup_rule: host.DeviceCgroupRules?.map(deviceRuleOf),
    shm_size: (host.IpcMode !== 'host' && host.ShmSize) || undefined,
  };
}

/**
 * Converts Docker's tmpfs options to Podman's, with Docker's defaults `noexec`, `nosuid` and `nodev`. Podman refuses
 * options for access times, which are dropped. It also refuses the kernel's except `size` and `mode`, whose text it
 * passes on: so those are appended to `mode`.
 */
function tmpfsOptionsOf(text: string): string[] {
  const requested = text.split(',').filter((option) => option !== '' && !option.endsWith('atime'));
  const defaults = ['exec', 'suid', 'dev'].filter((name) => !requested.includes(name)).map((name) => `no${name}`);
  const kernelOptions = requested.filter((option) => /^(mode|[ug]id|nr_inodes)=/.test(option));
  const mode = kernelOptions.length === 0 ? [] : [['mode=1777', ...kernelOptions].join()];
  return [
    ...new Set([...defaults, ...requested.filter((option) => !kernelOptions.includes(option)), ...mode, 'notmpcopyup']),
  ];
}

/** Converts Docker's devices and GPUs into Podman's names. Throws for a path with a colon. */
function devicesOf({ Devices: devices, DeviceRequests: requests = [] }: HostConfig): string[] {
  const paths = ((devices ?? []) as Record<string, string>[]).map(
    ({ PathOnHost = '', PathInContainer = '', CgroupPermissions }) => {
      if (!`${PathOnHost}${PathInContainer}`.includes(':'))
        return `${PathOnHost}:${PathInContainer}:${CgroupPermissions}`;
      throw new PhotonError('process_failed', `devices: Podman takes no path with a colon, as for ${PathInContainer}`, {
        next: 'Name the device by another path in run.devices',
      });
    },
  );
  return [...paths, ...requests.flatMap(({ DeviceIDs: ids = [] }) => ids.map((id) => `nvidia.com/gpu=${id}`))];
}

/** Converts a rule such as `c 188:* rwm`. An absent number means all. */
function deviceRuleOf(rule: string): object {
  const [type, major, minor, access] = rule.split(/[ :]/);
  return {
    allow: true,
    type,
    access,
    ...(major !== '*' && { major: Number(major) }),
    ...(minor !== '*' && { minor: Number(minor) }),
  };
}

function namespaceOf(mode: string | undefined): object | undefined {
  const [nsmode, value] = mode?.split(':') ?? [];
  return nsmode ? { nsmode, value } : undefined;
}

/** Checks whether the container has a network namespace of its own, on a bridge. */
export function isOnBridge({ NetworkMode: mode = '' }: HostConfig): boolean {
  return !/^(host$|none$|container:)/.test(mode);
}

/** Converts the namespaces, ports and DNS settings of a request for Docker to the fields of Podman's API. */
function namespacesOf({
  Domainname: domain,
  HostConfig: host = {},
  NetworkingConfig: config,
}: ContainerCreateOptions): object {
  const { NetworkMode: mode } = host;
  const isBridge = isOnBridge(host);
  const address = config?.EndpointsConfig?.[mode ?? '']?.IPAMConfig?.IPv4Address;
  const bindings = Object.entries((host.PortBindings ?? {}) as Record<string, { HostIp: string; HostPort: string }[]>);
  const hosts = (host.ExtraHosts ?? []) as string[];
  return {
    pidns: namespaceOf(host.PidMode),
    ipcns: namespaceOf(host.IpcMode || 'private'),
    netns: namespaceOf(isBridge ? 'bridge' : mode),
    ...(isBridge && mode && { Networks: { [mode]: { static_ips: address && [address] } } }),
    portmappings: bindings.flatMap(([target, places]) => {
      const [port, protocol] = target.split('/');
      return places.map((place) => ({
        host_ip: place.HostIp,
        host_port: Number(place.HostPort),
        container_port: Number(port),
        protocol,
      }));
    }),
    sysctl: {
      ...(isBridge && dockerSysctls),
      ...(domain && { 'kernel.domainname': domain }),
      ...(host.Sysctls as object | undefined),
    },
    dns_server: host.Dns as string[] | undefined,
    dns_search: host.DnsSearch,
    dns_option: host.DnsOptions,
    // On a bridge, the agent writes the file at each start.
    ...(mode === 'host' && { hostadd: hosts.map((line) => line.replace(/:host-gateway$/, ':127.0.0.1')) }),
  };
}

/** Converts Docker's resource limits into the fields of Podman's spec. */
function limitsOf(host: HostConfig): object {
  const { NanoCpus: nanoCpus, Ulimits: ulimits = [] } = host;
  const limit = (value: number | undefined): unknown => (value === -1 ? unlimited : value);
  return {
    cgroup_parent: host.CgroupParent,
    oom_score_adj: host.OomScoreAdj,
    resource_limits: {
      memory: { limit: host.Memory, swap: host.MemorySwap, reservation: host.MemoryReservation },
      cpu: {
        shares: host.CpuShares,
        cpus: host.CpusetCpus,
        ...(nanoCpus && { period: cpuPeriod, quota: (nanoCpus * cpuPeriod) / 1e9 }),
      },
      // Podman has a limit by default; 0 is none.
      pids: { limit: host.PidsLimit ?? 0 },
    },
    r_limits: ulimits.map(({ Hard, Name, Soft }) => ({ type: Name, soft: limit(Soft), hard: limit(Hard ?? Soft) })),
  };
}
