import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import type { PassResult } from '#agent/core/part.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { batchBytes, type Delivery, deliveryOf, type LogStream } from '#plan/logs/forwarding.ts';
import { silentLog } from '#platform/silent-log.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { LogForwarder } from './forwarder.ts';

/**
 * A node with the instance `web-0`, whose file is `lines`, and a receiver that responds with `status`, unless it has a
 * `refusal`.
 */
function createNode() {
  const clock = new SimulatedClock();
  const since = timestamp(clock.now());
  const lines: { ms: number; text: string }[] = [];
  const received: LogStream[] = [];
  const refusal = (_streams: readonly LogStream[]): Delivery | undefined => undefined;
  const state = {
    status: 204,
    refusal,
    delayMs: 0,
    requests: 0,
    read: 0,
    first: 0,
    completeUntilMs: undefined as number | undefined,
    hasFile: true,
    saved: '',
    writes: 0,
    policy: {} as NodePolicy,
  };
  async function* output(query: LogQuery, signal: AbortSignal): AsyncGenerator<LogItem[]> {
    const { after, completeUntilMs, follow, sinceMs = 0 } = query;
    state.completeUntilMs = completeUntilMs;
    let isLive = false;
    for (let at = Number(after ?? 0); !signal.aborted && state.hasFile;) {
      if (at < state.first) yield [{ dropped: true }];
      at = Math.max(at, state.first);
      const line = lines[at];
      if (line) state.read = ++at;
      if (line && line.ms >= sinceMs) yield [{ time: timestamp(line.ms), text: line.text, at: `${at}` }];
      if (!line && !follow) return;
      if (!line && !isLive) yield [{ live: true }];
      isLive ||= !line;
      if (!line) await clock.sleep(200, signal).catch(() => undefined);
    }
  }
  const create = () =>
    new LogForwarder({
      clock,
      log: silentLog,
      random: seededRandom(1),
      paths: { forwardedLogs: 'positions' },
      policy: { rules: () => state.policy },
      files: {
        readAs: async (_path, parse) =>
          state.saved === '' ? undefined : (parse(state.saved) ?? assert.fail('it counts as damaged')),
        write: async (_path, text) => void Object.assign(state, { saved: text, writes: state.writes + 1 }),
      },
      logs: {
        read: async ({ query }, signal) => (state.hasFile ? output(query, signal) : undefined),
        gone: async () => [],
      },
      async send(streams): Promise<Delivery> {
        state.requests++;
        if (state.delayMs > 0) await clock.sleep(state.delayMs);
        const delivery = state.refusal(streams) ?? deliveryOf(state.status);
        if (delivery.problem === undefined) received.push(...streams);
        return delivery;
      },
    });
  const pass = (unit: 'exited' | 'gone' | 'running', setting: object = { log_forwarding: { since } }) => {
    const assignment = { service: 'web', instance_id: 'web-0', stack: 'shop' };
    const work = unit === 'gone' ? [] : [{ assignment, unit: { known: true, value: { state: unit } } }];
    return { reading: { meta: { record: setting } }, work } as unknown as PassResult;
  };
  /** Starts an agent, which finds the instance in this state. */
  const start = async (unit: Parameters<typeof pass>[0] = 'running'): Promise<LogForwarder> => {
    const forwarder = create();
    await forwarder.follow(pass(unit));
    return forwarder;
  };
  const write = (...texts: string[]): void => void lines.push(...texts.map((text) => ({ ms: clock.now(), text })));
  const texts = (): string[] => textsOf(received.filter(({ stream }) => stream['service'] === 'web'));
  return { clock, lines, received, state, start, pass, write, texts };
}

const textsOf = (streams: readonly LogStream[]): string[] =>
  streams.flatMap(({ values }) => values.map(([, text]) => text));
