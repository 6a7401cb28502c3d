import assert from 'node:assert/strict';
import { basename } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { Controller } from '#model/core/generated.ts';
import { sentenceOf } from '#model/explain/reasons.ts';
import { emptyTables } from '#plan/core/cluster/snapshot.ts';
import { checkBackups } from '#plan/explain/doctor/store.ts';
import { backupProblems, type ClusterTarget } from '#plan/install/recovery/cluster-backups.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { basisIn, startBackups } from './cluster-backups.ts';

const minuteMs = 60_000;
const dayMs = 86_400_000;

/** Skips all but the last check of each day. */
async function passDays(clock: SimulatedClock, days: number): Promise<void> {
  for (let day = 0; day < days; day++) {
    await clock.advance(minuteMs);
    clock.skip(dayMs - 5 * minuteMs);
    await clock.advance(4 * minuteMs);
  }
}

function createBed(t: TestContext, hasCommand = true) {
  const clock = new SimulatedClock();
  const disk = new Map([['mine.age', '']]);
  const world = {
    recipient: 'age1a' as string | undefined,
    nodeIds: ['one'],
    isTrusted: true,
    fails: '',
    hangs: false,
    content: ['web 1'],
    places: ['db one'],
    target: undefined as ClusterTarget | undefined,
  };
  const written = [] as string[];
  const copied = [] as string[];
  const sent = [] as string[];
  let backup: Controller['backup'];
  const step = (name: string, done: string[]) => async (file: string, signal: AbortSignal) => {
    if (world.hangs) await clock.sleep(10 * dayMs, signal);
    if (world.fails === name) throw new Error('hunter2: No space left on device');
    done.push(basename(file));
    disk.set(basename(file), '');
  };
  const start = (): { close(): void } =>
    startBackups({
      clock,
      log: silentLog,
      files: {
        list: () => Promise.resolve([...disk.keys()]),
        read: (path) => Promise.resolve(disk.get(basename(path))),
        write: (path, text) => Promise.resolve(void disk.set(basename(path), text)),
        remove: (path) => Promise.resolve(void disk.delete(basename(path))),
      },
      clusterId: 'prod',
      dir: '/backups',
      keep: 3,
      recipient: () => Promise.resolve(world.recipient),
      basis: () =>
        world.isTrusted
          ? { caIds: ['ca'], keyIds: ['key'], certificates: [], nodeIds: world.nodeIds, content: world.content }
          : undefined,
      write: step('write', written),
      ...(hasCommand && { copy: step('copy', copied) }),
      send: step('send', sent),
      target: () => world.target,
      places: () => new Set(world.places),
      onStatus: (status) => (backup = status),
    });
  let running = start();
  t.after(() => running.close());
  const record = (): Controller => ({
    controller_id: 'c',
    api: [],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [],
    version: '1',
    ...(backup && { backup }),
  });
  return {
    clock,
    disk,
    world,
    written,
    copied,
    sent,
    doctor: () =>
      checkBackups({ controllers: { value: [record()] } }, clock.now())
        .map(({ result }) => result)
        .join(),
    record,
    restart: () => {
      running.close();
      running = start();
    },
    kept: () => [...disk.keys()].filter((name) => name.endsWith('.age')).map((name) => name.replace(/Z-\w+\.age$/, '')),
    problems: () => backupProblems([record()], clock.now()).map(({ code }) => code),
  };
}

test('a backup is written and copied each day, also across a restart, and the last days are kept', async (t) => {
  const { clock, copied, kept, problems, restart, written } = createBed(t);
  await passDays(clock, 4);
  restart();
  await clock.advance(60 * minuteMs);
  assert.equal(written.length, 5);
  assert.deepEqual(copied, written);
  assert.deepEqual(kept(), ['mine.age', 'prod-2026-01-03T000000', 'prod-2026-01-04T000000', 'prod-2026-01-05T000000']);
  assert.deepEqual(problems(), []);
});

test('a new node or recovery key causes a backup within five minutes, which replaces only that of the same day', async (t) => {
  const { clock, kept, world } = createBed(t);
  await passDays(clock, 1);
  for (const change of [{ nodeIds: ['one', 'two'] }, { recipient: 'age1b' }, { nodeIds: ['two'] }]) {
    Object.assign(world, change);
    await clock.advance(5 * minuteMs);
  }
  assert.deepEqual(kept(), ['mine.age', 'prod-2026-01-01T000000', 'prod-2026-01-02T001005']);
});

