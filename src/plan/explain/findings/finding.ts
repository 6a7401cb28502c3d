// A finding: one cause that keeps a part of the cluster from its desired state, or puts it at risk.
import type { Advice } from '#model/core/advice.ts';
import type { Condition } from '#model/core/generated.ts';
import type { About, Severity } from '#model/core/reason-row.ts';
import { severityOf } from '#model/explain/advice.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';

/** The parts of the cluster that a finding is about. Readers select by them, and advice names them. */
export interface Scope {
  stack?: string | undefined;
  service?: string | undefined;
  slot?: number | undefined;
  /** The id of an instance of `service`. */
  instance?: string | undefined;
  /** The id of a run of `service`. */
  run?: string | undefined;
  node?: string | undefined;
  host?: string | undefined;
  /** The key of a record that is invalid. */
  key?: string | undefined;
  /** Other services and nodes that it affects, such as `service/db` for a refused call. */
  affects?: readonly string[];
}

/** `since` is absent if neither a record nor the history has the time. It is never the time of the query. */
export interface ClusterFinding extends ExplainedReason, Scope {
  /** `cluster`, `store`, a key, or a record such as `service/web`, possibly with a slot. */
  subject: string;
  severity: Severity;
  /** A normal wait, an operator's choice, or a recommendation: a notice that only `why` or `doctor` shows. */
  isQuiet?: boolean;
  /** The condition of a node that reports it. */
  condition?: Condition;
  /** The last output of its app, if its message lacks that. `why` reads more of it from the node. */
  output?: string | undefined;
  /** What its advice may name besides its scope. */
  about?: Partial<About>;
  /** Replaces the advice of its reason. */
  advice?: string | Advice | undefined;
}

/** Builds a finding from a reason, with that reason's usual severity. */
export function findingOf(
  subject: string,
  { details, message, reason, retry_at: retryAt, since }: ExplainedReason,
  more: Partial<ClusterFinding> = {},
): ClusterFinding {
  const retry = retryAt === undefined ? {} : { retry_at: retryAt };
  return { subject, reason, message, details, since, ...retry, severity: severityOf(reason), ...more };
}

/** Turns a finding into a notice that `problems` does not list. */
export function quiet(finding: ClusterFinding): ClusterFinding {
  return { ...finding, severity: 'notice', isQuiet: true };
}

/** Returns the subject of a service's finding, with the slot if it has one. */
export function serviceSubject(service: string, slot?: number): string {
  return slot === undefined ? `service/${service}` : `service/${service} slot ${slot}`;
}

/** Drops the slot from a subject: `service/web slot 1` becomes `service/web`. */
export function recordOfSubject(subject: string): string {
  return subject.replace(/ slot \d+$/, '');
}

/** Returns what the advice on a finding may name. */
export function aboutFinding({ about, instance, node, run, service }: Scope & Pick<ClusterFinding, 'about'>) {
  const named: Partial<About> = {};
  if (node !== undefined) named.node = node;
  if (service !== undefined) named.service = service;
  if (instance !== undefined) named.instance = `${service}/${instance}`;
  if (run !== undefined) named.run = `${service}/${run}`;
  return { ...named, ...about };
}
