// Names for the trial in which `doctor` sends real packets from containers.
// Guarantees: the name of a trial's service says until when the agent leaves its container and its network alone. Then
// it removes them.

export const trialMs = 180_000;

/** Each sidecar answers this name, also without a service. No service has a name with that many labels. */
export const trialHost = 'trial.doctor.photoncloud.mesh';

export function trialService(role: 'app' | 'caller', nowMs: number): string {
  return `doctor-${role}-${nowMs}`;
}

/** Checks whether a service belongs to a trial of `doctor` that may still be running. */
export function isOnTrial(service: string, nowMs: number): boolean {
  // For any other name this is NaN, so the comparison is false.
  const startedMs = Number(/^doctor-(?:app|caller)-(\d+)$/.exec(service)?.[1]);
  return Math.abs(nowMs - startedMs) < trialMs;
}
