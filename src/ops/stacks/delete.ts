// Deletes the services, jobs and policies of a stack. Its data and the secrets of users stay, except those of a clone.
// Guarantees: data that stays keeps its passwords: the history, the variables, and the secrets of the deployments.
import { type Advice, advise, commandFor, joinAdvice, messageFields } from '#model/core/advice.ts';
import { releaseVolumeCommand } from '#model/core/commands.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Service, Stack, Volume } from '#model/core/generated.ts';
import {
  deploymentsSecret,
  isOfDeployment,
  isServiceSecret,
  secretCommand,
  variablesSecret,
} from '#model/secrets/secrets.ts';
import { refuseServerInUse } from '#ops/write/database-guards.ts';
import { recordOfSecret } from '#ops/secrets/change.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { listKind, readOne, readRecord, readRecords } from '#ops/store/read.ts';
import { isComplete, type Written } from '#ops/store/written.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { stackInName } from '#plan/access/claims.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { databasesOn, jobNameOf } from '#plan/databases/records.ts';
import { builtImagesOf } from '#plan/stacks/built-images.ts';
import type { KeptData } from '#plan/access/kept-data.ts';
import { currentNumber } from '#plan/stacks/deployments.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { type AgentsContext, withAgents } from '#ops/core/agents.ts';
import { follow } from '#ops/core/stream.ts';
import { forgetBuilds } from './build.ts';
import type { StackEvent } from './events.ts';
import { disconnectStack } from './following.ts';
import { changeStackRecord, readHistory } from './record.ts';
import { findStack, readStack } from './records.ts';
import { deleteWithSecrets, readKeptData, secretNames } from './secrets.ts';
import { keyIdsOf, recordsIn } from '#plan/core/entries.ts';
import { prefixOf } from '#model/core/keys.ts';
import { mirroredEntries } from '#ops/store/mirrored-records.ts';
import { waitRows } from '#ops/store/wait-rows.ts';
import { deleteVolume } from '#ops/volumes/delete.ts';
import { readVolumes } from '#ops/volumes/read.ts';
import { hasRole } from '#plan/access/principal.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { hasEnded } from '#plan/volumes/move-record.ts';
import type { Mirror } from '#store/mirror.ts';

/** Data of a deleted service that stays on a node; `id` is `SERVICE/SLOT`. */
export interface KeptVolume extends Pick<Volume, 'node_id' | 'sources'> {
  kind: 'volume';
  id: string;
  action: 'kept';
}

/**
 * Deletes a stack, and keeps its data. Returns the deleted records, then the data that stays. Throws `not_found`, and
 * without `confirm` an `unconfirmed` that lists the services. `purge`: also deletes what an earlier deletion has kept
 * with the data; it throws `invalid_argument` while there is data, which includes network volumes unless
 * `networkDataIsDeleted` is set. An operator of a clone deletes its data too.
 * @role deployer for stacks, changes
 */
