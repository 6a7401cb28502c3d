// Tests the real agent with a simulated machine and store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adviceOn } from '#model/explain/advice.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Log } from '#platform/ports.ts';
import type { Run, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { cluster, joined, perService, withBed } from '#agent/testing/testbed.ts';

test('an assignment becomes a ready instance with network, certificate, sidecar and probe', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    const ready = await bed.untilState('web-0', 'ready');
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.equal(ready.reason, undefined);
    assert.match(ready.image_digest ?? '', /^example\/app@sha256:/);
    assert.equal(ready.container_id, bed.host.docker.units()[0]?.id);
    const config = bed.host.files.read('/data/node-1/mtls-agent.d/web.toml') ?? '';
    assert.match(config, /control_addr = "10\.210\.\d+\.\d+:19000"/);
    assert.match(config, /control_allow = \[ "10\.210\.\d+\.\d+\/26" \]/);
    assert.match(config, /mesh_bind_addr = "127\.0\.0\.11:\d+"/);
    const key = /key_path = "(.*)"/.exec(config)?.[1] ?? '';
    assert.match(bed.host.files.read(key) ?? '', /PRIVATE KEY/);
    assert.equal(bed.host.files.modeOf(key), 0o600);
    assert.ok(bed.host.processes.running('mesh-agent'));
    const node = await bed.node();
    assert.deepEqual(
      [node.machine_id, node.hostname, node.capacity],
      ['machine', 'host', { cpu_millicores: 4000, memory_bytes: 2 ** 32 }],
    );
    assert.equal((await bed.liveness())?.machine_id, 'machine');
  }));

test('a node reports a volume that it is about to create, but no missing one of which a copy is expected', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const runWith = (source: string): Run => ({ image: 'example/app:1', volumes: [{ source, target: '/data' }] });
    await bed.assign('db-0', { service: 'db', run: runWith('lost'), copies: { lost: 'first' } });
    await bed.assign('web-0', { run: runWith('new') });
    bed.findCopy = async () => undefined;
    bed.run();
    await bed.untilState('web-0', 'ready');
    assert.equal((await bed.instance('db-0', 'db'))?.reason_code, 'copy_missing');
    assert.deepEqual((await bed.node()).volumes, ['new']);
  }));

test('a node reports an expected volume as soon as its container mounts it', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const run: Run = { image: 'example/app:1', volumes: [{ source: 'data', target: '/data' }] };
    await bed.assign('web-0', { run, copies: { data: 'first' } });
    bed.run();
    await bed.untilState('web-0', 'ready');
    assert.deepEqual((await bed.node()).volumes, ['data']);
  }));

test('an app gets its environment', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    const { app } = await bed.assign('web-0', { run: { driver: 'process', command: ['/app'], env: { A: 'b' } } });
    await bed.untilState('web-0', 'ready');
    const env = bed.host.processes.running('app-web-0')?.spec.env;
    assert.deepEqual(env, {
      A: 'b',
      HOST: app?.addr,
      PORT: String(app?.port),
      PHOTONCLOUD_SERVICE: 'web',
      PHOTONCLOUD_INSTANCE: 'web-0',
      PHOTONCLOUD_NODE: 'node-1',
      PHOTONCLOUD_MESH: 'http://127.0.0.11:19000',
    });
  }));

test('an agent of root gives each service of processes a user; those that run keep theirs until they are replaced', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const previous = bed.run();
    const run: Run = { driver: 'process', command: ['/app'] };
    const uidOf = (id: string) => bed.host.processes.running(`app-${id}`)?.spec.uid;
    await bed.assign('web-0', { run });
    await bed.untilState('web-0', 'ready');
    previous.life.end();
    bed.uid = 0;
    const second = bed.run();
    await bed.assign('web-1', { run });
    await bed.assign('tool-0', { service: 'tool', run });
    await bed.untilState('web-1', 'ready');
    await bed.clock.until(() => uidOf('tool-0') !== undefined, 60_000, 'the tool');
    const web = uidOf('web-1');
    const tool = uidOf('tool-0');
    assert.ok(web !== undefined && web >= 66_000 && tool !== undefined && tool !== web);
    second.life.end();
    bed.run();
    for (const id of ['web-0', 'web-1']) bed.host.processes.crash(`app-${id}`, 1);
    await bed.assign('web-2', { run });
    await bed.clock.until(
      () => ['web-0', 'web-1', 'web-2'].every((id) => bed.host.processes.running(`app-${id}`)),
      60_000,
      'all',
    );
    assert.deepEqual(['web-0', 'web-1', 'web-2'].map(uidOf), [undefined, web, web]);
  }));

