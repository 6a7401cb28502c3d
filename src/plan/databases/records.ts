// The ordinary records that make a database server, and a database of an app (ADR 23). Pure.
// Guarantees: the name of a database contains its stack, so no choice of names leads to that of another stack. Only
// records in the server's stack name the administrator's password.
import { sha256Hex } from '#model/core/digest.ts';
import type { Resources, SecretUse, Service } from '#model/core/generated.ts';
import { marker } from '#model/databases/marker.ts';
import { type Database, requestedDatabasesOf, shortNameOf, sqlNameOf, urlSecretOf } from '#model/databases/requests.ts';
import { secretScopeOf, type SecretId, secretKey } from '#model/secrets/secrets.ts';
import { shortened } from '#model/apps/unit-names.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { type Engine, loginsFile, parseImage } from './engines.ts';

/** A service that `db create` made. */
export interface Server {
  service: Service;
  image: string;
  engine: Engine;
  version: number[];
}

/** Checks whether a `db` command created the service. */
export function isOfDatabase({ metadata }: Service): boolean {
  return metadata?.[marker] !== undefined;
}

/** Returns a service as a database server, with its engine and version; undefined for any other service. */
export function serverOf(service: Service | undefined): Server | undefined {
  const image = service?.run?.image ?? '';
  const parsed = parseImage(image);
  return service?.metadata?.[marker] === 'server' && parsed ? { service, image, ...parsed } : undefined;
}

/** Returns the mount at a server's data directory. */
export const dataVolumeOf = ({ engine, service, version }: Server) =>
  service.run?.volumes?.find(({ target }) => target === engine.dataPath(version[0] ?? 0));

/** In the `metadata` of a server: the stacks whose deployers may create databases on it, separated by commas. */
const stacksField = `${marker}.stacks`;

/** Each database is a job and a secret in the server's stack, so another stack gets only so many. */
export const maxDatabasesOfStack = 20;

/**
 * Returns the stacks whose deployers may create databases on a server that they do not manage. Empty if the service is
 * no server.
 */
export function allowedStacksOf(service: Service | undefined): string[] {
  return serverOf(service)?.service.metadata?.[stacksField]?.split(',') ?? [];
}

/** Returns the server with the stack added to `allowedStacksOf`, or removed from it. */
export function withAllowedStack(server: Service, stack: string, isAllowed: boolean): Service {
  const stacks = [
    ...allowedStacksOf(server).filter((candidate) => candidate !== stack),
    ...(isAllowed ? [stack] : []),
  ].toSorted();
  const { [stacksField]: _previous, ...others } = server.metadata ?? {};
  return { ...server, metadata: { ...others, ...(stacks.length > 0 && { [stacksField]: stacks.join(',') }) } };
}

/**
 * Returns the databases of a server. Each has a job that creates it, whose marker is `SERVER/SCOPE/NAME`. A job counts
 * only if it is in the server's stack, and its name matches a well-formed marker.
 */
export function databasesOn(server: Service, services: Iterable<Service>): Database[] {
  return [...services].flatMap((job) => {
    const [serverName, scope = '', name = ''] = job.metadata?.[marker]?.split('/') ?? [];
    if (serverName !== server.name || job.stack !== server.stack) return [];
    const database = { server: serverName, ...(scope !== secretScopeOf(undefined) && { stack: scope }), name };
    const isWellFormed =
      job.name === jobNameOf(database) && /^[a-z0-9-]+$/.test(name) && /^(_|[a-z0-9-]+)$/.test(scope);
    return isWellFormed ? [database] : [];
  });
}

const idOf = ({ name, server, stack }: Database): string => `${server}/${secretScopeOf(stack)}/${name}`;

/** Returns the name of the job that creates a database. A hash keeps it unique, although the rest may be shortened. */
export function jobNameOf(database: Database): string {
  const start = `${database.server}-${shortened(database.name, 20)}`.slice(0, 50).replace(/(?<!-)-+$/, '');
  return `${start}-${sha256Hex(idOf(database)).slice(0, 12)}`;
}

/** So that the names of its jobs begin with it. */
export const maxServerNameLength = 40;

export function adminSecretOf({ name, stack }: Pick<Service, 'name' | 'stack'>): SecretId {
  return { scope: secretScopeOf(stack), name: `database.${name}.admin` };
}

/**
 * Returns the id of the secret with the original passwords, in the server's stack. Omit `database` for a server that
 * has only one.
 */
export function loginsSecretOf({ engine, service }: Pick<Server, 'engine' | 'service'>, database?: Database): SecretId {
  const part = database && !engine.isSingle ? `.${sqlNameOf(database)}` : '';
  return { scope: secretScopeOf(service.stack), name: `database.${service.name}${part}.logins` };
}

/** Returns the services and jobs that get the URL of a database. */
export function consumersOfDatabase(database: Database, services: readonly Service[]): Service[] {
  return services.filter((service) =>
    secretsOf(service).some((used) => secretKey(used) === secretKey(urlSecretOf(database))),
  );
}

