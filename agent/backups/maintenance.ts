// The maintenance of a repository by a node: all work in its directory, and the list of inherited backups anywhere.
import { withHostPath } from '#agent/grants/host-paths.ts';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';
import { openThroughController } from '#api/repository-client.ts';
import type { Maintenance } from '#model/backups/backups.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { IndexStale } from '#platform/system/expired-backups.ts';
import { maintain } from '#platform/system/maintenance.ts';
import { Restic, ResticDamaged } from '#platform/system/restic.ts';
import { type BackupContext, isFinished, maxListed, toSaved } from './session.ts';

type Work = (context: BackupContext, run: OrderRun) => Promise<Progress>;

/** Does the maintenance work of an order on a repository, and returns its result. */
export async function maintainRepository(
  context: BackupContext,
  run: OrderRun,
  maintenance: Maintenance,
): Promise<Progress> {
  const { order, signal } = run;
  const { order_id: id, repository } = order;
  if (!repository) throw new PhotonError('invalid_record', 'an order for maintenance needs a repository');
  const server = isRemote(repository) ? context.reachRepository(id, signal) : undefined;
  const restic = new Restic(repository, (await context.askKeys(id)).keys, { signal, clock: context.clock, server });

  const asked = { kind: 'write', path: repository.storage.location, field: `the target ${repository.target}` } as const;
  try {
    if (server) await openThroughController(server);
    else await withHostPath(asked, context.config.policy.host_access, () => restic.open('read'));
  } catch (thrown) {
    if (asPhotonError(thrown).code !== 'not_found') throw thrown;
    return { damaged: [] };
  }
  if (maintenance.work !== 'list') {
    const { damaged, deleted = [] } = await maintain(restic, maintenance).catch((thrown: unknown) => {
      if (thrown instanceof IndexStale) run.report({ is_index_stale: true });
      throw thrown;
    });
    return { damaged, deleted };
  }

  const restoredMs = parseTimestamp(maintenance.restored_at ?? '') ?? 0;
  const inherited = (await restic.snapshots()).filter(
    (snapshot) => isFinished(snapshot) && snapshot.atMs > 0 && snapshot.atMs <= restoredMs,
  );
  return { damaged: [], snapshots: inherited.slice(0, maxListed).map(toSaved) };
}

/**
 * Wraps `work` so that damage to the repository is reported once, at the end: a result has `is_damaged` if any progress
 * report had it, and a failure is reported with it only if damage is the cause.
 */
export function reportingDamage(work: Work): Work {
  return async (context, run) => {
    let last: Progress = {};
    let isDamaged = false;
    const report = ({ is_damaged: reportsDamage, ...progress }: Progress): void => {
      if (reportsDamage) isDamaged = true;
      else run.report((last = progress));
    };
    try {
      const result = await work(context, { ...run, report });
      return isDamaged ? { ...result, is_damaged: true } : result;
    } catch (thrown) {
      if (thrown instanceof ResticDamaged) run.report({ ...last, is_damaged: true });
      throw thrown;
    }
  };
}