test('an idle node writes only heartbeats', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    await bed.clock.advance(60_000);
    const before = bed.store.revision;
    await bed.clock.advance(600_000);
    const writes = bed.store.revision - before;
    // The node's record is written every 30 s ± 10 %, on the next pass, and the instance's every 5 minutes.
    assert.ok(writes >= 10 && writes <= 26, `${writes} writes in ten minutes`);
    assert.equal(bed.host.gate.counts.get('engine.create'), 1);
    assert.equal(bed.host.gate.counts.get('signer.sign'), 1);
  }));

test('the agent drains an instance, then stops and removes it, and reports it as gone', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.connections.set('web/web-0', 2);
    await bed.desire('web-0', 'draining');
    await bed.untilState('web-0', 'draining');
    await bed.clock.advance(10_000);
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.match(bed.host.files.read('/data/node-1/mtls-agent.d/web.toml') ?? '', /draining = true/);
    bed.host.connections.set('web/web-0', 0);
    await bed.untilState('web-0', 'gone', 5000);
    assert.deepEqual(bed.units(), []);
    await bed.delete(
      keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'),
      keyOf(cluster, 'instance', 'web', 'web-0'),
    );
    await bed.clock.advance(30_000);
    assert.deepEqual(bed.host.files.list('/data/node-1/mtls-agent.d'), ['README']);
    assert.ok(bed.host.processes.running('mesh-agent'), "the node's sidecar runs on");
    assert.deepEqual(bed.host.files.list('/data/node-1/mesh/certs'), []);
  }));

test('an instance that cannot start is removed at once on request; failed removals are retried with growing pauses', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.gate.plan('engine.start', { kind: 'fail' }, 100);
    bed.run();
    await bed.assign('web-0');
    await bed.assign('web-1');
    await bed.clock.advance(60_000);
    const starts = bed.host.gate.counts.get('engine.start') ?? 0;
    assert.ok(starts >= 10 && starts <= 24, `${starts} starts of two in a minute`);
    await bed.desire('web-0', 'stopped');
    await bed.untilState('web-0', 'gone', 1000);
    bed.host.gate.plan('engine.remove', { kind: 'fail' }, 100);
    const before = bed.host.gate.counts.get('engine.remove') ?? 0;
    await bed.desire('web-1', 'stopped');
    await bed.clock.advance(60_000);
    const removals = (bed.host.gate.counts.get('engine.remove') ?? 0) - before;
    assert.ok(removals >= 5 && removals <= 12, `${removals} removals in a minute`);
  }));

test('an instance with open connections drains until the deadline, and one without ends at once', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.assign('web-1');
    await bed.untilState('web-1', 'ready');
    await bed.untilState('web-0', 'ready');
    bed.host.connections.set('web/web-0', 1);
    const start = bed.clock.monotonic();
    await bed.desire('web-0', 'draining');
    await bed.desire('web-1', 'stopped');
    await bed.untilState('web-1', 'gone');
    assert.ok(bed.clock.monotonic() - start < 1000);
    assert.deepEqual(bed.units(), ['web-0 running']);
    await bed.untilState('web-0', 'gone');
    assert.ok(bed.clock.monotonic() - start >= 20_000);
  }));

test('an instance whose assignment was deleted is drained and removed, even if the agent was down at the deletion', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.assign('web-1');
    await bed.untilState('web-0', 'ready');
    await bed.untilState('web-1', 'ready');
    await bed.delete(
      keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'),
      keyOf(cluster, 'instance', 'web', 'web-0'),
    );
    await bed.clock.until(() => bed.units().length === 1, 30_000, 'web-0 to be removed');
    first.life.end();
    await bed.delete(
      keyOf(cluster, 'assignment', 'node-1', 'web', 'web-1'),
      keyOf(cluster, 'instance', 'web', 'web-1'),
    );
    bed.run();
    await bed.clock.until(() => bed.units().length === 0, 60_000, 'web-1 to be removed');
  }));

