// Two machines at two sites, each with a route and an instance: real sidecars prefer their own site.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { call, failures, type Manifest, probing, readyInstances, steadyCalls } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;

const wait = `--wait=${patienceMs / 1000}s`;
const ingress = ({ ip }: Machine): { host: string; port: number } => ({ host: ip, port: 80 });

/** The app answers with its version and its host name. Its container outlives the server. */
function webOf(version: string): Manifest {
  const script = `mkdir /tmp/w; printf %s "${version} $(hostname)" >/tmp/w/index.html; httpd -p 8080 -h /tmp/w; trap exit TERM; sleep 9999 & wait`;
  return {
    name: 'web',
    protocol: 'http',
    ports: { http: 8080 },
    replicas: 2,
    update: { canary: 1 },
    run: { image: busyboxImage, command: ['sh', '-c', script] },
    health: { type: 'command', command: ['true'], ...probing },
    routes: [{ host: 'web.example' }, { host: 'sticky.example', sticky: true }],
  };
}

const inApp = (machine: Machine, line: string): Promise<string> =>
  machine.must(`docker exec $(docker ps -q -f label=photoncloud.service=web | tail -1) sh -c '${line}'`);
const ownAnswer = (machine: Machine): Promise<string> => inApp(machine, 'cat /tmp/w/index.html');

async function answers(machine: Machine, count = 30, host = 'web.example', headers = {}): Promise<string[]> {
  const found: string[] = [];
  while (found.length < count) found.push((await call(ingress(machine), host, '/', headers)).body);
  return found;
}

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

before(async () => {
  const machines = [
    { roles: 'ingress', labels: 'site=office' },
    { roles: 'ingress', labels: 'site=cloud' },
  ] as const;
  cluster = await installCluster({ name: 'sites', machines });
  const policy = {
    kind: 'MTLSPolicy',
    policy_id: 'web',
    environment: 'prod',
    source_service: 'web',
    target_service: 'web',
  };
  await cluster.admin.apply([webOf('v1'), { ...policy, access: 'allow' }], wait);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('routes and services call the instance at their own site', async () => {
  assert.notEqual(await ownAnswer(cluster.first), await ownAnswer(cluster.machine(2)));
  for (const machine of cluster.machines) {
    const own = new Set([await ownAnswer(machine)]);
    assert.deepEqual(new Set(await answers(machine)), own);
    const called = await inApp(machine, 'for n in $(seq 20); do wget -qO- http://web/; echo; done');
    assert.deepEqual(new Set(called.trim().split('\n')), own);
  }
  assert.match(await ctl('why', 'web'), /sites with a ready instance: cloud, office/);
});

test('a sticky client stays with its instance at another site', async () => {
  const head = await cluster.first.must(`curl -si -H 'Host: sticky.example' http://${cluster.machine(2).ip}/`);
  const cookie = /photoncloud-\w+=\w+/.exec(head)?.[0] ?? assert.fail(head);
  assert.deepEqual(
    new Set(await answers(cluster.first, 10, 'sticky.example', { cookie })),
    new Set([await ownAnswer(cluster.machine(2))]),
  );
});

test('if the ready instance of a site refuses calls, the other site answers them, until it has recovered', async () => {
  await inApp(cluster.first, 'kill $(pidof httpd)');
  assert.deepEqual(new Set(await answers(cluster.first, 10)), new Set([await ownAnswer(cluster.machine(2))]));
  await inApp(cluster.first, 'httpd -p 8080 -h /tmp/w >/dev/null 2>&1');
  const own = await ownAnswer(cluster.first);
  await waitFor('only calls at the own site', async () =>
    (await answers(cluster.first)).every((answer) => answer === own),
  );
});

test('a canary gets calls of both sites, and the other calls stay at their site', async () => {
  await cluster.admin.apply([webOf('v2')], wait);
  for (const machine of cluster.machines) {
    const own = await ownAnswer(machine);
    await waitFor('a call of the canary', async () => (await answers(machine, 1))[0]?.startsWith('v2'));
    assert.deepEqual(
      new Set((await answers(machine, 60)).map((answer) => (answer.startsWith('v2') ? 'canary' : answer))),
      new Set([own, 'canary']),
    );
  }
  await ctl('rollout', 'undo', 'web', wait);
  await readyInstances(cluster, 'web', 2);
});

test('while a site is drained, none of its calls fails', async () => {
  const calls = steadyCalls(ingress(cluster.machine(2)), 'web.example');
  await ctl('node', 'drain', 'node-2', wait);
  await calls.more(5);
  assert.deepEqual(failures(await calls.stop(), 200), []);
});
