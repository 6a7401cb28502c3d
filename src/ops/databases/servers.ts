// Creates and lists database servers, and opens them to stacks.
// Guarantees: a server that is created again finds its data and its passwords.
import {
  adviceFields,
  advise,
  commandFor,
  commandLine,
  commandName,
  textOf,
  type WithActions,
} from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Resources, Service, ServiceInstance } from '#model/core/generated.ts';
import { sqlNameOf, urlSecretOf } from '#model/databases/requests.ts';
import type { SecretContent, SecretId } from '#model/secrets/secrets.ts';
import { type Manifest, manifestOf } from '#ops/write/manifest.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord, hasSecret, readValid, validated } from '#ops/store/change.ts';
import { checkExists, type Found, listKind, readOne, readRecord, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { planSecrets, writeSecrets } from '#ops/secrets/change.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import {
  adminSecretOf,
  allowedStacksOf,
  consumersOfDatabase,
  databasesOn,
  jobNameOf,
  loginsSecretOf,
  maxServerNameLength,
  newLogin,
  newServer,
  type Server,
  serverOf,
  withAllowedStack,
} from '#plan/databases/records.ts';
import { archiveFindings, type RestoreWindow, windowsOf } from '#plan/backups/archives.ts';
import { agesOf } from '#plan/backups/findings.ts';
import { missingFindings } from '#plan/backups/missing-databases.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { upgradableServerOf } from '#plan/databases/compose-server.ts';
import { changeFailure, describeChange, explainChange } from '#plan/databases/change.ts';
import { type DatabaseRestore, databaseRestoreOf } from '#plan/databases/restore-steps.ts';
import { newPassword } from './provide.ts';
import { keyIdsOf, modRevisionOf, recordIn } from '#plan/core/entries.ts';
import { memberCounts, whyNoReplicas, withReplicas } from '#plan/databases/replicas.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { dependenciesOf, replicasOf } from '#model/apps/defaults.ts';
import { intentOf } from '#model/nodes/defaults.ts';
import { silentNodes, withoutOverdue } from '#plan/nodes/silent.ts';
import { allows } from '#plan/placement/constraints.ts';
import { isDatabaseServer } from '#plan/volumes/database-detection.ts';
import { imageNameOf } from '#plan/stacks/built-images.ts';
import { withoutUndefined } from '#model/core/json.ts';

/** The input of `createDatabaseServer`. */
export interface ServerInput {
  image: string;
  /** With `stack`, the service is `STACK-NAME`. */
  name: string;
  stack?: string | undefined;
  /** Default: one CPU and 1 GiB, or what the server has. */
  resources: Resources;
  /** Default: `NAME-data`. */
  volume?: string | undefined;
  /** The number of members of a PostgreSQL server with failover: 3 or 5. The server may exist. */
  replicas?: number | undefined;
}

/** Adds the namespace to `valkey:TAG`: Valkey has no image without one. */
export const wholeImage = (image: string): string => image.replace(/^valkey:/, 'valkey/valkey:');

export function unknownImage(image: string): PhotonError {
  return new PhotonError('invalid_argument', `${image} is not the image of a database server with a version`, {
    expected: 'postgres, pgvector/pgvector, postgis/postgis, mariadb, valkey or redis, with a tag such as postgres:17',
  });
}

/**
 * Creates a database server, or gives one replicas. Returns the secrets, then the service. Throws `invalid_argument`,
 * `already_exists`, and as `writeSecrets`.
 * @role deployer for stacks, changes
 */
export function createDatabaseServer(context: SecretsContext, input: ServerInput): Promise<Written[]> {
  return writeServer(context, input, {});
}

/**
 * Writes the service and the missing passwords of a database server, with the further fields in `more`. An existing
 * server is accepted only to give it `replicas`. The result has a note if the cluster has no backup target.
 */
