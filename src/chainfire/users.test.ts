// Permissions are enforced for each key, also in nested transactions, and for open watches.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openEtcd } from '#store/etcd/client.ts';
import { codes } from '#chainfire/data/errors.ts';
import { Client, RefusedCall } from './testing/client.ts';
import { type RunningServer, startChainfire } from './testing/subjects.ts';
import type { Draft, Message } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

const bytes = (text: string): Buffer => Buffer.from(text);
const denied = (thrown: unknown): boolean =>
  thrown instanceof RefusedCall &&
  thrown.status.code === codes.permissionDenied &&
  thrown.status.message === 'etcdserver: permission denied';
const refused =
  (message: string) =>
  (thrown: unknown): boolean =>
    thrown instanceof RefusedCall && thrown.status.message === `etcdserver: ${message}`;

let server: RunningServer;
let root: Client;
let reader: Client;

const auth = <T>(client: Client, method: string, type: Message<T>, value: Draft<T>): Promise<wire.Done> =>
  client.call(`Auth/${method}`, type, wire.Done, value);
const txn = (client: Client, request: Draft<wire.TxnRequest>): Promise<wire.TxnResponse> =>
  client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, request);

async function tokenOf(client: Client, name: string, password: string): Promise<string> {
  return (
    await client.call('Auth/Authenticate', wire.AuthenticateRequest, wire.AuthenticateResponse, { name, password })
  ).token;
}

before(async () => {
  server = await startChainfire();
  root = new Client(server.url);
  reader = new Client(server.url);
  await assert.rejects(auth(root, 'AuthEnable', wire.Nothing, {}), refused('root user does not exist'));
  await assert.rejects(tokenOf(root, 'root', 'secret'), refused('authentication is not enabled'));
  await auth(root, 'UserAdd', wire.AuthUserAddRequest, { name: 'root', password: 'secret' });
  await assert.rejects(auth(root, 'AuthEnable', wire.Nothing, {}), refused('root user does not have root role'));
  await auth(root, 'UserGrantRole', wire.AuthUserGrantRoleRequest, { user: 'root', role: 'root' });
  await auth(root, 'UserAdd', wire.AuthUserAddRequest, { name: 'ann', password: 'ann' });
  await auth(root, 'RoleAdd', wire.AuthRoleAddRequest, { name: 'own' });
  const own = { permType: wire.permissionTypes.readwrite, key: bytes('own/'), range_end: bytes('own0') };
  await auth(root, 'RoleGrantPermission', wire.AuthRoleGrantPermissionRequest, { name: 'own', perm: own });
  const read = { permType: wire.permissionTypes.read, key: bytes('shared/'), range_end: bytes('shared0') };
  await auth(root, 'RoleGrantPermission', wire.AuthRoleGrantPermissionRequest, { name: 'own', perm: read });
  await auth(root, 'UserGrantRole', wire.AuthUserGrantRoleRequest, { user: 'ann', role: 'own' });
  await auth(root, 'AuthEnable', wire.Nothing, {});
  root.token = await tokenOf(root, 'root', 'secret');
  reader.token = await tokenOf(reader, 'ann', 'ann');
});

after(async () => {
  root.close();
  reader.close();
  await server.stop();
});

test('a client without a token, or with an invalid one, can do nothing', async () => {
  const nobody = new Client(server.url);
  try {
    const empty = refused('user name is empty');
    await assert.rejects(txn(nobody, {}), empty);
    await assert.rejects(
      nobody.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 60 }),
      empty,
    );
    await assert.rejects(nobody.call('Lease/LeaseLeases', wire.Nothing, wire.LeaseLeasesResponse, {}), empty);
    await assert.rejects(
      nobody.call('Lease/LeaseTimeToLive', wire.LeaseTimeToLiveRequest, wire.LeaseTimeToLiveResponse, { ID: 1n }),
      empty,
    );
    await assert.rejects(
      nobody.call('Lease/LeaseKeepAlive', wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse, { ID: 1n }),
      empty,
    );
    await assert.rejects(
      tokenOf(nobody, 'ann', 'wrong'),
      refused('authentication failed, invalid user ID or password'),
    );
    nobody.token = 'made up';
    await assert.rejects(txn(nobody, {}), refused('invalid auth token'));
  } finally {
    nobody.close();
  }
});

test('a login without a name is refused without a check of its password, and so waits for no other login', async () => {
  const answered: string[] = [];
  const logIn = async (name: string): Promise<void> => {
    await assert.rejects(tokenOf(root, name, 'wrong'), refused('authentication failed, invalid user ID or password'));
    answered.push(name);
  };
  await Promise.all(['ann', 'unknown', 'root', ''].map(logIn));
  assert.equal(answered.at(-1), 'root');
});

