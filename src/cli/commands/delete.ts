// delete KIND ID… [--force] [--wait[=TIMEOUT]]: deletes records, unless the cluster still needs them.
import { encodeRecord } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { Volume } from '#model/generated.ts';
import { idFields } from '#model/keys.ts';
import { type Kind, kinds } from '#model/kinds.ts';
import { commitChange } from '#ops/audit/commit.ts';
import { dataOf } from '#cli/apply/warnings.ts';
import type { Context } from '#cli/context.ts';
import { isOperatorKind, kindOf, nameOf, parseWholeIds, spelledIds, writerOf } from '#ops/records/kinds.ts';
import { entryOf, type Found, idsOfFound, kindOfFound, listKind, notFound, readOne } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { visible } from '#cli/output/table.ts';
import { refuseNodeInUse } from '#ops/records/node-in-use.ts';
import { waitGone } from '#cli/apply/wait.ts';

export interface DeleteOptions {
  force: boolean;
  waitMs?: number;
}

export interface Doomed {
  kind: Kind;
  ids: string[];
  key: string;
  modRevision: number;
  /** The text of the record. */
  before: string | undefined;
  /** A note about data that remains after the deletion. */
  stays: string | undefined;
}

/** Deletes records. Looks up all of them first: if one is missing or still needed, deletes none. */
export async function remove(context: Context, kindName: string, args: readonly string[], options: DeleteOptions): Promise<number> {
  const kind = kindOf(kindName);
  if (!isOperatorKind(kind) && !options.force) {
    throw new PhotonError('unsupported', `${kinds[kind].title} is written by ${writerOf(kind)}, which may need it or write it again`, {
      where: kind,
      next: 'Delete the record that it results from, or use --force',
    });
  }
  const single = idFields(kind).length === 0;
  if (args.length === 0 && !single)
    throw new PhotonError('invalid_argument', `the id of the ${kind} is missing`, {
      expected: `photoncloud-ctl delete ${kind} ${spelledIds(kind)}, with one or more ids`,
    });
  const named = args.length === 0 ? [[]] : [...new Set(args)].map((argument) => parseWholeIds(kind, argument));
  const doomed: Doomed[] = [];
  for (const ids of named) {
    const found = await readOne(context, kind, ids);
    if (!found) throw notFound(context, kind, ids, await listKind(context, kind));
    if (!options.force) await checkMayGo(context, kind, ids, found);
    doomed.push(doomedOf(found, await whatStays(context, kind, ids, found, named)));
  }
  const { code, data } = await deleteAll(context, doomed);
  const { output, terminal } = context;
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, data));
  if (code !== exitCodes.done || options.waitMs === undefined || kind !== 'service') return code;
  return waitGone(
    context,
    doomed.map(({ ids }) => ids[0] ?? ''),
    options.waitMs,
  );
}

/** `stays`: a note about data that remains. */
export function doomedOf(found: Found, stays?: string): Doomed {
  const { key, modRevision } = found.ok ? found.entry : found.invalid;
  const before = found.ok ? encodeRecord(found.entry.record) : found.invalid.text;
  return { kind: kindOfFound(found), ids: idsOfFound(found), key, modRevision, before, stays };
}

/** Describes data that remains after the deletion. `named`: all records to delete. */
async function whatStays(
  context: Context,
  kind: Kind,
  ids: readonly string[],
  found: Found,
  named: readonly string[][],
): Promise<string | undefined> {
  if (kind === 'service') {
    const places = await dataOf(context, ids[0] ?? '');
    return places && `its data is kept, and used if the service is applied again: ${places}; to start without it, delete these volumes`;
  }
  const volume = kind === 'volume' ? (entryOf(found)?.record as Volume | undefined) : undefined;
  if (!volume) return undefined;
  const sharing = await sharingWith(context, volume, new Set(named.map((other) => other.join('/'))));
  const next =
    sharing.length === 0
      ? 'the next instance may start elsewhere, without them'
      : `the next instance still starts there, because ${sharing.join(', ')} has data in the same volume`;
  return `the files in ${volume.sources.join(', ')} stay on ${volume.node_id}; ${next}`;
}

/** Other data on the node in the same volumes, as `service/slot`, without those in `deleted`. */
async function sharingWith(context: Context, { node_id: node, sources }: Volume, deleted: ReadonlySet<string>): Promise<string[]> {
  const all = (await listKind(context, 'volume')).flatMap((found) => (entryOf(found)?.record as Volume | undefined) ?? []);
  return all
    .filter((other) => other.node_id === node && other.sources.some((source) => sources.includes(source)))
    .map(({ service, slot }) => `${service}/${slot}`)
    .filter((name) => !deleted.has(name));
}

/** Refuses to delete the cluster's meta record, or a node that still has instances or data. */
async function checkMayGo(context: Context, kind: Kind, ids: readonly string[], found: Found): Promise<void> {
  if (kind === 'cluster') {
    throw new PhotonError('unsupported', 'without this record, agents and controllers freeze', {
      where: nameOf(kind, ids),
      next: 'To delete it anyway, use --force',
    });
  }
  if (kind === 'node') await refuseNodeInUse(context, ids[0] ?? '', found);
}

/** Deletes records that have not changed since they were read. Returns the results for -o json and yaml, and prints them otherwise. */
export async function deleteAll(context: Context, doomed: readonly Doomed[]): Promise<{ code: number; data: Record<string, unknown>[] }> {
  const { terminal, output } = context;
  const outcomes = await Promise.all(
    doomed.map(({ key, modRevision, before }) => commitChange(context, { key, expect: modRevision }, before)),
  );
  const data: Record<string, unknown>[] = [];
  let code: number = exitCodes.done;
  for (const [at, { ids, key, kind, modRevision, stays }] of doomed.entries()) {
    const outcome = outcomes[at];
    const common = { kind, id: ids.join('/'), key };
    if (outcome?.status === 'done' || (outcome?.status === 'conflict' && outcome.current.get(key) === undefined)) {
      data.push({ ...common, action: 'deleted' });
      if (output === 'table' || output === 'wide') terminal.out(`${nameOf(kind, ids)} deleted\n`);
      if (stays !== undefined) terminal.err(`${nameOf(kind, ids)}: ${visible(stays)}\n`);
      continue;
    }
    const conflict = outcome?.status === 'conflict';
    const message = conflict
      ? `was changed meanwhile (mod_revision ${modRevision} → ${outcome.current.get(key)?.modRevision}) and was not deleted`
      : outcome?.status === 'failed'
        ? outcome.error.explain()
        : 'was not deleted';
    data.push({ ...common, action: conflict ? 'conflict' : 'failed', error: { code: conflict ? 'conflict' : 'internal', message } });
    terminal.err(`${nameOf(kind, ids)} ${message}\n`);
    if (code !== exitCodes.failed) code = conflict ? exitCodes.conflict : exitCodes.failed;
  }
  return { code, data };
}
