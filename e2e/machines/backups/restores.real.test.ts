// Restores from backups over SFTP on booted machines: in place, after the loss of a machine, and after the loss of the
// whole cluster.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { readRecord, readStore, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type Manifest, serviceOf } from '#e2e/scenarios/support.ts';
import type { Backup, Node } from '#model/core/generated.ts';
import { topics } from '#cli/help/topics.ts';
import { installPorts } from '#model/install/installation.ts';
import { quote } from '#install/ssh/shell.ts';
import { clusterBackupOfNow } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { postgresImage, postgresOf } from '#e2e/machines/moving.ts';
import { installPrograms } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let first: Machine;
let second: Machine;
/** Has the backups, and is no node. */
let nas: Machine;
let recoveryKey: string;
let file: Buffer;

const withData = (name: string, fields: Manifest = {}, run: Manifest = {}): Manifest =>
  serviceOf(
    name,
    { backup: {}, drain_s: 1, ...fields },
    { image: busyboxImage, volumes: [{ source: name, target: '/data' }], ...run },
  );
const ctl = (line: string, on = first): Promise<string> => on.must(`photoncloud-ctl --timeout 5m ${line}`);
const containerOf = async (machine: Machine, service: string): Promise<string> =>
  (await machine.must(`docker ps --quiet --filter label=photoncloud.service=${service}`)).trim();

async function inside(machine: Machine, service: string, script: string): Promise<string> {
  const id = await waitFor(`${service} on ${machine.name}`, () => containerOf(machine, service));
  return machine.must(`docker exec ${id} sh -c ${quote(script)}`);
}

/** The rows in the volumes whose names match, sorted. */
const rowsIn = (machine: Machine, pattern: string): Promise<string> =>
  machine.must(`cat /var/lib/docker/volumes/${pattern}/_data/row | sort`);

/** Writes a row and backs it up. Returns the time of that backup. */
async function save(machine: Machine, service: string, row: string): Promise<string> {
  await inside(machine, service, `echo ${row} >/data/row`);
  await ctl(`backup run ${service}`);
  return (
    (await readRecord<Backup>(cluster, `backups/slots/${service}/0`))?.snapshots[0]?.at ??
    assert.fail('no backup is recorded')
  );
}

const whyMatches = (service: string, pattern: RegExp, on = first): Promise<string> =>
  waitFor(`why ${service} to say ${pattern.source}`, async () => {
    const { stdout } = await on.run(`photoncloud-ctl why ${service}`);
    return pattern.test(stdout) && stdout;
  });

before(async () => {
  cluster = await installCluster({ name: 'restores', machines: [{}, {}, { name: 'nas', joins: false }] });
  first = cluster.machine(1);
  second = cluster.machine(2);
  nas = cluster.machine(3);
  const key = await nas.must(`mkdir -p /srv/backups ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
    cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys; ssh-keyscan ${nas.ip} >~/.ssh/known_hosts; cat ~/.ssh/id_ed25519`);
  const hostKey = (await nas.read('/etc/ssh/ssh_host_ed25519_key.pub')).split(' ').slice(0, 2).join(' ');
  await first.must(`photoncloud-ctl backup target add nas sftp://root@${nas.ip}/srv/backups --host-key '${hostKey}'`, {
    input: key,
  });
  await ctl(`node cordon ${first.name}`);
  const recovering = withData('auto', { recover: { max_age_s: 3600 }, disconnect: { stop_after_s: 20 } });
  await cluster.admin.apply([withData('notes'), recovering], '--wait');
  await ctl(`node uncordon ${first.name}`);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a restore to a time, to a new volume and in place keeps what it replaces; a failed one stops nothing', async () => {
  const at = await save(second, 'notes', 'one');
  await save(second, 'notes', 'two');
  await inside(second, 'notes', 'echo unsaved >/data/row');
  const container = await containerOf(second, 'notes');
  const failed = await first.run('photoncloud-ctl backup restore --yes notes --at 2020-01-01');
  assert.equal(failed.code, 1);
  assert.match(failed.stdout + failed.stderr, /has no backup of 2020-01-01/);
  await ctl(`backup restore notes --at ${at} --as earlier`);
  assert.equal(await rowsIn(second, 'earlier'), 'one\n');
  assert.equal(await containerOf(second, 'notes'), container);

  const restored = await ctl('backup restore --yes notes');
  assert.equal(await inside(second, 'notes', 'cat /data/row'), 'two\n');
  const advice = /kept in:\n {2}(\S+) on (\S+)\n.*volume copy VOLUME NEW-NAME --node NODE\n/;
  const [, previous, node] = advice.exec(restored) ?? assert.fail(restored);
  await ctl(`volume copy ${previous} replaced --node ${node}`);
  assert.equal(await rowsIn(second, 'replaced'), 'unsaved\n');
  assert.equal(await rowsIn(second, 'notes.outdated-*'), 'unsaved\n');
});

