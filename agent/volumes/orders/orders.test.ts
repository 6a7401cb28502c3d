// The real agent on a simulated machine, with handlers that the tests end.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { markName } from '#plan/volumes/marks.ts';
import { type Bed, cluster, withBed } from '#agent/testing/testbed.ts';
import type { OrderRun, OrderTools, Progress } from './handler.ts';

type Call = OrderRun & PromiseWithResolvers<Progress>;
const keyOfOrder = (id: string): string => keyOf(cluster, 'volume-order', 'node-1', id);
const withVolume = { run: { image: 'example/app:1', volumes: [{ source: 'data', target: '/data' }] } };

async function begin(bed: Bed) {
  const calls: Call[] = [];
  const opened: OrderTools[] = [];
  const run = (given: OrderRun): Promise<Progress> => {
    const call = { ...given, ...Promise.withResolvers<Progress>() };
    calls.push(call);
    return call.promise;
  };
  bed.openHandlers = (tools) => {
    opened.push(tools);
    return { send: { run }, outdate: { run }, backup: { run }, verify: { run }, pause: { run }, replace: { run } };
  };
  await bed.cluster('node-1');
  return {
    calls,
    opened,
    order: (id: string, change: Partial<VolumeOrder> = {}) => {
      const volumes = [{ source: 'data', service: 'web' }];
      return bed.put(keyOfOrder(id), {
        node_id: 'node-1',
        order_id: id,
        owner: 'move/x',
        task: 'send',
        step: 'copy',
        volumes,
        ...change,
      });
    },
    call: async (number: number): Promise<Call> => {
      await bed.clock.until(() => calls.length >= number, 60_000, `call ${number}`);
      return calls[number - 1] ?? assert.fail();
    },
    status: async (
      id: string,
      expected: Partial<Record<keyof NonNullable<VolumeOrder['status']>, unknown>>,
    ): Promise<void> => {
      const has = async (): Promise<boolean> => {
        const status: Record<string, unknown> = { ...(await bed.read<VolumeOrder>(keyOfOrder(id)))?.status };
        return Object.entries(expected).every(([field, value]) => status[field] === value);
      };
      await bed.clock.until(has, 60_000, JSON.stringify(expected));
    },
  };
}

async function finish(bed: Bed, work: Promise<unknown>): Promise<void> {
  await Promise.all([work, bed.clock.advance(1000)]);
}

async function untilMarked(bed: Bed): Promise<void> {
  await bed.clock.until(async () => (await bed.instance('web-0'))?.reason_code === 'copy_marked', 60_000, 'the reason');
  assert.deepEqual(bed.units(), []);
}

test('a cut link is retried, another error fails the step, and an abort is retried whatever its error', () =>
  withBed(async (bed) => {
    const { call, order, status } = await begin(bed);
    bed.run();
    await order('a');
    (await call(1)).report({ bytes: 5 });
    (await call(1)).reject(new PhotonError('api_unreachable', 'cut'));
    await status('a', { state: 'running', bytes: 5, problem: 'cut' });
    (await call(2)).reject(new PhotonError('disk_full', 'full'));
    await status('a', { state: 'failed', problem: 'full' });
    await order('a', { step: 'abort' });
    (await call(3)).reject(new PhotonError('disk_full', 'full'));
    (await call(4)).resolve({});
    await status('a', { step: 'abort', state: 'done' });
  }));

test('a step waits a limited time for the files of a stack', () =>
  withBed(async (bed) => {
    const { call, order, status } = await begin(bed);
    bed.run();
    await order('a');
    for (let number = 1; number <= 10; number++)
      (await call(number)).reject(new PhotonError('files_missing', `attempt ${number}`));
    await status('a', { state: 'failed', problem: 'attempt 10' });
  }));

test('the parts of a pause run together on a common volume, and other backups wait', () =>
  withBed(async (bed) => {
    const { call, calls, order } = await begin(bed);
    bed.run();
    await order('pause', { task: 'pause', owner: 'stack-backup/shop/1', volumes: [] });
    await order('web', { task: 'backup', run: 'shop/1' });
    await order('other', { task: 'backup', run: 'blog/1' });
    await order('cron', { task: 'backup', run: 'shop/1' });
    await call(3);
    assert.deepEqual(calls.map(({ order: { order_id: id } }) => id).sort(), ['cron', 'pause', 'web']);
    for (const { resolve } of calls) resolve({});
    (await call(4)).resolve({});
  }));

