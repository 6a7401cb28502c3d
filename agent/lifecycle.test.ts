// Tests what the agent does with apps by itself: `pre_stop`, the stop in a long outage, and restarts of unready apps.
// Also tests a reinstalled machine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event } from '#model/core/generated.ts';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { type Bed, cluster, withBed } from './testing/testbed.ts';

const hook = { pre_stop: { path: '/bye', timeout_s: 20 } };

async function start(bed: Bed, change: Parameters<Bed['assign']>[1] = {}): Promise<void> {
  await bed.cluster('node-1');
  bed.run();
  await bed.assign('web-0', change);
  await bed.untilState('web-0', 'ready');
}

const stops = (bed: Bed): number => bed.host.gate.counts.get('engine.stop') ?? 0;
const starts = (bed: Bed): number => bed.host.gate.counts.get('engine.start') ?? 0;
const calls = (bed: Bed): number => bed.host.gate.counts.get('probe.call') ?? 0;

/** Like the controller after an instance is gone. */
async function forget(bed: Bed): Promise<void> {
  await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'), keyOf(cluster, 'instance', 'web', 'web-0'));
}

function restartAgent(bed: Bed): void {
  bed.runs.at(-1)?.life.end();
  bed.run();
}

test('a drained app gets its pre_stop call, and is stopped after its answer', () =>
  withBed(async (bed) => {
    await start(bed, hook);
    bed.host.connections.set('web/web-0', 1);
    bed.host.hook = () => ({ status: 204, afterMs: 9000 });
    await bed.desire('web-0', 'draining');
    await bed.clock.advance(15_000);
    assert.equal(calls(bed), 0, 'its connections have not ended');
    bed.host.connections.clear();
    await bed.clock.until(() => calls(bed) === 1, 10_000, 'the call');
    await bed.clock.advance(8000);
    assert.equal(stops(bed), 0, 'it has not responded yet');
    await bed.untilState('web-0', 'gone', 10_000);
    assert.deepEqual(bed.host.called, ['web-0 /bye']);
    assert.equal(stops(bed), 1);
    await forget(bed);
    await bed.clock.advance(60_000);
    assert.deepEqual(bed.units(), []);
  }));

test('neither a heartbeat nor the wait for connections makes the agent observe its machine', () =>
  withBed(async (bed) => {
    await start(bed, { drain_s: 600 });
    bed.host.connections.set('web/web-0', 1);
    await bed.desire('web-0', 'draining');
    await bed.clock.advance(10_000);
    const lists = (): number => bed.host.gate.counts.get('engine.list') ?? 0;
    const listsBefore = lists();
    const revision = bed.store.revision;
    await bed.clock.advance(240_000);
    // A full pass is due every 24 to 30 s.
    assert.ok(lists() - listsBefore <= 10, `${lists() - listsBefore} looks at the engine`);
    assert.ok(bed.store.revision - revision >= 7, 'the heartbeats continue');
    bed.host.connections.clear();
    await bed.clock.until(() => stops(bed) === 1, 1000, 'the stop');
  }));

test('an app whose pre_stop call times out, fails or is refused is still stopped, and the problem is reported', () =>
  withBed(async (bed) => {
    const cases = [
      {
        hook: { status: 200, afterMs: 60_000 },
        problem: 'POST /bye: no response within 20000 ms',
      },
      { hook: { status: 500, afterMs: 0 }, problem: 'POST /bye: it answered 500' },
    ];
    await bed.cluster('node-1');
    bed.run();
    for (const scenario of cases) {
      bed.host.hook = () => scenario.hook;
      await bed.assign('web-0', hook);
      await bed.untilState('web-0', 'ready');
      // A slow stop, so that the test sees the reports before it ends.
      bed.host.gate.plan('engine.stop', { kind: 'slow', delayMs: 5000 });
      await bed.desire('web-0', 'draining');
      await bed.clock.until(
        async () => (await bed.instance('web-0'))?.reason_details?.['problem'] === scenario.problem,
        60_000,
        scenario.problem,
      );
      await bed.untilState('web-0', 'gone', 30_000);
      await forget(bed);
      await bed.clock.until(() => bed.units().length === 0, 30_000, 'the container to go');
      await bed.clock.advance(5000);
      const { kv } = await bed.hand.get(
        reportedKeyOf(cluster, 'node-1', 'event', 'instance', 'web-0', 'pre_stop_failed'),
      );
      const { details } = JSON.parse(kv?.value ?? '{}') as Partial<Event>;
      assert.deepEqual(details, { problem: scenario.problem });
    }
  }));