export async function writeServer(
  context: SecretsContext,
  { image, replicas, resources, stack, volume, ...input }: ServerInput,
  more: Partial<Service>,
): Promise<Written[]> {
  const name = stack === undefined ? input.name : `${stack}-${input.name}`;
  const server = newServer(
    { name, ...(stack !== undefined && { stack }) },
    wholeImage(image),
    { ...defaultResources, ...resources },
    volume,
  );
  if (!server) throw unknownImage(image);
  if (name.length > maxServerNameLength)
    throw new PhotonError('invalid_argument', `the name ${name} is too long`, {
      expected: `at most ${maxServerNameLength} characters`,
    });
  const where = `service/${name}`;
  validated('service', server.service);

  await checkExists(context);
  const found = await readOne(context, 'service', [name]);
  const existing = serverOf(recordIn(found));
  const isSameVolume = volume === undefined || existing?.service.run?.volumes?.some(({ source }) => source === volume);
  if (
    found &&
    (replicas === undefined || existing?.image !== server.image || existing.service.stack !== stack || !isSameVolume)
  )
    throw new PhotonError('already_exists', `exists already${existing ? `, with ${existing.image}` : ''}`, {
      where,
      next: advise`To change its version: ${commandName('startDatabaseUpgrade')}`,
    });
  if (!found) await refuseOtherData(context, server, volume === undefined);

  const serverToReplicate = existing
    ? { ...existing, service: { ...existing.service, resources: { ...existing.service.resources, ...resources } } }
    : server;
  const manifests = [
    replicas === undefined
      ? manifestOf(context, { ...server.service, ...more }, where)
      : await replicatedManifest(context, serverToReplicate, replicas, found),
  ];

  const contents = await missingPasswords(context, server, !found);
  const written = await withSecrets(context, async (secrets) =>
    writeSecrets(context, secrets, await planSecrets(context, secrets, contents, manifests), { isNew: true }),
  );
  if ((await listKind(context, 'backup-target')).length > 0) return written;
  const note = advise`it has NO BACKUPS until the cluster has a target for them. To add one: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`;
  return written.map((written) =>
    written.kind === 'service'
      ? {
          ...written,
          notes: [...(written.notes ?? []), note.text],
          advice_actions: [...(written.advice_actions ?? []), ...note.actions],
        }
      : written,
  );
}

/** Returns new values for the passwords of a server that are not stored. Only a new server gets an administrator's. */
export async function missingPasswords(context: OpContext, server: Server, isNew: boolean): Promise<SecretContent[]> {
  const passwords: [SecretId, string][] = isNew ? [[adminSecretOf(server.service), newPassword(context)]] : [];
  if (server.engine.isSingle)
    passwords.push([loginsSecretOf(server), newLogin(server, undefined, newPassword(context))]);
  const isStored = await Promise.all(passwords.map(([id]) => hasSecret(context, id)));
  return passwords.filter((_value, at) => !isStored[at]).map(([id, value]) => ({ ...id, value: Buffer.from(value) }));
}

const defaultResources: Resources = { cpu_millicores: 1000, memory_bytes: 1024 * 1024 * 1024 };

/** Returns the record of a server with replicas, or throws why it can have none. */
async function replicatedManifest(
  context: OpContext,
  server: Server,
  replicas: number,
  found: Found | undefined,
): Promise<Manifest> {
  const { name, placement = {}, stopped } = server.service;
  const where = `service/${name}`;
  const eligibleNodeCount = (await readRecords(context, 'node')).filter(
    (node) => intentOf(node) === 'active' && allows(placement, node),
  ).length;
  const change = await readRecord(context, 'database-change', [name]);
  const problems = [
    whyNoReplicas(server),
    !memberCounts.includes(replicas) && `--replicas must be ${memberCounts.join(' or ')}`,
    eligibleNodeCount < replicas &&
      advise`each member needs a node of its own, and the cluster has ${eligibleNodeCount} on which it may run. To add some: ${commandFor('addNodes', { hosts: ['HOST'] })}`,
    change && change.outcome === undefined && explainChange(change).message,
    stopped &&
      advise`it is stopped. Start it first: ${commandFor('scaleServices', { replicas: { [name]: server.service.replicas ?? 1 } })}`,
  ];
  const problem = problems.find(Boolean);
  if (problem)
    throw new PhotonError('invalid_argument', `could not give it replicas: ${textOf(problem)}; nothing was written`, {
      where,
    });
  return {
    ...manifestOf(context, withReplicas(server, replicas), where),
    ...(found && { readAt: modRevisionOf(found), isUnreviewed: true }),
  };
}

