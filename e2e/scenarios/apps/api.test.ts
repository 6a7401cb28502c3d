// photoncloud-ctl through the API, in a cluster with two controllers. With VIA=api, other scenarios use the API too.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#e2e/harness/cluster.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { checkNumbers, numbersIn, startCtl } from '#e2e/scenarios/followers.ts';
import { apply, type Manifest, nodesActive, nodesOf, probing, readyInstances, rollOut } from '#e2e/scenarios/support.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'api', nodes: 2, controllers: 2, firstHost: 187, caddy: false, viaApi: true });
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
    assert.deepEqual(await cluster.ctl(line.split(' ')), await cluster.ctl([...line.split(' '), '--context', 'direct']));
  for (const line of ['status', 'why web', 'events', 'describe service web', 'top', 'cert list', 'volume list']) await ctl(line.split(' '));
  assert.match(await ctl(['cert', 'root']), /^-----BEGIN CERTIFICATE-----\n/);
  assert.match(await ctl(['audit', 'list', '--actor', 'admin']), /service\/web/);
  const findings = JSON.parse((await cluster.ctl(['doctor', 'store', '-o', 'json'])).stdout) as object[];
  assert.doesNotMatch(JSON.stringify(findings), /reads only records/);
});

test('secrets and jobs work', async () => {
  await ctl(['secret', 'create', 'password', '--from-file', '-'], 'sesame');
  assert.equal(await ctl(['secret', 'show', 'password']), 'sesame');
  const command = [process.execPath, '-e', "console.log('saved'); process.exitCode = 7"];
  await apply(cluster, { kind: 'Job', name: 'backup', run: { driver: 'process', command } });
  assert.equal((await cluster.ctl(['job', 'run', 'backup'])).code, 7);
  assert.match(await ctl(['job', 'logs', 'backup']), /saved/);
});

test('exec, cp and port-forward pass through a controller', async () => {
  assert.deepEqual(await cluster.ctl(['exec', 'web', 'sh', '-c', 'cat; exit 3'], 'input'), { code: 3, stdout: 'input', stderr: '' });
  const copy = join(cluster.dir, 'passwd');
  await ctl(['cp', 'web:/etc/passwd', copy]);
  assert.deepEqual(readFileSync(copy), readFileSync('/etc/passwd'));
  const forward = startCtl(cluster, 'port-forward', 'web');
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

test('if their controller is killed, logs and waits continue at the other, and no line is lost or repeated', async () => {
  const follower = startCtl(cluster, 'logs', '-f', 'web');
  const lines = (): number => follower.log().split('\n').length;
  await waitFor('the first lines', () => lines() > 5);
  // No node has the label, so the wait lasts until one gets it.
  const worker = { name: 'worker', placement: { constraints: ['disk==ssd'] }, run: { driver: 'process', command: ['sleep', '600'] } };
  await apply(cluster, { ...worker, replicas: 0 });
  const waiting = startCtl(cluster, 'scale', 'worker=1', '--wait=300s');
  await waitFor('the wait', () => /^worker {2}/m.test(waiting.log()));
  await cluster.controllers[0]?.kill();
  for (const { nodeId } of cluster.agents) await ctl(['node', 'label', nodeId, 'disk=ssd']);
  await waiting.exited;
  assert.equal(await waiting.stop('SIGINT'), 0, waiting.log());
  await waitFor('lines from the other controller', () => /a controller answers again\n(.*\n){20}/.test(follower.log()));
  assert.equal(await follower.stop('SIGINT'), 0, follower.log());
  // On a busy machine the store is late too, which the command reports.
  const notices = /^.*(waiting for a controller|does not answer; waiting for it|answers again)\n/gm;
  const printed = [...numbersIn(follower.log().replaceAll(notices, '')).values()];
  assert.equal(printed.length, 1);
  for (const one of printed) checkNumbers(one);
});
