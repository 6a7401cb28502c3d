// What every operation gets from its caller, the CLI or an API.
import type { Clock, Random, Store } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';

/** One person's access to one cluster. Every operation throws the `store_*` errors of its store. */
export interface OpContext {
  store: Store;
  clusterId: string;
  clock: Clock;
  random: Random;
  /** The operator's name in records: the user of the client certificate, or the one with a password, else `user@host`. */
  operator: string;
  /** Writes a change together with its audit record: see `commitAudited`. */
  audit: AuditChain;
  /** Ends waits and streams. What was written stays. */
  signal: AbortSignal;
}
