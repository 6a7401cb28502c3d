// Says in plain words what host access permits. Pure.
// Guarantees: the result is one line without control characters. An access that is not known to be limited is not
// called limited: the words inform an operator, and enforce nothing.
import { anonymousVolumesIn } from '#model/grants/access-names.ts';
import { parseAccess } from './host-access.ts';

const fullControl = 'full control of the machine';

/**
 * Each path, what is below it and the directories above it lead to root, even if read-only: sockets, keys and devices.
 */
const leadingToRoot = [
  '/run',
  '/var/run',
  '/etc/shadow',
  '/etc/ssh',
  '/etc/photoncloud',
  '/proc',
  '/dev',
  '/root',
  '/var/lib/docker',
  '/var/lib/containerd',
  '/var/lib/containers',
  '/var/lib/etcd',
];
const ownData = /^\/var\/lib\/(photoncloud|chainfire)/;

/** Root executes or trusts their files. */
const trustedByRoot = [
  '/etc',
  '/usr',
  '/bin',
  '/sbin',
  '/lib',
  '/lib32',
  '/lib64',
  '/boot',
  '/sys',
  '/opt',
  '/home',
  '/var/spool',
  '/var/lib/dpkg',
];

/**
 * The directories of projects, such as `./data` of a compose file in `/root/shop`. They are below those above, but root
 * executes and trusts only the hidden files of a home directory, and the programs, hooks and keys of a project.
 */
const inProject = /^\/(root|home\/[^/]+|opt\/[^/]+|usr\/local\/src)\/[^/.]/;
const trustedInProject =
  /\/(\.\.|\.git|\.ssh|s?bin|libexec)(\/|$)|^\/opt\/(photoncloud|containerd|cni)\/|^\/opt\/[^/]+\/lib(\/|$)/;

/** Drivers that give no way to the machine's memory or disks. */
const limitedDevices =
  /^\/dev\/(dri|snd|video\d|tty(USB|ACM)\d|serial|net\/tun$|fuse$|nvidia|kfd$|apex_\d|null$|zero$|u?random$)/;

/** Their major numbers: video, sound, ttyACM, ttyUSB and dri. */
const limitedRules = /^c (81|116|166|188|226):/;

const limitedCapabilities: Readonly<Record<string, string>> = {
  NET_ADMIN: 'changes interfaces, routes and the firewall of its network',
  NET_BROADCAST: 'sends broadcasts',
  IPC_LOCK: 'locks any amount of memory',
  SYS_NICE: 'raises its priority above other programs',
  SYS_RESOURCE: 'exceeds limits and quotas',
  SYS_TIME: "sets the machine's clock",
  SYS_PTRACE: `controls every process that it sees; with the machine's processes, ${fullControl}`,
  SYSLOG: "reads the kernel's log",
};

function overlaps(path: string, other: string): boolean {
  return path === '/' || `${path}/`.startsWith(`${other}/`) || `${other}/`.startsWith(`${path}/`);
}

/** Describes the access to a path of the machine: what it is, and what it allows. */
function describePath(path: string, isWritable: boolean): [string, string] {
  const readOnly = isWritable ? '' : ', even read-only';
  const subject = path.endsWith('/docker.sock') ? `the Docker socket ${path}` : path;
  const isOfProject = inProject.test(path) && !trustedInProject.test(path);
  const isIn = (directories: readonly string[]): boolean =>
    !isOfProject && directories.some((directory) => overlaps(path, directory));
  if (path.endsWith('.sock') || ownData.test(path) || isIn(leadingToRoot))
    return [`${subject}${readOnly}`, fullControl];
  if (!isWritable) return [`${path}, read-only`, 'reads every file there, and uses every socket there'];
  if (isIn(trustedByRoot)) return [`${path}, writable`, fullControl];
  return [`${path}, writable`, 'reads, changes and deletes every file there, and uses every socket there'];
}

/** Checks whether write access to a path of the machine leads to root. */
export const givesFullControl = (path: string): boolean => describePath(path, true)[1] === fullControl;

function describeUser(user: string): string {
  if (user.split(':').some((part) => /^(0+|root|docker|disk|shadow|sudo|wheel|lxd)$/.test(part))) return fullControl;
  return 'uses all files and processes of this user and group';
}

