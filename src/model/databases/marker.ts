// Marks the records of managed databases.
import type { DatabaseChange } from '#model/core/generated.ts';

/** In `metadata`: `server`, `upgrade`, or the `SERVER/SCOPE/NAME` of the database that a job creates. */
export const marker = 'photoncloud.database';

/** Checks whether a name is that of a job of an upgrade of `server`. */
export function isUpgradeJobName(name: string, server: string): boolean {
  return name.startsWith(server) && /^-(dump|load)-[0-9a-f]+$/.test(name.slice(server.length));
}

/** Checks whether a change is an open upgrade with grants, which end with it. Only an operator writes such a record. */
export function holdsGrants({ outcome, upgrade }: DatabaseChange): boolean {
  return upgrade?.has_grants === true && outcome === undefined;
}
