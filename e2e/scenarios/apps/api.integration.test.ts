// photoncloud-ctl through the API, in a cluster with two controllers.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { runHere } from '#cli/testing/run.ts';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { checkNumbers, numbersIn, startCtl } from '#e2e/scenarios/followers.ts';
import {
  apply,
  type Manifest,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
  rollOut,
} from '#e2e/scenarios/support.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'api', nodes: 2, controllers: 2, firstHost: 187, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  await rollOut(cluster, web('1'));
});

after(() => cluster?.stop());

const script = `
let line = 0;
setInterval(() => require('node:fs').writeSync(1, process.pid + ' ' + line++ + '\\n'), 20);
require('node:http').createServer((_, answer) => answer.end(process.env.VERSION)).listen(process.env.PORT, process.env.HOST);
`;

const web = (version: string): Manifest => ({
  name: 'web',
  protocol: 'http',
  ports: { http: 8080 },
  run: { driver: 'process', command: [process.execPath, '-e', script], env: { VERSION: version } },
  health: { type: 'http', path: '/', ...probing },
  drain_s: 1,
});

async function ctl(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args, input);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

test('commands that read print the same as with direct access, also their errors', async () => {
  for (const line of [
    'get service web -o json',
    'rollout history web -o json',
    'get service webb',
    'get nonsense',
    'stack list',
    'cert root',
  ])
    assert.deepEqual(
      await cluster.ctl(line.split(' ')),
      await cluster.ctl([...line.split(' '), '--context', 'direct']),
    );
  for (const line of ['status', 'why web', 'events', 'describe service web', 'top', 'cert list', 'volume list'])
    await ctl(line.split(' '));
  assert.match(await ctl(['cluster', 'cert', 'root']), /^-----BEGIN CERTIFICATE-----\n/);
  assert.match(await ctl(['user', 'audit', 'list', '--actor', 'admin']), /service\/web/);
  const findings = JSON.parse((await cluster.ctl(['doctor', 'store', '-o', 'json'])).stdout) as object[];
  assert.doesNotMatch(JSON.stringify(findings), /reads only records/);
});

test('secrets and jobs work', async () => {
  await ctl(['secret', 'create', 'password', '--from-file', '-'], 'sesame');
  assert.equal(await ctl(['secret', 'show', 'password']), 'sesame');
  const command = [process.execPath, '-e', "console.log('saved'); process.exitCode = 7"];
  await apply(cluster, { kind: 'Job', name: 'backup', run: { driver: 'process', command } });
  assert.equal((await cluster.ctl(['job', 'run', 'backup'])).code, 7);
  assert.match(await ctl(['logs', '--run', 'backup']), /saved/);
});

test('exec, cp and port-forward pass through a controller', async () => {
  assert.deepEqual(await cluster.ctl(['exec', 'web', 'sh', '-c', 'cat; exit 3'], 'input'), {
    code: 3,
    stdout: 'input',
    stderr: '',
  });
  const copy = join(cluster.dir, 'passwd');
  await ctl(['cp', 'web:/etc/passwd', copy]);
  assert.deepEqual(readFileSync(copy), readFileSync('/etc/passwd'));
  const forward = startCtl(cluster, 'network', 'port-forward', 'web');
  const [, port] = await waitFor('the port', () => /localhost:(\d+) →/.exec(forward.log()) ?? false);
  assert.equal(await (await fetch(`http://127.0.0.1:${port}`)).text(), '1');
  assert.equal(await forward.stop('SIGINT'), 0, forward.log());
});

test('a rollout is undone, and a node is drained', async () => {
  await rollOut(cluster, web('2'));
  await ctl(['rollout', 'undo', 'web', '--wait=300s']);
  const [instance] = await readyInstances(cluster, 'web', 1);
  await ctl(['node', 'drain', instance?.node_id ?? '', '--wait=300s']);
});

test("a pipeline with a stack's token gets the end of a crash loop with its output", async () => {
  const { token } = await cluster.ctlJson<{ token: string }>([
    'token',
    'create',
    '--role',
    'deployer',
    '--stack',
    'shop',
  ]);
  const url = cluster.controllers[0]?.apiUrl ?? '';
  const env = {
    HOME: join(cluster.dir, 'pipeline'),
    PHOTONCLOUD_URL: url,
    PHOTONCLOUD_TOKEN: token,
    PHOTONCLOUD_TIMEOUT: '5m',
  };
  const fingerprint = `sha256:${fingerprintSha256(await ctl(['cluster', 'cert', 'root']))}`;
  const command = [process.execPath, '-e', "console.log('no such table'); process.exit(3)"];
  await apply(cluster, { ...web('1'), name: 'shop-web', stack: 'shop', run: { driver: 'process', command } });
  const { ended, printed } = runHere(['rollout', 'status', 'shop-web', '--wait=500s'], {
    env: { ...env, PHOTONCLOUD_CA_FINGERPRINT: fingerprint },
  });
  assert.equal(await ended, 1, printed.out + printed.err);
  assert.match(printed.out, /crash loop after \d+ restarts: exited: /);
  assert.match(printed.err, /last output of shop-web-0-\S+:\n {2}no such table\n/);
  await ctl(['delete', 'service', 'shop-web']);
});

test('if their controller is killed, logs and waits continue at the other, and no line is lost or repeated', async () => {
  const follower = startCtl(cluster, 'logs', '-f', 'web');
  const lines = (): number => follower.log().split('\n').length;
  await waitFor('the first lines', () => lines() > 5);
  // No node has the label, so the wait lasts until one gets it.
  const worker = {
    name: 'worker',
    placement: { constraints: ['disk==ssd'] },
    run: { driver: 'process', command: ['sleep', '600'] },
  };
  await apply(cluster, { ...worker, replicas: 0 });
  const waiting = startCtl(cluster, 'scale', 'worker=1', '--wait=300s');
  await waitFor('the wait', () => /^worker {2}/m.test(waiting.log()));
  const release = { ...worker, name: 'release', placement: { constraints: ['disk==none'] } };
  await apply(cluster, release);
  const replaced = startCtl(cluster, 'rollout', 'restart', 'release', '--wait=300s');
  await waitFor('the other wait', () => /^release {2}/m.test(replaced.log()));
  await cluster.controllers[0]?.kill();
  await apply(cluster, { ...worker, name: 'release', run: { driver: 'process', command: ['sleep', '601'] } });
  for (const { nodeId } of cluster.agents) await ctl(['node', 'label', nodeId, 'disk=ssd']);
  await waiting.exited;
  assert.equal(await waiting.stop('SIGINT'), 0, waiting.log());
  await replaced.exited;
  assert.deepEqual(
    [await replaced.stop('SIGINT'), /replaced by revision /.test(replaced.log())],
    [1, true],
    replaced.log(),
  );
  await waitFor('lines from the other controller', () =>
    /a controller responds again\n(.*\n){20}/.test(follower.log()),
  );
  assert.equal(await follower.stop('SIGINT'), 0, follower.log());
  // On a busy machine the store is late too, which the command reports.
  const notices = /^.*(waiting for a controller|does not respond; waiting for it|responds again)\n/gm;
  const printed = [...numbersIn(follower.log().replaceAll(notices, '')).values()];
  assert.equal(printed.length, 1);
  for (const output of printed) checkNumbers(output);
});
