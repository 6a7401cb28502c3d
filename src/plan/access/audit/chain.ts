// Builds, signs and verifies chains of audit records, and says how long they are kept.
// Guarantees: without the writer's key, no record can be removed, changed or reordered unnoticed. Only an end that no
// other writer has witnessed yet can be removed, together with the restoration of an older head.
import { createHash, createPublicKey, verify } from 'node:crypto';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { AuditHead, AuditRecord } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { Act } from '#plan/core/cluster/actions.ts';

/** Limits of age and number of one writer's records, as the store is shared. */
export const maxAgeMs = 400 * 86_400_000;
export const maxRecords = 100_000;

/** Digest that the first record of a chain has as its previous one. */
export const noRecord = '0'.repeat(64);

/** Derives a writer's id from its public key (SubjectPublicKeyInfo in DER), so that no other key can use it. */
export function writerIdOf(publicKeyInfo: Uint8Array): string {
  return createHash('sha256').update(publicKeyInfo).digest('hex').slice(0, 32);
}

/** Formats a sequence number as it appears in keys: ten digits, so that keys sort by it. */
export function formatSeq(seq: number): string {
  return String(seq).padStart(10, '0');
}

/** Returns the texts of the audit records for some actions, in order. The first one follows record `after`. */
export function appendActs(
  writer: string,
  after: { seq: number; sha256: string },
  acts: readonly Act[],
  nowMs: number,
): string[] {
  let { seq, sha256: previous } = after;
  return acts.map(({ actor, action, subject, result, reason, count, changed }) => {
    const record: AuditRecord = {
      writer,
      seq: formatSeq(++seq),
      at: timestamp(nowMs),
      actor: cut(actor),
      action,
      subject: cut(subject),
      result,
      ...(reason !== undefined && { reason: cut(reason) }),
      ...(count !== undefined && { count }),
      ...changed,
      previous_sha256: previous,
    };
    const text = canonicalJson(record);
    previous = sha256Hex(text);
    return text;
  });
}

/** Truncates a text to fit a field of a record: texts from other programs can have any length. */
function cut(text: string): string {
  return text.length > 512 ? `${text.slice(0, 511).toWellFormed()}…` : text.toWellFormed();
}

/** Returns the bytes that a writer signs. */
export function signedText(
  clusterId: string,
  head: Pick<AuditHead, 'writer' | 'first_seq' | 'seq' | 'sha256'>,
): Buffer {
  return Buffer.from([clusterId, head.writer, head.first_seq ?? formatSeq(1), head.seq, head.sha256].join('\n'));
}

/** Checks whether the head is signed with its writer's key. */
export function isSigned(clusterId: string, head: AuditHead): boolean {
  const der = Buffer.from(head.public_key, 'base64url');
  if (writerIdOf(der) !== head.writer) return false;
  try {
    const key = createPublicKey({ key: der, format: 'der', type: 'spki' });
    return verify('sha256', signedText(clusterId, head), key, Buffer.from(head.signature, 'base64url'));
  } catch {
    return false;
  }
}

const witnessedAction = 'chain_witnessed';

/**
 * Returns an action that records the end of another writer's chain, so that removing records there requires changing
 * this chain too.
 */
export function chainWitnessedAct(actor: string, { writer, seq, sha256 }: AuditHead): Act {
  return { actor, action: witnessedAction, subject: `chain/${writer}`, result: 'done', reason: `${seq} ${sha256}` };
}

/** Checks whether a record only confirms the heads of other chains. */
export function isWitnessRecord({ action }: Pick<AuditRecord, 'action'>): boolean {
  return action === witnessedAction;
}

