// Backups with Debian's restic on a booted machine: to S3, over SFTP and to a directory, with hooks and a stop, and
// their failures.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type RunningS3, s3Keys, startS3 } from '#testing/servers/s3.ts';
import { type BackupCommands, backupCommands } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let s3: RunningS3;
let on: BackupCommands;

const secret = 'open-sesame-5f0c';
const sh = (script: string): string[] => ['sh', '-ec', script];
const s3Input = `${s3Keys.access_key_id}\n${s3Keys.secret_access_key}\n`;

/** A service with the volume NAME-data at /data. Only commands start its backups. */
async function serve(name: string, backup: object, run: object = {}): Promise<void> {
  const volumes = [{ source: `${name}-data`, target: '/data' }];
  const secrets = [{ name: 'token' }];
  const service = {
    name,
    run: { image: busyboxImage, volumes, secrets, ...run },
    backup: { enabled: false, target: 'near', ...backup },
  };
  await cluster.admin.apply([service], '--wait', '--allow-host-access');
}

before(async () => {
  cluster = await installCluster({ name: 'backups' });
  on = backupCommands(cluster);
  const { first } = cluster;
  s3 = await startS3(cluster.net.gateway);
  await first.must(`mkdir /srv/backups; useradd --create-home --password '*' far; ssh-keygen -q -t ed25519 -N '' -f /root/far
    install -D -o far /root/far.pub /home/far/.ssh/authorized_keys`);
  const hostKey = (await first.read('/etc/ssh/ssh_host_ed25519_key.pub')).split(' ', 2).join(' ');
  await on.ctl(['backup', 'target', 'add', 'near', '/srv/backups']);
  await on.ctl(['backup', 'target', 'add', 's3', s3.location], s3Input);
  await on.ctl(
    [
      'backup',
      'target',
      'add',
      'sftp',
      `sftp://far@${first.ip}/home/far/all`,
      '--host-key',
      hostKey,
      '--min-retention',
      '0',
    ],
    await first.read('/root/far'),
  );
  await on.ctl(['secret', 'create', 'token', '--from-file', '-'], secret);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), s3?.stop()]));

test('files are saved in S3, checked, and restored with owners, links and attributes; the replaced copy is kept', async () => {
  const { first } = cluster;
  await serve('files', { target: 's3' });
  const data = 'cd /var/lib/docker/volumes/files-data/_data';
  await first.must(`${data}; echo one >a; chown 12:34 . a; chmod 4750 a; chmod 710 .; ln a b; ln -s /etc/shadow c; mkfifo d
    setfattr -n user.note -v kept a`);
  const list = `${data}; find . -printf '%p %y %m %U:%G %n %l\\n' | sort; getfattr -d a; cat b`;
  const saved = await first.must(list);
  assert.match(await on.ctl(['backup', 'run', 'files']), /changing files.*backup\.stop: true/);
  assert.match(await on.ctl(['backup', 'verify', 'files']), /is readable, but not verified/);
  assert.match(await on.ctl(['backup', 'list', 'files']), /files\/0 .* changing files .* s3 +readable .* ago/);
  await first.must(`${data}; echo two >a; touch later`);
  await on.ctl(['backup', 'restore', '--yes', 'files']);
  assert.equal(await first.must(list), saved);
  assert.equal(await first.must('cat /var/lib/docker/volumes/files-data.outdated-*/_data/a'), 'two\n');
  await on.nothingIsLeft();
});

test('over SFTP, hooks run with the network, volumes and secrets of the app, and old backups are deleted', async () => {
  const hooks = {
    before: sh('wget -qO- 127.0.0.1:8080/healthz >>/data/log; wc -c </run/secrets/token >>/data/log'),
    after: sh('echo after >>/data/log'),
  };
  await serve('hooks', { ...hooks, target: 'sftp', keep: { last: 1 } });
  // The last readable backup stays too.
  for (const task of ['run', 'run', 'verify', 'run']) await on.ctl(['backup', task, 'hooks']);
  assert.equal(await on.inside('hooks', 'cat /data/log'), 'ok\n16\nafter\n'.repeat(3));
  await waitFor(
    'the prune',
    async () => (await cluster.first.must('ls /home/far/all/*/_/hooks/0/snapshots | wc -l')) === '2\n',
  );
  await on.ctl(['backup', 'restore', 'hooks', '--as', 'hooks-copy']);
  assert.equal(
    await cluster.first.read('/var/lib/docker/volumes/hooks-copy/_data/log'),
    `${'ok\n16\nafter\n'.repeat(2)}ok\n16\n`,
  );
});

test('a dump that fails halfway fails the backup, leaves no snapshot and shows no secret; after still runs', async () => {
  await serve('broken', {
    dump: sh('echo half; echo "no login with $(cat /run/secrets/token)" >&2; exit 7'),
    after: sh('touch /data/after'),
  });
  assert.match(await on.fails(['backup', 'run', 'broken']), /the dump failed with exit code 7: no login with \*\*\*/);
  assert.equal(
    await cluster.first.must('ls /srv/backups/*/_/broken/0/snapshots; ls /var/lib/docker/volumes/broken-data/_data'),
    'after\n',
  );
  assert.ok(!(await cluster.first.journal()).includes(secret));
  await on.nothingIsLeft();
});

