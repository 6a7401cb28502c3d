import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Move, Service } from '#model/core/generated.ts';
import { frequentCluster, shopService, type StackCluster } from '#plan/backups/testing/stack-cluster.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { dataLossesOf } from '#plan/explain/doctor/data-loss.ts';
import { singlePointsOf } from '#plan/explain/doctor/single-points.ts';
import { explainMove, movesOf } from '#plan/volumes/move-record.ts';

const recovering = { recover: { max_age_s: 300 }, disconnect: { stop_after_s: 30 } };

/** Creates the stack with its database on n0, and its files on `filesOn`. Its backups are at a remote target. */
function shop({ filesOn = 'n0', web = recovering }: { filesOn?: string; web?: Partial<Service> } = {}): StackCluster {
  const cluster = frequentCluster([shopService('db', recovering)]);
  if (filesOn !== 'n0') cluster.addNode(filesOn, { api_port: 9102 });
  const first = cluster.node('n0') ?? assert.fail();
  if (filesOn !== 'n0') cluster.put('node', { ...first, intent: 'cordoned' });
  cluster.put('service', shopService('web', web));
  cluster.settle();
  cluster.put('node', first);
  for (const id of ['n8', 'n9']) cluster.addNode(id, { api_port: 9102 });
  for (let minute = 0; minute < 2; minute++) cluster.wait(60);
  return cluster;
}

function lose(cluster: StackCluster, node = 'n0'): void {
  cluster.die(node);
  cluster.silentForMs.set(node, 20_000);
  for (let turn = 0; turn < 4; turn++) cluster.wait(30);
}

const moves = (cluster: StackCluster): Move[] => movesOf(cluster.tables).map(({ record }) => record);
const blocked = (cluster: StackCluster): string => cluster.status('shop-db')?.blocked[0]?.message ?? '';
const restoredOf = (cluster: StackCluster) =>
  moves(cluster)
    .flatMap(({ phase, restore }) => (restore?.parts ?? []).map(({ service, snapshot }) => [service, snapshot, phase]))
    .sort((a, b) => a.join().localeCompare(b.join()));

for (const filesOn of ['n0', 'n1'])
  test(`with its files on ${filesOn}, a stack is restored from its newest whole backup, and not from a newer part`, () => {
    const cluster = shop({ filesOn });
    const expected = cluster.newest().parts.map(({ service, snapshot }) => [service, snapshot?.id, 'done']);
    cluster.ends = ({ app, task }) => (task === 'backup' && app?.service === 'shop-db' ? undefined : 'done');
    cluster.wait(60);
    assert.notEqual(cluster.snapshotsOf('shop-web')[0]?.id, expected[1]?.[1]);

    lose(cluster);
    assert.deepEqual(restoredOf(cluster), expected);
    const [db, web] = ['shop-db', 'shop-web'].map((name) =>
      cluster.assignments(name).find(({ desired }) => desired === 'running'),
    );
    assert.ok(db && db.node_id !== 'n0');
    assert.ok(web && web.node_id !== 'n0');
    assert.equal(moves(cluster)[0]?.restore?.mismatch, undefined);

    cluster.ends = () => 'done';
    const restoredAt = cluster.nowMs;
    for (let minute = 0; minute < 4; minute++) cluster.wait(60);
    assert.ok(cluster.newest().isComplete && Date.parse(cluster.newest().at) > restoredAt);
  });

/** Gives each instance a fence of 70 s, and cuts the power of n0. Its machine is then found to be silent. */
function prepared(): StackCluster {
  const cluster = shop({ filesOn: 'n1' });
  for (const { record } of entriesOf(cluster.tables.instances))
    cluster.put('instance', { ...record, fence_s: 70 }, record.service, record.instance_id);
  cluster.die('n0');
  cluster.wait(5);
  assert.deepEqual(moves(cluster), []);
  cluster.silentForMs.set('n0', 10_000);
  cluster.wait(1);
  assert.equal(cluster.node('n0')?.state, 'active');
  return cluster;
}

const runningOn = (cluster: StackCluster): string[] =>
  ['shop-db', 'shop-web']
    .flatMap((name) => cluster.assignments(name))
    .flatMap(({ desired, node_id: node }) => (desired === 'running' ? node : []));

test('the backups are read while the fence runs out, and nothing stops or switches before it has passed', () => {
  const cluster = prepared();
  assert.deepEqual(
    cluster.orders().flatMap(({ status, step, task }) => (task === 'restore' ? [[step, status?.state]] : [])),
    [
      ['prepare', 'done'],
      ['prepare', 'done'],
    ],
  );

  const absentMs = (): number => cluster.snapshot().monotonicMs - (cluster.absentSinceMs.get('n0') ?? assert.fail());
  while (absentMs() < 72_000) cluster.wait(1);
  assert.deepEqual(
    [moves(cluster).map(({ phase }) => phase), runningOn(cluster)],
    [Array(2).fill('copying'), ['n0', 'n1']],
  );
  const lost = moves(cluster).find(({ from }) => from === 'n0') ?? assert.fail();
  assert.match(explainMove(cluster.tables, lost).message, /waits until the lost machine must have stopped/);

  cluster.wait(4);
  assert.deepEqual(
    [moves(cluster).map(({ phase }) => phase), runningOn(cluster)],
    [Array(2).fill('done'), [lost.to, 'n1']],
  );
});

