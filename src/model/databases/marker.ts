// Marks the records of managed databases.

/** In `metadata`: `server`, `upgrade`, or the `SERVER/SCOPE/NAME` of the database that a job creates. */
export const marker = 'photoncloud.database';

/** Checks whether a name is that of a job of an upgrade of `server`. */
export function isUpgradeJobName(name: string, server: string): boolean {
  return name.startsWith(server) && /^-(dump|load)-[0-9a-f]+$/.test(name.slice(server.length));
}
