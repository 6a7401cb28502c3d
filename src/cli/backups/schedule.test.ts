// The schedule and the `recover` that a user sets for a stack in the cluster.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { stackProject } from '#cli/testing/stack-project.ts';
import { deployerOf, expect, run } from '#cli/testing/users.ts';
import { keyOf } from '#model/core/keys.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';

const s3 = { type: 's3', location: 'https://s3.example/bucket' };

function filesOf({ others = {}, top = {}, web = {} } = {}) {
  const services = { web: { image: 'localhost/web:1', volumes: ['data:/data'], ...web }, ...others };
  return { 'compose.yaml': JSON.stringify({ 'x-photoncloud': top, services, volumes: { data: null } }) };
}

/** Deploys `shop` to a cluster with one machine and one backup target. */
async function start(t: TestContext, files = filesOf(), storage = s3) {
  const shop = await stackProject(t);
  const { context } = shop;
  const target = { name: 'far', storage, created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'backup-target', 'far'), target);
  await putAlive(context, 'a');
  await shop.deploy(files);
  return {
    ...shop,
    /** Runs the command, and matches its output together with the schedule that it shows afterwards. */
    schedule: async (args: string[], code: number, pattern = /(?:)/, as: Parameters<typeof run>[0] = context) => {
      const changed = args.length > 0 ? await expect(run(as, ['backup', 'schedule', 'shop', ...args]), code) : '';
      const output = changed + (await expect(run(as, ['backup', 'schedule', 'shop']), 0));
      assert.match(output, pattern);
      return output;
    },
    settings: async () => backupSettingsOf(await shop.service(), (await readSnapshot(context)).snapshot.tables),
  };
}

test('--recover gives a service a fence and a backup each minute, and names its price', async (t) => {
  const { context, schedule, service, settings } = await start(t);
  await schedule([], 0, /^Schedule: +@daily in UTC \(default\), to far\nRecover: +off\n$/);

  const output = await schedule(['--recover'], 0, /an outage of the store stops the app/, deployerOf(context));
  assert.match(output, /No second machine is up/);
  assert.match(output, /Recover: +shop-web, from a backup up to 5 minutes old\n/);
  assert.partialDeepStrictEqual(await service(), { recover: { max_age_s: 300 }, disconnect: { stop_after_s: 30 } });
  assert.equal((await settings()).schedule?.cron, '* * * * *');

  await putAs(context, keyOf('demo', 'node', 'b'), { node_id: 'b', ip: '10.0.0.2', state: 'active' });
  await putAlive(context, 'b');
  assert.doesNotMatch(await schedule(['--max-age', '10m'], 0, /up to 10 minutes old/), /second machine/);
});

test('the choice outlasts deployments and rollbacks, replaces that of the files, and is removed again', async (t) => {
  const { deploy, record, schedule, service, settings, stack } = await start(t);
  await schedule(['@hourly', '--recover'], 0, /up to 2 hours old/);

  const top = { backup: { schedule: '0 3 * * *', keep: { daily: 2 } }, recover: { max_age_s: 99_999 } };
  const output = await deploy(filesOf({ top, web: { image: 'localhost/web:2' } }), '--no-backup');
  assert.match(output, /x-photoncloud\.recover.*backup schedule has set/s);
  assert.deepEqual((await service()).recover, { max_age_s: 7200 });
  assert.partialDeepStrictEqual(await settings(), { schedule: { cron: '@hourly' }, keep: { daily: 2 } });

  await schedule(['default', '--no-recover'], 0, /0 3 \* \* \* in UTC \(default\).*\(set in the files\)/s);
  assert.equal((await record())?.backup_overrides, undefined);
  await schedule(['--no-recover'], 1, /its recover was not set in the cluster/);
  await schedule(['@weekly'], 0, /too long for the recover.max_age_s of shop-web/);

  await expect(stack(['rollout undo', '--to', '1', '--no-backup']), 0);
  assert.equal((await settings()).schedule?.cron, '@weekly');
});

test('--no-recover removes the fence too, and keeps the schedule', async (t) => {
  const { schedule, service } = await start(t);
  await schedule(['--recover'], 0);
  await schedule(['--no-recover'], 0, /Schedule: +\* \* \* \* \* in UTC, to far\nRecover: +off/);
  const { disconnect, recover } = await service();
  assert.deepEqual([disconnect, recover], [undefined, undefined]);
});

test('a schedule alone makes no deployment, turns the backups on, and names a service that keeps its own', async (t) => {
  const { deploy, record, schedule, settings } = await start(t, filesOf({ top: { backup: { enabled: false } } }));
  await schedule([], 0, /Schedule: +none/);
  await schedule(['@hourly'], 0);
  assert.equal((await settings()).schedule?.cron, '@hourly');
  assert.equal((await record())?.deployment, 1);

  await deploy(filesOf({ web: { 'x-photoncloud': { backup: { schedule: '@weekly' } } } }));
  await schedule(['@daily'], 0, /shop-web keeps its own schedule, @weekly/);
});

