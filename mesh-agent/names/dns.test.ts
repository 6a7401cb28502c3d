// The DNS server, with clients and resolvers on addresses of their own.
import assert from 'node:assert/strict';
import { rename, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type DecodedPacket, decode, type OptAnswer, type RecordType, TRUNCATED_RESPONSE } from 'dns-packet';
import fc from '#model/testing/fast-check.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';
import { parseQuery, type Query, rcodeOf, rcodes, withId } from './dns-message.ts';
import { Forwarder } from './forwarder.ts';
import { HostResolvers } from './host-resolvers.ts';
import {
  askOverTcp,
  Client,
  flood,
  lookUp,
  queryFor,
  type Reply,
  replyTo,
  type Server,
  startResolver,
  summary,
} from './testing/dns.ts';

const range = '127.211.0.0/16';
const front = '127.9.1.2';
const other = '127.9.2.2';
const inShop = '127.9.3.2';
const resolvers = ['127.8.0.1', '127.8.0.2'] as const;

let mesh: Mesh;
let dns: Server;
let resolverPort: number;
/** What the first and the second resolver of the machine answer. */
const replies: [Reply, Reply] = [address, address];

function address(query: DecodedPacket): Buffer {
  return replyTo(query, [{ type: 'A', name: query.questions?.[0]?.name ?? '', data: '192.0.2.1' }]);
}

async function useResolvers(text: string): Promise<void> {
  await writeFile(join(mesh.dir, 'resolv.new'), text);
  await rename(join(mesh.dir, 'resolv.new'), join(mesh.dir, 'resolv.conf'));
}

before(async () => {
  mesh = await Mesh.create();
  resolverPort = await freePort();
  dns = { address: '127.211.0.1', port: await freePort() };
  for (const [at, address] of resolvers.entries()) {
    const resolver = await startResolver(address, resolverPort, (...args) => replies[at]?.(...args));
    mesh.onClose(() => resolver.close());
  }
  await useResolvers(resolvers.map((resolver) => `nameserver ${resolver}\n`).join(''));
  await mesh.address('127.211.0.10', 'db');
  await mesh.address('127.211.0.20', 'deleted', { released_at: '2026-01-01T00:00:00Z' });
  await mesh.service('shop-web', { stack: 'shop' });
  await mesh.address('127.211.0.30', 'shop-db', { stack: 'shop', aliases: ['postgres', 'db.internal', 'cache'] });
  await mesh.address('127.211.0.31', 'shop-cache', { stack: 'shop' });
  await mesh.address('127.211.0.32', 'cache');
  await mesh.place({ name: 'shop-web', allow: ['127.9.3.0/24'], mode: 'plain' });
  await mesh.place({ name: 'front', allow: ['127.9.1.0/24'], mode: 'plain' });
  await mesh.place({ name: 'other', allow: ['127.9.2.0/24'], mode: 'plain' });
  const names = { port: dns.port, range, resolvers: { file: join(mesh.dir, 'resolv.conf'), port: resolverPort } };
  await mesh.start({}, { names });
});

after(() => mesh.close());

const ask = (name: string, type?: RecordType, withinMs?: number): Promise<string> =>
  lookUp(dns, front, name, type, withinMs);

test('each name of a service resolves to its address', async () => {
  for (const name of ['db', 'db.mesh', 'db.demo.mesh', 'DB.Mesh'])
    assert.equal(await ask(name), 'NOERROR A 127.211.0.10', name);
});

test('within a stack, short names and aliases lead to its own services, and other names to those of the cluster', async () => {
  const own = {
    '127.211.0.30': ['db', 'DB.mesh', 'db.demo.mesh', 'postgres', 'db.internal', 'shop-db'],
    '127.211.0.31': ['cache'],
  };
  for (const [address, all] of Object.entries(own))
    for (const name of all) assert.equal(await lookUp(dns, inShop, name), `NOERROR A ${address}`, name);
  assert.equal(await ask('cache'), 'NOERROR A 127.211.0.32');
  assert.equal(await ask('db.internal'), 'NOERROR A 192.0.2.1', 'outside of the stack, it is a name like any other');
  await mesh.address('127.211.0.33', 'queue');
  await waitFor('the name to resolve', async () => (await lookUp(dns, inShop, 'queue')) === 'NOERROR A 127.211.0.33');
});

