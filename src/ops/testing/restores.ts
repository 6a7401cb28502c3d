// The service `notes` after an update, and the controller's part in its restore.
import assert from 'node:assert/strict';
import { revisionOf } from '#model/apps/revision.ts';
import type { Move, Run } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { putAlive } from './agents.ts';
import { putAs, type TestOpContext } from './context.ts';

const service = 'notes';
const at = '2026-12-01T00:00:00Z';

/** Writes the service with revision 2, and its data on the node `home`. `previous`: more of revision 1. */
export async function putUpdatedService(context: TestOpContext, previous: Run = {}): Promise<void> {
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: at });
  await putAs(context, keyOf('demo', 'node', 'home'), { node_id: 'home', ip: '10.0.1.1' });
  await putAlive(context, 'home');
  const storage = { type: 'directory', location: '/far' };
  await putAs(context, keyOf('demo', 'backup-target', 'far'), { name: 'far', storage, created_at: at });
  await putAs(context, keyOf('demo', 'volume', service, '0'), {
    service,
    slot: '0',
    node_id: 'home',
    sources: [service],
    created_at: at,
  });
  for (const number of [1, 2]) {
    const run = {
      image: `notes:${number}`,
      volumes: [{ source: service, target: '/data' }],
      ...(number === 1 && previous),
    };
    const spec = { ports: {}, protocol: 'tcp', run } as const;
    const revision = revisionOf(spec) ?? '';
    await putAs(context, keyOf('demo', 'service', service), { name: service, ...spec });
    await putAs(context, keyOf('demo', 'revision', service, revision), {
      service,
      revision,
      number,
      created_at: at,
      spec,
    });
  }
}

/** Waits for the restore, and writes its phase. */
export async function restoreReaches(context: TestOpContext, phase: Move['phase'], problem?: string): Promise<void> {
  const read = async () =>
    (await context.store.list(prefixOf('demo', 'move'))).kvs.find(({ key }) => key.includes(`/${service}/`));
  await context.clock.until(async () => (await read()) !== undefined, 60_000, 'the restore');
  const { key, value } = (await read()) ?? assert.fail();
  await putAs(context, key, { ...(JSON.parse(value) as Move), phase, problem });
}
