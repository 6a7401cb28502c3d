// Builds and sorts the problems of a cluster, each with its subject, reason, advice and severity.
import { adviceFields, type WithActions } from '#model/core/advice.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import type { ClusterMeta, ReasonDetails } from '#model/core/generated.ts';
import { type About, severities, type Severity } from '#model/core/reason-row.ts';
import { adviceOn, severityOf } from '#model/explain/advice.ts';
import type { StoreAccessFacts } from '#plan/explain/doctor/facts.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';

/** Something that needs the operator's attention. */
export interface ClusterProblem extends WithActions {
  /** `cluster`, `store`, a key, or a record such as `service/web`, possibly with a slot. */
  subject: string;
  /** Of the service or the host name that it concerns. */
  stack?: string;
  severity: Severity;
  /** Absent if no record has the time. */
  since?: string;
  /** The cause: a code in snake_case. */
  reason: string;
  details?: ReasonDetails;
  message: string;
  /** What the operator can do. */
  advice: string;
}

/** The cluster at one revision of its store. */
export interface ProblemFacts {
  leader: string | undefined;
  nowMs: number;
  all: readonly ParsedEntry[];
  /** Keys below the cluster's prefix that belong to no record. */
  strays: string[];
  /** Number of machines that wait for an approval. */
  waiting: number;
  /** The previous valid version of the meta record, if the store still has it. */
  previousMeta: ClusterMeta | undefined;
  /** Undefined if the store does not report it. */
  access: StoreAccessFacts | undefined;
  /** Set if the reader sees only these stacks: other records are unknown, not absent. */
  stacks?: readonly string[] | undefined;
}

/** Builds a problem from a reason, with that reason's advice and usual severity. */
export function clusterProblemOf(
  subject: string,
  explained: ExplainedReason,
  about: Partial<About> = {},
): ClusterProblem {
  const { details, message, reason, since } = explained;
  return {
    subject,
    severity: severityOf(reason),
    ...(since !== undefined && { since }),
    reason,
    ...(details && { details }),
    message,
    ...adviceFields(adviceOn(reason, about, details)),
  };
}

/** Compares two problems so that the more severe one sorts first. */
export function bySeverity(a: { severity: Severity }, b: { severity: Severity }): number {
  return severities.indexOf(a.severity) - severities.indexOf(b.severity);
}

/** Drops the slot from a subject: `service/web slot 1` becomes `service/web`. */
export function recordOfSubject(subject: string): string {
  return subject.replace(/ slot \d+$/, '');
}
