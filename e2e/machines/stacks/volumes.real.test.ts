// What becomes of the directories, volumes and files of a compose file, on installed machines.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

before(async () => {
  cluster = await installCluster({ name: 'stack-data' });
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const app = { image: busyboxImage, command: ['httpd', '-f', '-p', '8080'], expose: [8080], stop_grace_period: '1s' };

/** Deploys the service `app` from `directory`, and returns all that the command prints. */
async function deploy(
  principal: ApiUser,
  stack: string,
  directory: string,
  keys: object,
  rest = {},
  wait = ['--wait=300s'],
): Promise<string> {
  await cluster.first.write(
    `${directory}/compose.yaml`,
    JSON.stringify({ services: { app: { ...app, ...keys } }, ...rest }),
  );
  const { code, stderr, stdout } = await principal.ctl([
    'stack',
    'deploy',
    stack,
    `-f${directory}/compose.yaml`,
    '--allow-host-access',
    ...wait,
  ]);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

/** Runs a script in each container of the stack. */
function inside(stack: string, script: string): Promise<string> {
  const ids = `docker ps --quiet --filter label=photoncloud.service=${stack}-app`;
  return cluster.first.must(`for id in $(${ids}); do docker exec "$id" sh -c '${script}'; done`);
}

test('a missing directory is created, but not below a mount point until that is mounted', async () => {
  const { admin, first } = cluster;
  await first.must('mkdir /mnt/disk; echo "tmpfs /mnt/disk tmpfs noauto" >>/etc/fstab');
  await deploy(admin, 'disk', '/srv/disk', { volumes: ['/srv/new/below:/new', '/mnt/disk/app:/disk'] }, {}, [
    '--detach',
  ]);
  await waitFor('the reason', async () =>
    (await admin.ctl(['why', 'disk-app'])).stdout.includes('/mnt/disk, which is not mounted'),
  );
  assert.equal(await first.must('ls /mnt/disk; stat -c "%a %U" /srv/new/below'), '755 root\n');
  await first.must('mount /mnt/disk');
  await waitFor('the app', async () => (await inside('disk', 'touch /disk/file; echo done')) === 'done\n');
  assert.equal(await first.must('ls /mnt/disk/app'), 'file\n');
});

test('each replica keeps the volumes of its image, and those without a name, through an update', async () => {
  const { admin, first } = cluster;
  const image = 'localhost/declares:1';
  const steps = 'RUN ["sh", "-c", "mkdir -p /app/modules; echo image >/app/modules/file"]\nVOLUME /db/data';
  await first.must(`docker build --network none -t ${image} -`, { input: `FROM ${busyboxImage}\n${steps}\n` });
  const keys = { image, scale: 2, volumes: ['/srv/kept/db:/db', '/srv/kept/app:/app', '/app/modules'] };
  await deploy(admin, 'kept', '/srv/kept', keys);
  const bound = async (): Promise<number | undefined> =>
    (await admin.ctl(['volume', 'list', '-o', 'json'])).stdout.match(/"kept-app\/\d"/g)?.length;
  // The two directories of each slot.
  assert.equal(await bound(), 4);
  await inside('kept', 'echo row >>/db/data/table; echo own >>/app/modules/file');
  await deploy(admin, 'kept', '/srv/kept', { ...keys, environment: { VERSION: '2' } });
  assert.equal(
    await inside('kept', 'echo $VERSION; cat /db/data/table /app/modules/file'),
    '2\nrow\nimage\nown\n'.repeat(2),
  );
  const { stdout } = await admin.ctl(['volume', 'list']);
  assert.equal(stdout.match(/^kept_app\.at\.db_data_\w{8}(\.slot-1)? .* kept-app +yes$/gm)?.length, 2, stdout);
  assert.equal(await bound(), 8);
});

test('a volume without a name binds its slot only after a change, such as a deleted file', async () => {
  const { admin } = cluster;
  const isBound = async (): Promise<boolean> =>
    (await admin.ctl(['volume', 'list', '-o', 'json'])).stdout.includes('"unnamed-app/0"');
  const keys = { volumes: ['/www'] };
  await deploy(deployer, 'unnamed', '/srv/unnamed', keys);
  // The last report of the first instance follows a check of its volume.
  await deploy(deployer, 'unnamed', '/srv/unnamed', { ...keys, environment: { VERSION: '2' } });
  assert.equal(await isBound(), false);
  assert.equal(await inside('unnamed', 'rm /www/healthz && echo deleted'), 'deleted\n');
  await deploy(deployer, 'unnamed', '/srv/unnamed', { ...keys, environment: { VERSION: '3' } });
  assert.equal(await isBound(), true);
  const { stdout } = await admin.ctl([
    'run',
    'unnamed-app',
    '--',
    'sh',
    '-c',
    'ls /www/healthz; grep -c " /www " /proc/mounts',
  ]);
  assert.equal(stdout, '/www/healthz\n1\n', 'run gets a new volume');
});

test('a user that is not root reads a secret, and its own file with mode 0600', async () => {
  const { admin, first } = cluster;
  await first.write('/srv/user/password', 'secret\n');
  await first.write('/srv/user/key', 'key\n', 0o600);
  // With a second name, the file is copied into a secret.
  await first.must('chown 1000:1000 /srv/user/key; ln /srv/user/key /srv/user/link');
  const keys = { user: '1000', secrets: ['password'], volumes: ['./key:/key:ro'] };
  await deploy(admin, 'user', '/srv/user', keys, { secrets: { password: { file: './password' } } });
  assert.equal(await inside('user', 'cat /run/secrets/password /key; stat -c "%a %u" /key'), 'secret\nkey\n600 1000\n');
});

test("an operator's relative paths are beside the compose file, and a deployment from another directory finds them", async () => {
  const { admin, first } = cluster;
  await first.write('/srv/beside/app.db', 'first\n');
  const keys = { volumes: ['./data:/data', './app.db:/app.db'] };
  await deploy(admin, 'beside', '/srv/beside', keys);
  await inside('beside', 'echo row >/data/table; echo second >>/app.db');
  assert.equal(await first.must('cat /srv/beside/data/table /srv/beside/app.db'), 'row\nfirst\nsecond\n');
  await admin.ctl(['stack', 'delete', 'beside', '--yes', '--wait']);
  await deploy(admin, 'beside', '/srv/copy', keys);
  assert.equal(await inside('beside', 'cat /data/table /app.db'), 'row\nfirst\nsecond\n');
});

test("a deployer's directories are sent: a writable one once, a read-only one with each change", async () => {
  const { first } = cluster;
  await first.must(`mkdir -p /srv/sent/data /srv/sent/www; cd /srv/sent; echo 1 | tee data/seed >www/page; ln -s ./seed data/link
    head -c 30000000 /dev/urandom >data/large; chown -R 1234:1235 data`);
  const keys = { volumes: ['./data:/data', './www:/www:ro', './new:/new'] };
  await deploy(deployer, 'sent', '/srv/sent', keys);
  const [sum] = (await first.must('md5sum /srv/sent/data/large')).split(' ');
  const seen = await inside(
    'sent',
    'ls /www; stat -c %u:%g /data; readlink /data/link; md5sum /data/large; echo app >>/data/seed',
  );
  assert.equal(seen, `page\n1234:1235\n./seed\n${sum}  /data/large\n`);
  await first.must('cd /srv/sent; echo 2 | tee data/seed >www/page');
  assert.match(
    await deploy(deployer, 'sent', '/srv/sent', keys),
    /\.\/data is the volume .* local changes were not sent/,
  );
  assert.equal(await inside('sent', 'cat /www/page /data/seed'), '2\n1\napp\n');
  assert.equal(
    await first.must('docker ps --all --quiet --filter name=photoncloud-fill; ls /var/lib/photoncloud/archives'),
    '',
  );
});

test("a deployer's single file is writable, survives an update, and is never a link to the machine's", async () => {
  const { admin, first } = cluster;
  await first.write('/srv/file/app.db', 'first\n', 0o640);
  await first.must('chown 1000:1000 /srv/file/app.db');
  const keys = { user: '1000', volumes: ['./app.db:/app.db'] };
  await deploy(deployer, 'file', '/srv/file', keys);
  await inside('file', 'echo second >>/app.db');
  await deploy(deployer, 'file', '/srv/file', { ...keys, environment: { VERSION: '2' } });
  assert.equal(
    await inside('file', 'echo $VERSION; stat -c "%F %a %u" /app.db; cat /app.db'),
    '2\nregular file 640 1000\nfirst\nsecond\n',
  );
  assert.doesNotMatch(await first.must('docker volume ls --quiet --filter dangling=true'), /file_dir_/);

  await first.must('ln -sf /etc/shadow /var/lib/docker/volumes/file_dir_*/_data/file');
  await deploy(deployer, 'file', '/srv/file', { ...keys, environment: { VERSION: '3' } }, {}, ['--detach']);
  await waitFor('the refusal', async () => (await admin.ctl(['why', 'file-app'])).stdout.includes('no regular file'));
});

test("an edit of an operator's read-only file arrives at once, and that of a deployer's with the next deployment", async () => {
  const { admin, first } = cluster;
  const keys = { volumes: ['./app.conf:/app.conf:ro'] };
  for (const stack of ['live', 'copied']) await first.write(`/srv/${stack}/app.conf`, '1\n', 0o644);
  await deploy(admin, 'live', '/srv/live', keys);
  assert.match(
    await deploy(deployer, 'copied', '/srv/copied', keys),
    /a copy of \.\/app\.conf; after an edit, deploy again/,
  );
  await first.must('echo 2 | tee /srv/live/app.conf >/srv/copied/app.conf');
  assert.equal(await inside('live', 'cat /app.conf; echo 3 2>&- >/app.conf || echo refused'), '2\nrefused\n');
  await deploy(deployer, 'copied', '/srv/copied', keys);
  assert.equal(await inside('copied', 'cat /app.conf'), '2\n');
});

test('after a reboot, directories below /tmp and /run are created again, but none that may have had data', async () => {
  const { admin, first } = cluster;
  await first.must('mkdir /run/disk; mount -t tmpfs tmpfs /run/disk');
  const mounts = { scratch: ['/tmp/cache/a:/a', '/run/app:/b'], mounted: ['/run/disk/a:/a'], project: ['./a:/a'] };
  for (const [stack, volumes] of Object.entries(mounts)) await deploy(admin, stack, `/tmp/${stack}`, { volumes });
  await first.reboot();
  await waitFor('the app', async () => (await inside('scratch', 'touch /a/file /b/file; echo done')) === 'done\n');
  await first.must('ls /tmp/cache/a/file /run/app/file');
  for (const stack of ['mounted', 'project'])
    await waitFor(`the reason of ${stack}`, async () =>
      /a (does not exist|is missing) on/.test((await admin.ctl(['why', `${stack}-app`])).stdout),
    );
  await first.must('test ! -e /run/disk -a ! -e /tmp/project');
});
