// Warns of a change of a password that a database image reads only when it creates its data. Pure.
import { commandLine } from '#model/core/advice.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretPathOf } from '#model/secrets/secrets.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { isOfDatabase } from './records.ts';

const sql = (client: string, accounts: string) => (service: string) =>
  `${commandLine('exec', { service, command: [client, '-u', 'root', '-p'] })}, with root's old password, and there: ALTER USER ${accounts}`;
const ofRoot = "IF EXISTS root@'%' IDENTIFIED BY 'NEW', root@localhost IDENTIFIED BY 'NEW';";
const userStatement = "NAME IDENTIFIED BY 'NEW';";

/** How to change each password in the database. The images of MariaDB also read the variables of MySQL. */
const steps: Readonly<Record<string, (service: string) => string>> = {
  POSTGRES_PASSWORD: (service) =>
    commandLine('exec', {
      service,
      command: ['sh', '-c', `psql -U "\${POSTGRES_USER:-postgres}" -c "\\password" postgres`],
    }),
  MARIADB_ROOT_PASSWORD: sql('mariadb', ofRoot),
  MARIADB_PASSWORD: sql('mariadb', userStatement),
  MYSQL_ROOT_PASSWORD: sql('mysql', ofRoot),
  MYSQL_PASSWORD: sql('mysql', userStatement),
  MONGO_INITDB_ROOT_PASSWORD: (service) =>
    `${commandLine('exec', { service, command: ['mongosh', '-u', 'NAME', 'admin'] })}, with the old password, and there: db.changeUserPassword("NAME", passwordPrompt())`,
};

/**
 * Returns a text that changes whenever the password in the environment variable `name` does: its value, or the version
 * of its secret. If `NAME_FILE` is set, it is the version of the secret file at that path. Returns undefined if neither
 * is set.
 */
function fingerprintOf({ env = {}, secrets = [] }: Run, name: string): string | undefined {
  const valueOf = (variable: string): string | undefined =>
    env[variable] ??
    secrets.flatMap((use) => (use.env === variable ? use.version : use.variables?.[variable]) ?? [])[0];
  if (valueOf(`${name}_FILE`) === undefined) return valueOf(name);

  const path = env[`${name}_FILE`];
  const files = secrets.filter((use) => secretPathOf(use) !== undefined);
  if (path !== undefined) return files.find((use) => secretPathOf(use) === normalizePath(path))?.version ?? '';
  // The path is encrypted, as in each compose file, so it may be that of any file.
  const likely = files.filter((use) => /pass|pw|root/i.test(`${use.name} ${use.target}`));
  return (likely.length > 0 ? likely : files).map(({ version }) => version).join();
}

/**
 * Returns a warning for each password variable that a change sets or changes on a database container. Its image reads
 * the variable only when it creates its data, so the old password stays valid. There is none for a server of `db
 * create`, or if the service starts on other volumes.
 */
export function passwordWarnings(before: Service | undefined, after: Service): string[] {
  const oldRun = before?.run;
  const newRun = after.run;
  if (!oldRun || !newRun || !holdsDatabase(after) || isOfDatabase(after)) return [];

  const oldSources = dataVolumes(oldRun).map(({ source }) => source);
  const newSources = dataVolumes(newRun).map(({ source }) => source);
  const keepsData =
    newSources.length > 0 ? newSources.some((source) => oldSources.includes(source)) : oldSources.length === 0;
  if (!keepsData) return [];

  return Object.entries(steps).flatMap(([name, step]) => {
    const fingerprint = fingerprintOf(newRun, name);
    if (fingerprint === undefined || fingerprint === fingerprintOf(oldRun, name)) return [];
    const command = /mariadb/.test(newRun.image ?? '')
      ? step(after.name).replace(' mysql -u', ' mariadb -u')
      : step(after.name);
    return `a database with data ignores a new ${name}, so the old password stays valid. Unless you have done so, change it in the database too: ${command} (all steps: ${commandLine('explainTopic', { topic: 'database-password' })})`;
  });
}
