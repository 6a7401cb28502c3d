import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ReasonFields, reasonFields, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { whyStillOnNode, leftOnNodes } from './drain.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function cluster(): ModelCluster {
  const made = new ModelCluster();
  for (const id of ['a', 'b', 'c']) made.addNode(id);
  made.settle();
  return made;
}

function drain(of: ModelCluster, id: string): void {
  const node = of.tables.nodes.get(id)?.record;
  assert.ok(node);
  of.put('node', { ...node, intent: 'draining', leave_data: true });
}

const conditionOf = (of: ModelCluster, id: string) => of.node(id)?.conditions?.find(({ type }) => type === 'draining');
const left = (of: ModelCluster, id: string): string[] =>
  (leftOnNodes(of.tables, new Set([id])).get(id) ?? []).map(
    (leftover) => `${leftover.service}: ${whyStillOnNode(of.tables, leftover).message}`,
  );

test('a node is not drained while the record of an instance on it is broken, even if partly readable', () => {
  for (const text of ['not JSON {"node_id": "a"', '[]']) {
    const of = cluster();
    of.put('service', serviceOf('web', { replicas: 3 }));
    of.settle();
    const [instance] = of.instances('web').filter(({ node_id }) => node_id === 'a');
    assert.ok(instance);
    of.putText(of.key('instance', 'web', instance.instance_id), text);
    drain(of, 'a');
    of.settle();
    assert.equal(conditionOf(of, 'a')?.reason, 'in_progress');
    assert.deepEqual(left(of, 'a'), ['web: its record is invalid']);
    // Without its assignment, only the text of the broken record shows its node.
    of.delete(of.key('assignment', 'a', 'web', instance.instance_id));
    of.settle();
    assert.deepEqual(left(of, 'a').length, 1);
    assert.equal(conditionOf(of, 'a')?.reason, 'in_progress');
    assert.deepEqual(
      left(of, 'b').length,
      text === '[]'
        ? 1 + of.instances('web').filter((i) => i.node_id === 'b').length
        : of.instances('web').filter((i) => i.node_id === 'b').length,
    );
    of.delete(of.key('instance', 'web', instance.instance_id));
    of.settle();
    assert.equal(conditionOf(of, 'a')?.reason, 'done');
  }
});

test('a broken assignment, with or without its instance, counts as left on the node', () => {
  const of = cluster();
  of.put('service', serviceOf('web', { replicas: 3 }));
  of.settle();
  const [instance] = of.instances('web').filter(({ node_id }) => node_id === 'a');
  assert.ok(instance);
  of.putText(of.key('assignment', 'a', 'web', instance.instance_id), '{}');
  drain(of, 'a');
  of.settle();
  assert.deepEqual(left(of, 'a'), ['web: its assignment is invalid']);
  of.delete(of.key('instance', 'web', instance.instance_id));
  of.settle();
  assert.deepEqual(left(of, 'a'), ['web: its assignment is invalid']);
  assert.equal(conditionOf(of, 'a')?.reason, 'in_progress');
});

test('a drain shows what delays each instance: no room elsewhere, a volume, a dependency, a broken service', () => {
  const of = new ModelCluster();
  of.addNode('a', { labels: { zone: 'x' } });
  of.addNode('b');
  of.settle();
  of.put('service', serviceOf('tied', { placement: { constraints: ['zone==x'] } }));
  of.put(
    'service',
    serviceOf('data', {
      placement: { constraints: ['zone==x'] },
      run: { image: 'app:1', volumes: [{ source: 'd', target: '/d' }] },
    }),
  );
  of.put('service', serviceOf('broken', { placement: { constraints: ['zone==x'] } }));
  of.put('service', serviceOf('db'));
  of.settle();
  of.put('service', serviceOf('waiting', { placement: { constraints: ['zone==x'] }, after: ['db'] }));
  of.settle();
  of.put('service', serviceOf('waiting', { after: ['nothing'] }));
  of.putText(of.key('service', 'broken'), '{}');
  drain(of, 'a');
  of.settle();
  const reported = left(of, 'a').filter((line) => !line.startsWith('db'));
  assert.match(reported[0] ?? '', /^broken: the record of its service is invalid/);
  assert.match(reported[1] ?? '', /^data: .*: the data of data\/0 is there$/);
  assert.match(reported[2] ?? '', /^tied: none of 2 nodes fits: 1 does not take new instances, 1 does not meet /);
  assert.match(reported[3] ?? '', /^waiting: waits for nothing: there is no such service/);
  assert.equal(reported.length, 4);
  assert.deepEqual(conditionOf(of, 'a')?.details, { left: 4 });
});