test('one command returns a file or a directory while the app runs, keeps what it replaces, and fails for a wrong path', async () => {
  await inside(second, 'notes', 'cd /data; mkdir up; echo saved | tee up/a up/b; chmod 640 up/*; chown -R 33:34 up');
  await ctl('backup run notes');
  await inside(second, 'notes', 'cd /data/up; rm a; echo later | tee b c');
  const container = await containerOf(second, 'notes');

  const wrong = await first.run('photoncloud-ctl backup restore --yes notes --path /data/up/typo 2>&1');
  assert.equal(wrong.code, 1);
  assert.match(wrong.stdout, /\/data\/up\/typo of notes\/0: .*it is not in the backup of/);
  assert.doesNotMatch((await first.run('photoncloud-ctl problems')).stdout, /restore/);

  assert.match(await ctl('backup restore --yes notes --path /data/up/a'), /\/data\/up\/a in notes is restored from/);
  assert.equal(
    await inside(second, 'notes', "cd /data/up; cat a b; stat -c '%a %u:%g' a"),
    'saved\nlater\n640 33:34\n',
  );

  const merged = await ctl('backup restore --yes notes --path /data/up');
  const kept = /kept in (notes\.outdated-\w+)/.exec(merged)?.[1] ?? assert.fail(merged);
  assert.equal(await inside(second, 'notes', 'cd /data/up; cat a b c'), 'saved\nsaved\nlater\n');
  assert.equal(await containerOf(second, 'notes'), container);
  await waitFor('the kept files', async () => {
    return (await first.run(`photoncloud-ctl volume copy ${kept} kept-files --node ${second.name}`)).code === 0;
  });
  assert.equal(await second.must('cat /var/lib/docker/volumes/kept-files/_data/up/*'), 'later\n');
  await ctl(`volume delete ${kept} --yes`);
  assert.doesNotMatch(await second.must('docker volume ls --quiet'), new RegExp(kept));
});

test('with only a login to the API, the steps of explain get a file and a row back, and keep the newer ones', async () => {
  const user = 'laptop';
  await first.must(
    `useradd --create-home ${user}; photoncloud-ctl cert root >/home/${user}/ca.crt; chmod 644 /home/${user}/ca.crt`,
  );
  const login = `cd; photoncloud-ctl login ${first.ip}:${installPorts.controller} --ca-file ca.crt --token-file -`;
  await first.must(login, { user, input: await ctl('user token create --role operator') });
  const remote = (line: string): Promise<string> => first.must(`cd; photoncloud-ctl --timeout 5m ${line}`, { user });
  const follow = async (name: string, image: string): Promise<void> => {
    const { compose = '', examples = {} } = topics[name] ?? assert.fail(name);
    await first.write(`/home/${user}/compose.yaml`, compose.replace(/image: .*/, `image: ${image}`), 0o644);
    for (const line of Object.values(examples)) await remote(line.replace(/^volume delete/, '$& --yes'));
  };
  const psql = (query: string): Promise<string> => remote(`exec -T shop-db psql -U shop -Atc ${quote(query)}`);
  await addDatabaseImages([second], ['postgres']);
  const server = postgresOf('shop-db');
  const run = { ...(server['run'] as Manifest), env: { POSTGRES_USER: 'shop', POSTGRES_PASSWORD: 'secret' } };
  await ctl(`node cordon ${first.name}`);
  await cluster.admin.apply([withData('shop-web'), { ...server, run, backup: {}, drain_s: 1 }], '--wait');
  await ctl(`node uncordon ${first.name}`);
  await inside(second, 'shop-web', 'echo saved >/data/logo.png');
  await psql('CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (7)');
  for (const service of ['shop-web', 'shop-db']) await ctl(`backup run ${service}`);
  await inside(second, 'shop-web', 'rm /data/logo.png; echo newer >/data/new.png');
  await psql('DELETE FROM orders; INSERT INTO orders VALUES (8)');

  await follow('restore-files', busyboxImage);
  assert.equal(await inside(second, 'shop-web', 'cat /data/*.png'), 'saved\nnewer\n');
  await follow('restore-rows', postgresImage);
  assert.equal(await psql('SELECT id FROM orders ORDER BY id'), '7\n8\n');
  assert.doesNotMatch(await second.must('docker volume ls --quiet'), /^(old|rescue)/m);
  for (const service of ['shop-web', 'shop-db']) {
    await ctl(`delete service ${service} --wait`);
    await ctl(`volume delete ${service} --yes`);
  }
});

test('the previous revision returns with its data, and not if the restore fails', async () => {
  const at = await save(second, 'notes', 'schema-1');
  await cluster.admin.apply([withData('notes', {}, { env: { VERSION: '2' } })], '--wait');
  await inside(second, 'notes', 'echo schema-2 >/data/row');
  assert.equal((await first.run('photoncloud-ctl backup restore --yes notes --at 2020-01-01 --to-revision 1')).code, 1);
  assert.equal(await inside(second, 'notes', 'echo "$VERSION"; cat /data/row'), '2\nschema-2\n');
  await ctl(`backup restore --yes notes --at ${at} --to-revision 1`);
  assert.equal(await inside(second, 'notes', 'echo "$VERSION"; cat /data/row'), '\nschema-1\n');
});

