// The tests that a system container and a virtual machine both pass as the service `guest`. They build on each other.
// The guest serves the file /events by HTTP. It adds the line `start` to it at each boot, and `stop` at a clean shutdown.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, instances, type Manifest, policyOf, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import type { InstalledCluster } from './cluster.ts';
import { busyboxImage } from './images.ts';

interface Guest {
  /** Has an ingress node. Called only while a test runs. */
  cluster: () => InstalledCluster;
  run: Manifest & { unit: string };
  /** What `apply` must ask to grant. */
  access: RegExp;
}

/** Defines the tests. */
export function testGuest({ access, cluster, run }: Guest): void {
  const service = (fields: Manifest = {}): Manifest => ({
    name: 'guest',
    protocol: 'http',
    ports: { http: 80 },
    routes: [{ host: 'guest.example' }],
    health: { path: '/events', start_period_s: 300 },
    run: { driver: 'process', ...run },
    ...fields,
  });
  const ingress = () => ({ host: cluster().first.ip, port: 80 });
  const property = async (name: string): Promise<string> =>
    (await cluster().first.must(`systemctl show --value -p ${name} ${run.unit}`)).trim();

  /** Waits until the guest responds after this many boots, and returns its events. */
  const eventsAfter = (boots: number): Promise<string> =>
    waitFor(`boot ${boots} of the guest`, async () => {
      const { body, status } = await call(ingress(), 'guest.example', '/events');
      return status === 200 && (body.match(/start/g)?.length ?? 0) >= boots && body.trim().replaceAll('\n', ' ');
    });

  void test('with a grant, the guest starts, and serves a route and another service', async () => {
    const { admin, first } = cluster();
    const refused = await admin.tryApply([service()]);
    assert.equal(refused.code, 2);
    assert.match(refused.stdout + refused.stderr, access);

    const caller = serviceOf('caller', {}, { image: busyboxImage });
    const policy = { ...policyOf('caller', 'guest', 'strict', true), environment: 'prod' };
    await admin.apply([service(), caller, policy], '--allow-host-access', '--wait');
    assert.equal(await eventsAfter(1), 'start');
    assert.equal(await first.must('docker exec $(docker ps -qf name=caller) wget -qO- http://guest/events'), 'start\n');
  });

  void test('a restart of the agent neither restarts the guest nor fails a request', async () => {
    const pid = await property('MainPID');
    const calls = steadyCalls(ingress(), 'guest.example', '/events');
    await cluster().first.must('systemctl restart photoncloud-agent');
    await calls.more(10);
    assert.deepEqual(failures(await calls.stop(), 200), []);
    assert.equal(await property('MainPID'), pid);
  });

  void test('a stop shuts the guest down cleanly, and the next start finds its data', async () => {
    const { admin } = cluster();
    await admin.apply([service({ replicas: 0 })], '--allow-host-access', '--wait');
    await waitFor('the stop', async () => ['inactive', 'failed'].includes(await property('ActiveState')));

    await admin.apply([service({ replicas: 1 })], '--allow-host-access', '--wait');
    assert.equal(await eventsAfter(2), 'start stop start');
  });

  void test('after a crash, the guest starts again with its data', async () => {
    await cluster().first.must(`kill -KILL ${await property('MainPID')}`);
    assert.equal(await eventsAfter(3), 'start stop start start');
    await waitFor('the report', async () => ((await instances(cluster(), 'guest'))[0]?.restarts ?? 0) > 0);
  });
}