export async function* deleteStack(
  context: SecretsContext | (SecretsContext & AgentsContext),
  {
    confirm,
    networkDataIsDeleted = false,
    purge = false,
    stack,
  }: { stack: string; confirm?: boolean; purge?: boolean; networkDataIsDeleted?: boolean },
): AsyncGenerator<StackEvent, (Written | KeptVolume)[]> {
  if (networkDataIsDeleted && !purge)
    throw new PhotonError('invalid_argument', '--network-data-is-deleted needs --purge');
  const record = await readRecord(context, 'stack', [stack]);
  const isOperator = !context.principal || hasRole(context.principal, 'operator', stack);
  if (record?.clone && isOperator && 'openAgents' in context) {
    if (confirm !== true) throw unconfirmedClone(stack, record.clone.of);
    return yield* deleteClone(context, { stack });
  }

  // `findStack` throws for a stack without services, of which `purge` may still find something to delete.
  const mayBeEmpty = purge && (await hasLeftovers(context, stack));
  const { services } = yield* mayBeEmpty ? readStack(context, stack) : findStack(context, stack);
  const names = services.map((service) => keyIdsOf(service)[0] ?? '');
  // Even with `confirm`: it covers only the deletion of this stack.
  await refuseServerInUse(context, names);
  const options = { ignoresNetworkVolumes: networkDataIsDeleted };
  const data = [
    ...describeHowToDeleteData(stack, await readKeptData(context, stack, services, options)),
    ...(await describeDatabases(context, stack)),
  ];
  const deletion: Deletion = { stack, names, record, data, purge };
  refuseDeletion(deletion, confirm === true);

  // The source is disconnected first, so that it does not deploy the services again.
  const deployments = record ? await readHistory(context, record) : [];
  await disconnectStack(context, { stack });
  if (record) await changeStackRecord(context, stack, (current) => withoutDeployments(current, deployments));

  // The stack is read again, as a deployment may have written further records until now.
  const present = await follow(readStack(context, stack), () => undefined);
  const secrets = await secretNames(context, stack);
  const records = yield* deleteWithSecrets(
    context,
    stack,
    [...present.services, ...present.policies],
    secrets,
    options,
  );
  const deletesHistory = isComplete(records) && data.length === 0;
  // Without its record, the next deployment would get the original's secrets, and no confinement.
  if (deletesHistory && record?.clone) await deleteServiceSecrets(context, stack);
  const failure = deletesHistory ? await deleteHistory(context, stack, secrets) : undefined;
  if (failure && purge) records.push(failure);
  yield { type: 'deleted', records };

  const isFromGit = isOfGit(record, deployments);
  if ('openAgents' in context && isFromGit) yield* forgetBuilds(context, stack);

  yield* describeHistoryAndSecrets(deletion, { failure, records, secrets });
  const volumes = await readRecords(context, 'volume');
  const kept = volumes.filter(({ service }) => names.includes(service));
  yield* describeDataAndImages(recordsIn(services), { isFromGit, kept, volumes });
  return [...records, ...kept.map(toKeptVolume)];
}

function unconfirmedClone(stack: string, original: string): PhotonError {
  const effect = `this would delete the clone of ${original} permanently, with its volumes, databases and secrets`;
  return new PhotonError('unconfirmed', effect, {
    where: `stack ${stack}`,
    next: `To delete it, add --yes. ${original} stays as it is`,
  });
}

/** How long the instances of a clone may take to stop. */
const cloneStopMs = 300_000;

/**
 * Deletes a clone with the volumes that are named after it, and with its secrets, and returns the deleted services and
 * policies. Does nothing for any other stack. Its record goes last, so a repeated call continues. Needs the role
 * `operator` for the clone. Throws `timeout`, and as `deleteVolume`.
 */
export async function* deleteClone(
  context: SecretsContext & AgentsContext,
  { stack }: { stack: string },
): AsyncGenerator<StackEvent, Written[]> {
  const record = await readRecord(context, 'stack', [stack]);
  if (!record?.clone) return [];

  const { services } = yield* readStack(context, stack);
  await refuseServerInUse(
    context,
    services.map((service) => keyIdsOf(service)[0] ?? ''),
  );
  const deployments = await readHistory(context, record);
  await disconnectStack(context, { stack });
  await changeStackRecord(context, stack, (current) => withoutDeployments(current, deployments));

  const present = await follow(readStack(context, stack), () => undefined);
  const records = yield* deleteWithSecrets(context, stack, [...present.services, ...present.policies], []);
  yield { type: 'deleted', records };
  if (!isComplete(records)) return records;

  await awaitUnused(context, stack);
  const volumes = await readCloneVolumes(context, stack);
  for (const name of volumes) await deleteVolume(context, { name, confirm: true });
  if (volumes.length > 0)
    yield { type: 'note', message: `Deleted ${count(volumes.length, 'volume')}: ${volumes.join(', ')}` };
  if (isOfGit(record, deployments)) yield* forgetBuilds(context, stack);

  // A user has given one of its services data outside of the clone.
  const { slots } = await readKeptData(context, stack, []);
  for (const advice of describeHowToDeleteData(stack, { networkVolumes: [], services: [], slots }))
    yield { type: 'warning', ...messageFields(advise`The stack stays with data that is not its own. ${advice}`) };
  if (slots.length > 0) return records;

  await deleteRemains(context, stack);
  yield { type: 'note', message: 'Deleted its secrets and its history' };
  return records;
}

/** Returns the volumes of a clone without services. Another stack may have taken such a name with `name:`. */
async function readCloneVolumes(context: SecretsContext & AgentsContext, stack: string): Promise<string[]> {
  const { rows } = await withAgents(context, (agents) => readVolumes(context, agents));
  const ownSlots = (await readKeptData(context, stack, [])).slots.map(({ service, slot }) => `${service}/${slot}`);

  const named = rows.filter(({ volume }) => stackInName(volume) === stack);
  const foreign = named.filter(({ data_of: slots }) => slots.some((slot) => !ownSlots.includes(slot)));
  return [...new Set(named.map(({ volume }) => volume)).difference(new Set(foreign.map(({ volume }) => volume)))];
}

