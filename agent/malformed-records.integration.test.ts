// Writes invalid content into each record that the agent reads, while it runs and before it starts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { garbage } from '#model/testing/malformed-records.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Bed, cluster, type Run, withBed } from './testing/testbed.ts';

const node = 'node-1';
const records = {
  meta: keyOf(cluster, 'cluster'),
  node: keyOf(cluster, 'node', node),
  liveness: keyOf(cluster, 'liveness', node),
  assignment: keyOf(cluster, 'assignment', node, 'web', 'web-0'),
  instance: keyOf(cluster, 'instance', 'web', 'web-0'),
  ingress: keyOf(cluster, 'ingress', node),
};

async function put(bed: Bed, key: string, value: string): Promise<void> {
  await bed.hand.transact([], [{ type: 'put', key, value }]);
}

async function textOf(bed: Bed, key: string): Promise<string | undefined> {
  return (await bed.hand.get(key)).kv?.value;
}

/** The desired state: two instances and a route. */
async function assignBoth(bed: Bed): Promise<void> {
  await bed.cluster(node);
  await bed.assign('web-0');
  await bed.assign('web-1');
  await bed.table([
    { id: 'r', host: 'a.example', path: '/', service: 'web', upstream_addr: '127.0.0.11:1', created_revision: 1 },
  ]);
}

const routed = (bed: Bed): boolean => JSON.stringify(bed.host.caddy.config() ?? '').includes('a.example');

async function settled(bed: Bed, run: Run): Promise<void> {
  await bed.untilState('web-0', 'ready');
  await bed.untilState('web-1', 'ready');
  await bed.clock.until(async () => (await bed.node()).ingress_revision === 1, 60_000, 'the routes to be applied');
  const sound = async (): Promise<boolean> =>
    (await bed.liveness())?.agent_uid !== undefined && (await bed.node()).conditions === undefined;
  await bed.clock.until(sound, 60_000, 'nothing to be left of it');
  assert.equal(run.ended(), undefined);
}

/** Work that does not depend on the damaged record: an instance starts and stops. */
async function otherWork(bed: Bed, id: string): Promise<void> {
  await bed.assign(id, { service: 'other' });
  await bed.clock.until(async () => (await bed.instance(id, 'other'))?.state === 'ready', 60_000, `${id} to be ready`);
  await bed.desire(id, 'stopped', 'other');
  await bed.clock.until(async () => (await bed.instance(id, 'other'))?.state === 'gone', 60_000, `${id} to be gone`);
  await bed.delete(keyOf(cluster, 'assignment', node, 'other', id), keyOf(cluster, 'instance', 'other', id));
}

/** Waits for the condition that names the key. */
async function reported(bed: Bed, key: string): Promise<void> {
  const named = async (): Promise<boolean> =>
    (await bed.node()).conditions?.map((condition) => condition.key).join() === key;
  await bed.clock.until(named, 10_000, `a condition to name ${key}`);
}

for (const [record, key] of Object.entries(records)) {
  test(`garbage in ${record} while the agent runs freezes what the record describes, and all other work continues`, () =>
    withBed(async (bed) => {
      await assignBoth(bed);
      const run = bed.run();
      await settled(bed, run);
      for (const [kind, text] of Object.entries(garbage)) {
        const whole = (await textOf(bed, key)) ?? '';
        await put(bed, key, text);
        // An invalid Node record affects everything on the node.
        if (record === 'node') await bed.clock.advance(30_000);
        else await otherWork(bed, `other-${kind.length}`);
        assert.equal(run.ended(), undefined, kind);
        assert.deepEqual(bed.units(), ['web-0 running', 'web-1 running'], kind);
        assert.ok(routed(bed), kind);
        if (record === 'assignment' || record === 'ingress') await reported(bed, key);
        if (record !== 'liveness') await put(bed, key, whole);
        await settled(bed, run);
      }
      assert.equal(
        bed.host.gate.counts.get('engine.stop') ?? 0,
        Object.keys(garbage).length * (record === 'node' ? 0 : 1),
      );
    }));

  test(`garbage in ${record} before the agent starts: the agent starts, and all other work continues`, () =>
    withBed(async (bed) => {
      await assignBoth(bed);
      const first = bed.run();
      await settled(bed, first);
      first.life.end();
      for (const [kind, text] of Object.entries(garbage)) {
        const whole = (await textOf(bed, key)) ?? '';
        await put(bed, key, text);
        const run = bed.run();
        if (record === 'node') await bed.clock.advance(30_000);
        else await otherWork(bed, `other-${kind.length}`);
        assert.equal(run.ended(), undefined, kind);
        assert.deepEqual(bed.units(), ['web-0 running', 'web-1 running'], kind);
        assert.ok(routed(bed), kind);
        if (record !== 'liveness') await put(bed, key, whole);
        await settled(bed, run);
        run.life.end();
      }
    }));

  test(`garbage in ${record} before the first start of an agent: it starts, and works fully once the record is repaired`, async () => {
    for (const [kind, text] of Object.entries(garbage)) {
      await withBed(async (bed) => {
        await assignBoth(bed);
        const whole = (await textOf(bed, key)) ?? '';
        await put(bed, key, text);
        const run = bed.run();
        await bed.clock.advance(20_000);
        assert.equal(run.ended(), undefined, kind);
        if (record !== 'meta' && record !== 'node') await bed.untilState('web-1', 'ready');
        if (record !== 'liveness') await put(bed, key, whole);
        await settled(bed, run);
      });
    }
  });
}
