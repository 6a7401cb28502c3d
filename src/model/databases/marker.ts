// Marks the records of managed databases.

/** In `metadata`: `server`, `upgrade`, or the `SERVER/SCOPE/NAME` of the database that a job creates. */
export const marker = 'photoncloud.database';
