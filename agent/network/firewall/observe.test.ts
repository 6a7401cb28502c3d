import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withBed } from '#agent/testing/testbed.ts';

test('a firewall that answers slowly delays no start, and lost rules are still restored', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    bed.host.gate.plan('filter.view', { kind: 'slow', delayMs: 20_000 }, 100);
    await bed.clock.advance(15_000);
    const since = bed.clock.monotonic();
    await bed.assign('web-1');
    await bed.untilState('web-1', 'ready');
    assert.ok(bed.clock.monotonic() - since < 5_000, `${bed.clock.monotonic() - since} ms`);
    const rules = [...bed.host.firewall.tables];
    bed.host.firewall.flush();
    await bed.clock.advance(60_000);
    assert.deepEqual([...bed.host.firewall.tables], rules);
  }));

test('if the agent writes its rules during a look, it neither repeats the look nor takes the previous rules from it', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const { firewall } = bed.host;
    const port = firewall.port.bind(firewall);
    const calls: string[] = [];
    const answer = Promise.withResolvers<void>();
    let isSlow = false;
    firewall.port = (life, table) => {
      const filter = port(life, table);
      return {
        ...filter,
        view: async (range) => {
          calls.push('view');
          const found = await filter.view(range);
          if (isSlow) await answer.promise;
          return found;
        },
        write: (rules, range) => {
          calls.push('write');
          return filter.write(rules, range);
        },
      };
    };
    bed.run();
    await bed.clock.advance(10_000);
    isSlow = true;
    calls.length = 0;
    await bed.clock.until(async () => calls.includes('view'), 120_000, 'a look');
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    assert.ok(calls.includes('write'));
    await bed.clock.advance(11_000);

    calls.length = 0;
    answer.resolve();
    await bed.clock.advance(1000);
    assert.deepEqual(calls, []);
  }));
