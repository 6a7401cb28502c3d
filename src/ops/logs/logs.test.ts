import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LogItem } from '#api/agent-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { whenAborted } from '#ops/core/agents.ts';
import { lineAt, MemoryAgents, type MemoryNode, putWebOn } from '#ops/testing/agents.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { readLastOutput } from '#ops/explain/last-output.ts';
import type { LogEvent } from './merger.ts';
import { readLogs } from './read.ts';

/** An instance of `web` on each node, with this output. */
async function cluster(outputs: Record<string, NonNullable<MemoryNode['logs']>[string]>) {
  const agents = new MemoryAgents(
    Object.fromEntries(Object.entries(outputs).map(([id, read]) => [id, { logs: { [`web-${id}`]: read } }])),
  );
  const context = { ...opContext(), openAgents: agents.openAgents };
  await putWebOn(context, ...Object.keys(outputs));
  return { agents, context };
}

async function nextLine(logs: AsyncGenerator<LogEvent, unknown>): Promise<string> {
  for (let next = await logs.next(); !next.done; next = await logs.next())
    if (next.value.type === 'line') return next.value.text;
  return assert.fail('the output has ended');
}

async function* silence(_: unknown, signal: AbortSignal): AsyncGenerator<LogItem[]> {
  await whenAborted(signal);
  yield [];
}

test('a node that answers without any output hides that of the others for seconds only', async () => {
  const { context } = await cluster({ good: () => [[lineAt(0, 'hello')]], bad: silence });
  const logs = readLogs(context, { subjects: ['web'] });
  const texts: string[] = [];
  void nextLine(logs).then((text) => texts.push(text));
  await context.clock.advance(9000);
  assert.deepEqual(texts, []);
  await context.clock.advance(1000);
  assert.deepEqual(texts, ['hello']);
  await logs.return({ failed: false });
});

test('lines are merged by time, and a node that does not respond is an event', async () => {
  const { context } = await cluster({
    a: () => [[lineAt(1, '1'), lineAt(4, '4')]],
    b: () => [[lineAt(2, '2')], [lineAt(3, '3')]],
  });
  await putWebOn(context, 'down');
  const { events, result } = await collect(readLogs(context, { subjects: ['web'] }));
  assert.deepEqual(
    events.flatMap((event) => (event.type === 'line' ? [event.text] : event.type === 'failed' ? [event.message] : [])),
    ['web-down: no response', '1', '2', '3', '4'],
  );
  assert.deepEqual(result, { failed: true });
});

test('if a node does not respond, it is unknown which instances are gone', async () => {
  const { agents, context } = await cluster({ a: () => [] });
  const read = async (subject: string) => {
    const { events, result } = await collect(readLogs(context, { subjects: [subject], previous: true }));
    return [result.failed, ...events.map(({ type }) => type)];
  };
  assert.deepEqual(await read('web'), [false, 'empty']);
  await putWebOn(context, 'down');
  for (const subject of ['web', 'web-old', 'instance/web-old'])
    assert.deepEqual(await read(subject), [true, 'unanswered']);
  agents.nodes['a'] = {
    gone: [
      { service: 'web', instance_id: 'web-old', started_at: '2026-12-01T00:00:00Z', ended_at: '2026-12-01T00:00:00Z' },
    ],
  };
  assert.deepEqual(await read('web'), [true, 'unanswered', 'instance']);
  assert.deepEqual(await read('web-old'), [false, 'unanswered', 'instance']);
});

test('a search also reads the previous instances of its range, one after another, and names a node that does not respond once', async () => {
  const { agents, context } = await cluster({
    a: ({ untilMs }) => (untilMs === undefined ? [[lineAt(1_000_000, 'now')]] : []),
  });
  const time = (run: number): string => timestamp(1000 * run);
  const runs = Array.from({ length: 300 }, (_, run) => run);
  const state = { open: 0, most: 0 };
  const output = (run: number) =>
    function* (): Generator<LogItem[]> {
      state.most = Math.max(state.most, ++state.open);
      yield [{ time: time(run), text: `${run}`, at: '1' }];
      state.open--;
    };
  const gone = runs.map((run) => ({
    service: 'web',
    instance_id: `web-${run}`,
    started_at: time(run),
    ended_at: time(run + 0.5),
  }));
  const logs = Object.fromEntries(runs.map((run) => [`web-${run}`, output(run)]));
  agents.nodes['a'] = { gone: gone.reverse(), logs: { ...logs, ...agents.nodes['a']?.logs } };
  const read = async (input: object) => {
    const { events, result } = await collect(readLogs(context, { subjects: ['service/web', 'service/db'], ...input }));
    return [
      result.failed,
      ...events.flatMap((event) =>
        event.type === 'line' ? event.text : event.type === 'unanswered' ? event.node_id : [],
      ),
    ];
  };
  assert.deepEqual(await read({}), [false, 'now']);
  assert.deepEqual(await read({ grep: 'x' }), [false, ...runs.map(String), 'now']);
  assert.ok(state.most <= 2, `${state.most} requests at once`);
  await putWebOn(context, 'down');
  assert.deepEqual(await read({ since: time(10), until: time(12) }), [true, 'down', '10', '11', '12']);
});

