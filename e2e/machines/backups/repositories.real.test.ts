// One flipped byte at a remote target, and a restored copy of a cluster that runs beside the original.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type BackupCommands, backupCommands, clusterBackupOfNow } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf } from '#e2e/machines/databases.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let on: BackupCommands;
let first: Machine;
let spare: Machine;
let target: string;

const root = '/home/far/all';
const savedBy = async (machine: Machine): Promise<string> =>
  /saved (\w{8})/.exec(await machine.must('photoncloud-ctl backup run notes'))?.[1] ?? assert.fail('no id');
const listed = (machine: Machine, pattern: RegExp): Promise<boolean> =>
  waitFor(String(pattern), async () => {
    assert.match(await machine.must('sleep 2; photoncloud-ctl backup list notes 2>&1'), pattern);
    return true;
  });

before(async () => {
  cluster = await installCluster({ name: 'repositories', machines: [{}, { name: 'spare', joins: false }] });
  on = backupCommands(cluster);
  first = cluster.machine(1);
  spare = cluster.machine(2);
  await first.must(`useradd --create-home --password '*' far; ssh-keygen -q -t ed25519 -N '' -f /root/far
    install -D -o far /root/far.pub /home/far/.ssh/authorized_keys`);
  const hostKey = (await first.read('/etc/ssh/ssh_host_ed25519_key.pub')).split(' ', 2).join(' ');
  target = `sftp://far@${first.ip}${root} --host-key '${hostKey}'`;
  await first.must(`photoncloud-ctl backup target add far ${target} --min-retention 0 </root/far`);
  const run = { image: busyboxImage, volumes: [{ source: 'notes-data', target: '/data' }] };
  await cluster.admin.apply([{ name: 'notes', run, backup: { enabled: false, keep: { last: 2 } } }], '--wait');
  await on.inside('notes', 'head -c 300000 /dev/urandom >/data/large; echo note >/data/small');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('after a flipped byte, the backup shows as failed, its other files restore, and the next one is whole', async () => {
  const id = await savedBy(first);
  await listed(first, new RegExp(`${id} .* readable`));
  await first.must(`pack=$(find ${root}/*/_/notes/0/data -type f -size +200k)
    dd if=$pack bs=1 skip=100000 count=1 status=none | tr '\\000-\\377' '\\001-\\377\\000' | dd of=$pack bs=1 seek=100000 conv=notrunc status=none`);

  const refusal = await on.fails(['backup', 'restore', 'notes', '--as', 'whole']);
  assert.match(refusal, /it is damaged.*--skip-damaged --as NAME/s, 'the advice must not replace the data in use');
  assert.match(await on.ctl(['backup', 'list', 'notes']), new RegExp(`${id} .* failed`));
  assert.match(await on.fails(['backup', 'restore', 'notes', id, '--as', 'rest', '--skip-damaged']), /1 damaged path/);
  assert.equal(
    await first.must('cd /var/lib/docker/volumes/rest/_data; ls; cat small photoncloud.damaged'),
    'photoncloud.damaged\nsmall\nnote\n/volumes/notes-data/large\n',
  );

  const next = await savedBy(first);
  await listed(first, new RegExp(`${next} .* readable.*\\n${id} .* no\\n`));
  assert.match(await on.ctl(['backup', 'verify', 'notes', id]), /is readable/);
});

test('a restored copy restores what it has inherited, and deletes no backup of the original', async () => {
  const recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(await on.ctl(['cluster', 'recovery-key']))?.[0];
  await clusterBackupOfNow(first);
  const ofOriginal = async (): Promise<string> => first.must(`ls ${root}/*-????????/_/notes/0/snapshots`);
  const inherited = await ofOriginal();
  const password = /RESTIC_PASSWORD=(\S+)/.exec(await on.ctl(['backup', 'access', 'notes']))?.[1] ?? assert.fail();
  const restic = `RESTIC_PASSWORD=${password} runuser -u far -- restic -r ${root}/*-????????/_/notes/0 --no-cache`;
  await first.must('systemctl stop photoncloud-agent');
  const [, unknown] = /snapshot (\w{8}) saved/.exec(await first.must(`echo later | ${restic} backup --stdin`)) ?? [];
  const input = `${await first.read('/root/far')}${recoveryKey}`;
  await spare.must(`photoncloud-ctl install --restore ${target} --machines-are-off 2>&1`, { input });
  // The restored cluster has no record of that backup, and has made none of its own yet.
  await listed(spare, new RegExp(`${unknown} .* \\(unconfirmed\\)`));
  await first.must(`rm ${root}/*-????????/_/notes/0/snapshots/${unknown}*; systemctl start photoncloud-agent`);

  // With one repository, `keep` would now delete both backups of the original.
  await savedBy(spare);
  await listed(spare, new RegExp(`${await savedBy(spare)} .* far +readable.*far \\(inherited\\)`, 's'));
  assert.equal(await ofOriginal(), inherited);
  await spare.must(`photoncloud-ctl backup restore notes ${inherited.slice(0, 8)} --yes`);
  assert.equal(await spare.must(`docker exec ${containerOf('notes')} cat /data/small`), 'note\n');

  const later = await savedBy(first);
  const refused = await spare.run('photoncloud-ctl backup delete notes --inherited --yes 2>&1');
  assert.match(`${refused.code} ${refused.stdout}`, /^1 .*another cluster still uses the repository/s);
  await spare.must('photoncloud-ctl backup delete notes --inherited --keep-files --yes');
  assert.doesNotMatch(await spare.must('photoncloud-ctl backup list notes 2>&1'), /inherited/);
  assert.match(await ofOriginal(), new RegExp(later));
});

test('a backup of a clone, which writes to the same repository, stops the deletions there, and is a problem', async () => {
  const password = /RESTIC_PASSWORD=(\S+)/.exec(await on.ctl(['backup', 'access', 'notes']))?.[1] ?? assert.fail();
  const repository = (await first.must(`echo ${root}/*-????????/_/notes/0`)).trim();
  const snapshots = async (): Promise<string[]> => (await first.must(`ls ${repository}/snapshots`)).trim().split('\n');
  await listed(first, new RegExp(`${await savedBy(first)} .* readable`));
  await first.must(
    `echo clone | RESTIC_PASSWORD=${password} runuser -u far -- restic -r ${repository} --no-cache backup --stdin`,
  );
  const earlier = await snapshots();

  await savedBy(first);
  await savedBy(first);
  await listed(first, new RegExp(`${await savedBy(first)} .* readable`));
  assert.deepEqual([...new Set(earlier).difference(new Set(await snapshots()))], []);
  assert.match((await first.run('photoncloud-ctl problems')).stdout, /has new backups that this cluster has not made/);
});
