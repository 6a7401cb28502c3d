import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explain, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import type { Stack } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { textsOf } from '#plan/stacks/deployment-records.ts';
import { historyOf } from '#plan/stacks/testing/history.ts';
import { type Asked, askProblems } from '#plan/explain/testing/ask.ts';

const lines = (cluster: ModelCluster, more?: Asked): string[] =>
  askProblems(cluster, more).map(({ reason, severity, subject }) => `${severity} ${subject} ${reason}`);

function rounds(cluster: ModelCluster, each = (): void => {}): void {
  for (let round = 0; round < 20; round++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    each();
    cluster.runAgents();
    each();
    cluster.pass(1);
  }
}

function running(nodes = 2): ModelCluster {
  const cluster = new ModelCluster();
  for (let at = 1; at <= nodes; at++) cluster.addNode(`node-${at}`);
  cluster.put('service', serviceOf('shop-web', { replicas: 2, stack: 'shop' }));
  rounds(cluster);
  return cluster;
}

test('a first start behind a dependency and a rolling update are no problem at any step', () => {
  const cluster = running();
  cluster.put('service', serviceOf('db'));
  cluster.put('service', serviceOf('shop-web', { replicas: 3, stack: 'shop', after: ['db'], run: { image: 'app:2' } }));
  rounds(cluster, () => assert.deepEqual(lines(cluster), []));
  assert.equal(cluster.status('shop-web')?.rollout?.state, 'complete');
});

test('an instance that waits for its first probe is a problem only after the deadline', () => {
  const cluster = running();
  const [first = assert.fail()] = cluster.instances('shop-web');
  cluster.put('instance', {
    ...first,
    state: 'starting',
    ...reasonFields(reasonOf('probe_failed', { problem: 'refused' })),
  });
  assert.deepEqual(lines(cluster), []);
  cluster.pass(600);
  assert.partialDeepStrictEqual(askProblems(cluster), [
    {
      subject: 'service/shop-web',
      stack: 'shop',
      severity: 'warning',
      reason: 'probe_failed',
      since: first.registered_at,
    },
  ]);
});

test('a service without a ready instance is critical, and a user of another stack sees nothing', () => {
  const cluster = running();
  cluster.put('service', serviceOf('blog-large', { stack: 'blog', placement: { roles: ['gpu'] } }));
  rounds(cluster);
  const own = 'critical service/blog-large slot 0 no_node';
  assert.deepEqual(lines(cluster, { leader: undefined }), ['critical cluster no_leader', own]);
  assert.deepEqual(lines(cluster, { leader: undefined, stacks: ['blog'] }), [own]);
  assert.deepEqual(lines(cluster, { leader: undefined, stacks: ['shop'] }), []);
});

test('a service of a clone without a ready instance is only a warning', () => {
  const cluster = running();
  cluster.put('stack', { stack: 'blog', clone: { of: 'shop' } }, 'blog');
  cluster.put('service', serviceOf('blog-large', { stack: 'blog', placement: { roles: ['gpu'] } }));
  rounds(cluster);
  assert.deepEqual(lines(cluster), ['warning service/blog-large slot 0 no_node']);
});

test('a node without its agent is a problem before and after it counts as failed, and a mass loss is one problem', () => {
  const cluster = running(6);
  cluster.die('node-6');
  assert.deepEqual(lines(cluster), ['critical node/node-6 node_doubt']);
  for (let turn = 0; turn < 4; turn++) rounds(cluster);
  assert.deepEqual(lines(cluster), ['critical node/node-6 node_failed']);
  for (const at of [3, 4, 5]) cluster.die(`node-${at}`);
  rounds(cluster);
  const losses = (more?: Asked): string[] => lines(cluster, more).filter((line) => line.endsWith('mass_loss'));
  assert.deepEqual(
    [losses(), losses({ stacks: ['shop'] })],
    [['critical cluster mass_loss'], ['warning service/shop-web mass_loss']],
  );
});

