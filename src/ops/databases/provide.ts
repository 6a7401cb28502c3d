// Turns the `databases` of services into secrets, jobs and policies, for `apply` and `stack deploy`.
// Guarantees: writes nothing. Only a deployer of the server's stack creates a database. Needs a controller only if a secret is missing.
import { PhotonError } from '#model/errors.ts';
import type { MTLSPolicy, Service } from '#model/generated.ts';
import { type SecretContent, type SecretId, secretKey } from '#model/secrets.ts';
import type { OpContext } from '#ops/context.ts';
import { checkChange, readValid } from '#ops/records/change.ts';
import { entryOf, listKind, readOne } from '#ops/records/read.ts';
import { type SecretsContext, withSecrets } from '#ops/secrets/context.ts';
import { hasRole } from '#plan/access/person.ts';
import {
  type Database,
  databasesOn,
  jobNameOf,
  jobOf,
  loginsSecretOf,
  newLogin,
  requestsOf,
  type Server,
  serverOf,
  sqlNameOf,
  urlOf,
  urlSecretOf,
  withDatabases,
} from '#plan/databases/records.ts';
import { policyIdOf } from '#plan/stacks/policies.ts';

/** What the databases of some apps need. The caller writes it, and gives each job a run. */
export interface Provision {
  /** The given services, in their order. */
  apps: Service[];
  jobs: Service[];
  policies: MTLSPolicy[];
  contents: SecretContent[];
}

export async function readServices(context: OpContext): Promise<Service[]> {
  return (await listKind(context, 'service')).flatMap((found) => (entryOf(found)?.record as Service | undefined) ?? []);
}

export async function hasSecret(context: OpContext, { name, scope }: SecretId): Promise<boolean> {
  return (await readOne(context, 'secret', [scope, name])) !== undefined;
}

export const newPassword = ({ random }: OpContext): string => random.hex(24);

/** The lines of the secret. */
export async function readLogins(context: SecretsContext, id: SecretId): Promise<string[]> {
  const { value } = await withSecrets(context, (secrets) => secrets.read(id));
  return value.toString().match(/.+\n/g) ?? [];
}

/** Throws `invalid_argument`, `invalid_record`, and as `Secrets`. */
export async function planDatabases(context: SecretsContext, given: readonly Service[]): Promise<Provision> {
  const apps = given.map(withDatabases);
  const asking = apps.filter((app) => requestsOf(app).length > 0);
  if (asking.length === 0) return { apps, jobs: [], policies: [], contents: [] };
  const { environment } = (await readValid(context, 'cluster', [])).record;
  const services = new Map([...(await readServices(context)), ...given].map((one) => [one.name, one]));
  const [jobs, policies, contents] = [new Map<string, Service>(), new Map<string, MTLSPolicy>(), new Map<string, SecretContent>()];
  const allow = ({ name, stack }: Service, server: string): void => {
    const names = { policy_id: policyIdOf(name, server), source_service: name, target_service: server };
    policies.set(names.policy_id, { ...names, environment, access: 'allow', ...(stack !== undefined && { stack }) });
  };
  for (const app of asking) {
    checkChange('service', [app.name], app);
    for (const database of requestsOf(app)) {
      const server = await usableServer(context, app, database, services);
      allow(app, database.server);
      if (!server || jobs.has(jobNameOf(database))) continue;
      const job = jobOf(server, database);
      for (const content of await missingSecrets(context, server, database, services.has(job.name)))
        contents.set(secretKey(content), content);
      jobs.set(job.name, job);
      services.set(job.name, job);
      allow(job, database.server);
    }
  }
  return { apps, jobs: [...jobs.values()], policies: [...policies.values()], contents: [...contents.values()] };
}

/** For operations that write only one record. Throws `invalid_argument`. */
export function refuseNewDatabases(app: Service): void {
  const missing = requestsOf(app).find(
    (one) => !app.run?.secrets?.some(({ env, name }) => env === one.env && name === urlSecretOf(one).name),
  );
  if (!missing) return;
  throw new PhotonError('invalid_argument', `its database on ${missing.server} needs further records; nothing was written`, {
    where: `service/${app.name}`,
    next: 'Use photoncloud-ctl apply, which writes them',
  });
}

/** Undefined if the database exists on a server that the person does not manage. */
async function usableServer(
  context: OpContext,
  app: Service,
  database: Database,
  services: ReadonlyMap<string, Service>,
): Promise<Server | undefined> {
  const refusal = (why: string, next: string): PhotonError =>
    new PhotonError('invalid_argument', `${why}; nothing was written`, { where: `service/${app.name}`, next });
  const { server: name, stack } = database;
  if (stack !== undefined && services.get(`${stack}-${name}`)?.stack === stack)
    throw refusal(`in its stack, the name ${name} means ${stack}-${name}`, `Write server: ${stack}-${name}, or rename that service`);
  const service = services.get(name);
  const { person } = context;
  if (person && !hasRole(person, 'deployer', service?.stack) && hasRole(person, 'deployer', stack)) {
    if (await hasSecret(context, urlSecretOf(database))) return undefined;
    throw refusal(
      `it has no database on ${name} yet, and your stacks have no such server`,
      'Ask a deployer of the cluster to deploy it once, or create a server in your stack: photoncloud-ctl db create --stack',
    );
  }
  const server = serverOf(service);
  if (!server) throw refusal(`there is no database server ${name}`, `To create it: photoncloud-ctl db create postgres:17 ${name}`);
  const present = databasesOn(server.service, services.values());
  const job = jobNameOf(database);
  if (services.has(job) && !present.some((one) => jobNameOf(one) === job))
    throw refusal(`another service has the name of its job, ${job}`, 'Delete that service');
  const other = server.engine.isSingle && present.find((one) => jobNameOf(one) !== job);
  if (other)
    throw refusal(
      `${name} cannot keep the data of two apps apart, and has the database ${sqlNameOf(other)}`,
      `Create another server: photoncloud-ctl db create ${server.image} NAME`,
    );
  return server;
}

/** Without a job, the URL is replaced: a deployer of the app may have prepared it. */
async function missingSecrets(context: SecretsContext, server: Server, database: Database, hasJob: boolean): Promise<SecretContent[]> {
  const [logins, url] = [loginsSecretOf(server, database), urlSecretOf(database)];
  const isKnown = await hasSecret(context, logins);
  if (hasJob && isKnown && (await hasSecret(context, url))) return [];
  const [login = newLogin(server, database, newPassword(context))] = isKnown ? await readLogins(context, logins) : [];
  return [...(isKnown ? [] : [{ ...logins, value: Buffer.from(login) }]), { ...url, value: Buffer.from(urlOf(server, database, login)) }];
}
