// Decides what a builder accepts of the key `build` of a compose file, and how much of its machine a build gets. Pure.
// Guarantees: a flag that is not listed here never reaches Docker, and every path is in the repository.
import { imageReference } from '#model/apps/startable.ts';
import { bytesText } from '#model/core/bytes.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { commitVariable, repositoryRoot } from '#model/stacks/git.ts';
import { buildLimits } from './build-container.ts';
import { reservedSpace } from './pushes.ts';
import { isLocalAddress } from './registry-addresses.ts';

/** A checked call of `docker build`. Its paths are in the repository. */
export interface CheckedBuild {
  image: string;
  /** They name no path. */
  flags: string[];
  /** The values of `--build-arg`. */
  args: [name: string, value: string][];
  context: string;
  /** `-`: its text is `inline`. */
  dockerfile: string;
  inline: string;
  /** Additional ones. */
  contexts: [name: string, path: string][];
  secrets: { id: string; from: 'src' | 'env'; name: string }[];
  /** The flags that are left out. */
  ignored: string[];
}

const allowedFlags = [
  '--target',
  '--platform',
  '--label',
  '--no-cache',
  '--no-cache-filter',
  '--pull',
  '--shm-size',
  '--add-host',
  '--ulimit',
];
/** The builder has its own cache. */
const ignored = ['--cache-from', '--cache-to'];
const composeKeyOfFlag: Readonly<Record<string, string>> = {
  '--allow': 'build.entitlements or build.privileged',
  '--network': 'this build.network',
  '--ssh': 'build.ssh',
};

/** Of secrets and additional contexts together: the agent reads each of them. */
const maxInputs = 32;

const isImage = (name: string): boolean => name.length <= 256 && imageReference.test(name);

