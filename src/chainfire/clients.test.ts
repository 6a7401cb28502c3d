// One client cannot use up what others need: watches, open requests and memory for unread events have limits for each
// client.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Clients } from './clients.ts';
import { codes } from '#chainfire/data/errors.ts';
import { Client, RefusedCall } from './testing/client.ts';
import { type RunningServer, startChainfire } from './testing/subjects.ts';
import * as wire from './wire/etcd.ts';

const count = 50;
const unreadBytes = 8_388_608;
const key = Buffer.from('a');

let server: RunningServer;
/** The client that must not be affected. */
let other: Client;

before(async () => {
  server = await startChainfire({ limits: { count, unreadBytes } });
  other = from('127.0.0.1');
});
after(async () => {
  other.close();
  await server.stop();
});

/** Each test has its own address. */
const from = (localAddress: string): Client => new Client(server.url, { localAddress });
const watch = (client: Client) => client.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);

/** Creates a watch. Returns why it was refused, or undefined. */
async function tryWatch(stream: ReturnType<typeof watch>): Promise<string | undefined> {
  stream.send({ create_request: { key } });
  const { canceled, cancel_reason: reason } = await stream.next();
  return canceled ? reason : undefined;
}

test('a client gets no more watches than its limit, over all its connections; others do', async () => {
  const first = from('127.0.0.2');
  const second = from('127.0.0.2');
  const many = watch(first);
  const more = watch(second);
  for (let at = 0; at < count; at++) assert.equal(await tryWatch(many), undefined);
  assert.equal(await tryWatch(more), 'rpc error: code = ResourceExhausted desc = etcdserver: too many watches');
  assert.equal(await tryWatch(watch(other)), undefined);
  many.send({ cancel_request: { watch_id: 0 } });
  assert.ok((await many.next()).canceled);
  assert.equal(await tryWatch(more), undefined);
  first.close();
  // Until the server has noticed it.
  while ((await tryWatch(more)) !== undefined);
  for (let at = 2; at < count; at++) assert.equal(await tryWatch(more), undefined);
  second.close();
});

test('a client gets no more open requests than its limit; others do', async () => {
  const client = from('127.0.0.3');
  const open = () => client.open('Lease/LeaseKeepAlive', wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse);
  const all = Array.from({ length: count }, open);
  for (const stream of all) stream.send({ ID: 1n });
  await Promise.all(all.map((stream) => stream.next()));
  const tooMany = (thrown: unknown): boolean =>
    thrown instanceof RefusedCall &&
    thrown.status.code === codes.resourceExhausted &&
    thrown.status.message === 'etcdserver: too many requests';
  await assert.rejects(client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key }), tooMany);
  await other.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key });
  all[0]?.end();
  await assert.rejects(all[0]?.next() ?? Promise.resolve());
  await client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key });
  client.close();
});

test('a client that reads no events loses a connection when too many wait; others get all events', async () => {
  const deaf = Array.from({ length: 4 }, () => from('127.0.0.4'));
  const unread = deaf.flatMap((client) => Array.from({ length: 5 }, () => watch(client)));
  for (const stream of unread) assert.equal(await tryWatch(stream), undefined);
  const closed = unread.map(({ stream }) => new Promise((resolve) => stream.pause().once('close', resolve)));
  const reader = watch(other);
  assert.equal(await tryWatch(reader), undefined);
  for (let at = 0; at < 10; at++) {
    await other.call('KV/Put', wire.PutRequest, wire.PutResponse, { key, value: Buffer.alloc(1_000_000) });
    assert.equal((await reader.next()).events.length, 1);
  }
  await Promise.race(closed);
  for (const client of deaf) client.close();
});

test('a client is the user of a certificate at an address, or an address; IPv6 addresses of one network are one client', () => {
  const clients = new Clients();
  const of = (address: string, ...names: string[]) => clients.connect(address, names)?.client;
  assert.equal(of('::ffff:10.0.0.1'), of('10.0.0.1'));
  assert.notEqual(of('10.0.0.1'), of('10.0.0.2'));
  assert.notEqual(of('10.0.0.1', 'node-a@prod'), of('10.0.0.1', 'node-b@prod'));
  assert.notEqual(of('10.0.0.1', 'mesh@prod'), of('10.0.0.2', 'mesh@prod'));
  assert.equal(of('2001:db8:0:1::1'), of('2001:db8:0:1:a:b:c:d'));
  assert.equal(of('2001:db8::1'), of('2001:db8::a:b:c:d'));
  assert.notEqual(of('2001:db8:0:1::1'), of('2001:db8:0:2::1'));
  assert.equal(of('1::2:3:4:5:6'), of('1:0:0:2:9:9:9:9'));
});