test('if an agent is dead, recover waits for its fence; once the machine is off, the command of why restores other data', async () => {
  await save(second, 'auto', 'saved');
  for (const service of ['auto', 'notes']) await inside(second, service, 'echo later >/data/row');
  await second.must('systemctl stop photoncloud-agent');
  await revokeLease(cluster, `liveness/${second.name}`);
  await setTimings(cluster.admin.ctl, { lease_s: 2, node_grace_s: 0 });
  await whyMatches('notes', /which is failed/);
  await setTimings(cluster.admin.ctl, { lease_s: longLeaseS, node_grace_s: 30 });
  const refused = await first.run('photoncloud-ctl backup restore --yes notes');
  assert.match(refused.stderr, /its instance may still run/);
  assert.equal(await inside(first, 'auto', 'cat /data/row'), 'saved\n');
  assert.equal(await containerOf(second, 'auto'), '');

  await second.cutPower();
  const why = await whyMatches('notes', /is on node node-2, which is failed; its last backup is from \S+, \w+ ago/);
  await ctl(/photoncloud-ctl (backup restore .*)/.exec(why)?.[1] ?? assert.fail(why));
  assert.equal(await inside(first, 'notes', 'cat /data/row'), 'schema-1\n');
});

test('the machine returns after its node was deleted: its copies stay, are diverged, and no app starts on them', async () => {
  await ctl(`node delete ${second.name} --force`);
  await second.boot();
  await second.must(await joinCommand(cluster.admin, `--node=${second.name}`));
  await waitFor(
    'its orders to be done',
    async () => (await readStore(cluster, `orders/${second.name}/`)).records.size === 0,
  );
  assert.equal(await rowsIn(second, '{auto,notes}'), 'later\nlater\n');
  const marked = async (): Promise<string[]> =>
    (await readRecord<Node>(cluster, `nodes/${second.name}`))?.marked_volumes ?? [];
  await waitFor('the marks', async () => new Set(await marked()).isSupersetOf(new Set(['auto', 'notes'])));
  await waitFor('the problem', async () =>
    /copy_diverged.*\bauto\b/.test((await first.run('photoncloud-ctl problems')).stdout),
  );
  assert.equal(
    await second.must('docker events --since 1 --until 0s --filter event=start --filter label=photoncloud.service'),
    '',
  );
});

test('the controller and cluster backup save the cluster in the target, where restic alone finds it', async () => {
  recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(await ctl('cluster recovery-key'))?.[0] ?? assert.fail('no key was printed');
  // The controller must not write to the repository during the next commands.
  await clusterBackupOfNow(first);
  const printed = await ctl('cluster backup /tmp/prod.age --target nas');
  await nas.must(/without the cluster: (.*)/.exec(printed)?.[1] ?? assert.fail(printed));
  file = Buffer.from(await nas.must('base64 /tmp/prod.age'), 'base64');
  assert.equal(file.toString('base64'), await first.must('base64 -w0 /tmp/prod.age'));
});

async function restoreCluster(machine: Machine, flags = ''): Promise<string> {
  await machine.write('/tmp/prod.age', file);
  return machine.must(`photoncloud-ctl install --no-ingress --restore /tmp/prod.age ${flags}`, { input: recoveryKey });
}

test('a drill restores the data from the file and the recovery key, names a backup that is newer than the file, and writes none', async () => {
  await save(first, 'notes', 'newer');
  const output = await restoreCluster(nas, '--drill');
  await Promise.all([first.cutPower(), second.cutPower()]);
  assert.equal(await inside(nas, 'notes', 'cat /data/row'), 'schema-1\n');
  for (const line of ['backup run notes', 'cluster backup /tmp/drill.age --target nas'])
    assert.match((await nas.run(`photoncloud-ctl ${line} 2>&1`)).stdout, /is a drill/);
  await ctl(
    `backup restore --yes notes/0 ${/notes\/0: .*unconfirmed backups: (\w+)/.exec(output)?.[1] ?? assert.fail(output)}`,
    nas,
  );
  assert.equal(await inside(nas, 'notes', 'cat /data/row'), 'newer\n');
  await nas.must('systemctl stop photoncloud-controller photoncloud-agent');
});

test("a new machine in the place of the lost one restores that node's data when the cluster continues", async () => {
  await first.reinstall();
  await installPrograms(first);
  await restoreCluster(first);
  await ctl(`backup restore --yes notes --to ${first.name} --detach`);
  await ctl('cluster confirm-restore');
  await waitFor('the restore', async () =>
    /^move\/notes\/\S+ +succeeded/m.test(await ctl('activity list move notes/0')),
  );
  assert.equal(await inside(first, 'notes', 'cat /data/row'), 'newer\n');
});
