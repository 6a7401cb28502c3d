import type { Watched } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';

export interface OfService {
  service: RecordOf<'service'>;
}

export function rollsOut({ kind, run }: OfService['service']): boolean {
  return kind !== 'Job' && run !== undefined;
}

/** What the state of a service depends on. */
export function recordsOf(name: string): Watched[] {
  return [`service/${name}`, `service-status/${name}`, `instance/${name}`, `revision/${name}`, `job-run/${name}`, 'liveness'];
}
