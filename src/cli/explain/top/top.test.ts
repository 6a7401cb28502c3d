import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dayMs, timestamp } from '#model/core/time.ts';
import type { UsageEvent, UsageHistory } from '#ops/explain/usage.ts';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { floorTo, hourMs, minuteMs } from '#plan/explain/usage/history.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('top --watch -o json prints one line every two seconds, which names the nodes that do not respond', async () => {
  const stop = new AbortController();
  const agents = new MemoryAgents({ a: {} });
  const context = testContext({ openAgents: agents.openAgents, signal: stop.signal });
  await putWebOn(context, 'a', 'b');
  const watching = ctl(context, 'top', 'nodes', '--watch', '-o', 'json');
  await context.clock.advance(3000);
  stop.abort();
  assert.deepEqual([await watching, agents.opened], [0, 0]);
  const events = context.printed.out.split(/(?<=\n)/).map((line) => JSON.parse(line) as UsageEvent);
  assert.deepEqual(
    events.map(({ rows, unanswered }) => [...rows, ...unanswered].map(({ node_id: id }) => id).join()),
    ['a,b', 'a,b'],
  );
});

test('top --since prints the averages of the range, names a node that does not respond, and refuses what has no history', async () => {
  const instances = [{ service: 'web', instance_id: 'web-a', resources: {}, cpu_millicores: 250 }];
  const context = testContext({
    openAgents: new MemoryAgents({ a: { load: { resources: {}, disks: [], instances } } }).openAgents,
  });
  await putWebOn(context, 'a', 'b');
  assert.equal(await ctl(context, 'top', '--since', '12h'), 1);
  assert.match(context.printed.out, /^SERVICE +CPU +MEMORY +RESTARTS +REQUESTS .*\nweb +250m +- +0 +- /);
  assert.match(context.printed.err, /^from .*\n.* TCP, UDP and calls in the kernel have no figures\nb does not/);
  for (const words of [
    'instances --since 1h',
    '--since 1h --watch',
    '--since 1h --until 2h',
    '--since yesterday',
    '--since 40d --until 31d',
  ])
    await assert.rejects(ctl(context, 'top', ...words.split(' ')), { code: 'invalid_argument' }, words);
});

test('if one node has only hours, top prints the wider range, and has that range of all nodes', async (t) => {
  const agents = new MemoryAgents({ a: {}, b: {} });
  t.mock.method(agents, 'history', async (nodeId: string, query: { stepMs: number }) => {
    const stepMs = nodeId === 'a' ? hourMs : query.stepMs;
    return {
      stepMs,
      points: [],
      series: [{ stack: '', service: 'web', route: '', sums: { requests: stepMs === hourMs ? 60 : 10 } }],
    };
  });
  const context = testContext({ openAgents: agents.openAgents });
  await putWebOn(context, 'a', 'b');
  const at = (minute: number): string =>
    timestamp(floorTo(context.clock.now() - 8 * dayMs, hourMs) + minute * minuteMs);
  assert.equal(await ctl(context, 'top', '--since', at(20), '--until', at(30), '-o', 'json'), 0);
  const { rows, since, until } = JSON.parse(context.printed.out) as UsageHistory;
  assert.deepEqual([since, until, rows[0]?.requests], [at(0), at(60), 120]);
  await ctl(context, 'top', '--since', at(20), '--until', at(30));
  assert.deepEqual(
    /^from (\S+) to (\S+),/.exec(context.printed.err)?.slice(1).map(Date.parse),
    [at(0), at(60)].map(Date.parse),
  );
});
