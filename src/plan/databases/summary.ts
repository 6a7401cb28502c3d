// Says in plain words what a change does to managed databases. Pure.
// Guarantees: a field counts as internal only if nothing but the service's `databases` changes it.
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { SecretUse, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { marker } from '#model/databases/marker.ts';
import { requestedDatabasesOf, sqlNameOf, urlSecretOf } from '#model/databases/requests.ts';
import { jobNameOf } from './records.ts';
import { restartsForPassword } from './rotation-steps.ts';

/** Returns the database that a job of `databaseJobOf` creates, in words. */
export function databaseTitleOf({ metadata, run }: Service): string {
  return `database ${run?.env?.['DATABASE']} on the server ${metadata?.[marker]?.split('/')[0]}`;
}

function hasVariable(service: Service | undefined, name: string): boolean {
  const { env, secrets = [] } = service?.run ?? {};
  return [env, ...secrets.map(({ variables }) => variables)].some(
    (variables) => variables && Object.hasOwn(variables, name),
  );
}

/** Returns a sentence for each database that a service gets or loses. Without `before`, the service is new. */
export function describeDatabases(before: Service | undefined, after: Service): string[] {
  const oldDatabases = before ? requestedDatabasesOf(before) : [];
  const newDatabases = requestedDatabasesOf(after);
  const removed = oldDatabases.filter((database) => !newDatabases.some((other) => sameJson(database, other)));
  const added = newDatabases.filter((database) => !oldDatabases.some((other) => sameJson(database, other)));

  const restarts = before !== undefined && restartsForPassword(after) && !updateSettingsOf(after).paused;
  const named = (database: (typeof newDatabases)[number]): string =>
    `the database ${sqlNameOf(database)} on the server ${database.server}`;
  return [
    ...removed.map(
      (database) =>
        `it ${restarts ? 'restarts without' : 'loses'} ${database.env}; ${named(database)} stays, with its data`,
    ),
    ...added.map(
      (database) =>
        `it ${restarts ? 'restarts with' : 'gets'} ${database.env}, the connection string of ${named(database)}${hasVariable(before, database.env) ? ', in place of its present value' : ''}`,
    ),
  ];
}

/**
 * Returns a predicate for a diff of two versions of a service: whether the difference at a JSON path only follows from
 * its `databases`. Each database adds a secret with its URL to `run.secrets`, and its job to `after`. A difference in
 * those lists follows from `databases` if the rest of the list is equal, or if it is at the index of such a secret.
 */
export function followsFromDatabases(before: Service | undefined, after: Service): (path: string) => boolean {
  const replaced = requestedDatabasesOf(after).flatMap(({ env }) => (hasVariable(before, env) ? env : []));
  /**
   * The secret with the environment variables of a stack's service loses those that a database replaces, and may
   * vanish.
   */
  const withoutReplaced = (use: SecretUse): unknown[] => {
    if (!use.variables || replaced.length === 0) return [use];
    return Object.entries(use.variables).filter(([name]) => !replaced.includes(name));
  };

  const sides = [before, after].map((service) => {
    const requests = service ? requestedDatabasesOf(service) : [];
    const uses = service?.run?.secrets ?? [];
    const isUrl = uses.map((use) =>
      requests.some((request) => request.env === use.env && urlSecretOf(request).name === use.name),
    );
    const jobs = requests.map(jobNameOf);
    return {
      isUrl,
      secrets: uses.flatMap((use, index) => (isUrl[index] ? [] : withoutReplaced(use))),
      after: service?.after?.filter((job) => !jobs.includes(job)) ?? [],
    };
  });
  const isOtherwiseSame = (field: 'after' | 'secrets'): boolean => sameJson(sides[0]?.[field], sides[1]?.[field]);

  return (path) => {
    const [, field, index] = /^\$\.(after|databases|run\.secrets)(?:\[(\d+)\]|$)/.exec(path) ?? [];
    if (field === undefined) return false;
    if (field !== 'run.secrets') return field === 'databases' || isOtherwiseSame('after');
    return (
      isOtherwiseSame('secrets') || (index !== undefined && sides.every(({ isUrl }) => isUrl[Number(index)] ?? true))
    );
  };
}
