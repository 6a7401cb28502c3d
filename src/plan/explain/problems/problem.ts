// A problem: a finding as `problems`, `status`, alerts and the dashboard show it.
import type { ReasonDetails } from '#model/core/generated.ts';
import { severities, type Severity } from '#model/core/reason-row.ts';
import type { WithActions } from '#model/core/advice.ts';

/** Something that needs the operator's attention. */
export interface ClusterProblem extends WithActions {
  /** `cluster`, `store`, a key, or a record such as `service/web`, possibly with a slot. */
  subject: string;
  /** Of the service or the host name that it concerns. */
  stack?: string;
  severity: Severity;
  /** Absent if neither a record nor the controller's history has the time. */
  since?: string;
  /** The cause: a code in snake_case. */
  reason: string;
  details?: ReasonDetails;
  message: string;
  /** What the operator can do. */
  advice: string;
}

/** Compares two problems so that the more severe one sorts first. */
export function bySeverity(a: { severity: Severity }, b: { severity: Severity }): number {
  return severities.indexOf(a.severity) - severities.indexOf(b.severity);
}