test('a crashed app is restarted with growing pauses, and its crashes are reported and counted', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.behaviour = () => ({ exitAfterMs: 100, exitCode: 3 });
    bed.run();
    await bed.assign('web-0');
    const sick = await bed.untilState('web-0', 'unhealthy');
    assert.deepEqual([sick.reason_code, sick.reason_details], ['exited', { exit_code: 3 }]);
    await bed.clock.advance(60_000);
    const starts = bed.host.gate.counts.get('engine.start') ?? 0;
    assert.ok(starts >= 4 && starts <= 9, `${starts} starts in a minute`);
    bed.host.behaviour = () => ({});
    const well = await bed.untilState('web-0', 'ready', 300_000);
    assert.equal(well.restarts, (bed.host.gate.counts.get('engine.start') ?? 0) - 1);
    assert.equal(well.reason, undefined);
    assert.equal(bed.host.gate.counts.get('engine.create'), 1);
  }));

test('without engine events, the agent restarts a dead container within 30 s, and recreates a deleted one once', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    const { app } = await bed.assign('web-0');
    const before = await bed.untilState('web-0', 'ready');
    bed.host.docker.muted = true;
    bed.host.crashUnit('web-0', 1);
    await bed.clock.until(
      () => bed.host.gate.counts.get('engine.start') === 2,
      30_000,
      'the restart of what died unseen',
    );
    bed.host.docker.removeByHand('web-0');
    await bed.clock.until(() => bed.host.gate.counts.get('engine.create') === 2, 30_000, 'another container');
    const after = await bed.untilState('web-0', 'ready');
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.deepEqual([after.ip, after.port, after.mesh_port], [before.ip, app?.port, before.mesh_port]);
    assert.equal((await bed.hand.list(prefixOf(cluster, 'instance', 'web'))).kvs.length, 1);
  }));

test('a container whose network was removed during its restart pause is recreated', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.docker.crash('web-0', 1);
    bed.host.docker.pruneNetworks();
    await bed.untilState('web-0', 'unhealthy');
    await bed.untilState('web-0', 'ready', 30_000);
    assert.equal(bed.host.gate.counts.get('engine.create'), 2);
  }));

test('an app that the kernel kills for lack of memory is reported with its limit, and the keys that set it', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.behaviour = () => ({ exitAfterMs: 100, exitCode: 137, oomKills: 1 });
    bed.run();
    await bed.assign('web-0', { resources: { memory_bytes: 64 * 1024 ** 2 } });
    const { reason, reason_details: details } = await bed.untilState('web-0', 'unhealthy');
    assert.equal(reason, 'out_of_memory: killed: out of memory, with a limit of 64 MiB');
    assert.match(adviceOn('out_of_memory', {}, details).text, /raise its limit: mem_limit/);
  }));

test('a missing image gives the instance a reason and growing pauses, and its record does not flap', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.docker.missingImages.add('example/none:1');
    bed.run();
    await bed.assign('web-0', { run: { image: 'example/none:1' } });
    await bed.clock.until(async () => (await bed.instance('web-0'))?.reason !== undefined, 30_000, 'a reason');
    const record = await bed.instance('web-0');
    assert.equal(record?.state, 'starting');
    assert.equal(record?.reason_code, 'image_missing');
    assert.match(String(record.reason_details?.['problem']), /manifest unknown/);
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.reason_details?.['attempts'] === 4,
      40_000,
      'its last change',
    );
    const before = bed.host.gate.counts.get('engine.ensureImage') ?? 0;
    const revision = bed.store.revision;
    await bed.clock.advance(240_000);
    const pulls = (bed.host.gate.counts.get('engine.ensureImage') ?? 0) - before;
    assert.ok(pulls >= 2 && pulls <= 8, `${pulls} pulls in four minutes`);
    assert.ok(bed.store.revision - revision <= 14, 'only heartbeats');
    bed.host.docker.missingImages.clear();
    await bed.untilState('web-0', 'ready', 400_000);
  }, 3));

/** A container with a published port. */
const fixedPort = (port: number) => ({
  run: { image: 'example/app:1', host_port: port },
  app: { addr: '127.0.0.11', port, container_port: 8080 },
});

