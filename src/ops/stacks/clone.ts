// Creates a clone: a new stack with a deployment, the secrets and the backed-up data of another one (ADR 69).
// Guarantees: changes nothing of the original, and stops none of its services. A clone that cannot be deployed is
// removed again. The controller restores its data (src/plan/stacks/fill-clone.ts), and no app runs before that.
import { trustWarning } from '#model/backups/words.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Secret, Stack } from '#model/core/generated.ts';
import { unlessEmpty, withoutUndefined } from '#model/core/json.ts';
import { listed } from '#model/core/phrases.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isOfDeployment, isServiceSecret, type SecretContent } from '#model/secrets/secrets.ts';
import { createStackBackup } from '#ops/backups/stacks.ts';
import { type AgentsContext, withAgents } from '#ops/core/agents.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { newPassword } from '#ops/databases/provide.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import type { Written } from '#ops/store/written.ts';
import { readVolumes } from '#ops/volumes/read.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import { stackInName } from '#plan/access/claims.ts';
import { isNameInUse } from '#plan/access/clones.ts';
import { ownedKinds, Owners } from '#plan/access/owners.ts';
import { hasRole } from '#plan/access/principal.ts';
import { partsOf, runOf, stackBackupsOf, type WholeBackup } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { whyOnlyOperator } from '#plan/stacks/fill-clone.ts';
import { cloneLogin, renamedSettings, unclonedData } from '#plan/stacks/clones.ts';
import { note, warning } from '#plan/stacks/deployment-request.ts';
import { currentNumber, hasDeployerInput } from '#plan/stacks/deployments.ts';
import { deployCopy, readCopy } from './clone-content.ts';
import { deleteRemains } from './delete.ts';
import type { StackEvent } from './events.ts';
import { changeStackRecord, readContent, readOwnVariables, readStackRecord, readStackState } from './record.ts';
import { findStack } from './records.ts';
import { storeVariables } from './redeploy.ts';
import { secretNames } from './secrets.ts';
import { refuseOldFormat } from './store.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';

type CloneContext = AgentsContext & SecretsContext;

/** The input of `cloneStack`. */
export interface CloneStackInput {
  /** The original. */
  stack: string;
  /** Of the new stack. */
  name: string;
  /** The id of a backup of the original. Default: a new one. */
  backup?: string | undefined;
  /** Its containers reach hosts outside of the cluster, such as the original's mail server. */
  allowInternet?: boolean | undefined;
  /** For operators: the load may give the apps of these databases the rights of the administrator of the clone's server. */
  trust?: string[] | undefined;
}

/**
 * Creates a stack with the data, the secrets and the deployment of a backup of another one. Returns as `deployStack`.
 * Needs the role for both stacks. Throws `not_found`, `already_exists`, `api_denied` for a deployer if the data was
 * written with a grant or with `trust`, and `invalid_argument` for what a clone cannot have.
 * @role deployer for stacks, changes, secret
 */
export async function* cloneStack(
  context: CloneContext,
  { allowInternet, backup, name, stack, trust = [] }: CloneStackInput,
): AsyncGenerator<StackEvent, Written[]> {
  yield* findStack(context, stack);
  const { record } = await readStackState(context, stack);
  const { tables } = (await readSnapshot(context)).snapshot;
  const chosen = backup === undefined ? undefined : findBackup(tables, stack, backup);
  const deployment = chosen?.record.deployment ?? currentNumber(record);

  // These come before the backup, so that a refusal writes nothing.
  if (trust.length > 0 && !(await new GrantRecords(context).mayGrant()))
    throw new PhotonError('api_denied', 'only an operator trusts a database; nothing was written', {
      next: 'Ask an operator',
    });
  await refuseName(context, name);
  await readCopy(context, { from: stack, deployment, name });
  const data = chosen ? runOf(chosen.record) : await requestCloneBackup(context, stack);

  for (const unsaved of unclonedData(tables, stack, chosen?.parts ?? partsOf(tables, stack)))
    yield warning(`The backup lacks ${unsaved}, which starts empty in the clone`);
  if (trust.length > 0) yield warning(trustWarning(trust));
  const clone = withoutUndefined<NonNullable<Stack['clone']>>({
    of: stack,
    backup: data,
    allows_internet: allowInternet || undefined,
    trusted_databases: unlessEmpty(trust),
  });
  const deployed = yield* createClone(context, { name, clone, secretsFrom: stack, deployment });
  yield* await describeClone(context, name, clone);
  return deployed;
}

/** Returns a complete backup of a stack. Throws `not_found`. */
function findBackup(tables: ClusterTables, stack: string, id: string): WholeBackup {
  const found = stackBackupsOf(tables, stack).find(({ record }) => [record.backup_id, runOf(record)].includes(id));
  // A role for stacks hides the backups of a shared server. The controller checks those.
  const isSaved = found?.parts.every(({ service, snapshot }) => snapshot || !tables.services.has(service));
  if (found?.record.ended_at !== undefined && found.record.problem === undefined && isSaved) return found;

  throw new PhotonError('not_found', found ? `the backup ${id} is not complete` : `has no backup ${id}`, {
    where: `stack ${stack}`,
    next: advise`Leave out --backup for a new one, or choose one of: ${commandFor('listBackups', { slots: stack })}`,
  });
}

