// Changes one record for commands such as `rollout pause` and `node drain`.
// Guarantees: writes only if the record has not changed since the read, keeps all other fields, and never writes an invalid record.
import { type Entry, encodeRecord, parseEntry } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import { keyOf } from '#model/keys.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/kinds.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { updateRecord } from '#store/update.ts';
import type { Context } from '#cli/context.ts';
import { commitChange } from '#cli/commands/audit/chain.ts';
import { sameJson } from '#model/json.ts';
import { nameOf } from '#cli/kind.ts';
import { entryOf, type Found, listKind, notFound, readOne, renderData } from '#cli/output/records.ts';

/** Reads a record. If the record is missing or invalid, throws an error that names the next step. */
export async function readValid<K extends Kind>(context: Context, kind: K, ids: readonly string[]): Promise<Entry<RecordByKind[K]>> {
  const found = await readOne(context, kind, ids);
  if (!found) throw notFound(context, kind, ids, await listKind(context, kind));
  return validOf(found, kind, ids);
}

function validOf<K extends Kind>(found: Found, kind: K, ids: readonly string[]): Entry<RecordByKind[K]> {
  const entry = entryOf(found);
  if (entry) return entry as Entry<RecordByKind[K]>;
  const [problem] = found.ok ? [] : found.invalid.problems;
  throw new PhotonError('invalid_record', `is invalid: ${problem?.path ?? '$'} ${problem?.message ?? ''}`, {
    where: nameOf(kind, ids),
    next: `Fix it first: photoncloud-ctl edit ${kind} ${ids.join('/')}`,
  });
}

/** Changes a record and returns the mod_revision that has the requested state. May call `change` several times. */
export async function changeRecord<K extends Kind>(
  context: Context,
  kind: K,
  ids: readonly string[],
  change: (record: RecordByKind[K]) => RecordByKind[K],
): Promise<{ changed: boolean; modRevision: number }> {
  const name = nameOf(kind, ids);
  const all = await listKind(context, kind);
  const key = keyOf(context.clusterId, kind, ...ids);
  const { before, changed, revision } = await updateRecord(
    context.store,
    key,
    (kv) => {
      const parsed = kv && parseEntry(context.clusterId, kv);
      if (!kv || !parsed) throw notFound(context, kind, ids, all);
      const current = validOf(parsed, kind, ids).record;
      const next: AnyRecord = change(current);
      if (sameJson(current, next)) return { keep: true };
      const checked = validateRecord(kind, next, { unknownFields: 'keep' });
      if (!checked.ok) {
        const problems = checked.problems.map(({ path, message }) => `${path} ${message}`).join('; ');
        throw new PhotonError('invalid_record', `this change would make the record invalid: ${problems}`, { where: name });
      }
      return { put: encodeRecord(next), ...(kv.lease !== '0' && { lease: kv.lease }) };
    },
    { write: (write, text) => commitChange(context, write, text) },
  );
  return { changed, modRevision: changed ? revision : (before?.modRevision ?? revision) };
}

/** Prints the result of a change: one line, or JSON or YAML. */
export function printChange(
  { output, terminal }: Context,
  kind: Kind,
  ids: readonly string[],
  outcome: { changed: boolean; modRevision: number; action: string; already: string },
): void {
  const action = outcome.changed ? outcome.action : 'unchanged';
  if (output === 'json' || output === 'yaml') {
    terminal.out(renderData(output, { kind, id: ids.join('/'), action, mod_revision: outcome.modRevision }));
  } else terminal.out(`${nameOf(kind, ids)} ${outcome.changed ? outcome.action : outcome.already}\n`);
}

/** Prints for people in any case: to stderr if stdout is JSON or YAML. */
export function humanContext(context: Context): Context {
  const progress = progressContext(context);
  return progress === context ? context : { ...progress, output: 'table' };
}

/** Sends progress to stderr if stdout is JSON or YAML. */
export function progressContext(context: Context): Context {
  const { output, terminal } = context;
  if (output !== 'json' && output !== 'yaml') return context;
  return { ...context, terminal: { ...terminal, out: terminal.err, interactive: false, colour: false } };
}
