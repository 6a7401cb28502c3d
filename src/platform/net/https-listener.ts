// An HTTPS listener for callers that authenticate by certificate.
// Guarantees: TLS 1.3 only, never resumed. Requests client certificates, which `onRequest` checks, so that it can report the reason. Times
// and sizes are limited. A flood of connections leaves room for other callers: each address has its share, and known clients have room of
// their own. An exception ends its connection only.
import { constants } from 'node:crypto';
import { type IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import { type AddressInfo, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import PQueue from 'p-queue';
import { contain, containEach } from '#platform/exceptions.ts';
import { senderOf } from '#model/address.ts';
import { ConnectionRoom, type Guest } from './connection-room.ts';
import { parseListen } from './health-server.ts';
import { startListening } from './listen.ts';

/** The address, certificate, limits and handlers of a listener. */
export interface HttpsOptions {
  /** `host:port`; port 0 lets the kernel choose. */
  listen: string;
  /** Certificate, key, and the authorities to name to clients. */
  context: SecureContextOptions;
  /** For a handshake, and from the first byte of a request to its last. */
  timeoutMs: number;
  /** Open connections of unknown callers, and of known clients. */
  most: number;
  /** Also called for a request to change the protocol. If it is granted, the socket belongs to the new one, and nothing answers through `response`. */
  onRequest: (request: IncomingMessage, response: ServerResponse) => Promise<void>;
  /** Id of the client that a new connection belongs to, by its certificate; undefined if that is not known yet. */
  clientOf?: (socket: TLSSocket) => string | undefined;
  /** Called for a connection that ended before a request. */
  onDropped: (remote: string, reason: string) => void;
  /** What to do if the address is not available. */
  next: string;
}

/** A server that listens already. */
export interface HttpsListener {
  /** The actual address: for port 0 the kernel chose the port. */
  address: { host: string; port: number };
  /** The connection belongs to a known client from now on. */
  know(socket: Socket, client: string): void;
  /** For new connections. */
  renew(context: SecureContextOptions): void;
  /** Stops accepting, closes idle connections, and the rest after `graceMs`. */
  close(graceMs: number): Promise<void>;
}

/** Rejects with `port_taken` if it cannot listen. */
export async function openHttpsListener(options: HttpsOptions): Promise<HttpsListener> {
  const { listen, most, next, onRequest, onDropped, timeoutMs } = options;
  const server = createServer(
    {
      ...hardened(options.context),
      requestCert: true,
      rejectUnauthorized: false,
      handshakeTimeout: timeoutMs,
      requestTimeout: timeoutMs,
      headersTimeout: timeoutMs,
      keepAliveTimeout: 5000,
      connectionsCheckingInterval: 500,
      maxHeaderSize: 8192,
      pauseOnConnect: true,
    },
    containEach('api_request', onRequest),
  );
  const closeUpgraded = takeUpgrades(server, onRequest);
  const know = limitConnections(server, options);
  // Also called for failed handshakes.
  const refuse = (error: NodeJS.ErrnoException, socket: Duplex): void => {
    const late = error.code === 'ERR_HTTP_REQUEST_TIMEOUT';
    onDropped(remoteOf(socket), late ? 'request_timeout' : (error.code ?? 'not_http'));
    const status = late ? '408 Request Timeout' : '400 Bad Request';
    if (socket.writable) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () => socket.destroy());
    else socket.destroy();
  };
  server.on('clientError', (error, socket) => contain('api_connection', { destroy: () => socket.destroy() }, refuse)(error, socket));
  // The kernel resets connections beyond its queue, and all clients may connect at once after an outage.
  await startListening(server, { ...parseListen(listen), backlog: most }, { where: listen, next });
  const { address, port } = server.address() as AddressInfo;
  return {
    address: { host: address, port },
    know,
    renew: (context) => server.setSecureContext(hardened(context)),
    close: (graceMs) => close(server, graceMs, closeUpgraded),
  };
}

/** Passes on requests to change the protocol. Returns a function that closes their connections, which Node.js no longer knows. */
function takeUpgrades(server: Server, onRequest: HttpsOptions['onRequest']): () => void {
  const open = new Set<Duplex>();
  const take = (socket: TLSSocket, request: IncomingMessage, head: Buffer): Promise<void> => {
    open.add(socket);
    socket.once('close', () => open.delete(socket));
    socket.on('error', () => undefined);
    if (head.length > 0) socket.unshift(head);
    const response = new ServerResponse(request);
    response.assignSocket(socket);
    // Not only its own side: a client that keeps the other one open would stay connected.
    response.once('finish', () => socket.destroySoon());
    return onRequest(request, response);
  };
  const contained = containEach('api_request', take);
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => contained(socket as TLSSocket, request, head));
  return () => {
    for (const socket of open) socket.destroy();
  };
}

