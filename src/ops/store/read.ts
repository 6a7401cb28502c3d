// Reads records from the store, and turns them into documents.
import { advise, commandFor } from '#model/core/advice.ts';
import type { Entry, InvalidRecord, ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { idFields, isReportedKind, keyOf, prefixOf, type ReportedKind, reportsPrefix, root } from '#model/core/keys.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/core/kinds.ts';
import { withRunSpecs } from '#model/apps/run-specs.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { schemaOf } from '#model/validation/schema.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { KeyValue } from '#platform/ports.ts';
import { readJoined } from '#store/assignments.ts';
import { documentKind, nameOf } from './kinds.ts';
import { entryKindOf, keyIdsOf, recordsIn, entryIn, recordIn } from '#plan/core/entries.ts';

/** A valid or invalid record. */
export type Found<K extends Kind = Kind> = ParsedEntry<K>;

/** Throws if the cluster does not exist. Otherwise a typo in --cluster would stay unnoticed. */
export async function checkExists({ store, clusterId }: OpContext): Promise<void> {
  if ((await store.get(keyOf(clusterId, 'cluster'))).kv) return;
  // A client with access to only one cluster can't list the others.
  const { kvs } = await store.list(`${root}/`, { keysOnly: true }).catch(() => ({ kvs: [] }));
  const keys = new Set(kvs.map(({ key }) => key));
  const ids = new Set(kvs.map(({ key }) => key.slice(root.length + 1).split('/')[0] ?? ''));
  const otherClusters = [...ids].filter((id) => keys.has(keyOf(id, 'cluster')));
  throw new PhotonError('invalid_argument', `cluster ${clusterId} has no meta record, so no controller manages it`, {
    ...(otherClusters.length > 0 && { expected: `one of ${otherClusters.join(', ')}` }),
    next: advise`Check --cluster, or create the cluster: ${commandFor('init', { environment: 'ENV' })}`,
  });
}

type Reader = Pick<OpContext, 'clusterId' | 'giveWay' | 'store'>;

/** Lists all records of a kind, or those below the given ids, sorted by key. */
export async function listKind<K extends Kind>(
  context: Reader,
  kind: K,
  ids: readonly string[] = [],
): Promise<Found<K>[]> {
  const { store, clusterId } = context;
  if (isReportedKind(kind)) return filterByKindAndIds(await listReported(context, kind, ids), kind, ids);
  if (ids.length === idFields(kind).length) {
    const found = await readOne(context, kind, ids);
    return found ? [found] : [];
  }
  // Assignments need their run specs, which are beside them under the node's prefix, so list that whole prefix.
  const { kvs } = await store.list(prefixOf(clusterId, kind, ...(kind === 'assignment' ? ids.slice(0, 1) : ids)));
  // Other kinds may share the prefix.
  return filterByKindAndIds(await parseAll(context, kvs), kind, ids);
}

function filterByKindAndIds<K extends Kind>(all: readonly Found[], kind: K, ids: readonly string[]): Found<K>[] {
  return all.filter(
    (found) => entryKindOf(found) === kind && ids.every((id, at) => keyIdsOf(found)[at] === id),
  ) as Found<K>[];
}

/**
 * Parses these values, which must include the run specs of their assignments. Thousands of them do not block the event
 * loop.
 */
export async function parseAll({ clusterId, giveWay }: Reader, kvs: readonly KeyValue[]): Promise<Found[]> {
  const all: Found[] = [];
  for (const kv of kvs) {
    if (giveWay) await giveWay();
    const found = parseEntry(clusterId, kv);
    if (found) all.push(found);
  }
  return withRunSpecs(clusterId, all);
}

/** Returns the prefixes of the records of a kind that agents write. Controllers write events too. */
export function reportedPrefixes(clusterId: string, kind: ReportedKind, ids: readonly string[] = []): string[] {
  return [...(kind === 'event' ? [prefixOf(clusterId, kind, ...ids)] : []), reportsPrefix(clusterId)];
}

async function listReported(context: Reader, kind: ReportedKind, ids: readonly string[]): Promise<Found[]> {
  const { store, clusterId } = context;
  const lists = await Promise.all(reportedPrefixes(clusterId, kind, ids).map((prefix) => store.list(prefix)));
  const kvs = lists.flatMap((list) => list.kvs);
  return parseAll(context, kvs);
}

/** Returns the valid records of a kind, or those below the given ids, sorted by key. */
export async function readRecords<K extends Kind>(
  context: Reader,
  kind: K,
  ids: readonly string[] = [],
): Promise<RecordByKind[K][]> {
  return recordsIn(await listKind(context, kind, ids));
}

/** Returns the same records as `readRecords`, with their keys and revisions. */
export async function readEntries<K extends Kind>(
  context: Reader,
  kind: K,
  ids: readonly string[] = [],
): Promise<Entry<RecordByKind[K]>[]> {
  return (await listKind(context, kind, ids)).flatMap((found) => entryIn(found) ?? []);
}

/** Returns one record, or undefined if it does not exist or is invalid. */
export async function readRecord<K extends Kind>(
  context: Reader,
  kind: K,
  ids: readonly string[],
): Promise<RecordByKind[K] | undefined> {
  return recordIn(await readOne(context, kind, ids));
}

/** Reads one record; undefined if it does not exist. */
export async function readOne<K extends Kind>(
  context: Reader,
  kind: K,
  ids: readonly string[],
): Promise<Found<K> | undefined> {
  return (await readJoined(context, keyOf(context.clusterId, kind, ...ids))) as Found<K> | undefined;
}

/** Reads one record, valid or not. Throws `not_found`; `ifNone`: as for `notFound`. */
export async function readExisting<K extends Kind>(
  context: OpContext,
  kind: K,
  ids: readonly string[],
  ifNone?: string,
): Promise<Found<K>> {
  const found = await readOne(context, kind, ids);
  if (!found) throw notFound(context, kind, ids, await listKind(context, kind), ifNone);
  return found;
}

/**
 * Finds records by their first ids, their whole id, or only the last part of it. `isSingle`: the argument identifies a
 * single record.
 */
export async function findRecords<K extends Kind>(
  context: OpContext,
  kind: K,
  ids: readonly string[],
): Promise<{ found: Found<K>[]; isSingle: boolean }> {
  const found = await listKind(context, kind, ids);
  if (found.length > 0) return { found, isSingle: ids.length === idFields(kind).length };
  const all = await listKind(context, kind);
  const [last = ''] = ids.slice(-1);
  const byLast = ids.length === 1 ? all.filter((candidate) => keyIdsOf(candidate).at(-1) === last) : [];
  if (byLast.length > 0) return { found: byLast, isSingle: byLast.length === 1 };
  const isOfService = ids.length === 1 && idFields(kind).length > 1 && idFields(kind)[0] === 'service';
  if (isOfService && (await readOne(context, 'service', ids)))
    throw new PhotonError(
      'not_found',
      `${last} has no ${kind}s`,
      kind === 'instance' ? { next: advise`To see why: ${commandFor('explainSubject', { subject: last })}` } : {},
    );
  throw notFound(context, kind, ids, all);
}

/**
 * Returns the `not_found` error for a record, with the nearest id among `others`. `ifNone`: the advice if there are
 * none.
 */
export function notFound<K extends Kind>(
  { clusterId }: OpContext,
  kind: Kind,
  ids: readonly string[],
  others: readonly Found<K>[],
  ifNone = `This cluster has no ${kind}: check --cluster`,
): PhotonError {
  // An incomplete id is the first part of an id, or the last one.
  const known = others.map(keyIdsOf).flatMap((all) => [all.slice(0, ids.length).join('/'), all.at(-1) ?? '']);
  const near = nearest(ids.join('/'), known);
  return new PhotonError(
    'not_found',
    `there is no ${nameOf(kind, ids)} in cluster ${clusterId}${near ? `; did you mean ${near}?` : ''}`,
    {
      ...(others.length === 0 && { next: ifNone }),
    },
  );
}

/** Returns an entry as a document: `kind`, the fields in the order of the schema, and the mod_revision of the read. */
export function documentOf(
  kind: Kind,
  entry: Pick<Entry<AnyRecord>, 'record' | 'modRevision'>,
): Record<string, unknown> {
  const fields = entry.record as unknown as Record<string, unknown>;
  const order = Object.keys(schemaOf(kind).properties ?? {});
  const names = [
    ...order.filter((name) => Object.hasOwn(fields, name)),
    ...Object.keys(fields).filter((name) => !order.includes(name)),
  ];
  const title = kind === 'service' && fields['kind'] === 'job' ? 'Job' : documentKind(kind);
  // An event has a `kind` of its own, that of its subject.
  const document: Record<string, unknown> = kind === 'event' ? {} : { kind: title };
  // A service's own field `kind` is already part of the document's `kind`: Service or Job.
  for (const name of names) if (kind !== 'service' || name !== 'kind') document[name] = fields[name];
  document['mod_revision'] = entry.modRevision;
  return document;
}

/** Reverses `documentOf`, for reading fields: the result keeps `mod_revision`, and the `kind` of other documents. */
export function recordOfDocument<K extends Kind>(kind: K, document: object): RecordByKind[K] {
  if (kind !== 'service') return document as RecordByKind[K];
  const { kind: title, ...fields } = document as Record<string, unknown>;
  return (title === 'Job' ? { ...fields, kind: 'job' } : fields) as unknown as RecordByKind[K];
}

/** Returns the document that is printed for an invalid record. */
export function invalidDocument({ kind, key, modRevision, problems, text }: InvalidRecord): Record<string, unknown> {
  return {
    kind: documentKind(kind),
    key,
    invalid: true,
    problems,
    ...(text !== undefined && { text }),
    mod_revision: modRevision,
  };
}

/** Returns the document of a record, valid or not. */
export function printable(found: Found): Record<string, unknown> {
  return found.ok ? documentOf(found.kind, found.entry) : invalidDocument(found.invalid);
}
