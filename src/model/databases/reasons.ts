// Reasons that are about the upgrades, rotations and restores of database servers.
import { advise, commandFor } from '#model/core/advice.ts';
import { fact, row } from '#model/core/reason-row.ts';

export const databaseReasons = {
  database_changing: row(
    { service: 'text', work: 'text', progress: 'text' },
    ({ progress, service, work }) => `the ${work} of ${service} is under way: ${progress}`,
    (_about, { service }) =>
      advise`nothing: it continues by itself. To cancel it: ${commandFor('cancelActivity', { kind: 'database-change', name: service })}`,
  ),
  database_changed: fact(
    { service: 'text', work: 'text' },
    ({ service, work }) => `the ${work} of ${service} has succeeded`,
  ),
  database_missing: row(
    { database: 'text', server: 'text' },
    ({ database, server }) => `the server ${server} was restored without its database ${database}`,
    (_about, { server }) =>
      advise`an operator must restore it, or do without it. For the choices: ${commandFor('explainSubject', { subject: server })}`,
  ),
  database_change_failed: row(
    { service: 'text', problem: 'text' },
    ({ problem }) => problem,
    (_about, { service }) =>
      advise`fix the cause, and run the command again. To acknowledge it instead: ${commandFor('cancelActivity', { kind: 'database-change', name: service })}`,
  ),
} as const;
