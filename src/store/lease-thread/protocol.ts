// What a daemon and its lease thread send each other.
import type { StoreIdentity, StoreOptions } from '#store/options.ts';

/** Replaces the previous request. */
export interface RenewalRequest {
  leases: readonly string[];
  /** No renewal begins after this. */
  untilMs: number;
  endpoints: readonly string[];
  identity: StoreIdentity;
}

export interface Renewal {
  lease: string;
  sentAtMs: number;
  ttlS: number;
}

/** The options of the store that never change. */
export type FixedOptions = Pick<StoreOptions, 'caFile' | 'certFile' | 'keyFile' | 'username' | 'passwordFile'>;

/** Returns the time of these messages: a monotonic one that is the same in each thread. */
export const sharedNowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
