// Reads processes and sockets from /proc.
import { closeSync, opendirSync, openSync, readdirSync, readFileSync, readlinkSync, readSync } from 'node:fs';
import type { Socket } from 'node:net';
import { endianness } from 'node:os';
import { unlessThrown } from '#model/core/unless-thrown.ts';

const ticksPerSecond = 100;

/** An app may have a million files, connections and children: reading all of them would block the caller. */
const limits = { processes: 16, threads: 4096, names: 256, tableBytes: 524_288 } as const;

/** How long one search waits for all processes that are in an exec, which usually takes less than 1 ms. */
export const execWaitMs = 100;
const neverChanged = new Int32Array(new SharedArrayBuffer(4));
/** The limit of execve(2). Only the used part of the buffer needs memory. */
const maxEnvironmentBytes = 6 * 1024 * 1024;
let environmentBuffer: Buffer | undefined;

/** The title of a process that asks to be replaced begins with this; `ps` shows it too. */
export const leavingTitle = 'leaving';

/** Fields of /proc/PID/stat. `parent` and `session` are pids. */
export interface KernelProcess {
  pid: number;
  /** The title, of which the kernel keeps 15 bytes. */
  title: string;
  /** Clock ticks since boot. Together with the pid it identifies a process uniquely within one boot. */
  startTime: string;
  /** One letter, as in /proc/PID/stat. */
  state: string;
  parent: number;
  session: number;
  /** Processor time, with that of children that have ended. */
  cpuS: number;
  /** Page faults of the children that have ended. Each program causes some. */
  childFaults: number;
}

/**
 * Reads /proc/PID/stat; `fields` begins with the third one of proc(5). Returns undefined if the process does not exist.
 */
function statOf(pid: number): { title: string; fields: string[] } | undefined {
  const stat = unlessThrown(() => readFileSync(`/proc/${pid}/stat`, 'utf8'));
  if (stat === undefined) return undefined;
  // The name in parentheses may contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return { title: stat.slice(stat.indexOf('(') + 1, stat.lastIndexOf(')')), fields };
}

/** Returns the process, or undefined if it does not exist. A zombie is returned with state Z. */
export function kernelProcess(pid: number): KernelProcess | undefined {
  const stat = statOf(pid);
  if (!stat) return undefined;
  const { fields, title } = stat;
  // By index: 0 state, 1 parent, 3 session, 8 cminflt, 11 to 14 utime, stime, cutime and cstime, 19 starttime.
  const [parent = 0, , session = 0] = fields.slice(1, 4).map(Number);
  const cpuS = fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / ticksPerSecond;
  const childFaults = Number(fields[8]);
  return { pid, title, startTime: fields[19] ?? '', state: fields[0] ?? '', parent, session, cpuS, childFaults };
}

export interface Activity {
  /** How often the process has written to a file, a pipe or a socket; 0 if the kernel does not say. */
  writeCalls: number;
  cpuS: number;
  /** The state of each thread. */
  states: string[];
  /** It can't accept a connection, or open a file. */
  isOutOfDescriptors: boolean;
}

/** Returns what a process has done so far, and what its threads do now. */
export function activityOf(pid: number): Activity {
  const counters = unlessThrown(() => readFileSync(`/proc/${pid}/io`, 'utf8')) ?? '';
  const threads = unlessThrown(() => readdirSync(`/proc/${pid}/task`)) ?? [];
  return {
    writeCalls: Number(/^syscw: (\d+)$/m.exec(counters)?.[1] ?? 0),
    cpuS: kernelProcess(pid)?.cpuS ?? 0,
    states: threads.flatMap((thread) => kernelProcess(Number(thread))?.state ?? []),
    isOutOfDescriptors: isOutOfDescriptors(pid),
  };
}

/**
 * Checks whether a process has used up its file descriptors. The kernel hands out the lowest free number, so a sample
 * with the highest ones is enough.
 */
function isOutOfDescriptors(pid: number): boolean {
  const table = unlessThrown(() => readWhole(`/proc/${pid}/limits`)) ?? '';
  const limit = Number(/^Max open files +(\d+)/m.exec(table)?.[1] ?? Number.NaN);
  const sample = Array.from({ length: 16 }, (_, index) => [limit - 1 - index, Math.floor((limit * index) / 16)]).flat();
  return sample.every((descriptor) => descriptor < 0 || linkOf(`/proc/${pid}/fd/${descriptor}`) !== '');
}

