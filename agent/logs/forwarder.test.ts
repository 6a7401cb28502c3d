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

/** A node with the instance `web-0`, whose file is `lines`, and a receiver that answers with `status`. */
function createNode() {
  const clock = new SimulatedClock();
  const since = timestamp(clock.now());
  const lines: { ms: number; text: string }[] = [];
  const received: LogStream[] = [];
  const state = { status: 204, read: 0, first: 0, hasFile: true, saved: '', writes: 0, policy: {} as NodePolicy };
  async function* output({ after, follow, sinceMs = 0 }: LogQuery, signal: AbortSignal): AsyncGenerator<LogItem[]> {
    for (let at = Number(after ?? 0); !signal.aborted && state.hasFile; ) {
      if (at < state.first) yield [{ dropped: true }];
      at = Math.max(at, state.first);
      const line = lines[at];
      if (line) state.read = ++at;
      if (line && line.ms >= sinceMs) yield [{ time: timestamp(line.ms), text: line.text, at: `${at}` }];
      if (!line && !follow) return;
      if (!line) await clock.sleep(200, signal).catch(() => undefined);
    }
  }
  const start = () =>
    new LogForwarder({
      clock,
      log: silentLog,
      random: seededRandom(1),
      paths: { forwardedLogs: 'positions' },
      policy: { rules: () => state.policy },
      files: {
        readAs: async (_path, parse) => (state.saved === '' ? undefined : parse(state.saved)),
        write: async (_path, text) => void Object.assign(state, { saved: text, writes: state.writes + 1 }),
      },
      logs: { read: async ({ query }, signal) => (state.hasFile ? output(query, signal) : undefined), gone: async () => [] },
      async send(streams): Promise<Delivery> {
        if (state.status === 204) received.push(...streams);
        return deliveryOf(state.status);
      },
    });
  const pass = (unit: 'exited' | 'gone' | 'running', setting: object = { log_forwarding: { since } }) => {
    const assignment = { service: 'web', instance_id: 'web-0', stack: 'shop' };
    const work = unit === 'gone' ? [] : [{ assignment, unit: { known: true, value: { state: unit } } }];
    return { reading: { meta: { record: setting } }, work } as unknown as PassResult;
  };
  const write = (...texts: string[]): void => void lines.push(...texts.map((text) => ({ ms: clock.now(), text })));
  const texts = (): string[] => received.flatMap(({ values }) => values.map(([, text]) => text));
  return { clock, lines, received, state, start, pass, write, texts };
}

const reasonsOf = (forwarder: LogForwarder): string[] => forwarder.conditions().map(({ reason }) => reason);

test('lines from the time of the setting on arrive with labels and distinct times, and an idle node writes nothing', async () => {
  const { clock, lines, pass, received, start, state, write } = createNode();
  const [forwarder, ns] = [start(), BigInt(clock.now()) * 1_000_000n];
  lines.push({ ms: clock.now() - 1, text: 'earlier' });
  write('same', 'same');
  await forwarder.follow(pass('running'));
  await clock.advance(20_000);
  const values = [ns, ns + 1n].map((one) => [`${one}`, 'same']);
  assert.deepEqual(received, [{ stream: { service: 'web', instance: 'web-0', stack: 'shop' }, values }]);
  await clock.advance(60_000);
  assert.deepEqual([state.writes, received.length], [1, 1]);
  await forwarder.close();
});

test('a receiver that fails stops the reading and is a problem, and later gets each line once, even after a restart and a removal', async () => {
  const { clock, pass, start, state, texts, write } = createNode();
  const all = Array.from({ length: 500 }, (_, at) => `${at} `.padEnd(10_000, 'x'));
  const first = start();
  write(...all.slice(0, 10));
  await first.follow(pass('running'));
  await clock.advance(5000);
  state.status = 503;
  write(...all.slice(10));
  await clock.advance(2000);
  assert.deepEqual(reasonsOf(first), [], 'a short failure is no problem');
  await clock.advance(60_000);
  assert.deepEqual(reasonsOf(first), ['log_forwarding_failed']);
  assert.ok(state.read <= 12 + (2 * batchBytes) / 10_000, `${state.read} lines were read`);
  await first.close();
  const second = start();
  await second.follow(pass('gone'));
  await clock.advance(60_000);
  state.status = 204;
  await clock.advance(60_000);
  assert.deepEqual([texts(), reasonsOf(second), JSON.parse(state.saved).sources], [all, [], []]);
  await second.close();
  assert.equal(clock.pending, 0);
});

test('lines that are refused for good, rotated away or deleted are a problem for an hour, and later lines arrive', async () => {
  const losses = [{ status: 400 }, { first: 2 }, { hasFile: false }];
  for (const loss of losses) {
    const { clock, pass, start, state, texts, write } = createNode();
    const first = start();
    write('one');
    await first.follow(pass('running'));
    await clock.advance(5000);
    await first.close();
    write('lost');
    Object.assign(state, loss);
    const second = start();
    await second.follow(pass(state.hasFile ? 'exited' : 'gone'));
    await clock.advance(5000);
    assert.deepEqual(reasonsOf(second), ['logs_lost']);
    Object.assign(state, { status: 204 });
    write('three');
    if (!('hasFile' in loss)) await second.follow(pass('running'));
    await clock.advance(5000);
    assert.deepEqual(texts(), 'hasFile' in loss ? ['one'] : ['one', 'three']);
    await second.follow(pass('exited'));
    await clock.advance(3_600_000);
    assert.deepEqual(reasonsOf(second), []);
    await second.close();
  }
});

test("nothing is sent without the setting or against the node's policy, and an unreachable store changes nothing", async () => {
  const { clock, pass, start, state, texts, write } = createNode();
  const forwarder = start();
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