test('a container of a stack gets its own address for its name, and that of the service for the name in the mesh', async () => {
  await mesh.address('127.211.0.34', 'shop-web', { stack: 'shop', networks: ['proxy'] });
  await waitFor(
    'the name to resolve',
    async () => (await lookUp(dns, inShop, 'web.mesh')) === 'NOERROR A 127.211.0.34',
  );
  for (const name of ['web', 'shop-web']) assert.equal(await lookUp(dns, inShop, name), `NOERROR A ${inShop}`, name);
});

test('a stack on a common network adds its short names and aliases, but hides no other name', async () => {
  await mesh.address('127.211.0.41', 'blog-ghost', { stack: 'blog' });
  await mesh.address('127.211.0.40', 'edge-caddy', {
    stack: 'edge',
    networks: ['proxy'],
    aliases: ['gate', 'postgres', 'queue', 'a.example'],
  });
  await waitFor('the name to resolve', async () => (await lookUp(dns, inShop, 'caddy')) === 'NOERROR A 127.211.0.40');
  const expected = {
    gate: '127.211.0.40',
    postgres: '127.211.0.30',
    queue: '127.211.0.33',
    'a.example': '192.0.2.1',
    ghost: '192.0.2.1',
  };
  for (const [name, found] of Object.entries(expected))
    assert.equal(await lookUp(dns, inShop, name), `NOERROR A ${found}`, name);
});

test('the name of the only container of a service leads to its virtual address, or in that container to itself', async () => {
  await mesh.address('127.211.0.35', 'shop-api', {
    stack: 'shop',
    networks: ['proxy', 'com', 'shop_back'],
    aliases: ['example'],
  });
  await mesh.instance('shop-api', 'a', undefined, { slot: 0, container_address: '10.210.0.2' });
  await waitFor(
    'the name to resolve',
    async () => (await lookUp(dns, inShop, 'shop-api-1')) === 'NOERROR A 127.211.0.35',
  );
  for (const name of ['shop_api_1', 'shop-api-0', 'Shop-API-1', 'shop-shop-api-1'])
    assert.equal(await ask(name), 'NOERROR A 127.211.0.35', name);
  assert.equal(await lookUp(dns, inShop, 'shop-web-1'), `NOERROR A ${inShop}`);
  for (const name of ['shop-api-00', 'shop-api-2', 'db-1'])
    assert.equal(await lookUp(dns, inShop, name), 'NOERROR A 192.0.2.1', name);
});

test('with several replicas, each name leads to one container, and in an update to its successor once that is ready', async () => {
  const second = (address: string) =>
    waitFor(address, async () => (await lookUp(dns, inShop, 'shop-api-2')) === `NOERROR A ${address}`);
  await mesh.instance('shop-api', 'b', undefined, { slot: 1, container_address: '10.210.0.3', state: 'starting' });
  await second('10.210.0.3');
  assert.equal(await lookUp(dns, inShop, 'shop_api_1'), 'NOERROR A 10.210.0.2');
  await mesh.instance('shop-api', 'b', undefined, { slot: 1, container_address: '10.210.0.3' });
  await mesh.instance('shop-api', 'c', undefined, { slot: 1, container_address: '10.210.0.4', state: 'starting' });
  await mesh.instance('shop-api', 'd', undefined, { slot: 2, container_address: '10.210.0.5' });
  await waitFor('the third replica', async () => (await ask('shop-api-3')) === 'NOERROR A 10.210.0.5');
  assert.equal(await ask('shop-api-2'), 'NOERROR A 10.210.0.3');
  await mesh.instance('shop-api', 'c', undefined, { slot: 1, container_address: '10.210.0.4' });
  await mesh.instance('shop-api', 'b', undefined, { slot: 1, container_address: '10.210.0.3', desired: 'draining' });
  await second('10.210.0.4');
});

test('a service with the name of a container hides it, but the alias of another stack does not', async () => {
  await mesh.address('127.211.0.42', 'edge-thief', { stack: 'edge', networks: ['proxy'], aliases: ['shop-api-1'] });
  await mesh.address('127.211.0.36', 'shop-api-3');
  await waitFor(
    'the name to resolve',
    async () => (await lookUp(dns, inShop, 'shop-api-3')) === 'NOERROR A 127.211.0.36',
  );
  assert.equal(await lookUp(dns, inShop, 'shop-api-1'), 'NOERROR A 10.210.0.2');
});

