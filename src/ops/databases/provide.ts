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
  sqlNameOf,
  urlOf,
  withDatabases,
} from '#plan/databases/records.ts';
import { policyIdOf } from '#plan/network/policies/policy-payer.ts';
import { type Database, requestedDatabasesOf, urlSecretOf } from '#model/databases/requests.ts';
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

/** The records that the rights of one context write. */
interface Part {
  context: SecretsContext;
  /** All that the context sees, and the planned jobs. */
  services: Map<string, Service>;
  jobs: Map<string, Service>;
  policies: Map<string, MTLSPolicy>;
  contents: Map<string, SecretContent>;
}

async function openPart(context: SecretsContext, desired: readonly Service[]): Promise<Part> {
  const services = new Map(
    [...(await readRecords(context, 'service')), ...desired].map((service) => [service.name, service]),
  );
  return { context, services, jobs: new Map(), policies: new Map(), contents: new Map() };
}

const recordsOf = ({ contents, jobs, policies }: Part) => ({
  jobs: [...jobs.values()],
  policies: [...policies.values()],
  contents: [...contents.values()],
});

/**
 * Plans the records for the databases of these services. Throws `invalid_argument`, `invalid_record`, and as `Secrets`.
 */
export async function planDatabases(context: SecretsContext, desired: readonly Service[]): Promise<Provision> {
  const apps = desired.map(withDatabases);
  const asking = apps.filter((app) => requestedDatabasesOf(app).length > 0);
  /** By the name of their server. */
  const shared = new Map<string, Part>();
  const writeShared = async (): Promise<void> => {
    for (const part of shared.values()) await writePart(part);
  };
  if (asking.length === 0) return { apps, jobs: [], policies: [], contents: [], writeShared };
  const { environment } = (await readValid(context, 'cluster', [])).record;
  const own = await openPart(context, desired);
  const allow = ({ policies }: Part, { name, stack }: Service, server: string): void => {
    const names = { policy_id: policyIdOf(name, server), source_service: name, target_service: server };
    policies.set(names.policy_id, { ...names, environment, access: 'allow', ...(stack !== undefined && { stack }) });
  };
  for (const app of asking) {
    checkChange('service', [app.name], app);
    for (const database of requestedDatabasesOf(app)) {
      const part = await partFor(own, shared, app, database);
      allow(own, app, database.server);
      if (!part || part.jobs.has(jobNameOf(database))) continue;
      const server = usableServer(part, app, database, part !== own);
      const job = databaseJobOf(server, database);
      const { logins, url } = await missingSecrets(part.context, server, database, part.services.has(job.name));
      if (logins) part.contents.set(secretKey(logins), logins);
      if (url) own.contents.set(secretKey(url), url);
      part.jobs.set(job.name, job);
      part.services.set(job.name, job);
      allow(part, job, database.server);
    }
  }
  return { apps, ...recordsOf(own), writeShared };
}

async function writePart(part: Part): Promise<void> {
  const { context } = part;
  const { contents, jobs, policies } = recordsOf(part);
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

/** Returns the part that creates the database; undefined if it exists on a server on which the user may create none. */
async function partFor(
  own: Part,
  shared: Map<string, Part>,
  app: Service,
  database: Database,
): Promise<Part | undefined> {
  const { context, services } = own;
  const { server: name, stack } = database;
  if (stack === undefined) return own;
  if (services.get(`${stack}-${name}`)?.stack === stack)
    throw invalidDatabaseError(
      app,
      `in its stack, the name ${name} means ${stack}-${name}`,
      `Write server: ${stack}-${name}, or rename that service`,
    );
  const { principal } = context;
  if (!principal || hasRole(principal, 'deployer', services.get(name)?.stack) || !hasRole(principal, 'deployer', stack))
    return own;
  const lent = await context.asDeployerOfServer?.(name, stack);
  if (lent) {
    // Without the user's documents: one of them could pose as the server, and its image would get the administrator's
    // password.
    shared.set(name, shared.get(name) ?? (await openPart(lent, [])));
    return shared.get(name);
  }
  if (await hasSecret(context, urlSecretOf(database))) return undefined;
  throw invalidDatabaseError(
    app,
    `it has no database on ${name} yet, and no server of that name allows the stack ${stack} to create one`,
    advise`Ask an operator to run: ${commandFor('allowDatabases', { server: name, stack })}. For a server in your stack: ${commandFor('createDatabaseServer', { image: 'IMAGE', name: 'NAME', stack })}`,
  );
}

/** Returns the server for a database that an app asks for. Throws if it is missing, or cannot take that database. */
function usableServer({ services }: Part, app: Service, database: Database, isShared: boolean): Server {
  const refusal = (why: string, next: string | Advice): PhotonError => invalidDatabaseError(app, why, next);
  const { server: name, stack } = database;
  const service = services.get(name);
  const server = serverOf(service);
  if (!server)
    throw refusal(
      `there is no database server ${name}`,
      advise`To create it: ${commandFor('createDatabaseServer', { image: 'postgres:17', name })}`,
    );
  const present = databasesOn(server.service, services.values());
  const job = jobNameOf(database);
  if (services.has(job) && !present.some((database) => jobNameOf(database) === job))
    throw refusal(`another service has the name of its job, ${job}`, 'Delete that service');
  if (
    isShared &&
    !services.has(job) &&
    present.filter((database) => database.stack === stack).length >= maxDatabasesOfStack
  )
    throw refusal(
      `the stack ${stack} has ${maxDatabasesOfStack} databases on ${name}, which is the limit for its deployers`,
      'Ask a deployer of the cluster to deploy it once',
    );
  const other = server.engine.isSingle && present.find((database) => jobNameOf(database) !== job);
  if (other)
    throw refusal(
      `${name} cannot keep the data of two apps apart, and has the database ${sqlNameOf(other)}`,
      advise`Create another server: ${commandFor('createDatabaseServer', { image: server.image, name: 'NAME' })}`,
    );
  return server;
}

/**
 * Returns the secrets that a database still needs. Without a job, the URL is replaced: a deployer of the app may have
 * prepared it.
 */
async function missingSecrets(
  context: SecretsContext,
  server: Server,
  database: Database,
  hasJob: boolean,
): Promise<{ logins?: SecretContent; url?: SecretContent }> {
  const logins = loginsSecretOf(server, database);
  const url = urlSecretOf(database);
  const isKnown = await hasSecret(context, logins);
  if (hasJob && isKnown && (await hasSecret(context, url))) return {};
  const [login = newLogin(server, database, newPassword(context))] = isKnown
    ? await readLogins(context, server, database)
    : [];
  return {
    ...(!isKnown && { logins: { ...logins, value: Buffer.from(login) } }),
    url: { ...url, value: Buffer.from(urlOf(server, database, login)) },
  };
}