/** Waits until no instance and no restore uses a volume of a stack. Throws `timeout`. */
async function awaitUnused(context: SecretsContext, stack: string): Promise<void> {
  const { clusterId } = context;
  const evaluate = (mirror: Mirror): Progress => {
    const isRunning = mirroredEntries(clusterId, mirror, 'assignment').some(({ record }) => record.stack === stack);
    const isRestored = mirroredEntries(clusterId, mirror, 'move').some(
      ({ record }) => !hasEnded(record) && record.volumes?.some((volume) => stackInName(volume) === stack),
    );
    return { state: isRunning || isRestored ? 'waiting' : 'done', text: 'its instances' };
  };
  const watched = [prefixOf(clusterId, 'assignment'), prefixOf(clusterId, 'move')];
  const wait = waitRows(context, { rows: [{ name: stack, evaluate }], watched }, cloneStopMs);
  if ((await follow(wait, () => undefined)).outcome === 'done') return;

  throw new PhotonError('timeout', 'its services are deleted, but not its data: they have not stopped yet', {
    where: `stack ${stack}`,
    next: advise`Run the command again later: ${commandFor('deleteStack', { stack })}`,
  });
}

/** Deletes the secrets, the history and the record of a stack without services. Its logins for registries stay. */
export async function deleteRemains(context: SecretsContext, stack: string): Promise<void> {
  await deleteServiceSecrets(context, stack);

  const { error } = (await deleteHistory(context, stack, await secretNames(context, stack))) ?? {};
  if (error)
    throw new PhotonError(error.code, `could not delete its history: ${error.message}`, { where: `stack ${stack}` });
}

async function deleteServiceSecrets(context: SecretsContext, stack: string): Promise<void> {
  const ids = (await secretNames(context, stack)).map((name) => ({ scope: stack, name }));
  await withSecrets(context, async (vault) => {
    for (const id of ids.filter(isServiceSecret)) await vault.delete(id);
  });
}

/** The facts of a stack that is about to be deleted. */
interface Deletion {
  stack: string;
  /** The names of its services. */
  names: readonly string[];
  record: Stack | undefined;
  /** A sentence for each volume and database that stays, with how to delete it. */
  data: readonly (string | Advice)[];
  purge: boolean;
}

/** Checks whether the record of a stack, or one of that record's secrets, exists. */
async function hasLeftovers(context: SecretsContext, stack: string): Promise<boolean> {
  if (await readOne(context, 'stack', [stack])) return true;
  return (await secretNames(context, stack)).some(isHistoryOrVariablesSecret(stack));
}

/** Names what is deleted with the record of a stack. */
function describeHistory(record: Stack | undefined): string {
  if (record?.clone) return 'its secrets, its history and its variables';
  return record?.variables ? `its history and the variables ${record.variables.names.join(', ')}` : 'its history';
}

/** Throws if the deletion would lose the passwords of data that stays, or if the user has not confirmed it. */
function refuseDeletion({ data, names, purge, record, stack }: Deletion, isConfirmed: boolean): void {
  const hasData = data.length > 0;
  const history = describeHistory(record);
  if (purge && hasData)
    throw new PhotonError(
      'invalid_argument',
      `could not delete ${history}: they may have the passwords of its data; nothing was deleted`,
      {
        where: `stack ${stack}`,
        next: advise`If you no longer need that data, first delete it. ${joinAdvice(data, '. ')}`,
      },
    );
  if (isConfirmed) return;

  const effects: string[] = [];
  if (names.length > 0) effects.push(`stop and delete ${count(names.length, 'service')}: ${names.join(', ')}`);
  if (purge || (record && !hasData)) effects.push(`delete ${history}`);
  throw new PhotonError('unconfirmed', `this would ${effects.join('; and ') || 'delete the stack'}`, {
    where: `stack ${stack}`,
    next: 'To delete them, add --yes. The data in their volumes stays, and with it the passwords of their compose file',
  });
}