test('a backup does not wait for a verification of its volume', () =>
  withBed(async (bed) => {
    const { call, calls, order } = await begin(bed);
    bed.run();
    await order('check', { task: 'verify' });
    await order('save', { task: 'backup' });
    await order('other', { volumes: [{ source: 'other', service: 'web' }] });
    await call(2);
    assert.equal(calls[1]?.order.order_id, 'save');
    await call(3);
    for (const { resolve } of calls) resolve({});
  }));

test('the next step, and a later order for the same volume, wait for the end of the running handler', () =>
  withBed(async (bed) => {
    const { call, calls, order, status } = await begin(bed);
    bed.run();
    await order('z');
    const first = await call(1);
    await order('a');
    await order('z', { step: 'abort' });
    await order('other', { volumes: [{ source: 'other', service: 'web' }] });
    (await call(2)).resolve({});
    await status('other', { state: 'done' });
    assert.deepEqual([first.signal.aborted, calls.length], [true, 2]);
    first.resolve({});
    (await call(3)).resolve({});
    (await call(4)).resolve({});
    const begun = calls.map(({ order: { order_id: id, step } }) => `${id} ${step}`);
    assert.deepEqual(begun, ['z copy', 'other copy', 'z abort', 'a copy']);
  }));

test('a restarted agent does not repeat a step whose end no controller has copied yet', () =>
  withBed(async (bed) => {
    const { call, order } = await begin(bed);
    const { agent } = bed.run();
    bed.setController(false);
    await order('a');
    (await call(1)).resolve({});
    const report = () => bed.read<Pick<VolumeOrder, 'status'>>(keyOf(cluster, 'order-report', 'node-1', 'a'));
    await bed.clock.until(async () => (await report())?.status?.state === 'done', 60_000, 'the report');
    await finish(bed, agent.stop(0));
    await order('b');
    bed.run();
    const next = await call(2);
    next.resolve({});
    assert.equal(next.order.order_id, 'b');
  }));

test('a failure leaves a database unchanged only if no earlier attempt may have replaced it', () =>
  withBed(async (bed) => {
    const { call, order, status } = await begin(bed);
    const { agent } = bed.run();
    const full = new PhotonError('disk_full', 'full');
    await order('once', { task: 'replace' });
    (await call(1)).reject(new PhotonError('api_unreachable', 'cut'));
    (await call(2)).reject(full);
    await status('once', { state: 'failed', may_be_replaced: undefined });

    await order('retried', { task: 'replace' });
    (await call(3)).report({ may_be_replaced: true });
    (await call(3)).reject(new PhotonError('engine_unreachable', 'gone'));
    (await call(4)).report({ bytes: 5 });
    (await call(4)).reject(full);
    await status('retried', { state: 'failed', may_be_replaced: true });

    await order('restarted', { task: 'replace' });
    await call(5);
    await finish(bed, agent.stop(0));
    bed.run();
    (await call(6)).reject(full);
    await status('restarted', { state: 'failed', may_be_replaced: true });
  }));

test('no app starts while an order to outdate its volume is open, nor on a mark whose file is damaged', () =>
  withBed(async (bed) => {
    const { call, opened, order, status } = await begin(bed);
    await order('a', { task: 'outdate', step: 'mark' });
    await bed.assign('web-0', withVolume);
    const { agent } = bed.run();
    await untilMarked(bed);
    await finish(bed, opened[0]?.marks.set({ source: 'data', state: 'outdated', order: 'a' }) ?? assert.fail());
    (await call(1)).resolve({});
    await status('a', { state: 'done' });
    await finish(bed, agent.stop(0));
    const { files } = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: '/data/node-1' });
    await finish(bed, files.write(`/data/node-1/marks/${markName('data')}`, '{"sou', 0o600));
    await bed.assign('web-0', withVolume);
    bed.run();
    await untilMarked(bed);
    await finish(bed, opened[1]?.marks.remove('data') ?? assert.fail());
    await bed.untilState('web-0', 'ready');
  }));
