// Prints the results of writes and deletions, and previews of changes.
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { PlannedChange, Verdict } from '#ops/write/change.ts';
import type { Preview } from '#ops/write/preview.ts';
import { differenceLines } from '#ops/store/differences.ts';
import type { Written } from '#ops/store/written.ts';
import { describeComposeDifference } from '#plan/stacks/compose-differences.ts';
import type { Context } from '#cli/core/context.ts';
import { type Terminal, paint, type Tone, visible } from '#platform/terminal.ts';
import { printRequests } from './host-access.ts';
import { printResult } from './result.ts';

/** Returns a name such as `service/web`, or `cluster`. */
export function recordName({ kind, id }: Pick<Written, 'kind' | 'id'>): string {
  return id === '' ? kind : `${kind}/${id}`;
}

/** Returns the exit code of several writes: a failure takes precedence over a conflict. */
export function exitCodeOf(records: readonly Written[]): number {
  const { error } =
    records.find(({ action }) => action === 'failed') ?? records.find(({ action }) => action === 'conflict') ?? {};
  return error ? new PhotonError(error.code, error.message).exitCode : exitCodes.done;
}

/** Describes what happened to a record in one line. */
export function describeWritten(record: Written): string {
  if (!record.error) return `${recordName(record)} ${record.action}`;
  const { message, next, where } = record.error;
  return `${where === undefined ? '' : `${where}: `}${recordName(record)} ${message}${next === undefined ? '' : `. ${next}`}`;
}

/** Prints one line for each written record to stdout, and notes and errors to stderr. */
export function printWritten(context: Context, records: readonly Written[]): void {
  const { terminal } = context;
  printNotes(terminal, records);
  printResult(context, records, () => printDone(terminal, records));
  printWriteErrors(terminal, records);
}

/** Prints one line for each deleted record to stdout, and notes and errors to stderr. */
export function printDeleted(context: Context, records: readonly Written[]): void {
  printResult(context, records, () => printDone(context.terminal, records));
  printDeleteWarnings(context.terminal, records);
}

/** Prints one line for each record that has its desired state. */
export function printDone(terminal: Terminal, records: readonly Written[]): void {
  for (const record of records) if (!record.error) terminal.out(`${visible(describeWritten(record))}\n`);
}

/** Prints the conflicts and failures of writes to stderr. */
export function printWriteErrors(terminal: Terminal, records: readonly Written[]): void {
  for (const record of records) if (record.action === 'conflict') terminal.err(`${visible(describeWritten(record))}\n`);
  // An unreachable store fails all records with the same error: print it once.
  const failed = records.filter(({ action }) => action === 'failed');
  for (const [message, records] of Map.groupBy(failed, ({ error }) => error?.message ?? '')) {
    const more = records.length > 3 ? ` and ${records.length - 3} more` : '';
    terminal.err(`not written: ${records.slice(0, 3).map(recordName).join(', ')}${more}: ${visible(message)}\n`);
  }
}

/** Prints what remains of deleted records, and why others were not deleted, to stderr. */
export function printDeleteWarnings(terminal: Terminal, records: readonly Written[]): void {
  printNotes(terminal, records);
  for (const record of records) if (record.error) terminal.err(`${visible(describeWritten(record))}\n`);
}

function printNotes(
  terminal: Terminal,
  records: readonly Pick<PlannedChange, 'kind' | 'id' | 'notes' | 'compose'>[],
): void {
  for (const record of records) {
    const subject = record.compose?.service ?? recordName(record);
    for (const note of record.notes ?? []) terminal.err(`${visible(`${subject}: ${note}`)}\n`);
  }
}

const signOf = { create: '+', update: '~', unchanged: '=' } as const;
const toneOf = { create: 'good', update: 'warn', unchanged: 'dim' } as const satisfies Record<Verdict, Tone>;
const shownActions = 200;

/** Prints the changes that are about to be written: their notes, and the changed fields of existing records. */
export function printChanges(terminal: Terminal, changes: readonly PlannedChange[]): void {
  printNotes(terminal, changes);
  if (isOfStack(changes)) return printStackChanges(terminal, changes, false);
  for (const change of changes)
    printChange(terminal, change.action === 'create' ? { ...change, differences: [] } : change);
}

const isOfStack = (changes: readonly PlannedChange[]): boolean => changes.some(({ compose }) => compose);