/** Checks whether a signal or a debugger has stopped a process. */
export function isStopped(pid: number): boolean {
  return kernelProcess(pid)?.state.toLowerCase() === 't';
}

/** Checks whether a process still runs. A zombie does not, nor another process that has reused the pid. */
export function isAlive(pid: number, startTime: string): boolean {
  const found = kernelProcess(pid);
  return found?.startTime === startTime && found.state !== 'Z' && found.state !== 'X';
}

/** Returns the oldest child of a process, which the kernel lists first. */
export function oldestChildOf(pid: number): number | undefined {
  return childrenOf(`/proc/${pid}/task/${pid}/children`)[0];
}

let boot: string | undefined;

/** Returns a UUID that changes with each boot of the machine. */
export function bootId(): string {
  return (boot ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim());
}

/** Returns the wall-clock time of a start time, ms since 1970. */
export function startedAtMs(startTime: string): number {
  const boot = /^btime (\d+)$/m.exec(readFileSync('/proc/stat', 'utf8'));
  return Number(boot?.[1] ?? 0) * 1000 + (Number(startTime) * 1000) / ticksPerSecond;
}

/** Returns the live processes started with `name=value` in their environment, and their descendants. */
export function processesWith(name: string, value: string): KernelProcess[] {
  return processesNaming(name).flatMap((found) => (found.value === value ? [found.process] : []));
}

/**
 * Returns the live processes with one of the variables in their environment, and its value. May block for about
 * `execWaitMs`.
 */
export function processesNaming(...names: string[]): { process: KernelProcess; value: string }[] {
  const found: { process: KernelProcess; value: string }[] = [];
  for (const [pid, environment] of environments()) {
    const values = environment.split('\0').flatMap((variable) => {
      const name = names.find((each) => variable.startsWith(`${each}=`));
      return name === undefined ? [] : [variable.slice(name.length + 1)];
    });
    const known = values.length > 0 ? kernelProcess(pid) : undefined;
    if (known && known.state !== 'Z' && known.state !== 'X')
      found.push(...values.map((value) => ({ process: known, value })));
  }
  return found;
}

/** Yields the environments of all other processes. It blocks for up to `execWaitMs` for those that are in an exec. */
function* environments(): Generator<[pid: number, environment: string]> {
  const all = readdirSync('/proc').map(Number);
  const unread = new Set(all.filter((pid) => Number.isInteger(pid) && pid !== process.pid));
  for (let until: number | undefined; ;) {
    const isLast = until !== undefined && performance.now() >= until;
    for (const pid of unread) {
      const environment = environmentOf(pid);
      if (environment === undefined) continue;
      unread.delete(pid);
      yield [pid, environment];
    }
    if (unread.size === 0 || isLast) return;
    until ??= performance.now() + execWaitMs;
    // Sleeps for 1 ms.
    Atomics.wait(neverChanged, 0, 0, 1);
  }
}

/**
 * Returns the environment of a process; empty if it is unreadable, and undefined during an exec, when the kernel shows
 * an empty one.
 */
function environmentOf(pid: number): string | undefined {
  try {
    const environment = readEnvironment(pid);
    if (environment !== '') return environment;
  } catch {
    // The process has ended, or belongs to another user.
    return '';
  }
  const { 20: memoryBytes = '0', 24: codeEnd, 47: start, 48: end } = statOf(pid)?.fields ?? [];
  // Zombies and kernel threads have no memory. An exec sets the end of the code after the environment.
  return memoryBytes === '0' || (codeEnd !== '0' && start === end) ? '' : undefined;
}

/** Reads the environment of a process with a single read: after an exec, a second one would find nothing. */
function readEnvironment(pid: number): string {
  environmentBuffer ??= Buffer.allocUnsafeSlow(maxEnvironmentBytes);
  const descriptor = openSync(`/proc/${pid}/environ`, 'r');
  try {
    return environmentBuffer.toString('utf8', 0, readSync(descriptor, environmentBuffer));
  } finally {
    closeSync(descriptor);
  }
}