test('a full disk is critical, and a condition with the wrong details hides nothing', () => {
  const cluster = running();
  const since = timestamp(cluster.nowMs);
  const conditions = [
    { type: 'data_unrecorded', reason: 'x', message: 'x', since },
    { type: 'disk_full', ...explain('no_space', { path: '/' }), since },
  ];
  cluster.put('node', { ...(cluster.node('node-1') ?? assert.fail()), conditions });
  assert.deepEqual(lines(cluster), ['critical node/node-1 disk_full', 'warning node/node-1 data_unrecorded']);
});

test('a failed run is a problem until a later one succeeds', () => {
  const cluster = running();
  cluster.put('service', serviceOf('task', { kind: 'job', ports: {}, protocol: 'tcp' }));
  const run = (id: string, state: 'failed' | 'running' | 'succeeded'): string[] => {
    cluster.pass(5);
    cluster.put(
      'job-run',
      { service: 'task', run_id: id, trigger: 'operator', created_at: timestamp(cluster.nowMs), state },
      'task',
      id,
    );
    return lines(cluster);
  };
  const failed = ['warning service/task run_failed'];
  assert.deepEqual([run('c', 'failed'), run('b', 'running'), run('a', 'succeeded')], [failed, failed, []]);
});

test('an almost full store, a failed backup and a member of the store without its controller are problems', () => {
  const cluster = running();
  const [first, second] = ['node-1', 'node-2'].map((id) => cluster.node(id)?.ip);
  const controller = {
    controller_id: 'c',
    api: [`https://${first}:8443`],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [],
    version: '1',
    backup: { failed: 'copy' as const },
  };
  cluster.put('controller', controller, 'c');
  const access = { isOn: true, isFull: false, version: '3.6.0', peerUrls: [`https://${second}:2380`] };
  assert.deepEqual(lines(cluster, { access }), ['warning cluster backup_failed']);
  assert.deepEqual(
    lines(cluster, {
      access: { ...access, isAlmostFull: true, peerUrls: [...access.peerUrls, `https://${first}:2380`] },
    }),
    ['critical store store_full', 'warning cluster controller_missing', 'warning cluster backup_failed'],
  );
  cluster.die('node-2');
  const both = { ...access, peerUrls: [...access.peerUrls, `https://${first}:2380`] };
  assert.deepEqual(lines(cluster, { access: both }), [
    'critical node/node-2 node_doubt',
    'warning cluster backup_failed',
  ]);
});

test('a host name of the dashboard that no node serves is a problem', () => {
  const cluster = running();
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), dashboard_host: 'cloud.shop.com' });
  assert.match(lines(cluster).join(), /cluster dashboard_unserved$/);
  const node = cluster.node('node-1') ?? assert.fail();
  cluster.put('node', { ...node, roles: ['ingress'] });
  cluster.put(
    'controller',
    {
      controller_id: 'c',
      api: [`https://${node.ip}:7443`],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: [],
      version: '1',
    },
    'c',
  );
  rounds(cluster);
  assert.doesNotMatch(lines(cluster).join(), /dashboard_unserved/);
});

test('members that wait while their image is built are no problem', () => {
  const cluster = running();
  const since = timestamp(cluster.nowMs);
  const waits = { slot: 1, since, ...explain('member_waits', { problem: 'the new revision' }) };
  const blocked = [waits, { since, ...explain('image_building', {}) }];
  cluster.put('service-status', { ...(cluster.status('shop-web') ?? assert.fail()), blocked }, 'shop-web');
  assert.deepEqual(lines(cluster), ['notice service/shop-web image_building']);
});

test('if only max_per_node blocks a slot, the advice is to add a node', () => {
  const cluster = running();
  cluster.put('service', serviceOf('spread', { replicas: 3, placement: { max_per_node: 1 } }));
  rounds(cluster);
  assert.match(askProblems(cluster)[0]?.advice ?? '', /^add a node: /);
});