/**
 * Prints the changes to the services of a compose file and their new databases, without the records that follow from
 * them. `showsNewKeys` also lists the compose keys of new services.
 */
function printStackChanges(terminal: Terminal, changes: readonly PlannedChange[], showsNewKeys: boolean): void {
  for (const { action, compose, summary = [], title } of changes) {
    if (title !== undefined && action !== 'unchanged') printSubject(terminal, action, title, []);
    if (!compose) continue;
    const differences = action === 'create' && !showsNewKeys ? [] : compose.differences;
    printSubject(terminal, action, compose.service, [...summary, ...differences.map(describeComposeDifference)]);
  }
}

function printSubject(terminal: Terminal, action: Verdict, subject: string, lines: readonly string[]): void {
  const heading = paint(`${signOf[action]} ${visible(subject)}`, toneOf[action], terminal.colour);
  // An unchanged record can differ in a field that has its default, and is not written.
  if (action === 'unchanged') return terminal.out(`${heading} unchanged\n`);
  terminal.out(`${heading}\n`);
  for (const line of lines) terminal.out(`    ${visible(line)}\n`);
}

function printChange(terminal: Terminal, change: PlannedChange): void {
  const { action, differences, summary = [], title } = change;
  // Its fields are scripts and hashes, which JSON has.
  const fields = change.is_internal && action === 'create' ? [] : differenceLines(differences);
  printSubject(terminal, action, recordName(change), [title ?? [], summary, fields].flat());
}

/** Prints a preview: the changes field by field, then the controller's next actions; for a stack, only what would block it. */
export function printPreview(context: Context, preview: Preview): void {
  const { terminal } = context;
  const { changes } = preview;
  printNotes(terminal, changes);
  printResult(context, preview, () => {
    if (isOfStack(changes)) printStackChanges(terminal, changes, true);
    else for (const change of changes) printChange(terminal, change);
    printRequests(terminal.out, preview.host_access);
    if (changes.every(({ action }) => action === 'unchanged')) return;
    if (isOfStack(changes)) printObstacles(context, preview);
    else printActions(context, preview);
  });
}

/** Returns the exit code of a dry run. Throws the error with which the real command would be refused. */
export function finishDryRun({ refusal }: Preview): number {
  if (refusal) throw new PhotonError(refusal.code, refusal.message, refusal);
  return exitCodes.done;
}

/** Prints what the controller would do after a change, and what would block it. */
function printActions(context: Context, preview: Preview): void {
  const { terminal } = context;
  terminal.out(
    `\n${preview.actions.length === 0 ? 'The controller would do nothing.' : 'The controller would then:'}\n`,
  );
  for (const action of preview.actions.slice(0, shownActions)) {
    terminal.out(`  ${action.kind.padEnd(18)} ${visible(shortKey(context, action.key))}: ${visible(action.reason)}\n`);
  }
  if (preview.actions.length > shownActions) terminal.out(`  … and ${preview.actions.length - shownActions} more\n`);
  if (preview.rollout) terminal.out('  … and the rollout continues as instances become ready\n');
  for (const name of preview.canaries ?? [])
    terminal.out(`  … and ${visible(name)} waits with its canaries for rollout promote\n`);
  printBlocked(context, preview);
  if (preview.due_anyway > 0) terminal.out(`\nDue even without this change: ${count(preview.due_anyway, 'action')}\n`);
}

/** Prints what the deployment of a stack would wait for, except for the order in which its services start. */
function printObstacles(context: Context, preview: Preview): void {
  for (const name of preview.canaries ?? [])
    context.terminal.out(`${visible(name)} would wait with its canaries for rollout promote\n`);
  const usual = ['waiting_for_dependency', 'image_pulling'];
  printBlocked(context, { blocked: preview.blocked.filter(({ reason }) => !usual.includes(reason)) });
}

function printBlocked(context: Context, { blocked }: Pick<Preview, 'blocked'>): void {
  const { terminal } = context;
  if (blocked.length > 0) terminal.out('\nBlocked:\n');
  for (const { key, message, reason } of blocked)
    terminal.out(`  ${visible(shortKey(context, key))}: ${reason}: ${visible(message)}\n`);
}

function shortKey({ clusterId }: Context, key: string): string {
  const prefix = `photoncloud/clusters/${clusterId}/`;
  return key.startsWith(prefix) ? key.slice(prefix.length) : key;
}
