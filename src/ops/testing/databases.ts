// Plays the controller for operations on databases: ends each run, reports each service as ready, and advances the
// changes of servers.
import type { JobRun, ServiceStatus } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { listKind } from '#ops/store/read.ts';
import { collect, putAs, type TestOpContext } from './context.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { createContext } from '#plan/placement/context.ts';
import { emptyMemory } from '#plan/core/cluster/snapshot.ts';
import { advanceDatabaseChanges } from '#plan/databases/advance.ts';
import { commit } from '#store/commit.ts';
import { entryIn, keyIdsOf, recordIn } from '#plan/core/entries.ts';

async function advance(context: TestOpContext): Promise<void> {
  const plan = createContext({ ...(await readSnapshot(context)).snapshot, memory: emptyMemory() });
  advanceDatabaseChanges(plan);
  const groups = plan.actions.map(({ writes }) => ({
    writes: writes.map(({ record, ...write }) => ({ ...write, ...(record && { value: encodeRecord(record) }) })),
  }));
  await commit(context.store, groups);
}

/** Runs the operation to its end. The runs of jobs, and the rollouts of services, that match `failing` fail. */
export async function withController<R>(
  context: TestOpContext,
  operation: AsyncGenerator<unknown, R>,
  failing = /^$/,
): Promise<R> {
  const ending = collect(operation);
  const state = { isOver: false };
  void Promise.allSettled([ending]).then(() => (state.isOver = true));
  for (let turn = 0; turn < 1000 && !state.isOver; turn++) {
    for (const found of await listKind(context, 'service')) {
      const observed = entryIn(found)?.modRevision ?? 0;
      const status: ServiceStatus = {
        observed_mod_revision: observed,
        desired: 1,
        ready: 1,
        updated: 1,
        blocked: [],
        conditions: [],
      };
      const isStopped = found.ok && found.kind === 'service' && found.entry.record.stopped;
      const revision = '0'.repeat(16);
      const rollout = { revision, state: 'failed', since: '2026-12-01T00:00:00Z' };
      const hasFailed =
        found.ok &&
        found.kind === 'service' &&
        found.entry.record.kind !== 'job' &&
        failing.test(found.entry.record.name);
      await putAs(context, keyOf('demo', 'service-status', ...keyIdsOf(found)), {
        ...status,
        ...(isStopped && { ready: 0, updated: 0 }),
        ...(hasFailed && { ready: 0, revision, rollout }),
      });
    }
    for (const found of await listKind(context, 'job-run')) {
      const run = recordIn(found) as JobRun;
      const ended = { ...run, revision: '0'.repeat(16), state: failing.test(run.service) ? 'failed' : 'succeeded' };
      if (run.state === undefined) await putAs(context, keyOf('demo', 'job-run', ...keyIdsOf(found)), ended);
    }
    await advance(context);
    await context.clock.advance(100);
  }
  return (await ending).result;
}

/** Gives a server of PostgreSQL 17 an archive of 1 December 2025, from 08:00 to 09:00. */
export async function putArchive(context: TestOpContext, service: string): Promise<void> {
  const at = '2025-12-01T08:00:00.000Z';
  const target = { name: 'far', storage: { type: 'directory', location: '/far' }, created_at: at };
  await putAs(context, keyOf('demo', 'backup-target', 'far'), target);
  const bases = [
    {
      id: '4bba301e',
      target: 'far',
      image: 'postgres:17',
      at,
      wal: [{ id: '14fc713d', until: '2025-12-01T09:00:00.000Z' }],
    },
  ];
  await putAs(context, keyOf('demo', 'archive', service, '0'), {
    service,
    slot: '0',
    repository: `demo/_/${service}/0-wal`,
    bases,
  });
}
