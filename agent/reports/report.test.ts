import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { InstanceReport, Node, ServiceInstance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { planNode } from '#plan/loops/node/node.ts';
import type { NodeFacts } from '#plan/apps/instances/report.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignment, running } from '#plan/loops/node/testing/fixtures.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { Reporter } from './report.ts';

const clusterId = 'demo';
const nodeKey = keyOf(clusterId, 'node-report', 'n');
const instanceKey = keyOf(clusterId, 'instance', 'web', 'a');
const reportKey = keyOf(clusterId, 'instance-report', 'n', 'web', 'a');
const node: Node = { node_id: 'n', ip: '10.0.0.1' };
const livenessKey = keyOf(clusterId, 'liveness', 'n');

class Bed {
  readonly clock = new SimulatedClock();
  readonly store = new MemoryStore(this.clock);
  readonly hand = this.store.client('hand');
  readonly client = this.store.client('agent');
  /** How often the reporter has asked for a new view. */
  asked = 0;
  readonly reporter = new Reporter({
    redact: (_, text) => text,
    store: this.client,
    clock: this.clock,
    random: seededRandom(1),
    log: silentLog,
    clusterId,
    nodeId: 'n',
    restarts: new Map(),
    images: new Map(),
    onDue: () => this.asked++,
  });

  async install(): Promise<void> {
    const instance: ServiceInstance = {
      instance_id: 'a',
      service: 'web',
      node_id: 'n',
      ip: '10.0.0.1',
      port: 1,
      state: 'starting',
    };
    for (const [key, record] of [
      [instanceKey, instance],
      [livenessKey, {}],
    ] as const)
      await this.hand.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  }

  async offer(snapshot: NodeSnapshot, conditions: NodeFacts['conditions'] = []): Promise<void> {
    const work = localInstancesOf(snapshot);
    const { kv: liveness } = await this.hand.get(livenessKey);
    assert.ok(liveness);
    this.reporter.offer({
      snapshot,
      plan: planNode(snapshot),
      work,
      node,
      facts: { machineId: 'm', hostname: 'h', cpuMillicores: 1000, memoryBytes: 1e9, conditions },
      heartbeatS: 30,
      session: {
        guard: () => ({ key: livenessKey, modRevision: liveness.modRevision }),
        recheck: () => undefined,
      },
    });
  }

  /** Waits until the reporter asks for a new view. */
  async untilAsked(withinMs: number): Promise<void> {
    const before = this.asked;
    await this.clock.until(() => this.asked > before, withinMs, 'the reporter to ask for a new view');
  }

  async state(): Promise<string> {
    return (JSON.parse((await this.hand.get(reportKey)).kv?.value ?? '{}') as InstanceReport).state;
  }
}

const healthy = running(assignment('a', { mesh: { mode: 'none' } }));
const broken: NodeSnapshot = {
  ...healthy,
  engines: {
    ...healthy.engines,
    docker: {
      known: true,
      value: healthy.engines.docker?.known
        ? healthy.engines.docker.value.map((unit) => ({ ...unit, state: 'exited' as const }))
        : [],
    },
  },
};

test('a failed report is never written after a newer one', async () => {
  const bed = new Bed();
  await bed.install();
  await bed.offer(healthy);
  await bed.clock.until(async () => (await bed.state()) === 'ready');
  bed.client.faults.lostRequests = 8;
  await bed.offer(broken);
  await bed.clock.until(() => bed.client.faults.lostRequests === 0);
  await bed.offer(healthy);
  await bed.clock.advance(100);
  const { revision } = bed.store;
  await bed.clock.advance(10_000);
  assert.equal(await bed.state(), 'ready');
  assert.equal(bed.store.revision, revision, 'nothing was written after it');
  await bed.reporter.close();
});

test('a heartbeat that was written, but whose answers were all lost, is not written again', async () => {
  const bed = new Bed();
  await bed.install();
  await bed.offer(healthy);
  await bed.clock.advance(40_000);
  const { revision } = bed.store;
  // As many lost requests as a write has attempts.
  Object.assign(bed.client.faults, { lostRequests: 7, lostAnswers: 1 });
  const later = (ms: number): NodeSnapshot => ({ ...healthy, nowMs: healthy.nowMs + ms });
  await bed.offer(later(40_000));
  await bed.clock.until(() => bed.client.faults.lostAnswers === 0);
  assert.equal(bed.store.revision, revision + 1);
  await bed.offer(later(40_005));
  await bed.clock.advance(10_000);
  assert.equal(bed.store.revision, revision + 1);
  await bed.reporter.close();
});

test('a condition and the heartbeat are reported in time, also by an agent with nothing else to do and a slow store', async () => {
  const bed = new Bed();
  await bed.install();
  const full = [{ type: 'disk_full', reason: 'disk_full', message: 'm' }];
  bed.client.faults.lostRequests = 3;
  await bed.offer(healthy, full);
  await bed.untilAsked(15_000);
  await bed.offer(healthy, full);
  await bed.clock.advance(100);
  const { kv: reported } = await bed.hand.get(nodeKey);
  assert.match(reported?.value ?? '', /disk_full/);
  await bed.untilAsked(34_000);
  await bed.offer(healthy, full);
  await bed.clock.advance(100);
  assert.notEqual((await bed.hand.get(nodeKey)).kv?.modRevision, reported?.modRevision);
  await bed.reporter.close();
});

test('conditions that change quickly are written only every few seconds, and the last state is always written', async () => {
  const bed = new Bed();
  await bed.install();
  await bed.offer(healthy);
  await bed.clock.advance(6000);
  const { revision } = bed.store;
  for (let at = 0; at <= 100; at++) {
    await bed.offer(healthy, at % 2 === 0 ? [{ type: 'disk_full', reason: 'disk_full', message: 'm' }] : []);
    await bed.clock.advance(200);
  }
  const writes = bed.store.revision - revision;
  assert.ok(writes >= 3 && writes <= 6, `${writes} writes in 20 s`);
  await bed.untilAsked(34_000);
  await bed.offer(healthy, [{ type: 'disk_full', reason: 'disk_full', message: 'm' }]);
  await bed.clock.advance(100);
  assert.match((await bed.hand.get(nodeKey)).kv?.value ?? '', /disk_full/);
  await bed.reporter.close();
});

test('a reason that alternates with another is written only every few seconds, and the last one is always written', async () => {
  const bed = new Bed();
  await bed.install();
  const failing = (reason: string): NodeSnapshot => {
    const [name, memory] = [...healthy.memory][0] ?? assert.fail();
    const probe = { ...(memory.probe ?? assert.fail()), ready: false, failures: 5, reason };
    return { ...healthy, memory: new Map([[name, { ...memory, probe }]]) };
  };
  const offer = async (reason: string): Promise<void> => {
    await bed.offer(failing(reason));
    await bed.clock.advance(200);
  };
  await bed.offer(healthy);
  await bed.clock.advance(6000);
  await offer('refused');
  const { revision } = bed.store;
  for (let at = 0; at < 100; at++) await offer(at % 2 === 0 ? 'timeout' : 'refused');
  const writes = bed.store.revision - revision;
  assert.ok(writes >= 3 && writes <= 5, `${writes} writes in 20 s`);
  await offer('timeout');
  await bed.untilAsked(5000);
  await offer('timeout');
  assert.match((await bed.hand.get(reportKey)).kv?.value ?? '', /timeout/);
  // A changed state is reported at once.
  await bed.offer(healthy);
  await bed.clock.advance(100);
  assert.equal(await bed.state(), 'ready');
  await bed.reporter.close();
});

test('in a new session, the node confirms its reports only after all of them are written', async () => {
  const bed = new Bed();
  await bed.install();
  bed.client.faults.lostRequests = 8;
  await bed.offer(healthy);
  await bed.clock.until(() => bed.client.faults.lostRequests === 0);
  assert.equal((await bed.hand.get(nodeKey)).kv, undefined);
  await bed.clock.until(async () => (await bed.state()) === 'ready');
  await bed.clock.advance(100);
  const { kv: report } = await bed.hand.get(reportKey);
  const { kv: first } = await bed.hand.get(nodeKey);
  assert.ok(report && first && first.modRevision > report.modRevision);
  bed.reporter.forget();
  await bed.offer(healthy);
  await bed.clock.advance(100);
  const { kv: second } = await bed.hand.get(nodeKey);
  assert.ok(second && second.modRevision > first.modRevision, 'each session has its own confirmation');
  assert.equal(
    (await bed.hand.get(reportKey)).kv?.modRevision,
    report.modRevision,
    'an unchanged report is not written again',
  );
  await bed.reporter.close();
});
