// Tests tasks of jobs: each starts once, and its result and output are reported in spite of failures of agents and
// engines.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, JobOutput, JobRun, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { type Bed, cluster, withBed } from './testing/testbed.ts';

const task = { run_id: 'run-1', index: 0, attempt: 1 };
const common: Partial<Assignment> = { health: { type: 'none' }, drain_s: 0, job: task };
const drivers: { name: string; change: Partial<Assignment> }[] = [
  { name: 'docker', change: common },
  { name: 'process', change: { ...common, run: { driver: 'process', command: ['report'] }, mesh: { mode: 'none' } } },
];

const run: JobRun = { service: 'job', run_id: task.run_id, trigger: 'operator', created_at: '2026-01-01T00:00:00Z' };

async function assign(bed: Bed, change: Partial<Assignment>, id = 'job-0'): Promise<void> {
  await bed.put(keyOf(cluster, 'job-run', 'job', task.run_id), run);
  const { protocol: _none, ...record } = await bed.assign(id, { service: 'job', ...change });
  await bed.put(keyOf(cluster, 'assignment', 'node-1', 'job', id), record);
}

const record = (bed: Bed, id = 'job-0'): Promise<ServiceInstance | undefined> => bed.instance(id, 'job');
const outputKey = reportedKeyOf(cluster, 'node-1', 'job-output', 'job', 'run-1', '0');

async function untilGone(bed: Bed, id = 'job-0'): Promise<ServiceInstance> {
  await bed.clock.until(async () => (await record(bed, id))?.state === 'gone', 120_000, `${id} to be gone`);
  return (await record(bed, id)) as ServiceInstance;
}

async function untilRunning(bed: Bed, id = 'job-0'): Promise<void> {
  await bed.clock.until(async () => (await record(bed, id))?.state === 'ready', 120_000, `${id} to run`);
}

const starts = (bed: Bed): number =>
  (bed.host.gate.counts.get('engine.start') ?? 0) +
  (bed.host.gate.counts.get('process.start') ?? 0) -
  sidecarStarts(bed);
const sidecarStarts = (bed: Bed): number => bed.host.processes.all().filter(({ name }) => name === 'mesh-agent').length;

for (const { name, change } of drivers) {
  for (const exitCode of [0, 3]) {
    test(`${name}: a task that ends with ${exitCode} is reported with code, time and output, and is not restarted`, () =>
      withBed(async (bed) => {
        await bed.cluster('node-1');
        bed.host.behaviour = (instance) => (instance === 'job-0' ? { exitAfterMs: 20_000, exitCode } : {});
        bed.run();
        await assign(bed, change);
        await untilRunning(bed);
        const startedMs = bed.clock.now();
        const gone = await untilGone(bed);
        assert.equal(gone.exit_code, exitCode);
        assert.deepEqual(gone.reason_details, exitCode === 0 ? undefined : { exit_code: exitCode });
        const endedMs = Date.parse(gone.ended_at ?? '');
        assert.ok(endedMs >= startedMs + 10_000 && endedMs <= bed.clock.now(), gone.ended_at);
        const output = await bed.read<JobOutput>(outputKey);
        assert.equal(output?.text, `job-0 starts\nends with ${exitCode}\n`);
        assert.deepEqual([output.attempt, output.node_id, output.instance_id], [1, 'node-1', 'job-0']);
        await bed.clock.advance(600_000);
        assert.equal(starts(bed), 1);
        // Like the controller after a task has ended.
        await bed.delete(
          keyOf(cluster, 'assignment', 'node-1', 'job', 'job-0'),
          keyOf(cluster, 'instance', 'job', 'job-0'),
        );
        await bed.clock.advance(30_000);
        assert.deepEqual(bed.units(), []);
        assert.deepEqual(bed.host.files.list('/data/node-1/units'), []);
      }));
  }

  test(`${name}: a task that ended while the agent was down is reported by the next agent, and not restarted`, () =>
    withBed(async (bed) => {
      await bed.cluster('node-1');
      const { life } = bed.run();
      await assign(bed, change);
      await untilRunning(bed);
      life.end();
      bed.host.crashUnit('job-0', 5);
      await bed.clock.advance(20_000);
      bed.run();
      const gone = await untilGone(bed);
      assert.deepEqual([gone.exit_code, gone.reason_code], [5, 'exited']);
      assert.equal(starts(bed), 1);
    }));
}

test('a task that a reboot ended is reported, and not restarted', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const { life } = bed.run();
    await assign(bed, common);
    await untilRunning(bed);
    life.end();
    bed.host.reboot();
    await bed.clock.advance(20_000);
    bed.run();
    const gone = await untilGone(bed);
    assert.equal(gone.exit_code, 137);
    assert.equal(bed.host.gate.counts.get('engine.start'), 1);
  }));

