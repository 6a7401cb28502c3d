// A cluster that was installed as docs/getting-started/install.md says works. Also the example for tests on such a
// cluster.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { servedSerial } from '#e2e/scenarios/ingress/https.ts';
import { call, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster, type ApiUser } from './cluster.ts';
import { busyboxImage } from './images.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

before(async () => {
  cluster = await installCluster({
    name: 'installed',
    machines: [{ roles: 'ingress', agent: { policy: { logs: false } } }],
    storeFlags: '--quota 128MiB',
  });
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const routeAnswers = (): Promise<boolean> =>
  waitFor(
    'the route',
    async () => (await call({ host: cluster.first.ip, port: 80 }, 'web.example', '/healthz')).body === 'ok\n',
  );

async function secureRouteAnswers(): Promise<void> {
  const root = async (): Promise<string> => (await deployer.ctl(['domain', 'root-ca'])).stdout;
  await waitFor('the route with HTTPS', async () =>
    servedSerial(cluster.first.ip, 'web.internal', await root(), '/healthz'),
  );
}

test("a deployer's container is served by its routes, also over HTTPS without a setting", async () => {
  const routes = [{ host: 'web.example' }, { host: 'web.internal', tls: 'internal' }];
  await deployer.apply([serviceOf('web', { routes }, { image: busyboxImage })]);
  await readyInstances(cluster, 'web', 1);
  await routeAnswers();
  await secureRouteAnswers();
});

test('a deployer has neither the rights of an operator nor those of root', async () => {
  const token = await deployer.ctl(['node', 'token', 'create']);
  assert.equal(token.code, 1);
  assert.match(token.stderr, /operator/);
  assert.match(
    (await cluster.first.run('ls /etc/photoncloud/ca', { user: deployer.user })).stderr,
    /Permission denied/,
  );
});

test("install has made the first admin, and root on the controller's machine invites it again", async () => {
  assert.match(await cluster.first.must('photoncloud-ctl user list'), /^admin +admin +invited/m);
  assert.match(
    await cluster.first.must('photoncloud-ctl user invite admin --reset'),
    /\/invitation#photoncloud_invitation_/,
  );
  assert.match((await deployer.ctl(['user', 'invite', 'admin', '--reset'])).stderr, /needs the role admin/);
  const { id } = JSON.parse(await cluster.first.must('photoncloud-ctl user token create --role admin -o json')) as {
    id: string;
  };
  assert.match(await cluster.first.must(`photoncloud-ctl user token revoke ${id}`), /revoked/);
});

test('the agent and the store run with the given settings', async () => {
  assert.match(await cluster.first.must('pgrep -af /photoncloud-chainfire'), /--quota 128MiB/);
  const refused = await cluster.admin.ctl(['logs', 'web']);
  assert.match(refused.stderr, /policy\.logs/);
  await cluster.configureAgent(cluster.first, { policy: { logs: true } });
  await waitFor('the agent to allow logs', async () => (await cluster.admin.ctl(['logs', 'web'])).code === 0);
});

test("a container stops with its image's signal, unless run.stop_signal names one, even SIGTERM", async () => {
  const image = 'localhost/stop-signal:1';
  await cluster.first.must(`docker build -t ${image} -`, { input: `FROM ${busyboxImage}\nSTOPSIGNAL SIGUSR1\n` });
  const script =
    'for name in TERM USR1; do trap "echo $name; exit" $name; done; echo ready; httpd -f -p 8080 -h /www & wait';
  const run = { image, command: ['sh', '-c', script], stop_timeout_s: 300 };
  const services = [serviceOf('unnamed', {}, run), serviceOf('named', {}, { ...run, stop_signal: 'SIGTERM' })];
  await deployer.apply(services, '--wait=300s');
  // The agent removes a container after its stop, so read the output while it runs.
  const outputs = ['unnamed', 'named'].map((name) =>
    cluster.first.start(`docker logs --follow "$(docker ps --quiet --filter label=photoncloud.service=${name})"`),
  );
  await waitFor('both outputs', () => outputs.every((output) => output.output() === 'ready\n'));
  await deployer.apply(services.map((service) => ({ ...service, replicas: 0 })));
  assert.deepEqual(await Promise.all(outputs.map(async ({ ended }) => (await ended).stdout)), [
    'ready\nUSR1\n',
    'ready\nTERM\n',
  ]);
});

test('a backup has the master key after a rotation, and needs three shares after a seal', async () => {
  const { admin, first } = cluster;
  const restore = (file: string): Promise<string> =>
    first.must(`set -e; systemctl stop photoncloud-chainfire; rm -r /var/lib/photoncloud-store
      photoncloud-ctl install --restore ${file} --recovery-key-file /root/key; photoncloud-ctl cluster reconnect`);
  const hasValue = (): Promise<boolean> =>
    waitFor('the value', async () => (await admin.ctl(['secret', 'show', 'token'])).stdout === 'swordfish');
  assert.equal((await deployer.ctl(['secret', 'create', 'token', '--from-file', '-'], 'swordfish')).code, 0);
  assert.match((await deployer.ctl(['secret', 'rotate-key'])).stderr, /needs the role operator/);
  await first.must(`set -e; photoncloud-ctl secret rotate-key; photoncloud-ctl cluster recovery-key >/root/key
    photoncloud-ctl cluster backup /root/rotated.age`);
  const shares = await first.must('photoncloud-ctl cluster seal');
  await first.must('photoncloud-ctl cluster backup /root/sealed.age');
  await restore('/root/sealed.age');
  assert.doesNotMatch(await first.must('ls /etc/photoncloud/ca'), /master/);
  await waitFor('the shares to be taken', async () => (await admin.ctl(['cluster', 'unseal'], shares)).code === 0);
  await hasValue();
  await restore('/root/rotated.age');
  await hasValue();
});

test('after a reboot and after a power cut, the units start the cluster and its app again', async () => {
  await cluster.first.reboot();
  await routeAnswers();
  await cluster.first.cutPower();
  await cluster.first.boot();
  await routeAnswers();
  await secureRouteAnswers();
});
