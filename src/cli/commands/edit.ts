// edit KIND ID: opens a record in an editor and writes it back, unless another writer has changed the same fields.
import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeRecord, parseEntry } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import { keyOf } from '#model/keys.ts';
import { type AnyRecord, type Kind, kinds } from '#model/kinds.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { updateRecord } from '#store/update.ts';
import { commitChange } from '#ops/audit/commit.ts';
import type { Context } from '#cli/context.ts';
import { testWrite } from '#ops/records/write-access.ts';
import { describeDifference, type Difference, differences } from '#ops/records/differences.ts';
import { sameJson } from '#model/json.ts';
import { completed } from '#cli/apply/field-ownership.ts';
import { isOperatorKind, kindOf, nameOf, parseWholeIds, writerOf } from '#ops/records/kinds.ts';
import { parseManifests } from '#cli/apply/manifest.ts';
import { documentOf, entryOf, listKind, notFound, readOne } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';

export interface EditOptions {
  force: boolean;
  /** A command line, as in $EDITOR. */
  editor: string;
}

/** Opens the record in the editor. Writes only the edited fields, and keeps concurrent changes to all others. */
export async function edit(context: Context, kindName: string, id: string | undefined, options: EditOptions): Promise<number> {
  const kind = kindOf(kindName);
  if (!isOperatorKind(kind) && !options.force) {
    throw new PhotonError('unsupported', `${kinds[kind].title} is written by ${writerOf(kind)}`, {
      where: kind,
      next: 'To edit it anyway, use --force',
    });
  }
  const ids = id === undefined && kind === 'cluster' ? [] : parseWholeIds(kind, id ?? '');
  const found = await readOne(context, kind, ids);
  if (!found) throw notFound(context, kind, ids, await listKind(context, kind));
  await testWrite(context.store, [keyOf(context.clusterId, kind, ...ids)]);
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-edit-'));
  const file = join(dir, `${ids.join('-') || kind}.yaml`);
  const entry = entryOf(found);
  const { mod_revision: _revision, ...document } = entry ? documentOf(kind, entry) : {};
  const before = entry ? renderData('yaml', document) : await brokenText(context, kind, ids);
  await writeFile(file, before, { mode: 0o600 });
  try {
    await runEditor(options.editor, file);
  } catch (thrown) {
    if ((await readFile(file, 'utf8').catch(() => before)) === before) await rm(dir, { recursive: true });
    else context.terminal.err(`the edited text is kept in ${file}\n`);
    throw thrown;
  }
  const text = await readFile(file, 'utf8');
  if (text === before) {
    await rm(dir, { recursive: true });
    context.terminal.out(`${nameOf(kind, ids)} unchanged\n`);
    return exitCodes.done;
  }
  try {
    const [manifest] = parseManifests([{ file, text }], { clusterId: context.clusterId, expected: { kind, ids }, anyKind: true });
    if (!manifest) throw new PhotonError('invalid_record', 'contains no document', { where: file });
    await writeEdit(context, kind, ids, entry?.record, manifest.record);
  } catch (thrown) {
    context.terminal.err(`the edited text is kept in ${file}\n`);
    throw thrown;
  }
  await rm(dir, { recursive: true });
  return exitCodes.done;
}

/** The text of an invalid record, as YAML if it is at least valid JSON. */
async function brokenText({ clusterId, store }: Context, kind: Kind, ids: readonly string[]): Promise<string> {
  const { value = '' } = (await store.get(keyOf(clusterId, kind, ...ids))).kv ?? {};
  try {
    return renderData('yaml', JSON.parse(value) as object);
  } catch {
    return value;
  }
}

async function runEditor(editor: string, file: string): Promise<void> {
  // Needs a shell, because $EDITOR may contain arguments; the file name is passed as one argument.
  const child = spawn('/bin/sh', ['-c', `${editor} "$1"`, 'sh', file], { stdio: 'inherit' });
  const code = await new Promise<number | null>((resolve, reject) => {
    child.on('error', reject);
    child.on('exit', resolve);
  });
  if (code !== 0)
    throw new PhotonError('aborted', `the editor ended with ${code === null ? 'a signal' : `exit code ${code}`}; nothing was written`, {
      where: editor,
    });
}

async function writeEdit(
  context: Context,
  kind: Kind,
  ids: readonly string[],
  base: AnyRecord | undefined,
  edited: AnyRecord,
): Promise<void> {
  const name = nameOf(kind, ids);
  const whole = (record: AnyRecord): AnyRecord => completed(kind, record as unknown as Fields, context.clock.now()) as unknown as AnyRecord;
  const result = await updateRecord(
    context.store,
    keyOf(context.clusterId, kind, ...ids),
    (kv) => {
      if (!kv) throw new PhotonError('conflict', `${name} was deleted meanwhile`);
      const parsed = parseEntry(context.clusterId, kv);
      const current = parsed?.ok ? parsed.entry.record : undefined;
      const merged = whole(base && current ? mergeEdit(name, base, edited, current) : edited);
      if (current && sameJson(current, merged)) return { keep: true };
      const checked = validateRecord(kind, merged, { unknownFields: 'keep' });
      if (!checked.ok)
        throw new PhotonError(
          'invalid_record',
          `the record was changed meanwhile, and together with your edit ${checked.problems[0]?.path} ${checked.problems[0]?.message}`,
          { where: name, next: 'Edit it again' },
        );
      return { put: encodeRecord(merged), ...(kv.lease !== '0' && { lease: kv.lease }) };
    },
    { write: (write, text) => commitChange(context, write, text) },
  );
  context.terminal.out(`${name} ${result.changed ? 'updated' : 'unchanged'}\n`);
}

type Fields = Record<string, unknown>;

/** Applies the edited fields to the current record. Throws `conflict` if both versions changed a field to different values. */
export function mergeEdit(name: string, base: AnyRecord, edited: AnyRecord, current: AnyRecord): AnyRecord {
  const [was, mine, theirs] = [base, edited, current] as unknown as [Fields, Fields, Fields];
  const merged: Fields = { ...theirs };
  const conflicts: Difference[] = [];
  for (const field of new Set([...Object.keys(was), ...Object.keys(mine)])) {
    if (sameJson(was[field], mine[field])) continue;
    if (!sameJson(was[field], theirs[field]) && !sameJson(mine[field], theirs[field]))
      conflicts.push(...differences(was[field], theirs[field], `$.${field}`));
    if (Object.hasOwn(mine, field)) merged[field] = mine[field];
    else delete merged[field];
  }
  if (conflicts.length > 0) {
    throw new PhotonError('conflict', `${name} was changed meanwhile in the same fields: ${conflicts.map(describeDifference).join('; ')}`, {
      next: 'Edit it again',
    });
  }
  return merged as unknown as AnyRecord;
}
