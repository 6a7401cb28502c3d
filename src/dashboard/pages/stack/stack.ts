import type { RecordOf } from '#dashboard/api/types.ts';
import type { ServiceSummary } from '#dashboard/pages/subjects.tsx';

/** What each tab of a stack gets. */
export interface OfStack {
  stack: string;
  /** Empty until the first commit of a repository is deployed. */
  services: readonly ServiceSummary[];
  /** Absent if its services were applied as manifests. */
  record: RecordOf<'stack'> | undefined;
}