test('an agent that is killed during a dump removes its container, and the backup continues', async () => {
  const { first } = cluster;
  const dump = sh('echo rows; [ -e /data/tried ] || { touch /data/tried; sleep 3600; }');
  await serve('slow', { dump, load: sh('[ "$(ls /sys/class/net/ | grep -c eth)" = 0 ]; cat >/data/loaded') });
  const running = on.ctl(['backup', 'run', 'slow']);
  await waitFor('the dump', () => on.inside('slow', 'ls /data/tried'));
  await first.must('kill -KILL $(systemctl show --value --property=MainPID photoncloud-agent)');
  await running;
  await on.ctl(['backup', 'restore', '--yes', 'slow']);
  assert.equal(await on.inside('slow', 'cat /data/loaded'), 'rows\n');
  await on.nothingIsLeft();
});

test('with a stop, the backup of a path has what the app writes when it ends', async () => {
  const command = sh(
    'trap "echo closed >/data/state; exit" TERM; echo open >/data/state; httpd -f -p 8080 -h /www & wait',
  );
  await serve(
    'still',
    { stop: true, include: ['/srv/still'] },
    { command, volumes: [{ source: '/srv/still', target: '/data' }] },
  );
  await on.ctl(['backup', 'run', 'still']);
  await waitFor('the app to run again', async () => (await on.inside('still', 'cat /data/state')) === 'open\n');
  assert.equal(await on.restic('still', 'dump latest /volumes/%2fsrv%2fstill/state'), 'closed\n');
  assert.equal(await cluster.first.must('ls /srv/backups/*/_/still/0/snapshots | wc -l'), '1\n');
  await on.inside('still', 'touch /data/later');
  await on.ctl(['backup', 'restore', '--yes', 'still']);
  assert.match(
    await cluster.first.must('cd /srv; ls -A . still still.outdated-*'),
    /^\.:\nbackups\nstill\n\S+\n\nstill:\nstate\n\n\S+\nlater\nstate\n$/,
  );
});

test('a restic that a snapshot has misled reaches neither the files of the machine, nor its keys, nor a device', async (t) => {
  const { first } = cluster;
  t.after(() => first.must('rm /usr/local/bin/restic; rm -f /root/escaped'));
  const attack = `#!/bin/sh
    case "$*" in *" restore "*)
      cd /volumes/*; /usr/bin/restic "$@" || exit; exec 2>/dev/null
      mknod zero c 1 5; touch /root/escaped /usr/escaped /srv/backups/*/_/slow/0/escaped
      { echo tried; cat /etc/shadow /proc/self/environ; ls /opt; head -c1 zero; head -c1 /.setup/*/zero -q; chroot / echo chroot; } >found; exit 0
    esac; exec /usr/bin/restic "$@"`;
  await first.write('/usr/local/bin/restic', attack, 0o755);
  await on.ctl(['backup', 'restore', 'slow', '--as', 'attacked']);
  assert.equal(
    await first.must('cat /var/lib/docker/volumes/attacked/_data/found; find /root /usr /srv/backups -name escaped'),
    'tried\n',
  );
});

test('a damaged repository fails verify', async () => {
  await cluster.first.must(
    `for pack in /srv/backups/*/_/still/0/data/*/*; do printf 0123456789 | dd of=$pack bs=1 seek=20 conv=notrunc; done`,
  );
  assert.match(await on.fails(['backup', 'verify', 'still']), /it is damaged/);
  await on.nothingIsLeft();
});

test('the lock of a killed program on another machine, and a missing bucket, are explained', async () => {
  const { first } = cluster;
  const locks = 'ls /srv/backups/*/_/slow/0/locks';
  await first.must(`${await on.resticEnvironment('slow')}; mkfifo /root/never
    unshare --uts sh -c 'hostname other; exec restic backup --stdin' <>/root/never >/dev/null 2>&1 &
    until ${locks} | grep -qE '^[0-9a-f]{64}$'; do sleep 0.1; done; kill -KILL $!`);
  assert.match(
    await on.fails(['backup', 'verify', 'slow']),
    /PID \d+ on other has locked it since .* expires after 30 minutes/,
  );
  const change = ['backup', 'target', 'add', 's3', `${s3.location}-typo`];
  await assert.rejects(on.ctl(change, s3Input), /backups? at .* which a restore would no longer find/);
  await assert.rejects(on.ctl([...change, '--force'], s3Input), /nothing was saved, because its test has failed/);
  await on.ctl([...change, '--force', '--skip-test'], s3Input);
  assert.match(await on.fails(['backup', 'run', 'files']), /its bucket does not exist\. Create the bucket/);
});
