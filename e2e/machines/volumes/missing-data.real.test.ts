// PostgreSQL on booted machines loses its data in each ordinary way: it waits, and the commands that `why` names bring
// it back.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { containerOf, postgresData, postgresOf, sql } from '#e2e/machines/moving.ts';
import { installPrograms } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let first: Machine;
let second: Machine;

const ctl = (line: string): Promise<string> => first.must(`photoncloud-ctl --timeout 5m ${line}`);

function serverOf(name: string, volume: object = {}): Manifest {
  const server = postgresOf(name);
  const run = { ...(server['run'] as Manifest), volumes: [{ source: name, target: postgresData, ...volume }] };
  return { ...server, run, drain_s: 1, backup: { enabled: false } };
}

async function query(machine: Machine, service: string, text: string): Promise<string> {
  const container = await waitFor(`${service} to accept connections on ${machine.name}`, async () => {
    const id = await containerOf(machine, service);
    return id !== '' && (await machine.run(`docker exec ${id} pg_isready --host=127.0.0.1`)).code === 0 && id;
  });
  return sql(machine, container, text);
}

/** Each write of these tests creates a table. */
const write = (machine: Machine, service: string, table: string) => query(machine, service, `CREATE TABLE ${table} ()`);
const tablesOf = (machine: Machine, service: string) =>
  query(
    machine,
    service,
    "SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public'",
  );

const problems = async () =>
  JSON.parse((await first.run('photoncloud-ctl problems -o json')).stdout) as ClusterProblem[];

/**
 * Waits for a critical problem, and returns a function that runs the command with these first words from the advice of
 * `why`.
 */
async function critical(subject: string, reason: string): Promise<(words: string) => Promise<string>> {
  const found = await waitFor(`${reason} of ${subject}`, async () =>
    (await problems()).find((problem) => problem.subject.startsWith(subject) && problem.reason === reason),
  );
  assert.equal(found.severity, 'critical');
  const { stdout } = await first.run(`photoncloud-ctl why ${subject}`);
  return (words) => {
    const advised = new RegExp(`photoncloud-ctl (${words}[^;\\n]*)`).exec(stdout)?.[1] ?? assert.fail(stdout);
    return ctl(advised.replace('NAME', 'rescued').replace(/^(?:backup restore|volume choose)/, '$& --yes'));
  };
}

/** Ends the containers of these services, and runs a script before the agent sees that. */
function behindTheAgent(end: 'kill' | 'rm --force', services: string[], script: string): Promise<string> {
  const ids = services.map((name) => `$(docker ps --quiet --filter label=photoncloud.service=${name})`).join(' ');
  return second.must(
    `systemctl stop photoncloud-agent; docker ${end} ${ids}; ${script}; systemctl start photoncloud-agent`,
  );
}

before(async () => {
  cluster = await installCluster({ name: 'missing', machines: [{}, { agent: { pools: { fast: '/mnt/ssd' } } }] });
  first = cluster.machine(1);
  second = cluster.machine(2);
  await addDatabaseImages(cluster.machines, ['postgres']);
  const key = await first.must(`mkdir -p /srv/backups ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/backups
    cat ~/.ssh/backups.pub >>~/.ssh/authorized_keys; cat ~/.ssh/backups`);
  const hostKey = (await first.read('/etc/ssh/ssh_host_ed25519_key.pub')).split(' ').slice(0, 2).join(' ');
  await first.must(
    `photoncloud-ctl backup target add nas sftp://root@${first.ip}/srv/backups --host-key '${hostKey}'`,
    { input: key },
  );
  await second.must(
    'mkdir -p /mnt/ssd /srv/{disk,mounted}; mount -t tmpfs -o size=400m tmpfs /mnt/ssd; mount --bind /srv/disk /srv/mounted',
  );
  await ctl(`node cordon ${first.name}`);
  const servers = [
    { ...serverOf('db'), backup: {} },
    serverOf('dir', { source: '/srv/shop/pgdata' }),
    serverOf('disk', { source: '/srv/mounted' }),
    serverOf('pool', { pool: 'fast' }),
  ];
  await cluster.admin.apply(servers, '--wait', '--allow-host-access');
  await ctl(`node uncordon ${first.name}`);
  for (const name of ['db', 'disk', 'dir', 'pool']) await write(second, name, 'saved');
  await ctl('backup run db');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a deleted directory, an unmounted disk and a new disk of a pool start nothing until a mount or start-empty', async () => {
  const names = ['dir', 'disk', 'pool'];
  await behindTheAgent(
    'kill',
    names,
    'rm -r /srv/shop; umount /srv/mounted; umount --lazy /mnt/ssd; mount -t tmpfs -o size=400m tmpfs /mnt/ssd',
  );
  for (const name of names) {
    const follow = await critical(`service/${name}`, 'copy_missing');
    assert.equal(await containerOf(second, name), '');
    await (name === 'disk' ? second.must('mount --bind /srv/disk /srv/mounted') : follow('volume start-empty'));
  }
  for (const name of names) assert.equal(await tablesOf(second, name), name === 'disk' ? 'saved' : '');
  assert.equal((await first.run('photoncloud-ctl volume start-empty db')).code, 2);
  for (const name of names) await ctl(`delete service ${name}`);
});

