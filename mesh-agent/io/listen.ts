// Opens and closes listeners, and takes them over from a previous process.
import type { BindOptions, Socket as DatagramSocket } from 'node:dgram';
import { rmSync, statSync } from 'node:fs';
import { chmod, rename, stat } from 'node:fs/promises';
import { connect, createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { contain, containEach } from '#platform/exceptions.ts';
import { startListening } from '#platform/net/listen.ts';
import type { Clock } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { type ErrorDetails, PhotonError } from '#model/core/errors.ts';
import { type Address, formatAddress, type LocalAddress } from '#mesh-agent/config/config.ts';
import { ListeningSocket } from './process-messages.ts';

/** Environment variable with the number of this process among all that share its ports. */
export const workerVariable = 'PHOTONCLOUD_MESH_WORKER';

const worker = process.env[workerVariable];
/** Of the processes that share ports, this one has those that cannot be shared. */
export const isFirstWorker = worker === undefined || worker === '0';

/**
 * What a process listens on: a socket that another process can share, or `true` for a path, which another one can
 * replace.
 */
export type Listening = ListeningSocket | true | undefined;

type AskPrevious = (where: string) => Promise<Listening>;

let askPrevious: AskPrevious = () => Promise.resolve(undefined);
const servers = new Map<string, Server>();
const datagramSockets = new Map<string, DatagramSocket>();

/**
 * Makes each later `listen` ask the previous process first. No connection is lost, as both processes accept from one
 * queue.
 */
export function takeOverFrom(ask: AskPrevious): void {
  askPrevious = ask;
}

/**
 * Returns what this process listens on at an address, for its successor: the TCP or UDP socket to share, `true` for a
 * Unix socket, whose path the successor replaces, or undefined if it does not listen there.
 */
export function listeningAt(where: string): Listening {
  const datagrams = datagramSockets.get(where);
  if (datagrams) return ListeningSocket.ofDatagrams(datagrams);
  const server = servers.get(where);
  if (!server?.listening) return undefined;
  return typeof server.address() === 'string' ? true : ListeningSocket.of(server);
}

/** Creates a server whose connections can be spliced. An exception in `accept` ends only its connection. */
export function createTcpServer(accept: (socket: Socket) => unknown): Server {
  const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };
  return createServer(options, containEach('connection', accept));
}

/** Listens at an address. Throws PhotonError `port_taken` if the address is in use or does not exist. */
export async function listen(server: Server, address: LocalAddress): Promise<void> {
  const where = formatAddress(address);
  if ('host' in address)
    return listenAt(server, { ...address, exclusive: true, reusePort: worker !== undefined }, { where });
  // Several processes cannot share a Unix socket: the first one listens.
  if (isFirstWorker) await listenAtPath(server, address.path, { mode: 0o666, where });
}

/** The kernel's default limit. Node.js would use 511, and Caddy cancels a connection attempt after three seconds. */
const backlog = 4096;

/** Listens at any address, on the previous process's socket if it has one. `where` names it for the next process. */
export async function listenAt(
  server: Server,
  at: ListenOptions,
  details: ErrorDetails & { where: string },
): Promise<void> {
  const received = await askPrevious(details.where);
  // Undocumented: a server can listen on the socket of another one.
  const socket = received instanceof ListeningSocket ? (received.handle as ListenOptions) : undefined;
  await startListening(server, socket ?? { backlog, ...at }, details);
  servers.set(details.where, server);
}

/**
 * Binds a UDP socket, to the previous process's socket if it has one, and returns true. Only the first worker process
 * receives UDP: in the others, it closes the socket and returns false. Throws PhotonError `port_taken`.
 */
