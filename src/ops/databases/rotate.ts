// Requests new passwords for the databases of a server.
// Guarantees: the user stores every value and allows it in each grant, so the controller only switches between
// versions. No version becomes current here. If a previous rotation has added a password, this one continues with it.
import { advise, commandFor } from '#model/core/advice.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type SecretId, secretKey } from '#model/secrets/secrets.ts';
import { pausedError } from '#ops/apps/rollouts.ts';
import type { OpContext } from '#ops/core/context.ts';
import { addGrant } from '#ops/grants/grants.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import {
  consumersOfDatabase,
  databaseJobOf,
  databasesOn,
  newLogin,
  type Server,
  urlOf,
} from '#plan/databases/records.ts';
import { type Database, sqlNameOf } from '#model/databases/requests.ts';
import {
  restartsForPassword,
  type RotationPhase,
  rotationPhases,
  secretOfPhase,
} from '#plan/databases/rotation-steps.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { readLastChange, requestChange, type RequestedChange } from './change.ts';
import { newPassword, readLogins } from './provide.ts';
import { readServer } from './servers.ts';
import { checkWritten, writeJobs } from './steps.ts';

type Staged = NonNullable<DatabaseChange['rotation']>['databases'][number];

/** The result of `startDatabaseRotation`. */
export interface StartedRotation extends RequestedChange {
  /** As `db list` names them. */
  databases: string[];
}

/**
 * Makes the controller replace the password of a database; without `database`, of all on the server. Throws
 * `not_found`, `conflict`, `invalid_argument`, `GrantNeeded`, and as `Secrets`.
 * @role deployer for stacks, changes
 */
export async function startDatabaseRotation(
  context: SecretsContext,
  { database: only, server: name, ...consent }: Consent & { server: string; database?: string | undefined },
): Promise<StartedRotation> {
  const server = await readServer(context, name);
  const services = await readRecords(context, 'service');
  const databases = databasesOn(server.service, services).filter(
    (database) => (only ?? sqlNameOf(database)) === sqlNameOf(database),
  );
  if (databases.length === 0)
    throw new PhotonError('not_found', `has no database${only === undefined ? '' : ` ${only}`}`, {
      where: `service/${name}`,
      next: advise`To list them: ${commandFor('listDatabases')}`,
    });
  const names = databases.map(sqlNameOf);
  const namesIn = ({ rotation }: DatabaseChange) => rotation?.databases.map(sqlNameOf);
  const last = await readLastChange(context, name, (open) => sameJson(namesIn(open), names));
  if (last.change && last.change.outcome === undefined)
    return { request_id: last.change.request_id, under_way: true, databases: names };
  const paused = databases
    .flatMap((database) => consumersOfDatabase(database, services))
    .find((service) => restartsForPassword(service) && updateSettingsOf(service).paused);
  if (paused) throw pausedError(paused.name);
  const secrets = databases.flatMap((database) =>
    rotationPhases.map((phase) => secretOfPhase(server, database, phase)),
  );
  const consumers = services
    .filter((service) => !isOneOff(service) && secrets.some((id) => usesSecret(service, id)))
    .map((service) => service.name);
  checkWritten(await addGrant(context, { services: consumers, ...consent }));
  await checkMayRenew(context, consumers);
  // After an upgrade, the jobs still have the previous image.
  await writeJobs(
    context,
    databases.map((database) => databaseJobOf(server, database)),
  );
  const staged: Staged[] = [];
  for (const database of databases) staged.push(await stageVersions(context, server, database));
  for (const service of await servicesWithVersionBoundGrants(context, consumers))
    await allowVersions(context, server, service, staged);
  const request = { request_id: context.random.hex(3), rotation: { databases: staged, done: 0 } };
  return { ...(await requestChange(context, server.service, last, request)), databases: names };
}

function usesSecret(service: Service, id: SecretId): boolean {
  return secretsOf(service).some((used) => secretKey(used) === secretKey(id));
}

/** Returns those of the services whose grants hold only for the present versions of their secrets. */
async function servicesWithVersionBoundGrants(context: OpContext, names: readonly string[]): Promise<Service[]> {
  const records = new GrantRecords(context);
  const grants = new Map((await records.valid('grant')).map((grant) => [grant.service, grant]));
  return (await records.valid('service')).filter(
    (service) => names.includes(service.name) && isGrantedAsItIs(service, grants.get(service.name)),
  );
}

/** Throws if a new password would outdate the grant of a consumer, and the caller may not grant host access. */
async function checkMayRenew(context: OpContext, consumers: readonly string[]): Promise<void> {
  const granted = (await servicesWithVersionBoundGrants(context, consumers)).map(({ name }) => name);
  if (granted.length === 0 || (await new GrantRecords(context).mayGrant())) return;
  const problem = `the host access of ${granted.join(', ')} is not granted for a new password, and only an operator can grant it`;
  throw new PhotonError('invalid_argument', `${problem}; nothing was written`, {
    next: 'Ask an operator to run this command',
  });
}

/**
 * Stores a secret version for each phase of a password rotation, without making it current: the new and the old login
 * (`adding`), the URL with the new one (`switching`), and the new login alone (`removing`). Returns the versions.
 */
async function stageVersions(context: SecretsContext, server: Server, database: Database): Promise<Staged> {
  const stored = await readLogins(context, server, database);
  // Two logins mean that a previous rotation was interrupted: continue with its new one.
  const logins = stored.length > 1 ? stored : [newLogin(server, database, newPassword(context), stored[0]), ...stored];
  const [newestLogin = ''] = logins;
  return withSecrets(context, async (secrets) => {
    const stage = (phase: RotationPhase, text: string) =>
      secrets.stage({ ...secretOfPhase(server, database, phase), value: Buffer.from(text) });
    return {
      name: database.name,
      ...(database.stack !== undefined && { stack: database.stack }),
      adding: await stage('adding', logins.join('')),
      switching: await stage('switching', urlOf(server, database, newestLogin)),
      removing: await stage('removing', newestLogin),
    };
  });
}

/** Lets the controller renew the grant of a service for the versions that the service will get. */
async function allowVersions(
  context: OpContext,
  server: Server,
  service: Service,
  staged: readonly Staged[],
): Promise<void> {
  const versions = staged.flatMap((secret) =>
    rotationPhases.flatMap((phase) =>
      usesSecret(service, secretOfPhase(server, { ...secret, server: server.service.name }, phase))
        ? secret[phase]
        : [],
    ),
  );
  // A rotation on another server may be under way.
  await changeRecord(context, 'grant', [service.name], (grant) => ({
    ...grant,
    next_versions: [...new Set([...(grant.next_versions ?? []), ...versions])].slice(-256),
  }));
}
