// A cluster that was restored from before a move: what `problems` advises, and what `volume bind` accepts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import { opContext } from '#ops/testing/context.ts';
import { clusterId } from '#plan/loops/cluster/testing/model-cluster.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { refuseNodeInUse } from '#ops/write/node-in-use.ts';
import { readExisting } from '#ops/store/read.ts';
import { askProblems, askWhy } from '#plan/explain/testing/ask.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { bindVolume } from './bind.ts';

const at = '2026-01-01T00:00:00Z';

/** The records expect the volume that db and cron share on n0. n1 reports a copy. */
function restored(report: Partial<Node> = {}, isRestored = true): RestoringCluster {
  const cluster = new RestoringCluster([withData('db'), withData('cron')]);
  const meta = cluster.tables.meta?.record ?? assert.fail();
  if (isRestored) cluster.put('cluster', { ...meta, restore: { backup_at: at, restored_at: at, confirmed: true } });
  for (const service of ['db', 'cron']) {
    const record = cluster.tables.volumes.get(service)?.get('0')?.record ?? assert.fail();
    cluster.put('volume', { ...record, copies: { data: 'first' } }, service, '0');
  }
  change(cluster, 'n1', { volumes: ['data'], ...report });
  return cluster;
}

function change(cluster: RestoringCluster, id: string, fields: Partial<Node>): void {
  cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), ...fields });
}

function lose(cluster: RestoringCluster, isDeleted = true): RestoringCluster {
  cluster.die('n0');
  if (isDeleted) cluster.delete(cluster.key('node', 'n0'));
  cluster.wait(600);
  return cluster;
}

function reportMissing(cluster: RestoringCluster, services = ['db', 'cron']): RestoringCluster {
  const reason = reasonFields(reasonOf('copy_missing', { problem: 'missing', volumes: ['data'] }));
  for (const service of services) {
    const [instance = assert.fail()] = cluster.instances(service);
    const [assignment = assert.fail()] = cluster.assignments(service);
    cluster.put('assignment', { ...assignment, copies: { data: 'first' } }, 'n0', service, instance.instance_id);
    cluster.put('instance', { ...instance, state: 'unhealthy', ...reason });
  }
  return cluster;
}

const full: NodeVolume = { source: 'data', is_own: true };

/** `volumes`: what the agents of n0 and n1 find on their disks. */
async function contextOf(cluster: RestoringCluster, volumes = [full]) {
  const context = {
    ...opContext(),
    clusterId,
    openAgents: new MemoryAgents({ n0: { volumes }, n1: { volumes } }).openAgents,
  };
  const lease = await context.store.leaseGrant(3600);
  for (const [key, { value }] of cluster.store)
    await context.store.transact([], [{ type: 'put', key, value, ...(key.includes('/liveness/') && { lease }) }]);
  return context;
}

function adviceIn(cluster: RestoringCluster): string[] {
  const why = askWhy(cluster, { kind: 'service', ids: ['db'] });
  const problems = askProblems(cluster).filter(({ subject }) => subject.startsWith('service/db'));
  return [problems, why?.blocked ?? []].map((list) => list.map(({ advice }) => advice).join('\n'));
}

async function bind(cluster: RestoringCluster, node: string, machineIsOff = false): Promise<void> {
  const context = await contextOf(cluster);
  await bindVolume(context, { slot: 'db/0', node, machineIsOff });
  for (const service of ['db', 'cron']) {
    const key = keyOf(clusterId, 'volume', service, '0');
    cluster.putText(key, (await context.store.get(key)).kv?.value ?? '');
  }
  cluster.wait(5);
}

