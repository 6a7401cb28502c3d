import { textOf } from '#model/core/advice.ts';

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestamp } from '#model/core/time.ts';
import { adviceAfterLoss } from '#plan/explain/findings/after-loss.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { withBuiltImage } from '#plan/stacks/built-images.ts';
import { dataFactsOf } from '#plan/volumes/adoption.ts';
import { dataPlaces } from './cluster-backups.ts';
import type { NodeState } from './restore.ts';
import { restoreSteps } from './steps.ts';

const image = `sha256:${'a'.repeat(64)}`;
const reached = (...ids: string[]): NodeState[] => ids.map((id) => ({ node_id: id, workloads: [] }));
const commandsOf = ({ tables }: RestoringCluster, states?: NodeState[]): string[] =>
  restoreSteps(tables, states).flatMap(({ commands }) =>
    commands.map((command) => command.replace('photoncloud-ctl ', '')),
  );

/** n0 is lost, with the data of db and web, and the image that it has built for web. */
function restored(confirmed = false): RestoringCluster {
  const cluster = new RestoringCluster([withData('db'), withData('shop-web', {}, ['uploads'])], 2);
  const at = timestamp(cluster.nowMs);
  const meta = cluster.tables.meta?.record ?? assert.fail();
  cluster.put(
    'service',
    withBuiltImage(withData('shop-web', { stack: 'shop' }, ['uploads']), new Map([['app:1', image]])),
  );
  cluster.put(
    'backup',
    { ...(cluster.tables.backups.get('shop-web')?.get('0')?.record ?? assert.fail()), stack: 'shop' },
    'shop-web',
    '0',
  );
  const git = { url: 'https://git.example/shop.git', ref: 'main', request: '0123456789abcdef' };
  cluster.put('stack', { stack: 'shop', source: { git } }, 'shop');
  cluster.put('cluster', { ...meta, restore: { backup_at: at, restored_at: at, node_id: 'n0', confirmed } });
  return cluster;
}

test('on a machine in the place of the lost one, restores come before the confirmation, or after the build of their image', () => {
  assert.deepEqual(commandsOf(restored(), reached('n0', 'n1')), [
    'backup restore db/0 --to n0 --detach',
    'cluster confirm-restore',
    'problems',
    'stack resume shop',
    'backup restore shop-web/0 --to n0',
  ]);
});

test('no restore is advised for a service that runs, and none before problems if a node was not checked', () => {
  for (const [at, id] of ['n0', 'n1'].entries()) {
    const states = reached('n0', 'n1').with(at, {
      node_id: id,
      workloads: [{ service: 'db', instance_id: 'moved', revision: 'r' }],
    });
    assert.doesNotMatch(commandsOf(restored(), states).join(), /restore db/);
  }
  assert.match(commandsOf(restored(), reached('n0')).join(), /^cluster confirm-restore,problems,.*restore db/);
});

test('after the confirmation, a requested restore is not advised again, and the lost node is deleted last', () => {
  const cluster = restored(true);
  assert.equal(cluster.restore(), undefined);
  const rest = ['stack resume shop', 'backup restore shop-web/0 --machine-is-off', 'node delete n0 --force'];
  assert.deepEqual(commandsOf(cluster), ['problems', ...rest]);
});

test('a built image that no node has is to be built again, not pushed or followed by a move', () => {
  const cluster = restored(true);
  const { services, stacks } = cluster.tables;
  const facts = {
    meta: undefined,
    service: services.get('shop-web')?.record ?? assert.fail(),
    stack: stacks.get('shop')?.record,
  };
  const advice = (reason: string): string =>
    textOf(adviceAfterLoss({ ...facts, data: () => dataFactsOf(cluster.tables) }, reason, 'usual'));
  for (const reason of ['image_missing', 'bound', 'no_node']) assert.match(advice(reason), /stack resume shop$/);
  const git = facts.stack?.source?.git ?? assert.fail();
  facts.stack = {
    stack: 'shop',
    source: { git: { ...git, paused: { by: 'anna', at: '2026-12-01T00:00:00Z', cause: 'rollback' } } },
  };
  assert.match(advice('no_node'), /latest commit, .* undoes a rollback: photoncloud-ctl stack resume shop$/);
  cluster.put('node', { ...(cluster.node('n1') ?? assert.fail()), images: [image] });
  assert.equal(advice('bound'), 'usual');
});

test('a move, a restore and a deleted node end a place of data; the report of an identity does not', () => {
  const cluster = restored(true);
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  const put = (node: string, data: string) => () =>
    cluster.put('volume', { ...record, node_id: node, copies: { data } }, 'db', '0');
  const changes = [
    put('n0', 'a'),
    put('n0', 'a.db'),
    put('n0', 'any'),
    put('n1', 'any'),
    () => cluster.delete(cluster.key('node', 'n1')),
  ];
  const kept = changes.map((change) => {
    const before = dataPlaces(cluster.tables);
    change();
    return before.isSubsetOf(dataPlaces(cluster.tables));
  });
  assert.deepEqual(kept, [true, true, false, false, false]);
});
