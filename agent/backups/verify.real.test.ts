// Backups of a directory with SQLite, their verification and their repair, with real restic and sqlite3.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { Progress } from '#agent/volumes/orders/handler.ts';
import { condaProgram } from '#testing/real-parts.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { damages } from '#platform/system/testing/damage.ts';
import { backUp } from './backup.ts';
import { maintainRepository, reportingDamage } from './maintenance.ts';
import { Pauses } from './pause.ts';
import { prepareRestore, verify } from './restore.ts';
import { Scratch } from './scratch.ts';
import { appDirectory } from './testing/app-directory.ts';

/** Its directory has two databases, and a file of another format. */
function appOn(t: TestContext) {
  const { context: agent, newOrder, root, sh, source } = appDirectory(t);
  sh("for name in app cache; do sqlite3 $name.db 'CREATE TABLE rows (n)'; done; head -c 4096 /dev/urandom >bolt.db");

  const scratch = new Scratch(agent.copies, agent.marks, undefined);
  // Without Docker there is no named volume, so the copies of SQLite go beside the directory.
  const create = scratch.create.bind(scratch);
  scratch.create = (id, volume, beside) => create(id, { ...volume, source: resolve(source, volume.source) }, beside);
  const context = { ...agent, pauses: new Pauses(agent, agent), scratch };

  const reports: Progress[] = [];
  const run = async (task: 'backup' | 'verify' | 'restore', more: Partial<VolumeOrder> = {}): Promise<Progress> => {
    const order = newOrder(task, more);
    const attempt = { order, signal: t.signal, report: (progress: Progress) => void reports.push(progress) };
    if (order.maintenance) return maintainRepository(context, attempt, order.maintenance);
    try {
      return await reportingDamage({ backup: backUp, verify, restore: prepareRestore }[task])(context, attempt);
    } finally {
      if (task !== 'restore') await scratch.remove(() => true);
    }
  };
  return { sh, run, reports, root, backUp: () => run('backup', { content: 'dump' }) };
}

const namesApp = /SQLite can no longer open \/volumes\/\S+\/app\.db: /;

test('a database without its header fails the verification of each later backup, until the app deletes it', async (t) => {
  const app = appOn(t);
  assert.equal((await app.backUp()).problem, undefined);
  for (const damage of ['dd if=/dev/zero of=app.db bs=100 count=1 conv=notrunc status=none', ': >app.db']) {
    app.sh(damage);
    const { problem } = await app.backUp();
    await assert.rejects(app.run('verify'), namesApp);
    assert.match(problem ?? '', namesApp);
  }
  app.sh('rm app.db');
  assert.equal((await app.backUp()).problem, undefined);
  assert.equal((await app.run('verify')).opened, true);
});

test('a backup with a stop notices an emptied database, and one backup with dump: [] accepts the file', async (t) => {
  const app = appOn(t);
  await app.run('backup');
  app.sh(': >app.db');
  for (const step of ['prepare', 'final'] as const) await app.run('backup', { step });
  await assert.rejects(app.run('verify'), namesApp);
  await app.run('backup', { app: { service: 'web', slot: 0, run: { image: 'built' }, backup: { dump: [] } } });
  assert.equal((await app.backUp()).problem, undefined);
});

test('a file with a WAL and no header makes even the first backup only readable', async (t) => {
  const app = appOn(t);
  app.sh(
    `sqlite3 app.db '.dbconfig no_ckpt_on_close on' 'PRAGMA journal_mode = WAL; INSERT INTO rows VALUES (1)'; : >app.db`,
  );
  await app.backUp();
  const { opened, problem } = await app.run('verify');
  assert.equal(opened, false);
  assert.match(problem ?? '', /app\.db: damaged or encrypted/);
});

test('the changing files of a MongoDB beside SQLite make a backup only readable', async (t) => {
  const app = appOn(t);
  app.sh('mkdir mongo; echo WiredTiger >mongo/WiredTiger');
  assert.match((await app.backUp()).problem ?? '', /the MongoDB in \S+\/mongo has no dump/);
  assert.equal((await app.run('verify')).opened, false);
});

test("without a dump, the backup of a database's client saves its files, and that of a server fails", async (t) => {
  // This agent has no engine, so each dump fails.
  const { run, sh } = appOn(t);
  const backUpWith = (command: string[]): Promise<Progress> =>
    run('backup', { content: 'dump', app: { service: 'web', slot: 0, run: { image: 'postgres:17', command } } });

  const saved = await backUpWith(['sh', '-c', 'while psql -h db -f report.sql; do sleep 60; done']);
  assert.equal(saved.problem, undefined);
  assert.equal((await run('verify')).problem, undefined);

  await assert.rejects(backUpWith(['postgres']));
  sh('mkdir -p pg/base pg/global; echo 17 >pg/PG_VERSION; touch pg/global/pg_control pg/postmaster.pid');
  await assert.rejects(backUpWith(['/start.sh']));
});

test('a node repairs its directory, restores the undamaged files, and verifies a new backup beside a damaged one', async (t) => {
  const path = process.env['PATH'];
  t.after(() => (process.env['PATH'] = path));
  process.env['PATH'] = `${dirname(condaProgram('restic'))}:${path}`;
  const app = appOn(t);
  app.sh(`rm *.db; head -c 200000 /dev/urandom >'a [*] "\\ ä'; echo rows >'a b "\\ ä'`);
  const { id = '' } = (await app.run('backup')).snapshot ?? {};
  damages['a flipped byte in a pack of data'](`${app.root}/target/web`);
  await assert.rejects(app.run('verify'), /it is damaged/);
  assert.deepEqual(app.reports.at(-1), { inconclusive: false, is_damaged: true });
  assert.deepEqual((await app.run('verify', { maintenance: { work: 'repair' } })).damaged, [id]);

  app.sh('rm a\\ \\[*');
  await app.run('backup');
  assert.equal((await app.run('verify')).is_damaged, true);
  await assert.rejects(app.run('verify', { snapshot: id }), /it is damaged/);

  assert.match((await app.run('restore', { snapshot: id, skips_damaged: true })).problem ?? '', /lacks 1 damaged path/);
  const restored = join(app.root, readdirSync(app.root).find((name) => name.includes('scratch')) ?? assert.fail());
  assert.deepEqual(readdirSync(restored), ['a b "\\ ä', 'photoncloud.damaged']);
  assert.match(readFileSync(`${restored}/photoncloud.damaged`, 'utf8'), /\/a \[\*\] /);

  await app.run('verify', { maintenance: { work: 'delete_damaged', damaged: [id] } });
  assert.equal((await app.run('verify')).is_damaged, undefined);
});

test('an order that runs again after a restart of the agent reports that it has saved twice', async (t) => {
  const app = appOn(t);
  const run = () => app.run('backup', { order_id: 'repeated' });
  assert.deepEqual([(await run()).was_repeated, (await run()).was_repeated], [undefined, true]);
  assert.equal((await app.backUp()).was_repeated, undefined);
});
