// gRPC clients and servers of grpc-go, grpc-js and Python's grpcio in all combinations, through two mesh agents with
// strict mTLS. They see the same status, details, metadata and bytes as in direct calls. SOAK_S=3600 is the long form
// of the last part.
import assert from 'node:assert/strict';
import { after, before, describe, it, type TestContext } from 'node:test';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { createScratch, freePort, type Scratch, waitFor } from '#testing/scratch.ts';
import { clusterId, Mesh } from './testing/fixture.ts';
import { type Call, largeCall, manyStreams, quickCalls, quietCalls, smallCalls } from './testing/grpc/calls.ts';
import { changes, faults, isBeyondNode, type Seen } from './testing/grpc/outcomes.ts';
import { type Language, languages, Peers } from './testing/grpc/peers.ts';
import { ask, Program } from './testing/program.ts';

const isLong = process.env['SOAK_S'] !== undefined;
const seconds = Number(process.env['SOAK_S'] ?? 1.4);
/** Some of their connections end during calls. */
const briefMs = 500;
const renewMs = 1000;
const maxBytes = 600 * 1024 * 1024;
const caller = 'front';
const callerId = `spiffe://photoncloud/${clusterId}/service/${caller}`;

let scratch: Scratch;
let mesh: Mesh;
let etcd: RunningEtcd;
let peers: Peers;
let control: number;
const agents: Program[] = [];
const ports = new Map<Language, number>();
const services: string[] = [];
let quiet: Map<string, Promise<Seen>>;

const pairs = languages.flatMap((client) =>
  languages.map((server) => ({ client, server, name: `${client} calls ${server}` })),
);

/**
 * Each server has two services: for one the mesh agent forwards bytes, for the other it parses requests to name the
 * caller.
 */
const serviceOf = (server: Language, withPeer: boolean, brief = false): string =>
  `${server}${brief ? '-brief' : ''}${withPeer ? '-peer' : ''}`;

async function serve(server: Language, brief: boolean): Promise<void> {
  const app = await peers.serve(server, brief ? briefMs : 0);
  if (!brief) ports.set(server, app);
  for (const withPeer of [false, true]) {
    const name = serviceOf(server, withPeer, brief);
    const port = await freePort();
    services.push(name);
    await mesh.service(name, {
      protocol: 'grpc',
      ports: { grpc: 1 },
      traffic: { peer_id: withPeer, max_requests: 4096 },
    });
    await mesh.instance(name, `${name}-0`, port);
    await mesh.placeIdentity(name);
    await mesh.place({ name, protocol: 'grpc', instances: [{ id: `${name}-0`, app, mesh: port }] }, 'callees');
  }
}