/** Reports what has become of the history, the variables and the secrets of a deleted stack. */
function* describeHistoryAndSecrets(
  { data, purge, record, stack }: Deletion,
  { failure, records, secrets }: { failure: Written | undefined; records: Written[]; secrets: readonly string[] },
): Generator<StackEvent> {
  const hasData = data.length > 0;
  const history = describeHistory(record);
  const stays = advise`Its history and variables stay with its data. To delete them after the data: ${purgeCommand(stack)}`;
  if (failure && !purge)
    yield {
      type: 'warning',
      ...messageFields(
        advise`could not delete ${history}: ${failure.error?.message}. To retry: ${purgeCommand(stack)}`,
      ),
    };
  if (record && isComplete(records) && !failure)
    yield { type: 'note', ...messageFields(hasData ? stays : `Deleted ${history}`) };
  const inherited = record?.inherits?.join(', ');
  if (inherited && hasData) yield { type: 'note', message: `If you deploy it again, it still inherits ${inherited}` };
  if (inherited && !hasData && isComplete(records) && !failure)
    yield { type: 'note', message: `It no longer inherits ${inherited}, even if you deploy it again` };
  if (record?.overrides && hasData)
    yield {
      type: 'note',
      message: 'If you deploy it again, its services get the domains and databases that were added to them',
    };
  if (record?.backup_overrides && hasData)
    yield { type: 'note', message: 'If you deploy it again, it keeps what backup schedule has set' };
  if (record?.traefik_routes === 'on' && hasData)
    yield { type: 'note', message: 'If you deploy it again, its labels for Traefik become routes without a question' };

  const userSecrets = secrets.filter((name) => !isOfDeployment(name) && !isHistoryOrVariablesSecret(stack)(name));
  if (userSecrets.length > 0 && (hasData || !record?.clone))
    yield {
      type: 'note',
      message: `Its secrets stay, and are used if you deploy the stack again: ${userSecrets.join(', ')}`,
    };
}

/** Reports which data of these deleted services stays, and which images a new deployment must build. */
function* describeDataAndImages(
  services: Service[],
  { isFromGit, kept, volumes }: { isFromGit: boolean; kept: readonly Volume[]; volumes: readonly Volume[] },
): Generator<StackEvent> {
  if (kept.length > 0)
    for (const message of describeData(kept, services)) yield { type: 'note', ...messageFields(message) };

  const built = [...builtImagesOf(services).keys()];
  if (built.length > 0 && !isFromGit)
    yield { type: 'note', message: `To deploy the stack again, add --build if its files build ${built.join(', ')}` };

  const shared = sharedWithOthers(kept, volumes);
  if (shared.length > 0)
    yield { type: 'warning', message: `Do not delete what other services use too: ${shared.join('; ')}` };
}

function toKeptVolume({ node_id, service, slot, sources }: Volume): KeptVolume {
  return { kind: 'volume', id: `${service}/${slot}`, action: 'kept', node_id, sources };
}

/** Returns the stack's record without its source, and with all its deployments so far marked as cancelled. */
function withoutDeployments(record: Stack, [latest]: readonly KeptDeployment[]) {
  const cancelled = Math.max(currentNumber(record), latest?.number ?? 0);
  return { ...record, source: undefined, ...(cancelled > 0 && { cancelled }) };
}

const isHistoryOrVariablesSecret = (stack: string) => (name: string) =>
  [variablesSecret, deploymentsSecret].some((of) => of(stack).name === name);
const purgeCommand = (stack: string): Advice => commandFor('deleteStack', { stack, confirm: true, purge: true });

/** Says for each service, slot and network volume with data how to delete it. */
function describeHowToDeleteData(stack: string, { networkVolumes, services, slots }: KeptData): (string | Advice)[] {
  const ofSlots = slots.map(({ service, slot, sources = [] }) => {
    const stackVolumes = sources.filter((source) => stackInName(source) === stack);
    const commands = stackVolumes.map((name) => commandFor('deleteVolume', { name, confirm: true }));
    // The cluster deletes no directory of a machine, and other volumes may have other users.
    if (stackVolumes.length === 0 || stackVolumes.length < sources.length)
      commands.push(
        advise`delete its files on the node yourself; as an operator: ${releaseVolumeCommand(`${service}/${slot}`)}`,
      );
    return advise`For ${service}/${slot} (${sources.join(', ') || 'invalid'}): ${joinAdvice(commands, '; ')}`;
  });
  const purge = commandFor('deleteStack', { stack, confirm: true, purge: true, networkDataIsDeleted: true });
  const ofNetwork = advise`For ${networkVolumes.join(', ')}: delete the files on the file server yourself. The cluster cannot check that, so then run: ${purge}`;
  return [
    ...(services.length > 0
      ? [advise`For ${services.join(', ')}: ${commandFor('deleteStack', { stack, confirm: true })}`]
      : []),
    ...ofSlots,
    ...(networkVolumes.length > 0 ? [ofNetwork] : []),
  ];
}

