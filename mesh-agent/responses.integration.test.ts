// The client's view of a response, for each protocol, each framing, and each fault on the way. Complete responses are
// complete; truncated ones are failures in the form of the protocol.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, it } from 'node:test';
import { freePort, patienceMs } from '#testing/scratch.ts';
import type { Service } from '#model/core/generated.ts';
import { answer, apps, type Protocol, request, seen } from './testing/apps.ts';
import { clients } from './testing/clients.ts';
import { Mesh, MeshClock } from './testing/fixture.ts';
import { type Treatment, Wire } from './testing/wire.ts';

const clock = new MeshClock();
/** Until the response begins. */
const timeoutMs = 4000;

/**
 * A fault and its place: `near` is the wire between client and mesh agent, `far` the wire between mesh agent and app.
 */
interface Event {
  near?: { requests?: Treatment; answers?: Treatment };
  far?: { requests?: Treatment; answers?: Treatment };
}

const afterBytes = answer.length / 4;
/** In total longer than a response may be late and than a connection lingers: a slow response is still complete. */
const drip = (whole: Buffer): Treatment => ({
  kind: 'drip',
  bytesPerS: (whole.length / (timeoutMs * 1.2)) * 1000,
  pause: (ms) => clock.advance(ms),
});

const events = {
  'clean end': () => ({}),
  'FIN early': () => ({ far: { answers: { kind: 'end', afterBytes } } }),
  RST: () => ({ far: { answers: { kind: 'reset', afterBytes } } }),
  timeout: (onHeld) => ({ far: { answers: { kind: 'hold', afterBytes: 0, onHeld } } }),
  'slow reader': () => ({ near: { answers: drip(answer) } }),
  'slow writer': () => ({ near: { requests: drip(request) } }),
} satisfies Record<string, (onHeld: () => void) => Event>;

interface Row {
  client: keyof typeof clients;
  app: Protocol;
  framing?: string;
  traffic?: Service['traffic'];
  /** Whether the call passes the sidecar once, without mTLS. */
  isLocal?: boolean;
  /** In the order of `events`. */
  seen: [clean: string, fin: string, reset: string, timeout: string, slowReader: string, slowWriter: string];
}

const whole = 'whole';
const cut = 'ECONNRESET';
const late = '504 timeout';
const http1 = { client: 'http1', app: 'http1' } as const;
const http2 = { client: 'http2', app: 'http2' } as const;
const websocket = { client: 'websocket', app: 'websocket' } as const;
const grpcSeen: Row['seen'] = [whole, 'UNAVAILABLE', 'UNAVAILABLE', 'DEADLINE_EXCEEDED', whole, whole];

const rows: Record<string, Row> = {
  'HTTP/1.1, sized': { ...http1, framing: 'sized', seen: [whole, cut, cut, late, whole, whole] },
  'HTTP/1.1, chunked': { ...http1, framing: 'chunked', seen: [whole, cut, cut, late, whole, whole] },
  // Its end is the end of the connection, so an early end looks normal.
  'HTTP/1.1, close-delimited': { ...http1, framing: 'close', seen: [whole, 'a part', cut, late, whole, whole] },
  'HTTP/2, sized': { ...http2, framing: 'sized', seen: [whole, 'reset 2', 'reset 2', late, whole, whole] },
  'HTTP/2, without a length': { ...http2, framing: 'open', seen: [whole, 'reset 2', 'reset 2', late, whole, whole] },
  'gRPC unary': { client: 'grpcUnary', app: 'grpc', seen: grpcSeen },
  'gRPC streaming': { client: 'grpcStream', app: 'grpc', seen: grpcSeen },
  'gRPC unary, with the identity of the caller': {
    client: 'grpcUnary',
    app: 'grpc',
    traffic: { peer_id: true },
    seen: grpcSeen,
  },
  'gRPC streaming, with the identity of the caller': {
    client: 'grpcStream',
    app: 'grpc',
    traffic: { peer_id: true },
    seen: grpcSeen,
  },
  'websocket, one frame': {
    ...websocket,
    framing: 'sized',
    seen: [whole, 'close 1006', 'close 1006', late, whole, whole],
  },
  'websocket, fragments': {
    ...websocket,
    framing: 'chunked',
    seen: [whole, 'close 1006', 'close 1006', late, whole, whole],
  },
  'raw TCP': { client: 'tcp', app: 'tcp', seen: [whole, 'a part', cut, cut, whole, whole] },
};

const onOneNode = ', on one node';
for (const [name, row] of Object.entries(rows))
  if (row.app !== 'tcp' && !row.traffic) rows[name + onOneNode] = { ...row, isLocal: true };