test('a port in use is reported; the image is not pulled again, and other instances start', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    bed.host.docker.images.clear();
    bed.host.listen('127.0.0.11', 29_000);
    await bed.assign('web-0', fixedPort(29_000));
    await bed.assign('web-1');
    await bed.untilState('web-1', 'ready');
    await bed.clock.until(async () => (await bed.instance('web-0'))?.reason_code === 'port_taken', 30_000, 'a reason');
    const pulls = bed.host.gate.counts.get('engine.ensureImage');
    await bed.clock.advance(120_000);
    assert.equal(bed.host.gate.counts.get('engine.ensureImage'), pulls);
    bed.host.unlisten('127.0.0.11', 29_000);
    await bed.untilState('web-0', 'ready', 120_000);
  }));

for (const driver of ['docker', 'process'] as const) {
  test(`if another program takes an app's port while the agent is down, the agent reports it within seconds (${driver})`, () =>
    withBed(async (bed) => {
      await bed.cluster('node-1');
      const { life } = bed.run();
      const { run, app } = fixedPort(29_000);
      await bed.assign('web-0', { run: driver === 'docker' ? run : { driver, command: ['/app'] }, app });
      await bed.untilState('web-0', 'ready');
      life.end();
      bed.host.crashUnit('web-0', 1);
      bed.host.listen('127.0.0.11', 29_000);
      bed.run();
      const reported = async (): Promise<boolean> => (await bed.instance('web-0'))?.reason_code === 'port_taken';
      await bed.clock.until(reported, 60_000, 'the reason');
      assert.equal((await bed.instance('web-0'))?.reason_details?.['port'], app.port);
    }));
}

test('a port that becomes free after a moment is not reported as in use', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    bed.host.listen('127.0.0.11', 29_000);
    await bed.assign('web-0', fixedPort(29_000));
    await bed.clock.until(() => (bed.host.gate.counts.get('engine.start') ?? 0) >= 2, 30_000, 'a second try');
    bed.host.unlisten('127.0.0.11', 29_000);
    const { reason } = await bed.untilState('web-0', 'ready', 5_000);
    assert.equal(reason, undefined);
  }));

test('a full disk is a condition of the node until there is space again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.docker.images.clear();
    bed.host.docker.diskFull = true;
    bed.run();
    await bed.assign('web-0');
    const has = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some((condition) => condition.type === 'disk_full') === true;
    await bed.clock.until(has, 30_000, 'the condition');
    bed.host.docker.diskFull = false;
    await bed.untilState('web-0', 'ready');
    await bed.clock.until(async () => !(await has()), 60_000, 'the condition to pass');
  }));

test('failed probes make an instance unhealthy, successful ones make it ready again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.unhealthy.add('web-0');
    const sick = await bed.untilState('web-0', 'unhealthy');
    assert.deepEqual(
      [sick.reason_code, sick.reason_details],
      ['probe_failed', { problem: 'GET /healthz answered 503' }],
    );
    bed.host.unhealthy.clear();
    assert.equal((await bed.untilState('web-0', 'ready')).reason, undefined);
    assert.equal(bed.host.gate.counts.get('engine.start'), 1);
  }));

test('an unreachable engine is a condition, and its instances keep running with an unchanged state', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.docker.up = false;
    await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'));
    const has = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some((condition) => condition.type === 'engine_unreachable') === true;
    await bed.clock.until(has, 60_000, 'the condition');
    await bed.clock.advance(120_000);
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.equal((await bed.instance('web-0'))?.state, 'ready');
    assert.ok(bed.host.files.read('/data/node-1/mtls-agent.d/web.toml'), 'its sidecar stays');
    bed.host.docker.up = true;
    await bed.clock.until(() => bed.units().length === 0, 120_000, 'it to be removed');
  }));

test('apps that died with their engine are unhealthy, also for a restarted agent; nothing is stopped', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    for (const id of ['web-0', 'web-1', 'web-2']) await bed.assign(id);
    for (const id of ['web-0', 'web-1', 'web-2']) await bed.untilState(id, 'ready');
    bed.host.docker.up = false;
    bed.host.docker.crash('web-0', 137);
    assert.equal((await bed.untilState('web-0', 'unhealthy', 60_000)).reason_code, 'engine_lost');
    first.life.end();
    bed.run();
    bed.host.docker.crash('web-1', 137);
    await bed.untilState('web-1', 'unhealthy');
    assert.equal((await bed.instance('web-2'))?.state, 'ready');
    assert.deepEqual(bed.units(), ['web-0 exited', 'web-1 exited', 'web-2 running']);
    bed.host.docker.up = true;
    for (const id of ['web-0', 'web-1']) await bed.untilState(id, 'ready');
  }));

