// Turns the `databases` of services into secrets, jobs and policies, for `apply` and `stack deploy`.
// Guarantees: planning writes nothing. Only a deployer of the server's stack, or of a stack that the server allows,
// creates a database. Needs a controller only if a secret is missing.
import { type Advice, advise, commandFor, commandName } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { type SecretContent, secretKey, secretTitle } from '#model/secrets/secrets.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import type { OpContext } from '#ops/core/context.ts';
import { ensureRun } from '#ops/jobs/runs.ts';
import { checkChange, hasSecret, readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { planSecrets, writeSecrets } from '#ops/secrets/change.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { hasRole } from '#plan/access/principal.ts';
import {
  databaseJobOf,
  databasesOn,
  isLogin,
  jobNameOf,
  loginsSecretOf,
  maxDatabasesOfStack,
  newLogin,
  type Server,
  serverOf,
  urlOf,
  withDatabases,
} from '#plan/databases/records.ts';
import { policyIdOf } from '#plan/network/policies/policy-payer.ts';
import { type Database, requestedDatabasesOf, sqlNameOf, urlSecretOf } from '#model/databases/requests.ts';
import { checkWritten } from './steps.ts';

/** What the databases of some apps need. The caller writes it, and gives each job a run. */
export interface Provision {
  /** The given services, in their order. */
  apps: Service[];
  jobs: Service[];
  policies: MTLSPolicy[];
  contents: SecretContent[];
  /**
   * Writes and runs the jobs on servers that only allow the app's stack. The user cannot see them. Throws as
   * `writeSecrets`.
   */
  writeShared: () => Promise<void>;
}

export const newPassword = ({ random }: OpContext): string => random.hex(24);

/**
 * Reads the logins of a database. Throws `invalid_argument` for any other line: a deployer of the server's stack can
 * change the secret.
 */
export async function readLogins(context: SecretsContext, server: Server, database: Database): Promise<string[]> {
  const id = loginsSecretOf(server, database);
  const { value } = await withSecrets(context, (secrets) => secrets.read(id));
  const lines = value.toString().split(/(?<=\n)/);
  if (lines.every((line) => isLogin(server, database, line))) return lines;
  throw new PhotonError(
    'invalid_argument',
    `could not build the URL of ${sqlNameOf(database)}: its secret has a line that is no generated login`,
    {
      where: secretTitle(id),
      next: advise`Find out who changed it with ${commandFor('listAudit')}, and restore its previous value`,
    },
  );
}

/** Planned records, with the context that has the rights to write them: the user's, or one for a shared server. */
interface WriteBatch {
  context: SecretsContext;
  /** All that the context sees, and the planned jobs. */
  services: Map<string, Service>;
  jobs: Map<string, Service>;
  policies: Map<string, MTLSPolicy>;
  contents: Map<string, SecretContent>;
}

async function newBatch(context: SecretsContext, desired: readonly Service[]): Promise<WriteBatch> {
  const services = new Map(
    [...(await readRecords(context, 'service')), ...desired].map((service) => [service.name, service]),
  );
  return { context, services, jobs: new Map(), policies: new Map(), contents: new Map() };
}

const recordsOf = ({ contents, jobs, policies }: WriteBatch) => ({
  jobs: [...jobs.values()],
  policies: [...policies.values()],
  contents: [...contents.values()],
});

/**
 * Plans what these services need for their databases: for each database a job that creates it, the secrets with its
 * login and URL, and policies that allow the calls to its server. Writes nothing. Throws `invalid_argument`,
 * `invalid_record`, and as `Secrets`.
 */
export async function planDatabases(context: SecretsContext, desired: readonly Service[]): Promise<Provision> {
  const apps = desired.map(withDatabases);
  const appsWithDatabases = apps.filter((app) => requestedDatabasesOf(app).length > 0);
  /** By the name of their server. */
  const sharedServerBatches = new Map<string, WriteBatch>();
  const writeShared = async (): Promise<void> => {
    for (const batch of sharedServerBatches.values()) await writeBatch(batch);
  };
  if (appsWithDatabases.length === 0) return { apps, jobs: [], policies: [], contents: [], writeShared };
  const { environment } = (await readValid(context, 'cluster', [])).record;
  const userBatch = await newBatch(context, desired);
  const addAllowPolicy = ({ policies }: WriteBatch, { name, stack }: Service, server: string): void => {
    const names = { policy_id: policyIdOf(name, server), source_service: name, target_service: server };
    policies.set(names.policy_id, { ...names, environment, access: 'allow', ...(stack !== undefined && { stack }) });
  };
  for (const app of appsWithDatabases) {
    checkChange('service', [app.name], app);
    for (const database of requestedDatabasesOf(app)) {
      const batch = await batchFor(userBatch, sharedServerBatches, app, database);
      addAllowPolicy(userBatch, app, database.server);
      if (!batch || batch.jobs.has(jobNameOf(database))) continue;
      const server = usableServer(batch, app, database, batch !== userBatch);
      const job = databaseJobOf(server, database);
      const { logins, url } = await missingSecrets(batch.context, server, database, batch.services.has(job.name));
      if (logins) batch.contents.set(secretKey(logins), logins);
      if (url) userBatch.contents.set(secretKey(url), url);
      batch.jobs.set(job.name, job);
      batch.services.set(job.name, job);
      addAllowPolicy(batch, job, database.server);
    }
  }
  return { apps, ...recordsOf(userBatch), writeShared };
}

/** Writes the secrets, jobs and policies of a batch, and starts each job unless it runs or has succeeded. */
async function writeBatch(batch: WriteBatch): Promise<void> {
  const { context } = batch;
  const { contents, jobs, policies } = recordsOf(batch);
  const manifests = [...jobs, ...policies].map((record) => manifestOf(context, record, 'databases'));
  // With `isNew`, the second of two concurrent deployments fails before it stores a URL with another password.
  const written = await withSecrets(context, async (secrets) =>
    writeSecrets(context, secrets, await planSecrets(context, secrets, contents, manifests), { isNew: true }),
  );
  checkWritten(written);
  for (const { name } of jobs) await ensureRun(context, (await readValid(context, 'service', [name])).record);
}

/** Throws `invalid_argument` if an app needs a new database, for operations that write only one record. */
export function refuseNewDatabases(app: Service): void {
  const missing = requestedDatabasesOf(app).find(
    (database) =>
      !app.run?.secrets?.some(({ env, name }) => env === database.env && name === urlSecretOf(database).name),
  );
  if (!missing) return;
  throw new PhotonError(
    'invalid_argument',
    `its database on ${missing.server} needs further records; nothing was written`,
    {
      where: `service/${app.name}`,
      next: advise`Use ${commandName('apply')}, which writes them`,
    },
  );
}

function invalidDatabaseError(app: Service, why: string, next: string | Advice): PhotonError {
  return new PhotonError('invalid_argument', `${why}; nothing was written`, { where: `service/${app.name}`, next });
}

/**
 * Returns the batch whose rights can create a database: the user's, or one with the rights of the server's deployer if
 * that server allows the app's stack. If neither can, returns undefined for an existing database, and otherwise throws.
 */
async function batchFor(
  userBatch: WriteBatch,
  sharedServerBatches: Map<string, WriteBatch>,
  app: Service,
  database: Database,
): Promise<WriteBatch | undefined> {
  const { context, services } = userBatch;
  const { server: name, stack } = database;
  if (stack === undefined) return userBatch;
  if (services.get(`${stack}-${name}`)?.stack === stack)
    throw invalidDatabaseError(
      app,
      `in its stack, the name ${name} means ${stack}-${name}`,
      `Write server: ${stack}-${name}, or rename that service`,
    );
  const { principal } = context;
  if (!principal || hasRole(principal, 'deployer', services.get(name)?.stack) || !hasRole(principal, 'deployer', stack))
    return userBatch;
  const serverDeployerContext = await context.asDeployerOfServer?.(name, stack);
  if (serverDeployerContext) {
    // Without the user's documents: one of them could pose as the server, and its image would get the administrator's
    // password.
    sharedServerBatches.set(name, sharedServerBatches.get(name) ?? (await newBatch(serverDeployerContext, [])));
    return sharedServerBatches.get(name);
  }
  if (await hasSecret(context, urlSecretOf(database))) return undefined;
  throw invalidDatabaseError(
    app,
    `it has no database on ${name} yet, and no server of that name allows the stack ${stack} to create one`,
    advise`Ask an operator to run: ${commandFor('allowDatabases', { server: name, stack })}. For a server in your stack: ${commandFor('createDatabaseServer', { image: 'IMAGE', name: 'NAME', stack })}`,
  );
}

/** Returns the server for a database that an app asks for. Throws if it is missing, or cannot take that database. */
function usableServer({ services }: WriteBatch, app: Service, database: Database, isShared: boolean): Server {
  const refusal = (why: string, next: string | Advice): PhotonError => invalidDatabaseError(app, why, next);
  const { server: name, stack } = database;
  const service = services.get(name);
  const server = serverOf(service);
  if (!server)
    throw refusal(
      `there is no database server ${name}`,
      advise`To create it: ${commandFor('createDatabaseServer', { image: 'postgres:17', name })}`,
    );
  const existingDatabases = databasesOn(server.service, services.values());
  const jobName = jobNameOf(database);
  if (services.has(jobName) && !existingDatabases.some((database) => jobNameOf(database) === jobName))
    throw refusal(`another service has the name of its job, ${jobName}`, 'Delete that service');
  if (
    isShared &&
    !services.has(jobName) &&
    existingDatabases.filter((database) => database.stack === stack).length >= maxDatabasesOfStack
  )
    throw refusal(
      `the stack ${stack} has ${maxDatabasesOfStack} databases on ${name}, which is the limit for its deployers`,
      'Ask a deployer of the cluster to deploy it once',
    );
  const other = server.engine.isSingle && existingDatabases.find((database) => jobNameOf(database) !== jobName);
  if (other)
    throw refusal(
      `${name} cannot keep the data of two apps apart, and has the database ${sqlNameOf(other)}`,
      advise`Create another server: ${commandFor('createDatabaseServer', { image: server.image, name: 'NAME' })}`,
    );
  return server;
}

/**
 * Returns the secrets to write for a database: its logins if they are missing, and its URL. An existing URL is kept
 * only if the job and the logins exist too: otherwise a deployer of the app may have planted it.
 */
async function missingSecrets(
  context: SecretsContext,
  server: Server,
  database: Database,
  hasJob: boolean,
): Promise<{ logins?: SecretContent; url?: SecretContent }> {
  const logins = loginsSecretOf(server, database);
  const url = urlSecretOf(database);
  const hasLogins = await hasSecret(context, logins);
  if (hasJob && hasLogins && (await hasSecret(context, url))) return {};
  const [login = newLogin(server, database, newPassword(context))] = hasLogins
    ? await readLogins(context, server, database)
    : [];
  return {
    ...(!hasLogins && { logins: { ...logins, value: Buffer.from(login) } }),
    url: { ...url, value: Buffer.from(urlOf(server, database, login)) },
  };
}