for (const partition of ['none', 'refused'] as const)
  test(`a task that exits with 0 because of a shutdown ${partition === 'none' ? 'with' : 'without'} the store has not succeeded`, () =>
    withBed(async (bed) => {
      await bed.cluster('node-1');
      const { agent, client, life } = bed.run();
      await assign(bed, common);
      await untilRunning(bed);
      client.setPartition(partition);
      let isOver = false;
      void agent.shutDown().then(() => (isOver = true));
      await bed.clock.until(() => isOver, 120_000, 'the shutdown');
      life.end();
      bed.host.reboot();
      bed.run();
      const gone = await untilGone(bed);
      assert.deepEqual([gone.exit_code, gone.reason_code], [undefined, 'task_stopped']);
    }));

test('a process whose exit code is unknown after a reboot counts as failed, with a reason', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const { life } = bed.run();
    await assign(bed, drivers[1]?.change ?? {});
    await untilRunning(bed);
    life.end();
    bed.host.reboot();
    await bed.clock.advance(20_000);
    bed.run();
    const gone = await untilGone(bed);
    assert.deepEqual([gone.exit_code, gone.reason_code, gone.reason_details], [undefined, 'exited', undefined]);
  }));

test("a task's unit that was removed by hand is not recreated, not even after a restart of the agent", () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const { life } = bed.run();
    await assign(bed, common);
    await untilRunning(bed);
    life.end();
    bed.host.docker.removeByHand('job-0');
    await bed.clock.advance(20_000);
    bed.run();
    const gone = await untilGone(bed);
    assert.equal(gone.reason_code, 'vanished');
    await bed.clock.advance(60_000);
    assert.equal(bed.host.gate.counts.get('engine.create'), 1);
  }));

test('a task whose address another container has gets another container, and runs once', () =>
  withBed(async (bed) => {
    const { docker, gate } = bed.host;
    await bed.cluster('node-1');
    // The first start fails for another reason, so that the test can take the address before the next one.
    gate.plan('engine.start', { kind: 'fail' });
    bed.run();
    await assign(bed, common);
    await bed.clock.until(() => gate.counts.get('engine.start') === 1, 20_000, 'the first start');
    const [first] = docker.units();
    docker.foreignAddresses.add(first?.address ?? '');
    await untilRunning(bed);
    const [second] = docker.units();
    assert.notEqual(second?.address, first?.address);
    assert.deepEqual([gate.counts.get('engine.create'), gate.counts.get('engine.start')], [2, 3]);
    docker.removeByHand('job-0');
    assert.equal((await untilGone(bed)).reason_code, 'vanished', 'after it ran, it is not replaced');
  }));

test('a stopped task is removed only after its exit code and last output are saved', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await assign(bed, common);
    await untilRunning(bed);
    await bed.desire('job-0', 'draining', 'job');
    const gone = await untilGone(bed);
    assert.deepEqual([gone.exit_code, bed.units()], [0, []]);
    assert.match((await bed.read<JobOutput>(outputKey))?.text ?? '', /ends with 0/);
  }));

test('the output of a running task is written only when it has grown, at most every five seconds', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await assign(bed, common);
    await untilRunning(bed);
    await bed.clock.until(async () => (await bed.read(outputKey)) !== undefined, 20_000, 'the first output');
    const { kv } = await bed.hand.get(outputKey);
    await bed.clock.advance(300_000);
    assert.equal((await bed.hand.get(outputKey)).kv?.modRevision, kv?.modRevision);
    assert.ok((bed.host.gate.counts.get('engine.output') ?? 0) <= 65);
  }));

test('a previous attempt never overwrites the output of a later one', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const later = {
      service: 'job',
      run_id: 'run-1',
      task: '0',
      node_id: 'node-1',
      instance_id: 'job-0-b',
      attempt: 2,
      text: 'later\n',
      written_at: '2026-01-01T00:00:00Z',
    };
    await bed.put(keyOf(cluster, 'job-run', 'job', task.run_id), run);
    await bed.put(outputKey, later);
    bed.host.behaviour = (instance) => (instance === 'job-0' ? { exitAfterMs: 1000, exitCode: 1 } : {});
    bed.run();
    await assign(bed, common);
    await untilGone(bed);
    assert.equal((await bed.read<JobOutput>(outputKey))?.text, 'later\n');
  }));

test('a task whose output cannot be read still ends after a while', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.behaviour = (instance) => (instance === 'job-0' ? { exitAfterMs: 1000, exitCode: 0 } : {});
    bed.host.gate.plan('engine.output', { kind: 'fail' }, 1000);
    bed.run();
    await assign(bed, common);
    const gone = await untilGone(bed);
    assert.deepEqual([gone.exit_code, await bed.read(outputKey)], [0, undefined]);
  }));

test('a task starts only while the store is reachable, and after its sidecar', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.docker.pullMs = 60_000;
    bed.host.docker.images.delete('example/app:1');
    const { client } = bed.run();
    await assign(bed, common);
    await bed.clock.advance(20_000);
    client.setPartition('silent');
    await bed.clock.advance(300_000);
    assert.equal(bed.host.gate.counts.get('engine.start'), undefined);
    client.setPartition('none');
    await untilRunning(bed);
    assert.ok(bed.host.processes.running('mesh-agent'));
  }));
