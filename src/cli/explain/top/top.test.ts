import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { UsageEvent } from '#ops/explain/usage.ts';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('top --watch -o json prints one line every two seconds, which names the nodes that do not answer', async () => {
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
