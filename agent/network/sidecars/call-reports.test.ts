import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { SeenCalls } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { withBed } from '#agent/testing/testbed.ts';

test('a new caller is reported within minutes, an unchanged report is not written, and a restart of agent and sidecar loses none', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.assign('web-0');
    const key = keyOf('demo', 'calls', 'node-1');
    const read = async (): Promise<{ revision: number; calls: string[] } | undefined> => {
      const { kv } = await bed.hand.get(key);
      const parsed = kv && parseEntry('demo', kv);
      if (!parsed?.ok) return undefined;
      return {
        revision: kv?.modRevision ?? 0,
        calls: (parsed.entry.record as SeenCalls).calls.map(({ source }) => source),
      };
    };
    const run = bed.run();
    await bed.untilState('web-0', 'ready');
    bed.host.calls.push({ source: 'front', target: 'web', last_seen: bed.clock.now() });
    await bed.clock.advance(150_000);
    const first = await read();
    assert.deepEqual(first?.calls, ['front']);
    await bed.clock.advance(600_000);
    assert.deepEqual(await read(), first);

    run.life.end();
    bed.host.calls.splice(0, 1, { source: 'cron', target: 'web', last_seen: bed.clock.now() });
    bed.run();
    await bed.clock.advance(150_000);
    assert.deepEqual((await read())?.calls, ['cron', 'front']);
  }));
