// An HTTPS listener for callers that authenticate by certificate.
// Guarantees: TLS 1.3 only, never resumed. Requests client certificates, which `onRequest` checks, so that it can
// report the reason. Times and sizes are limited. A flood of connections leaves room for other callers: each address
// has its share, and known clients have room of their own. A stream of HTTP/2 takes as much room as a connection. An
// exception ends its connection only.
import { constants } from 'node:crypto';
import { type IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import { type AddressInfo, createServer as createTcpServer, type ListenOptions, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import PQueue from 'p-queue';
import { contain, containEach } from '#platform/exceptions.ts';
import { senderOf } from '#model/core/address.ts';
import { ConnectionRoom, type Guest } from './connection-room.ts';
import { parseListen } from './health-server.ts';
import { Http2Sessions } from './http2-sessions.ts';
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
  /** Lets clients choose HTTP/2. */
  offersHttp2?: boolean;
  /**
   * Also called for a request to change the protocol. If it is granted, the socket belongs to the new one, and nothing
   * answers through `response`.
   */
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
  /**
   * Also listens at the same port of this address, until the result is called. Rejects with `port_taken` if it is in
   * use, or the machine lacks it.
   */
  listenAlso(host: string): Promise<() => void>;
  /** For new connections. */
  renew(context: SecureContextOptions): void;
  /** Stops accepting, closes idle connections, and the rest after `graceMs`. */
  close(graceMs: number): Promise<void>;
}

const maxHeaderBytes = 8192;
/** For how long a handshake keeps its place in the queue. */
const handshakeTurnMs = 10;

/**
 * Starts an HTTPS server that asks for client certificates, and limits its connections. Rejects with `port_taken` if it
 * cannot listen.
 */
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
      maxHeaderSize: maxHeaderBytes,
      ALPNProtocols: options.offersHttp2 ? ['h2', 'http/1.1'] : ['http/1.1'],
      pauseOnConnect: true,
    },
    containEach('api_request', onRequest),
  );
  takeUpgrades(server, onRequest);
  const sessions = new Http2Sessions({
    timeoutMs,
    maxHeaderBytes,
    onRequest: (request, response, stream) => {
      countStream(request.socket, stream);
      return onRequest(request, response);
    },
    onDropped: (socket, reason) => onDropped(remoteOf(socket), reason),
  });
  const [serveHttp1] = server.listeners('secureConnection');
  const speaksHttp1 = new WeakSet<Duplex>();
  const serve = (socket: TLSSocket): unknown => {
    if (socket.alpnProtocol === 'h2') return sessions.serve(socket);
    speaksHttp1.add(socket);
    return serveHttp1?.call(server, socket);
  };
  server.removeAllListeners('secureConnection').on('secureConnection', containEach('api_connection', serve));
  const { countStream, know } = limitConnections(server, options);
  const sockets = trackSockets(server);
  // Also called for failed handshakes.
  const refuse = (error: NodeJS.ErrnoException, socket: Duplex): void => {
    const late = error.code === 'ERR_HTTP_REQUEST_TIMEOUT';
    onDropped(remoteOf(socket), late ? 'request_timeout' : (error.code ?? 'not_http'));
    const status = late ? '408 Request Timeout' : '400 Bad Request';
    // A write would wait for the handshake and keep the connection open. If a session of HTTP/2 then wrote too, Node.js
    // would abort.
    if (!speaksHttp1.has(socket) || !socket.writable) socket.destroy();
    else socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () => socket.destroy());
  };
  server.on('clientError', (error, socket) =>
    contain('api_connection', { destroy: () => socket.destroy() }, refuse)(error, socket),
  );
  // The kernel resets connections beyond its queue, and all clients may connect at once after an outage.
  await startListening(server, { ...parseListen(listen), backlog: most }, { where: listen, next });
  const { address, port } = server.address() as AddressInfo;
  const closingListeners = new Set<Promise<void>>();
  return {
    address: { host: address, port },
    know,
    listenAlso: (host) => listenAlso(server, { host, port, backlog: most }, closingListeners),
    renew: (context) => server.setSecureContext(hardened(context)),
    close: (graceMs) => close(server, sessions, graceMs, sockets, closingListeners),
  };
}

/**
 * Passes the connections of another address to the server. `closing` has a promise for each such listener until its
 * last one has closed.
 */
async function listenAlso(server: Server, at: ListenOptions, closing: Set<Promise<void>>): Promise<() => void> {
  const other = createTcpServer({ pauseOnConnect: true, noDelay: true }, (socket) => server.emit('connection', socket));
  await startListening(other, at, {});
  return () => {
    const closed: Promise<void> = new Promise<void>((resolve) => other.close(() => resolve())).then(
      () => void closing.delete(closed),
    );
    closing.add(closed);
  };
}

/**
 * Returns a set that always has the open TCP connections of the server. `closeAllConnections` of Node.js misses those
 * in a handshake, and those that have changed the protocol.
 */
function trackSockets(server: Server): ReadonlySet<Socket> {
  const sockets = new Set<Socket>();
  const track = (socket: Socket): void => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  };
  server.on('connection', containEach('api_connection', track));
  return sockets;
}

