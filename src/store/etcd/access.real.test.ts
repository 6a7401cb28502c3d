// Permissions in a real etcd whose users log in with client certificates.
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import type { Store } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { clientsOf, type NodeClient, type StoreClient } from '#plan/access/access-roles.ts';
import { StoreAccess } from './access.ts';
import { openEtcd } from './client.ts';

describe('permissions in etcd', () => {
  const certificates = new StoreCertificates('demo');
  const open: { close(): unknown }[] = [];
  let etcd: RunningEtcd;
  let access: StoreAccess;
  const storeOf = (name: string, client: StoreClient): Store => {
    const store = openEtcd({ endpoints: etcd.endpoints, ...certificates.write(name, client) });
    open.push(store);
    return store;
  };
  before(async () => {
    etcd = await startEtcd({ tls: certificates.tls() });
    access = new StoreAccess('demo', {
      endpoints: etcd.endpoints,
      ...certificates.write('controller', { kind: 'controller' }),
    });
  });
  after(async () => {
    for (const client of [access, ...open]) await client.close();
    await etcd.stop();
    certificates.close();
  });

  const put = (store: Store, key: string) => store.transact([], [{ type: 'put', key, value: '{}' }]);
  const denied = (call: Promise<unknown>) =>
    assert.rejects(call, (error) => error instanceof PhotonError && error.code === 'store_denied');
  const node = (name: string): NodeClient => ({ kind: 'node', name });
  const all = clientsOf([node('a'), node('b')]);

  test('existing steps are not repeated, manual changes are fixed, and foreign users keep their permissions', async () => {
    await etcd.etcdctl('user', 'add', 'friend', '--no-password');
    await etcd.etcdctl('role', 'add', 'photoncloud/demo-2/node/a');
    assert.equal(await access.isOn(), false);
    const steps = await access.plan(all);
    assert.ok(steps.length > 20);
    // Interrupted in the middle, then repeated by two callers.
    await access.apply(steps.slice(0, 9));
    await Promise.all([access.plan(all), access.plan(all)].map(async (rest) => access.apply(await rest)));
    assert.deepEqual(await access.plan(all), []);
    await access.turnOn();
    assert.equal(await access.isOn(), true);
    assert.deepEqual(await access.plan(all), []);

    const root = certificates.write('root', { kind: 'controller' });
    const byHand = (...args: string[]) => etcd.etcdctl(...args, '--cert', root.certFile, '--key', root.keyFile);
    const role = 'photoncloud/demo/node';
    await byHand('role', 'grant-permission', role, 'readwrite', 'z', 'zz');
    await byHand(
      'role',
      'grant-permission',
      role,
      'readwrite',
      '--prefix=true',
      'photoncloud/clusters/demo/instances/',
    );
    await byHand('user', 'delete', 'mesh@demo');
    const mending = await access.plan(all);
    assert.deepEqual(mending, [
      { step: 'grant_right', role, prefix: 'photoncloud/clusters/demo/instances/', write: false },
      { step: 'revoke_right', role, prefix: 'z to zz' },
      { step: 'add_user', user: 'mesh@demo' },
      { step: 'grant_role', user: 'mesh@demo', role: 'photoncloud/demo/mesh' },
    ]);
    await access.apply(mending);
    assert.deepEqual(await access.plan(all), []);
    assert.match(await byHand('user', 'list'), /^friend$/m);
    assert.match(await byHand('role', 'list'), /^photoncloud\/demo-2\/node\/a$/m);
  });

  test('each client can access its own keys only', async () => {
    const a = storeOf('a', node('a'));
    const mesh = storeOf('mesh', { kind: 'mesh' });
    const operator = storeOf('operator', { kind: 'operator' });
    const policy = keyOf('demo', 'policy', 'p');
    await put(operator, policy);
    await put(a, keyOf('demo', 'node-report', 'a'));
    await put(a, keyOf('demo', 'instance-report', 'a', 'web', 'web-1'));
    assert.equal((await mesh.get(policy)).kv?.value, '{}');
    await denied(put(a, keyOf('demo', 'node', 'a')));
    await denied(put(a, keyOf('demo', 'instance', 'web', 'web-1')));
    await denied(put(a, keyOf('demo', 'node-report', 'b')));
    await denied(put(a, policy));
    await denied(a.list(`photoncloud/clusters/demo/assignments/b/`));
    await denied(put(mesh, keyOf('demo', 'instance', 'web', 'web-1')));
    await denied(mesh.get(keyOf('demo', 'assignment', 'a', 'web', 'web-1')));
    await denied(operator.get('photoncloud/clusters/demo-2/meta'));
    await denied(storeOf('stranger', node('stranger')).get(keyOf('demo', 'cluster')));
  });

  test('a joined node gets access, and a deleted one loses it', async () => {
    const late = storeOf('late', node('late'));
    const own = keyOf('demo', 'node-report', 'late');
    await denied(late.get(own));
    await access.grant(node('late'));
    await put(late, own);
    await access.revoke(node('late'));
    await denied(late.get(own));
    // The plan for all clients removes what the deletion left.
    await access.grant(node('late'));
    assert.deepEqual(await access.plan(all), [
      { step: 'delete_user', user: 'node-late@demo' },
      { step: 'delete_role', role: 'photoncloud/demo/node/late' },
    ]);
  });
});