test('a restarted agent repeats only the pre_stop calls that were not responded', () =>
  withBed(async (bed) => {
    await start(bed, hook);
    bed.host.hook = () => ({ status: 200, afterMs: 10_000 });
    await bed.desire('web-0', 'draining');
    await bed.clock.until(() => calls(bed) === 1, 30_000, 'the first call');
    await bed.clock.advance(2000);
    restartAgent(bed);
    await bed.clock.until(() => calls(bed) === 2, 30_000, 'the second call, as the first was cut short');
    // The stop hangs until the next restart of the agent.
    bed.host.gate.plan('engine.stop', { kind: 'hang' });
    await bed.clock.until(() => stops(bed) === 1, 30_000, 'the stop');
    restartAgent(bed);
    await bed.untilState('web-0', 'gone');
    assert.equal(calls(bed), 2);
    assert.deepEqual(bed.host.called, ['web-0 /bye', 'web-0 /bye']);
  }));

test('a pre_stop call that takes minutes does not delay other instances', () =>
  withBed(async (bed) => {
    await start(bed, { pre_stop: { path: '/bye', timeout_s: 600 } });
    bed.host.hook = () => ({ status: 200, afterMs: 300_000 });
    await bed.desire('web-0', 'draining');
    await bed.clock.until(() => calls(bed) === 1, 30_000, 'the call');
    await bed.assign('web-1', { slot: 1 });
    await bed.untilState('web-1', 'ready', 30_000);
    assert.deepEqual(bed.units(), ['web-0 running', 'web-1 running']);
    await bed.untilState('web-0', 'gone', 320_000);
  }));

test('an app that does not run gets no pre_stop call', () =>
  withBed(async (bed) => {
    await start(bed, hook);
    bed.host.behaviour = () => ({ exitAfterMs: 10, exitCode: 1 });
    bed.host.crashUnit('web-0', 1);
    await bed.desire('web-0', 'draining');
    await bed.untilState('web-0', 'gone');
    assert.equal(calls(bed), 0);
  }));

// ---------------------------------------------------------------- long outages of the store

test('during a store outage, an instance with stop_after_s is stopped but kept, and starts again after the outage', () =>
  withBed(async (bed) => {
    await start(bed, { stop_after_s: 60 });
    await bed.assign('web-1', { slot: 1 });
    await bed.untilState('web-1', 'ready');
    const startedAt = starts(bed);
    bed.runs.at(-1)?.client.setPartition('refused');
    await bed.clock.advance(60_000);
    assert.equal(stops(bed), 0);
    await bed.clock.until(() => bed.units().includes('web-0 exited'), 30_000, 'the stop');
    assert.deepEqual(bed.units(), ['web-0 exited', 'web-1 running']);
    await bed.clock.advance(600_000);
    assert.deepEqual(bed.units(), ['web-0 exited', 'web-1 running']);
    assert.equal(stops(bed), 1);
    bed.runs.at(-1)?.client.setPartition('none');
    await bed.clock.until(() => bed.units().includes('web-0 running'), 30_000, 'the start');
    await bed.untilState('web-0', 'ready');
    assert.equal(starts(bed), startedAt + 1);
    assert.equal((await bed.instance('web-0'))?.restarts, 1);
  }));

