// Selects the instances whose output an operator wants to read. Pure.
import type { ServiceInstance } from '#model/core/generated.ts';

/** `any`: the name of a service, an instance or a run of a job. `node`: the programs of PhotonCloud there. */
export type LogSubject =
  | { kind: 'any' | 'service' | 'instance' | 'stack' | 'node'; name: string }
  | { kind: 'job-run'; service: string; run: string };

/**
 * Checks whether the output of this instance belongs to the subject. Only the record of its service says whether it is
 * of a stack.
 */
export function isSelected(subject: LogSubject, { instance_id: id, job, service }: ServiceInstance): boolean {
  if (subject.kind === 'job-run') return service === subject.service && job?.run_id === subject.run;
  const { name } = subject;
  const names: Record<typeof subject.kind, readonly (string | undefined)[]> = {
    service: [service],
    instance: [id],
    stack: [],
    node: [],
    any: [service, id, job?.run_id],
  };
  return names[subject.kind].includes(name);
}

/**
 * Checks whether the last output of this instance may explain a failure. Between a restart and the next crash, it has
 * no reason.
 */
export function hasFailed({ reason, restarts = 0, state }: ServiceInstance): boolean {
  return (reason !== undefined || (restarts > 0 && state !== 'completed')) && state !== 'ready';
}
