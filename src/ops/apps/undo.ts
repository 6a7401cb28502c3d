// Rolls one service back to a revision. In a stack that is drift, which lasts until its files are deployed again.
import { type Advice, advise, commandFor, noteFields, warningFields, type WithActions } from '#model/core/advice.ts';
import type { Service } from '#model/core/generated.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import type { OpContext } from '#ops/core/context.ts';
import { withValues } from '#ops/secrets/changed-values.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { type Preview, previewChanges } from '#ops/write/preview.ts';
import type { GrantOptions } from '#ops/write/grants.ts';
import { planChanges } from '#ops/write/write.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { readUndo, type UndoInput, type Undone, writeUndo } from './rollouts.ts';

/**
 * Rolls a service back to a previous revision, and resumes a paused rollout. `notes` says what would undo that. Throws
 * `GrantNeeded`, and as `readUndo`.
 * @role deployer for stacks, changes
 */
export async function undoRollout(
  context: OpContext,
  input: UndoInput,
): Promise<Undone & { notes: string[] } & WithActions> {
  const undo = await readUndo(context, input);
  return { ...(await writeUndo(context, undo, input)), notes: [], ...noteFields(notesOn(undo.stored)) };
}

/**
 * Returns what `undoRollout` would change. `showValues`: with the values of changed environment variables, which is
 * audited. Writes nothing, and throws as `undoRollout`.
 * @role deployer for stacks, secret
 */
export async function diffUndo(
  context: SecretsContext,
  input: UndoInput & { showValues?: boolean },
): Promise<Preview & { warnings: string[] } & WithActions> {
  const { restore, stored } = await readUndo(context, input);
  const changes = await planChanges(context, [manifestOf(context, restore(stored), 'the rollback')], { whole: true });
  const shown = input.showValues ? await withValues(context, stored.stack, changes) : changes;
  const options: GrantOptions = { ...input, hasUntrustedInput: true };
  return { ...(await previewChanges(context, shown, options)), ...warningFields(notesOn(stored)) };
}

/** Returns the note that the next deployment of its stack undoes a service's rollback, if that applies. */
function notesOn(service: Service): (string | Advice)[] {
  const { stack } = service;
  if (stack === undefined || isOfDatabase(service)) return [];
  return [
    advise`the next deployment of the files of ${stack} undoes this. To roll back its files and variables instead: ${commandFor('rollbackStack', { stack })}`,
  ];
}