test('the time of stop_after_s continues over restarts of the agent, and a stopped instance stays stopped', () =>
  withBed(async (bed) => {
    await start(bed, { stop_after_s: 120 });
    const cut = (): void => bed.runs.at(-1)?.client.setPartition('refused');
    cut();
    for (let at = 0; at < 5; at++) {
      await bed.clock.advance(15_000);
      restartAgent(bed);
      cut();
    }
    // 75 s have passed.
    await bed.clock.advance(40_000);
    assert.equal(stops(bed), 0);
    await bed.clock.until(
      () => bed.units().includes('web-0 exited'),
      20_000,
      'the stop, 120 s after the last contact and not of this run',
    );
    for (let at = 0; at < 3; at++) {
      restartAgent(bed);
      cut();
      await bed.clock.advance(25_000);
      assert.deepEqual(bed.units(), ['web-0 exited']);
    }
    restartAgent(bed);
    await bed.untilState('web-0', 'ready');
  }));

test('an agent that was down for long stops nothing if the store answers', () =>
  withBed(async (bed) => {
    await start(bed, { stop_after_s: 30 });
    bed.runs.at(-1)?.life.end();
    await bed.clock.advance(3_600_000);
    bed.run();
    await bed.clock.advance(60_000);
    assert.equal(stops(bed), 0);
    assert.deepEqual(bed.units(), ['web-0 running']);
    assert.equal((await bed.instance('web-0'))?.state, 'ready');
  }));

test('an instance that must stop when the store is reachable again is removed, not started', () =>
  withBed(async (bed) => {
    await start(bed, { stop_after_s: 30 });
    const started = starts(bed);
    bed.runs.at(-1)?.client.setPartition('silent');
    await bed.clock.until(() => bed.units().includes('web-0 exited'), 120_000, 'the stop');
    await bed.desire('web-0', 'draining');
    bed.runs.at(-1)?.client.setPartition('none');
    await bed.untilState('web-0', 'gone');
    assert.equal(starts(bed), started);
  }));

// ---------------------------------------------------------------- restarts of unready apps

test('an app that is not ready for too long is restarted with growing pauses, until it is ready', () =>
  withBed(async (bed) => {
    await start(bed, {
      health: { type: 'http', path: '/healthz', start_period_s: 5, interval_s: 1, restart_after_s: 20 },
    });
    const first = starts(bed);
    bed.host.unhealthy.add('web-0');
    const from = bed.clock.monotonic();
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.reason_code === 'restarting',
      60_000,
      'the reason',
    );
    assert.deepEqual((await bed.instance('web-0'))?.reason_details, {
      after_s: 20,
      problem: 'GET /healthz answered 503',
    });
    assert.ok(bed.clock.monotonic() - from >= 20_000);
    assert.equal((await bed.instance('web-0'))?.state, 'unhealthy');
    const times: number[] = [];
    for (let at = 1; at <= 5; at++) {
      await bed.clock.until(() => starts(bed) === first + at, 300_000, `restart ${at}`);
      times.push(bed.clock.monotonic());
    }
    // Each run lasts for the start period and `restart_after_s`, and each pause is longer than the previous one.
    const apart = times.slice(1).map((atMs, at) => atMs - (times[at] ?? 0));
    for (const [at, ms] of apart.entries())
      assert.ok(ms >= 25_000 + 1000 * 2 ** (at + 1) * 0.5, `${ms} ms before restart ${at + 2}`);
    bed.host.unhealthy.clear();
    await bed.untilState('web-0', 'ready');
    const settled = starts(bed);
    await bed.clock.advance(900_000);
    assert.equal(starts(bed), settled);
    assert.equal((await bed.instance('web-0'))?.reason, undefined);
  }));

// ---------------------------------------------------------------- another agent or machine

