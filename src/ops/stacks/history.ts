// Lists, compares and exports the deployments of a stack. Reading their files needs a controller, is audited, and
// throws as `readContent`.
import type { ComposeBundle } from '#compose/bundle.ts';
import type { FileChange } from '#compose/compare.ts';
import type { ExportedProject } from '#compose/export.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Deployment } from '#model/core/generated.ts';
import { describeStatus, durationOf, stateName } from '#model/stacks/deployments.ts';
import { describeOrigin } from '#model/stacks/origin.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { parse } from '#ops/write/parsers.ts';
import { rollbackBackupsOf } from '#plan/backups/rollback-backups.ts';
import { originOfFiles, targetWithData } from '#plan/stacks/deployments.ts';
import { readContent, readStackState, readVariables, recordOrEmpty } from './record.ts';

/** A deployment in the history of its stack. */
export interface ListedOutcome
  extends Pick<Deployment, 'changed' | 'created_at' | 'created_by' | 'number' | 'origin' | 'version'> {
  /** Where it came from. */
  description: string;
  /** Such as `verifying`, `succeeded`, `unverified`, `failed` or `rolled back`. */
  state: string;
  /** The state in a sentence, with the cause of a failure. */
  summary: string;
  /** Of the stack's backup that has preceded it. */
  backup_id?: string;
  /** What its rehearsal has verified. */
  rehearsed?: string;
  /** Includes its build. Absent until it has ended. */
  duration_s?: number;
  /** The stack has its files and its variables. */
  is_current: boolean;
  has_built_images: boolean;
}

/** Returns the kept deployments, newest first. Needs no controller. Throws `not_found`. @role viewer for stacks */
export async function stackHistory(context: OpContext, { stack }: { stack: string }): Promise<ListedOutcome[]> {
  const { history, lineage } = await readStackState(context, stack);
  if (history.length > 0)
    return history.map((deployment) => {
      const { changed, created_at, created_by, number, origin, status, version } = deployment;
      const durationMs = durationOf(status);
      return {
        number,
        created_at,
        created_by,
        origin,
        ...(changed && { changed }),
        ...(version !== undefined && { version }),
        description: describeOrigin(origin),
        state: stateName(status),
        summary: describeStatus(status),
        ...(status?.backup_id !== undefined && { backup_id: status.backup_id }),
        ...(status?.rehearsed !== undefined && { rehearsed: status.rehearsed }),
        ...(durationMs !== undefined && { duration_s: Math.floor(durationMs / 1000) }),
        is_current: deployment === lineage[0],
        has_built_images: deployment.built_images !== undefined,
      };
    });
  throw new PhotonError('not_found', `no stack ${stack} was deployed in cluster ${context.clusterId}`, {
    next: advise`To list all stacks: ${commandFor('listStacks')}`,
  });
}

/** A backup that `restoreStack` can restore together with its deployment, to undo an update. */
export interface RollbackBackup {
  /** The number of the deployment that ran. */
  deployment: number;
  backup_id: string;
  /** The time of its oldest part. A rollback sets aside the writes since. */
  at: string;
  /** It undoes the last change. */
  is_default: boolean;
}

/** Lists the backups that were taken before the updates of a stack, newest first. @role viewer for stacks */
export async function listRollbackBackups(context: OpContext, { stack }: { stack: string }): Promise<RollbackBackup[]> {
  const { history } = await readStackState(context, stack);
  const { tables } = (await readSnapshot(context)).snapshot;
  const target = targetWithData(history);
  return [...rollbackBackupsOf(tables, stack)].map(([deployment, { at, record }]) => ({
    deployment,
    backup_id: record.backup_id,
    at,
    is_default: deployment === target,
  }));
}

/** The input of `compareDeployments`. */
export interface CompareInput {
  stack: string;
  /** Default: the deployment that `to` has replaced; with a bundle, the current one. */
  from?: number | undefined;
  /** Default: the current deployment. */
  to?: number | undefined;
  /** Files that are not deployed yet, instead of `to`. */
  bundle?: ComposeBundle | undefined;
}

/**
 * The differences between two deployments. Without `from`, `to` is the first one; without `to`, the other side is the
 * given bundle.
 */
export interface Compared {
  from?: number;
  to?: number;
  /** The commits of these deployments, with their subjects. */
  commits?: string[];
  changes: FileChange[];
}

/**
 * Compares the files, variables, domains and databases of two deployments. It names changed variables and secrets
 * without their values, but shows the compose files, which may have passwords.
 * @role deployer for stacks, secret
 */
export async function compareDeployments(
  context: SecretsContext,
  { bundle, stack, ...input }: CompareInput,
): Promise<Compared> {
  const { history, record } = await readStackState(context, stack);
  if (bundle) (await import('#compose/bundle.ts')).checkBundle(bundle);
  // The newer side is the given bundle, or else a kept deployment. The first deployment has no older side.
  const newer = bundle
    ? { content: { bundle, variables: await readVariables(context, record), overrides: record.overrides } }
    : await readContent(context, record, input.to);
  const to = 'deployment' in newer ? newer.deployment.number : undefined;
  const from = input.from ?? ('deployment' in newer ? newer.deployment.previous?.deployment : undefined);
  const older = to !== undefined && from === undefined ? undefined : await readContent(context, record, from);
  const changes = await parse(context, 'comparison', stack, older?.content, newer.content);
  const commits = [older?.deployment, 'deployment' in newer ? newer.deployment : undefined].flatMap((deployment) => {
    const origin = deployment && originOfFiles(history, deployment);
    return origin?.type === 'commit' ? `deployment ${deployment?.number} has ${describeOrigin(origin)}` : [];
  });
  const sides = { ...(older && { from: older.deployment.number }), ...(to !== undefined && { to }) };
  return { ...sides, ...(commits.length > 0 && { commits }), changes };
}

/**
 * Returns a deployment, by default the current one, as a project of Docker Compose, with all its passwords.
 * @role deployer for stacks, secret
 */
export async function exportStack(
  context: SecretsContext,
  { number, stack }: { stack: string; number?: number | undefined },
): Promise<ExportedProject & { number: number }> {
  const record = await recordOrEmpty(context, stack);
  const { content, deployment } = await readContent(context, record, number);
  const project = await parse(context, 'export', stack, content);
  for (const name of Object.keys(record.overrides ?? {}))
    project.warnings.push(`The export lacks the domains and databases that ${name} was given in the cluster`);
  if (record.backup_overrides) project.warnings.push('The export lacks what backup schedule has set in the cluster');
  return { number: deployment.number, ...project };
}