/** Throws if a deleted server has its data in another volume: after an upgrade, the first volume has outdated data. */
async function refuseOtherData(
  context: OpContext,
  { service: { name, run } }: Server,
  usesDefaultVolume: boolean,
): Promise<void> {
  const volumeName = run?.volumes?.[0]?.source ?? '';
  const { sources = [] } = (await readRecord(context, 'volume', [name, '0'])) ?? {};
  if (!usesDefaultVolume || sources.every((source) => source === volumeName)) return;
  throw new PhotonError(
    'invalid_argument',
    `a deleted service of this name has data in ${sources.join(', ')}; nothing was written`,
    {
      where: `service/${name}`,
      next: 'Choose another name, or name the volume with the current data: --volume NAME',
    },
  );
}

/** Reads a database server. Throws as `readValid`, and `invalid_argument` for another service. */
export async function readServer(context: OpContext, name: string): Promise<Server> {
  const server = serverOf((await readValid(context, 'service', [name])).record);
  if (server) return server;
  throw new PhotonError('invalid_argument', 'is not a database server', {
    where: `service/${name}`,
    next: advise`To list them: ${commandFor('listDatabases')}`,
  });
}

/**
 * Lets the deployers of a stack create databases on a server, or ends that; the databases that the stack has stay
 * usable. Throws as `readServer` and `changeRecord`.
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

export interface ListedMember extends Pick<ServiceInstance, 'instance_id' | 'node_id'> {
  /** `unknown`: its agent does not report. */
  state: ServiceInstance['state'] | 'unknown';
  /** `primary` or `standby`. */
  role?: string;
  /** The lag of a standby. */
  note?: string;
}

export interface ListedDatabase {
  database: string;
  /** A restore of the server has left it out, or has loaded only a part of it. */
  is_missing?: true;
  /** Creates it. */
  job: string;
  /** Empty if its apps were deleted. */
  services: string[];
  /** Of its apps. */
  stack?: string;
  /** The secret of that stack with its connection string, for `showSecret`. */
  secret: string;
}

export interface ListedServer {
  server: string;
  stack?: string;
  image: string;
  /**
   * `degraded`: it has a primary, and not all of its members are ready; or it has two primaries. `unknown`: the agent
   * of its last primary does not report.
   */
  state: 'ready' | 'degraded' | 'unknown' | 'not ready' | 'stopped' | 'upgrading';
  /**
   * Set if it is an ordinary service, as of a compose file, and not a server of `createDatabaseServer`. The cluster
   * then knows neither its databases nor their passwords, and most operations on databases refuse it.
   */
  unmanaged?: {
    /** `startDatabaseUpgrade` knows it: it is the PostgreSQL of a stack. */
    has_upgrades?: true;
    /** The services that depend on it. */
    consumers: string[];
    /** When its newest backup was made. */
    backup_at?: string;
    /** That backup lacks a database, or its verification or its restore has failed. */
    has_backup_failed?: true;
  };
  /** It is a single PostgreSQL server to which `createDatabaseServer` can add replicas, if there are enough nodes. */
  can_add_replicas?: true;
  /** Of a server with replicas, by slot. */
  members?: ListedMember[];
  /** Why its last upgrade, rotation or restore has failed. */
  problem?: string;
  /** Which databases its last restore has left out, and what to do. */
  missing?: { message: string; advice: string } & WithActions;
  /** Its upgrade, rotation or restore that is under way, or has succeeded within the last day. */
  change?: string;
  /** Its last change, if that is a restore of one database. Earlier ones are not recorded. */
  restore?: DatabaseRestore;
  /** The times that `startDatabaseRestore` can restore, the oldest first. */
  windows: RestoreWindow[];
  /** Why its archive is behind, has a gap, or has failed a verification. */
  archive_problems: string[];
  /** The stacks whose deployers may create databases on it. */
  allowed_stacks: string[];
  databases: ListedDatabase[];
}

