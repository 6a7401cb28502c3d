// The one form in which users see the controller's long work. See docs/adr/0058-long-work-has-one-status.md.
import type { WithActions } from '#model/core/advice.ts';
import type { Outcome } from '#model/stacks/deployments.ts';

export const activityKinds = [
  'move',
  'rebalance',
  'drain',
  'reboot',
  'os-update',
  'database-change',
  'takeover',
  'hand-back',
  'backup-request',
  'stack-backup',
  'backup-deletion',
] as const;

/** A restore of volumes is a `move`. A verification of a backup is a `backup-request`. */
export type ActivityKind = (typeof activityKinds)[number];

/** The kinds that `cancelActivity` does not refuse. */
export const cancellableKinds: readonly ActivityKind[] = [
  'move',
  'rebalance',
  'reboot',
  'os-update',
  'database-change',
  'takeover',
];

/** The kinds whose activities belong to a service, so that the name of a stack selects those of its services. */
export const kindsOfServices: readonly ActivityKind[] = ['move', 'database-change', 'backup-request'];

/** Identifies an activity. */
export interface ActivityId {
  kind: ActivityKind;
  /** Such as `SERVICE/MOVE_ID`, or the id of a node. A rebalance has none. */
  name?: string | undefined;
}

/** The status of an activity, with the outcomes of a deployment. */
export interface ActivityStatus extends WithActions {
  /**
   * `queued`: no controller has begun it. `cancelling`: a user has cancelled it, and the controller has not ended it
   * yet. The states from `succeeded` on are outcomes.
   */
  state: 'queued' | 'running' | 'cancelling' | 'rolling_back' | Outcome;
  /** What it waits for, or how it has ended. */
  message: string;
  /** What the user can do about that. */
  advice?: string;
  /** How much is done, from 0 to 1. */
  share?: number;
}

/** Long work that the controller carries out. */
export interface Activity extends ActivityStatus {
  kind: ActivityKind;
  name?: string;
  /** What it does, such as `move of shop-db/0 to node-2`. */
  description: string;
  /** The service, the stack or the node that it is about. */
  service?: string;
  stack?: string;
  node?: string;
  /** When it was requested, entered its present step, or ended. */
  since?: string;
  /** The present step, in the words of its kind, such as `copying`. */
  step?: string;
  /** `cancelActivity` would stop it, or acknowledge its failure. */
  is_cancellable: boolean;
  /** The machines of a reboot or an update, in their order. */
  machines?: (ActivityStatus & { node: string })[];
  /** The controller stops the run if one machine needs longer. */
  timeout_s?: number;
  /** What is known about its failure, besides the message. */
  failure?: {
    /** The service whose output may explain it. */
    service?: string;
    /** The last lines of the job that has failed. */
    output?: string[];
    /** A machine has needed longer than `timeout_s`. */
    timed_out?: true;
  };
}

/** Returns the state of an activity that has not ended. */
export function openState(facts: { hasBegun: boolean; isCancelled: boolean | undefined }): ActivityStatus['state'] {
  if (facts.isCancelled) return 'cancelling';
  return facts.hasBegun ? 'running' : 'queued';
}

export const waitingForController = 'waiting for a controller';

/** Returns the id of an activity as users type it, such as `drain/node-1`. */
export function activityIdText({ kind, name }: ActivityId): string {
  return name === undefined ? kind : `${kind}/${name}`;
}
