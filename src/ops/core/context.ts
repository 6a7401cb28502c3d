// What every operation gets from its caller, the CLI or an API.
import type { Clock, Random, Store } from '#platform/ports.ts';
import type { Principal } from '#plan/access/principal.ts';
import type { StoreOperator } from '#plan/access/user-changes.ts';
import type { StoreAccessFacts } from '#plan/explain/findings/facts.ts';
import type { ListedEvent, PastProblem, PastQuery } from '#plan/explain/past-events.ts';
import type { Voter } from '#plan/reboots/impact.ts';
import type { AuditChain } from '#store/audit/chain.ts';

/** Reads what only etcd's own API knows. Each call throws the `store_*` errors. */
export interface StoreInspector {
  /** Returns the store's members, whether it authenticates clients, and whether it is full. Every client may ask. */
  state(): Promise<StoreAccessFacts>;
  /** Lists the users with access; only `user` if that user may not list the others. */
  operators(user: string): Promise<StoreOperator[]>;
  voters(): Promise<Voter[]>;
}

/** What operations need besides the store if the user has a role for stacks. */
export interface StackView {
  /** Throws `store_denied` and `too_large` as these writes would, and writes nothing. */
  checkWrites(writes: readonly { key: string; value: string }[]): Promise<void>;
  /** Returns the networks that a service shares with the user's stacks, even if the store hides the service. */
  networksSharedWith(service: string): Promise<string[]>;
  /** Returns the networks from which a Traefik reaches the user's stacks, even if the store hides its service. */
  traefikNetworks(): Promise<string[]>;
  /**
   * Returns the nodes that report an image. Their records hide the ids that no service of the user's stacks has yet.
   */
  nodesWithImage(id: string): Promise<string[]>;
}

/** One user's access to one cluster. Every operation throws the `store_*` errors of its store. */
export interface OpContext {
  store: Store;
  /**
   * Without it, `diagnoseCluster` reports these facts as not checked, and other operations do not notice a full store.
   */
  inspector?: StoreInspector;
  /** What a controller has kept of all stacks. An operation must pass `stacks` on. */
  eventLog?: { events(query: PastQuery): ListedEvent[]; problems(query: PastQuery): PastProblem[] } | undefined;
  clusterId: string;
  clock: Clock;
  random: Random;
  /**
   * The operator's name in records: the user of the client certificate, or the one with a password, else `user@host`.
   */
  operator: string;
  /**
   * Returns when the user or the token got that name, which another may have had before; undefined for other logins.
   */
  operatorSince?: () => Promise<string | undefined>;
  /** Set if the user reads only these stacks: a record that `store` does not list may still exist. */
  stacks?: readonly string[];
  /** Absent with direct access: the store then has the role. */
  principal?: Principal;
  stackView?: StackView;
  /** Writes a change together with its audit record: see `commitAudited`. */
  audit: AuditChain;
  /** Ends waits and streams. What was written stays. */
  signal: AbortSignal;
  /** Set in the controller, so that one request cannot block others: long loops await it between their steps. */
  giveWay?: () => Promise<void>;
  /** Set in the controller, to limit the time of a long computation. Operations call it through `compute`. */
  compute?: <T>(work: () => T, maxMs?: number) => Promise<T>;
  /** Set in the controller, to limit how many copies of the cluster are in memory. Operations call `holdCluster`. */
  holdCluster?: <T>(work: () => Promise<T>) => Promise<T>;
  /** Set in the controller, to parse a user's input in a child process. Operations call `parse` of parsers.ts. */
  parse?: (name: string, input: unknown[]) => Promise<unknown>;
}

/**
 * Runs a step that reads all records of the cluster into memory. In a program that serves others too, a user's steps
 * run one at a time, so `work` must not call this function again.
 */
export function holdCluster<T>(context: Pick<OpContext, 'holdCluster'>, work: () => Promise<T>): Promise<T> {
  return context.holdCluster ? context.holdCluster(work) : work();
}

/**
 * Runs a pure step whose duration the input decides. In a program that serves others too, throws `too_large` if it
 * takes too long: a few seconds, or `maxMs`. The step may be interrupted anywhere, and repeated.
 */
export async function compute<T>(context: Pick<OpContext, 'compute'>, work: () => T, maxMs?: number): Promise<T> {
  return context.compute ? context.compute(work, maxMs) : work();
}