/** Describes one kind of host access: what it is, and what it allows. */
function partsOf(access: string): [string, string] {
  const anonymousVolumes = anonymousVolumesIn(access);
  if (anonymousVolumes)
    return [
      `${anonymousVolumes}, if it has any, such as a VOLUME of its image`,
      'only apps with a grant may then use them, and the app trusts what earlier apps have written there',
    ];

  const { kind, value } = parseAccess(access);
  switch (kind) {
    case 'read':
    case 'write':
      return describePath(value, kind === 'write');
    case 'relabel':
      return [
        `new SELinux labels for ${value}`,
        "with SELinux, containers can then use every file there, and the machine's programs may not",
      ];
    case 'volume':
      return [
        `the Docker volume ${value}, which the cluster did not create`,
        'uses its data, or the directory to which it is bound',
      ];
    case 'mount':
      return [
        `the network share ${value}`,
        "the machine's kernel mounts it, so the app uses all files that its server gives to the machine",
      ];
    case 'docker_network':
      return [
        `the Docker network ${value}, which the cluster did not create`,
        'reaches all that its containers reach, takes their names and is called by them, without any policy',
      ];
    case 'data':
      return [
        `the cluster's volume ${value}`,
        'only apps with a grant may then use it, and the app trusts what earlier apps have written there',
      ];
    case 'name':
      return [
        `the name ${value}`,
        'answers the calls of an app with access to the machine, in place of a host outside of the cluster',
      ];
    case 'namespaces':
      return [
        `the network or the processes of ${value}`,
        'all apps there act as that service, and may use the files and the access of the others',
      ];
    case 'device':
      return [
        `the device ${value}`,
        limitedDevices.test(value) ? 'uses it and its driver directly' : `may give ${fullControl}`,
      ];
    case 'device_rule':
      return [
        `all devices that match ${value}`,
        limitedRules.test(value) ? 'uses them and their drivers directly' : `may give ${fullControl}`,
      ];
    case 'gpu':
      return [`the GPU ${value}`, 'uses it and its driver directly'];
    case 'capability':
      return [`the capability ${value}`, limitedCapabilities[value] ?? `may give ${fullControl}`];
    case 'user':
      return [`the machine's user ${value}`, describeUser(value)];
    case 'process':
      return [
        'a process outside of a container',
        "uses every file, socket and loopback port that is open to the machine's users, and the credentials of a cloud's metadata service",
      ];
    case 'wasi':
      return ['a WebAssembly module outside of a container', 'a fault of wasmer makes it a process of the machine'];
    case 'unit':
      return [
        `the machine's unit ${value}`,
        'starts and stops it, reads its journal, and lets it call as this service',
      ];
    case 'guest':
      return [`the address ${value}`, 'its callers and routes reach every port there, from the machine'];
    case 'loopback':
      return [
        `port ${value} on the machine's loopback address`,
        "the app gets the machine's calls to it; or pulls of its image, its callers and routes reach the program that listens there",
      ];
    case 'port':
      return [
        `a route to port ${value} of the app`,
        'clients outside of the cluster call an app with access to the machine at that port',
      ];
    case 'network':
      return [
        'the host network',
        'reaches every loopback port, reads and forges local traffic, and calls as other services',
      ];
    case 'pid':
      return ["the machine's processes", 'sees and kills them all, and reads the files and keys of other services'];
    case 'ipc':
      return [
        "the machine's shared memory",
        `reads and changes /dev/shm and the memory that programs share; may give ${fullControl}`,
      ];
    case 'metadata':
      return [
        "the cloud's metadata service",
        `reads the machine's cloud credentials and user data; may give ${fullControl}`,
      ];
    case 'unconfined':
      if (value === 'mounts')
        return ['mounts that the agent may be unable to check', `with an old runc, may give ${fullControl}`];
      return [`a container without ${value}`, `the kernel restricts it less; may give ${fullControl}`];
    default:
      return ['a privileged container', fullControl];
  }
}

/**
 * Describes an access: `the Docker socket /run/docker.sock: full control of the machine` for `write:/run/docker.sock`.
 */
export function describeHostAccess(access: string): string {
  return escapeInvisible(partsOf(access).join(': '));
}

/**
 * Describes a secret that another user has set. The operator must see it: a secret decides what an app does, like its
 * command.
 */
export function describeSecret({
  created_by: principal = 'an unknown user',
  is_new: isNew,
  name,
  version,
}: OthersSecret): string {
  return escapeInvisible(
    `The secret ${name} ${isNew ? 'changes to' : 'has'} version ${version}, which ${principal} has set.`,
  );
}

/** Escapes characters with which a text could hide or reorder what an operator confirms. */
export function escapeInvisible(text: string): string {
  return text.replaceAll(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`,
  );
}

/** A version of a secret that the operator has not set. */
export interface OthersSecret {
  name: string;
  version: string;
  /** Absent if the version does not exist, or its record is invalid. */
  created_by?: string;
  /** The stored service does not have this version. */
  is_new: boolean;
}
