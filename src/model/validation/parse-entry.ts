// Reads records from the store: the value with its key and revisions, or what is wrong with it.
// Guarantees: parseEntry never throws for any value; the ids in an entry's record agree with its key.
import { idFields, parseKey } from '#model/core/keys.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/core/kinds.ts';
import type { ParsedEntry, StoredValue } from '#model/store/entry.ts';
import { unsupportedFormatIn } from '#model/store/format.ts';
import { childPath, type Problem, show } from '#model/core/problem.ts';
import { resolveSchema, schemaOf } from './schema.ts';
import { validateRecord } from './validate.ts';

/**
 * Parses and validates a stored value. Returns the record, or else its problems with the start of its text; undefined
 * if the key is not the key of a record of this cluster.
 */
export function parseEntry(clusterId: string, kv: StoredValue): ParsedEntry | undefined {
  const parsed = parseKey(clusterId, kv.key);
  if (!parsed) return undefined;
  const { kind, ids } = parsed;
  const { key, modRevision, createRevision, lease } = kv;
  const result = parseText(kind, kv.value);
  const problems = result.ok
    ? [...idProblems(clusterId, kind, ids, result.record), ...leaseProblems(kind, lease)]
    : result.problems;
  if (!result.ok || problems.length > 0) {
    const text = kv.value.length > 200 ? `${kv.value.slice(0, 199)}…` : kv.value;
    const unsupportedFormat = kind === 'cluster' ? unsupportedFormatIn(kv.value) : undefined;
    return {
      ok: false,
      invalid: {
        key,
        kind,
        ids,
        modRevision,
        createRevision,
        problems,
        text,
        ...(unsupportedFormat && { unsupportedFormat }),
      },
    };
  }
  const entry = { key, modRevision, createRevision, lease, record: result.record, unknown: result.unknown };
  return { ok: true, kind, ids, entry } as ParsedEntry;
}

/** Returns the record in a stored value, or undefined if the value is absent, invalid, or of another kind. */
export function parseRecord<K extends Kind>(
  clusterId: string,
  kind: K,
  kv: StoredValue | undefined,
): RecordByKind[K] | undefined {
  const parsed = kv && parseEntry(clusterId, kv);
  return parsed?.ok && parsed.kind === kind ? (parsed.entry.record as RecordByKind[K]) : undefined;
}

/** Returns the valid records of a kind among stored values. */
export function parseRecords<K extends Kind>(
  clusterId: string,
  kind: K,
  kvs: Iterable<StoredValue>,
): RecordByKind[K][] {
  return [...kvs].map((kv) => parseRecord(clusterId, kind, kv)).filter((record) => record !== undefined);
}

function parseText(kind: Kind, text: string): ReturnType<typeof validateRecord> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    return { ok: false, problems: [{ path: '$', found: show(text), rule: 'json', message: `is not JSON: ${why}` }] };
  }
  return validateRecord(kind, value, { unknownFields: 'keep', bytes: Buffer.byteLength(text) });
}

/**
 * Finds the fields of a valid record that disagree with its key: its ids, the writer of an event, and the subject of a
 * certificate. An id that occurs only in the key must be well-formed. `ids`: those in the key, by field name.
 */
export function idProblems(
  clusterId: string,
  kind: Kind,
  ids: Readonly<Record<string, string>>,
  record: AnyRecord,
): Problem[] {
  const problems: Problem[] = [];
  const reportMismatch = (path: string, found: unknown, expected: string): void => {
    problems.push({
      path,
      found: show(found),
      rule: 'key',
      message: `must agree with the record's key: ${show(expected)}; found ${show(found)}`,
    });
  };
  const fields = record as unknown as Record<string, unknown>;
  if (kind === 'cluster' && fields['cluster_id'] !== clusterId)
    reportMismatch('$.cluster_id', fields['cluster_id'], clusterId);
  for (const field of new Set([...idFields(kind), ...Object.keys(ids)])) {
    const expected = ids[field] ?? '';
    if (schemaOf(kind).properties?.[field]) {
      const id = typeof fields[field] === 'number' ? String(fields[field]) : fields[field];
      if (id !== expected) reportMismatch(childPath('$', field), fields[field], expected);
    } else if (expected.length > 63 || !idPattern(field).test(expected)) {
      problems.push({
        path: '$',
        found: show(expected),
        rule: 'key',
        message: `has a key with an invalid ${field}: ${show(expected)}`,
      });
    }
  }
  // The key shows which agent wrote the event.
  const writer = kind === 'event' && ids['node_id'] !== undefined ? `agent/${ids['node_id']}` : undefined;
  if (writer !== undefined && fields['by'] !== writer) reportMismatch('$.by', fields['by'], writer);
  const subject = spiffeIdOfKey(clusterId, kind, ids);
  if (subject !== undefined && fields['subject'] !== subject) reportMismatch('$.subject', fields['subject'], subject);
  return problems;
}

/** Refuses a liveness record without a lease: it would never expire, and so proves nothing. */
function leaseProblems(kind: Kind, lease: string): Problem[] {
  if (kind !== 'liveness' || lease !== '0') return [];
  return [
    {
      path: '$',
      found: 'no lease',
      rule: 'lease',
      message: 'has no lease, so it does not prove that its agent is alive',
    },
  ];
}

const labelPattern = new RegExp(resolveSchema({ $ref: 'common.json#/$defs/dns_label' }).pattern ?? '');
const nodePattern = new RegExp(resolveSchema({ $ref: 'common.json#/$defs/node_id' }).pattern ?? '');

function idPattern(field: string): RegExp {
  return field === 'node_id' ? nodePattern : labelPattern;
}

/** Returns the SPIFFE id that a certificate's record must have as its subject, derived from its key. */
function spiffeIdOfKey(clusterId: string, kind: Kind, ids: Readonly<Record<string, string>>): string | undefined {
  if (kind === 'node-certificate') return `spiffe://photoncloud/${clusterId}/node/${ids['node_id']}`;
  if (kind === 'service-certificate' || kind === 'issued-certificate')
    return `spiffe://photoncloud/${clusterId}/service/${ids['service']}`;
  return undefined;
}
