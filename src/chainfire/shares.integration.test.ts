// No writer uses the room of another one: each node has its own share, and deployers leave the last part of the quota.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { runHere } from '#cli/testing/run.ts';
import { createScratch } from '#testing/scratch.ts';
import { keyOf, reportedKeyOf, reportsPrefix } from '#model/core/keys.ts';
import { storeRoles, type StoreClient, storeUser } from '#plan/access/access-roles.ts';
import { parseShareAlarm } from '#plan/store/share-limits.ts';
import { rangeRequest } from '#store/etcd/convert.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { deleteNodeKeys } from '#store/node-keys.ts';
import { Client } from './testing/client.ts';
import { startChainfire } from './testing/subjects.ts';
import type { Draft, Message } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

const quotaBytes = 16 * 1_048_576;
const usedUp = /^Error: 8: etcdserver: mvcc: database space exceeded: this node has used up its share$/;
const reserved =
  /^Error: 8: etcdserver: mvcc: database space exceeded: the rest is reserved for controllers and operators$/;
const full = /^Error: 8: etcdserver: mvcc: database space exceeded$/;
const users = {
  root: { kind: 'controller' },
  operator: { kind: 'operator' },
  other: { kind: 'mesh' },
  evil: { kind: 'node', name: 'evil' },
  honest: { kind: 'node', name: 'honest' },
} as const satisfies Record<string, StoreClient>;
type User = keyof typeof users;

const nameOf = (user: User): string => (user === 'root' ? user : storeUser('prod', users[user]));
const own = (path: string): string => reportsPrefix('prod', 'evil') + path;
const call = <T>(client: Client, method: string, type: Message<T>, value: Draft<T>): Promise<wire.Done> =>
  client.call(method, type, wire.Done, value);
const put = (
  client: Client,
  key: string | Buffer,
  size: number,
  more: Draft<wire.PutRequest> = {},
): Promise<wire.PutResponse> =>
  client.call('KV/Put', wire.PutRequest, wire.PutResponse, {
    key: Buffer.from(key),
    value: Buffer.alloc(size),
    ...more,
  });
const remove = (client: Client, prefix: string) =>
  call(client, 'KV/DeleteRange', wire.DeleteRangeRequest, rangeRequest(prefix));
const grant = async (client: Client): Promise<bigint> =>
  (await client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 3600 })).ID;

async function addUser(root: Client, user: User): Promise<void> {
  const name = nameOf(user);
  await call(root, 'Auth/UserAdd', wire.AuthUserAddRequest, { name, password: name });
  const ofOther = [{ name: 'other', rights: [{ prefix: keyOf('prod', 'service', 'web'), write: true }] }];
  for (const { name: role, rights } of user === 'other' ? ofOther : storeRoles('prod', users[user])) {
    // Nodes share a role.
    await call(root, 'Auth/RoleAdd', wire.AuthRoleAddRequest, { name: role }).catch(() => undefined);
    for (const { prefix, write } of rights) {
      const perm = { permType: wire.permissionTypes[write ? 'readwrite' : 'read'], ...rangeRequest(prefix) };
      await call(root, 'Auth/RoleGrantPermission', wire.AuthRoleGrantPermissionRequest, { name: role, perm });
    }
    await call(root, 'Auth/UserGrantRole', wire.AuthUserGrantRoleRequest, { user: name, role });
  }
}