const longLines = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at} `.padEnd(10_000, 'x'));
const reasonsOf = (forwarder: LogForwarder): string[] => forwarder.conditions().map(({ reason }) => reason);

test('lines from the time of the setting on arrive with labels and distinct times, and an idle node writes nothing', async () => {
  const { clock, lines, received, start, state, write } = createNode();
  const ns = BigInt(clock.now()) * 1_000_000n;
  lines.push({ ms: clock.now() - 1, text: 'earlier' });
  write('same', 'same');
  const forwarder = await start();
  await clock.advance(20_000);
  const values = [ns, ns + 1n].map((time) => [`${time}`, 'same']);
  assert.deepEqual(received, [{ stream: { service: 'web', instance: 'web-0', stack: 'shop' }, values }]);
  await clock.advance(60_000);
  assert.deepEqual([state.writes, received.length], [1, 1]);
  await forwarder.close();
});

test('a receiver that fails stops the reading and is a problem, and later gets each line once, even after a restart and a removal', async () => {
  const { clock, start, state, texts, write } = createNode();
  const all = longLines(500);
  write(...all.slice(0, 10));
  const first = await start();
  await clock.advance(5000);
  state.status = 503;
  write(...all.slice(10));
  await clock.advance(2000);
  assert.deepEqual(reasonsOf(first), [], 'a short failure is no problem');
  await clock.advance(60_000);
  assert.deepEqual(reasonsOf(first), ['log_forwarding_failed']);
  assert.ok(state.read <= 12 + (2 * batchBytes) / 10_000, `${state.read} lines were read`);
  await first.close();
  const second = await start('gone');
  await clock.advance(60_000);
  state.status = 204;
  await clock.advance(60_000);
  assert.deepEqual([texts(), reasonsOf(second), JSON.parse(state.saved).sources], [all, [], []]);
  await second.close();
  assert.equal(clock.pending, 0);
});

test('lines that are refused for good, rotated away or deleted are a problem for an hour, even after a restart, and later lines arrive', async () => {
  const refusal = (streams: readonly LogStream[]) => (textsOf(streams).includes('lost') ? deliveryOf(400) : undefined);
  for (const loss of [{ refusal }, { first: 2 }, { hasFile: false }]) {
    const { clock, start, state, texts, write } = createNode();
    const reasonsAfterRun = async (ms: number): Promise<string[]> => {
      const forwarder = await start(state.hasFile ? 'exited' : 'gone');
      await clock.advance(ms);
      const reasons = reasonsOf(forwarder);
      await forwarder.close();
      return reasons;
    };
    write('one');
    assert.deepEqual(await reasonsAfterRun(15_000), []);
    write('lost', 'three');
    Object.assign(state, loss);
    assert.deepEqual(await reasonsAfterRun(15_000), ['logs_lost']);
    assert.deepEqual(texts(), 'hasFile' in loss ? ['one'] : ['one', 'three']);
    assert.deepEqual(await reasonsAfterRun(3_500_000), ['logs_lost']);
    assert.deepEqual(await reasonsAfterRun(100_000), []);
  }
});

test('after a restart, the reader learns until when a quiet instance was forwarded, but not a time at which lines waited', async () => {
  const hourMs = 3_600_000;
  const { clock, start, state, write } = createNode();
  write('one');
  const first = await start();
  await clock.advance(2 * hourMs);
  const lastFullHourMs = clock.now() - (clock.now() % hourMs);
  state.status = 503;
  write('two');
  await clock.advance(2 * hourMs);
  await first.close();

  const second = await start();
  await clock.advance(1000);
  assert.equal(state.completeUntilMs, lastFullHourMs);
  await second.close();
});

test('a receiver with a small limit for bodies gets each line once and in order', async () => {
  for (const status of [400, 413]) {
    const { clock, start, state, texts, write } = createNode();
    state.refusal = (streams) => (JSON.stringify(streams).length > 32_000 ? deliveryOf(status) : undefined);
    write(...longLines(120));
    const forwarder = await start();
    await clock.advance(10_000);
    assert.deepEqual([texts(), reasonsOf(forwarder)], [longLines(120), []]);
    await forwarder.close();
  }
});

test('an app whose lines are all refused costs few requests, and a minute later only refused lines are discarded again', async () => {
  const { clock, start, state, texts, write } = createNode();
  state.refusal = (streams) => (textsOf(streams).includes('long') ? deliveryOf(413) : undefined);
  const forwarder = await start();
  for (let second = 0; second < 30; second++) {
    write(...Array.from({ length: 20 }, () => 'long'));
    await clock.advance(1000);
  }
  assert.ok(state.requests < 150, `${state.requests} requests`);
  await clock.advance(60_000);
  write('one', 'long', 'three');
  await clock.advance(10_000);
  assert.deepEqual([texts(), reasonsOf(forwarder)], [['one', 'three'], ['logs_lost']]);
  await forwarder.close();
});

test('forwarding that is enabled again starts from its new time, and the saved positions are no damaged file', async () => {
  const { clock, pass, start, texts, write } = createNode();
  const forwarder = await start();
  await forwarder.follow(pass('running', {}));
  write('between');
  await clock.advance(5000);
  await forwarder.follow(pass('running', { log_forwarding: { since: timestamp(clock.now()) } }));
  write('after');
  await clock.advance(5000);
  assert.deepEqual(texts(), ['after']);
  await forwarder.close();
});

test('a receiver that refuses everything loses no line, even if it recovers just before a test line', async () => {
  for (const refusal of [deliveryOf(400), deliveryOf(413), deliveryOf(400, 'has timestamp too new'), deliveryOf(260)]) {
    const { clock, start, state, texts, write } = createNode();
    state.refusal = () => refusal;
    write(...longLines(120));
    const forwarder = await start();
    await clock.advance(120_000);
    assert.deepEqual(reasonsOf(forwarder), ['log_forwarding_failed']);
    const recoversAfter = state.requests + 1;
    state.refusal = () => (state.requests > recoversAfter ? undefined : refusal);
    await clock.advance(120_000);
    assert.deepEqual([texts(), reasonsOf(forwarder)], [longLines(120), []]);
    await forwarder.close();
  }
});

test('a batch of which the receiver has kept the valid lines is a loss, and is not split', async () => {
  const { clock, received, start, state, write } = createNode();
  state.refusal = (streams) =>
    textsOf(streams).includes('old') ? deliveryOf(400, 'has timestamp too old') : undefined;
  write(...Array.from({ length: 1000 }, () => 'old'));
  const forwarder = await start();
  await clock.advance(60_000);
  assert.deepEqual([state.requests, reasonsOf(forwarder)], [3, ['logs_lost']]);
  assert.deepEqual(
    received.map(({ stream }) => stream),
    [{ program: 'log-forwarding' }],
  );
  await forwarder.close();
});

test('a node that is behind a slow receiver says so until it has caught up', async () => {
  const { clock, start, state, texts, write } = createNode();
  state.delayMs = 9000;
  write(...longLines(2500));
  const forwarder = await start('exited');
  await clock.advance(290_000);
  assert.deepEqual(reasonsOf(forwarder), []);
  await clock.advance(20_000);
  assert.match(forwarder.conditions()[0]?.message ?? '', /more than 5 minutes behind/);
  await clock.advance(200_000);
  assert.deepEqual([texts().length, reasonsOf(forwarder)], [2500, []]);
  await forwarder.close();
});

test("nothing is sent without the setting or against the node's policy, and an unreachable store changes nothing", async () => {
  const { clock, pass, start, state, texts, write } = createNode();
  const forwarder = await start();
  const sent = async (given: PassResult): Promise<number> => {
    await forwarder.follow(given);
    write('line');
    await clock.advance(5000);
    return texts().length;
  };
  assert.equal(await sent(pass('running')), 1);
  assert.equal(await sent({ ...pass('running'), reading: {} as PassResult['reading'] }), 2);
  assert.equal(await sent(pass('running', {})), 2);
  state.policy = { logs: false };
  assert.equal(await sent(pass('running')), 2);
});
