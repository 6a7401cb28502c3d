// The script of the members of a replicated PostgreSQL server, while their processes and disks hang. Each hang prints
// the time until the next acknowledged write.
import assert from 'node:assert/strict';
import { after, beforeEach, test, type TestContext } from 'node:test';
import { createDisk, type Disk } from '#testing/disk.ts';
import {
  allReady,
  docker,
  isReady,
  nameOf,
  primaryAmong,
  rejectStandbys,
  slots,
  sql,
  start,
  useMembers,
  without,
  write,
} from '#e2e/machines/member-containers.ts';
import { waitFor } from '#testing/scratch.ts';
import { memberFiles } from '#plan/databases/members.ts';

/** Of slot 0. */
let disk: Disk;

const inMember = (slot: number, script: string): Promise<string> => docker(['exec', nameOf(slot), 'sh', '-ec', script]);
const output = (slot: number): Promise<string> => docker(['logs', nameOf(slot)]);
const startedAt = (slot: number): Promise<string> => sql(slot, 'SELECT pg_postmaster_start_time()');
const postmaster = '$(head -n 1 $PGDATA/postmaster.pid)';
/** The member's script looks there first. */
const programs = '/usr/lib/postgresql/$PG_MAJOR/bin';
const writeProgram = (name: string, script: string): string =>
  `printf '%s\\n' '#!/bin/sh' '${script}' >${programs}/${name}; chmod +x ${programs}/${name}`;
const processNamed = (name: string): string => `$(grep -lx ${name} /proc/[0-9]*/comm | cut -d/ -f3)`;
const processTitled = (pattern: string): string => `$(grep -l '${pattern}' /proc/[0-9]*/cmdline | cut -d/ -f3)`;

async function synchronousStandbyOf(primary: number): Promise<number> {
  const { slot } = await waitFor('a synchronous standby', async () => {
    const state = await inMember(primary, 'etcdctl get /service/postgres/sync --print-value-only');
    return { slot: Number(/"sync_standby":"member(\d)"/.exec(state)?.[1] ?? assert.fail(state)) };
  });
  return slot;
}

/** Causes a hang, and returns the one of these members that then acknowledges a write. */
async function writesAfter(t: TestContext, hang: () => Promise<unknown>, candidates: number[]): Promise<number> {
  await hang();
  const beganMs = performance.now();
  const slot = await primaryAmong(candidates);
  t.diagnostic(`a write was acknowledged after ${((performance.now() - beganMs) / 1000).toFixed(0)} s`);
  return slot;
}

/** Does what the agent does with a container that has exited. */
async function restartAfterExit(slot: number): Promise<void> {
  const state = (): Promise<string> => docker(['inspect', '--format={{.State.Status}}', nameOf(slot)]);
  await waitFor('the member to exit', async () => (await state()) === 'exited');
  await docker(['start', nameOf(slot)]);
}

/** Keeps starting clients that write. If commits hang, they take all connections before the hang is certain. */
const keepWriting = (slot: number): Promise<string> =>
  docker([
    'exec',
    '--detach',
    nameOf(slot),
    'sh',
    '-c',
    `for _ in $(seq 200); do ${programs}/psql -U postgres -c 'INSERT INTO writes VALUES (0)' & sleep 0.05; done; wait`,
  ]);

useMembers(async () => {
  disk = await createDisk();
  await docker(['volume', 'create', '--opt=type=ext4', `--opt=device=${disk.device}`, nameOf(0)]);
  await start(0, 'first');
  await waitFor('the seed', () => isReady(0));
  await sql(0, 'CREATE TABLE writes (id int)');
  await Promise.all([start(1), start(2)]);
});
beforeEach(async () => {
  await allReady();
  await synchronousStandbyOf(await primaryAmong());
});
after(() => disk.remove());

test("the primary's disk is frozen: a standby takes over with every write", async (t) => {
  await keepWriting(0);
  try {
    await writesAfter(t, () => disk.freeze(), [1, 2]);
  } finally {
    await disk.thaw();
  }
  await restartAfterExit(0);
});

test("the primary's postmaster hangs: a standby takes over with every write", async (t) => {
  const primary = await primaryAmong();
  await writesAfter(t, () => inMember(primary, `kill -STOP ${postmaster}`), without(primary));
  assert.match(await output(primary), /killed PostgreSQL, which hangs: process \d+ neither responds nor works/);
  await restartAfterExit(primary);
});

test('the sender to the synchronous standby hangs: the primary restarts, with every write', async (t) => {
  const primary = await primaryAmong();
  const sender = await sql(primary, "SELECT pid FROM pg_stat_replication WHERE sync_state = 'sync'");
  await keepWriting(primary);
  await writesAfter(t, () => inMember(primary, `kill -STOP ${sender}`), slots);
  assert.match(await output(primary), /PostgreSQL restarts, because commits wait: sender \d+/);
});

test('the synchronous standby is paused, and then its postmaster hangs: the primary continues, and the standby restarts', async (t) => {
  const primary = await primaryAmong();
  const standby = await synchronousStandbyOf(primary);
  const started = await startedAt(primary);
  await writesAfter(t, () => docker(['pause', nameOf(standby)]), [primary]);
  await docker(['unpause', nameOf(standby)]);
  await inMember(standby, `kill -STOP ${postmaster}`);
  await restartAfterExit(standby);
  assert.equal(await startedAt(primary), started);
});

