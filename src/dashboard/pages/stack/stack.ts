import { useOperation } from '#dashboard/api/queries.ts';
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

export function useServiceRecords(stack: string) {
  return useOperation('selectServices', { stack }, { watch: ['service'] });
}

/** Returns the deployments of a stack, newest first. The query is disabled while the stack has none. */
export function useHistory({ stack, record }: Omit<OfStack, 'services'>) {
  const enabled = (record?.deployment ?? record?.deployments) !== undefined;
  return useOperation('stackHistory', { stack }, { watch: [`stack/${stack}`, 'deployment-status'], enabled });
}
