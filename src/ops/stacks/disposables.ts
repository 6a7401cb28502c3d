// Creates the preview of a pull request, and deletes previews and rehearsals, for the controller.
// Guarantees: deletes only a stack that was created as disposable. A preview gets secrets only from `data_from`.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { GitSource, Stack } from '#model/core/generated.ts';
import { sameJson, withoutUndefined } from '#model/core/json.ts';
import { isPasswordName } from '#model/secrets/passwords.ts';
import type { PullRequest } from '#model/stacks/git.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { newPassword } from '#ops/databases/provide.ts';
import { renamedSettings } from '#plan/stacks/clones.ts';
import { previewName, previewSettingsOf, previewSourceOf } from '#plan/stacks/previews.ts';
import { type CloneInput, createClone, refuseName, requestCloneBackup } from './clone.ts';
import { deleteClone } from './delete.ts';
import { changeStackRecord, readStackRecord, recordOrEmpty } from './record.ts';
import { storeVariables } from './redeploy.ts';

type DisposableContext = AgentsContext & SecretsContext;

/**
 * Deletes a disposable clone with its data. Does nothing if another stack has its name by now. Throws as `deleteClone`,
 * and if a part of it remains.
 */
export async function deleteDisposable(context: DisposableContext, { clone, stack }: Stack): Promise<void> {
  const stored = (await readStackRecord(context, stack))?.clone;
  if (!stored?.is_disposable || stored.of !== clone?.of || stored.created_for !== clone.created_for) return;

  await follow(deleteClone(context, { stack }), () => undefined);
  if (sameJson((await readStackRecord(context, stack))?.clone, stored))
    throw new PhotonError('invalid_argument', 'some of its records or data remain', {
      next: advise`To see which: ${commandFor('deleteStack', { stack })}`,
    });
}

/**
 * Creates the clone that follows the branch of a pull request, in place of one whose creation was interrupted. Throws
 * as `createClone`.
 */
export async function createPreview(
  context: DisposableContext,
  { git, pull, record: parent }: { record: Stack; git: GitSource; pull: PullRequest },
): Promise<void> {
  const name = previewName(parent.stack, pull.number);
  const source = { git: previewSourceOf(git, pull, context.random.hex(8)) };
  const earlier = await readStackRecord(context, name);
  if (earlier?.clone?.of === parent.stack) {
    if (earlier.clone.is_disposable && earlier.source?.git?.ref === source.git.ref) return;
    await deleteDisposable(context, earlier);
  }

  // Otherwise each retry would request another backup.
  await refuseName(context, name);
  const dataFrom = git.previews?.data_from;
  const clone = withoutUndefined<CloneInput['clone']>({
    of: parent.stack,
    backup: dataFrom === undefined ? undefined : await requestCloneBackup(context, dataFrom),
    is_disposable: true,
    pull_request: pull.number,
    created_for: previewSettingsOf(git),
  });
  await follow(createClone(context, { name, clone, secretsFrom: dataFrom }), () => undefined);
  if (dataFrom === undefined) await storeNewPasswords(context, parent, name);

  // The source comes last: its commits are deployed at once.
  await changeStackRecord(context, name, (current) => (current.clone ? { ...current, source } : current));
}

/** Gives a preview a random value for each password among the variables of its parent: its database needs one. */
async function storeNewPasswords(context: DisposableContext, parent: Stack, name: string): Promise<void> {
  const names = [...(parent.variables?.names ?? []), ...(parent.inherits ?? [])].filter(isPasswordName);
  if (names.length === 0) return;

  const passwords = Object.fromEntries(names.map((variable) => [variable, newPassword(context)]));
  const { variables } = renamedSettings({ from: parent.stack, to: name }, { overrides: {}, variables: passwords });
  await storeVariables(context, await recordOrEmpty(context, name), variables);
}
