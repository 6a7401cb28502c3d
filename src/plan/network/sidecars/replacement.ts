// Decides from the records of instances whether callers should wait for one. Pure.
import type { ServiceInstance } from '#model/core/generated.ts';

type Instance = Pick<ServiceInstance, 'desired' | 'reason_code' | 'restarts' | 'state'>;

/** The reasons of a start that goes well. Any other one is a failure, such as a missing image. */
const reasonsOfStart = [
  undefined,
  'starting',
  'image_downloading',
  'probe_failed',
  'post_start',
  'sidecar_pending',
  'verify_pending',
];

/**
 * Checks whether an instance is in an ordinary replacement, so that callers should wait for it: it is being stopped, or
 * is starting without having crashed or failed.
 */
export function isInReplacement({ desired = 'running', reason_code: code, restarts = 0, state }: Instance): boolean {
  if (desired !== 'running') return true;
  return state === 'starting' && restarts === 0 && reasonsOfStart.includes(code);
}