before(async () => {
  [scratch, mesh, etcd] = await Promise.all([createScratch('grpc'), Mesh.create('prod'), startEtcd()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  peers = await Peers.build(scratch);
  await mesh.policy('all', '*', '*', 'strict', true);
  for (const server of languages) await Promise.all([serve(server, false), serve(server, true)]);
  control = await freePort();
  await mesh.placeIdentity(caller);
  await mesh.place({ name: caller, control }, 'callers');
  for (const configDir of ['callees', 'callers'])
    agents.push(await Program.start(mesh, [], { flags: [], env: {}, configDir }));
  await Promise.all(services.map(answered));
  // These calls mostly wait: run them in parallel with the others.
  quiet = new Map(
    pairs.map(({ client, server, name }) => [name, through(client, serviceOf(server, true), quietCalls)]),
  );
});

after(async () => {
  await mesh.close();
  await etcd.stop();
  await scratch.close();
});

function through(
  client: Language,
  authority: string,
  calls: Call[],
  rest: { seconds?: number; workers?: number } = {},
): Promise<Seen> {
  return peers.call(client, { address: `127.0.0.1:${control}`, authority, calls, ...rest });
}

/** The first call waits for the store, which may take long on a busy machine. */
async function answered(service: string): Promise<void> {
  const calls = smallCalls.slice(0, 1);
  await waitFor(
    `a response from ${service}`,
    async () => faults(calls, await through('go', service, calls), false).length === 0,
  );
}

function directly(client: Language, server: Language, calls: Call[]): Promise<Seen> {
  return peers.call(client, { address: `127.0.0.1:${ports.get(server)}`, authority: serviceOf(server, false), calls });
}

/** Node's HTTP/2 changes some metadata. */
const isExact = (client: Language, server: Language): boolean => client !== 'js' && server !== 'js';

function unharmed(): void {
  for (const agent of agents) {
    assert.ok(agent.isRunning, agent.said.slice(-2000));
    assert.ok(agent.memoryBytes() < maxBytes, `${agent.memoryBytes()} bytes`);
  }
}

const seenDirectly = new Map<string, Seen>();

describe('the same outcomes as without the mesh', { concurrency: 3 }, () => {
  for (const { client, server, name } of pairs) {
    describe(name, { concurrency: 1 }, () => {
      it('directly', async () => {
        const seen = await directly(client, server, quickCalls);
        seenDirectly.set(name, seen);
        assert.deepEqual(faults(quickCalls, seen, isExact(client, server)), []);
      });

      for (const withPeer of [false, true]) {
        it(withPeer ? "through the mesh, with the caller's identity for the server" : 'through the mesh', async () => {
          const seen = await through(client, serviceOf(server, withPeer), quickCalls);
          unharmed();
          const before = seenDirectly.get(name) ?? assert.fail('there is no direct call to compare with');
          assert.deepEqual(changes(quickCalls, before, seen, withPeer ? callerId : undefined), []);
        });
      }
    });
  }
});

/** Each language once as client and once as server; all pairs in the long form. */
const heavyPairs = pairs.filter(
  ({ client, server }) => isLong || languages.indexOf(server) === (languages.indexOf(client) + 1) % 3,
);

for (const [title, call] of [
  ['1,000 streams of one client at once', manyStreams],
  ['messages of 64 MB', largeCall],
] as const) {
  describe(title, () => {
    for (const [at, { client, server, name }] of heavyPairs.entries()) {
      it(name, async () => {
        const seen = await through(client, serviceOf(server, at % 2 === 0), [call]);
        unharmed();
        assert.deepEqual(faults([call], seen, call === manyStreams && isExact(client, server)), []);
      });
    }
  });
}

describe('connections with nothing but pings', () => {
  for (const { name } of pairs) {
    it(name, async () => assert.deepEqual(faults(quietCalls, (await quiet.get(name)) ?? assert.fail(), false), []));
  }
});

/** Within seconds a mesh agent closes the connections that use the previous certificate. */
async function renewUntil(over: AbortSignal): Promise<void> {
  const callees = agents[0] ?? assert.fail('the mesh agent was not started');
  while (!over.aborted) {
    for (const server of languages) await mesh.placeIdentity(serviceOf(server, true, true));
    await ask(callees, '/reload', 'POST');
    await new Promise((resolve) => setTimeout(resolve, renewMs));
  }
}

it('no call fails while servers and mesh agents close connections under load', async () => {
  const over = new AbortController();
  const renewed = renewUntil(over.signal);
  const failed = pairs.map(async ({ client, server, name }, at) => {
    const seen = await through(client, serviceOf(server, at % 2 === 0, true), smallCalls, {
      seconds: isLong ? seconds / 3 : seconds,
      workers: 2,
    });
    return faults(smallCalls, seen, false).map((fault) => `${name}: ${fault}`);
  });
  const all = await Promise.all(failed);
  over.abort();
  await renewed;
  unharmed();
  assert.deepEqual(all.flat(), []);
});

it('calls of all kinds by all clients to all servers at once', async (t: TestContext) => {
  // A busy machine may take longer than a short deadline to begin a call: then the server cannot report it.
  const calls = quickCalls.map((call) =>
    call.do.hold && call.cancelAfter === undefined ? { ...call, askEnd: false } : call,
  );
  const callsOf = (client: Language): Call[] => (client === 'js' ? calls.filter((call) => !isBeyondNode(call)) : calls);
  let count = 0;
  const found = pairs.map(async ({ client, server, name }, at) => {
    const withPeer = at % 2 === 0;
    const seen = await through(client, serviceOf(server, withPeer), callsOf(client), {
      seconds,
      workers: isLong ? 2 : 1,
    });
    count += seen.count;
    const before = seenDirectly.get(name) ?? assert.fail('there is no direct call to compare with');
    return changes(callsOf(client), before, seen, withPeer ? callerId : undefined).map(
      (change) => `${name}: ${change}`,
    );
  });
  const all = await Promise.all(found);
  t.diagnostic(
    `${count} calls; memory of the mesh agents: ${agents.map((agent) => agent.memoryBytes() >> 20).join(' and ')} MB`,
  );
  unharmed();
  assert.deepEqual(all.flat(), []);
});