test('a prepared restore is cancelled if the node returns, or if its instance is deleted and so has no known fence', () => {
  const returned = prepared();
  returned.live('n0');
  returned.wait(120);
  assert.deepEqual(runningOn(returned), ['n0', 'n1']);

  const deleted = prepared();
  for (const table of [deleted.tables.instances, deleted.tables.assignments])
    for (const { key } of table.get('shop-db')?.values().toArray() ?? []) deleted.delete(key);
  deleted.wait(20);

  for (const cluster of [returned, deleted]) {
    assert.deepEqual(new Set(moves(cluster).map(({ phase }) => phase)), new Set(['cancelled']));
    assert.equal(cluster.tables.volumes.get('shop-db')?.get('0')?.record.node_id, 'n0');
  }
});

test('a prepared restore that resumes hours later does not undo the writes on a surviving node', () => {
  const cluster = prepared();
  cluster.pass(7200);
  cluster.wait(30);
  assert.deepEqual(new Set(moves(cluster).map(({ phase }) => phase)), new Set(['cancelled']));
  assert.match(blocked(cluster), /would also undo the writes of shop-web\/0 in the 2h/);
});

test('a prepared restore is cancelled if a service no longer has recover when the fence has passed', () => {
  const cluster = prepared();
  const { recover: _recover, ...web } = cluster.tables.services.get('shop-web')?.record ?? assert.fail();
  cluster.put('service', web);
  for (let turn = 0; turn < 4; turn++) cluster.wait(30);
  assert.deepEqual(
    moves(cluster).flatMap(({ phase, service }) => (service === 'shop-web' ? phase : [])),
    ['cancelled'],
  );
});

test('a service without recover keeps its data, and the restore says how much younger that is', () => {
  const cluster = shop({ filesOn: 'n1', web: {} });
  lose(cluster);
  const [move, other] = moves(cluster);
  assert.deepEqual([move?.service, move?.phase, other], ['shop-db', 'done', undefined]);
  assert.match(
    explainMove(cluster.tables, move ?? assert.fail()).message,
    /the data of shop-web\/0 is \d+[sm] younger/,
  );
});

test('a whole backup that is too old is not replaced by younger parts', () => {
  const cluster = shop();
  cluster.ends = ({ app }) => (app?.service === 'shop-web' ? 'failed' : 'done');
  for (let minute = 0; minute < 7; minute++) cluster.wait(60);
  lose(cluster);
  assert.deepEqual(moves(cluster), []);
  assert.match(blocked(cluster), /was \d+m old at the loss/);
});

test('a failure on the surviving node replaces nothing, and is retried after a pause; a cancel is not', () => {
  const cluster = shop({ filesOn: 'n1' });
  cluster.ends = ({ node_id: node, step, task }) =>
    task === 'restore' && step === 'prepare' && node === 'n1' ? 'failed' : 'done';
  cluster.die('n0');
  cluster.silentForMs.set('n0', 20_000);
  while (moves(cluster).length === 0) cluster.wait(10);
  cluster.wait(10);
  assert.equal(moves(cluster).length, 2);
  assert.match(blocked(cluster), /has failed, and is repeated/);

  cluster.ends = ({ step }) => (step === 'prepare' ? undefined : 'done');
  cluster.wait(120);
  const move = moves(cluster).find(({ phase, to }) => phase === 'copying' && to === 'n1') ?? assert.fail();
  cluster.put('move', { ...move, desired: 'cancelled' }, move.service, move.move_id);
  for (let day = 0; day < 3; day++) cluster.wait(86_400);
  assert.match(blocked(cluster), /an operator has cancelled/);
  assert.equal(cluster.tables.volumes.get('shop-db')?.get('0')?.record.node_id, 'n0');
});

test('a restore that starts late does not undo the writes on a surviving node', () => {
  for (const filesOn of ['n0', 'n1']) {
    const cluster = shop({ filesOn });
    const nodes = ['n1', 'n8', 'n9'].flatMap((id) => cluster.node(id) ?? []);
    for (const node of nodes) cluster.put('node', { ...node, intent: 'cordoned' });
    lose(cluster);
    cluster.wait(7200);
    for (const node of nodes) cluster.put('node', node);
    cluster.wait(60);

    assert.equal(moves(cluster).length, filesOn === 'n0' ? 2 : 0);
    if (filesOn === 'n1') assert.match(blocked(cluster), /would also undo the writes of shop-web\/0 in the 2h/);
  }
});