function splitAtEquals(text: string): [string, string] {
  const at = text.indexOf('=');
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/**
 * Checks the arguments of `docker build`, of which the last is the context, and sorts them into a `CheckedBuild`.
 * Throws `invalid_argument`, without quoting a value, for an unknown flag or a path outside the repository.
 */
export function checkBuild({
  args,
  dockerfile: inline = '',
  image,
}: {
  image: string;
  args: readonly string[];
  dockerfile?: string | undefined;
}): CheckedBuild {
  const refuse = (what: string): never => {
    throw new PhotonError(
      'invalid_argument',
      `could not build ${image.slice(0, 200)}: a builder does not allow ${what}`,
      {
        next: 'Change the compose file. A build has only the files of its repository, and the network of a container',
      },
    );
  };
  const pathInRepository = (path: string, what: string): string =>
    path.startsWith('/') && isWithin(normalizePath(path), repositoryRoot)
      ? normalizePath(path)
      : refuse(`${what} outside the repository`);
  if (!isImage(image)) refuse('this name of an image');
  if (args.some((arg) => arg.includes('\0'))) refuse('a null character');
  const context = pathInRepository(args.at(-1) ?? '', 'a context');

  const build: CheckedBuild = {
    image,
    context,
    dockerfile: `${context}/Dockerfile`,
    inline,
    flags: [],
    args: [],
    contexts: [],
    secrets: [],
    ignored: [],
  };
  for (const arg of args.slice(0, -1)) {
    const [flag, value] = splitAtEquals(arg);
    const [name, assignedValue] = splitAtEquals(value);
    // Without `=`, a flag would take the next argument as its value.
    const isComplete = arg !== flag || ['--no-cache', '--pull'].includes(flag);
    if ((allowedFlags.includes(flag) && isComplete) || arg === '--network=none' || (flag === '--tag' && isImage(value)))
      build.flags.push(arg);
    else if (ignored.includes(flag)) build.ignored.push(flag);
    else if (flag === '--build-arg') build.args.push([name, assignedValue]);
    else if (flag === '--file') build.dockerfile = value === '-' ? value : pathInRepository(value, 'a Dockerfile');
    else if (flag === '--build-context' && assignedValue.startsWith('docker-image://')) build.flags.push(arg);
    else if (flag === '--build-context') build.contexts.push([name, pathInRepository(assignedValue, 'a context')]);
    else if (flag === '--secret') {
      const [, id = refuse('this name of a secret'), from, source = ''] =
        /^id=([\w./-]+),(src|env)=(.*)$/s.exec(value) ?? [];
      build.secrets.push(
        from === 'env' ? { id, from, name: source } : { id, from: 'src', name: pathInRepository(source, 'a secret') },
      );
    } else if (arg !== '--network=default')
      refuse(Object.hasOwn(composeKeyOfFlag, flag) ? `${composeKeyOfFlag[flag]}` : `this ${flag.slice(0, 40)}`);
  }
  return build.secrets.length + build.contexts.length > maxInputs
    ? refuse(`more than ${maxInputs} secrets and contexts`)
    : build;
}

/**
 * Adds the commit to the arguments of a build, unless the compose file sets that argument. BuildKit ignores an argument
 * until a stage declares it, so other steps stay cached, and an image without it keeps its id.
 */
export function withCommitArgument(build: CheckedBuild, commit: string): CheckedBuild {
  if (build.args.some(([name]) => name === commitVariable)) return build;
  return { ...build, args: [...build.args, [commitVariable, commit]] };
}

/** Returns the words of a Dockerfile and its arguments that may be a registry. `docker.io` is the first. */
export function registryWordsOf(dockerfile: string, { args, flags }: CheckedBuild): string[] {
  // Splits at line ends without a backslash, and keeps the instructions that can name an image.
  const lines = dockerfile.split(/(?<!\\\r?)\n/).filter((line) => /^\s*(from\s|arg\s|#\s*syntax)|from=/i.test(line));
  // An argument is often a secret, which must not become the host in a request.
  const images = args.flatMap(([, value]) =>
    isImage(value) && /^[\w-]+\.[\w.-]+(:\d+)?(\/|$)/.test(value) ? value : [],
  );
  const words = [...lines, ...images, ...flags].flatMap((text) => text.split(/:-|[\s="'/,{}]/));
  return [...new Set(['docker.io', ...words.filter((word) => /\.|:\d{3,5}$/.test(word))])];
}

/**
 * Returns the names of a machine's /etc/hosts by which the daemon of a build finds registries, each with its first IPv4
 * address. Local addresses are left out: on the loopback of a build, its own steps would get the login. So are the
 * services of the cluster.
 */
export function registryHostsIn(hostsFile: string): Record<string, string> {
  const entries = hostsFile.split('\n').flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/);
    if (address.includes(':') || isLocalAddress(address)) return [];
    return names
      .filter((name) => /^\w[\w.-]*$/.test(name) && !name.endsWith('.mesh'))
      .map((name) => [name, address] as const);
  });
  return Object.fromEntries(entries.reverse());
}

/**
 * Checks whether the last line of a failed build says that the registry of a base image is unreachable or overloaded.
 */
export function isRegistryOutage(line: string): boolean {
  const cause = /\b(429|50\d) [A-Z]|toomanyrequests|dial tcp|(i\/o|handshake) timeout|connection reset/;
  return /failed to (resolve source metadata|do request|authorize|copy: httpRead)/.test(line) && cause.test(line);
}

/** Checks whether an error is one of the builder's machine or policy, so that another builder may succeed. */
export function isFaultOfBuilder(code: ErrorCode): boolean {
  return ['unsupported', 'policy_refused', 'disk_full', 'engine_failed', 'engine_unreachable'].includes(code);
}

/** From the agent's configuration. */
export interface BuildSettings {
  /** Absent: half of the machine's memory. */
  memory_mb?: number;
  disk_mb: number;
  clone_destinations?: string[];
}

export interface StackBuildLimits {
  cpuMillicores: number;
  memoryBytes: number;
  processes: number;
  /** What the disk may lose during one build, and what all caches keep. */
  diskBytes: number;
}

const mebibyte = 1024 ** 2;

/** Returns the limits of a build. At least half of the machine stays for apps, unless it has one CPU. */
export function stackBuildLimits(
  settings: BuildSettings,
  machine: { cpuMillicores: number; memoryBytes: number },
): StackBuildLimits {
  return {
    cpuMillicores: Math.max(1000, Math.floor(machine.cpuMillicores / 2)),
    memoryBytes: (settings.memory_mb ?? Math.floor(machine.memoryBytes / 2 / mebibyte)) * mebibyte,
    processes: 2048,
    diskBytes: settings.disk_mb * mebibyte,
  };
}

/** Describes the limits for the log. `missing`: those that the machine can't enforce. */
export function describeLimits(
  { cpuMillicores, diskBytes, memoryBytes, processes }: StackBuildLimits,
  missing: readonly string[],
): string {
  const limits = { CPUs: cpuMillicores / 1000, memory: bytesText(memoryBytes), processes, disk: bytesText(diskBytes) };
  const parts = Object.entries(limits).map(
    ([name, value]) =>
      `${name} ${missing.includes(name.replace('CPUs', 'CPU')) ? 'unlimited (no cgroup controller)' : value}`,
  );
  return `limits: ${parts.join(', ')}, time ${buildLimits.minutes} minutes`;
}

/** What is free on the disk of the builds. */
export interface FreeSpace {
  bytes: number;
  /** The share of free inodes, from 0 to 1. */
  inodes: number;
}

/**
 * Returns why the disk is too full for a fetch or a build; undefined if it has room. A start needs 1.5 times the
 * reserved space. A `running` build must stop at the reserve, or once the free space has fallen from `firstBytes` by
 * more than its limit.
 */
export function diskShortage(
  { bytes, inodes }: FreeSpace,
  running?: { firstBytes: number; limitBytes: number },
): string | undefined {
  const factor = running ? 1 : 1.5;
  if (running && running.firstBytes - bytes > running.limitBytes)
    return `the disk of the builder has lost more than the limit of ${bytesText(running.limitBytes)} (builds.disk_mb)`;
  if (bytes < factor * reservedSpace.bytes)
    return `the disk of the builder has less than ${bytesText(factor * reservedSpace.bytes)} free`;
  return inodes < factor * reservedSpace.inodes ? 'the disk of the builder has almost no free inodes' : undefined;
}

/** What a build may use of the disk, and the size of its cache before it; undefined if that is unknown. */
export interface BuildStart {
  roomBytes: number;
  cacheBytes: number | undefined;
}

/**
 * Checks whether a stopped build has itself used more than half of its room: its files (`ownBytes`) minus its cache
 * before the build. The free space of the disk does not count, as any app can change it.
 */
export function hasFilledDisk({ cacheBytes, roomBytes }: BuildStart, ownBytes: number | undefined): boolean {
  return cacheBytes !== undefined && ownBytes !== undefined && ownBytes - cacheBytes > roomBytes / 2;
}

/** Returns the stacks whose caches a builder removes. The most recently used ones stay, as far as they fit. */
export function cachesToRemove(
  caches: readonly { stack: string; bytes: number; usedAtMs: number }[],
  limitBytes: number,
): string[] {
  let remainingBytes = limitBytes;
  return caches
    .toSorted((a, b) => b.usedAtMs - a.usedAtMs)
    .flatMap(({ bytes, stack }) => {
      if (bytes > remainingBytes) return [stack];
      remainingBytes -= bytes;
      return [];
    });
}