test('an agent removes its own units without an assignment, but no units of other nodes or clusters', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const other = bed.host.ports({ clusterId: cluster, nodeId: 'node-2', dataDir: '/data/node-2' }).engines.docker;
    const foreign = bed.host.ports({ clusterId: 'other', nodeId: 'node-1', dataDir: '/data/other' }).engines.docker;
    const ours = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: '/data/node-1' }).engines.docker;
    for (const [engine, labels] of [
      [other, { cluster, node: 'node-2' }],
      [foreign, { cluster: 'other', node: 'node-1' }],
      [ours, { cluster, node: 'node-1' }],
    ] as const) {
      const spec = {
        labels: { ...labels, service: 's', instance: `${labels.cluster}-${labels.node}`, revision: '' },
        image: 'example/app:1',
      };
      const sandbox = { capAdd: [], noNewPrivileges: true, pidsLimit: 1, readOnlyRoot: false };
      await engine.start(
        await engine.create({ ...spec, args: [], env: {}, volumes: [], stopSignal: 'SIGTERM', sandbox }),
      );
    }
    assert.equal(bed.units().length, 3);
    bed.run();
    await bed.clock.until(() => bed.units().length === 2, 60_000, 'the orphan to be removed');
    await bed.clock.advance(60_000);
    assert.deepEqual(bed.units(), ['demo-node-2 running', 'other-node-1 running']);
  }));

test('an invalid assignment freezes its instance, even after a restart of the agent', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
    await bed.hand.transact([], [{ type: 'put', key, value: '{"desired": 7' }]);
    const has = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some(
        (condition) => condition.type === 'invalid_assignment' && condition.key === key,
      ) === true;
    await bed.clock.until(has, 60_000, 'the condition');
    first.life.end();
    bed.run();
    await bed.clock.advance(120_000);
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.ok(bed.host.files.read('/data/node-1/mtls-agent.d/web.toml'));
    assert.equal(bed.host.gate.counts.get('engine.create'), 1);
    bed.host.crashUnit('web-0', 1);
    await bed.clock.until(
      () => bed.units()[0] === 'web-0 running' && bed.host.gate.counts.get('engine.start') === 2,
      30_000,
      'a restart',
    );
  }));

test('a certificate is renewed in time; if the renewal fails, the previous one stays in use', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const path = '/data/node-1/mtls-agent.d/web.toml';
    const first = bed.host.files.read(path);
    bed.host.gate.plan('signer.sign', { kind: 'fail' }, 6);
    bed.clock.jumpWall(70 * 86_400_000);
    const failed = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some((condition) => condition.type === 'certificate_failed') === true;
    await bed.clock.until(failed, 60_000, 'the condition');
    assert.equal(bed.host.files.read(path), first);
    await bed.clock.until(() => bed.host.files.read(path) !== first, 60_000, 'the new certificate');
    await bed.clock.until(
      () => bed.host.files.list('/data/node-1/mesh/certs/web').length === 1,
      60_000,
      'the old one to be removed',
    );
    assert.equal((await bed.instance('web-0'))?.state, 'ready');
    assert.equal(bed.host.gate.counts.get('engine.start'), 1);
  }));

test("the node's certificate is renewed in time; an expired one is reported with advice until the node joins again", () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.join();
    const certificate = (): string => bed.host.files.list('/data/node-1/identity').join();
    const first = certificate();
    bed.run('node-1', joined);
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.gate.plan('signer.sign', { kind: 'fail' }, 2);
    bed.clock.jumpWall(70 * 86_400_000);
    await bed.clock.until(() => certificate() !== first, 120_000, 'a new certificate');

    const second = certificate();
    bed.clock.jumpWall(100 * 86_400_000);
    const lost = async () => {
      const found = (await bed.node()).conditions?.find(({ type }) => type === 'identity_lost');
      return found && `${found.message}; ${String(found.details?.['advice'])}`;
    };
    await bed.clock.until(async () => (await lost()) !== undefined, 60_000, 'the condition');
    assert.match(
      (await lost()) ?? '',
      /^the certificate of this node expired .*photoncloud-ctl node token create --node node-1 --replace, .*: photoncloud-agent join https:\/\/10\.0\.0\.1:8443 --token TOKEN --ca-fingerprint sha256:[0-9a-f]{64}$/,
    );
    await bed.clock.advance(600_000);
    assert.equal(certificate(), second, 'a node without a valid certificate gets no new one');
    await bed.join();
    await bed.clock.until(async () => (await lost()) === undefined, 20_000, 'the agent to load the new one');
    assert.equal((await bed.instance('web-0'))?.state, 'ready');
    assert.equal(bed.host.gate.counts.get('engine.start'), 1);
  }));

