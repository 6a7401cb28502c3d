// Decides which services `stack rollback` rolls back, and to which revision. Pure.
// Guarantees: only those that the last update of the stack changed, so that a database never returns to its version of months ago.
import type { Service } from '#model/core/generated.ts';

/** Returns the number of the last deployment that changed a revision; 0 if there was none. */
export function lastUpdateOf(services: readonly Service[]): number {
  return Math.max(0, ...services.map(({ last_update: update }) => update?.number ?? 0));
}

/** Returns the services that this deployment changed, each with the revision that it had before. */
export function rollbackTargets(services: readonly Service[]): { service: Service; revision: string }[] {
  const last = lastUpdateOf(services);
  return services.flatMap((service) => {
    const { last_update: update } = service;
    return update?.number === last ? [{ service, revision: update.previous_revision }] : [];
  });
}