/** A store with permissions, as `store secure` sets them. */
async function startStore(t: TestContext) {
  const scratch = await createScratch('chainfire-shares');
  let running = await startChainfire({ quotaBytes, dir: scratch.dir });
  const clients: Client[] = [];
  const stop = async (): Promise<void> => {
    for (const client of clients.splice(0)) client.close();
    await running.stop();
  };
  t.after(async () => {
    await stop();
    await scratch.close();
  });
  const setup = new Client(running.url);
  clients.push(setup);
  for (const user of Object.keys(users) as User[]) await addUser(setup, user);
  await call(setup, 'Auth/AuthEnable', wire.Nothing, {});
  const as = async (user: User): Promise<Client> => {
    const client = new Client(running.url);
    clients.push(client);
    const login = { name: nameOf(user), password: nameOf(user) };
    client.token = (
      await client.call('Auth/Authenticate', wire.AuthenticateRequest, wire.AuthenticateResponse, login)
    ).token;
    return client;
  };
  return {
    as,
    running: () => running,
    restart: async () => {
      await stop();
      running = await startChainfire({ quotaBytes, dir: scratch.dir });
    },
    /** After one more revision, as the deletions of the newest one would stay. */
    compact: async (root: Client) => {
      const revision = (await put(root, 'other', 1)).header?.revision ?? 0;
      await call(root, 'KV/Compact', wire.CompactionRequest, { revision, physical: true });
    },
  };
}

async function repeat(write: (at: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < 2000; at++) await write(at);
}

/** What an agent does when it starts. */
async function startAgent(client: Client, node: string): Promise<void> {
  await put(client, keyOf('prod', 'liveness', node), 300, { lease: await grant(client) });
  await put(client, keyOf('prod', 'node-report', node), 2000);
}

async function crowdedFor(client: Client): Promise<string[]> {
  const { errors } = await client.call('Maintenance/Status', wire.Nothing, wire.StatusResponse, {});
  return errors.flatMap((text) => parseShareAlarm(text) ?? []).map(({ nodeId, part }) => `${nodeId} ${part}`);
}

test('however a node writes, it is refused at its share; others write, and compaction returns the whole share', async (t) => {
  const { as, compact, running } = await startStore(t);
  const root = await as('root');
  const evil = await as('evil');
  const honest = await as('honest');
  const lease = await grant(evil);
  const many = (at: number) =>
    Array.from({ length: 100 }, (_, index) => ({ request_put: { key: Buffer.from(own(`${at}/${index}`)) } }));
  const attacks: Record<string, (at: number) => Promise<unknown>> = {
    'new keys': (at) => put(evil, own(`junk/${at}`), 20_000),
    overwrites: () => put(evil, own('node'), 20_000),
    'puts and deletions': () => put(evil, own('x'), 20_000).then(() => remove(evil, own('x'))),
    'copies of a value': (at) =>
      at === 0 ? put(evil, own('x'), 20_000) : put(evil, own('x'), 0, { ignore_value: true }),
    'long keys with a lease': (at) => put(evil, own(`${at}`).padEnd(1970, 'x'), 0, { lease }),
    'keys that are no text': (at) => put(evil, Buffer.concat([Buffer.from(own(`${at}`)), Buffer.from([0xff])]), 20_000),
    'tiny keys in nested transactions': (at) =>
      call(evil, 'KV/Txn', wire.TxnRequest, { success: [{ request_txn: { success: many(at) } }] }),
    'its liveness': () => put(evil, keyOf('prod', 'liveness', 'evil'), 5000),
    'job output': (at) => put(evil, reportedKeyOf('prod', 'evil', 'job-output', 'job', 'run', `${at}`), 20_000),
  };
  for (const [name, attack] of Object.entries(attacks)) {
    await assert.rejects(repeat(attack), usedUp, name);
    const { store } = running().server;
    assert.ok(store.usedBytes < quotaBytes / 16, `${name}: ${store.usedBytes} bytes`);
    await startAgent(honest, 'honest');
    for (const prefix of [own(''), keyOf('prod', 'liveness', 'evil')]) await remove(evil, prefix);
    await compact(root);
    assert.deepEqual(
      [...store.keyspace.history.shares.all()].filter(({ nodeId }) => nodeId === 'evil'),
      [],
      name,
    );
  }
});

