// Lists audit records, and checks whether records were changed or removed.
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { AuditHead, AuditRecord } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import {
  type Fault,
  isWitnessRecord,
  type StoredChain,
  verifyChain,
  witnessedDigests,
} from '#plan/access/audit/chain.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parseTime } from '#ops/core/time-options.ts';
import { checkExists, type Found, listKind, printable } from '#ops/store/read.ts';
import { recordIn } from '#plan/core/entries.ts';

/** `actor` and `subject` match a whole name, or whole segments of one. */
export interface AuditFilter {
  /** A duration or a time. */
  since?: string | undefined;
  actor?: string | undefined;
  subject?: string | undefined;
  action?: string | undefined;
  /** Limits the result to the newest records. */
  limit?: number | undefined;
}

/**
 * Returns the documents of the records of all chains, oldest first; invalid records come before all others. Throws
 * `invalid_argument` for a malformed filter, or if the cluster does not exist.
 * @role viewer for stacks
 */
export async function listAudit(context: OpContext, filter: AuditFilter): Promise<Record<string, unknown>[]> {
  const { since, actor, subject, action, limit } = filter;
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0))
    throw new PhotonError('invalid_argument', `${limit} is not a valid limit`, { expected: 'a whole number from 1' });
  const sinceMs = since === undefined ? undefined : parseTime(since, context.clock.now());
  const isUnfiltered = [since, actor, subject, action].every((value) => value === undefined);
  const atMs = (found: Found<'audit-record'>): number =>
    parseTimestamp(recordIn(found)?.at ?? '') ?? Number.NEGATIVE_INFINITY;
  const matches = (found: Found<'audit-record'>): boolean => {
    const record = recordIn(found);
    if (!record) return isUnfiltered;
    if (sinceMs !== undefined && atMs(found) < sinceMs) return false;
    // Records in which chains confirm each other are hidden, unless the operator asks for this action.
    const isRequestedAction = action === undefined ? !isWitnessRecord(record) : record.action === action;
    return isRequestedAction && matchesSegment(record.actor, actor) && matchesSegment(record.subject, subject);
  };
  const all = await listKind(context, 'audit-record');
  if (all.length === 0) await checkExists(context);
  const found = all.filter(matches).sort((a, b) => atMs(a) - atMs(b) || 0);
  return (limit === undefined ? found : found.slice(-limit)).map(printable);
}

/**
 * Checks whether `requested` is a whole segment of the name: `node-1` matches `spiffe://photoncloud/demo/node/node-1`,
 * but not `node/node-10`.
 */
function matchesSegment(text: string, requested: string | undefined): boolean {
  return requested === undefined || `/${text}/`.includes(`/${requested}/`);
}

const meanings: Record<Fault, string> = {
  head_missing: 'the signed end of the chain is missing or invalid, so its records are not proven',
  head_forged: 'the end of the chain is not signed by its writer, so its records are not proven',
  cut_off: 'another writer has confirmed the record, but it is missing from the end of the chain',
  removed: 'the record is missing, so earlier records are not proven',
  changed: 'the record was changed after it was written',
  reordered: 'another record of the chain is in its place',
  unsigned: 'the writer has not signed the record: it was added later, or the end of the chain was reset',
  restarted: 'the writer found the end of its chain missing, forged or reset, so earlier records are not proven',
};

/**
 * A fault of a chain. `first` and `last` number the affected records; both are absent if the whole chain is affected.
 */
export interface AuditFault {
  writer: string;
  /** The writer's name; empty if the end of its chain is missing. */
  name: string;
  first?: number;
  last?: number;
  fault: Fault;
  message: string;
}

/** The result of `verifyAudit`, with the numbers of the checked chains and records. */
export interface AuditVerification {
  intact: boolean;
  chains: number;
  records: number;
  findings: AuditFault[];
}

/**
 * Checks that no record of any chain was removed, changed or reordered. Throws `invalid_argument` if the cluster does
 * not exist.
 * @role viewer
 */
export async function verifyAudit(context: OpContext): Promise<AuditVerification> {
  const chains = await readChains(context);
  if (chains.length === 0) await checkExists(context);
  const findings = chains.flatMap((chain) =>
    verifyChain(context.clusterId, chain).map(({ writer, seq, fault }) => ({
      writer,
      name: chain.head?.name ?? '',
      ...(seq && { first: seq.first, last: seq.last }),
      fault,
      message: meanings[fault],
    })),
  );
  const records = chains.reduce((sum, chain) => sum + chain.records.length, 0);
  return { intact: findings.length === 0, chains: chains.length, records, findings };
}

/**
 * Reads the audit chain of each writer at one revision of the store: its signed end (`head`), its records, and the
 * digests of its records that other writers have confirmed (`witnessed`).
 */
async function readChains({ store, clusterId }: OpContext): Promise<StoredChain[]> {
  const heads = await store.list(prefixOf(clusterId, 'audit-head'));
  const { kvs } = await store.list(prefixOf(clusterId, 'audit-record'), { revision: heads.revision });
  type Chain = { head: AuditHead | undefined; records: { seq: number; text: string }[] };
  const chains = new Map<string, Chain>();
  const getOrAddChain = (writer: string): Chain => {
    const chain = chains.get(writer) ?? { head: undefined, records: [] };
    chains.set(writer, chain);
    return chain;
  };
  const idsOf = (parsed: ParsedEntry): Record<string, string> => (parsed.ok ? parsed.ids : parsed.invalid.ids);
  for (const kv of heads.kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (parsed)
      getOrAddChain(idsOf(parsed)['writer'] ?? '').head = parsed.ok ? (parsed.entry.record as AuditHead) : undefined;
  }
  const witnesses: AuditRecord[] = [];
  for (const kv of kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (!parsed) continue;
    const { writer = '', seq = '' } = idsOf(parsed);
    // Writers use ten digits: any other key is not from a writer.
    getOrAddChain(writer).records.push({ seq: /^[0-9]{10}$/.test(seq) ? Number(seq) : 0, text: kv.value });
    if (parsed.ok) witnesses.push(parsed.entry.record as AuditRecord);
  }
  const witnessed = witnessedDigests(witnesses);
  // A chain that was deleted entirely must still be checked against what the others have confirmed.
  for (const writer of witnessed.keys()) getOrAddChain(writer);
  return [...chains].map(([writer, chain]) => ({
    writer,
    ...chain,
    witnessed: witnessed.get(writer) ?? new Map<number, string>(),
  }));
}