test('a database whose volume was emptied waits until a restore', async () => {
  await waitFor('the record of the database', async () =>
    /"db": ?"[0-9a-f]{16}\.db"/.test(await ctl('get volume -o json')),
  );
  await behindTheAgent(
    'kill',
    ['db'],
    'find "$(docker volume inspect --format {{.Mountpoint}} db)" -mindepth 1 -delete',
  );
  const follow = await critical('service/db', 'copy_missing');
  await assert.rejects(ctl(`volume bind db/0 ${second.name}`), /db is missing or empty on node node-2/);
  await follow('backup restore');
  assert.equal(await tablesOf(second, 'db'), 'saved');
});

test('after docker volume rm, nothing starts, moves or is backed up until a restore', async () => {
  await behindTheAgent('rm --force', ['db'], 'docker volume rm db');
  const follow = await critical('service/db', 'copy_missing');
  await ctl('scale db=0 --wait');
  for (const line of [`volume move db --to ${first.name}`, 'backup run db']) {
    const { code, stderr, stdout } = await first.run(`photoncloud-ctl ${line}`);
    assert.match(stdout + stderr, /the data of db is missing on node node-2/);
    assert.equal(code, 1);
  }
  await ctl('scale db=1');
  await follow('backup restore');
  assert.equal(await tablesOf(second, 'db'), 'saved');
});

test('after node delete --force, the service waits until a restore', async () => {
  await write(second, 'db', 'unsaved');
  await second.cutPower();
  await revokeLease(cluster, `liveness/${second.name}`);
  await ctl(`node delete ${second.name} --force`);
  await setTimings(cluster.admin.ctl, { lease_s: 2, node_grace_s: 0 });
  const follow = await critical('service/db', 'data_on_deleted_node');
  await setTimings(cluster.admin.ctl, { lease_s: longLeaseS, node_grace_s: 30 });
  assert.equal(await containerOf(first, 'db'), '');
  await follow('backup restore');
  await write(first, 'db', 'later');
  assert.equal(await tablesOf(first, 'db'), 'later saved');
});

test('the machine returns: its copy is diverged, a service mounts a copy of it, and the operator chooses it', async () => {
  await second.boot();
  await second.must('systemctl stop photoncloud-agent');
  await second.must(await joinCommand(cluster.admin, `--node=${second.name}`));
  const follow = await critical(`node/${second.name}`, 'copy_diverged');
  await waitFor('the list to show it', async () => /^db +node-2 .* diverged/m.test(await ctl('volume list')));
  await follow('volume copy');
  await cluster.admin.apply([serverOf('rescued')]);
  await ctl(`volume bind rescued/0 ${second.name}`);
  assert.equal(await tablesOf(second, 'rescued'), 'saved unsaved');
  await follow('volume choose');
  assert.equal(await tablesOf(second, 'db'), 'saved unsaved');
  await waitFor('the mark of the other copy', async () => /^db +node-1 .* outdated/m.test(await ctl('volume list')));
  await waitFor('the end of the problem', async () =>
    (await problems()).every(({ reason }) => reason !== 'copy_diverged'),
  );
});

test('a wiped machine that replaces its node starts nothing until a restore or start-empty', async () => {
  await ctl('backup run db');
  await second.reinstall();
  await installPrograms(second);
  await addDatabaseImages([second], ['postgres']);
  await revokeLease(cluster, `liveness/${second.name}`);
  await second.must(await joinCommand(cluster.admin, `--node=${second.name}`, '--replace'));
  const db = await critical('service/db', 'copy_missing');
  const rescued = await critical('service/rescued', 'copy_missing');
  assert.doesNotMatch(await second.must('docker volume ls --quiet'), /^(db|rescued)$/m);
  await assert.rejects(ctl(`volume bind db/0 ${second.name}`), /node node-2 reports no copy/);
  await rescued('volume start-empty');
  await db('backup restore');
  assert.deepEqual([await tablesOf(second, 'db'), await tablesOf(second, 'rescued')], ['saved unsaved', '']);
});
