// Lists the records of a kind, valid or not.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { idFields } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { UnknownField } from '#model/core/problem.ts';
import type { OpContext } from '#ops/core/context.ts';
import { isJobName, kindOf, parseIds } from '#ops/store/kinds.ts';
import { checkExists, findRecords, type Found, listKind, printable } from '#ops/store/read.ts';
import { servicesOfStack } from '#ops/store/short-names.ts';
import { keyAndRevisionOf, entryIn, entryKindOf, keyIdsOf, recordIn } from '#plan/core/entries.ts';

/**
 * `kind`: a name or alias of a kind. Each of `ids` is a whole id, or its first parts; without any, all records are
 * selected. For instances, volumes and other records of which a service has several, a stack selects its services.
 */
export interface Selection {
  kind: string;
  ids?: readonly string[] | undefined;
}

/** A record with what only the store knows about it. */
export interface ListedRecord {
  kind: Kind;
  /** The ids in its key, joined by slashes. */
  id: string;
  key: string;
  valid: boolean;
  /** In decimal; absent without a lease. */
  lease?: string;
  /** Absent if the schema knows all fields. */
  unknown_fields?: UnknownField[];
  /** The document that `apply` accepts; of an invalid record, its `problems` and its `text`. */
  record: Record<string, unknown>;
}

/** Returns a stored record as operations return it. */
export function listed(found: Found): ListedRecord {
  const { key } = keyAndRevisionOf(found);
  const { lease = '0', unknown = [] } = entryIn(found) ?? {};
  return {
    kind: entryKindOf(found),
    id: keyIdsOf(found).join('/'),
    key,
    valid: found.ok,
    ...(lease !== '0' && { lease }),
    ...(unknown.length > 0 && { unknown_fields: unknown }),
    record: printable(found),
  };
}

/**
 * Returns the selected records, possibly none. Throws `invalid_argument` for an unknown kind or a malformed id.
 * @role viewer for stacks
 */
export async function listRecords(context: OpContext, { kind: name, ids = [] }: Selection): Promise<ListedRecord[]> {
  const kind = kindOf(name);
  const selected = await parseSelection(context, kind, ids);
  const found = (await Promise.all(selected.map((idParts) => listKind(context, kind, idParts)))).flat();
  return (isJobName(name) ? found.filter(isJob) : found).map(listed);
}

/** Returns the parts of each id; without ids, one entry without parts. A stack selects its present services. */
export async function parseSelection(context: OpContext, kind: Kind, ids: readonly string[]): Promise<string[][]> {
  if (ids.length === 0) return [[]];

  const selections = [...new Set(ids)].map(async (id) => {
    const services = await servicesSelectedBy(context, kind, id);
    return services.length === 0 ? [parseIds(kind, id)] : services.map((service) => [service]);
  });
  return (await Promise.all(selections)).flat();
}

function isJob(found: Found): boolean {
  return found.ok && found.kind === 'service' && found.entry.record.kind === 'job';
}

/** The result of `getRecords`. */
export interface Listing {
  kind: Kind;
  /** The selection names exactly one record. */
  single: boolean;
  records: ListedRecord[];
}

/**
 * Returns records as `listRecords` does, for what a user typed: the last part of an id is enough. Throws `not_found` if
 * an id matches no record, and `invalid_argument` if the cluster does not exist.
 * @role viewer for stacks
 */
export async function getRecords(context: OpContext, { kind: name, ids = [] }: Selection): Promise<Listing> {
  const kind = kindOf(name);
  if (ids.length === 0 && idFields(kind).length > 0) {
    const records = await listRecords(context, { kind: name });
    if (records.length === 0) await checkExists(context);
    return { kind, single: false, records };
  }
  const selected = ids.length === 0 ? [await findRecords(context, kind, [])] : [];
  for (const id of new Set(ids)) selected.push(await findNamed(context, kind, id));
  return {
    kind,
    single: selected.length === 1 && selected.every(({ isSingle }) => isSingle),
    records: selected.flatMap(({ found }) => found.map(listed)),
  };
}

/**
 * Returns the services of the stack that a text means, if a service has several records of this kind, such as
 * instances. Otherwise returns none.
 */
async function servicesSelectedBy(context: OpContext, kind: Kind, text: string): Promise<string[]> {
  const [first, ...others] = idFields(kind);
  return first === 'service' && others.length > 0 ? servicesOfStack(context, text) : [];
}

/**
 * Finds records as `findRecords` does. Also finds those of a volume by the name or the path that `volume list` shows,
 * and those of the services of a stack.
 */
export async function findNamed(
  context: OpContext,
  kind: Kind,
  text: string,
): Promise<{ found: Found[]; isSingle: boolean }> {
  try {
    return await findRecords(context, kind, parseIds(kind, text));
  } catch (thrown) {
    if (!(thrown instanceof PhotonError) || !['not_found', 'invalid_argument'].includes(thrown.code)) throw thrown;

    const volumes = kind === 'volume' ? await listKind(context, kind) : [];
    const found = volumes.filter((entry) => recordIn(entry)?.sources.includes(text));
    if (found.length > 0) return { found, isSingle: found.length === 1 };

    const services = await servicesSelectedBy(context, kind, text);
    if (services.length > 0) return { found: await findOfStack(context, kind, text, services), isSingle: false };

    if (kind !== 'volume') throw thrown;
    throw new PhotonError(thrown.code, thrown.message, {
      next: advise`For a volume without a record: ${commandFor('showVolume', { name: text })}`,
    });
  }
}

/** Returns the records of the services of the stack `subject`. Throws `not_found` if there are none. */
async function findOfStack(
  context: OpContext,
  kind: Kind,
  subject: string,
  services: readonly string[],
): Promise<Found[]> {
  const found = (await Promise.all(services.map((service) => listKind(context, kind, [service])))).flat();
  if (found.length > 0) return found;
  throw new PhotonError('not_found', `${subject} has no ${kind}s`, {
    next: kind === 'instance' ? advise`To see why: ${commandFor('explainSubject', { subject })}` : undefined,
  });
}