test('a name with a network leads to a service on it, for callers on it', async () => {
  await mesh.address('127.211.0.34', 'shop-web', { stack: 'shop', networks: ['proxy', 'com', 'shop_back'] });
  await waitFor(
    'the name to resolve',
    async () => (await lookUp(dns, inShop, 'api.shop_back')) === 'NOERROR A 127.211.0.35',
  );
  const expected = {
    '127.211.0.35': ['example.shop_back', 'shop-api.shop_back'],
    '10.210.0.4': ['shop-api-2.shop_back'],
    [inShop]: ['web.shop_back'],
    '192.0.2.1': ['db.shop_back', 'shop-db-1.shop_back', 'db.shop_default'],
  };
  for (const [found, all] of Object.entries(expected))
    for (const name of all) assert.equal(await lookUp(dns, inShop, name), `NOERROR A ${found}`, name);
  assert.equal(await ask('api.shop_back'), 'NOERROR A 192.0.2.1');
});

test('a name with a network hides no public host, even while the resolvers fail', async (t) => {
  t.after(() => replies.fill(address));
  assert.equal(await lookUp(dns, inShop, 'example.com'), 'NOERROR A 192.0.2.1');
  replies.fill((query) => replyTo(query, [], rcodes.failed));
  assert.equal(await lookUp(dns, inShop, 'example.com'), 'SERVFAIL');
  replies.fill((query) => replyTo(query, [], rcodes.noSuchName));
  assert.equal(await lookUp(dns, inShop, 'caddy.proxy'), 'NOERROR A 127.211.0.40');
  assert.equal(await lookUp(dns, inShop, 'nope.proxy'), 'NXDOMAIN');
});

test('other types of a name have no answers', async () => {
  for (const type of ['AAAA', 'TXT', 'MX'] as const) assert.equal(await ask('db', type), 'NOERROR', type);
});

test('a missing name of the mesh does not exist, for a second', async () => {
  for (const name of ['nope.mesh', 'db.elsewhere.mesh', 'deleted.mesh', 'a b.mesh'])
    assert.equal(await ask(name), 'NXDOMAIN', name);
  const client = await Client.open(dns, front);
  const { authorities = [] } = decode((await client.ask(queryFor('nope.mesh'))) ?? assert.fail());
  client.close();
  assert.deepEqual(
    authorities.map((authority) => [
      authority.type,
      'ttl' in authority && authority.ttl,
      authority.type === 'SOA' && authority.data.minimum,
    ]),
    [['SOA', 1, 1]],
  );
});

test('a name that gets an address later resolves then', async () => {
  assert.equal(await ask('later.mesh'), 'NXDOMAIN');
  await mesh.address('127.211.0.11', 'later');
  await waitFor('the new name to resolve', async () => (await ask('later')) === 'NOERROR A 127.211.0.11');
});

test('an answer repeats the question as it was written, and knows EDNS', async () => {
  const client = await Client.open(dns, front);
  const edns: OptAnswer = {
    type: 'OPT',
    name: '.',
    udpPayloadSize: 4096,
    extendedRcode: 0,
    ednsVersion: 0,
    flags: 0,
    flag_do: false,
    options: [],
  };
  const query = queryFor('dB.mEsH', 'A', { additionals: [edns] });
  const answer = (await client.ask(query)) ?? assert.fail();
  client.close();
  const { id, questions, answers, additionals } = decode(answer);
  assert.deepEqual(
    [id, questions?.[0]?.name, answers?.[0]?.name, additionals?.[0]?.type],
    [4711, 'dB.mEsH', 'dB.mEsH', 'OPT'],
  );
});

test('all other names go to the resolvers of the machine, unchanged', async () => {
  let seen: Buffer | undefined;
  replies[0] = (query, packet) => {
    seen = packet;
    return address(query);
  };
  const client = await Client.open(dns, front);
  for (const name of ['eXample.com', 'printer', 'db.example.com', 'deleted']) {
    const query = queryFor(name);
    const answer = (await client.ask(query)) ?? assert.fail(name);
    assert.equal(summary(answer), 'NOERROR A 192.0.2.1', name);
    assert.equal(decode(answer).id, 4711);
    assert.deepEqual(withId(seen ?? assert.fail(), 4711), query);
  }
  client.close();
});