/**
 * Requests the backup for a clone of a stack as it is now, and returns it as `STACK/ID`; undefined if the stack has no
 * data. It does not wait: the clone does. Throws as `refuseGrantedData` and `createStackBackup`.
 */
export async function requestCloneBackup(context: SecretsContext, stack: string): Promise<string | undefined> {
  const { tables } = (await readSnapshot(context)).snapshot;
  const parts = partsOf(tables, stack);
  if (parts.length === 0 && !hasHiddenServer(tables, stack)) return undefined;

  await refuseGrantedData(context, tables, parts);
  return createStackBackup(context, stack, 'clone');
}

function hasHiddenServer({ services }: ClusterTables, stack: string): boolean {
  const own = [...services.values()].flatMap(({ record }) => (record.stack === stack ? record : []));
  return own.some(({ databases = [] }) => databases.some(({ server }) => !services.has(server)));
}

/** Throws `api_denied` if these parts have data that only an operator may clone, and the user is none. */
async function refuseGrantedData(context: SecretsContext, tables: ClusterTables, parts: WholeBackup['parts']) {
  const problem = whyOnlyOperator(tables, parts);
  if (problem === undefined || (await new GrantRecords(context).mayGrant())) return;
  throw new PhotonError('api_denied', `${problem}; nothing was written`, { next: 'Ask an operator' });
}

/** The input of `createClone`. */
export interface CloneInput {
  name: string;
  clone: Omit<NonNullable<Stack['clone']>, 'awaits_data' | 'by_operator' | 'problem' | 'replaced_hosts'>;
  /** The stack whose secrets it gets; without `deployment`, also its variables. */
  secretsFrom?: string | undefined;
  /** The deployment of `clone.of` that it runs, with the variables of that time. */
  deployment?: number | undefined;
}

/**
 * Creates the record, the secrets and the login of a clone, and stores its deployment, which it returns. If that fails,
 * it removes them again. Throws as `cloneStack`.
 */
export async function* createClone(context: CloneContext, input: CloneInput): AsyncGenerator<StackEvent, Written[]> {
  const { clone, deployment, name, secretsFrom } = input;
  await refuseOldFormat(context);
  await refuseName(context, name);
  const { tables } = (await readSnapshot(context)).snapshot;
  const [dataStack = ''] = clone.backup?.split('/') ?? [];
  const backup = stackBackupsOf(tables, dataStack).find(({ record }) => runOf(record) === clone.backup);
  await refuseGrantedData(context, tables, backup?.parts ?? []);

  const record = await createRecord(context, input);
  try {
    // A backup that has not ended has the current values.
    const at = backup?.record.ended_at === undefined ? undefined : backup.at;
    const copies = secretsFrom === undefined ? [] : await readSecrets(context, secretsFrom, at);
    await withSecrets(context, async (secrets) => {
      for (const secret of [...copies, ...(await newLogin(context))]) await secrets.put({ ...secret, scope: name });
    });
    if (deployment !== undefined) return yield* deployCopy(context, { from: clone.of, deployment, name });

    if (secretsFrom !== undefined) await copyVariables(context, secretsFrom, record);
    return [];
  } catch (thrown) {
    // The first error says more. What is left is listed as a stack, and `stack delete` removes it.
    await deleteRemains(context, name).catch(() => undefined);
    throw thrown;
  }
}

/** Throws `already_exists` if anything has the name of a new clone: its deletion would take that along. */
export async function refuseName(context: CloneContext, name: string): Promise<void> {
  const record = await readStackRecord(context, name);
  if (context.principal && !hasRole(context.principal, 'deployer', name))
    throw new PhotonError('api_denied', `this needs the role deployer for the stack ${name} too`, {
      next: 'Ask an admin for that role, or choose another name',
    });

  const owners = new Owners();
  for (const kind of ownedKinds) for (const found of await listKind(context, kind)) owners.put(found);
  const secrets = (await secretNames(context, name)).filter((secret) => isServiceSecret({ scope: name, name: secret }));
  const isInUse = record !== undefined || secrets.length > 0 || isNameInUse(name, owners);
  if (!isInUse && !(await hasVolumesOnNodes(context, name))) return;

  throw new PhotonError('already_exists', 'a stack, secrets or volumes have this name; nothing was written', {
    where: `stack ${name}`,
    next: advise`Choose another name. To replace an earlier clone, first delete it: ${commandFor('deleteStack', { stack: name })}`,
  });
}

/** Checks whether a node has a volume of a stack that no record names. The list in a node's record may be outdated. */
async function hasVolumesOnNodes(context: CloneContext, stack: string): Promise<boolean> {
  const nodes = await readRecords(context, 'node');
  if (!nodes.some(({ volumes = [] }) => volumes.some((volume) => stackInName(volume) === stack))) return false;

  const { rows } = await withAgents(context, (agents) => readVolumes(context, agents));
  return rows.some(({ volume }) => stackInName(volume) === stack);
}