/** Passes on requests to change the protocol. */
function takeUpgrades(server: Server, onRequest: HttpsOptions['onRequest']): void {
  const take = (socket: TLSSocket, request: IncomingMessage, head: Buffer): Promise<void> => {
    socket.on('error', () => undefined);
    if (head.length > 0) socket.unshift(head);
    const response = new ServerResponse(request);
    response.assignSocket(socket);
    // Not only its own side: a client that keeps the other one open would stay connected.
    response.once('finish', () => socket.destroySoon());
    return onRequest(request, response);
  };
  const contained = containEach('api_request', take);
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // While a body is still arriving, Node.js passes another stream. None of our protocols begins with a body.
    if (socket === request.socket) contained(socket as TLSSocket, request, head);
    else socket.destroy();
  });
}

function hardened(context: SecureContextOptions): SecureContextOptions {
  return { ...context, minVersion: 'TLSv1.3', secureOptions: constants.SSL_OP_NO_TICKET };
}

/** A connection and its open streams, which all count for one sender in one room. */
interface Party {
  connection: Guest;
  streams: Set<Guest>;
  room: ConnectionRoom;
  sender: string;
}

/**
 * Limits the connections of strangers and of known clients. It also starts only a few handshakes at a time, as each
 * takes about a millisecond and all clients may connect at once. It returns `know`, which moves a connection from the
 * strangers' limit to the clients', and `countStream`, which counts an HTTP/2 stream as one more connection.
 */
function limitConnections(server: Server, { clientOf, most }: HttpsOptions) {
  // Not p-queue's `interval`, which stops for as long as the wall clock is set back.
  const handshakeQueue = new PQueue({ concurrency: 4 });
  const strangers = new ConnectionRoom(most);
  const clients = new ConnectionRoom(most);
  /** By the other side's address and port. */
  const parties = new Map<string, Party>();
  const [startHandshake] = server.listeners('connection');
  server.removeAllListeners('connection');
  const onConnection = async (socket: Socket): Promise<void> => {
    const remoteEndpoint = remoteEndpointOf(socket);
    const closed = new AbortController();
    let hasBegun = false;
    // Not during a TLS callback: Node crashes if the connection disappears during an OpenSSL call.
    const guest: Guest = { isSilent: true, destroy: () => setImmediate(() => socket.destroy()) };
    const party: Party = { connection: guest, streams: new Set(), room: strangers, sender: senderOf(remoteOf(socket)) };
    const forget = (): void => {
      party.room.leave(guest);
      if (parties.get(remoteEndpoint) === party) parties.delete(remoteEndpoint);
      // A handshake that has begun keeps its place, so that closing early starts no more of them.
      if (!hasBegun) closed.abort();
    };
    socket.once('close', contain('api_connection', { destroy: forget }, forget));
    parties.set(remoteEndpoint, party);
    const openOfSender = strangers.enter(party.sender, guest);
    // Addresses with few connections do not wait behind the others.
    const handshake = handshakeQueue.add(
      () => {
        hasBegun = true;
        startHandshake?.call(server, socket);
        return sleep(handshakeTurnMs);
      },
      { priority: -openOfSender, signal: closed.signal },
    );
    await handshake.catch((thrown: unknown) => {
      if (!closed.signal.aborted) throw thrown;
    });
  };
  const know = (socket: Socket, client: string): void => {
    const party = parties.get(remoteEndpointOf(socket));
    if (!party) return;
    for (const guest of [party.connection, ...party.streams]) {
      party.room.leave(guest);
      clients.enter(client, guest);
    }
    Object.assign(party, { room: clients, sender: client });
  };
  const countStream = (socket: Socket, stream: Duplex): void => {
    const party = parties.get(remoteEndpointOf(socket));
    if (!party) return;
    const guest: Guest = { isSilent: false, destroy: () => party.connection.destroy() };
    party.streams.add(guest);
    party.connection.isSilent = false;
    party.room.enter(party.sender, guest);
    stream.once('close', () => {
      party.room.leave(guest);
      party.streams.delete(guest);
      party.connection.isSilent = party.streams.size === 0;
    });
  };
  const onSecureConnection = (socket: TLSSocket): void => {
    const client = clientOf?.(socket);
    if (client !== undefined) know(socket, client);
  };
  const onRequestStart = ({ socket }: IncomingMessage, response: ServerResponse | Duplex): void => {
    const guest = parties.get(remoteEndpointOf(socket))?.connection;
    if (!guest) return;
    guest.isSilent = false;
    response.once('close', () => (guest.isSilent = true));
  };
  server.on('connection', containEach('api_connection', onConnection));
  server.on('secureConnection', containEach('api_connection', onSecureConnection));
  server.on('request', contain('api_connection', undefined, onRequestStart));
  server.on('upgrade', contain('api_connection', undefined, onRequestStart));
  return { know, countStream };
}

function remoteEndpointOf(socket: Socket): string {
  return `${remoteOf(socket)} ${socket.remotePort}`;
}

/** Returns the address of the other side. */
export function remoteOf(socket: Duplex): string {
  return (socket instanceof Socket && socket.remoteAddress) || 'unknown';
}

/** Closes the server and waits for its connections. After `graceMs`, it destroys those that remain. */
async function close(
  server: Server,
  sessions: Http2Sessions,
  graceMs: number,
  sockets: ReadonlySet<Socket>,
  others: Iterable<Promise<void>>,
): Promise<void> {
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  server.closeIdleConnections();
  sessions.close();
  const forced = setTimeout(() => {
    sessions.destroy();
    for (const socket of sockets) socket.destroy();
  }, graceMs);
  await Promise.all([closed, ...others]);
  clearTimeout(forced);
}
