// rollout undo: rolls back a service to one of its revisions, or a stack to one of its deployments.
import { type Command, Option } from '@commander-js/extra-typings';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isOfDeployment } from '#model/secrets/secrets.ts';
import type { Undone } from '#ops/apps/rollouts.ts';
import { collect, deploymentFlags, noBackupFlag, trustFlag, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, withConsent } from '#cli/output/host-access.ts';
import { differenceLines } from '#ops/store/differences.ts';
import { restoreWhole } from '#cli/backups/stack.ts';
import { progressContext } from '#cli/output/result.ts';
import { programOf } from '#cli/output/columns.ts';
import { visible } from '#platform/terminal.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { finishChanges } from '#cli/apps/finish-changes.ts';
import { needsStack } from '#cli/core/service-or-stack.ts';
import { deploy } from '#cli/stacks/deployment.ts';
import { deployFlags } from '#cli/stacks/redeploy.ts';

/** Adds the options of `rollout undo`. */
export function undoOptions(command: Command<[string]>) {
  return deploymentFlags(command)
    .option('--to <number>', 'roll back to this entry of rollout history instead; for a service, also its revision')
    .option(
      '--restore-env <name>',
      'for a stack: also give this environment variable the value that it had then; may be given more than once',
      collect,
    )
    .addOption(
      new Option(
        '--restore-all-env',
        'for a stack: also restore all environment variables that have changed since',
      ).conflicts('restoreEnv'),
    )
    .option('--prune', 'for a stack: delete its services that are not in the compose files', false)
    .addOption(
      new Option('--with-data', 'for a stack: also restore the backup from before the update').conflicts([
        'restoreEnv',
        'restoreAllEnv',
        'prune',
        'detach',
        'wait',
      ]),
    )
    .addOption(yesFlag('with --with-data: do not ask for confirmation'))
    .addOption(trustFlag())
    .addOption(noBackupFlag())
    .addOption(allowFlag());
}

type UndoFlags = ReturnType<ReturnType<typeof undoOptions>['opts']>;

/** Deploys the files and images of a previous deployment, and returns the exit code. */
export function undoDeployment(context: Context, stack: string, flags: UndoFlags): Promise<number> {
  const { prune, restoreAllEnv, restoreEnv } = flags;
  if (flags.to !== undefined && !/^[1-9][0-9]{0,8}$/.test(flags.to))
    throw new PhotonError('invalid_argument', '--to is not the number of a deployment', {
      expected: 'a whole number from 1',
    });

  const to = flags.to === undefined ? undefined : Number(flags.to);
  if (flags.withData) return undoWithData(context, stack, to, flags);
  if (flags.trust) throw new PhotonError('invalid_argument', '--trust needs --with-data');

  const run = (consent: Consent) =>
    context.ops.rollbackStack({ stack, to, prune, restoreEnv, restoreAllEnv, noBackup: !flags.backup, ...consent });
  return deploy(context, stack, run, deployFlags(flags));
}

/** Restores the backup from before an update together with its deployment, and returns the exit code. */
async function undoWithData(
  context: Context,
  stack: string,
  to: number | undefined,
  flags: UndoFlags,
): Promise<number> {
  const backups = await context.ops.listRollbackBackups({ stack });
  const backup = backups.find(({ deployment, is_default: isDefault }) =>
    to === undefined ? isDefault : deployment === to,
  );
  if (!backup) {
    const update = to === undefined ? 'its last change' : `the update of deployment ${to}`;
    const others = backups.map(({ at, deployment }) => `--to ${deployment} has the data of ${at}. `).join('');
    throw new PhotonError('not_found', `the stack ${stack} has no backup from before ${update}; nothing was written`, {
      next: advise`${others}To restore any other backup with its deployment, see: ${commandFor('listBackups', { slots: stack })}`,
    });
  }

  const { at, backup_id: id, deployment } = backup;
  progressContext(context).terminal.out(
    `stack/${stack} rolls back to deployment ${deployment} with its data. That sets aside all writes since ${at}\n`,
  );
  return restoreWhole(context, { stack, backup: id, withDeployment: true, trust: flags.trust }, flags.yes, flags);
}

/** Requests a previous revision of a service, and returns the exit code. It waits only with `--wait`. */
export async function undoRevision(context: Context, service: string, flags: UndoFlags): Promise<number> {
  const { allowHostAccess, prune, restoreAllEnv, restoreEnv, to, wait } = flags;
  if (flags.withData) throw needsStack('--with-data', service);
  if (flags.trust) throw needsStack('--trust', service);
  if (prune) throw needsStack('--prune', service);
  if (restoreEnv || restoreAllEnv) throw needsStack('restoring environment variables', service);

  const result = await withConsent(context, { allowHostAccess, isUnreviewed: true }, (consent) =>
    context.ops.undoRollout({ service, toRevision: to, ...consent }),
  );
  return finishChanges(context, result, describeUndone, wait);
}

/**
 * Describes the rollback of a service, as the text that follows its name: the target revision, and on further lines the
 * differences, the versions of secrets, notes, and any change of its grant.
 */
function describeUndone({
  changed,
  differences,
  grant,
  id,
  notes,
  resumed,
  secrets,
  target,
}: Undone & { notes: string[] }): string {
  const revisionText = `revision ${target.number ?? ''} (${target.revision}), ${programOf(target.spec.run)}`;
  const noteLines = notes.map((note) => `    ${visible(note)}`);
  if (!changed) return [`is at ${revisionText} already`, ...noteLines].join('\n');
  const failureNote = target.failed ? '; its last rollout failed, and is tried again' : '';
  return [
    `rolls back to ${revisionText}${failureNote}${resumed ? '; the paused rollout continues' : ''}`,
    ...differenceLines(differences).map((line) => `    ${visible(line)}`),
    // The differences name the environment variables of a stack's service.
    ...secrets
      .filter(({ name }) => !isOfDeployment(name))
      .map(
        (secret) =>
          `    uses version ${secret.version} of the secret ${secret.name}${secret.is_current ? '' : ', not the current one'}`,
      ),
    ...noteLines,
    ...(grant ? [`grant/${id} ${grant}`] : []),
  ].join('\n');
}