for (const hasBridges of [true, false]) {
  const where = hasBridges ? 'its own address' : 'a published port if this machine does not have the bridge';
  test(`a sidecar reaches a container at ${where}, even after a crash and a restart of the agent`, () =>
    withBed(async (bed) => {
      bed.host.docker.hasBridges = hasBridges;
      await bed.cluster('node-1');
      const { life } = bed.run();
      const { app } = await bed.assign('web-0');
      await bed.untilState('web-0', 'ready');
      const config = (): string | undefined => bed.host.files.read('/data/node-1/mtls-agent.d/web.toml');
      const before = config();
      assert.match(
        before ?? '',
        hasBridges ? /app_addr = "10\.210\.\d+\.\d+:8080"/ : new RegExp(`app_addr = "127.0.0.11:${app?.port}"`),
      );
      life.end();
      bed.host.crashUnit('web-0', 1);
      bed.run();
      await bed.clock.until(() => bed.host.gate.counts.get('engine.start') === 2, 30_000, 'the restart');
      await bed.untilState('web-0', 'ready');
      assert.equal(config(), before);
    }));
}

test('a stopped container whose address another one has taken is replaced once, by one with another address', () =>
  withBed(async (bed) => {
    const { docker, gate } = bed.host;
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const [previous] = docker.units();
    docker.foreignAddresses.add(previous?.address ?? '');
    bed.host.crashUnit('web-0', 1);
    await bed.clock.until(
      () => docker.units().some(({ id, state }) => id !== previous?.id && state === 'running'),
      30_000,
      'another one',
    );
    await bed.untilState('web-0', 'ready');
    assert.notEqual(docker.units()[0]?.address, previous?.address);
    assert.equal(gate.counts.get('engine.create'), 2);
  }));

test('an unmanaged instance gets a sidecar, a probe and a state, but no container', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    bed.host.listen('127.0.0.11', 28_000);
    const { run: _run, ...rest } = await bed.assign('web-0', {
      managed: false,
      app: { addr: '127.0.0.11', port: 28_000, container_port: 28_000 },
    });
    await bed.put(keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'), rest);
    await bed.untilState('web-0', 'ready');
    assert.deepEqual(bed.units(), []);
    assert.match(bed.host.files.read('/data/node-1/mtls-agent.d/web.toml') ?? '', /app_addr = "127\.0\.0\.11:28000"/);
    bed.host.unlisten('127.0.0.11', 28_000);
    await bed.untilState('web-0', 'unhealthy');
  }));

test('a dead sidecar is restarted and its log continues; the next agent adopts it', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const pid = bed.host.processes.running('mesh-agent')?.pid;
    first.life.end();
    const { life } = bed.run();
    await bed.clock.advance(60_000);
    assert.equal(bed.host.processes.running('mesh-agent')?.pid, pid);
    bed.host.processes.crash('mesh-agent', 1);
    await bed.clock.until(() => bed.host.processes.running('mesh-agent') !== undefined, 5000, 'it to be back');
    const { text } = await bed.host.processes.starter(life).output('mesh-agent');
    assert.equal(text, 'mesh-agent starts\nends with 1\nmesh-agent starts\n');
    assert.equal(bed.host.gate.counts.get('engine.start'), 1);
  }));

test('a deleted sidecar configuration is written again; a sidecar that ignores it gets a reload only every few seconds', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const reloads: (string | undefined)[] = [];
    const counting: Log = {
      ...silentLog,
      debug: (fields) => {
        const { kind, key } = fields as { kind?: string; key?: string };
        if (kind === 'reload_sidecar') reloads.push(key);
      },
      child: () => counting,
    };
    bed.run('node-1', {}, () => counting);
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const file = '/data/node-1/mtls-agent.d/web.toml';
    bed.host.files.remove(file);
    // Another change starts a pass.
    await bed.assign('api-0', { service: 'api' });
    await bed.clock.until(() => bed.host.files.read(file) !== undefined, 20_000, 'the file to be back');
    assert.ok(reloads.length <= 1, `${reloads.length} reloads`);
    reloads.length = 0;
    bed.host.deaf = { misses: 1_000, serves: new Map() };
    // The agent notices it in its next full pass, whose time is random.
    await bed.clock.until(() => reloads.length > 0, 40_000, 'the first reload');
    await bed.clock.advance(60_000);
    for (const service of ['web', 'api']) {
      const count = reloads.filter((key) => key === `mesh/${service}`).length;
      assert.ok(count > 5 && count <= 21, `${count} reloads for ${service} in a minute`);
    }
  }));