/** A row of /proc/net/tcp. */
interface KernelSocket {
  /** `ADDRESS:PORT` in hex, as in `remote`. */
  local: string;
  remote: string;
  state: string;
  uid: number;
  /** 0 if no process has the socket open. */
  inode: string;
}
const states = { established: '01', listening: '0A' } as const;

/** `__SO_ACCEPTCON`, in the table of Unix sockets. */
const listensFlag = '00010000';

const readWhole = (file: string): string => readFileSync(file, 'utf8');

/** Returns the sockets of all users in the network namespace of a process. */
function kernelSockets(
  pid: number | 'self' = 'self',
  read = readWhole,
  protocol: 'tcp' | 'udp' = 'tcp',
): KernelSocket[] {
  return [`/proc/${pid}/net/${protocol}`, `/proc/${pid}/net/${protocol}6`].flatMap((file) => {
    // A kernel without IPv6 has no tcp6 file.
    const text = unlessThrown(() => read(file)) ?? '';
    const rows = text.trim().split('\n').slice(1);
    return rows.map((row) => {
      const [, local = '', remote = '', state = '', , , , uid, , inode = ''] = row.trim().split(/\s+/);
      return { local, remote, state, uid: Number(uid), inode };
    });
  });
}

interface KernelListener {
  address: string;
  port: number;
  inode: string;
}

/**
 * Returns the TCP listeners in the network namespace of a process. The kernel lists them before connections, so the
 * beginning of the file is enough.
 */
const listeners = (pid?: number): KernelListener[] =>
  kernelSockets(pid, readBeginning)
    .filter(({ state }) => state === states.listening)
    .map(localEndOf);

function localEndOf({ inode, local }: KernelSocket): KernelListener {
  const [address = '', port = ''] = local.split(':');
  return { address: addressOf(address), port: Number.parseInt(port, 16), inode };
}

/** Returns the TCP listeners, or all UDP sockets, in this network namespace. */
export function boundPorts(protocol: 'tcp' | 'udp'): KernelListener[] {
  return protocol === 'tcp' ? listeners() : kernelSockets('self', readWhole, protocol).map(localEndOf);
}

/** Returns a process that has this socket among its first open files, if this process may read them. */
export function processWithSocket(inode: string): KernelProcess | undefined {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  const pid = pids.find((pid) => socketsOf(pid).includes(`socket:[${inode}]`));
  return pid === undefined ? undefined : kernelProcess(pid);
}

/** Returns the TCP ports with a listener in this network namespace. A port may occur several times. */
export function listeningPorts(): number[] {
  return listeners().map(({ port }) => port);
}

/**
 * Returns the listeners in the network namespace of a process. Empty if that lacks the address: then the pid belongs to
 * another machine or was reused.
 */
export function listenersBeside(pid: number, address: string): KernelListener[] {
  return (
    unlessThrown(() =>
      readFileSync(`/proc/${pid}/net/fib_trie`, 'utf8').includes(`-- ${address}\n`) ? listeners(pid) : [],
    ) ?? []
  );
}

/** Docker's DNS server in each container. It belongs to dockerd, and listens as long as the container runs. */
const dockerDnsAddress = '127.0.0.11';

/**
 * Returns a function that answers as `listenersBeside`, but reads the tables only if the listeners may have changed.
 * For each table the kernel walks through the connections of the whole machine, which takes milliseconds.
 */
export function followListeners(pid: number, address: string): () => KernelListener[] {
  let known: KernelListener[] | undefined;
  /** By inode: the descriptor of a listener in /proc; undefined if it was not found, so that it is not searched again. */
  let descriptors = new Map<string, string | undefined>();
  const isOpen = ({ address: local, inode }: KernelListener): boolean => {
    const descriptor = descriptors.get(inode);
    return local === dockerDnsAddress || (descriptor !== undefined && linkOf(descriptor) === `socket:[${inode}]`);
  };
  const isLocated = (listener: KernelListener): boolean =>
    descriptors.has(listener.inode) && (descriptors.get(listener.inode) === undefined || isOpen(listener));

  return () => {
    // The count alone would miss a listener that has replaced another.
    if (known?.every(isOpen) && hasListenerCount(pid, known.length)) return known;

    known = listenersBeside(pid, address);
    if (!known.every(isLocated)) descriptors = descriptorsOf(pid, known);
    return known;
  };
}

