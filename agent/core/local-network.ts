// The interface of a program that answers multicast DNS.
import type { Lan, MachineInterface } from '#plan/ingress/node/local-names-interface.ts';

/** One name at one responder. */
export interface Announcement {
  /** Returns the state of the announcement. After `conflict` it stays silent. Rejects if the responder has failed. */
  state(): Promise<'pending' | 'announced' | 'conflict'>;
  withdraw(): Promise<void>;
}

export interface Responder {
  announce(host: string): Promise<Announcement>;
  /** Withdraws all names. Never rejects. */
  close(): Promise<void>;
}

/** The machine's local networks. */
export interface LocalNetwork {
  interfaces(): Promise<MachineInterface[]>;
  /** Checks whether Avahi runs. */
  hasAvahi(): Promise<boolean>;
  open(lan: Lan, withAvahi: boolean): Promise<Responder>;
}
