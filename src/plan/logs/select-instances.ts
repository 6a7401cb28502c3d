// Selects the instances whose output an operator wants to read. Pure.
import type { ServiceInstance } from '#model/core/generated.ts';

/** `any`: the name of a service, an instance or a run of a job. `node`: the programs of PhotonCloud there. */
export type LogSubject =
  | { kind: 'any' | 'service' | 'instance' | 'stack' | 'node'; name: string }
  | { kind: 'job-run'; service: string; run: string };

/** Returns the text of a subject, which is equal for equal subjects. */
export function subjectKey(subject: LogSubject): string {
  return subject.kind === 'job-run' ? `job-run/${subject.service}/${subject.run}` : `${subject.kind}/${subject.name}`;
}

/**
 * Returns the keys of all log subjects (what a user can ask the logs of) that include this instance: its service, its
 * id, and its job run. Its stack is missing, because only the record of the service names that.
 */
export function subjectKeysOf({ instance_id: id, job, service }: ServiceInstance): string[] {
  const subjects: LogSubject[] = [
    { kind: 'service', name: service },
    { kind: 'instance', name: id },
    { kind: 'any', name: service },
    { kind: 'any', name: id },
  ];
  if (job) subjects.push({ kind: 'job-run', service, run: job.run_id }, { kind: 'any', name: job.run_id });
  return subjects.map(subjectKey);
}

/**
 * Checks whether an instance is failing, so that its last output may explain why: it is not ready, and has a `reason`
 * or has restarted without completing. Restarts count because it has no reason between a restart and the next crash.
 */
export function hasFailed({ reason, restarts = 0, state }: ServiceInstance): boolean {
  return (reason !== undefined || (restarts > 0 && state !== 'completed')) && state !== 'ready';
}
