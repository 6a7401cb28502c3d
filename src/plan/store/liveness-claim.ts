// Decides whether an agent may write its record to its node's liveness key. Pure.
// Guarantees: the record of another living agent is never replaced. A living agent holds a lease, and restores its
// record as soon as it sees another one in its place. So a record without a living agent's lease that has not changed
// for a lease time belongs to no agent.
// A restarted agent and an agent with a copy of its data directory look the same: they have the same ids and the same
// lease. Both must claim the key first: if the previous process still runs, it writes its own record again and keeps
// the key.
import type { Liveness } from '#model/core/generated.ts';

/** The fields of a record that are compared. */
export type Holder = Pick<Liveness, 'session' | 'agent_uid' | 'machine_id' | 'boot_id' | 'address' | 'claims'>;

/** The current record under the key. */
export interface CurrentRecord {
  /** Undefined if it is unreadable. */
  holder: Holder | undefined;
  /** '0' without a lease. */
  lease: string;
  createRevision: number;
  /** Number of writes since the key was created. */
  version: number;
  /** For how long this agent has seen exactly this record. */
  seenForMs: number;
}

/** How long a claim waits for a contradiction. An interrupted watch is restored after 2 s. */
export const claimMs = 3000;

/** The agent that claims a liveness key. */
export interface Claimant extends Pick<Holder, 'session' | 'agent_uid' | 'machine_id'> {
  lease: string;
  leaseMs: number;
  /** The last write of this process. */
  wrote: { createRevision: number; version: number } | undefined;
}

export type Claim =
  /** The record already belongs to this agent. */
  | { action: 'hold' }
  | { action: 'take' }
  /** Take the key if no agent contradicts within `claimMs`. */
  | { action: 'claim' }
  /** Undefined: until the lease of the record expires. */
  | { action: 'wait'; leftMs: number | undefined }
  /** Another agent is alive. */
  | { action: 'refuse' };

/** Decides what an agent does next with its liveness key. `existing`: undefined if the key does not exist. */
export function claimLiveness(self: Claimant, existing: CurrentRecord | undefined): Claim {
  if (!existing) return { action: 'take' };
  const { holder, lease } = existing;
  // Sessions are random, so the record is this agent's, whatever lease an operator has put it under.
  if (holder?.session === self.session)
    return { action: holder.claims ? 'claim' : lease === self.lease ? 'hold' : 'take' };
  if (holder?.agent_uid === self.agent_uid && holder.machine_id === self.machine_id) {
    if (holder.claims && self.wrote) return { action: 'take' };
    // Another claim is decided first, unless its agent has died.
    if (holder.claims && existing.seenForMs < 2 * claimMs)
      return { action: 'wait', leftMs: 2 * claimMs - existing.seenForMs };
    // After this process has written, another session belongs to a second process with the same data directory, or with
    // a copy of it.
    if (!self.wrote) return { action: 'claim' };
  }
  // The lease '0' means none. A readable record with a lease belongs to a living agent.
  if (holder && lease !== '0') return { action: 'refuse' };
  if (lease !== '0' && lease !== self.lease) return { action: 'wait', leftMs: undefined };
  // There was no write in between: the record directly replaced this agent's own.
  const replacedOwnRecord =
    self.wrote?.createRevision === existing.createRevision && existing.version === self.wrote.version + 1;
  const leftMs = self.leaseMs - existing.seenForMs;
  return replacedOwnRecord || leftMs <= 0 ? { action: 'take' } : { action: 'wait', leftMs };
}