/**
 * Returns a line `USER PASSWORD` for `loginsFile`. If the engine allows only one password for a user, the user
 * alternates between `NAME.a` and `NAME.b`, so that both passwords work during a rotation. `current`: the line that it
 * replaces.
 */
export function newLogin({ engine }: Server, database: Database | undefined, password: string, current = ''): string {
  const user = database && !engine.isSingle ? sqlNameOf(database) : 'app';
  if (!engine.hasTwoUsers) return `${user} ${password}\n`;

  const suffix = current.startsWith(`${user}.a `) ? '.b' : '.a';
  return `${user}${suffix} ${password}\n`;
}

/** Checks whether `newLogin` could have returned this line. Any other text could lead the URL to another host. */
export function isLogin(server: Server, database: Database, line: string): boolean {
  const [, password] = / ([0-9a-f]+)\n$/.exec(line) ?? [];
  if (password === undefined) return false;
  const first = newLogin(server, database, password);
  return line === first || line === newLogin(server, database, password, first);
}

/** Returns the connection string of a database. `login`: a line `USER PASSWORD`. */
export function urlOf({ engine }: Server, database: Database, login: string): string {
  const path = engine.isSingle ? '0' : sqlNameOf(database);
  return `${engine.scheme}://${login.trim().replace(' ', ':')}@${database.server}:${engine.port}/${path}`;
}

/** Returns the name of a server's volume. In a stack, it begins with the stack's name and an underscore. */
export function volumeNameOf(server: Pick<Service, 'name' | 'stack'>, suffix: string): string {
  return `${server.stack === undefined ? '' : `${server.stack}_`}${shortNameOf(server)}-${suffix}`;
}

const adminUse = ({ engine, service }: Server): SecretUse => ({
  name: adminSecretOf(service).name,
  env: engine.adminVariable,
});

/** Builds the service of a new database server; undefined unless the image names a known engine and a version. */
export function newServer(
  names: Pick<Service, 'name' | 'stack'>,
  image: string,
  resources: Resources,
  volume = volumeNameOf(names, 'data'),
): Server | undefined {
  const base: Service = { ...names, metadata: { [marker]: 'server' }, protocol: 'tcp', ports: {}, run: { image } };
  const server = serverOf(base);
  if (!server) return undefined;
  const { engine, version } = server;
  const logins = { name: loginsSecretOf(server).name, target: loginsFile, on_change: 'none' } as const;
  const service: Service = {
    ...base,
    ports: { tcp: engine.port },
    resources,
    run: {
      image,
      ...engine.settings,
      secrets: [adminUse(server), ...(engine.isSingle ? [logins] : [])],
      volumes: [{ source: volume, target: engine.dataPath(version[0] ?? 0) }],
      stop_timeout_s: 60,
    },
    health: { type: 'command', command: ['sh', '-c', engine.check], start_period_s: 120 },
    // Pools keep their connections, so waiting for them only lengthens a stop.
    drain_s: 0,
    backup: {},
  };
  return { ...server, service };
}

/** Returns the job that creates a database and sets its passwords. */
export function databaseJobOf(server: Server, database: Database): Service {
  const { engine, image, service } = server;
  return {
    name: jobNameOf(database),
    kind: 'job',
    ...(service.stack !== undefined && { stack: service.stack }),
    metadata: { [marker]: idOf(database) },
    ports: {},
    protocol: 'tcp',
    after: [service.name],
    job: { retries: 5, keep: 3 },
    resources: { cpu_millicores: 100, memory_bytes: 64 * 1024 * 1024 },
    run: {
      image,
      ...(service.run?.by_deployer && { by_deployer: true }),
      ...(service.run?.isolated && { isolated: true, internal: true }),
      command: ['sh', '-ec', engine.provide],
      env: { SERVER: service.name, DATABASE: sqlNameOf(database) },
      secrets: [adminUse(server), { name: loginsSecretOf(server, database).name, target: loginsFile }],
      // Otherwise each run would leave a volume of the image behind.
      tmpfs: [{ path: engine.dataPath(server.version[0] ?? 0) }],
    },
  };
}

/** Adds the URL of each requested database to an app, and makes the app wait for the database's job. Idempotent. */
export function withDatabases(app: Service): Service {
  const requests = requestedDatabasesOf(app);
  if (requests.length === 0 || !app.run) return app;
  // A rollback must keep the current password, so its version is not part of the revision.
  const uses = requests.map(
    (request): SecretUse => ({ name: urlSecretOf(request).name, env: request.env, on_change: 'none' }),
  );
  const others = (app.run.secrets ?? []).filter(
    (use) => !uses.some(({ env, name }) => use.name === name && use.env === env),
  );
  const after = [...new Set([...(app.after ?? []), ...requests.map(jobNameOf)])];
  return { ...app, after, run: { ...app.run, secrets: [...others, ...uses] } };
}
