// The npm package of the CLI, installed as on a laptop: its PATH has only Node.js, and it knows the cluster only by a
// login. NPM_TEST_NODE names another Node.js for it.
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, type Output, run } from '#testing/cluster.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage } from '#testing/images.ts';
import { programDir } from '#testing/programs.ts';
import { addBusybox, startScene } from '#e2e/scenarios/support.ts';
import { packNpm } from '#package/npm.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version } from '#platform/version.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let file: string;
let token: string;

const local = (path: string): string => join(cluster.dir, 'laptop', path);
const npm = (...args: string[]): Promise<Output> =>
  run('npm', [...args, '--global', '--offline', '--prefix', local('prefix')]);

before(async () => {
  engine = await startPrivateDocker();
  // No registry may answer for the image.
  process.env['HTTPS_PROXY'] = 'http://127.0.0.1:1';
  await addBusybox(engine);
  // The usual proxy of the tests denies EXEC.
  const direct = { socketPath: engine.socketPath, agentSocketPath: engine.socketPath } as DockerEngineHandle;
  ({ cluster } = await startScene(direct, {
    name: 'npm',
    nodes: 1,
    firstHost: 234,
    environment: 'prod',
    caddy: false,
  }));
  for (const directory of ['home', 'node', 'prefix/bin']) mkdirSync(local(directory), { recursive: true });
  symlinkSync(process.env['NPM_TEST_NODE'] ?? process.execPath, local('node/node'));
  file = await packNpm(programDir, local('contents'), local('.'));
  const installed = await npm('install', file);
  assert.equal(installed.code, 0, installed.stderr);
  token = (await cluster.ctl(['user', 'token', 'create', '--role', 'operator'])).stdout.trim();
  writeFileSync(local('ca.pem'), (await cluster.ctl(['cluster', 'cert', 'root'])).stdout);
  writeFileSync(local('compose.yaml'), `services: { web: { image: ${benchImage}, expose: [8080] } }`);
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/** Runs a command line whose words have no spaces. */
function shell(line: string, { env = [] as string[], input = '' } = {}): Promise<Output> {
  const own = [`PATH=${local('prefix/bin')}:${local('node')}`, `HOME=${local('home')}`, 'PHOTONCLOUD_TIMEOUT=5m'];
  return run('env', ['-i', ...own, ...env, ...line.split(' ')], { cwd: local('.'), input });
}

async function must(...given: Parameters<typeof shell>): Promise<string> {
  const { code, stderr, stdout } = await shell(...given);
  assert.equal(code, 0, `${given[0]}: ${stderr}`);
  return stdout;
}

test('the package has one program under two names, and no dependencies, scripts or native code', async () => {
  const installed = local('prefix/lib/node_modules/photoncloud-ctl');
  const manifest = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as object;
  assert.doesNotMatch(Object.keys(manifest).join(), /scripts|dependencies/i);
  assert.doesNotMatch(readdirSync(installed).join(), /\.node\b|node_modules/);
  for (const name of ['photoncloud-ctl', 'pcctl']) assert.equal(await must(`${name} --version`), `${version}\n`);
  assert.match(await runProgram('man', ['-l', join(installed, 'pcctl.1')]), /photoncloud.ctl stack deploy/);
});

test('a pipeline deploys with three environment variables, and leaves no login', async () => {
  const env = [
    `PHOTONCLOUD_URL=${cluster.controllers[0]?.apiUrl}`,
    `PHOTONCLOUD_TOKEN=${token}`,
    'PHOTONCLOUD_CA_FILE=ca.pem',
  ];
  await must('photoncloud-ctl stack deploy shop --wait=10m', { env });
  assert.notEqual((await shell('photoncloud-ctl stack list')).code, 0);
});

test('after a login, the daily commands and habits work', async () => {
  assert.match(
    await must(`pcctl login ${cluster.controllers[0]?.apiUrl} --ca-file ca.pem --token-file -`, { input: token }),
    /logged in/,
  );
  await must('pcctl env set web COLOUR --wait=10m', { input: 'blue' });
  await must('pcctl restart web --wait=10m');
  await must('pcctl service scale web=2 --wait=10m');
  for (const [line, expected] of Object.entries({
    status: /2 ready of 2, 1 service/,
    'ps -a': /^SERVICE .*\nshop-web +shop-web-0-/,
    'stack ps shop': /shop-web +ready +2\/2/,
    'get pods shop-web': /shop-web-1-/,
    'why web': /shop-web/,
    'stats --no-stream': /shop-web/,
    'exec -it deploy/web -- /busybox env': /COLOUR=blue/,
  }))
    assert.match(await must(`pcctl ${line}`), expected, line);
  await must('pcctl logs deployment/web --tail 5');
  await must('pcctl cp ca.pem web:/copy.pem');
  assert.equal(await must('pcctl exec web /busybox cat /copy.pem'), readFileSync(local('ca.pem'), 'utf8'));
  const unconfirmed = await shell('pcctl stack delete shop');
  assert.equal(unconfirmed.code, 2);
  assert.match(unconfirmed.stderr, /delete 1 service: shop-web.*--yes/);
  // The question needs a terminal, and the code of the error from the API.
  const typed = `env -i PATH=${local('prefix/bin')}:${local('node')} HOME=${local('home')} PHOTONCLOUD_TIMEOUT=5m pcctl stack delete shop --wait=10m`;
  const asked = await run('script', ['-qec', typed, '/dev/null'], { input: 'y\n' });
  assert.match(asked.stdout, /Continue\? \[y\/N\].*service\/shop-web deleted/s);
  assert.doesNotMatch(await must('pcctl ls'), /shop/);
});

test('commands that need the programs of a node, or its store, say so', async () => {
  for (const [line, expected] of Object.entries({
    'install --dry-run': /not only its CLI/,
    uninstall: /not only its CLI/,
    dev: /not only its CLI/,
    'node join': /not only its CLI/,
    'node add root@127.0.0.2': /machine of the control plane with ssh -A.*node token create/,
    upgrade: /Run it on a machine of the control plane/,
  })) {
    const { code, stderr } = await shell(`pcctl ${line}`);
    assert.notEqual(code, 0, line);
    assert.match(stderr, expected, line);
  }
});

test("npm removes both names, and does not replace another program's", async () => {
  assert.equal((await npm('uninstall', 'photoncloud-ctl')).code, 0);
  assert.deepEqual(readdirSync(local('prefix/bin')), []);
  writeFileSync(local('prefix/bin/pcctl'), 'theirs');
  assert.match((await npm('install', file)).stderr, /EEXIST/);
  assert.equal(readFileSync(local('prefix/bin/pcctl'), 'utf8'), 'theirs');
});