/** Returns the digests that these records witness, by chain and record number. */
export function witnessedDigests(records: Iterable<AuditRecord>): Map<string, Map<number, string>> {
  const chains = new Map<string, Map<number, string>>();
  for (const record of records) {
    const [, writer] = /^chain\/([0-9a-f]{32})$/.exec(record.subject) ?? [];
    const [, seq, sha256] = /^([0-9]{10}) ([0-9a-f]{64})$/.exec(record.reason ?? '') ?? [];
    if (!isWitnessRecord(record) || writer === undefined || sha256 === undefined) continue;
    chains.set(writer, (chains.get(writer) ?? new Map<number, string>()).set(Number(seq), sha256));
  }
  return chains;
}

export type Fault =
  /** Without a head that its writer signed, nothing proves the end of the chain. */
  | 'head_missing'
  | 'head_forged'
  /** Another writer witnessed records beyond the current end. */
  | 'cut_off'
  | 'removed'
  | 'changed'
  /** Another record of the chain is in its place. */
  | 'reordered'
  /** The signed head does not cover this record. */
  | 'unsigned'
  /**
   * The writer found its head missing, forged or outdated and started a new chain. Nothing proves the records before
   * it.
   */
  | 'restarted';

/** A fault in the chain of one writer. */
export interface Finding {
  writer: string;
  fault: Fault;
  /** The first and last affected record; absent if the fault concerns the head. */
  seq?: { first: number; last: number };
}

/** The audit records of one writer, as the store has them. */
export interface StoredChain {
  writer: string;
  /** Absent if missing or invalid. */
  head: AuditHead | undefined;
  /** The stored texts with the number in their key, in ascending order. */
  records: readonly { seq: number; text: string }[];
  /** Digests that other writers witnessed, by record number. */
  witnessed?: ReadonlyMap<number, string>;
}

/** Verifies a chain and returns its faults, from the newest record to the oldest. Empty if the chain is intact. */
export function verifyChain(
  clusterId: string,
  { writer, head, records, witnessed = new Map() }: StoredChain,
): Finding[] {
  const findings: Finding[] = [];
  const addFault = (fault: Fault, first: number, last = first): void =>
    void findings.push({ writer, fault, seq: { first, last } });
  const signedHead = head && head.writer === writer && isSigned(clusterId, head) ? head : undefined;
  if (!signedHead) findings.push({ writer, fault: head ? 'head_forged' : 'head_missing' });
  const end = signedHead ? Number(signedHead.seq) : (records.at(-1)?.seq ?? 0);
  const start = signedHead ? Number(signedHead.first_seq ?? 1) : (records[0]?.seq ?? 1);
  const lastWitnessed = Math.max(0, ...witnessed.keys());
  if (lastWitnessed > end) addFault('cut_off', end + 1, lastWitnessed);
  // Walk back from the signed end: each intact record proves the digest of the previous one.
  let provenDigest = signedHead?.sha256;
  let expectedSeq = end;
  for (const { seq, text } of records.toReversed()) {
    if (seq > end || seq < start) {
      addFault('unsigned', seq);
      continue;
    }
    if (seq < expectedSeq) {
      addFault('removed', seq + 1, expectedSeq);
      provenDigest = undefined;
    }
    expectedSeq = seq - 1;
    const digest = sha256Hex(text);
    const intact = [provenDigest, witnessed.get(seq)].every((proof) => proof === undefined || proof === digest);
    const parsedRecord = read(text);
    const isMisplaced = parsedRecord?.seq !== formatSeq(seq);
    if (!intact || isMisplaced) addFault(parsedRecord && isMisplaced ? 'reordered' : 'changed', seq);
    provenDigest = isMisplaced ? undefined : parsedRecord?.previous_sha256;
    // Only the first record of a chain names no previous one.
    if (provenDigest === noRecord && seq > 1) {
      if (intact) addFault('restarted', seq);
      provenDigest = undefined;
    }
  }
  if (expectedSeq >= start) addFault('removed', start, expectedSeq);
  return findings;
}

function read(text: string): Partial<AuditRecord> | undefined {
  return unlessThrown(() => Object(JSON.parse(text)) as Partial<AuditRecord>);
}
