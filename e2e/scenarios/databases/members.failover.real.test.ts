// The script of the members of a replicated PostgreSQL server, through starts, stops and losses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  acknowledged,
  allReady,
  docker,
  health,
  id,
  image,
  isReady,
  logs,
  nameOf,
  primaryAmong,
  rejectStandbys,
  remove,
  run,
  server,
  slots,
  sql,
  start,
  useMembers,
  wipe,
  without,
  write,
} from '#e2e/machines/member-containers.ts';
import { waitFor } from '#testing/scratch.ts';
import { partHost } from '#model/network/subsets.ts';
import { planDatabaseUpgrade } from '#plan/databases/upgrade.ts';

useMembers();

test('a member that has waited for a clone never creates a database, even as the seed in slot 0, but a new seed does', async () => {
  await start(0);
  await waitFor('the member to wait', async () => (await logs(0)).includes('waiting for a primary to clone'));
  await remove(0);
  await start(0, 'first');
  assert.equal(await docker(['wait', nameOf(0)]), '1');
  assert.match(await logs(0), /has no database/);
  await wipe(0);
  await start(0, 'first');
  assert.equal(await waitFor('the seed', () => isReady(0)), 'note: accepts writes');
  await wipe(0);
});

test('a single server keeps its data and parameters, accepts writes alone, and becomes strict with its first standby', async () => {
  await start(0, 'single');
  await waitFor('the server', () => docker(['exec', nameOf(0), 'pg_isready', '-h', '127.0.0.1']));
  await sql(0, 'CREATE TABLE writes (id int)');
  await sql(0, 'ALTER SYSTEM SET max_connections = 157');
  assert.ok(await write(0));
  await sql(0, 'ALTER SYSTEM SET synchronous_commit = off');
  await docker(['kill', '--signal=INT', nameOf(0)]);
  await docker(['wait', nameOf(0)]);
  await remove(0);
  await start(0, 'second');
  await primaryAmong([0]);
  await Promise.all([start(1), start(2)]);
  await allReady();
  assert.equal(await sql(2, 'SHOW max_connections'), '157');
  assert.equal(await isReady(1), 'note: lag up to 1 MiB');
  assert.equal(
    await sql(0, "SELECT split_part(split_part(pg_read_file('/proc/self/stat', 0, 500), ') ', 2), ' ', 17)"),
    '10',
    'niceness',
  );
  const admitStandbys = await rejectStandbys(0);
  assert.equal(await write(0), false);
  assert.equal(await isReady(0), 'note: commits wait for a standby');
  await waitFor('the check of a standby to fail', () =>
    assert.rejects(isReady(1), { stdout: /does not stream/ }).then(() => true),
  );
  await admitStandbys();
  await allReady();
});

test('the check passes with a warning while a setting lets a failover lose writes, or prevents it', async () => {
  const notes = (warning = ''): Promise<unknown> =>
    waitFor(
      `the warning "${warning}"`,
      async () => (await isReady(0)) === `note: accepts writes${warning && `; warning: ${warning}`}`,
    );
  await sql(0, 'CREATE ROLE app');
  for (const subject of ['SYSTEM', 'DATABASE template1', 'ROLE app']) {
    for (const text of [`ALTER ${subject} SET synchronous_commit = local`, 'SELECT pg_reload_conf()'])
      await sql(0, text);
    await notes('synchronous_commit is off');
    for (const text of [`ALTER ${subject} SET synchronous_commit = on`, 'SELECT pg_reload_conf()']) await sql(0, text);
    await notes();
  }
  const withSettings = (edit: string): Promise<string> => {
    const script = `sed '${edit}' $PGDATA/patroni.dynamic.json >/tmp/patroni.dynamic.json; PGDATA=/tmp ${health?.command?.join(' ')}`;
    return docker(['exec', nameOf(0), 'sh', '-ec', script]);
  };
  assert.match(
    await withSettings('s/"synchronous_mode": true/"synchronous_mode": false/'),
    /warning: synchronous_mode is off$/,
  );
  assert.match(await withSettings('s/^{/{"pause": true, /'), /warning: Patroni is paused$/);
});

test('a primary that gets its stop signal switches over first, and a seed that restarts founds nothing', async () => {
  await primaryAmong([0]);
  await docker(['stop', '--time=300', nameOf(0)]);
  assert.match(await docker(['logs', nameOf(0)]), /Patroni has switched over/);
  assert.ok((await Promise.all([1, 2].map((slot) => sql(slot, 'SELECT pg_is_in_recovery()')))).includes('f'));
  await primaryAmong([1, 2]);
  await docker(['start', nameOf(0)]);
  await allReady();
  assert.equal(await sql(0, 'SELECT pg_is_in_recovery()'), 't');
});