test('the copy on another node is named before a restore, and only a bind starts the services on it', async () => {
  for (const [cluster, flag] of [
    [lose(restored()), ' --machine-is-off'],
    [lose(restored(), false), ' --machine-is-off'],
    [reportMissing(restored()), ''],
  ] as const) {
    for (const advice of adviceIn(cluster))
      assert.match(advice, new RegExp(`^first check .* volume bind db/0 n1${flag}; otherwise .*backup restore`, 'm'));
    assert.equal(cluster.homeOf(), 'n0');
    if (flag) await assert.rejects(bind(cluster, 'n1'), /may still run/);
    await bind(cluster, 'n1', flag !== '');
    for (const service of ['db', 'cron'])
      assert.partialDeepStrictEqual(cluster.assignments(service), [
        { node_id: 'n1', desired: 'running', copies: { data: 'any' } },
      ]);
  }
});

test('a bind mount that another node reports with files is named before a restore, and can be bound', async () => {
  const services = ['db', 'cron'].map((name) => withData(name, {}, ['/srv/data']));
  const cluster = new RestoringCluster([], 1);
  for (const service of services) {
    cluster.grant(service.name, ...workloadOfService(service, nothingReserved).access);
    cluster.put('service', service);
  }
  cluster.wait(60);
  for (const id of ['n1', 'n2']) cluster.addNode(id);
  const meta = cluster.tables.meta?.record ?? assert.fail();
  cluster.put('cluster', { ...meta, restore: { backup_at: at, restored_at: at, confirmed: true } });
  for (const { name } of services) {
    const record = cluster.tables.volumes.get(name)?.get('0')?.record ?? assert.fail();
    cluster.put('volume', { ...record, copies: { '/srv/data': 'first' } }, name, '0');
  }
  change(cluster, 'n1', { previous_bind_mounts: ['/srv/data'] });
  lose(cluster);

  for (const advice of adviceIn(cluster))
    assert.match(advice, /^first check .* node n1 reports \/srv\/data.* volume bind db\/0 n1 --machine-is-off; other/m);
  await assert.rejects(bind(cluster, 'n2', true), /reports no copy/);
  await bind(cluster, 'n1', true);
  assert.partialDeepStrictEqual(cluster.assignments('db'), [{ node_id: 'n1', copies: { '/srv/data': 'any' } }]);
});

test('a directory of the operating system is no copy', async () => {
  const cluster = reportMissing(restored({ volumes: [], previous_bind_mounts: ['/dev/dri'] }));
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  cluster.put('volume', { ...record, sources: ['/srv/data', '/dev/dri'] }, 'db', '0');
  await assert.rejects(bind(lose(cluster), 'n1', true), /reports no copy/);
});

test('a bind mount that the node does not report causes a warning, and needs force if it had a database', async () => {
  const cluster = reportMissing(restored({ previous_bind_mounts: ['/srv/media'] }));
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  const bindWith = async (copy: string, force = false) => {
    const sources = ['data', '/srv/media', '/srv/state', '/dev/dri'];
    cluster.put('volume', { ...record, sources, copies: { data: 'first', '/srv/state': copy } }, 'db', '0');
    return (await bindVolume(await contextOf(cluster), { slot: 'db/0', node: 'n1', force })).warnings.join('\n');
  };
  assert.match(await bindWith('second'), /^node n1 reports no data in \/srv\/state,.*$/);
  await assert.rejects(bindWith('second.db'), /no data in \/srv\/state, which has a database/);
  assert.match(await bindWith('second.db', true), /no data in \/srv\/state/);
});

test('a copy that the record of its node names is refused if the agent finds it missing or empty', async () => {
  const cluster = reportMissing(restored());
  change(cluster, 'n0', { volumes: ['data'] });
  for (const volumes of [[], [{ ...full, is_empty: true }]])
    for (const node of ['n0', 'n1'])
      await assert.rejects(
        bindVolume(await contextOf(cluster, volumes), { slot: 'db/0', node }),
        /data is missing or empty on node/,
      );
});

test('one empty volume among several causes a warning, and a refusal if it had a database', async () => {
  const cluster = reportMissing(restored({ volumes: ['data', 'spool'] }));
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  const bindWith = async (spool: string) => {
    cluster.put('volume', { ...record, sources: ['data', 'spool'], copies: { data: 'first', spool } }, 'db', '0');
    return bindVolume(await contextOf(cluster, [full, { ...full, source: 'spool', is_empty: true }]), {
      slot: 'db/0',
      node: 'n1',
    });
  };
  assert.match((await bindWith('second')).warnings.join('\n'), /^node n1 reports no data in spool,.*$/);
  await assert.rejects(bindWith('second.db'), /spool is missing or empty/);
});