/** Searches a process and its descendants for the descriptors of these listeners. */
function descriptorsOf(pid: number, sockets: readonly KernelListener[]): Map<string, string | undefined> {
  // The closest process comes last and wins: workers end sooner.
  const paths = withDescendants(pid).reverse().flatMap(descriptorPathsOf);
  const byLink = new Map(paths.map((path) => [linkOf(path), path]));
  return new Map(sockets.map(({ inode }) => [inode, byLink.get(`socket:[${inode}]`)]));
}

/**
 * Checks by the kernel's counters whether the network namespace of a process has this many TCP sockets beside its
 * established connections. A connection that opens or closes at the moment counts too.
 */
function hasListenerCount(pid: number, count: number): boolean {
  const read = (name: string): string => unlessThrown(() => readWhole(`/proc/${pid}/net/${name}`)) ?? '';
  const ipv4 = Number(/^TCP: inuse (\d+)/m.exec(read('sockstat'))?.[1]);
  const ipv6 = Number(/^TCP6: inuse (\d+)/m.exec(read('sockstat6'))?.[1] ?? 0);
  if (ipv4 + ipv6 === count) return true;

  const [names = [], values = []] = (read('snmp').match(/^Tcp: .*/gm) ?? []).map((line) => line.split(' '));
  return ipv4 + ipv6 - Number(values[names.indexOf('CurrEstab')]) === count;
}

/** Returns the user of the process at the other end of a local IPv4 connection, or undefined. */
export function peerUser({ remoteAddress, remotePort, localAddress, localPort }: Socket): number | undefined {
  const there = kernelAddress(remoteAddress, remotePort);
  const here = kernelAddress(localAddress, localPort);
  // The kernel reports a closed socket as owned by root: skip it.
  const found = kernelSockets().find(
    ({ local, remote, state, inode }) =>
      state === states.established && inode !== '0' && local.endsWith(there) && remote.endsWith(here),
  );
  return found?.uid;
}

/** Returns the usual form of an address that the kernel wrote in words of this machine's byte order. */
function addressOf(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  const isMapped = bytes.length === 16 && bytes.toString('hex', 0, 12) === '00000000000000000000ffff';
  if (bytes.length === 4 || isMapped) return bytes.subarray(-4).join('.');
  const groups = bytes.toString('hex').match(/.{4}/g) ?? [];
  return groups
    .map((group) => Number.parseInt(group, 16).toString(16))
    .join(':')
    .replace(/(^|:)0(:0)+(:|$)/, '::');
}