test('a seed that has lost its files founds no second server, and damaged files of etcd are replaced', async () => {
  const inVolume = (script: string) =>
    docker(['run', '--rm', `--volume=${nameOf(0)}:/data`, '--entrypoint=', image, 'sh', '-ec', script]);
  for (const damage of [
    'rm -r /data/seed /data/etcd',
    'for file in /data/etcd/member/wal/*; do echo damaged >$file; done',
  ]) {
    await remove(0);
    await inVolume(damage);
    await start(0, 'second');
    await allReady();
    assert.equal(await sql(0, 'SELECT pg_is_in_recovery()'), 't');
  }
});

test('a primary that is cut off acknowledges no write, and returns as a standby', async () => {
  const previous = await primaryAmong();
  await docker(['network', 'disconnect', id, nameOf(previous)]);
  assert.equal(await write(previous), false);
  await primaryAmong(without(previous));
  await docker(['network', 'connect', `--alias=${partHost('main', previous)}`, id, nameOf(previous)]);
  await allReady();
  assert.notEqual(await primaryAmong(), previous);
});

test('a member whose etcd is killed while it waits for a majority starts it again', async () => {
  const kill = 'kill -KILL $(grep -lx etcd /proc/[0-9]*/comm | cut -d/ -f3)';
  const [gone = 0, ...others] = slots;
  await remove(gone);
  await Promise.all(others.map((slot) => docker(['kill', nameOf(slot)])));
  // Alone, a member waits for a majority.
  const [first = 0, second = 0] = others;
  await docker(['start', nameOf(first)]);
  await waitFor('its etcd', () => docker(['exec', nameOf(first), 'sh', '-ec', kill]).then(() => true));
  await docker(['start', nameOf(second)]);
  await waitFor('a majority', () => docker(['exec', nameOf(first), 'etcdctl', 'put', 'probe', '1']));
  await start(gone);
  await allReady();
  await primaryAmong();
});

test('a primary that has lost its disk replaces its member of etcd, and clones its successor', async () => {
  const previous = await primaryAmong();
  await wipe(previous);
  await start(previous);
  await primaryAmong(without(previous));
  await allReady();
  assert.equal(
    (await docker(['exec', nameOf(previous), 'etcdctl', 'member', 'list'])).match(/, started, .*false$/gm)?.length,
    3,
  );
});

test('a standby whose WAL the primary has deleted clones it again', async () => {
  const primary = await primaryAmong();
  const [behind = 0] = without(primary);
  await remove(behind);
  await primaryAmong([primary]);
  for (const text of ['ALTER SYSTEM SET wal_keep_size = 0', 'SELECT pg_reload_conf()']) await sql(primary, text);
  for (let round = 0; round < 3; round++)
    for (const text of ['SELECT pg_switch_wal()', 'CHECKPOINT']) await sql(primary, text);
  await start(behind);
  await allReady();
  assert.match(await docker(['logs', nameOf(behind)]), /cloning the primary again/);
});

test('the dump of an upgrade accepts only a member that has stopped after the primary', async () => {
  const record = { service: 'main', slot: '0', node_id: 'a', sources: [], created_at: '2026-12-01T00:00:00Z' };
  const { command = [] } = planDatabaseUpgrade(server, server, { id: 'a', slot: record })?.dump.run ?? {};
  const dump = (slot: number): Promise<string> => {
    const options = [
      `--volume=${nameOf(slot)}:${run.volumes?.[0]?.target}`,
      `--env=PGDATA=${run.env?.['PGDATA']}`,
      '--tmpfs=/upgrade',
    ];
    return docker([
      'run',
      '--rm',
      '--network=none',
      '--entrypoint=',
      '--env=POSTGRES_PASSWORD=secret',
      ...options,
      image,
      ...command,
    ]);
  };
  const primary = await primaryAmong();
  const [early = 0, late = 0] = without(primary);
  await sql(primary, 'CHECKPOINT');
  await primaryAmong([primary]);
  await waitFor(
    'the last write',
    async () => (await sql(early, `SELECT count(*) FROM writes WHERE id = ${acknowledged.at(-1)}`)) === '1',
  );
  for (const slot of [early, primary, late]) await docker(['stop', '--time=300', nameOf(slot)]);
  await assert.rejects(dump(early), /may lack writes: it has not seen the shutdown of the primary\n$/);
  await dump(late);
  await docker(['start', ...slots.map(nameOf)]);
  await allReady();
});

test('after all members have lost their power, one continues with every acknowledged write', async () => {
  await primaryAmong();
  await Promise.all(slots.map(remove));
  await Promise.all(slots.map((slot) => start(slot)));
  await primaryAmong();
  await allReady();
});

test('a standby that is the only member left continues as a seed, and five members have two synchronous standbys', async () => {
  const [last = 0] = without(await primaryAmong());
  await waitFor(
    'the last write',
    async () => (await sql(last, `SELECT count(*) FROM writes WHERE id = ${acknowledged.at(-1)}`)) === '1',
  );
  await Promise.all([remove(last), ...without(last).map(wipe)]);
  await start(last, 'third');
  await primaryAmong([last]);
  slots.push(3, 4);
  await Promise.all(without(last).map((slot) => start(slot)));
  await allReady();
  await waitFor(
    'two of them',
    async () => (await sql(last, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'")) === '2',
  );
});
