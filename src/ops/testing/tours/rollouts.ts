import assert from 'node:assert/strict';
import { revisionOf } from '#model/apps/revision.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const specOf = (image: string) => ({ ports: { http: 80 }, protocol: 'http', run: { image } }) as const;

export const tour: Tour = async (ops, cluster) => {
  const context = { ...cluster, openAgents: new MemoryAgents().openAgents };
  const service = 'web';
  for (const [at, image] of ['app:1', 'app:2'].entries()) {
    const record: Service = { name: service, ...specOf(image) };
    const revision = revisionOf(record) ?? '';
    await putAs(context, keyOf('demo', 'service', service), record);
    const recorded = { service, revision, number: at + 1, created_at: '2026-12-01T00:00:00Z', spec: specOf(image) };
    await putAs(context, keyOf('demo', 'revision', service, revision), recorded);
  }
  const image = (before: string, after: string) => [{ path: '$.run.image', before, after }];
  assert.deepEqual(
    (await ops.compareRevisions(context, { service })).map((revision) => [
      revision.number,
      revision.from_previous,
      revision.to_return,
    ]),
    [
      [2, image('app:1', 'app:2'), []],
      [1, undefined, image('app:2', 'app:1')],
    ],
  );
  assert.equal((await ops.pauseRollout(context, { service })).changed, true);
  assert.equal((await ops.resumeRollout(context, { service })).changed, true);
  assert.deepEqual((await ops.diffUndo(context, { service })).changes[0]?.differences, image('app:2', 'app:1'));
  assert.equal((await ops.undoRollout(context, { service })).target.number, 1);
  assert.equal((await ops.rolloutHistory(context, { service })).find(({ current }) => current)?.number, 1);
  const { mod_revision: modRevision } = await ops.restartService(context, { service });
  assert.equal((await ops.rolloutStatus(context, { service })).observed, false);

  const waited = await settle(
    context,
    collect(ops.waitServices(context, { targets: [{ service, modRevision }], timeoutMs: 1000 })),
  );
  assert.deepEqual(waited.result, {
    outcome: 'timed_out',
    pending: { about: service },
    unfinished: [service],
    cause: 'no_leader',
  });
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'service', service) }]);
  const gone = await settle(context, collect(ops.waitGone(context, { services: [service], timeoutMs: 1000 })));
  assert.deepEqual(gone.events.at(-1), { type: 'progress', rows: [{ name: service, state: 'done', text: 'gone' }] });
};
