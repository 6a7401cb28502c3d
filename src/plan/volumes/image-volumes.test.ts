// The volumes of an image bind a slot only after its node has reported data in them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { InstanceReport, ServiceInstance } from '#model/core/generated.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { volumeRows } from '#plan/explain/usage/volume-rows.ts';

const run = { image: 'db:1', image_volumes: 'shop_db' };
const db = serviceOf('db', { run });
const volume = volumeAt('shop_db', '/data');
const written = { has_image_volumes: true, written_volumes: [volume] };

function report(
  cluster: ModelCluster,
  { instance_id: id, node_id: node }: ServiceInstance,
  fields: Partial<InstanceReport>,
): void {
  const now = timestamp(cluster.nowMs);
  cluster.put(
    'instance-report',
    { state: 'ready', container_id: 'abcdef123456', reported_at: now, ...fields },
    node,
    'db',
    id,
  );
  cluster.put('node-report', { last_heartbeat: now }, node);
  cluster.copyReports();
}

/** A cluster whose only instance has reported these fields. */
function running(fields: Partial<InstanceReport>) {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id);
  cluster.put('service', db);
  cluster.settle();
  const first = cluster.instances('db')[0] ?? assert.fail();
  report(cluster, first, fields);
  const drain = (): void =>
    cluster.put('node', { ...(cluster.node(first.node_id) ?? assert.fail()), intent: 'draining', leave_data: true });
  const isHome = (): boolean[] => {
    cluster.settle();
    return cluster.instances('db').map(({ node_id: node }) => node === first.node_id);
  };
  return { cluster, drain, first, isHome };
}

test('a slot leaves a draining or failed node, unless a volume of its own image has data', () => {
  const foreign = { has_image_volumes: true, written_volumes: ['other', `${volume}.slot-1`] };
  for (const fields of [{ has_image_volumes: true }, foreign, written]) {
    const drained = running(fields);
    drained.drain();
    const failed = running(fields);
    failed.cluster.die(failed.first.node_id);
    failed.cluster.pass(3600);
    assert.deepEqual([drained.isHome(), failed.isHome().includes(false)], [[fields === written], fields !== written]);
  }
});

test('an update stops the instance first only if its image has volumes', () => {
  for (const fields of [{}, { has_image_volumes: true }]) {
    const { cluster } = running(fields);
    cluster.put('service', { ...db, run: { ...run, image: 'db:2' } });
    let most = 0;
    cluster.settle(
      200,
      () => (most = Math.max(most, cluster.instances('db').filter(({ state }) => state !== 'gone').length)),
    );
    assert.deepEqual(
      [most, cluster.assignments('db').map((assignment) => assignment.run?.image)],
      ['has_image_volumes' in fields ? 1 : 2, ['db:2']],
    );
  }
});

test("data in an instance's last report brings its successor back to the draining node", () => {
  const { cluster, drain, first, isHome } = running({ has_image_volumes: true });
  cluster.asleep.add(first.node_id);
  drain();
  assert.deepEqual(isHome(), [true]);
  report(cluster, first, { ...written, state: 'gone' });
  cluster.asleep.clear();
  assert.deepEqual([isHome(), cluster.instances('db')[0]?.state], [[true], 'ready']);
  assert.equal(cluster.status('db')?.blocked?.[0]?.reason, 'bound');
});

test('a node does not undo a release', () => {
  const { cluster, drain, first, isHome } = running(written);
  cluster.delete(cluster.key('volume', 'db', '0'));
  report(cluster, first, { written_volumes: [volumeAt('shop_db', '/other')] });
  drain();
  assert.deepEqual(isHome(), [false]);
});

test('an unwritten volume belongs to its service only on the node of its instance', () => {
  const { cluster, first } = running({ has_image_volumes: true });
  const rows = volumeRows(
    cluster.tables,
    new Map(['a', 'b'].map((node) => [node, [{ source: volume, is_own: true }]])),
  );
  assert.deepEqual(
    rows.map(({ in_use: isUsed, services }) => [isUsed, services]),
    ['a', 'b'].map((node) => (node === first.node_id ? [true, ['db']] : [false, []])),
  );
});
