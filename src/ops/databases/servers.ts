// Creates and lists database servers, and opens them to stacks.
// Guarantees: a server that is created again finds its data and its passwords.
import { PhotonError } from '#model/core/errors.ts';
import type { Resources } from '#model/core/generated.ts';
import type { SecretId } from '#model/secrets/secrets.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord, hasSecret, readValid, validated } from '#ops/store/change.ts';
import { checkExists, listKind, readOne, readRecord, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { planSecrets, writeSecrets } from '#ops/secrets/change.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import {
  adminSecretOf,
  allowedStacksOf,
  databasesOn,
  jobNameOf,
  loginsSecretOf,
  longestServerName,
  newLogin,
  newServer,
  type Server,
  serverOf,
  sqlNameOf,
  consumersOfDatabase,
  withAllowedStack,
} from '#plan/databases/records.ts';
import { changeFailure, describeChange } from '#plan/databases/change.ts';
import { newPassword } from './provide.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';

/** The input of `createDatabaseServer`. */
export interface ServerInput {
  image: string;
  /** With `stack`, the service is `STACK-NAME`. */
  name: string;
  stack?: string | undefined;
  resources: Resources;
  /** Default: `NAME-data`. */
  volume?: string | undefined;
}

/** Adds the namespace to `valkey:TAG`: Valkey has no image without one. */
export const wholeImage = (image: string): string => image.replace(/^valkey:/, 'valkey/valkey:');

export function unknownImage(image: string): PhotonError {
  return new PhotonError('invalid_argument', `${image} is not the image of a database server with a version`, {
    expected: 'postgres, pgvector/pgvector, postgis/postgis, mariadb, valkey or redis, with a tag such as postgres:17',
  });
}

/**
 * Creates a database server. Returns the secrets, then the service. Throws `invalid_argument`, `already_exists`, and as `writeSecrets`.
 * @role deployer for stacks, changes
 */
export async function createDatabaseServer(
  context: SecretsContext,
  { image, resources, stack, volume, ...input }: ServerInput,
): Promise<Written[]> {
  const name = stack === undefined ? input.name : `${stack}-${input.name}`;
  const server = newServer({ name, ...(stack !== undefined && { stack }) }, wholeImage(image), resources, volume);
  if (!server) throw unknownImage(image);
  if (name.length > longestServerName)
    throw new PhotonError('invalid_argument', `the name ${name} is too long`, { expected: `at most ${longestServerName} characters` });
  const where = `service/${name}`;
  validated('service', server.service);
  await checkExists(context);
  if (await readOne(context, 'service', [name]))
    throw new PhotonError('already_exists', 'exists already', { where, next: 'To change its version: photoncloud-ctl db upgrade' });
  if (volume === undefined) await refuseOtherData(context, server);
  const values: [SecretId, string][] = [[adminSecretOf(server.service), newPassword(context)]];
  if (server.engine.isSingle) values.push([loginsSecretOf(server), newLogin(server, undefined, newPassword(context))]);
  const known = await Promise.all(values.map(([id]) => hasSecret(context, id)));
  const contents = values.filter((_one, at) => !known[at]).map(([id, value]) => ({ ...id, value: Buffer.from(value) }));
  const manifests = [manifestOf(context, server.service, where)];
  const written = await withSecrets(context, async (secrets) =>
    writeSecrets(context, secrets, await planSecrets(context, secrets, contents, manifests), { isNew: true }),
  );
  if ((await listKind(context, 'backup-target')).length > 0) return written;
  const note = 'it has NO BACKUPS until the cluster has a target for them. To add one: photoncloud-ctl backup target add';
  return written.map((one) => (one.kind === 'service' ? { ...one, notes: [...(one.notes ?? []), note] } : one));
}

/** Throws if a deleted server has its data in another volume: after an upgrade, the first volume has outdated data. */
async function refuseOtherData(context: OpContext, { service: { name, run } }: Server): Promise<void> {
  const { sources = [] } = (await readRecord(context, 'volume', [name, '0'])) ?? {};
  if (sources.every((source) => source === run?.volumes?.[0]?.source)) return;
  throw new PhotonError('invalid_argument', `a deleted service of this name has data in ${sources.join(', ')}; nothing was written`, {
    where: `service/${name}`,
    next: 'Choose another name, or name the volume with the current data: --volume NAME',
  });
}

/** Reads a database server. Throws as `readValid`, and `invalid_argument` for another service. */
export async function readServer(context: OpContext, name: string): Promise<Server> {
  const server = serverOf((await readValid(context, 'service', [name])).record);
  if (server) return server;
  throw new PhotonError('invalid_argument', 'is not a database server', {
    where: `service/${name}`,
    next: 'To list them: photoncloud-ctl db list',
  });
}

/**
 * Lets the deployers of a stack create databases on a server, or ends that; the databases that the stack has stay usable. Throws as
 * `readServer` and `changeRecord`.
 * @role deployer for stacks, changes
 */
export async function allowDatabases(
  context: OpContext,
  { allow, server, stack }: { server: string; stack: string; allow: boolean },
): Promise<Changed> {
  const { service } = await readServer(context, server);
  // A quota needs only a valid name of a stack. A comma in the name would allow two stacks.
  validated('quota', { stack });
  return changeRecord(context, 'service', [service.name], (current) => withAllowedStack(current, stack, allow));
}

export interface ListedServer {
  server: string;
  image: string;
  state: 'ready' | 'not ready' | 'stopped' | 'upgrading';
  /** Why its last upgrade or rotation has failed. */
  problem?: string;
  /** Its upgrade or rotation that is under way, or has succeeded within the last day. */
  change?: string;
  /** The stacks whose deployers may create databases on it. */
  allowed_stacks: string[];
  /** `job` creates it. Without `services`, its apps were deleted. */
  databases: { database: string; job: string; services: string[] }[];
}

/** Lists the database servers and their databases. Needs no controller. @role viewer for stacks */
export async function listDatabases(context: OpContext): Promise<ListedServer[]> {
  await checkExists(context);
  const [services, found, changes] = await Promise.all([
    readRecords(context, 'service'),
    listKind(context, 'service-status'),
    readRecords(context, 'database-change'),
  ]);
  const statuses = new Map(found.map((one) => [keyIdsOf(one)[0], recordIn(one)]));
  return services
    .flatMap((one) => serverOf(one) ?? [])
    .map(({ image, service }) => {
      const isReady = (statuses.get(service.name)?.ready ?? 0) > 0;
      const change = changes.find((one) => one.service === service.name);
      const usual = service.stopped ? 'stopped' : isReady ? 'ready' : 'not ready';
      const state = change?.upgrade && change.outcome === undefined ? 'upgrading' : usual;
      const problem = change && changeFailure(change, context.clock.now())?.message;
      const text = change && describeChange(change, context.clock.now());
      const databases = databasesOn(service, services).map((one) => ({
        database: sqlNameOf(one),
        job: jobNameOf(one),
        services: consumersOfDatabase(one, services).map(({ name }) => name),
      }));
      return {
        server: service.name,
        image,
        state,
        ...(problem !== undefined && { problem }),
        ...(text !== undefined && { change: text }),
        allowed_stacks: allowedStacksOf(service),
        databases,
      };
    });
}