test('a share stays used up after a restart, until its history is compacted; the status names the node to those who may read it', async (t) => {
  const { as, compact, restart } = await startStore(t);
  const before = await as('evil');
  await assert.rejects(
    repeat(() => put(before, own('node'), 20_000)),
    usedUp,
  );
  await restart();
  const root = await as('root');
  const evil = await as('evil');
  await assert.rejects(put(evil, own('node'), 20_000), usedUp);
  assert.deepEqual(
    [await crowdedFor(await as('operator')), await crowdedFor(await as('honest'))],
    [['evil states'], []],
  );
  await compact(root);
  assert.deepEqual(await crowdedFor(root), []);
  await put(evil, own('node'), 20_000);
});

test('a node with too much output and too many events still reports its states and its liveness', async (t) => {
  const evil = await (await startStore(t)).as('evil');
  for (const key of [reportedKeyOf('prod', 'evil', 'job-output', 'job', 'run', '0'), own('events/node/evil/x')])
    for (const size of [20_000, 0])
      await assert.rejects(
        repeat(() => put(evil, key, size)),
        usedUp,
      );
  await startAgent(evil, 'evil');
});

test('any other user leaves room for controllers and operators, and nodes write even when these have filled the store', async (t) => {
  const { as, compact, running } = await startStore(t);
  const storeStatus = async (): Promise<string> => {
    const { printed, ended } = runHere(['cluster', 'store', 'status'], {
      env: { PHOTONCLOUD_ENDPOINTS: running().url, HOME: '/nonexistent' },
    });
    assert.equal(await ended, 0, printed.err);
    return printed.out;
  };
  const root = await as('root');
  const operator = await as('operator');
  const other = await as('other');
  const honest = await as('honest');
  const service = keyOf('prod', 'service', 'web');
  assert.match(await storeStatus(), /good/);
  await assert.rejects(
    repeat(() => put(other, service, 300_000)),
    reserved,
  );
  assert.match(await storeStatus(), /almost full: it accepts no writes of deployers; run \S+ cluster store compact/);
  await put(operator, service, 300_000);
  await assert.rejects(
    repeat(() => put(root, service, 300_000)),
    full,
  );
  await startAgent(honest, 'honest');
  await remove(other, service);
  await call(root, 'KV/Compact', wire.CompactionRequest, { revision: running().server.store.revision, physical: true });
  await call(root, 'Maintenance/Defragment', wire.Nothing, {});
  await compact(root);
  await put(other, service, 300_000);
  assert.match(await storeStatus(), /good/);
});

test('the leases of a deleted node expire, and those of others stay', async (t) => {
  const { as, running } = await startStore(t);
  const leases = [await grant(await as('evil')), await grant(await as('honest'))];
  await call(await as('root'), 'Auth/UserDelete', wire.AuthUserDeleteRequest, { name: nameOf('evil') });
  assert.deepEqual(
    leases.map((id) => running().server.store.leases.keepAlive(id)),
    [0, 3600],
  );
});

test('the keys of a node are deleted in pages, also those that are no text, and no keys of others', async (t) => {
  const running = await startChainfire();
  const client = new Client(running.url);
  const store = openEtcd({ endpoints: [running.url] });
  t.after(async () => {
    client.close();
    await store.close();
    await running.stop();
  });
  const others = [
    keyOf('prod', 'liveness', 'evil2'),
    keyOf('prod', 'node-report', 'evil.a'),
    keyOf('prod', 'node-report', 'evil0'),
  ];
  const binary = [0, 0xff].map((byte) => Buffer.concat([Buffer.from(own('')), Buffer.from([byte])]));
  const keys = [
    ...others,
    ...binary,
    own(''),
    keyOf('prod', 'liveness', 'evil'),
    ...Array.from({ length: 2500 }, (_, at) => own(`${at}`)),
  ];
  await Promise.all(keys.map((key) => put(client, key, 0)));
  const { revision } = running.server.store;
  assert.equal(await deleteNodeKeys(store, 'prod', 'evil', [{ key: 'absent', modRevision: 1 }]), false);
  assert.equal(await deleteNodeKeys(store, 'prod', 'evil', []), true);
  assert.deepEqual(
    (await store.list('')).kvs.map(({ key }) => key),
    others,
  );
  assert.equal(running.server.store.revision - revision, 4, 'the liveness, and three pages');
});
