import { useOperation, type Watched } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';

export interface OfService {
  service: RecordOf<'service'>;
}

export function rollsOut({ kind, run }: OfService['service']): boolean {
  return kind !== 'Job' && run !== undefined;
}

export function useStackRecord(stack: string | undefined) {
  return useOperation(
    'listRecords',
    { kind: 'stack', ids: [stack ?? ''] },
    { watch: [`stack/${stack}`], enabled: stack !== undefined },
  );
}

/** Returns the record of a service's stack, if it has one. */
export function useStackOf({ stack }: OfService['service']): RecordOf<'stack'> | undefined {
  return useStackRecord(stack).data?.find(({ valid }) => valid)?.record as RecordOf<'stack'> | undefined;
}

/** Returns the records on which the state of a service depends. */
export function recordsOf(name: string): Watched[] {
  return [
    `service/${name}`,
    `service-status/${name}`,
    `instance/${name}`,
    `revision/${name}`,
    `job-run/${name}`,
    'liveness',
  ];
}
