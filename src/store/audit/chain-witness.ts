// Copies the ends of the other audit chains into this writer's chain, so that a chain cannot be removed or rolled back
// unnoticed.
// Guarantees: copies a chain at most once an hour, and only after new records other than such copies.
// Callers must: call `close` before they close the chain.
import type { Timer } from '#platform/ports.ts';
import type { AuditHead } from '#model/core/generated.ts';
import { publicKeyInfo } from '#pki/x509/keys.ts';
import { chainWitnessedAct, isSigned, isWitnessRecord, formatSeq, writerIdOf } from '#plan/access/audit/chain.ts';
import { getRecord, getRecords } from '#store/read.ts';
import type { AuditChain, AuditChainOptions } from './chain.ts';

/** A program in a restart loop must not write at each start. */
const firstMs = 60_000;
const everyMs = 3_600_000;
const batchSize = 100;

/**
 * Starts to copy the signed heads of the other writers' audit chains into `chain` every hour, so that their removal or
 * rollback shows. `options`: those of `chain`.
 */
export function startChainWitness(chain: AuditChain, options: AuditChainOptions): { close(): void } {
  const { clusterId, clock, name, key } = options;
  const ownWriterId = writerIdOf(publicKeyInfo(key));
  /** By chain: number of the last record that was copied. */
  const copied = new Map<string, number>();

  async function hasNewRecords({ writer, seq }: AuditHead): Promise<boolean> {
    const known = copied.get(writer);
    if (known === undefined) return true;
    for (let at = Number(seq); at > known; at--) {
      const record = await getRecord(options, 'audit-record', writer, formatSeq(at));
      if (record && !isWitnessRecord(record)) return true;
    }
    return false;
  }

  async function copyEnds(): Promise<void> {
    const heads: AuditHead[] = [];
    for (const head of await getRecords(options, 'audit-head')) {
      if (head.writer !== ownWriterId && isSigned(clusterId, head) && (await hasNewRecords(head))) heads.push(head);
    }
    while (heads.length > 0) {
      const batch = heads.splice(0, batchSize);
      const acts = batch.map((head) => chainWitnessedAct(name, head));
      const { status } = await chain.commit({ writes: [] }, acts);
      if (status === 'done') for (const { writer, seq } of batch) copied.set(writer, Number(seq));
    }
  }

  let timer: Timer | undefined;
  const after = (delayMs: number): void => {
    timer = clock.after(delayMs, () => {
      after(everyMs);
      // If the store does not respond, the next run copies the ends.
      copyEnds().catch(() => undefined);
    });
  };
  after(firstMs);
  return { close: () => timer?.cancel() };
}
