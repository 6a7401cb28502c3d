import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { assignmentOf } from '#agent/testing/testbed.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Unit } from '#plan/core/unit.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { KernelMemory } from './kernel.ts';
import { MemoryWatch } from './watch.ts';

const mib = 2 ** 20;
const totalMib = 1000;

interface InstanceOptions {
  limitMib?: number;
  revision?: string;
  unit?: Partial<Unit>;
}

function instanceOf(id: string, { limitMib = 0, revision = 'r1', unit = {} }: InstanceOptions = {}): LocalInstance {
  const service = id.replace(/-\d+$/, '');
  const resources = limitMib === 0 ? {} : { memory_bytes: limitMib * mib };
  const labels = { cluster: 'demo', node: 'node-1', service, instance: id, revision };
  return {
    name: `${service}/${id}`,
    assignment: assignmentOf(id, { service, revision, resources }),
    origin: 'assigned',
    unit: { known: true, value: { id, labels, state: 'running', startedAt: 1, ...unit } },
    memory: {},
    outage: 'none',
  };
}

/** A machine of 1000 MiB. `sizes` has the MiB of each process, by the id of its unit. */
function simulated(t: TestContext, work: LocalInstance[], sizes: Record<string, number[]>) {
  const clock = new SimulatedClock(Date.UTC(2027, 0, 1));
  const machine = { othersMib: 300, kills: 0, changes: 0 };
  const scores = new Map<string, number>();
  const sum = (values: number[]): number => values.reduce((all, value) => all + value, 0);
  const kernel: KernelMemory = {
    machine: () => {
      const availableMib = totalMib - machine.othersMib - sum(Object.values(sizes).flat());
      return Promise.resolve({ totalBytes: totalMib * mib, availableBytes: availableMib * mib, kills: machine.kills });
    },
    units: (units) =>
      Promise.resolve(
        units.map(({ unit: { id } }) => {
          const own = sizes[id] ?? [];
          const pids = [Object.keys(sizes).indexOf(id)];
          return { pids, bytes: sum(own) * mib, largestProcessBytes: Math.max(0, ...own) * mib };
        }),
      ),
    setScore: ([pid = 0], score) => Promise.resolve(void scores.set(Object.keys(sizes)[pid] ?? '', score)),
  };
  const watch = new MemoryWatch({ clock, kernel, onChange: () => machine.changes++ });
  watch.follow({ work });
  watch.start();
  t.after(() => watch.close());

  const badness = (id: string): number => (scores.get(id) ?? 0) + Math.max(...(sizes[id] ?? []));
  return {
    machine,
    watch,
    wait: (ms = 1000) => clock.advance(ms),
    /** The unit of the process that the kernel would kill. */
    victim: () => Object.keys(sizes).sort((a, b) => badness(b) - badness(a))[0],
    message: () => watch.conditions()[0]?.message,
    startedNow: () => ({ unit: { startedAt: clock.now() } }),
  };
}

const workers = (count: number): number[] => Array.from({ length: count }, () => 25);

test('the kernel kills the app with the most memory, even if its processes are the smallest', async (t) => {
  const sizes = { 'web-0': [200], 'hog-0': [1] };
  const { victim, wait } = simulated(t, [instanceOf('web-0'), instanceOf('hog-0')], sizes);
  await wait();
  assert.equal(victim(), 'web-0');
  sizes['hog-0'] = workers(10);
  await wait();
  assert.equal(victim(), 'hog-0');
});

test('the replicas of a service count together', async (t) => {
  const replicas = workers(10).map((size, at): [string, number[]] => [`hog-${at}`, [size]]);
  const sizes = { 'web-0': [200], ...Object.fromEntries(replicas) };
  const { victim, wait } = simulated(
    t,
    Object.keys(sizes).map((id) => instanceOf(id)),
    sizes,
  );
  await wait();
  assert.match(victim() ?? '', /^hog/);
});

test('a limit protects an app against a smaller one without a limit, but not against a much smaller one', async (t) => {
  const sizes = { 'db-0': [400], 'web-0': workers(10) };
  const { victim, wait } = simulated(t, [instanceOf('db-0', { limitMib: 900 }), instanceOf('web-0')], sizes);
  await wait();
  assert.equal(victim(), 'web-0');
  sizes['web-0'] = [100];
  await wait();
  assert.equal(victim(), 'db-0');
});

test('a new app without a limit is killed first before it has grown, but only in its first minutes', async (t) => {
  const { startedNow, victim, wait, watch } = simulated(t, [instanceOf('web-0')], { 'web-0': [200], 'new-0': [1] });
  await wait();
  watch.follow({ work: [instanceOf('web-0'), instanceOf('new-0', startedNow())] });
  await wait();
  assert.equal(victim(), 'new-0');
  await wait(120_000);
  assert.equal(victim(), 'web-0');
});

test('a kill on a full machine is reported once, with the largest users, until the culprit has changed', async (t) => {
  const sizes = { 'web-0': [90], 'hog-0': workers(24) };
  const { machine, message, wait, watch } = simulated(t, [instanceOf('web-0'), instanceOf('hog-0')], sizes);
  await wait();
  assert.equal(message(), undefined);

  for (const left of [23, 22]) {
    sizes['hog-0'] = workers(left);
    machine.kills++;
    await wait();
  }
  await wait(3_600_000);
  assert.match(message() ?? '', /ran out of memory.*: hog \(600 MiB\), other programs \(300 MiB\), web \(90 MiB\)$/);
  assert.equal(machine.changes, 1);

  sizes['hog-0'] = [1];
  await wait();
  assert.notEqual(message(), undefined);
  watch.follow({ work: [instanceOf('web-0'), instanceOf('hog-0', { revision: 'r2' })] });
  await wait();
  assert.deepEqual([message(), machine.changes], [undefined, 2]);
});

test('no app is blamed for the memory of other programs, and the report ends after ten quiet minutes', async (t) => {
  const { machine, message, wait } = simulated(t, [instanceOf('web-0')], { 'web-0': [90] });
  machine.othersMib = 900;
  await wait();
  Object.assign(machine, { othersMib: 300, kills: 1 });
  await wait(590_000);
  assert.match(message() ?? '', /: other programs \(900 MiB\), web \(90 MiB\)$/);
  await wait(20_000);
  assert.equal(message(), undefined);
});

test('an app that is killed between two measurements is named, unless it has hit its own limit', async (t) => {
  const work = (unit = {}) => [instanceOf('fast-0', { unit }), instanceOf('small-0', { limitMib: 32, unit })];
  const { machine, message, wait, watch } = simulated(t, work(), { 'fast-0': [1], 'small-0': [1] });
  const killed = work({ state: 'exited', exitCode: 137, oomKills: 1 });
  await wait();
  machine.kills++;
  watch.follow({ work: [...work().slice(0, 1), ...killed.slice(1)] });
  await wait();
  assert.equal(message(), undefined);

  machine.kills++;
  watch.follow({ work: killed });
  await wait();
  assert.match(message() ?? '', /and killed fast;/);
});