function hardened(context: SecureContextOptions): SecureContextOptions {
  return { ...context, minVersion: 'TLSv1.3', secureOptions: constants.SSL_OP_NO_TICKET };
}

/** Also starts only a few handshakes at a time, as each takes about a millisecond and all clients may connect at once. */
function limitConnections(server: Server, { clientOf, most }: HttpsOptions): HttpsListener['know'] {
  const turns = new PQueue({ interval: 10, intervalCap: 4 });
  const [strangers, clients] = [new ConnectionRoom(most), new ConnectionRoom(most)];
  /** By the other side's address and port. */
  const guests = new Map<string, Guest>();
  const [shake] = server.listeners('connection');
  server.removeAllListeners('connection');
  const take = async (socket: Socket): Promise<void> => {
    const place = placeOf(socket);
    const gone = new AbortController();
    // Not during a TLS callback: Node crashes if the connection disappears during an OpenSSL call.
    const guest: Guest = { isSilent: true, destroy: () => setImmediate(() => socket.destroy()) };
    const forget = (): void => {
      for (const room of [strangers, clients]) room.leave(guest);
      if (guests.get(place) === guest) guests.delete(place);
      gone.abort();
    };
    socket.once('close', contain('api_connection', { destroy: forget }, forget));
    guests.set(place, guest);
    const open = strangers.enter(senderOf(remoteOf(socket)), guest);
    // Addresses with few connections do not wait behind the others.
    const turn = turns.add(() => shake?.call(server, socket), { priority: -open, signal: gone.signal });
    await turn.catch((thrown: unknown) => {
      if (!gone.signal.aborted) throw thrown;
    });
  };
  const know = (socket: Socket, client: string): void => {
    const guest = guests.get(placeOf(socket));
    if (!guest) return;
    strangers.leave(guest);
    clients.leave(guest);
    clients.enter(client, guest);
  };
  const secured = (socket: TLSSocket): void => {
    const client = clientOf?.(socket);
    if (client !== undefined) know(socket, client);
  };
  const asked = ({ socket }: IncomingMessage, response: ServerResponse | Duplex): void => {
    const guest = guests.get(placeOf(socket));
    if (!guest) return;
    guest.isSilent = false;
    response.once('close', () => (guest.isSilent = true));
  };
  server.on('connection', containEach('api_connection', take));
  server.on('secureConnection', containEach('api_connection', secured));
  server.on('request', contain('api_connection', undefined, asked));
  server.on('upgrade', contain('api_connection', undefined, asked));
  return know;
}

function placeOf(socket: Socket): string {
  return `${remoteOf(socket)} ${socket.remotePort}`;
}

/** Address of the other side. */
export function remoteOf(socket: Duplex): string {
  return (socket instanceof Socket && socket.remoteAddress) || 'unknown';
}

async function close(server: Server, graceMs: number, closeUpgraded: () => void): Promise<void> {
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  server.closeIdleConnections();
  const forced = setTimeout(() => {
    server.closeAllConnections();
    closeUpgraded();
  }, graceMs);
  await closed;
  clearTimeout(forced);
}
