// What an agent does with an app that uses another database than its slot has.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { trialPid } from '#agent/testing/simulated/docker.ts';
import { type Bed, cluster, withBed } from '#agent/testing/testbed.ts';
import type { Assignment } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { isTrialRequired } from '#plan/apps/instances/trial.ts';
import type { Unit } from '#plan/core/unit.ts';
import type { DatabaseView, FoundDatabase } from '#plan/core/node/snapshot.ts';

const found = (id: string, path: string): FoundDatabase => ({ id, path, isStandby: false, isInMemory: false });
const old = found('postgres.1', '/pg/18');
const fresh = found('postgres.2', '/pg/data');
const mysql = found('mysql.1', '/pg/mysql');
const revision = '0123456789abcdef';
const recorded = { id: old.id, volume: 'data', path: old.path, revision };
const run = { driver: 'docker' as const, image: 'example/app:1', volumes: [{ source: 'data', target: '/pg' }] };

const starting: DatabaseView = { inUse: [], older: [], listens: false, isServing: false };
const serving = (...inUse: FoundDatabase[]): DatabaseView => ({ inUse, older: [], listens: true, isServing: true });

const isClosed = (bed: Bed): boolean =>
  [...bed.host.firewall.tables.values()].some((table) => table.includes('closed_'));

/** Starts an agent with one app. Returns what the agent finds, which a test changes, and the firewall at each read. */
async function started(bed: Bed, view: DatabaseView, change: Partial<Assignment> = { databases: [recorded] }) {
  const disk = { view, wasClosed: [] as boolean[] };
  bed.findDatabases = async () => {
    disk.wasClosed.push(isClosed(bed));
    return disk.view;
  };
  await bed.cluster('node-1');
  bed.run();
  await bed.assign('web-0', { run, revision, ...change });
  await bed.clock.advance(10_000);
  return disk;
}

const stateOf = async (bed: Bed) => {
  const { reason_code: reason, state } = (await bed.instance('web-0')) ?? assert.fail();
  return [state, reason, bed.units()[0], isClosed(bed)];
};
const ready = ['ready', undefined, 'web-0 running', false];
const held = ['unhealthy', 'database_new', 'web-0 exited', true];

test('an app is closed from before its start until it is seen with the database of its slot', () =>
  withBed(async (bed) => {
    const disk = await started(bed, starting);
    assert.deepEqual(await stateOf(bed), ['starting', undefined, 'web-0 running', true]);
    disk.view = serving(old);
    await bed.untilState('web-0', 'ready');
    assert.deepEqual([await stateOf(bed), disk.wasClosed.includes(false)], [ready, false]);
  }));

for (const policy of ['always', 'never'] as const)
  test(`with the restart policy ${policy}, a new database may finish its creation, and then stays stopped`, () =>
    withBed(async (bed) => {
      const change = { databases: [recorded], run: { ...run, restart_policy: policy } };
      const disk = await started(bed, { ...starting, inUse: [fresh] }, change);
      assert.deepEqual(await stateOf(bed), ['starting', undefined, 'web-0 running', true]);
      disk.view = serving(fresh);
      await bed.clock.advance(600_000);
      assert.deepEqual([await stateOf(bed), disk.wasClosed.includes(false)], [held, false]);
      assert.equal((await bed.instance('web-0'))?.restarts, undefined);
    }));

test('if only the volume has changed, the reason names both volumes', () =>
  withBed(async (bed) => {
    await started(bed, serving(found(fresh.id, old.path)), { databases: [{ ...recorded, volume: 'previous' }] });
    const { reason = '' } = await bed.untilState('web-0', 'unhealthy');
    assert.match(reason, /new database in \/pg\/18 \(volume data\).* in \/pg\/18 \(volume previous\)/);
  }));

test('a database that an app creates after a crash is held too', () =>
  withBed(async (bed) => {
    const disk = await started(bed, serving(old));
    bed.host.crashUnit('web-0', 1);
    await bed.untilState('web-0', 'unhealthy');
    Object.assign(disk, { view: serving(fresh), wasClosed: [] });
    await bed.clock.advance(60_000);
    assert.deepEqual([await stateOf(bed), disk.wasClosed.includes(false)], [held, false]);
  }));