test('a second agent with the node id of a running agent is refused on any machine, and the error names both', () =>
  withBed(async (bed) => {
    await start(bed);
    bed.machineId = 'another-machine';
    const second = bed.run('node-1', { data_dir: '/data/elsewhere' });
    await bed.clock.until(() => second.ended() !== undefined, 30_000, 'the refusal');
    const error = second.ended();
    assert.equal(error?.exitCode, 4);
    const own = JSON.parse(bed.host.files.read('/data/elsewhere/state/identity.json') ?? '{}').agent_uid;
    const first = await bed.liveness();
    assert.match(
      error?.explain() ?? '',
      new RegExp(
        `agent ${first?.agent_uid} on machine machine \\(.*\\); this is agent ${own} on machine another-machine \\(`,
      ),
    );
    assert.equal((await bed.node()).machine_id, 'machine');
  }));

for (const where of ['on a clone of the machine', 'on the same machine'])
  test(`a copy of the data directory, started ${where}, is always refused, and the original agent keeps running`, () =>
    withBed(async (bed) => {
      const { host } = bed;
      host.address = '10.0.0.1';
      await start(bed);
      const first = bed.runs.at(-1);
      const before = await bed.liveness();
      const copied = host.files.all().filter((path) => path.startsWith('/data/node-1/'));
      for (const path of copied)
        host.files.damage(path.replace('/node-1/', '/copy/'), { text: host.files.read(path) ?? '' });
      if (where !== 'on the same machine') {
        host.address = '10.0.0.2';
        host.bootId = 'boot-of-the-clone';
      }
      for (let attempt = 1; attempt <= 3; attempt++) {
        const copy = bed.run('node-1', { data_dir: '/data/copy' });
        await bed.clock.until(() => copy.ended() !== undefined, 30_000, `refusal ${attempt}`);
        const firstAgent = `agent ${before?.agent_uid} on machine machine`;
        const text = `in use by ${firstAgent} \\(address 10.0.0.1, boot ${before?.boot_id}\\); this is ${firstAgent} \\(address ${host.address}, boot ${host.bootId}\\)`;
        assert.match(copy.ended()?.explain() ?? '', new RegExp(`${text}.*If this data_dir is a copy, delete it`));
      }
      assert.equal(first?.ended(), undefined);
      assert.deepEqual(await bed.liveness(), before);
      assert.deepEqual(bed.units(), ['web-0 running']);
    }));

test('a machine with a new address after a reboot is still the same node', () =>
  withBed(async (bed) => {
    const { host } = bed;
    host.address = '10.0.0.1';
    await start(bed);
    bed.runs.at(-1)?.life.end();
    host.reboot();
    host.address = '10.0.0.2';
    const run = bed.run();
    const isBack = async (): Promise<boolean> => {
      const record = await bed.liveness();
      return record?.address === '10.0.0.2' && record.claims === undefined;
    };
    await bed.clock.until(isBack, 5000, 'the session');
    await bed.untilState('web-0', 'ready');
    assert.equal(run.ended(), undefined);
  }));

test('a reinstalled machine takes over its node after the old lease has expired, and each instance runs once', () =>
  withBed(async (bed) => {
    await start(bed);
    await bed.assign('web-1', { slot: 1, desired: 'draining' });
    const before = await bed.liveness();
    const container = (await bed.instance('web-0'))?.container_id;
    bed.runs.at(-1)?.life.end();
    bed.host.reboot();
    bed.host.docker.removeByHand('web-0');
    bed.host.docker.removeByHand('web-1');
    bed.host.files.remove('/data/node-1');
    bed.machineId = 'installed-anew';
    const refused = bed.run();
    await bed.clock.until(() => refused.ended() !== undefined, 5000, 'the refusal until the previous lease expires');
    assert.equal(refused.ended()?.code, 'identity_taken');
    assert.deepEqual(bed.units(), []);
    await bed.clock.until(async () => (await bed.liveness()) === undefined, 30_000, 'the previous lease to expire');
    bed.run();
    await bed.untilState('web-0', 'ready');
    await bed.untilState('web-1', 'gone');
    const after = await bed.liveness();
    assert.notEqual(after?.agent_uid, before?.agent_uid);
    assert.equal((await bed.node()).machine_id, 'installed-anew');
    assert.notEqual((await bed.instance('web-0'))?.container_id, container);
    assert.deepEqual(bed.units(), ['web-0 running']);
  }));
