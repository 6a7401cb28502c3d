import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRecord } from '#model/entry.ts';
import type { ServiceInstance } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import type { LogItem } from '#api/agent-protocol.ts';
import { openMirror } from '#store/mirror.ts';
import type { Agents } from '#cli/agents.ts';
import { silentLog } from '#platform/silent-log.ts';
import { testContext } from '#cli/testing/context.ts';
import { LogReader } from './reader.ts';

test('a node that answers without any output hides that of the others for seconds only', async (test) => {
  const context = testContext();
  const { clock, clusterId, random, store } = context;
  for (const node_id of ['good', 'bad']) {
    const record: ServiceInstance = { instance_id: `web-${node_id}`, service: 'web', node_id, ip: '10.0.0.1', port: 1, state: 'ready' };
    const key = keyOf(clusterId, 'instance', 'web', record.instance_id);
    await store.transact([], [{ type: 'put', key, value: encodeRecord(record) }]);
  }
  const mirror = openMirror(store, [prefixOf(clusterId, 'instance')], { clock, random, log: silentLog });
  await mirror.ready;
  test.mock.timers.enable({ apis: ['setTimeout'] });
  const stop = new AbortController();
  const answers: Record<string, () => AsyncGenerator<LogItem[]>> = {
    good: async function* () {
      yield [{ time: timestamp(0), text: 'hello', at: '1' }];
    },
    bad: async function* () {
      yield await new Promise<LogItem[]>((resolve) => stop.signal.addEventListener('abort', () => resolve([])));
    },
  };
  const agents = { read: (node: string) => answers[node]?.() } as unknown as Agents;
  const options = { follow: false, previous: false };
  const reader = new LogReader({ context, agents, mirror, options, subjects: [{ kind: 'service', name: 'web' }], signal: stop.signal });
  const reading = reader.run();
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  await turn();
  assert.equal(context.printed.out, '');
  test.mock.timers.tick(10_000);
  await turn();
  await turn();
  assert.match(context.printed.out, /hello/);
  stop.abort();
  await reading;
  mirror.close();
});