test('the reason of a draining instance is shown without its code', () => {
  const of = cluster();
  of.put('service', serviceOf('web'));
  of.settle();
  const [instance] = of.instances('web');
  assert.ok(instance);
  const service = 'web';
  const id = instance.instance_id;
  const messageOf = (reason: ReasonFields): string =>
    whyStillOnNode(of.tables, {
      service,
      instance: id,
      record: { ...instance, desired: 'draining', state: 'draining', ...reason },
    }).message;
  const open = reasonOf('draining');
  assert.equal(messageOf(reasonFields(open)), `it is draining: ${sentenceOf(open)}`);
  assert.equal(messageOf({ reason: 'invented_later: odd', reason_code: 'invented_later' }), 'it is draining: odd');
  assert.equal(messageOf({ reason: 'without a code' }), 'it is draining: without a code');
  assert.equal(messageOf({}), 'it is draining');
});

test('a drain starts replacements first, and max_unavailable holds after every action', () => {
  for (const unavailable of [0, 1]) {
    const of = cluster();
    of.put('service', serviceOf('web', { replicas: 4, update: { max_unavailable: unavailable } }));
    of.settle();
    drain(of, 'a');
    of.settle(80, () => {
      const ready = of
        .instances('web')
        .filter((instance) => instance.state === 'ready' && instance.desired === 'running').length;
      assert.ok(ready >= 4 - unavailable, `${ready} ready`);
    });
    assert.deepEqual(left(of, 'a'), []);
    assert.equal(conditionOf(of, 'a')?.reason, 'done');
    assert.equal(of.status('web')?.ready, 4);
  }
});

test('a cordoned node keeps its instances, and gets new ones only after uncordon', () => {
  const of = cluster();
  of.put('service', serviceOf('web', { replicas: 3 }));
  of.settle();
  const before = of.instances('web').filter(({ node_id }) => node_id === 'a');
  const node = of.tables.nodes.get('a')?.record;
  assert.ok(node);
  of.put('node', { ...node, intent: 'cordoned' });
  of.put('service', serviceOf('web', { replicas: 6 }));
  of.settle();
  assert.deepEqual(
    of.instances('web').filter(({ node_id }) => node_id === 'a'),
    before,
  );
  assert.equal(of.node('a')?.state, 'active');
  of.put('node', node);
  of.put('service', serviceOf('web', { replicas: 9 }));
  of.settle();
  assert.ok(of.instances('web').filter(({ node_id }) => node_id === 'a').length > before.length);
});

test('a stop-first service is stopped for a drain only if another node can run it', () => {
  const of = cluster();
  of.put('service', serviceOf('web', { replicas: 2, update: { max_surge: 0, max_unavailable: 1 } }));
  of.settle();
  const before = of.instances('web');
  for (const id of ['a', 'b', 'c']) drain(of, id);
  of.settle();
  assert.deepEqual(of.instances('web'), before, 'there is nowhere to go');
  assert.match(of.status('web')?.blocked[0]?.message ?? '', /none of 3 nodes fits/);
  of.addNode('d');
  of.settle();
  assert.deepEqual(
    of.instances('web').map(({ node_id }) => node_id),
    ['d', 'd'],
  );
});

test('a local volume delays a drain until it is deleted; then the next instance starts elsewhere', () => {
  const of = cluster();
  of.put('service', serviceOf('db', { run: { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] } }));
  of.settle();
  const [instance] = of.instances('db');
  assert.ok(instance);
  drain(of, instance.node_id);
  of.settle();
  assert.equal(conditionOf(of, instance.node_id)?.reason, 'in_progress');
  of.delete(of.key('instance', 'db', instance.instance_id));
  of.settle();
  assert.deepEqual(of.instances('db'), [], 'the deletion of an instance record keeps the data');
  assert.equal(conditionOf(of, instance.node_id)?.message, 'nothing runs on it; it still has the data of db/0');
  of.delete(of.key('volume', 'db', '0'));
  of.settle();
  const [next, ...more] = of.instances('db');
  assert.ok(next && more.length === 0 && next.node_id !== instance.node_id);
  assert.equal(conditionOf(of, instance.node_id)?.reason, 'done');
});

test('a draining instance with a broken assignment does not take the place of its successor', () => {
  const of = cluster();
  of.put('service', serviceOf('web', { replicas: 1 }));
  of.settle();
  const [old = assert.fail()] = of.instances('web');
  of.asleep.add(old.node_id);
  drain(of, old.node_id);
  of.settle();
  const states = () => of.instances('web').map(({ desired, state }) => `${desired} ${state}`);
  assert.deepEqual(states().sort(), ['draining ready', 'running ready']);
  of.putText(of.key('assignment', old.node_id, 'web', old.instance_id), '{}');
  // The budget protects only a ready successor.
  const successor = of.instances('web').find(({ desired }) => desired === 'running') ?? assert.fail();
  of.put('instance', { ...successor, state: 'unhealthy', reason: 'probe_failed: refused' });
  for (const action of of.plan().actions) of.apply(action);
  assert.deepEqual(states().sort(), ['draining ready', 'running unhealthy']);
});