for (const [cause, decision] of Object.entries({ decision: { id: 'any' }, restore: { id: 'any', volume: 'data' } }))
  test(`a ${cause} holds for each database that the run opens, and all are reported`, () =>
    withBed(async (bed) => {
      const both = [recorded, { id: 'mysql.0' }];
      const disk = await started(bed, serving(fresh), { databases: [...both, decision] });
      const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
      await bed.put(key, { ...(await bed.read<Assignment>(key)), databases: [...both, { id: fresh.id }] });
      disk.view = serving(fresh, mysql);
      await bed.clock.advance(60_000);
      assert.deepEqual(await stateOf(bed), ready);
      assert.deepEqual(
        (await bed.instance('web-0'))?.databases?.map(({ id }) => id),
        [fresh.id, mysql.id],
      );
    }));

test('an app that adds another kind of database may start that one first', () =>
  withBed(async (bed) => {
    const disk = await started(bed, serving(mysql));
    assert.deepEqual(await stateOf(bed), ['starting', undefined, 'web-0 running', true]);
    disk.view = serving(mysql, old);
    await bed.clock.advance(60_000);
    assert.deepEqual(await stateOf(bed), ready);
  }));

test('a database that an app starts long after its own start is not held', () =>
  withBed(async (bed) => {
    const disk = await started(bed, { ...starting, listens: true });
    await bed.clock.advance(700_000);
    disk.view = serving(fresh);
    await bed.clock.advance(120_000);
    assert.deepEqual(await stateOf(bed), ready);
  }));

test('a database whose directory is renamed while it serves keeps the path that its next start opens', () =>
  withBed(async (bed) => {
    const disk = await started(bed, serving(old));
    disk.view = serving(found(old.id, '/pg/moved'));
    await bed.clock.advance(60_000);
    assert.deepEqual((await bed.instance('web-0'))?.databases, [recorded]);
  }));

test('a database in memory is not recorded, as each start creates another', () =>
  withBed(async (bed) => {
    await started(bed, serving({ ...fresh, isInMemory: true }), {});
    assert.deepEqual([await stateOf(bed), (await bed.instance('web-0'))?.databases], [ready, undefined]);
  }));

test('without the store, a database restarts after a crash, and gets calls again', () =>
  withBed(async (bed) => {
    const disk = await started(bed, serving(old));
    bed.runs[0]?.client.setPartition('refused');
    await bed.clock.advance(120_000);
    disk.wasClosed = [];
    bed.host.crashUnit('web-0', 1);
    await bed.clock.advance(60_000);
    assert.deepEqual([bed.units()[0], disk.wasClosed[0], isClosed(bed)], ['web-0 running', true, false]);
  }));

/** Returns the calls of `closeApp`. */
function closings(bed: Bed): string[] {
  const calls: string[] = [];
  bed.closeApp = async (_pid, closes) => void calls.push(closes ? 'close' : 'open');
  return calls;
}

test('an app with further addresses is closed in its own network, until it is seen with its database', () =>
  withBed(async (bed) => {
    const calls = closings(bed);
    const disk = await started(bed, starting, { databases: [recorded], run: { ...run, ipv6: true } });
    await bed.clock.advance(5000);
    assert.deepEqual(calls, ['close']);
    disk.view = serving(old);
    await bed.untilState('web-0', 'ready');
    assert.deepEqual(calls, ['close', 'open']);
  }));

/** As `started`, for an app whose trials find another view than the app itself. */
async function tried(bed: Bed, ofTrial: DatabaseView, change: Partial<Assignment> = {}, stored = [old]) {
  const disk = { ofTrial, view: serving(old), stored };
  bed.findStoredDatabases = async () => disk.stored;
  bed.findDatabases = async ({ pid }) => (pid === trialPid ? disk.ofTrial : disk.view);
  await bed.cluster('node-1');
  bed.run();
  await bed.assign('web-0', { run: { ...run, ipv6: true }, revision, databases: [recorded], ...change });
  await bed.clock.advance(150_000);
  return disk;
}

const creating: DatabaseView = { ...starting, inUse: [fresh] };

test('an app whose trial opens a new database does not start until a decision, and reports only its own', () =>
  withBed(async (bed) => {
    const disk = await tried(bed, serving(fresh));
    assert.deepEqual(await stateOf(bed), ['unhealthy', 'database_new', 'web-0 created', true]);
    assert.equal((await bed.instance('web-0'))?.databases, undefined);

    disk.view = serving(found('postgres.3', fresh.path));
    const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
    await bed.put(key, { ...(await bed.read<Assignment>(key)), databases: [recorded, { id: 'any' }] });
    const { databases = [] } = await bed.untilState('web-0', 'ready');
    assert.deepEqual([databases.map(({ id }) => id), bed.host.docker.trials.length], [['postgres.3'], 1]);
  }));