/** Says for each database that the stack has or may have on a shared server how to delete it. */
async function describeDatabases(context: SecretsContext, stack: string): Promise<(string | Advice)[]> {
  const all = await readRecords(context, 'service');
  const visibleDatabases = all
    .flatMap((server) => (server.stack === stack ? [] : databasesOn(server, all)))
    .filter((database) => database.stack === stack);
  // A role for stacks hides the server and its jobs, but not the secret with the URL.
  const hiddenTexts = (context.stacks ? await secretNames(context, stack) : []).flatMap((name) => {
    const [, server] = /^database\.([^.]+)\.[^.]+\.url$/.exec(name) ?? [];
    if (server === undefined || all.some((service) => service.name === server)) return [];
    const command = secretCommand('delete', { scope: stack, name });
    return advise`It may have a database on ${server}, which is deleted or hidden from your role. If that database no longer exists: ${command}`;
  });
  const visibleTexts = visibleDatabases.map(
    (database) =>
      advise`For the database ${sqlNameOf(database)}: drop it in ${commandFor('databaseShell', { server: database.server })}; ${commandFor('deleteRecords', { kind: 'service', ids: [jobNameOf(database)] })}`,
  );
  return [...visibleTexts, ...hiddenTexts];
}

/** Deletes the deployments and the record of a stack, and then its secrets. Returns the failure, if there is one. */
async function deleteHistory(
  context: SecretsContext,
  stack: string,
  secrets: readonly string[],
): Promise<Written | undefined> {
  for (const kind of ['deployment', 'stack'] as const) {
    const found = await listKind(context, kind, [stack]);
    const failure = (await Promise.all(found.map((entry) => deleteFound(context, entry)))).find(({ error }) => error);
    if (failure) return failure;
  }
  for (const id of secrets.filter(isHistoryOrVariablesSecret(stack)).map((name) => ({ scope: stack, name }))) {
    const failure = await withSecrets(context, (port) => port.delete(id)).then(() => undefined, asPhotonError);
    if (failure)
      return {
        ...recordOfSecret(context, id),
        action: 'failed',
        error: { code: failure.code, message: failure.message },
      };
  }
  return undefined;
}

/** Checks whether a builder may have built for the stack. */
function isOfGit(record: Stack | undefined, deployments: readonly KeptDeployment[]): boolean {
  return record?.source?.git !== undefined || deployments.some(({ origin }) => origin.type === 'commit');
}

/** Lists the data of other services in the same volumes or directories of a node. */
function sharedWithOthers(kept: readonly Volume[], all: readonly Volume[]): string[] {
  const others = all.filter((other) => !kept.includes(other));
  return others.flatMap(({ node_id: node, service, slot, sources }) => {
    const common = sources.filter((source) =>
      kept.some((volume) => volume.node_id === node && volume.sources.includes(source)),
    );
    return common.length === 0 ? [] : [`${common.join(', ')} on ${node} (${service}/${slot})`];
  });
}

/** Returns the lines that list the data that stays, and the commands that delete the stack's own volumes. */
function describeData(volumes: readonly Volume[], services: readonly Service[]): (string | Advice)[] {
  const places = volumes.map(
    ({ node_id: node, service, slot, sources }) => `  ${service}/${slot} on ${node}: ${sources.join(', ')}`,
  );
  const foreign = services
    .flatMap(({ run }) => run?.volumes ?? [])
    .flatMap(({ external, source }) => (external ? source : []));
  const names = [...new Set(volumes.flatMap(({ sources }) => sources))].filter(
    (source) => !source.startsWith('/') && !foreign.includes(source),
  );
  return [
    'Its data stays, and is used if you deploy the stack again:',
    ...places,
    ...(names.length > 0 ? ['To delete volumes with their data, when their services have ended:'] : []),
    ...names.map((name) => advise`  ${commandFor('deleteVolume', { name, confirm: true })}`),
  ];
}
