// Reasons that are about the upgrades and rotations of database servers.
import { fact, row } from '#model/core/reason-row.ts';

export const databaseReasons = {
  database_changing: row(
    { service: 'text', work: 'text', progress: 'text' },
    ({ progress, service, work }) => `the ${work} of ${service} is under way: ${progress}`,
    (_about, { service }) => `nothing: it continues by itself. To cancel it: photoncloud-ctl db cancel ${service}`,
  ),
  database_changed: fact(
    { service: 'text', work: 'text' },
    ({ service, work }) => `the ${work} of ${service} has succeeded`,
  ),
  database_change_failed: row(
    { service: 'text', problem: 'text' },
    ({ problem }) => problem,
    (_about, { service }) =>
      `fix the cause, and run the command again. To acknowledge it instead: photoncloud-ctl db cancel ${service}`,
  ),
} as const;