test('each restart has one trial, and a new database in it keeps the app stopped', () =>
  withBed(async (bed) => {
    const disk = await tried(bed, serving(old));
    bed.host.crashUnit('web-0', 1);
    await bed.clock.advance(60_000);
    assert.deepEqual([await stateOf(bed), bed.host.docker.trials.length], [ready, 2]);

    disk.ofTrial = creating;
    bed.host.crashUnit('web-0', 1);
    await bed.clock.advance(600_000);
    assert.deepEqual([await stateOf(bed), bed.host.docker.trials.length], [held, 3]);
  }));

for (const [what, view] of Object.entries({ 'no database': starting, 'only another kind of database': serving(mysql) }))
  test(`an unchanged app whose trial opens ${what} starts, and restarts without a trial`, () =>
    withBed(async (bed) => {
      await tried(bed, view);
      bed.host.crashUnit('web-0', 1);
      await bed.clock.advance(60_000);
      assert.deepEqual([await stateOf(bed), bed.host.docker.trials.length], [ready, 1]);
    }));

const unchecked = ['unhealthy', 'database_unchecked', 'web-0 created', true];
const changed = { revision: 'fedcba9876543210' };
const onBindMount = { ...changed, run: { ...run, volumes: [{ source: '/srv/pg', target: '/pg' }] } };
const server = { run: { ...run, image: 'postgres:18', ipv6: true }, databases: undefined } as unknown as Assignment;
const withoutResult: Record<string, [Partial<Assignment>, FoundDatabase[], unknown[]]> = {
  'a new revision': [changed, [old], unchecked],
  'an app whose database has vanished': [{}, [], unchecked],
  'an app whose database was replaced': [{}, [{ ...fresh, path: old.path }], unchecked],
  'a server with imported data': [server, [old], unchecked],
  'a server beside the open database of another one': [server, [{ ...old, isOpen: true }], ready],
  'a backup tool with the volume of a server': [
    { ...server, run: { ...run, ipv6: true, volumes: [{ source: 'data', target: '/var/lib/mysql' }] } },
    [old],
    ready,
  ],
  'a revision whose own database has vanished': [
    { databases: [recorded, { ...recorded, ...changed, id: fresh.id }] },
    [fresh],
    unchecked,
  ],
  'an older revision after a restore': [
    { ...changed, databases: [recorded, { id: 'any', volume: 'data' }] },
    [fresh],
    ready,
  ],
  'a server without data': [server, [], ready],
  'a standby without its directory': [{ databases: [{ ...recorded, standby: true }] }, [], ready],
  'a new revision after a decision': [{ ...changed, databases: [{ ...recorded, start_unchecked: true }] }, [], ready],
};

for (const [name, [change, stored, expected]] of Object.entries(withoutResult))
  test(`if its trial shows no database, ${name} ${expected === ready ? 'starts' : 'does not start'}`, () =>
    withBed(async (bed) => {
      await tried(bed, starting, change, stored);
      assert.deepEqual(await stateOf(bed), expected);
    }));

test('a trial is required for a shared mount only if the database has had a socket in one', () => {
  const facts = { exposure: 'mount' as const, stored: [old], unit: { state: 'created' } as Unit };
  const isRequired = (socket: boolean): boolean =>
    isTrialRequired({ ...onBindMount, databases: [{ ...recorded, socket }] } as Assignment, facts);
  assert.deepEqual([isRequired(false), isRequired(true)], [false, true]);
});

test('a socket is recorded only if it is in a mount, or behind a symlink', () =>
  withBed(async (bed) => {
    const disk = await started(bed, starting);
    for (const [directory, isShared] of Object.entries({ '/run': undefined, '/pg/run': true, unknown: true })) {
      disk.view = serving({ ...old, socketDirectories: [directory] });
      await bed.clock.advance(30_000);
      assert.equal((await bed.instance('web-0'))?.databases?.[0]?.socket, isShared, directory);
    }
  }));

test('a failed trial is repeated, and the app starts once it passes', () =>
  withBed(async (bed) => {
    const disk = await tried(bed, starting, changed);
    disk.ofTrial = serving(old);
    await bed.clock.advance(700_000);
    assert.deepEqual([await stateOf(bed), bed.host.docker.trials.length], [ready, 2]);
  }));

test('a server whose trial ignores its imported data does not start, and that data is recorded', () =>
  withBed(async (bed) => {
    await tried(bed, creating, server);
    assert.deepEqual(await stateOf(bed), ['unhealthy', 'database_new', 'web-0 created', true]);
    assert.deepEqual((await bed.instance('web-0'))?.databases, [{ id: old.id, volume: 'data', path: old.path }]);
  }));