test('a backup of the cluster that stays on its machine is a notice, if all targets are directories', () => {
  const cluster = running();
  const at = timestamp(cluster.nowMs);
  const controller = {
    controller_id: 'c',
    api: [],
    ca_ids: [],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    version: '0.1.0',
  };
  const found = (backup: object): string[] => {
    cluster.put('controller', { ...controller, backup }, 'c');
    return lines(cluster);
  };
  assert.deepEqual(found({ at }), []);
  cluster.put(
    'backup-target',
    { name: 'near', storage: { type: 'directory', location: '/srv/backups' }, created_at: at },
    'near',
  );
  assert.deepEqual(found({ at }), ['notice cluster backup_not_copied']);
  assert.deepEqual(found({ at, copied: {} }), []);
  assert.deepEqual(found({ at, failed: 'copy' }), ['warning cluster backup_failed']);
  cluster.put(
    'backup-target',
    { name: 'far', storage: { type: 's3', location: 'https://s3.example.com/b' }, created_at: at },
    'far',
  );
  assert.deepEqual(found({ at }), []);
});

test('while a restored cluster is frozen, its silent nodes are no problem', () => {
  const cluster = running();
  const at = timestamp(cluster.nowMs);
  const meta = cluster.tables.meta?.record ?? assert.fail();
  cluster.die('node-1');
  for (const confirmed of [false, true]) {
    cluster.put('cluster', { ...meta, restore: { backup_at: at, restored_at: at, confirmed } });
    assert.equal(lines(cluster).join().includes('node_doubt'), confirmed);
  }
});

test('a member of the store that controllers report as down is one problem', () => {
  const cluster = running();
  for (const id of ['c-1', 'c-2']) {
    const lists = { api: [], ca_ids: [], master_key_ids: [], endpoints: [], node_addresses: [] };
    cluster.put('controller', { controller_id: id, ...lists, version: '2.1.0', down_members: ['10.0.0.2'] }, id);
  }
  assert.deepEqual(lines(cluster), ['warning store store_member_down']);
  assert.match(askProblems(cluster)[0]?.message ?? '', /10\.0\.0\.2/);
});

test('a stack that is not wholly on one deployment has a problem, once that deployment has ended', () => {
  const linesAfter = (fields: Parameters<typeof historyOf>[0], stack: Partial<Stack> = {}): string[] => {
    const cluster = running();
    const [{ status, ...deployment } = assert.fail()] = historyOf({ version: '0'.repeat(16), ...fields });
    cluster.put('stack', { stack: 'shop', deployment: 1, ...stack }, 'shop');
    cluster.put('deployment', deployment, 'shop', '1');
    cluster.put('deployment-status', status ?? assert.fail(), 'shop', '1');
    return lines(cluster);
  };
  const services = textsOf([serviceOf('shop-web')]);
  const dropped = ['shop-web'];

  assert.deepEqual(linesAfter({ status: { state: 'failed', partial: true } }), [
    'critical stack/shop deployment_partial',
  ]);
  assert.deepEqual(linesAfter({ dropped, status: { state: 'superseded' } }), ['warning stack/shop prune_pending']);
  assert.deepEqual(linesAfter({ dropped, status: { state: 'verifying' } }), []);
  assert.deepEqual(linesAfter({ services }, { cancelled: 1 }), ['warning stack/shop deletion_partial']);
  assert.deepEqual(linesAfter({}, { cancelled: 1 }), [], 'a service that no deployment has written is not left over');
});

test('damaged backups are a warning, and critical if no other backup of their slot is left', () => {
  const cluster = running();
  const target = 'nas';
  const repository = 'test-uid00000/shop/shop-web/0';
  const at = timestamp(0);
  const ids = ['00000001', '00000002'];
  const linesWith = (damaged: string[]): string[] => {
    const record = {
      service: 'shop-web',
      slot: '0',
      node_id: 'node-1',
      sources: ['data'],
      repository,
      created_at: at,
      snapshots: ids.map((id) => ({ id, target, at })),
      damaged: damaged.map((id) => ({ id, target, repository })),
    };
    cluster.put('backup', record, 'shop-web', '0');
    return lines(cluster);
  };

  assert.deepEqual(linesWith(ids.slice(1)), ['warning backup/shop-web/0 backups_damaged']);
  assert.deepEqual(linesWith(ids), ['critical backup/shop-web/0 backups_damaged']);
});
