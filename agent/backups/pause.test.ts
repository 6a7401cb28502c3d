import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import type { OrderRun } from '#agent/volumes/orders/handler.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import type { UnitGroup } from '#platform/ports.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Pauses } from './pause.ts';
import { dumpInPause, DumpSteps } from './paused-dump.ts';

const never = new AbortController().signal;
const runOf = (order: VolumeOrder): OrderRun => ({ order, signal: never, report: () => undefined });

/** A node with one container and two parts. `log` has what has happened, in order. */
class Bed {
  readonly clock = new SimulatedClock();
  readonly log: string[] = [];
  readonly armed = new Set<string>();
  isFrozen = false;
  hasChanged = false;
  order: VolumeOrder | undefined = {
    node_id: 'n1',
    order_id: 'pause-1',
    owner: 'stack-backup/shop/1',
    task: 'pause',
    step: 'copy',
    volumes: [],
    pause: {
      parts: ['web', 'db'].map((service) => ({ service, slot: 0, saves: 'files' })),
      instances: ['web-0'],
      limit_s: 25,
    },
  };
  pauses = this.startAgent();

  startAgent(): Pauses {
    const setFrozen = (isFrozen: boolean): void => {
      this.isFrozen = isFrozen;
      this.log.push(isFrozen ? 'freeze' : 'thaw');
    };
    const group: UnitGroup = {
      size: 1,
      thawCommand: ['thaw'],
      freeze: async () => setFrozen(true),
      thaw: () => setFrozen(false),
      countFrozen: () => Number(this.isFrozen),
      hasChanged: async () => this.hasChanged,
      mapsFilesOn: async () => false,
    };
    const deadlines = {
      arm: async (name: string, afterMs: number) => void (this.armed.add(name), this.log.push(`arm ${afterMs}`)),
      disarm: async (name: string) => void (this.armed.delete(name), this.log.push('disarm')),
      list: () => [...this.armed],
    };
    const freezer = { groupOf: async () => group, wasFrozenSince: () => false };
    const tools = { orderOf: () => this.order, ordersOf: () => (this.order ? [this.order] : []) };
    return new Pauses({ clock: this.clock, deadlines, freezer }, tools);
  }

  /** Runs a step of the pause, and returns its duration or its problem. */
  step(step: NonNullable<VolumeOrder['step']>): Promise<unknown> {
    this.order = { ...(this.order ?? assert.fail('no order')), step };
    return this.pauses.run(runOf(this.order)).then(
      (progress) => progress?.paused_ms,
      (error: Error) => error.message,
    );
  }

  join(service: string) {
    const app = { service, slot: 0, run: {} };
    return this.pauses.join(
      runOf({ node_id: 'n1', order_id: service, owner: 'backup', task: 'backup', volumes: [], run: 'shop/1', app }),
    );
  }

  /** Does what a backup order does. Returns whether its data is from within the pause. */
  async backUp(service: string, work = (): Promise<unknown> => this.clock.sleep(1000)): Promise<boolean> {
    using part = this.join(service);
    await part?.afterFirstPass();
    const captured = await part?.capture(async () => {
      await work();
      this.log.push('save');
    });
    return captured?.isWithin === true;
  }

  /** Does what the order of a server does whose dump needs 2 s to start, 1 s for its point in time, and a minute. */
  async dump(): Promise<boolean> {
    using part = this.join('db') ?? assert.fail('no part');
    await part.afterFirstPass();
    const steps = new DumpSteps();
    const { input, output } = steps.streamsFor(async (bytes) => assert.fail(bytes.toString()));
    const { isWithin } = await dumpInPause(part, steps, async () => {
      for (const [event, ms] of Object.entries({ ready: 2000, fixed: 1000, dumped: 60_000 })) {
        await this.clock.sleep(ms);
        this.log.push(event);
        await output(Buffer.of(0));
        if (event === 'ready') await once(input, 'data');
      }
    });
    return isWithin && steps.isConfirmed;
  }

  /** Starts both parts, and takes them to the point at which they wait for the freeze. */
  async prepare(workOfDb?: () => Promise<unknown>): Promise<{ parts: Promise<boolean[]> }> {
    const parts = Promise.all([this.backUp('web'), this.backUp('db', workOfDb).catch(() => false)]);
    await this.step('copy');
    await this.step('prepare');
    return { parts };
  }

  async after<T>(ms: number, work: Promise<T>): Promise<T> {
    const [result] = await Promise.all([work, this.clock.advance(ms)]);
    return result;
  }
}

const wholePause = ['arm 30000', 'freeze', 'save', 'save', 'thaw', 'disarm'];