test('a node that never finishes its list of previous instances is named, and one that lists other services is ignored', async () => {
  const { agents, context } = await cluster({ a: () => [], b: () => [] });
  const foreign = { service: 'blog', instance_id: 'blog-0', started_at: timestamp(0), ended_at: timestamp(1) };
  agents.goneInstances = async (node: string, _names: string, signal?: AbortSignal) => {
    if (node === 'a' || !signal) return [foreign];
    await whenAborted(signal);
    throw new PhotonError('api_unreachable', 'timed out');
  };
  const { events, result } = await settle(context, collect(readLogs(context, { subjects: ['web'], previous: true })));
  assert.partialDeepStrictEqual(
    [events.length, events[0], result],
    [1, { type: 'unanswered', node_id: 'b' }, { failed: true }],
  );
});

test('a search without a result says how long nodes keep output', async () => {
  const { context } = await cluster({ a: () => [] });
  const { events } = await collect(readLogs(context, { subjects: ['web'], since: '30d' }));
  assert.match(JSON.stringify(events.at(-1)), /"empty".*three days/);
});

test('a caller that takes no lines stops the reading, and one that stops iterating releases everything', async () => {
  const state = { sent: 0, open: 0 };
  function* flood(): Generator<LogItem[]> {
    state.open++;
    try {
      while (state.sent < 10_000) yield [lineAt(state.sent++, 'more')];
    } finally {
      state.open--;
    }
  }
  const { agents, context } = await cluster({ a: flood, b: flood });
  const logs = readLogs(context, { subjects: ['web'], follow: true });
  await nextLine(logs);
  await context.clock.advance(60_000);
  assert.deepEqual(state, { sent: 3, open: 2 });
  await logs.return({ failed: false });
  await context.clock.advance(0);
  assert.deepEqual([state, agents.opened, context.clock.pending], [{ sent: 3, open: 0 }, 0, 0]);
});

test('after a lost connection, a follower continues behind its last line', async () => {
  const { context } = await cluster({
    *a({ after }) {
      yield [lineAt(1, `after ${after}`)];
      throw new PhotonError('api_unreachable', 'the connection closed');
    },
  });
  const logs = readLogs(context, { subjects: ['web'], follow: true });
  assert.equal(await nextLine(logs), 'after undefined');
  assert.partialDeepStrictEqual((await logs.next()).value, {
    type: 'retrying',
    message: 'web-a: the connection closed; retrying',
  });
  assert.equal(await settle(context, nextLine(logs)), 'after 1');
  await logs.return({ failed: false });
});

test('a follower of a stack gets the lines of a new service, and none of a stack with a similar name', async () => {
  const { agents, context } = await cluster({ a: () => [] });
  const add = async (service: string, stack: string): Promise<void> => {
    const instance = { service, instance_id: `${service}-0`, node_id: 'a', ip: '10.0.0.1', port: 1, state: 'ready' };
    Object.assign(agents.nodes['a']?.logs ?? {}, { [instance.instance_id]: () => [[lineAt(1, service)]] });
    await putAs(context, keyOf('demo', 'service', service), {
      name: service,
      stack,
      protocol: 'http',
      ports: { http: 80 },
    });
    await putAs(context, keyOf('demo', 'instance', service, instance.instance_id), instance);
  };
  await add('shop-eu-web', 'shop-eu');
  const logs = readLogs(context, { subjects: ['stack/shop'], follow: true });
  assert.partialDeepStrictEqual((await logs.next()).value, { type: 'empty' });
  await add('shop-web', 'shop');
  assert.equal(await settle(context, nextLine(logs)), 'shop-web');
  await logs.return({ failed: false });
});

test('invalid input is refused', async () => {
  const { context } = await cluster({});
  const ranges = [{ since: '1h', until: '2h' }, { until: '1h', follow: true }, { grep: 'x'.repeat(257) }];
  for (const input of [
    { subjects: [] },
    { tail: -1 },
    { tail: 1e9 },
    { since: 'soon' },
    { subjects: ['a/b/c'] },
    ...ranges,
  ])
    await assert.rejects(collect(readLogs(context, { subjects: ['web'], ...input })), { code: 'invalid_argument' });
  const instances = [{ service: '../volumes', instance_id: 'a', node_id: 'a' }];
  await assert.rejects(readLastOutput(context, { instances }), { code: 'invalid_argument' });
});
