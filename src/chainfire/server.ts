// The server: listens for clients, with TLS if there are certificates, and connects them to the store.
// Guarantees: nothing listens before the store is open; open requests can finish when the server stops.
import { readFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type PeerCertificate, type TLSSocket, type TlsOptions } from 'node:tls';
import { fileError } from '#platform/system/files.ts';
import { startListening } from '#platform/net/listen.ts';
import type { Log } from '#platform/ports.ts';
import { peerUser } from '#platform/system/procfs.ts';
import { PhotonError } from '#model/core/errors.ts';
import { Revocations } from './auth/revocations.ts';
import type { ClientLimits } from './clients.ts';
import { SharedPort } from './shared-port.ts';
import { GrpcServer } from './grpc.ts';
import { createMetrics, type Metrics } from './metrics.ts';
import { createPages } from './pages.ts';
import { createMethods } from './services.ts';
import { Store, type StoreOptions } from './store.ts';

export interface Address {
  host: string;
  port: number;
}

export interface TlsFiles {
  cert: string;
  key: string;
  /** The CA of client certificates; if it is given, every client must present one. */
  clientCa?: string;
}

export interface ServerOptions
  extends Omit<StoreOptions, 'onFault' | 'onNotice' | 'onLost'>,
    Partial<Pick<StoreOptions, 'onLost'>> {
  name: string;
  listen: readonly Address[];
  /** The URLs that the member list shows to clients; absent: the URLs where the server listens. */
  advertised?: readonly string[];
  tls?: TlsFiles;
  /** Accept only processes of the same user on this machine, and root. */
  sameUser?: boolean;
  /** The limits of each client. */
  limits?: Partial<ClientLimits>;
  log: Log;
}

export interface ChainfireServer {
  readonly store: Store;
  readonly url: string;
  readonly metrics: () => Metrics;
  close(): Promise<void>;
}

const closeWithinMs = 5000;

/** Opens the store, and serves it at each address. If an address is in use, closes everything and throws. */
export async function startServer({
  listen,
  advertised,
  tls,
  sameUser = false,
  limits = {},
  log,
  name,
  onLost = (reason) => {
    throw reason;
  },
  ...options
}: ServerOptions): Promise<ChainfireServer> {
  const store = await Store.open({
    ...options,
    onLost,
    onFault: (what, thrown) => log.error({ err: thrown }, `${what} failed`),
    onNotice: (message) => log.warn({}, message),
  });

  const clientUrls = [...(advertised ?? [])];
  const onFault = (path: string, thrown: unknown): void =>
    log.error({ err: thrown, path }, 'a request failed inside the server');
  let registry: Metrics | undefined;
  const metrics = (): Metrics => (registry ??= createMetrics(store, () => grpc.connections));
  const pages = createPages({ store, metrics, onFault });
  const grpc: GrpcServer = new GrpcServer({
    methods: createMethods({ store, name, clientUrls }),
    pages,
    limits,
    onFault,
  });

  const port = new SharedPort(grpc, pages);
  const revocations = new Revocations({
    keyspace: store.keyspace,
    users: store.users,
    onRefused: (fingerprint) => log.warn({ fingerprint_sha256: fingerprint }, 'refused a revoked certificate'),
  });
  const accept = (socket: Socket): void => {
    if (!sameUser || isOwnUserOrRoot(socket)) return port.take(socket, []);
    log.warn({ from: `${socket.remoteAddress}:${socket.remotePort}` }, 'refused a process of another user');
    socket.destroy();
  };
  const servers = listen.map(() =>
    tls ? createSecureServer(tls, port, revocations) : createServer({ noDelay: true }, accept),
  );

  const close = async (): Promise<void> => {
    for (const server of servers) server.close();
    port.close();
    revocations.close();
    await grpc.close(closeWithinMs);
    await store.close();
  };

  try {
    const urls: string[] = [];
    for (const [at, server] of servers.entries())
      urls.push(await listenAt(server, listen[at] as Address, tls ? 'https' : 'http'));
    if (!advertised) clientUrls.push(...urls);
    return {
      store,
      url: urls[0] ?? '',
      metrics,
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

function isOwnUserOrRoot(socket: Socket): boolean {
  const uid = peerUser(socket);
  return uid !== undefined && (uid === 0 || uid === process.getuid?.());
}

/** Starts to listen, and returns the server's URL. For port 0, the URL has the port that the kernel chose. */
async function listenAt(server: Server, { host, port }: Address, scheme: string): Promise<string> {
  await startListening(
    server,
    { host, port },
    { where: `${host}:${port}`, next: 'Stop the process that listens there, or use another --listen-client-url' },
  );
  const address = server.address();
  const boundPort = typeof address === 'object' && address ? address.port : port;
  return `${scheme}://${host.includes(':') ? `[${host}]` : host}:${boundPort}`;
}

const renewalCheckMs = 1000;

function readPem(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (thrown) {
    throw fileError(file, thrown);
  }
}

function explainingBadCertificates<T>(cert: string, use: () => T): T {
  try {
    return use();
  } catch (cause) {
    throw new PhotonError('invalid_config', `these certificates cannot be used (${(cause as Error).message})`, {
      where: cert,
      expected: '--cert-file, --key-file with its key, and --client-ca-file, all in PEM',
      cause,
    });
  }
}

/**
 * Creates a TLS server that hands its connections to `port`. It presents a renewed certificate without a restart, and
 * reads the client CA only at the start, as etcd does.
 */
function createSecureServer({ cert, key, clientCa }: TlsFiles, port: SharedPort, revocations: Revocations): Server {
  const options: TlsOptions = { ALPNProtocols: ['h2', 'http/1.1'], minVersion: 'TLSv1.2' };
  if (clientCa !== undefined) {
    options.ca = readPem(clientCa);
    options.requestCert = true;
    options.rejectUnauthorized = true;
  }
  const readIdentity = (): { cert: Buffer; key: Buffer } => ({ cert: readPem(cert), key: readPem(key) });
  let identity = readIdentity();

  const accept = (socket: TLSSocket): void => {
    if (clientCa === undefined) return port.take(socket, []);
    const certificate = socket.getPeerCertificate();
    if (revocations.admit(socket, certificate)) port.take(socket, namesOf(certificate));
  };
  const server = explainingBadCertificates(cert, () => createTlsServer({ ...options, ...identity }, accept));

  let nextCheckAt = 0;
  const reloadIfRenewed = (): void => {
    if (performance.now() < nextCheckAt) return;
    nextCheckAt = performance.now() + renewalCheckMs;
    try {
      const onDisk = readIdentity();
      if (onDisk.cert.equals(identity.cert)) return;
      server.setSecureContext({ ...options, ...onDisk });
      identity = onDisk;
    } catch {
      // The file is incomplete, or its key is not written yet: a later connection reads it again.
    }
  };
  return server.prependListener('connection', reloadIfRenewed);
}

/** Returns the names in a certificate: its common name, then its URIs. */
function namesOf({ subject, subjectaltname = '' }: PeerCertificate): string[] {
  const uris = subjectaltname.split(', ').flatMap((name) => (name.startsWith('URI:') ? [name.slice(4)] : []));
  const common = subject?.CN;
  return [...(typeof common === 'string' ? [common] : []), ...uris];
}