test("Redis starts without a trial, even if its directory has another service's stopped database", () =>
  withBed(async (bed) => {
    const view = { ...starting, listens: true };
    bed.findStoredDatabases = async () => [old];
    await started(bed, view, { run: { ...run, image: 'redis:8', ipv6: true } });
    await bed.clock.advance(150_000);
    const { databases } = (await bed.instance('web-0')) ?? assert.fail();
    assert.deepEqual([await stateOf(bed), databases, bed.host.docker.trials], [ready, undefined, []]);
  }));

const standby = { databases: [{ ...recorded, standby: true }] };

test('a standby whose trial creates a database starts, and is recorded as a standby once it has cloned', () =>
  withBed(async (bed) => {
    const disk = await tried(bed, creating, standby);
    disk.view = serving({ ...fresh, isStandby: true });
    await bed.clock.advance(60_000);
    assert.deepEqual(await stateOf(bed), ready);
    assert.deepEqual((await bed.instance('web-0'))?.databases, [
      { id: fresh.id, volume: 'data', path: fresh.path, standby: true, revision },
    ]);
  }));

test('a standby whose trial serves a new database does not start', () =>
  withBed(async (bed) => {
    await tried(bed, serving(fresh), standby);
    assert.deepEqual(await stateOf(bed), ['unhealthy', 'database_new', 'web-0 created', true]);
  }));

test('an app that the firewall closes on all paths starts without a trial', () =>
  withBed(async (bed) => {
    await tried(bed, creating, { run });
    assert.deepEqual([await stateOf(bed), bed.host.docker.trials], [ready, []]);
  }));

const known = { databases: [recorded] };
const restored = { databases: [recorded, { id: 'any', volume: 'data' }] };
const cases: Record<string, [DatabaseView, Partial<Assignment>, unknown[]]> = {
  'a database outside of all volumes': [serving({ ...fresh, path: '/elsewhere' }), known, held],
  'another kind of database': [serving(mysql), known, held],
  'a new one of two databases': [serving(fresh, mysql), { databases: [recorded, { id: mysql.id }] }, held],
  'a new one of two databases of a kind': [
    serving(old, fresh),
    { databases: [recorded, { id: 'postgres.3', volume: 'data', path: fresh.path }] },
    held,
  ],
  'a new database beside an older one without a record': [{ ...serving(fresh), older: [old] }, {}, held],
  'a database outside of the restored volume': [serving({ ...fresh, path: '/elsewhere' }), restored, held],
  'the database of a restore': [serving(fresh), restored, ready],
  'an accepted database': [serving(fresh), { databases: [recorded, { id: 'any' }] }, ready],
  'the previous database at another path': [serving({ ...old, path: '/pg/moved' }), known, ready],
  'a second database beside the previous one': [serving(old, fresh), known, ready],
  'a cloned standby': [serving({ ...fresh, isStandby: true }), known, ready],
  'an app that listens without a database': [{ ...starting, listens: true }, known, ready],
};

for (const [name, [view, change, expected]] of Object.entries(cases))
  test(`${name} is ${expected === held ? 'held' : 'ready'}`, () =>
    withBed(async (bed) => {
      await started(bed, view, change);
      await bed.clock.advance(60_000);
      assert.deepEqual(await stateOf(bed), expected);
    }));

test('a database that ran before it had an identity is recorded and stays open, even beside an older one', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const volume = keyOf(cluster, 'volume', 'web', '0');
    const created = { node_id: 'node-1', sources: ['data'], created_at: '2026-01-01T00:00:00Z' };
    await bed.put(volume, { service: 'web', slot: '0', ...created });
    const { agent } = bed.run();
    await bed.assign('web-0', { run, revision });
    const { container_id: container } = await bed.untilState('web-0', 'ready');
    await bed.clock.advance(700_000);
    await agent.stop(0);

    const wasClosed: boolean[] = [];
    bed.findDatabases = async ({ searched }) => ({ ...serving(old), older: searched.length > 0 ? [fresh] : [] });
    bed.findCopy = async () => ({ id: 'copy.db' });
    bed.run();
    const databases = async () => (await bed.read<Assignment>(volume))?.databases;
    await bed.clock.until(
      async () => wasClosed.push(isClosed(bed)) > 0 && !!(await databases()),
      120_000,
      'the record',
    );
    assert.deepEqual([await databases(), wasClosed.includes(true)], [[recorded], false]);
    assert.deepEqual([await stateOf(bed), (await bed.instance('web-0'))?.container_id], [ready, container]);
  }));
