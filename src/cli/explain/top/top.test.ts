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

test('top --since prints the averages of the range, names a node that does not answer, and refuses what has no history', async () => {
  const instances = [{ service: 'web', instance_id: 'web-a', resources: {}, cpu_millicores: 250 }];
  const context = testContext({ openAgents: new MemoryAgents({ a: { load: { resources: {}, disks: [], instances } } }).openAgents });
  await putWebOn(context, 'a', 'b');
  assert.equal(await ctl(context, 'top', '--since', '12h'), 1);
  assert.match(context.printed.out, /^SERVICE +CPU +MEMORY +RESTARTS +REQUESTS .*\nweb +250m +- +0 +- /);
  assert.match(context.printed.err, /^b does not answer/);
  for (const words of ['instances --since 1h', '--since 1h --watch', '--since 1h --until 2h', '--since yesterday'])
    await assert.rejects(ctl(context, 'top', ...words.split(' ')), { code: 'invalid_argument' }, words);
});
