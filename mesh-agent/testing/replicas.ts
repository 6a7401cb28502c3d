// Replicas of the service `web` that a request can crash, and a port of a caller that leads to them.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttp2 } from 'node:http2';
import type { AddressInfo, Server, Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Service } from '#model/core/generated.ts';
import { Mesh, MeshClock } from './fixture.ts';

interface Replica {
  port: number;
  /** The paths that it has received. */
  seen: string[];
  isRunning: boolean;
  /** Closes the listener and all connections at once, as the kernel does for a process that exits. */
  exit(): void;
}

export interface ReplicaOptions {
  count: number;
  isHttp2?: boolean;
  hasSidecar?: boolean;
  /** Whether the apps close each connection after its response. */
  closes?: boolean;
  traffic?: Service['traffic'];
}

/**
 * `/exit` crashes each replica, and `/exit-once` the first that gets it. `/drop-once` closes the first connection,
 * `/exit-late` crashes after the head of the response, `/malformed` has an invalid body, and `/forged` responds as a
 * sidecar whose app is unreachable.
 */
export async function startReplicas(
  t: TestContext,
  { count, closes, hasSidecar = true, isHttp2, traffic }: ReplicaOptions,
) {
  const mesh = await Mesh.create('dev', new MeshClock());
  t.after(() => mesh.close());
  const replicas: Replica[] = [];
  let warming = Promise.resolve();
  const timesOf = (path: string): number =>
    replicas.flatMap(({ seen }) => seen).filter((requested) => requested === path).length;
  const start = async (id: string) => {
    const sockets = new Set<Socket>();
    const handle = ({ socket, url = '' }: IncomingMessage, response: ServerResponse): unknown => {
      replica.seen.push(url);
      if (url === '/exit' || (url === '/exit-once' && timesOf(url) === 1)) return replica.exit();
      if (url === '/drop-once' && timesOf(url) === 1) return socket.destroy();
      if (url === '/exit-late') return response.write('half', () => replica.exit());
      if (url === '/forged') return response.writeHead(502, { 'x-photoncloud-error': 'app_unreachable' }).end();
      if (url === '/malformed') return socket.write('HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nno size\r\n');
      return warming.then(() => response.writeHead(200, closes ? { connection: 'close' } : {}).end(id));
    };
    const server: Server = isHttp2 ? createHttp2(handle as () => void) : createServer({ keepAliveTimeout: 0 }, handle);
    const exit = (): void => {
      replica.isRunning = false;
      server.close();
      for (const socket of sockets) socket.destroy();
    };
    server.on('connection', (socket) => sockets.add(socket));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const ports = { app: (server.address() as AddressInfo).port, mesh: await freePort() };
    const replica: Replica = { port: ports.app, seen: [], isRunning: true, exit };
    replicas.push(replica);
    mesh.onClose(exit);
    await mesh.instance('web', id, hasSidecar ? ports.mesh : undefined, { port: ports.app });
    return { id, ...ports };
  };
  const protocol = isHttp2 ? 'grpc' : 'http';
  await mesh.service('web', {
    protocol,
    ports: { [protocol]: 8080 },
    mesh_mode: hasSidecar ? 'agent' : 'none',
    ...(traffic && { traffic }),
  });
  const instances = [];
  for (let at = 0; at < count; at++) instances.push(await start(`web-${at}`));
  const port = await freePort();
  for (const name of ['caller', 'web']) await mesh.placeIdentity(name);
  if (hasSidecar) await mesh.policy('web', '*', 'web', 'strict', true);
  if (hasSidecar) await mesh.place({ name: 'web', protocol, instances });
  await mesh.place({ name: 'caller', upstreams: [{ service: 'web', port }] });
  await mesh.start();
  /** Repeats `ask` until each replica has answered, so that all hops have connections to reuse. */
  const warm = async (ask: () => Promise<unknown>): Promise<void> => {
    // The clock does not advance, so a replica that has responded would seem infinitely fast, and get all further
    // requests.
    const { promise, resolve } = Promise.withResolvers<void>();
    warming = promise;
    const asked: Promise<unknown>[] = [];
    await waitFor('each replica to get a request', () => {
      if (replicas.every(({ seen }) => seen.length > 0)) return true;
      asked.push(...Array.from({ length: count }, ask));
      return false;
    });
    resolve();
    await Promise.all(asked);
  };
  return { port, replicas, warm, timesOf, running: (): number => replicas.filter(({ isRunning }) => isRunning).length };
}