/**
 * Lists the database servers and their databases, and then the services that are database servers too, such as those
 * of compose files. Needs no controller.
 * @role viewer for stacks
 */
export async function listDatabases(context: OpContext): Promise<ListedServer[]> {
  await checkExists(context);
  const facts = await readServerFacts(context);
  const servers = facts.services.flatMap((service) => serverOf(service) ?? []);
  const others = facts.services.filter((service) => !serverOf(service) && isDatabaseServer(service));
  const instancesOf = ({ name }: Service) => readRecords(context, 'instance', [name]);

  return Promise.all([
    ...servers.map(async (server) =>
      describeServer(server, await instancesOf(server.service), facts, context.clock.now()),
    ),
    ...others.map(async (service) =>
      describeUnmanaged(service, await instancesOf(service), facts, context.clock.now()),
    ),
  ]);
}

type ServerFacts = Awaited<ReturnType<typeof readServerFacts>>;

/** Reads the records that describe the database servers, except their instances. */
async function readServerFacts(context: OpContext) {
  const [services, statuses, changes, archives, targets, backups] = await Promise.all([
    readRecords(context, 'service'),
    listKind(context, 'service-status'),
    readRecords(context, 'database-change'),
    readRecords(context, 'archive'),
    readRecords(context, 'backup-target'),
    readRecords(context, 'backup'),
  ]);
  const nodeKinds = ['cluster', 'node', 'liveness', 'node-report'] as const;
  const nodeRecords = await Promise.all(nodeKinds.map((kind) => listKind(context, kind)));

  return {
    services,
    changes,
    archives,
    backups,
    backupTargets: new Map(targets.map((record) => [record.name, { record }])),
    statuses: new Map(statuses.map((entry) => [keyIdsOf(entry)[0], recordIn(entry)])),
    // A node with an overdue heartbeat counts as silent too: if the store is full, no node can report a failover.
    silent: silentNodes(withoutOverdue(nodeRecords.flat(), context.clock.now())),
  };
}

/** Returns what `db list` shows of one server: its state, members, databases and backups. */
function describeServer(server: Server, instances: ServiceInstance[], facts: ServerFacts, nowMs: number): ListedServer {
  const { image, service } = server;
  const isOwn = (record: { service: string; stack?: string }): boolean =>
    record.service === service.name && record.stack === service.stack;
  const members = membersOf(service, instances, facts.silent);
  const isReplicated = replicatedVolumeOf(service.run) !== undefined;

  const change = facts.changes.find((candidate) => candidate.service === service.name);
  const isUpgrading = change?.upgrade && change.outcome === undefined;
  const addingReplicasNote =
    isReplicated && !members
      ? `it gets replicas; see: ${commandLine('explainSubject', { subject: service.name })}`
      : undefined;

  const backup = facts.backups.find(isOwn);
  const [missing] = backup ? missingFindings(backup) : [];
  const archives = facts.archives.filter(isOwn);
  const archiveProblems = archives.flatMap((archive) => archiveFindings(archive, archives, nowMs));

  const databases = databasesOn(service, facts.services).map((database) =>
    withoutUndefined<ListedDatabase>({
      database: sqlNameOf(database),
      is_missing: backup?.missing?.databases.includes(sqlNameOf(database)) ? true : undefined,
      job: jobNameOf(database),
      services: consumersOfDatabase(database, facts.services).map(({ name }) => name),
      stack: database.stack,
      secret: urlSecretOf(database).name,
    }),
  );

  return withoutUndefined<ListedServer>({
    server: service.name,
    stack: service.stack,
    image,
    state: isUpgrading ? 'upgrading' : stateOfServer(service, instances, members, facts),
    can_add_replicas: !isReplicated && whyNoReplicas(server) === undefined ? true : undefined,
    members,
    restore: change && databaseRestoreOf(change),
    problem: change && changeFailure(change, nowMs)?.message,
    missing: missing && { message: missing.message, ...adviceFields(adviceOn(missing.reason, {}, missing.details)) },
    change: addingReplicasNote ?? (change && describeChange(change, nowMs)),
    windows: windowsOf(archives, facts),
    archive_problems: archiveProblems.map(({ message }) => message),
    allowed_stacks: allowedStacksOf(service),
    databases,
  });
}

