// Who may add and delete the devices of the WireGuard mesh, and when they end with their owner.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, describe, test } from 'node:test';
import { accountPaths } from '#api/user-protocol.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Peer } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AddedDevice, EndedDevices } from '#ops/network/devices.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { getRecord, getRecords } from '#store/read.ts';
import { startTestApi, type TestApi, type TestRequest } from './testing/api.ts';
import { audited, halvesOf, invite, post } from './testing/logins.ts';

describe('devices', () => {
  let api: TestApi;
  let root: TestRequest;
  const newKey = (): string => randomBytes(32).toString('base64');

  before(async () => {
    api = await startTestApi();
    root = { headers: await api.token([{ role: 'admin' }], 'root@host') };
    const meta = { cluster_id: 'demo', environment: 'dev', created_at: '2026-12-01T00:00:00Z', network: 'wireguard' };
    await api.put(keyOf('demo', 'cluster'), meta);
    const node = { address: '10.212.0.1', type: 'node', name: 'one', public_key: newKey(), endpoint: '203.0.113.7' };
    await api.put(keyOf('demo', 'peer', node.address), node);
    const lists = { master_key_ids: [], endpoints: [], node_addresses: [], ca_ids: [] };
    const controller = { controller_id: 'c', api: ['https://10.212.0.1:8443'], version: '1', ...lists };
    await api.put(keyOf('demo', 'controller', 'c'), controller);
  });
  after(() => api.close());

  async function addUser(name: string, role: RoleBinding): Promise<TestRequest> {
    const { headers } = await invite(api, root, { name, roles: [role] });
    const login = { password: 'correct horse battery', device: 'the secret of a browser' };
    return { headers: halvesOf(await post(api, accountPaths.password, login, { headers })) };
  }
  async function must<R>(operation: string, input: object, caller = root): Promise<R> {
    const { body, status } = await api.call(operation, input, caller);
    assert.equal(status, 200, JSON.stringify(body));
    return body as R;
  }
  const statusOf = async (operation: string, input: object, caller = root) =>
    (await api.call(operation, input, caller)).status;
  const pair = (name: string, user?: string, caller = root): Promise<AddedDevice> =>
    must('addDevice', { name, user, publicKey: newKey() }, caller);
  const stored = async (name: string): Promise<Peer | undefined> =>
    (await getRecords(api, 'peer')).find((peer) => peer.name === name);

  test('only an operator of the cluster adds a device, by default as its own', async () => {
    const lesser: RoleBinding[] = [{ role: 'viewer' }, { role: 'deployer' }, { role: 'admin', stack: 'shop' }];
    for (const role of lesser) {
      const caller = await addUser(`lesser-${role.role}`, role);
      assert.equal(await statusOf('addDevice', { name: 'mine', publicKey: newKey() }, caller), 403);
    }
    assert.equal((await pair('olga-phone', undefined, await addUser('olga', { role: 'operator' }))).owner, 'olga');
    assert.equal((await pair('printer')).owner, undefined);
    assert.equal(await statusOf('addDevice', { name: 'lost', user: 'unknown', publicKey: newKey() }), 400);
  });

  test('a user deletes their own device, and neither changes it nor touches that of another', async () => {
    const anna = await addUser('anna', { role: 'deployer', stack: 'shop' });
    const ben = await addUser('ben', { role: 'viewer' });
    await pair('anna-phone', 'anna');
    await pair('ben-phone', 'ben');

    const seen = await must<{ record: Peer }[]>('listRecords', { kind: 'peer' }, anna);
    assert.deepEqual(
      seen.map(({ record }) => record.name),
      ['anna-phone'],
    );
    const text = JSON.stringify({ kind: 'Peer', ...seen[0]?.record, type: 'node' });
    await api.call('applyDocuments', { sources: [{ file: 'peer.json', text }] }, anna);
    assert.equal((await stored('anna-phone'))?.type, 'device');

    assert.equal(await statusOf('deleteDevice', { name: 'ben-phone' }, anna), 404);
    for (const name of ['anna-phone', 'printer']) assert.equal(await statusOf('deleteDevice', { name }, ben), 403);
    await must('deleteDevice', { name: 'anna-phone' }, anna);
    await must('deleteDevice', { name: 'ben-phone' }, ben);
    assert.deepEqual([await stored('anna-phone'), await stored('ben-phone')], [undefined, undefined]);
  });

  test('disabling or resetting a user deletes their devices, and no others', async () => {
    await addUser('carl', { role: 'viewer' });
    for (const [operation, input] of Object.entries({ inviteUser: { reset: true }, disableUser: {} })) {
      const { address } = await pair('carl-phone', 'carl');
      const ended = await must<EndedDevices>(operation, { name: 'carl', ...input });
      assert.deepEqual(ended.ended_devices, ['carl-phone']);
      assert.deepEqual(ended.revocation, { keys: [keyOf('demo', 'peer', address)], nodes: ['one'] });
      assert.equal(await stored('carl-phone'), undefined);
    }
    await audited(api, { action: 'device_deleted', reason: 'carl-phone: the login of carl has ended' });
    assert.equal(await statusOf('addDevice', { name: 'carl-phone', user: 'carl', publicKey: newKey() }), 400);
    assert.ok((await stored('olga-phone')) && (await stored('printer')));
  });

  test('the controller deletes a device whose owner was ended in the store, even if it is written again', async () => {
    await addUser('dora', { role: 'viewer' });
    const isGone = (): Promise<unknown> => waitFor('the deletion', async () => !(await stored('dora-phone')));
    const [userKey, user] = [keyOf('demo', 'user', 'dora'), await getRecord(api, 'user', 'dora')];
    await pair('dora-phone', 'dora');
    const device = (await stored('dora-phone')) ?? assert.fail();

    await api.put(userKey, { ...user, disabled: true });
    await isGone();

    await api.store.transact([], [{ type: 'delete', key: userKey }]);
    await api.put(keyOf('demo', 'peer', device.address), device);
    await isGone();

    await addUser('dora', { role: 'viewer' });
    await api.put(keyOf('demo', 'peer', device.address), device);
    await isGone();
    assert.ok((await stored('olga-phone')) && (await stored('printer')));
  });

  test('a typo in the record of a user deletes no device', async () => {
    for (const name of ['emil', 'fred']) await addUser(name, { role: 'viewer' });
    await pair('emil-phone', 'emil');
    await pair('fred-phone', 'fred');

    await api.put(keyOf('demo', 'user', 'emil'), { ...(await getRecord(api, 'user', 'emil')), roles: 'viewer' });
    await must('disableUser', { name: 'fred' });

    assert.equal(await stored('fred-phone'), undefined);
    assert.ok(await stored('emil-phone'));
  });
});