test('on one node, the deadline is armed, and the containers are frozen exactly while all parts save', async () => {
  const bed = new Bed();
  const { parts } = await bed.prepare();

  assert.equal(await bed.after(2000, bed.step('final')), 1000);
  assert.equal(await bed.step('resume'), 1000);
  assert.deepEqual([await parts, bed.log, bed.clock.pending], [[true, true], wholePause, 0]);
});

test('with several nodes, nothing is saved before the step capture, and nothing thaws before resume', async () => {
  const bed = new Bed();
  const { parts } = await bed.prepare();

  await bed.after(2000, bed.step('pause'));
  assert.deepEqual(bed.log, wholePause.slice(0, 2));
  await bed.after(2000, bed.step('capture'));
  assert.deepEqual(bed.log, wholePause.slice(0, 4));
  assert.equal(await bed.step('resume'), 4000);
  assert.deepEqual(await parts, [true, true]);
});

test('a pause ends at its limit, even without an order, and no part then counts as within it', async () => {
  const bed = new Bed();
  const { parts } = await bed.prepare(() => bed.clock.sleep(40_000));
  await bed.step('pause');

  assert.equal(await bed.after(26_000, bed.step('capture')), 'the pause has reached its limit of 25 s');
  assert.equal(bed.isFrozen, false);
  assert.deepEqual(await bed.after(20_000, parts), [false, false]);
});

test('a dump starts before the pause, which lasts only until the dump has its point in time', async () => {
  const bed = new Bed();
  const parts = Promise.all([bed.backUp('web', async () => undefined), bed.dump()]);
  await bed.step('copy');
  await bed.after(10_000, bed.step('prepare'));

  assert.equal(await bed.after(2000, bed.step('final')), 1000);
  assert.deepEqual(await bed.after(60_000, parts), [true, true]);
  assert.deepEqual(bed.log, ['ready', 'arm 30000', 'freeze', 'save', 'fixed', 'thaw', 'disarm', 'dumped']);
});

test('a dump that waits for a pause which does not take place runs without it', async () => {
  const bed = new Bed();
  const parts = Promise.all([bed.backUp('web'), bed.dump()]);
  await bed.step('copy');
  await bed.after(10_000, bed.step('prepare'));

  await bed.step('resume');
  assert.deepEqual(await bed.after(70_000, parts), [false, false]);
  assert.deepEqual(bed.log, ['ready', 'fixed', 'dumped']);
});

test('a pause does not count if a container has resumed or started during it', async () => {
  const cases = [
    [{ isFrozen: false }, /has resumed/],
    [{ hasChanged: true }, /has started/],
  ] as const;
  for (const [change, problem] of cases) {
    const bed = new Bed();
    const { parts } = await bed.prepare(async () => Object.assign(bed, change));

    assert.match(String(await bed.after(2000, bed.step('final'))), problem);
    assert.deepEqual(await parts, [false, false]);
  }
});

test('a part that fails during the pause ends it at once', async () => {
  const bed = new Bed();
  const { parts } = await bed.prepare(() => Promise.reject(new Error('no dump')));

  assert.equal(await bed.step('final'), 'the backup of db/0 has failed during the pause');
  assert.equal(bed.isFrozen, false);
  assert.deepEqual(await bed.after(2000, parts), [false, false]);
});

test('a part that ends before the pause releases the others, and nothing is frozen', async () => {
  const bed = new Bed();
  const web = bed.backUp('web');
  bed.join('db')?.[Symbol.dispose]();

  assert.equal(await bed.step('copy'), 'db/0 has saved no files during the pause');
  assert.deepEqual([await web, bed.log], [false, []]);
});

test('a container that a user has paused is neither frozen nor thawed', async () => {
  const bed = new Bed();
  const { parts } = await bed.prepare();
  bed.isFrozen = true;

  assert.equal(await bed.step('final'), 'a container was paused already');
  assert.deepEqual([await parts, bed.log], [[false, false], []]);
});

test('the deletion of the order thaws the containers, and releases the parts', async () => {
  const bed = new Bed();
  const { parts } = await bed.prepare();
  await bed.step('pause');

  bed.order = undefined;
  await bed.pauses.sweep(new Set());
  assert.deepEqual([await parts, bed.isFrozen, bed.armed.size], [[false, false], false, 0]);
});

test('a new agent thaws what the previous one has frozen, and does not continue its pause', async () => {
  for (const step of ['capture', 'final', 'resume'] as const) {
    const bed = new Bed();
    await bed.prepare();
    await bed.step('pause');

    bed.pauses = bed.startAgent();
    assert.equal(await bed.backUp('web'), false);
    assert.equal(await bed.step(step), 'the agent has restarted');
    assert.deepEqual([bed.isFrozen, bed.armed.size], [false, 0]);
  }
});