test('a truncated answer is complete over TCP, also for several queries on one connection', async () => {
  const long = Array.from({ length: 200 }, (_, at) => ({
    type: 'A' as const,
    name: 'long.example',
    data: `192.0.2.${at}`,
  }));
  replies[0] = (query, _packet, isLong) => (isLong ? replyTo(query, long) : replyTo(query, [], TRUNCATED_RESPONSE));
  assert.equal(await ask('long.example'), 'NOERROR truncated');
  const answers = await askOverTcp(dns, front, [queryFor('long.example'), queryFor('db')]);
  assert.deepEqual(
    answers.map((answer) => decode(answer).answers?.length),
    [200, 1],
  );
});

test('an answer with another id or question does not count', async () => {
  replies[0] = (query) => {
    const forged = replyTo(query, [{ type: 'A', name: 'example.com', data: '198.51.100.66' }]);
    const id = query.id ?? 0;
    return [
      withId(forged, (id + 1) % 65_536),
      replyTo({ ...query, questions: [{ type: 'A', name: 'example.org' }] }, []),
      address(query),
    ];
  };
  assert.equal(await ask('example.com'), 'NOERROR A 192.0.2.1');
});

test('if a resolver is silent, the next one answers, and is asked first from then on; if all are, there is no response', async () => {
  const clock = new SimulatedClock();
  const servers = new HostResolvers({ file: join(mesh.dir, 'resolv.conf'), isOwn: () => false, clock });
  const forwarder = new Forwarder({ resolvers: servers, port: resolverPort, clock });
  let silenced = 0;
  const silent: Reply = () => void silenced++;
  /** `silences`: how many tries get no response. */
  const forward = async (silences: number): Promise<string | undefined> => {
    silenced = 0;
    const answer = forwarder.forward({ ...(parseQuery(queryFor('example.com')) as Query), isLong: false });
    for (let count = 1; count <= silences; count++) {
      await waitFor('the query at a silent resolver', () => silenced === count);
      await clock.advance(1200);
    }
    return answer.then((packet) => packet && summary(packet));
  };
  replies[0] = silent;
  replies[1] = address;
  assert.equal(await forward(1), 'NOERROR A 192.0.2.1');
  replies[0] = (query) => replyTo(query, [{ type: 'A', name: 'example.com', data: '192.0.2.9' }]);
  assert.equal(await forward(0), 'NOERROR A 192.0.2.1');
  replies[0] = replies[1] = silent;
  assert.equal(await forward(3), undefined);
});

test('if a resolver fails, the next one answers; if all do, the query fails', async () => {
  replies[0] = (query) => replyTo(query, [], 2);
  replies[1] = address;
  assert.equal(await ask('example.com'), 'NOERROR A 192.0.2.1');
  replies[1] = replies[0];
  assert.equal(await ask('example.com'), 'SERVFAIL');
});

test('while thousands of queries wait for a dead resolver, names of services resolve, also for the same caller', async () => {
  replies[0] = replies[1] = () => undefined;
  const client = await Client.open(dns, front);
  for (let count = 0; count < 3000; count++) await client.send(queryFor(`${count}.example.com`));
  assert.equal(await ask('db'), 'NOERROR A 127.211.0.10');
  assert.equal(await lookUp(dns, other, 'db'), 'NOERROR A 127.211.0.10');
  replies[0] = replies[1] = address;
  await waitFor('the resolvers to be asked again', async () => (await ask('example.com')) === 'NOERROR A 192.0.2.1');
  client.close();
});

test('a changed resolv.conf takes effect, and our own address in it is ignored', async () => {
  replies[0] = address;
  replies[1] = (query) => replyTo(query, [{ type: 'A', name: 'example.com', data: '192.0.2.2' }]);
  await useResolvers(`# new\nnameserver 127.211.0.1\nnameserver ${resolvers[1]}\noptions edns0\n`);
  await waitFor('the second resolver to be asked', async () => (await ask('example.com')) === 'NOERROR A 192.0.2.2');
  await useResolvers('nameserver 127.211.0.1\n');
  await waitFor('no resolver to be left', async () => (await ask('example.com')) === 'SERVFAIL');
  await useResolvers(`nameserver ${resolvers[0]}\n`);
  await waitFor('the first resolver to be asked', async () => (await ask('example.com')) === 'NOERROR A 192.0.2.1');
});

