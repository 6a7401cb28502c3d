// audit list, audit verify: lists audit records, and checks whether records were changed or removed.
import { type ParsedEntry, parseEntry } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { AuditHead, AuditRecord } from '#model/generated.ts';
import { prefixOf } from '#model/keys.ts';
import { parseTimestamp } from '#model/time.ts';
import { type Fault, type Finding, isWitnessRecord, type StoredChain, verifyChain, witnessedDigests } from '#plan/security/audit-chain.ts';
import type { Context } from '#cli/context.ts';
import { parseDuration } from '#model/duration.ts';
import { checkExists, entryOf, type Found, listKind } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { count } from '#model/count.ts';
import { printRecords } from '#cli/output/view.ts';

export interface AuditFilter {
  /** A duration or a time. */
  since?: string;
  actor?: string;
  subject?: string;
  action?: string;
  /** Limits the output to the newest records. */
  limit?: number;
}

/** Lists the records of all chains, oldest first. Unreadable records come before all others. */
export async function listAudit(context: Context, filter: AuditFilter): Promise<number> {
  const { since, actor, subject, action, limit } = filter;
  const sinceMs = since === undefined ? undefined : timeOf(since, context.clock.now());
  const any = Object.values({ ...filter, limit: undefined }).every((requested) => requested === undefined);
  const atMs = (found: Found): number => parseTimestamp(recordOf(found)?.at ?? '') ?? Number.NEGATIVE_INFINITY;
  const matches = (found: Found): boolean => {
    const record = recordOf(found);
    if (!record) return any;
    if (sinceMs !== undefined && atMs(found) < sinceMs) return false;
    // Records in which chains confirm each other are hidden, unless the operator asks for this action.
    const requested = action === undefined ? !isWitnessRecord(record) : record.action === action;
    return requested && names(record.actor, actor) && names(record.subject, subject);
  };
  const all = await listKind(context, 'audit-record');
  if (all.length === 0) await checkExists(context);
  const found = all.filter(matches).sort((a, b) => atMs(a) - atMs(b) || 0);
  if (found.length === 0 && all.length > 0 && context.output !== 'json' && context.output !== 'yaml')
    context.terminal.err(`none of ${count(all.length, 'record')} matches the filters\n`);
  else await printRecords(context, 'audit-record', limit === undefined ? found : found.slice(-limit), { single: false });
  return exitCodes.done;
}

/** A day, a time, or a duration before now. */
function timeOf(text: string, nowMs: number): number {
  const time = parseTimestamp(text) ?? parseTimestamp(`${text}T00:00:00Z`);
  if (time !== undefined) return time;
  try {
    return nowMs - parseDuration(text, '--since');
  } catch (cause) {
    throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is neither a time nor a duration`, {
      where: '--since',
      expected: 'such as 2026-12-01T08:00:00Z or 1h',
      cause,
    });
  }
}

function recordOf(found: Found): AuditRecord | undefined {
  return entryOf(found)?.record as AuditRecord | undefined;
}

/** Whether `requested` is a whole segment of the name: `node-1` matches `spiffe://photoncloud/demo/node/node-1`, but not `node/node-10`. */
function names(text: string, requested: string | undefined): boolean {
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

/** Checks every chain. Returns 1 if there is a fault. */
export async function verifyAudit(context: Context): Promise<number> {
  const { output, terminal } = context;
  const chains = await readChains(context);
  if (chains.length === 0) await checkExists(context);
  const findings = chains.flatMap((chain) => verifyChain(context.clusterId, chain));
  const nameOf = ({ writer }: Finding): string => chains.find((chain) => chain.writer === writer)?.head?.name ?? '';
  const records = chains.reduce((sum, chain) => sum + chain.records.length, 0);
  const code = findings.length > 0 ? exitCodes.failed : exitCodes.done;
  if (output === 'json' || output === 'yaml') {
    const data = findings.map((one) => ({
      writer: one.writer,
      name: nameOf(one),
      ...(one.seq && { first: one.seq.first, last: one.seq.last }),
      fault: one.fault,
      message: meanings[one.fault],
    }));
    terminal.out(renderData(output, { whole: findings.length === 0, chains: chains.length, records, findings: data }));
    return code;
  }
  const summary = `${count(records, 'record')} in ${count(chains.length, 'chain')}`;
  if (findings.length === 0) {
    terminal.out(
      chains.length === 0
        ? 'there are no audit records: none was written yet, or all were removed\n'
        : `${summary}: complete and unchanged\n`,
    );
    return code;
  }
  const rows = findings.map((one) => [
    { text: placeOf(one) },
    { text: nameOf(one) },
    { text: one.fault, tone: 'bad' as const },
    { text: meanings[one.fault] },
  ]);
  terminal.out(renderTable(['RECORD', 'WRITER', 'FAULT', 'MEANING'], rows, terminal.colour));
  terminal.err(`${summary}: ${count(findings.length, 'fault')}\n`);
  return code;
}

/** The name of a record as `audit list -o wide` prints it. */
function placeOf({ writer, seq }: Finding): string {
  if (!seq) return writer;
  const spelled = (number: number): string => String(number).padStart(10, '0');
  return `${writer}/${spelled(seq.first)}${seq.last > seq.first ? `…${spelled(seq.last)}` : ''}`;
}

/** Reads all chains at one revision of the store, with what they confirm about each other. */
async function readChains({ store, clusterId }: Context): Promise<StoredChain[]> {
  const heads = await store.list(prefixOf(clusterId, 'audit-head'));
  const { kvs } = await store.list(prefixOf(clusterId, 'audit-record'), { revision: heads.revision });
  const chains = new Map<string, { head: AuditHead | undefined; records: { seq: number; text: string }[] }>();
  const chainOf = (writer: string): { head: AuditHead | undefined; records: { seq: number; text: string }[] } => {
    const chain = chains.get(writer) ?? { head: undefined, records: [] };
    chains.set(writer, chain);
    return chain;
  };
  const idsOf = (parsed: ParsedEntry): Record<string, string> => (parsed.ok ? parsed.ids : parsed.invalid.ids);
  for (const kv of heads.kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (parsed) chainOf(idsOf(parsed)['writer'] ?? '').head = parsed.ok ? (parsed.entry.record as AuditHead) : undefined;
  }
  const witnesses: AuditRecord[] = [];
  for (const kv of kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (!parsed) continue;
    const { writer = '', seq = '' } = idsOf(parsed);
    // Writers use ten digits: any other key is not from a writer.
    chainOf(writer).records.push({ seq: /^[0-9]{10}$/.test(seq) ? Number(seq) : 0, text: kv.value });
    if (parsed.ok) witnesses.push(parsed.entry.record as AuditRecord);
  }
  const witnessed = witnessedDigests(witnesses);
  for (const writer of witnessed.keys()) chainOf(writer);
  return [...chains].map(([writer, chain]) => ({ writer, ...chain, witnessed: witnessed.get(writer) ?? new Map<number, string>() }));
}