const recordProtocol = {
  http1: 'http',
  http2: 'http',
  grpc: 'grpc',
  websocket: 'http',
  tcp: 'tcp',
} as const satisfies Record<Protocol, Service['protocol']>;

let mesh: Mesh;
/** The wires of each row. */
const wires = new Map<string, { near: Wire; far: Wire }>();
const serviceOf = (row: number): string => `row-${row}`;

before(async () => {
  mesh = await Mesh.create('dev', clock);
  const control = await freePort();
  const upstreams: { service: string; port: number }[] = [];
  for (const [at, [name, { app, isLocal, traffic = {} }]] of Object.entries(rows).entries()) {
    const service = serviceOf(at);
    const { port, close } = await apps[app]();
    const meshPort = await freePort();
    const upstream = await freePort();
    const far = await Wire.to(port);
    const near = await Wire.to(app === 'tcp' ? upstream : control);
    wires.set(name, { near, far });
    upstreams.push({ service, port: upstream });
    mesh.onClose(() => {
      for (const wire of [near, far]) wire.close();
      close();
    });
    const protocol = recordProtocol[app];
    await mesh.service(service, { protocol, ports: { [protocol]: 1 }, traffic: { ...traffic, timeout_ms: timeoutMs } });
    if (!isLocal) await mesh.policy(service, '*', service, 'strict', true);
    await mesh.instance(service, `${service}-0`, meshPort);
    await mesh.placeIdentity(service);
    await mesh.place({ name: service, protocol, instances: [{ id: `${service}-0`, app: far.port, mesh: meshPort }] });
  }
  await mesh.placeIdentity('apigateway');
  await mesh.place({ name: 'apigateway', control, upstreams });
  // A slow writer advances the clock while connections open.
  await mesh.start({ idleMs: timeoutMs * 2.5, connectMs: 2 * timeoutMs, appConnectMs: 2 * timeoutMs });
});

after(() => mesh.close());

const pass: Treatment = { kind: 'pass' };

/** One call over the wires of a row, with its faults. */
async function ask(name: string, { near = {}, far = {} }: Event, deadlineMs = patienceMs): Promise<string> {
  const row = rows[name] ?? assert.fail();
  const wire = wires.get(name) ?? assert.fail();
  Object.assign(wire.near, { requests: pass, answers: pass, ...near });
  Object.assign(wire.far, { requests: pass, answers: pass, ...far });
  const service = serviceOf(Object.keys(rows).indexOf(name));
  return clients[row.client]({ port: wire.near.port, service, framing: row.framing ?? '', deadlineMs });
}

/** The same, and lets time pass once the wire holds the response back. */
async function askSilentApp(name: string): Promise<string> {
  const held = Promise.withResolvers<void>();
  // gRPC clients set their own deadline, in real time. The mesh must not end the call before it.
  const asked = ask(name, events.timeout(held.resolve), 300);
  await Promise.race([held.promise, asked]);
  if (rows[name]?.app !== 'grpc') return clock.runDuring(asked, timeoutMs / 2);
  await clock.advance(2 * timeoutMs);
  return asked;
}

describe("the client's view", () => {
  for (const [name, row] of Object.entries(rows)) {
    describe(name, () => {
      for (const [column, what] of (Object.keys(events) as (keyof typeof events)[]).entries()) {
        it(what, async () => {
          assert.equal(await (what === 'timeout' ? askSilentApp(name) : ask(name, events[what]())), row.seen[column]);
          const { ways } = mesh.agent.endpoints(serviceOf(Object.keys(rows).indexOf(name)));
          assert.equal(ways[0]?.transport, row.isLocal ? 'local' : 'mtls');
          // Kept connections have missing bytes now.
          wires.get(name)?.far.cut();
        });
      }
    });
  }
});

describe('a truncated request is not complete for the app', () => {
  for (const name of [
    'HTTP/1.1, sized',
    'HTTP/1.1, chunked',
    'HTTP/2, without a length',
    'gRPC streaming',
    'websocket, one frame',
    'raw TCP',
    `HTTP/1.1, chunked${onOneNode}`,
    `HTTP/2, without a length${onOneNode}`,
  ]) {
    for (const how of ['FIN', 'RST']) {
      // For raw TCP, a FIN is a normal end.
      if (name === 'raw TCP' && how === 'FIN') continue;
      it(`${name}: ${how}`, async () => {
        const app = rows[name]?.app ?? assert.fail();
        const begun = once(seen, `${app} begun`);
        const cutOff = once(seen, `${app} cut`);
        const asked = ask(name, { near: { requests: { kind: 'hold', afterBytes: request.length / 2 } } });
        await begun;
        if (how === 'FIN') wires.get(name)?.near.endRequests();
        else wires.get(name)?.near.cut();
        await cutOff;
        assert.notEqual(await asked, whole);
      });
    }
  }
});
