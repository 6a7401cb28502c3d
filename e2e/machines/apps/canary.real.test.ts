// Canaries of a stack's service under load through a route: an aborted one, and promoted ones.
import assert from 'node:assert/strict';
import { after, afterEach, before, type TestContext, test } from 'node:test';
import { checkAccessible, startBrowser } from '#testing/browser.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { call, failures, probing, readyInstances, steadyCalls } from '#e2e/scenarios/support.ts';
import type { CanaryCalls } from '#ops/explain/canary.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

const service = 'shop-web';
const host = 'web.example';
const path = '/cgi-bin/app';
const file = '/tmp/compose.yaml';
const wait = `--wait=${patienceMs / 1000}s`;
const ingress = (): { host: string; port: number } => ({ host: cluster.first.ip, port: 80 });

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await deployer.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

/** The app passes its health check, and answers each call with its version. The version `bad` answers with 500. */
async function writeVersion(version: string): Promise<void> {
  const response = `Status: ${version === 'bad' ? '500 Error' : '200 OK'}\\r\\nContent-Length: ${version.length}\\r\\n\\r\\n${version}`;
  const script = `mkdir -p /www/cgi-bin; printf %s "$$APP" >/www${path}; chmod +x /www${path}; trap exit TERM; httpd -f -p 8080 -h /www & wait`;
  const web = {
    image: busyboxImage,
    command: ['sh', '-c', script],
    environment: { APP: `#!/bin/sh\nprintf '${response}'` },
    ports: [{ target: 8080, host_ip: '127.0.0.1', app_protocol: 'http' }],
    deploy: { replicas: 2 },
    'x-photoncloud': {
      update: { canary: 1 },
      routes: [{ host }],
      health: { type: 'http', path: '/healthz', ...probing },
    },
  };
  await cluster.first.write(file, JSON.stringify({ services: { web } }));
}

async function deploy(version: string): Promise<string> {
  await writeVersion(version);
  return ctl('stack', 'deploy', 'shop', '-f', file, wait);
}

function startLoad(t: TestContext) {
  const all = [1, 2, 3].map(() => steadyCalls(ingress(), host, path));
  const stop = async () => (await Promise.all(all.map((calls) => calls.stop()))).flat();
  t.after(stop);
  return { more: (count: number) => Promise.all(all.map((calls) => calls.more(count))), stop };
}

const instanceIds = async (count: number): Promise<string[]> =>
  (await readyInstances(cluster, service, count)).map((instance) => instance.instance_id).sort();

before(async () => {
  cluster = await installCluster({ name: 'canary', machines: [{ roles: 'ingress' }, {}] });
  deployer = await cluster.addUser('deployer');
  assert.match(await deploy('v1'), /2\/2 ready, 2 updated/);
  assert.equal((await call(ingress(), host, path)).body, 'v1');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a bad canary shows its error rate beside that of the old revision; only its requests fail, and the undo replaces nothing', async (t) => {
  const old = await instanceIds(2);
  const load = startLoad(t);
  const deployed = await deploy('bad');
  t.diagnostic(deployed);
  assert.match(deployed, /2\/2 ready, 1\/1 canaries ready; next: photoncloud-ctl rollout promote shop-web/);
  await load.more(50);
  for (const output of [await ctl('rollout', 'status', service), await ctl('why', service)]) {
    t.diagnostic(output);
    assert.match(output, /old \w+, 2 instances: 0\.0% errors, 0 of [1-9]\d* calls/);
    assert.match(output, /canary \w+, 1 instance: 100\.0% errors, ([1-9]\d*) of \1 calls/);
  }
  const { calls } = JSON.parse(await ctl('rollout', 'status', service, '-o', 'json')) as { calls: CanaryCalls };
  t.diagnostic(await ctl('rollout', 'undo', service, wait));
  const before = await load.stop();
  const failed = before.filter(({ status }) => status !== 200);
  t.diagnostic(`${before.length} requests, ${failed.length} of them to the canary`);
  assert.deepEqual(new Set(failed.map(({ detail, status }) => `${status} ${detail}`)), new Set(['500 bad']));
  assert.ok(
    (calls.revisions[1]?.failed ?? Infinity) <= failed.length,
    'the sidecar counts no more errors than the callers saw',
  );
  const later = startLoad(t);
  await later.more(10);
  assert.deepEqual(failures(await later.stop(), 200), []);
  assert.deepEqual(await instanceIds(2), old);
});

test('a deployer promotes a canary under load without a failed request, and the way back needs no promotion', async (t) => {
  const load = startLoad(t);
  await writeVersion('v2');
  assert.match(
    (await deployer.ctl(['stack', 'deploy', 'shop', '-f', file, '--dry-run'])).stdout,
    /shop-web would wait with its canaries for rollout promote/,
  );
  await deploy('v2');
  await waitFor('a call of the canary', async () => (await call(ingress(), host, path)).body === 'v2');
  const promoted = await ctl('rollout', 'promote', service, wait);
  t.diagnostic(promoted);
  assert.match(promoted, /2\/2 ready, 2 updated\n$/);
  for (let round = 0; round < 10; round++) assert.equal((await call(ingress(), host, path)).body, 'v2');
  assert.match(await deploy('v2'), /= web unchanged/);
  assert.match(await ctl('rollout', 'undo', service, wait), /2\/2 ready, 2 updated\n$/);
  const samples = await load.stop();
  t.diagnostic(`${samples.length} requests`);
  assert.deepEqual(failures(samples, 200), []);
});

test('the dashboard shows both error rates, and promotes the canary', async (t) => {
  await deploy('v3');
  await waitFor('a call of the canary', async () => (await call(ingress(), host, path)).body === 'v3');
  const browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
  t.after(() => browser.close());
  const { url } = JSON.parse(await cluster.first.must('photoncloud-ctl cluster dashboard -o json')) as { url: string };
  const page = await browser.open(url);
  await page.getByRole('link', { name: 'Volumes' }).waitFor();
  await page.goto(`${new URL(url).origin}/services/${service}`);
  const rates = page.getByRole('table', { name: 'error rates' });
  await rates.getByRole('row').filter({ hasText: '(canary)' }).getByText('0.0%').waitFor();
  await rates.getByRole('row').filter({ hasText: '(old)' }).waitFor();
  await checkAccessible(page);
  await page.getByRole('button', { name: 'Promote', exact: true }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Promote', exact: true }).click();
  await rates.waitFor({ state: 'detached' });
  assert.match(await ctl('rollout', 'status', service, wait), /2\/2 ready, 2 updated\n$/);
  assert.deepEqual(browser.faults, []);
});