export async function listenForDatagrams(socket: DatagramSocket, address: Address): Promise<boolean> {
  if (!isFirstWorker) {
    socket.close();
    return false;
  }
  const where = `udp ${formatAddress(address)}`;
  const received = await askPrevious(where);
  await new Promise<void>((resolve, reject) => {
    const failed = (cause: NodeJS.ErrnoException): void => {
      socket.close();
      reject(new PhotonError('port_taken', `could not listen (${cause.code ?? cause.message})`, { where, cause }));
    };
    const listening = (): void => {
      socket.removeListener('error', failed);
      socket.on('error', () => undefined);
      resolve();
    };
    socket.once('error', failed);
    if (received instanceof ListeningSocket) socket.bind(received.handle as BindOptions, listening);
    else socket.bind({ address: address.host, port: address.port, exclusive: true }, listening);
  });
  datagramSockets.set(where, socket);
  // A new socket may have this address while the previous one still sends answers.
  socket.once('close', () => datagramSockets.get(where) === socket && datagramSockets.delete(where));
  return true;
}

export interface SocketFile {
  /** Mode of the socket file, which controls access. */
  mode: number;
  where: string;
  expected?: string;
}

interface OnPath {
  server: Server;
  path: string;
  mode: number;
}

const onPaths = new Map<string, OnPath>();
let bindCount = 0;

/**
 * Listens on a Unix socket. Replaces the socket of a dead process, or of the process that this one replaces; throws
 * PhotonError `port_taken` if another one serves there.
 */
export async function listenAtPath(server: Server, path: string, { mode, ...details }: SocketFile): Promise<void> {
  const isTakeover = (await askPrevious(details.where)) !== undefined;
  if (!isTakeover && (await acceptsConnections(path)))
    throw new PhotonError('port_taken', 'another process serves on this socket', {
      ...details,
      next: 'Stop that process first, or choose another path',
    });
  await bindPath({ server, path, mode }, details);
  servers.set(details.where, server);
  onPaths.set(path, { server, path, mode });
}

/** Listens at a Unix socket, in place of any earlier one. On close, it removes the path only if it is still its own. */
async function bindPath({ server, path, mode }: OnPath, details: ErrorDetails): Promise<void> {
  // Bind a temporary name and rename it: on close, node removes the name it was given, where another process may listen
  // by then.
  const temporaryPath = join(dirname(path), `.${process.pid}-${bindCount++}`);
  await startListening(server, { path: temporaryPath }, details);
  await chmod(temporaryPath, mode);
  await rename(temporaryPath, path);
  const { ino } = await stat(path);
  server.once('close', () => {
    if (statSync(path, { throwIfNoEntry: false })?.ino === ino) rmSync(path, { force: true });
  });
}

/**
 * Binds this process's Unix sockets again if their paths lead nowhere, as after a successor replaced them and failed.
 */
export async function reclaimPaths(): Promise<void> {
  for (const listener of onPaths.values()) {
    if (!listener.server.listening || (await acceptsConnections(listener.path))) continue;
    listener.server.close();
    await bindPath(listener, { where: listener.path });
  }
}

function acceptsConnections(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(path);
    probe.once('connect', () => {
      probe.destroy();
      resolve(true);
    });
    probe.once('error', () => resolve(false));
  });
}

/** Accepts no more connections; resolves when the last one has closed. */
export function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => {
    if (server.listening) return void server.close(() => resolve());
    server.once('close', resolve);
    server.getConnections((_error, open) => (open > 0 ? undefined : resolve()));
  });
}

const sweepMs = 50;

/**
 * Waits until `closed` resolves, which must happen when the last connection has closed. Meanwhile it closes idle
 * connections regularly, and aborts the rest after `drainMs`.
 */
export async function drained(
  clock: Clock,
  closed: Promise<void>,
  drainMs: number,
  open: { closeIdle: () => void; abort: () => void },
): Promise<void> {
  open.closeIdle();
  const sweep = repeat(clock, sweepMs, 'drain', open.closeIdle);
  const deadline = clock.after(drainMs, contain('drain', { destroy: open.abort }, open.abort));
  await closed;
  sweep.cancel();
  deadline.cancel();
}