/** Creates the record of a clone, with the domains and the databases that were added to the original. */
async function createRecord(context: CloneContext, { clone, deployment, name }: CloneInput): Promise<Stack> {
  const original = await readStackState(context, clone.of);
  const kept = deployment === undefined ? undefined : await readContent(context, original.record, deployment);
  const { overrides = {}, traefik_routes: traefikRoutes } = original.record;
  const hosts = [overrides, kept?.content.overrides ?? {}]
    .flatMap((byService) => Object.values(byService))
    .flatMap(({ routes = [] }) => routes.map(({ host }) => host));
  const renamed = renamedSettings({ from: clone.of, to: name }, { overrides, variables: {} });

  const record = withoutUndefined<Stack>({
    stack: name,
    clone: withoutUndefined({
      ...clone,
      awaits_data: clone.backup !== undefined || undefined,
      by_operator: (await new GrantRecords(context).mayGrant()) || undefined,
      replaced_hosts: unlessEmpty([...new Set(hosts)]),
    }),
    overrides: kept || Object.keys(overrides).length === 0 ? undefined : renamed.overrides,
    traefik_routes: traefikRoutes === 'on' ? 'on' : 'off',
    by_deployer: hasDeployerInput(original) || undefined,
  });
  return changeStackRecord(context, name, (current) => {
    if (Object.keys(current).length > 1) throw new PhotonError('conflict', `the stack ${name} was created meanwhile`);
    return record;
  });
}

type Unscoped = Omit<SecretContent, 'scope'>;

/**
 * Reads the secrets that users have given a stack, as they were at the time `at`, or else as they are. The keys of its
 * certificates and its logins for databases of `db create` are of no use to a clone.
 */
async function readSecrets(context: SecretsContext, stack: string, at: string | undefined): Promise<Unscoped[]> {
  const services = (await readRecords(context, 'service')).filter((service) => service.stack === stack);
  const certificates = services.flatMap(({ routes = [] }) => routes.flatMap((route) => route.tls_secret ?? []));
  const isCopied = ({ name, scope }: Secret): boolean =>
    isServiceSecret({ name, scope }) &&
    !isOfDeployment(name) &&
    !/^database\..+\.(admin|logins|url)$/.test(name) &&
    ![...certificates, cloneLogin.accounts, cloneLogin.password].includes(name);
  const limitMs = parseTimestamp(at ?? '') ?? Infinity;

  const stored = (await readRecords(context, 'secret', [stack])).filter(isCopied);
  return withSecrets(context, async (secrets) => {
    const copies: Unscoped[] = [];
    for (const { name, versions } of stored) {
      const chosen =
        versions.find(({ created_at: since }) => (parseTimestamp(since) ?? 0) <= limitMs) ?? versions.at(-1);
      const { value } = await secrets.read({ scope: stack, name }, chosen?.version);
      copies.push({ name, value, isByDeployer: chosen?.by_deployer === true });
    }
    return copies;
  });
}

/** Returns the secrets of a new account for a clone's routes. */
async function newLogin(context: SecretsContext): Promise<Unscoped[]> {
  const { hash } = await import('bcryptjs');
  const password = newPassword(context);
  // No one guesses a random password, so the hash need not be slow.
  const account = `${cloneLogin.user}:${await hash(password, 4)}\n`;
  return [
    { name: cloneLogin.password, value: Buffer.from(password) },
    { name: cloneLogin.accounts, value: Buffer.from(account) },
  ];
}

async function copyVariables(context: SecretsContext, from: string, clone: Stack): Promise<void> {
  const variables = await readOwnVariables(context, await readStackRecord(context, from));
  const renamed = renamedSettings({ from, to: clone.stack }, { overrides: {}, variables });
  await storeVariables(context, clone, renamed.variables);
}

/** Says how a user reaches a new clone, and what it does not do. */
async function describeClone(
  context: SecretsContext,
  stack: string,
  clone: CloneInput['clone'],
): Promise<StackEvent[]> {
  const [deployment] = (await readStackState(context, stack)).lineage;
  const services = [...servicesIn(deployment?.services).values()];
  const cronJobs = services.filter(({ schedule }) => schedule).map(({ name }) => name);
  const showPassword = commandFor('showSecret', { name: cloneLogin.password, stack });
  const addDomain = commandFor('addDomain', { service: 'SERVICE', host: 'HOST' });

  return [
    ...(clone.backup === undefined ? [] : [note(`${stack} gets the data of the backup ${clone.backup}`)]),
    clone.allows_internet
      ? warning(`${stack} reaches the internet with the secrets of ${clone.of}: it can send mail and call webhooks`)
      : note('It reaches neither the internet nor other stacks'),
    ...(cronJobs.length > 0 ? [note(`Its cron jobs are paused: ${listed(cronJobs)}`)] : []),
    services.some(({ routes }) => routes)
      ? note(advise`Its routes ask for the user ${cloneLogin.user}. To see the password: ${showPassword}`)
      : note(advise`It has no route, and publishes no port. To reach it: ${addDomain}`),
  ];
}
