// edit KIND ID: opens a record in an editor and writes it back, unless another writer has changed the same fields.
import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Command } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import type { Edited, EditTarget } from '#ops/records/edit.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { splitKind } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, type GrantFlags, laterFlag, withConsent } from '#cli/output/host-access.ts';
import type { Environment } from '#cli/core/options.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { printText, renderData } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { showWait } from '#cli/output/wait.ts';
import { recordName } from '#cli/output/written.ts';

const addressTimeoutMs = 90_000;

/** Adds `edit`; the editor is that of VISUAL or EDITOR. */
export function addEditCommand(program: Command, env: Environment): void {
  program
    .command('edit <kind> [id]')
    .option('--force', 'edit even records of controllers and agents', false)
    .addOption(allowFlag())
    .addOption(laterFlag())
    .run((context, first, second, { force, ...flags }) => {
      const { kind, ids } = splitKind(first, second === undefined ? [] : [second]);
      return edit(context, { kind, id: ids[0], force }, flags, editorOf(env));
    });
}

/**
 * Opens a record in the user's editor, and writes it if the text has changed. After an error, the edited file stays.
 * Then waits until the nodes enforce any loss of access, and for the cluster's record until its floating address is
 * set.
 */
async function edit(context: Context, target: EditTarget, flags: GrantFlags, editor: string): Promise<number> {
  const { base, document, text: invalidText, ...record } = await context.ops.readForEdit(target);
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-edit-'));
  // The id and the kind come from the controller, so they must not lead out of the directory.
  const file = join(dir, `${(record.id || record.kind).replaceAll('/', '-')}.yaml`);
  const before = invalidText ?? renderData('yaml', document);
  await writeFile(file, before, { mode: 0o600 });
  let result: Edited;
  try {
    await runEditor(editor, file);
    const text = await readFile(file, 'utf8');
    const write = (consent: Consent) => context.ops.writeEdit({ ...target, ...consent, base, source: { file, text } });
    result =
      text === before
        ? { ...record, changed: false }
        : await withConsent(context, { ...flags, isUnreviewed: true }, write);
    if (result.note) context.terminal.err(`${recordName(record)}: ${visible(result.note)}\n`);
    printText(context, result, ({ changed }) => `${recordName(record)} ${changed ? 'updated' : 'unchanged'}\n`);
  } catch (thrown) {
    if ((await readFile(file, 'utf8').catch(() => before)) === before) await rm(dir, { recursive: true });
    else context.terminal.err(`the edited text is kept in ${file}\n`);
    throw thrown;
  }
  await rm(dir, { recursive: true });
  const code = await finishRevocation(context, [result]);
  if (code !== exitCodes.done || record.kind !== 'cluster' || !result.changed) return code;
  const previous = (base as ClusterMeta | undefined)?.floating_address;
  return showWait(
    context,
    context.ops.waitFloatingAddress({ previous, timeoutMs: addressTimeoutMs }),
    addressTimeoutMs,
  );
}

export const editorOf = (env: Environment): string => env['VISUAL'] || env['EDITOR'] || 'vi';

/** Runs the editor on a file. Throws `aborted` if it fails. */
export async function runEditor(editor: string, file: string): Promise<void> {
  // Needs a shell, because $EDITOR may contain arguments; the file name is passed as one argument.
  const child = spawn('/bin/sh', ['-c', `${editor} "$1"`, 'sh', file], { stdio: 'inherit' });
  const code = await new Promise<number | null>((resolve, reject) => {
    child.on('error', reject);
    child.on('exit', resolve);
  });
  if (code !== 0)
    throw new PhotonError(
      'aborted',
      `the editor exited with ${code === null ? 'a signal' : `exit code ${code}`}; nothing was written`,
      {
        where: editor,
      },
    );
}
