// The output of every planner: actions, and work that is blocked. Plain data, without handles or promises.
import type { Explained } from '#model/explain/reasons.ts';

/** One step. `key` names its subject: actions of one key run one after another. */
export interface Action<Kind extends string = string> {
  kind: Kind;
  key: string;
  /** Why, in words. */
  reason: string;
}

/** Work that waits, with the reason. */
export interface Blocked extends Explained {
  /** Key of the actions that wait. */
  key: string;
  /** Milliseconds since 1970; absent if no retry is scheduled. */
  retryAt?: number;
}

/** What can be done now, and what must wait. */
export interface Plan<A extends Action = Action> {
  actions: A[];
  blocked: Blocked[];
}