test('a node without data, or one that cannot be asked, gets a slot only by force', async () => {
  const silent = async (cluster: RestoringCluster) => ({
    ...(await contextOf(cluster)),
    openAgents: new MemoryAgents().openAgents,
  });
  for (const [context, slot, refusal, warning] of [
    [await contextOf(restored(), []), '1', /data is missing or empty on node n1/, /reports no data in data/],
    [await silent(restored()), '1', /could not check that node n1 has data/, /^could not check/],
    [await silent(reportMissing(restored())), '0', /could not check that node n1 has data/, /^could not check/],
  ] as const) {
    const binding = { slot: `db/${slot}`, node: 'n1' };
    const stored = async () => (await context.store.get(keyOf(clusterId, 'volume', 'db', slot))).kv?.value ?? '';
    await assert.rejects(bindVolume(context, binding), { message: refusal, next: /volume bind db\/\d n1 --force$/ });
    assert.doesNotMatch(await stored(), /"n1"/);

    assert.match((await bindVolume(context, { ...binding, force: true })).warnings.join(), warning);
    assert.match(await stored(), /"n1"/);
  }
  assert.deepEqual((await bindVolume(await contextOf(restored()), { slot: 'db/1', node: 'n1' })).warnings, []);
});

test('a node with only a part of the named volumes has no copy to adopt', async () => {
  const cluster = restored();
  const record = cluster.tables.volumes.get('db')?.get('0')?.record ?? assert.fail();
  cluster.put('volume', { ...record, sources: [...record.sources, 'uploads'] }, 'db', '0');
  await assert.rejects(bind(reportMissing(cluster), 'n1'), /reports no copy/);
});

test('a copy with another identity on the recorded node is adopted in the same way', async () => {
  const cluster = reportMissing(restored({ volumes: [] }));
  await assert.rejects(bind(cluster, 'n0'), /reports no copy/);
  change(cluster, 'n0', { volumes: ['data'] });
  for (const advice of adviceIn(cluster)) assert.match(advice, /volume bind db\/0 n0;/);
  await bind(cluster, 'n0');
  assert.deepEqual(cluster.assignments('db').at(-1)?.copies, { data: 'any' });
});

test('a marked copy, that of another replica, and one beside usable data are neither named nor accepted', async () => {
  const foreign = lose(restored());
  foreign.put('volume', { service: 'db', slot: '1', node_id: 'n1', sources: ['data'], created_at: at }, 'db', '1');
  for (const [cluster, refusal] of [
    [lose(restored({ marked_volumes: ['data'] })), /reports no copy/],
    [lose(restored({ volumes: ['other'] })), /reports no copy/],
    [foreign, /reports no copy/],
    [restored(), /bound to node n0 already/],
  ] as const) {
    assert.doesNotMatch(adviceIn(cluster).join(), /volume bind/);
    await assert.rejects(bind(cluster, 'n1', true), refusal);
  }
});

test('no slot follows that can start on another volume of its own', async () => {
  const cluster = reportMissing(restored(), ['db']);
  cluster.put(
    'volume',
    { service: 'cron', slot: '0', node_id: 'n0', sources: ['data', 'mails'], created_at: at },
    'cron',
    '0',
  );
  await assert.rejects(bind(cluster, 'n1'), /cron\/0 runs with it/);
});

test('without a restore of the cluster, another copy is not advised', async () => {
  assert.doesNotMatch(adviceIn(lose(restored({}, false))).join(), /volume bind/);
});

test('the deletion of a silent node advises no drain', async () => {
  const cluster = restored();
  cluster.die('n0');
  const context = await contextOf(cluster);
  await assert.rejects(refuseNodeInUse(context, 'n0', await readExisting(context, 'node', ['n0'])), {
    next: /^The node does not respond/,
  });
});