test('the replay of the synchronous standby hangs: it restarts, and one whose replay is only paused does not', async () => {
  const primary = await primaryAmong();
  const hung = await synchronousStandbyOf(primary);
  const paused = without(primary).find((slot) => slot !== hung) ?? assert.fail();
  const started = await startedAt(paused);
  await sql(paused, 'SELECT pg_wal_replay_pause()');
  assert.ok(await write(primary));

  await inMember(hung, `kill -STOP ${processTitled('startu[p]')}`);
  await restartAfterExit(hung);
  assert.match(await output(hung), /which hangs: process \d+ of the replication does not wake up/);
  await allReady();
  await sql(paused, 'SELECT pg_wal_replay_resume()');
  assert.equal(await startedAt(paused), started);
});

test('the receivers of both standbys hang: they restart, and commits continue', async (t) => {
  const hang = async (slot: number): Promise<void> => {
    await inMember(slot, `kill -STOP ${processTitled('walreceive[r]')}`);
    await restartAfterExit(slot);
  };
  const standbys = without(await primaryAmong());
  await writesAfter(t, () => Promise.all(standbys.map(hang)), slots);
});

test('a backend hangs in a switchover: a standby takes over with every write', async (t) => {
  const primary = await primaryAmong();
  await docker(['exec', '--detach', nameOf(primary), 'psql', '-U', 'postgres', '-c', 'SELECT pg_sleep(999)']);
  const sleeping = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  await inMember(primary, `kill -STOP ${await waitFor('the backend', () => sql(primary, sleeping))}`);

  const request = `import urllib.request as r; r.urlopen('http://127.0.0.1:8008/switchover', b'{"leader":"member${primary}"}')`;
  await writesAfter(t, () => docker(['exec', '--detach', nameOf(primary), 'python3', '-c', request]), without(primary));
});

test("the primary's etcd hangs: the check warns until its slow restart has ended, and PostgreSQL stays", async () => {
  const primary = await primaryAmong();
  const started = await startedAt(primary);
  // Its start takes longer than a hang may.
  await inMember(primary, writeProgram('etcd', 'sleep 22; exec /usr/bin/etcd "$@"'));
  await inMember(primary, `kill -STOP ${processNamed('etcd')}`);
  const warning = `warning: etcd of slot ${primary} is down`;
  await waitFor('the warning', async () => (await isReady(primary)).endsWith(warning));
  await waitFor('its end', async () => !(await isReady(primary)).includes('warning'));
  await inMember(primary, `rm ${programs}/etcd`);
  assert.equal(await startedAt(primary), started);
});

test("the primary's Patroni hangs: it restarts, and the server has one primary again", async (t) => {
  const primary = await primaryAmong();
  await inMember(primary, `kill -STOP ${processNamed('patroni')}`);
  const beganMs = performance.now();
  await waitFor('a Patroni that leads', async () => {
    const script = `python3 -c 'import urllib.request as r; r.urlopen("http://127.0.0.1:8008/primary", timeout=2)'`;
    return Promise.any(slots.map((slot) => inMember(slot, script).then(() => true)));
  });
  t.diagnostic(`a primary got calls after ${((performance.now() - beganMs) / 1000).toFixed(0)} s`);
  await waitFor('its restart', async () => (await output(primary)).includes('restarting Patroni'));
  await waitFor('one primary', async () => {
    const roles = await Promise.all(slots.map((slot) => sql(slot, 'SELECT pg_is_in_recovery()')));
    return roles.sort().join() === 'f,t,t';
  });
});

test('a primary that is busy, and then out of connections, is not killed', async () => {
  const primary = await primaryAmong();
  const started = await startedAt(primary);
  const psql = `${programs}/psql -U postgres`;
  // Each load lasts twice as long as a hang may.
  const spin = 'DO $x$ BEGIN WHILE clock_timestamp() < now() + interval $y$30s$y$ LOOP END LOOP; END $x$';
  await docker(['update', '--cpus=0.5', nameOf(primary)]);
  await inMember(primary, `for _ in $(seq 60); do ${psql} -c '${spin}' & done; wait`);
  await docker(['update', '--cpus=1', nameOf(primary)]);

  // The clients keep their connections until their input ends.
  const whileRefused = `until ${psql} -c SELECT 2>&1 | grep -q 'too many clients'; do sleep 1; done; sleep 30`;
  const connect = `for _ in $(seq 100); do until ${psql} <&3 2>/dev/null; do sleep 1; done & done; wait`;
  await inMember(primary, `{ ${whileRefused}; } | { ${connect}; } 3<&0`);

  assert.equal(await startedAt(primary), started);
  assert.ok(await write(primary));
});

test("a primary is not killed because its watcher's psql is too slow to connect", async () => {
  const primary = await primaryAmong();
  const started = await startedAt(primary);
  await inMember(primary, `mv ${programs}/psql /tmp; ${writeProgram('psql', 'echo >>/tmp/attempts; exec sleep 60')}`);
  // Four attempts in a row are a hang.
  await waitFor('six attempts', async () => Number(await inMember(primary, 'wc -l </tmp/attempts')) >= 6);
  await inMember(primary, `mv /tmp/psql ${programs}`);
  assert.equal(await startedAt(primary), started);
});

test('a hung primary without a synchronous standby is not killed, and its check says why', async () => {
  const primary = await primaryAmong();
  const started = await startedAt(primary);
  const admitStandbys = await rejectStandbys(primary);
  await inMember(primary, `kill -STOP ${postmaster}`);
  const check = `timeout 2 sh ${memberFiles.check} || :`;
  await waitFor('the check', async () => (await inMember(primary, check)).includes('no standby can take over'));
  await inMember(primary, `kill -CONT ${postmaster}`);
  await admitStandbys();
  await allReady();
  assert.equal(await startedAt(primary), started);
});