test('an instance becomes ready soon after its sidecar accepts calls for it', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    bed.host.closed = true;
    await bed.assign('web-0');
    await bed.clock.advance(12_000);
    assert.equal((await bed.instance('web-0'))?.state, 'starting');
    bed.host.closed = false;
    await bed.untilState('web-0', 'ready', 3000);
  }));

test('with isolation per service, each service has its own sidecar, and a node without services has none', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run('node-1', perService);
    await bed.clock.advance(10_000);
    assert.deepEqual(bed.host.processes.all(), []);
    await bed.assign('web-0');
    await bed.assign('api-0', { service: 'api' });
    await bed.untilState('web-0', 'ready');
    await bed.clock.until(
      async () => (await bed.instance('api-0', 'api'))?.state === 'ready',
      60_000,
      'api-0 to be ready',
    );
    assert.deepEqual(
      bed.host.processes
        .all()
        .map((observed) => observed.name)
        .sort(),
      ['mesh-agent-api', 'mesh-agent-web'],
    );
    await bed.desire('web-0', 'stopped');
    await bed.untilState('web-0', 'gone');
    await bed.clock.until(() => bed.host.processes.all().length === 1, 60_000, "web's sidecar to end");
    assert.ok(bed.host.processes.running('mesh-agent-api'));
  }));

test('with isolation per service, the first container of a service starts after its sidecar, or without one that cannot start', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run('node-1', perService);
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const started = (): string => bed.host.starts.map(({ instance }) => instance).join();
    assert.equal(started(), 'mesh-agent-web,web-0');
    bed.host.processes.missingCommands.add('mesh');
    await bed.assign('api-0', { service: 'api' });
    await bed.clock.until(() => started() === 'mesh-agent-web,web-0,api-0', 10_000, 'the start without a sidecar');
    const isReported = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some(({ type }) => type === 'sidecar_down') === true;
    await bed.clock.until(isReported, 10_000, 'the condition');
  }));

test('when another program removes all rules of the firewall, the agent restores them at once, and its own writes cause no others', () =>
  withBed(async (bed) => {
    const { gate, firewall } = bed.host;
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    await bed.clock.advance(5000);
    const writes = (): number => gate.counts.get('filter.write') ?? 0;
    const before = writes();
    const rules = [...firewall.tables];
    firewall.flush();
    await bed.clock.advance(100);
    assert.deepEqual([...firewall.tables], rules);
    const views = gate.counts.get('filter.view') ?? 0;
    await bed.clock.advance(60_000);
    assert.equal(writes(), before + 1);
    assert.ok((gate.counts.get('filter.view') ?? 0) <= views + 6);
  }));

test('an engine without live-restore or limits has conditions on the node', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    Object.assign(bed.host.docker, { liveRestore: false, missingLimits: ['memory'] });
    bed.run();
    const found = async (): Promise<string> => ((await bed.node()).conditions ?? []).map(({ type }) => type).join();
    await bed.clock.until(async () => (await found()) === 'limits_off,live_restore_off', 60_000, 'the conditions');
    Object.assign(bed.host.docker, { liveRestore: true, missingLimits: [] });
    await bed.clock.until(async () => (await found()) === '', 180_000, 'the conditions to pass');
  }));

test('a sidecar that keeps crashing is a condition, and restarts with growing pauses', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.behaviour = (name) => (name === 'mesh-agent' ? { exitAfterMs: 50, exitCode: 1 } : {});
    bed.run();
    const has = async (): Promise<boolean> =>
      (await bed.node()).conditions?.some((condition) => condition.type === 'sidecar_down') === true;
    await bed.clock.until(has, 60_000, 'the condition');
    // Wait for its event.
    await bed.clock.advance(1000);
    const starts = bed.host.gate.counts.get('process.start') ?? 0;
    const revision = bed.store.revision;
    await bed.clock.advance(300_000);
    const more = (bed.host.gate.counts.get('process.start') ?? 0) - starts;
    assert.ok(more >= 8 && more <= 25, `${more} starts in five minutes`);
    // Heartbeats, events, and the first report of callers.
    assert.ok(bed.store.revision - revision <= 15, 'it does not flap');
    bed.host.behaviour = () => ({});
    await bed.clock.until(async () => !(await has()), 180_000, 'the condition to pass');
  }));