test('a target gets the backup at once, again after a move, and within a minute after a change; doctor passes only then', async (t) => {
  const { clock, doctor, sent, world } = createBed(t, false);
  for (const [change, ms, expected] of [
    [{}, minuteMs, [0, 'warn']],
    [{ target: { name: 'far', version: 'wrong keys' }, fails: 'send' }, 5000, [0, 'warn']],
    [{ target: { name: 'far', version: 'right keys' }, fails: '' }, 5000, [1, 'pass']],
    [{}, 60 * minuteMs, [1, 'pass']],
    [{ content: ['web 2'] }, minuteMs, [2, 'pass']],
    [{ content: ['web 3'], places: ['db one', 'web one'] }, 5000, [2, 'pass']],
    [{ content: ['web 4'], places: ['db one', 'web two'] }, 5000, [3, 'pass']],
    [{ target: undefined }, 5000, [3, 'warn']],
  ] as const) {
    Object.assign(world, change);
    await clock.advance(ms);
    assert.deepEqual([sent.length, doctor()], expected, JSON.stringify(change));
  }
});

test('a command that fails does not keep the backup from the target', async (t) => {
  const { clock, doctor, sent, world } = createBed(t);
  Object.assign(world, { target: { name: 'far', version: '1' }, fails: 'copy' });
  await clock.advance(minuteMs);
  assert.deepEqual([sent.length, doctor()], [1, 'warn']);
});

test('a step that fails or hangs is reported with its cause, but no output of a command, and is repeated', async (t) => {
  const { clock, copied, problems, record, world } = createBed(t);
  for (const [change, failure] of [
    [{ fails: 'write' }, 'write its backup: hunter2: No space left on device'],
    [{ fails: 'copy' }, 'copy its backup: copy_command has failed: no space left on device'],
    [{ fails: '', hangs: true }, 'copy its backup: timed out after an hour'],
  ] as const) {
    Object.assign(world, change);
    await clock.advance(70 * minuteMs);
    assert.deepEqual(backupProblems([record()], clock.now()).map(sentenceOf), [
      `the controller c could not ${failure}`,
    ]);
  }
  world.hangs = false;
  await clock.advance(70 * minuteMs);
  assert.deepEqual([copied.length, problems()], [1, []]);
});

test('a store that is not trusted replaces no backup, and the last one is reported as old', async (t) => {
  const { clock, problems, world, written } = createBed(t);
  await clock.advance(minuteMs);
  world.isTrusted = false;
  clock.jumpWall(2 * dayMs);
  await clock.advance(10 * minuteMs);
  assert.deepEqual([written.length, problems()], [1, ['backup_old']]);
});

test('the first backup follows within seconds after the store was read', async (t) => {
  const { clock, restart, world, written } = createBed(t);
  await clock.advance(minuteMs);
  Object.assign(world, { isTrusted: false, nodeIds: ['two'] });
  restart();
  await clock.advance(1000);
  world.isTrusted = true;
  await clock.advance(5000);
  assert.equal(written.length, 2);
});

test('a jump forward deletes no backup', async (t) => {
  const { clock, disk } = createBed(t);
  await passDays(clock, 9);
  const before = new Set(disk.keys());
  clock.jumpWall(70 * dayMs);
  await clock.advance(60 * minuteMs);
  const after = new Set(disk.keys());
  assert.deepEqual([[...before.difference(after)], after.size], [[], before.size + 1]);
});

test('after the clock was set back, backups continue', async (t) => {
  const { clock, written } = createBed(t);
  await clock.advance(minuteMs);
  clock.jumpWall(-30 * dayMs);
  await clock.advance(5 * minuteMs);
  assert.equal(written.length, 2);
});

test('without a recovery key nothing is written, and different keys are reported', async (t) => {
  const { clock, record, world, written } = createBed(t);
  world.recipient = undefined;
  await clock.advance(minuteMs);
  written.length = 0;
  await passDays(clock, 1);
  assert.deepEqual([written, record().backup], [[], undefined]);
  const both = ['age1a', 'age1b'].map((recipient) => ({ ...record(), backup: { recipient } }));
  assert.equal(backupProblems(both, 0)[0]?.code, 'recovery_keys_differ');
});

test('a new recovery key gets a backup without the usual pause, so that the controllers agree on it', async (t) => {
  const { clock, world, written } = createBed(t);
  await clock.advance(minuteMs);
  world.recipient = 'age1b';
  await clock.advance(minuteMs);
  assert.equal(written.length, 2);
});

test('a change of [backup] changes the basis, so that a restore does not lose it', () => {
  const tables = emptyTables('demo');
  assert.notDeepEqual(basisIn(tables, [], { backup: { copy_command: 'cp $1 /mnt' } }), basisIn(tables, [], {}));
});

test('after a jump of the clock, the due backup follows within seconds', async (t) => {
  const { clock, problems, written } = createBed(t);
  await clock.advance(minuteMs);
  clock.jumpWall(3 * dayMs);
  await clock.advance(10_000);
  assert.deepEqual([written.length, problems()], [2, []]);
});