const lossOf = (cluster: StackCluster): string =>
  dataLossesOf(cluster.snapshot())
    .map(({ finding }) => `${finding.result}: ${finding.message}`)
    .join('\n');
const hasDataPoint = (cluster: StackCluster): boolean =>
  singlePointsOf(cluster.snapshot(), { value: [] }, []).some(({ part }) => part === 'data');

test('doctor counts the loss from the newest whole backup, and passes only while recover would restore it', () => {
  const cluster = shop();
  const savedMs = Date.parse(cluster.newest().record.started_at ?? '');
  cluster.ends = ({ app }) => (app?.service === 'shop-web' ? 'failed' : 'done');
  cluster.wait(90);
  const lost = `${Math.floor((cluster.nowMs - savedMs) / 1000)}s`;
  assert.equal(
    lossOf(cluster),
    `pass: the stack shop would lose the writes of the last ${lost}, and recover would restore it`,
  );
  assert.equal(hasDataPoint(cluster), false);

  cluster.wait(300);
  assert.match(lossOf(cluster), /^warn: .* the last 6m, and wait for an operator: .* is older than recover.max_age_s$/);
  assert.equal(hasDataPoint(cluster), true);
});

test('doctor names what would keep an app from being restored', () => {
  const { run } = shopService('web');
  const withVolume = (source: string): Partial<Service> => ({
    ...recovering,
    run: { ...run, volumes: [...(run?.volumes ?? []), { source, target: '/more' }] },
  });
  const cases: [Partial<Service>, RegExp][] = [
    [{}, /shop-web has no recover$/],
    [{ ...recovering, backup: { schedule: '3600' } }, /gets older than recover.max_age_s before the next one is due$/],
    [{ ...recovering, backup: { enabled: false } }, /and all of shop_web, for which it has no usable backup/],
    [{ ...withVolume('shop_cache'), backup: { exclude: ['cache'] } }, /^pass: .*, and all of shop_cache/],
  ];
  for (const [web, expected] of cases) assert.match(lossOf(shop({ web })), expected);

  const cluster = shop();
  cluster.put('service', shopService('import', { kind: 'job', ports: {}, protocol: 'tcp', ...(run && { run }) }));
  assert.match(lossOf(cluster), /the job shop-import writes to it/);

  const target = cluster.tables.backupTargets.get('far')?.record ?? assert.fail();
  cluster.put('backup-target', { ...target, storage: { type: 'directory', location: '/far' } }, 'far');
  assert.match(
    lossOf(cluster),
    /^warn: .* or all its data unless the directory of the target far is on another machine$/,
  );
});

test('doctor does not promise a restore if the machine with the data has the only controller', () => {
  const cluster = shop();
  const addController = (id: string, node: string): void => {
    const api = [`https://${cluster.node(node)?.ip}:8443`];
    const unused = { ca_ids: [], endpoints: [], master_key_ids: [], node_addresses: [], version: '3.0.0' };
    cluster.put('controller', { ...unused, controller_id: id, api }, id);
  };
  addController('a', 'n0');
  assert.match(lossOf(cluster), /^warn: .* n0 also has the only controller$/);
  addController('b', 'n8');
  assert.match(lossOf(cluster), /^pass: /);
});

test('doctor counts the loss from the beginning of a slow dump', () => {
  const cluster = shop();
  cluster.ends = () => undefined;
  cluster.wait(60);
  cluster.wait(600);
  const { backup_id: slow } = cluster.newest().record;
  cluster.ends = () => (cluster.newest().record.backup_id === slow ? 'done' : undefined);
  cluster.settle();
  assert.match(lossOf(cluster), /the writes of the last 10m/);
});

test('doctor advises the command for recover only if a service lacks it', () => {
  const adviceFor = (web: Partial<Service>) => dataLossesOf(shop({ web }).snapshot())[0]?.finding.advice ?? '';
  assert.match(adviceFor({}), /outage of the store.* backup schedule shop --recover$/);
  assert.match(adviceFor({ ...recovering, backup: { schedule: '3600' } }), /see docs/);
});

test('if a node is deleted before it has its part in place, the stack does not start on the other part', () => {
  const cluster = shop({ filesOn: 'n1' });
  cluster.ends = ({ app, step }) => (app?.service === 'shop-db' && step === 'commit' ? undefined : 'done');
  lose(cluster);
  const { to } = moves(cluster).find(({ service }) => service === 'shop-db') ?? assert.fail();
  assert.notEqual(to, 'n1');
  cluster.die(to);
  cluster.delete(cluster.key('node', to));
  cluster.wait(300);
  assert.deepEqual(runningOn(cluster), []);
});