test('an instance record that was deleted and restored by hand is updated within seconds, and its app keeps running', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    const assigned = await bed.assign('web-0');
    const { container_id: container } = await bed.untilState('web-0', 'ready');
    const key = keyOf(cluster, 'instance', 'web', 'web-0');
    const {
      state: _state,
      last_heartbeat: _at,
      container_id: _id,
      ...previous
    } = (await bed.instance('web-0')) as ServiceInstance;
    await bed.delete(key);
    await bed.clock.advance(1000);
    await bed.hand.transact(
      [],
      [
        { type: 'put', key, value: JSON.stringify({ ...previous, state: 'starting' }) },
        {
          type: 'put',
          key: keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'),
          value: JSON.stringify({ ...assigned, restored_at: '2026-01-01T00:00:00.000Z' }),
        },
      ],
    );
    assert.equal((await bed.untilState('web-0', 'ready', 3000)).container_id, container);
    assert.deepEqual(bed.units(), ['web-0 running']);
  }));

const withoutDocker = {
  docker: { enabled: false, network_pool: '10.210.0.0/16', network_prefix: 26, debug_image: 'busybox' },
};

test('a node reports which drivers its agent runs', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1', 'node-2');
    bed.run('node-1');
    bed.run('node-2', withoutDocker);
    const drivers = async (id: string): Promise<string | undefined> => (await bed.node(id)).drivers?.join();
    await bed.clock.until(async () => (await drivers('node-1')) === 'docker,process', 30_000, 'both');
    await bed.clock.until(async () => (await drivers('node-2')) === 'process', 30_000, 'one');
  }));

test('if a driver is off, instances that never started are gone at once; others are kept until the driver is on', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-old');
    await bed.untilState('web-old', 'ready');
    first.life.end();
    await bed.clock.advance(60_000);
    const second = bed.run('node-1', withoutDocker);
    await bed.assign('web-new');
    await bed.clock.until(
      async () => (await bed.instance('web-new'))?.reason_code === 'driver_off',
      60_000,
      'web-new says why',
    );
    // Even after a restart: the agent saves these facts on disk.
    second.life.end();
    await bed.clock.advance(60_000);
    const third = bed.run('node-1', withoutDocker);
    await bed.desire('web-new', 'draining');
    await bed.desire('web-old', 'draining');
    await bed.untilState('web-new', 'gone', 60_000);
    await bed.clock.advance(600_000);
    const kept = await bed.instance('web-old');
    assert.equal(kept?.state, 'draining');
    const details = { driver: 'docker', assignment: 'assignments/node-1/web/web-old' };
    assert.deepEqual([kept.reason_code, kept.reason_details], ['driver_off', details]);
    assert.deepEqual(bed.units(), ['web-old running']);
    third.life.end();
    await bed.clock.advance(60_000);
    bed.run();
    await bed.untilState('web-old', 'gone', 120_000);
    assert.deepEqual(bed.units(), []);
  }));

test('if a service leaves after its certificate was refused, the condition ends and the agent does not ask again', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.authority.isAssigned = () => false;
    bed.run();
    await bed.assign('web-0');
    const conditions = async (): Promise<string[]> => ((await bed.node()).conditions ?? []).map(({ type }) => type);
    await bed.clock.until(
      async () => (await conditions()).includes('certificate_failed'),
      60_000,
      'the refusal to be reported',
    );
    await bed.delete(
      keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'),
      keyOf(cluster, 'instance', 'web', 'web-0'),
    );
    await bed.clock.until(
      async () => !(await conditions()).includes('certificate_failed'),
      20_000,
      'the condition to pass',
    );
    const asked = bed.host.gate.counts.get('signer.sign');
    await bed.clock.advance(600_000);
    assert.equal(bed.host.gate.counts.get('signer.sign'), asked);
    assert.deepEqual(await conditions(), []);
  }));