test('a permission applies to its range, and to each operation in nested transactions', async () => {
  const put = (key: string): Draft<wire.RequestOp> => ({ request_put: { key: bytes(key) } });
  const inner = (op: Draft<wire.RequestOp>, depth: number): Draft<wire.RequestOp> =>
    depth === 0 ? op : { request_txn: { failure: [inner(op, depth - 1)] } };
  assert.ok((await txn(reader, { success: [put('own/a'), { request_range: { key: bytes('shared/a') } }] })).succeeded);
  await assert.rejects(txn(reader, { success: [put('shared/a')] }), denied);
  await assert.rejects(txn(reader, { failure: [put('other')] }), denied);
  await assert.rejects(txn(reader, { success: [inner(put('other'), 1)] }), denied);
  await assert.rejects(txn(reader, { success: [inner(put('other'), 20)] }), denied);
  await assert.rejects(
    txn(reader, { success: [inner({ request_range: { key: bytes('own/'), range_end: bytes('own1') } }, 3)] }),
    denied,
  );
  await assert.rejects(txn(reader, { compare: [{ key: bytes('other') }] }), denied);
  await assert.rejects(auth(reader, 'UserAdd', wire.AuthUserAddRequest, { name: 'eve', password: 'x' }), denied);
});

test('a client that may not delete a key may neither revoke its lease nor keep it alive', async () => {
  const { ID } = await root.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 60 });
  await root.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: bytes('other'), lease: ID });
  await assert.rejects(reader.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID }), denied);
  const keeping = reader.open('Lease/LeaseKeepAlive', wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse);
  keeping.send({ ID });
  await assert.rejects(keeping.next(), denied);
  const names = { ID, keys: true };
  await assert.rejects(
    reader.call('Lease/LeaseTimeToLive', wire.LeaseTimeToLiveRequest, wire.LeaseTimeToLiveResponse, names),
    denied,
  );
  await assert.rejects(
    reader.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: bytes('own/a'), lease: ID }),
    denied,
  );
});

test('only a client that may write a whole cluster can list leases', async () => {
  const list = (client: Client) => client.call('Lease/LeaseLeases', wire.Nothing, wire.LeaseLeasesResponse, {});
  assert.ok((await list(root)).leases.length > 0);
  await assert.rejects(list(reader), denied);
});

test('an open watch is canceled when its permission is revoked', async () => {
  const watch = reader.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  const shared = { key: bytes('shared/'), range_end: bytes('shared0') };
  watch.send({ create_request: { key: bytes('other') } });
  const refusal = await watch.next();
  assert.deepEqual([refusal.canceled, refusal.cancel_reason.includes('permission denied')], [true, true]);
  watch.send({ create_request: shared });
  assert.equal((await watch.next()).canceled, false);
  await root.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: bytes('shared/a') });
  assert.equal((await watch.next()).events.length, 1);
  await auth(root, 'RoleRevokePermission', wire.AuthRoleRevokePermissionRequest, { role: 'own', ...shared });
  assert.equal((await watch.next()).canceled, true);
  await assert.rejects(txn(reader, { success: [{ request_range: { key: bytes('shared/a') } }] }), denied);
  watch.end();
});

test('a watch continues when its token expires, and is canceled when its user is deleted', async (t) => {
  const watch = reader.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  watch.send({ create_request: { key: bytes('own/a') } });
  assert.equal((await watch.next()).canceled, false);
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 3_600_000);
  await assert.rejects(txn(reader, {}), refused('invalid auth token'));
  root.token = await tokenOf(root, 'root', 'secret');
  await auth(root, 'UserAdd', wire.AuthUserAddRequest, { name: 'ben', options: { no_password: true } });
  await auth(root, 'UserChangePassword', wire.AuthUserChangePasswordRequest, { name: 'ben', password: 'ben' });
  await assert.rejects(tokenOf(root, 'ben', 'ben'), refused('authentication failed, invalid user ID or password'));
  await root.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: bytes('own/a') });
  assert.equal((await watch.next()).events.length, 1);
  reader.token = await tokenOf(reader, 'ann', 'ann');
  watch.end();
  t.mock.restoreAll();
  root.token = await tokenOf(root, 'root', 'secret');
  reader.token = await tokenOf(reader, 'ann', 'ann');
});

test('a program keeps its lease alive after its token has expired', async () => {
  const store = openEtcd({ endpoints: [server.url], username: 'ann', password: 'ann' });
  try {
    const lease = await store.leaseGrant(60);
    // Changing to the same password also ends the tokens.
    await auth(root, 'UserChangePassword', wire.AuthUserChangePasswordRequest, { name: 'ann', password: 'ann' });
    assert.equal(await store.leaseKeepAlive(lease), 60);
  } finally {
    await store.close();
  }
  reader.token = await tokenOf(reader, 'ann', 'ann');
});

test('a token ends when its user is deleted or the password changes', async () => {
  await auth(root, 'UserChangePassword', wire.AuthUserChangePasswordRequest, { name: 'ann', password: 'new' });
  await assert.rejects(txn(reader, {}), refused('invalid auth token'));
  reader.token = await tokenOf(reader, 'ann', 'new');
  await txn(reader, {});
  await auth(root, 'UserDelete', wire.AuthUserDeleteRequest, { name: 'ann' });
  await assert.rejects(txn(reader, {}), refused('invalid auth token'));
});