test('without a target, the schedule is shown, and that no backup runs', async (t) => {
  const { context, deploy } = await stackProject(t);
  await deploy(filesOf());
  const schedule = (...args: string[]) => run(context, ['backup', 'schedule', 'shop', ...args]);
  await expect(schedule(), 0, /^Schedule: +@daily in UTC \(default\), but no backup runs until its target is added\n/);
  await expect(schedule('@hourly'), 0, /No backup runs until the cluster has a target: .*backup target add/);
  await expect(schedule(), 0, /^Schedule: +@hourly in UTC, but no backup runs until its target is added\n/);
});

test('a recover that could not work is refused, and nothing is written', async (t) => {
  const local = await start(t, filesOf(), { type: 'directory', location: '/far' });
  await local.schedule(['--recover'], 2, /needs backups on S3 or SFTP, and its target is the directory far/);
  assert.equal((await local.record())?.backup_overrides, undefined);

  const { record, schedule } = await start(t);
  await schedule(['often'], 2, /"often" is no schedule/);
  await schedule(['--max-age', '1h'], 2, /needs recover/);
  await schedule(['--recover'], 0);
  await schedule(['0 9,10 * * *'], 2, /up to 23h apart.*older than 5m/s);
  assert.deepEqual((await record())?.backup_overrides, { schedule: '* * * * *', max_age_s: 300 });
});

test('--recover warns of a bind mount, but not of a socket or one that is read-only', async (t) => {
  const { deploy, schedule } = await start(t);
  const volumes = ['data:/data', '/srv/media:/media', '/srv/fonts:/fonts:ro', '/run/mail.sock:/mail.sock'];
  await deploy(filesOf({ web: { volumes } }), '--allow-host-access');
  const output = await schedule(['--recover'], 0);
  assert.deepEqual(output.match(/cannot restore \S+ \S+ is a bind mount/g), [
    'cannot restore shop-web: /srv/media is a bind mount',
  ]);
});

test('--recover warns of a database server that has neither replicas nor its own recover', async (t) => {
  const { context, deploy, schedule } = await start(t);
  for (const [id, ip] of Object.entries({ b: '10.0.0.2', c: '10.0.0.3' })) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip, state: 'active' });
    await putAlive(context, id);
  }
  await expect(run(context, ['db', 'create', 'postgres:17', 'single']), 0);
  await expect(run(context, ['db', 'create', 'postgres:17', 'triple', '--replicas', '3']), 0);
  const databases = ['single', 'triple'].map((server) => ({ server, env: `${server.toUpperCase()}_URL` }));
  await deploy(filesOf({ web: { 'x-photoncloud': { databases } } }));
  const output = await schedule(['--recover'], 0);
  assert.deepEqual(output.match(/does not cover the database server \w+/g), [
    'does not cover the database server single',
  ]);
});

test('a schedule that pauses at night or on weekends is too rare for a short maximum age', async (t) => {
  const { schedule } = await start(t);
  const refused = (cron: string, gap: RegExp) => schedule([cron, '--recover', '--max-age', '2h'], 2, gap);
  await refused('* * * * 1-5', /up to 2d\S* apart/);
  await refused('* 6-22 * * *', /up to 8h apart/);
});

test('--recover does not choose a backup each minute for an app that stops for it', async (t) => {
  const { record, schedule } = await start(t, filesOf({ top: { backup: { stop: true } } }));
  await schedule(['--recover'], 2, /shop-web stops for each backup, and would do so each minute/);
  assert.equal((await record())?.backup_overrides, undefined);
  await schedule(['@hourly', '--recover'], 0, /shop-web stops for each backup\n.*up to 2 hours old/s);
});

test("--recover warns of a job that writes to the app's volume, and of a service's own directory target", async (t) => {
  const { context, deploy, schedule } = await start(t);
  const near = { name: 'near', storage: { type: 'directory', location: '/near' }, created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'backup-target', 'near'), near);
  const jobOf = (volume: string) => ({ image: 'localhost/job:1', volumes: [volume] });
  const done = { condition: 'service_completed_successfully' };
  const web = { depends_on: { check: done, migrate: done }, 'x-photoncloud': { backup: { target: 'near' } } };
  await deploy(filesOf({ web, others: { check: jobOf('data:/data:ro'), migrate: jobOf('data:/data') } }));

  const output = await schedule(['--recover'], 0, /shop-web keeps its own target, near, which is not on S3 or SFTP/);
  assert.deepEqual(output.match(/cannot restore \S+ the job \S+ writes to \w+/g), [
    'cannot restore shop-web: the job shop-migrate writes to shop_data',
  ]);
});
