// Nodes cannot fill the store: the last part of its space is for controllers and operators.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { runHere } from '#cli/testing/run.ts';
import { clusterPrefix, keyOf } from '#model/keys.ts';
import { Client } from './testing/client.ts';
import { type RunningServer, startChainfire } from './testing/subjects.ts';
import type { Draft, Message } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

const refusal = /^Error: 8: etcdserver: mvcc: database space exceeded: the rest is reserved for controllers and operators$/;
const instance = (at: number): Buffer => Buffer.from(keyOf('prod', 'instance', 'web', `web-${at}`));

let server: RunningServer;
let [root, operator, node]: Client[] = [];

const auth = <T>(method: string, type: Message<T>, value: Draft<T>): Promise<wire.Done> =>
  (root as Client).call(`Auth/${method}`, type, wire.Done, value);
const put = (client: Client | undefined, key: Buffer, size = 300_000): Promise<wire.PutResponse> =>
  (client as Client).call('KV/Put', wire.PutRequest, wire.PutResponse, { key, value: Buffer.alloc(size) });

/** Creates a user that may write all keys below a prefix. */
async function addUser(name: string, prefix: string): Promise<void> {
  const perm = { permType: wire.permissionTypes.readwrite, key: Buffer.from(prefix), range_end: Buffer.from(prefix.replace(/\/$/, '0')) };
  await auth('UserAdd', wire.AuthUserAddRequest, { name, password: name });
  await auth('RoleAdd', wire.AuthRoleAddRequest, { name });
  await auth('RoleGrantPermission', wire.AuthRoleGrantPermissionRequest, { name, perm });
  await auth('UserGrantRole', wire.AuthUserGrantRoleRequest, { user: name, role: name });
}

before(async () => {
  server = await startChainfire({ quotaBytes: 8_388_608 });
  [root, operator, node] = Array.from({ length: 3 }, () => new Client(server.url));
  await auth('UserAdd', wire.AuthUserAddRequest, { name: 'root', password: 'root' });
  await auth('UserGrantRole', wire.AuthUserGrantRoleRequest, { user: 'root', role: 'root' });
  await addUser('operator', clusterPrefix('prod'));
  await addUser('node', `${clusterPrefix('prod')}instances/`);
  await auth('AuthEnable', wire.Nothing, {});
  for (const [name, client] of Object.entries({ root, operator, node }) as [string, Client][])
    client.token = (
      await client.call('Auth/Authenticate', wire.AuthenticateRequest, wire.AuthenticateResponse, { name, password: name })
    ).token;
});

after(async () => {
  for (const client of [root, operator, node]) client?.close();
  await server.stop();
});

async function storeStatus(): Promise<string> {
  const { printed, ended } = runHere(['store', 'status'], { env: { PHOTONCLOUD_ENDPOINTS: server.url, HOME: '/nonexistent' } });
  assert.equal(await ended, 0, printed.err);
  return printed.out;
}

test('when nodes have filled their share, they are refused; controllers and operators still write and delete', async () => {
  assert.match(await storeStatus(), /good/);
  const fill = async (): Promise<void> => {
    for (let at = 0; at < 100; at++) await put(node, instance(at));
  };
  await assert.rejects(fill(), refusal);
  await assert.rejects((node as Client).call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 60 }), refusal);
  await put(operator, Buffer.from(keyOf('prod', 'service', 'web')));
  await put(root, Buffer.from('other'));
  assert.match(await storeStatus(), /almost full: it accepts writes of controllers and operators, not of nodes; run store compact/);
  const all = { key: instance(0), range_end: Buffer.from(`${clusterPrefix('prod')}instances0`) };
  const { deleted } = await (operator as Client).call('KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, all);
  assert.ok(deleted > 10);
  const revision = (await put(root, Buffer.from('other'), 1)).header?.revision ?? 0;
  await (root as Client).call('KV/Compact', wire.CompactionRequest, wire.Done, { revision, physical: true });
  await (root as Client).call('Maintenance/Defragment', wire.Nothing, wire.Done, {});
  await put(node, instance(0));
  assert.match(await storeStatus(), /good/);
});