test('a resolver without a route counts as one that fails', async () => {
  // The kernel refuses a connection to the broadcast address at once.
  await useResolvers(`nameserver 255.255.255.255\nnameserver ${resolvers[0]}\n`);
  replies[0] = (query) => replyTo(query, [{ type: 'A', name: 'example.com', data: '192.0.2.3' }]);
  await waitFor('the second resolver to answer', async () => (await ask('example.com')) === 'NOERROR A 192.0.2.3');
});

test('a flood from one container leaves the others their answers', async () => {
  // The firewall sends the queries of a container to its gateway.
  const ofFront = { ...dns, address: '127.9.1.1' };
  const ofOther = { ...dns, address: '127.9.2.1' };
  const flooding = flood(ofFront, front, queryFor('db'));
  await waitFor(
    'the flood to exceed its budget',
    async () => (await lookUp(ofFront, front, 'db', 'A', 100)) === 'no response',
  );
  const answers: string[] = [];
  for (let count = 0; count < 50; count++) answers.push(await lookUp(ofOther, other, 'db'));
  await flooding.stop();
  assert.deepEqual(new Set(answers), new Set(['NOERROR A 127.211.0.10']));
});

test('a container with many silent connections leaves the others theirs', async (t) => {
  const held = Array.from({ length: 100 }, () => connect({ host: dns.address, port: dns.port, localAddress: front }));
  t.after(() => held.forEach((socket) => socket.destroy()));
  const closed = held.map(
    (socket) => new Promise((resolve) => socket.on('error', resolve).on('close', resolve).resume()),
  );
  await Promise.any(closed);
  const [answer] = await askOverTcp(dns, other, [queryFor('db')]);
  assert.equal(summary(answer ?? assert.fail()), 'NOERROR A 127.211.0.10');
});

test('a message of any content is harmless', async () => {
  const client = await Client.open(dns, other);
  const huge = Buffer.alloc(60_000, 1);
  const manyRecords = queryFor('db');
  for (const at of [6, 8, 10]) manyRecords.writeUInt16BE(65_535, at);
  const loop = Buffer.concat([queryFor('db').subarray(0, 12), Buffer.from([0xc0, 12, 0, 1, 0, 1])]);
  for (const packet of [huge, manyRecords, loop])
    assert.equal(rcodeOf((await client.ask(withQueryFlags(packet))) ?? assert.fail()), 1);
  const good = queryFor('db.mesh');
  const broken = fc.array(fc.tuple(fc.nat(good.length - 1), fc.nat(255)), { maxLength: 6 }).map((changes) => {
    const packet = Buffer.from(good);
    for (const [at, byte] of changes) packet[at] = byte;
    return packet;
  });
  const any = fc.oneof(
    broken,
    fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
  );
  for (const packet of await fc.sample(any, { numRuns: 1000 })) await client.send(packet);
  for (const packet of await fc.sample(any, { numRuns: 50 })) await askOverTcp(dns, other, [packet, huge]);
  client.close();
  assert.equal(await lookUp(dns, other, 'db'), 'NOERROR A 127.211.0.10');
});

test('additional records, which can be expensive to decode, are not', async () => {
  const client = await Client.open(dns, other);
  const query = queryFor('db');
  query.writeUInt16BE(1, 10);
  // The header of an NSEC record without content.
  const answer = await client.ask(Buffer.concat([query, Buffer.from([0, 0, 47, 0, 1, 0, 0, 0, 0, 15, 160])]));
  client.close();
  assert.equal(summary(answer ?? assert.fail()), 'NOERROR A 127.211.0.10');
});

function withQueryFlags(packet: Buffer): Buffer {
  packet.writeUInt16BE(0x0100, 2);
  return packet;
}

test('without the store, a restarted sidecar resolves the saved names', async () => {
  await mesh.agent.stop();
  const store = mesh.memory.client('mesh');
  const names = { port: dns.port, range, resolvers: { file: join(mesh.dir, 'resolv.conf'), port: resolverPort } };
  const down = (): Promise<never> => Promise.reject(new Error('unreachable'));
  await mesh.start({}, { names, store: Object.assign(store, { get: down, list: down }) });
  assert.equal(await ask('db'), 'NOERROR A 127.211.0.10');
});
