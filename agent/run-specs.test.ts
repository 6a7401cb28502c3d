import assert from 'node:assert/strict';
import { test } from 'node:test';
import { specIdOf } from '#model/apps/revision.ts';
import type { Run } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { assignmentOf, type Bed, cluster, withBed } from './testing/testbed.ts';

/** Writes a run spec and the assignments that name it. Returns the key of the run spec. */
async function assignShared(bed: Bed, run: Run, ...ids: string[]): Promise<string> {
  const spec = { node_id: 'node-1', service: 'web', spec_id: specIdOf(run), run };
  const key = keyOf(cluster, 'run-spec', 'node-1', 'web', spec.spec_id);
  await bed.put(key, spec);
  for (const id of ids) {
    const { run: _run, ...stored } = await bed.assign(id, { spec_id: spec.spec_id });
    await bed.put(keyOf(cluster, 'assignment', 'node-1', 'web', id), stored);
  }
  return key;
}

test('instances share a run spec, also in the saved state: they outlive its deletion, and start after a boot without the store', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const key = await assignShared(
      bed,
      { ...assignmentOf('web-0').run, env: { NAME: 'shared-value' } },
      'web-0',
      'web-1',
    );
    const first = bed.run();
    for (const id of ['web-0', 'web-1']) await bed.untilState(id, 'ready');
    assert.equal(bed.host.files.read('/data/node-1/state/desired.json')?.match(/shared-value/g)?.length, 1);
    const spec = (await bed.read<object>(key)) ?? assert.fail();
    await bed.delete(key);
    await bed.clock.advance(120_000);
    assert.deepEqual([bed.units(), bed.host.stops], [['web-0 running', 'web-1 running'], []]);
    await bed.put(key, spec);
    await bed.clock.advance(5000);
    first.life.end();
    bed.host.reboot();
    bed.run().client.setPartition('refused');
    await bed.clock.until(() => bed.units().join() === 'web-0 running,web-1 running', 120_000, 'both to run');
  }));

test('host access in a run spec needs a grant', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await assignShared(bed, { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } }, 'web-0');
    bed.run();
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.reason_code === 'grant_missing',
      60_000,
      'the refusal',
    );
    assert.deepEqual(bed.units(), []);
  }));