/** Returns what `db list` shows of an ordinary service that is a database server. */
function describeUnmanaged(
  service: Service,
  instances: ServiceInstance[],
  facts: ServerFacts,
  nowMs: number,
): ListedServer {
  const { name, stack } = service;
  const consumers = facts.services.filter((other) => dependenciesOf(other).includes(name));
  const backups = facts.backups.filter((backup) => backup.service === name && backup.stack === stack);
  const { backup_at: backupAt, has_backup_failed: hasFailed } = agesOf(backups);
  const change = facts.changes.find((candidate) => candidate.service === name);
  const isUpgrading = change?.upgrade && change.outcome === undefined;

  return withoutUndefined<ListedServer>({
    server: name,
    stack,
    image: imageNameOf(service) ?? '',
    state: isUpgrading ? 'upgrading' : stateOfServer(service, instances, undefined, facts),
    problem: change && changeFailure(change, nowMs)?.message,
    change: change && describeChange(change, nowMs),
    unmanaged: {
      ...(upgradableServerOf(service) && { has_upgrades: true }),
      consumers: consumers.map((consumer) => consumer.name),
      ...(backupAt && { backup_at: backupAt }),
      ...(hasFailed && { has_backup_failed: true }),
    },
    windows: [],
    archive_problems: [],
    allowed_stacks: [],
    databases: [],
  });
}

/** Returns the state of a server that is not being upgraded. `members` is undefined for a single server. */
function stateOfServer(
  service: Service,
  instances: readonly ServiceInstance[],
  members: readonly ListedMember[] | undefined,
  { silent, statuses }: ServerFacts,
): ListedServer['state'] {
  if (service.stopped) return 'stopped';

  // An instance on a silent node may still run, even as the primary.
  const inDoubt = instances.filter(({ node_id: id, state }) => state === 'ready' && silent.has(id));
  const isPrimaryInDoubt = inDoubt.some(({ subset }) => !members || subset === 'primary');
  const hasKnownPrimary = members?.some(({ role }) => role === 'primary');
  if (isPrimaryInDoubt && !hasKnownPrimary) return 'unknown';

  const { conditions = [], ready = 0 } = statuses.get(service.name) ?? {};
  const hasCondition = (type: string): boolean => conditions.some((condition) => condition.type === type);
  if (ready === 0 || hasCondition('subset_empty')) return 'not ready';

  const isDegraded = ready < replicasOf(service) || inDoubt.length > 0 || hasCondition('two_primaries');
  return members && isDegraded ? 'degraded' : 'ready';
}

/**
 * Returns the members of a server, by slot; undefined if it has no replicas, or the instance from before it got them
 * still runs. `silent`: the nodes whose agents do not report.
 */
function membersOf(
  { run }: Service,
  instances: ServiceInstance[],
  silent: ReadonlySet<string>,
): ListedMember[] | undefined {
  if (!replicatedVolumeOf(run)) return undefined;
  // Only members have extra ports.
  if (instances.length === 1 && instances[0]?.state === 'ready' && !instances[0].extra_ports) return undefined;
  return instances
    .sort((a, b) => (a.slot ?? 0) - (b.slot ?? 0))
    .map((instance): ListedMember => {
      const ids = { instance_id: instance.instance_id, node_id: instance.node_id };
      if (silent.has(instance.node_id) || instance.reason_code === 'node_lost')
        return { ...ids, state: 'unknown', note: 'its agent does not report' };
      const role = subsetOf(instance);
      const note = instance.state === 'ready' ? instance.health_note : undefined;
      return { ...ids, state: instance.state, ...(role && { role }), ...(note && { note }) };
    });
}
