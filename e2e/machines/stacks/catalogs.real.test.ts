// Two commands lead from an installed machine to an app of a catalog, which a real git server has.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { type GitServer, startGitServer } from '#testing/git-server.ts';
import { patienceMs } from '#testing/scratch.ts';
import { catalogFiles } from '#ops/testing/templates.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage as image } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let git: GitServer;
let deployer: ApiUser;
let password: string;
const wait = `--wait=${patienceMs / 1000}s`;

before(async () => {
  cluster = await installCluster({ name: 'catalogs', machines: [{ roles: 'ingress' }] });
  git = await startGitServer(cluster.net.gateway);
  await cluster.first.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: git.caPem });
  await git.push('public', catalogFiles({ image }));
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await git?.stop();
  await cluster?.stop();
});

async function must(user: ApiUser, ...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await user.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const open = (host: string): Promise<string> =>
  cluster.first.must(`curl -fsS --resolve ${host}:80:${cluster.first.ip} http://${host}/`);

test('an operator adds a catalog, and a deployer installs its app with a route for each port', async () => {
  assert.match(
    (await deployer.ctl(['app', 'catalog', 'add', git.httpsUrl('public')])).stderr,
    /needs the role operator/,
  );
  assert.match(await must(cluster.admin, 'app', 'catalog', 'add', git.httpsUrl('public')), /2 apps .*Harbour Licence/);
  assert.match(await must(deployer, 'app', 'search', 'wiki'), /^notes +public /m);
  assert.match(
    await must(deployer, 'app', 'install', 'notes', '--host', 'notes.example', wait),
    /^notes is at http:\/\/notes\.example$/m,
  );
  assert.equal(await open('notes.example'), 'first');
  password = await open('admin.notes.example');
  assert.match(password, /^[a-z0-9]{24}$/);
  assert.ok((await must(deployer, 'env', 'list', 'stack/notes')).includes(`PASSWORD=${password}`));
});

test("an update serves the template's new file with the same password, and a rollback the previous one", async () => {
  await git.push('public', catalogFiles({ image, page: 'second' }), { force: true });
  await must(cluster.admin, 'app', 'catalog', 'update');
  assert.match(await must(deployer, 'app', 'update', 'notes', wait), /^\+second$/m);
  assert.deepEqual([await open('notes.example'), await open('admin.notes.example')], ['second', password]);
  await must(deployer, 'rollout', 'undo', 'stack/notes', wait);
  assert.equal(await open('notes.example'), 'first');
});

test("a deployer gets none of a template's host access, and no record has the generated password", async () => {
  await cluster.first.write('/tmp/answers', 'TOKEN=1\n', 0o644);
  const { code, stderr } = await deployer.ctl([
    'app',
    'install',
    'watcher',
    '--env-file',
    '/tmp/answers',
    '--allow-host-access',
  ]);
  assert.notEqual(code, 0);
  assert.match(stderr, /asks for access to the machine/);
  const records =
    (await must(cluster.admin, 'get', 'service', '-o', 'json')) +
    (await must(cluster.admin, 'get', 'stack', '-o', 'json'));
  assert.deepEqual(
    [records.includes('notes-web'), records.includes('watcher'), records.includes(password)],
    [true, false, false],
  );
});