/** Returns the kernel's form of an address; an IPv4-mapped IPv6 address ends the same way. */
function kernelAddress(address = '', port = 0): string {
  const bytes = address.split('.').map((part) => Number(part).toString(16).padStart(2, '0'));
  if (endianness() === 'LE') bytes.reverse();
  return `${bytes.join('')}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}

/** Checks whether this process itself listens on a port: a successful connection may have reached another one. */
export function listensAt(pid: number, port: number): boolean {
  return listenersOfAll([pid]).some((listener) => listener.port === port);
}

/**
 * Returns the listeners of a process and its descendants, among their first open files, and only if this process may
 * read them.
 */
export function listenersOf(pid: number): KernelListener[] {
  return listenersOfAll(withDescendants(pid));
}

/** Lists the listening sockets of these processes. */
function listenersOfAll(pids: readonly number[]): KernelListener[] {
  const sockets = new Set(pids.flatMap(socketsOf));
  // The table lists all connections of the machine: read it only if needed.
  if (sockets.size === 0) return [];
  const { own = [], others = [] } = Object.groupBy(listeners(), ({ inode }) =>
    sockets.has(`socket:[${inode}]`) ? 'own' : 'others',
  );
  // Beside an IPv4 listener of another program, it accepts only IPv6.
  const isOnlyV6 = ({ address, port }: KernelListener): boolean =>
    address === '::' && others.some((listener) => listener.port === port && !listener.address.includes(':'));
  return own.map((listener) => (isOnlyV6(listener) ? { ...listener, address: '::1' } : listener));
}

/** Returns the paths at which a process listens with a Unix socket, as it has given them. */
export function unixListenersOf(pid: number): string[] {
  const sockets = new Set(socketsOf(pid));
  if (sockets.size === 0) return [];
  const rows = (unlessThrown(() => readBeginning(`/proc/${pid}/net/unix`)) ?? '').split('\n').slice(1);
  return rows.flatMap((row) => {
    const [, , , flags, , , inode, ...path] = row.trim().split(/ +/);
    const isAbstract = path[0]?.startsWith('@') ?? true;
    return flags === listensFlag && sockets.has(`socket:[${inode}]`) && !isAbstract ? path.join(' ') : [];
  });
}

function socketsOf(pid: number): string[] {
  return openFilesOf(pid).filter((link) => link.startsWith('socket:'));
}

/** Returns the first open files of a process, by the paths that it sees. */
export function openFilesOf(pid: number): string[] {
  return descriptorPathsOf(pid).map(linkOf);
}

function descriptorPathsOf(pid: number): string[] {
  const directory = `/proc/${pid}/fd`;
  return namesIn(directory).map((name) => `${directory}/${name}`);
}

/** Returns the working directory as a process sees it; undefined if it has ended, or this process may not read it. */
export function workingDirectoryOf(pid: number): string | undefined {
  return linkOf(`/proc/${pid}/cwd`) || undefined;
}

/** Returns a process and its descendants, the closest first. */
export function withDescendants(pid: number, limit: number = limits.processes): number[] {
  const family = [pid];
  let threads = 0;
  for (const member of family) {
    if (family.length >= limit || threads >= limits.threads) break;
    const tasks = namesIn(`/proc/${member}/task`);
    threads += tasks.length;
    family.push(...tasks.flatMap((task) => childrenOf(`/proc/${member}/task/${task}/children`)));
  }
  return family.slice(0, limit);
}

/** Returns the descriptors of this process that its children would get. */
export function inheritableDescriptors(): number[] {
  const closeOnExec = 0o2_000_000;
  const isInheritable = (descriptor: string): boolean => {
    // The descriptor of the listing itself is closed by now.
    const info = unlessThrown(() => readWhole(`/proc/self/fdinfo/${descriptor}`));
    return info !== undefined && (Number.parseInt(/^flags:\s+(\d+)$/m.exec(info)?.[1] ?? '0', 8) & closeOnExec) === 0;
  };
  return readdirSync('/proc/self/fd').filter(isInheritable).map(Number);
}

/** Returns the terminal that a process or a descendant has open, such as /dev/pts/0; undefined if there is none. */
export function terminalOf(pid: number): string | undefined {
  return withDescendants(pid)
    .flatMap(openFilesOf)
    .find((link) => /^\/dev\/pts\/\d+$/.test(link));
}

function childrenOf(file: string): number[] {
  // The thread may have ended.
  return (unlessThrown(() => readWhole(file))?.match(/\d+/g) ?? []).map(Number);
}

/** Returns the first names in a directory; for open files, the oldest. */
function namesIn(path: string): string[] {
  const names: string[] = [];
  try {
    const directory = opendirSync(path, { bufferSize: limits.names });
    try {
      for (let entry = directory.readSync(); entry && names.length < limits.names; entry = directory.readSync())
        names.push(entry.name);
    } finally {
      directory.closeSync();
    }
  } catch {
    // The process has ended, or belongs to another user.
  }
  return names;
}

/** The kernel returns a page of rows for each read, so a shorter read is the last one. */
const halfPageBytes = 2048;

/** Reads the beginning of a table of sockets. A read at its end would walk through all connections once more. */
function readBeginning(file: string): string {
  const bytes = Buffer.allocUnsafe(limits.tableBytes);
  const descriptor = openSync(file, 'r');
  try {
    let length = 0;
    for (let bytesRead = Infinity; bytesRead >= halfPageBytes && length < bytes.length; length += bytesRead)
      bytesRead = readSync(descriptor, bytes, length, bytes.length - length, null);
    return bytes.toString('latin1', 0, length);
  } finally {
    closeSync(descriptor);
  }
}

function linkOf(path: string): string {
  // The file may have been closed in the meantime.
  return unlessThrown(() => readlinkSync(path)) ?? '';
}
