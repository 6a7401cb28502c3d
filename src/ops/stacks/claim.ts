// Records a deployment in the history of its stack, around the writes of its services.
// Guarantees: a deployment writes only if no other one has begun since it read the record, and none begins while it
// writes. One that changes nothing takes no place in the history. Content that can't be kept stops only a deployment
// that has its only copy.
import { revisionOf } from '#model/apps/revision.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Deployment, DeploymentOrigin, Service, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { deploymentsSecret } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import { isComplete, type Written } from '#ops/store/written.ts';
import type { Change } from '#ops/write/change.ts';
import { keyIdsOf, recordIn, recordsIn } from '#plan/core/entries.ts';
import { isRolloutCrashing } from '#plan/apps/rollouts/crash-loops.ts';
import { registryTagOf, requestedRecordOf, withPin } from '#plan/databases/kept-image.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { backupAfter, droppedOf, isWriting, keptOf, longestWriteMs, revisionsAfter } from '#plan/stacks/deployments.ts';
import { followerOf, sourceAfter } from '#plan/stacks/following.ts';
import { changedSpecs } from '#plan/stacks/undo.ts';
import type { PlannedVariables } from '#plan/stacks/variables.ts';
import type { StackEvent } from './events.ts';
import { changeStackRecord, type Content, encodeContent } from './record.ts';
import { readStates } from './state.ts';
import { putVariables } from './variables.ts';

/** A deployment that is about to write. */
export interface Claim {
  /** The record on which it was planned. */
  read: Stack;
  origin: DeploymentOrigin;
  changes: readonly Change[];
  /** The services that it deletes at once, and those that `pruneStack` deletes later. */
  deleted?: readonly Service[];
  dropped?: readonly Service[];
  /** Absent if the files stay as they are. */
  files?: Pick<Stack, 'overrides'> & {
    content: Content;
    variables: PlannedVariables;
    /** They are those of a commit or a template, which an edit or a rollback can deploy again. */
    isForeign: boolean;
    source: Stack['source'];
    /** The settings at their top. */
    backup: Stack['backup'];
  };
}

/** Checks whether a change is that of a service or a job. */
export const isService = ({ manifest }: Change): boolean => manifest.kind === 'service';

/** Throws `conflict` if a deployment writes now, or if the latest one does not have the number `basedOn`. */
export function refuseOthers(
  { clock }: OpContext,
  { deployments: [latest] = [], stack }: Stack,
  basedOn: number | undefined,
): void {
  const conflict = (problem: string, next: string): PhotonError =>
    new PhotonError('conflict', `${problem}; no service was changed`, { where: `stack ${stack}`, next });
  if (basedOn !== undefined && basedOn !== (latest?.number ?? 0))
    throw conflict(
      latest ? `${latest.created_by} has made deployment ${latest.number} meanwhile` : 'it was deleted meanwhile',
      `See what has changed with photoncloud-ctl stack diff ${stack}, and run the command again`,
    );
  if (latest && isWriting(latest, clock.now()))
    throw conflict(
      `${latest.created_by} is writing deployment ${latest.number}`,
      `Run the command again. If that deployment was killed, it blocks others until ${longestWriteMs / 1000} seconds after its start`,
    );
}

/** Throws `conflict` if the deployments or the variables have changed since `read`. */
export function refuseChanged(context: OpContext, record: Stack, read: Stack): void {
  refuseOthers(context, record, read.deployments?.[0]?.number ?? 0);
  if (sameJson(record.variables, read.variables) && sameJson(record.overrides, read.overrides)) return;
  throw new PhotonError('conflict', 'its variables or domains were changed meanwhile; no service was changed', {
    where: `stack ${record.stack}`,
    next: 'Run the command again',
  });
}

/**
 * Claims the next number, runs `write`, and records its outcome. Throws as `refuseChanged` and `Secrets.put`, before
 * `write`.
 */
export async function* asDeployment(
  context: SecretsContext,
  claim: Claim,
  write: () => AsyncGenerator<StackEvent, Written[]>,
): AsyncGenerator<StackEvent, Written[]> {
  const { files, read } = claim;
  const variables = files ? await putVariables(context, read, files.variables) : read.variables;
  const version = files ? yield* putContent(context, claim, files.content) : read.deployments?.[0]?.version;
  const isFollower = context.operator === followerOf(read.stack);
  // The controller repeats its rollback until the history has it.
  const deployment =
    hasChanges(claim, version) || (isFollower && claim.origin.type === 'rollback')
      ? await describe(context, claim, version)
      : undefined;
  const previous = deployment && (await withOutcome(context, read));
  const services = claim.changes.filter(isService) as { base?: Service; record: Service }[];
  const claimed = await changeStackRecord(context, read.stack, (record) => {
    refuseChanged(context, record, read);
    const { git } = record.source ?? {};
    if (isFollower && (!git || (git.paused && claim.origin.type === 'commit')))
      throw new PhotonError('conflict', 'a user has paused or disconnected the stack');
    const source = files?.source ?? (deployment ? sourceAfter(record, deployment) : record.source) ?? {};
    // Only the rollout of a commit reads them.
    const revisions = source.git && revisionsAfter(record, claim.origin, services);
    const { overrides = {} } = files ?? record;
    const next = { ...record, variables, revisions, source: unlessEmpty(source), overrides: unlessEmpty(overrides) };
    if (!deployment || !previous) return next;
    return {
      ...next,
      ...(files && { backup: backupAfter(record, files.backup) }),
      ...(files?.isForeign && { by_deployer: true }),
      deployments: keptOf([deployment, ...previous]),
    };
  });
  let state: Deployment['state'] = 'incomplete';
  try {
    if (deployment && claimed.source?.git?.paused)
      yield {
        type: 'warning',
        message: `New commits are not deployed until you run: photoncloud-ctl stack resume ${read.stack}`,
      };
    const written = yield* write();
    if (isComplete(written)) state = 'written';
    return written;
  } finally {
    const ended = (record: Stack) => ({
      ...record,
      deployments: record.deployments?.map((one) => (one.number === deployment?.number ? { ...one, state } : one)),
    });
    const end = () => changeStackRecord(context, read.stack, ended);
    // A claim that stays expires by itself, but then counts as incomplete.
    if (deployment)
      await end()
        .catch(end)
        .catch(() => undefined);
  }
}

const unlessEmpty = <T extends object>(fields: T): T | undefined =>
  Object.keys(fields).length > 0 ? fields : undefined;

/** Checks whether a deployment needs a place in the history. `version`: of its content, if that was kept. */
function hasChanges(
  { changes, deleted = [], dropped = [], files, origin, read }: Claim,
  version: string | undefined,
): boolean {
  const [latest] = read.deployments ?? [];
  if (deleted.length > 0 || changes.some(({ verdict }) => verdict !== 'unchanged')) return true;
  if (!files) return false;
  return (
    !(latest?.state === 'written' || latest?.state === 'failed') ||
    (version ?? latest.version) !== latest.version ||
    (origin.commit ?? latest.origin.commit) !== latest.origin.commit ||
    dropped.some(({ name }) => !droppedOf(read).includes(name)) ||
    !sameJson(backupAfter(read, files.backup), read.backup)
  );
}

/** Stores the content, and returns its version; undefined after a warning that it was not kept. */
async function* putContent(
  context: SecretsContext,
  claim: Claim,
  content: Content,
): AsyncGenerator<StackEvent, string | undefined> {
  const { stack } = claim.read;
  try {
    const value = encodeContent(content);
    return (await withSecrets(context, (secrets) => secrets.put({ ...deploymentsSecret(stack), value }))).version;
  } catch (thrown) {
    const { code, message, next } = asPhotonError(thrown);
    // The others are still on a machine, in a repository, or in the history.
    if (['edit', 'variables', 'overrides', 'template'].includes(claim.origin.type) && !claim.origin.rolled_back)
      throw new PhotonError(code, `could not keep the files: ${message}; no service was changed`, {
        where: `stack ${stack}`,
        next: next ?? `To deploy from files instead, get them with: photoncloud-ctl stack export ${stack}`,
        cause: thrown,
      });
    yield { type: 'warning', message: `could not keep the files for stack rollback, edit and export: ${message}` };
    return undefined;
  }
}

async function describe(context: OpContext, claim: Claim, version?: string): Promise<Deployment> {
  const { changes, deleted = [], dropped = [], files, origin, read } = claim;
  const [latest] = read.deployments ?? [];
  const changed = changes.filter(isService).filter(({ verdict }) => verdict !== 'unchanged');
  const services = [...changed.map(({ record }) => record as Service), ...deleted].map(({ name }) => name);
  const replaced = changed.flatMap(({ base, isValid, record }) =>
    isValid && revisionOf(base as Service) !== revisionOf(record as Service) ? [base as Service] : [],
  );
  const images: [string, string][] = [];
  for (const service of [...replaced, ...deleted, ...dropped].filter((one) => registryTagOf(one) !== undefined)) {
    const recorded = requestedRecordOf(service, await readRecords(context, 'revision', [service.name]));
    const pin = withPin(service, recorded?.image_digest ?? pinnedDigestOf(service.run ?? {})).run?.pinned_image;
    if (pin !== undefined) images.push([service.name, pin]);
  }
  const specs = changedSpecs(
    changed.map(({ base, isValid, record }) => ({
      base: isValid ? (base as Service) : undefined,
      record: record as Service,
    })),
  );
  const built = files ? Object.values(files.content.bundle.built ?? {}) : (latest?.built_images ?? []);
  return {
    number: (latest?.number ?? 0) + 1,
    created_at: timestamp(context.clock.now()),
    created_by: context.operator,
    origin,
    state: 'writing',
    ...(version !== undefined && { version }),
    ...(services.length > 0 && { services }),
    ...(dropped.length > 0 && { dropped: dropped.map(({ name }) => name) }),
    ...(built.length > 0 && { built_images: built }),
    ...(images.length > 0 && { previous_images: Object.fromEntries(images) }),
    ...(Object.keys(specs).length > 0 && { changed_specs: specs }),
    ...((files ? files.backup : latest?.sets_backup) && { sets_backup: true }),
  };
}

/** Returns the deployments, with the state that the latest one has by now. */
export async function withOutcome(context: OpContext, { deployments = [] }: Stack): Promise<Deployment[]> {
  const [latest, ...older] = deployments;
  if (latest?.state === 'writing' && !isWriting(latest, context.clock.now()))
    return [{ ...latest, state: 'incomplete' }, ...older];
  if (latest?.state !== 'written') return deployments;
  const { services: names = [] } = deployments.find(({ services }) => services) ?? {};
  const changed = (await listKind(context, 'service')).filter((found) => {
    const service = recordIn(found);
    // A scheduled run may fail weeks later.
    return service && awaitedOf(service) !== 'schedule' && names.includes(service.name);
  });
  if (changed.length === 0) return deployments;
  const [statuses, instances] = await Promise.all([
    listKind(context, 'service-status'),
    readRecords(context, 'instance'),
  ]);
  const isCrashing = (name: string): boolean =>
    recordsIn(statuses.filter((one) => keyIdsOf(one)[0] === name)).some((status) =>
      isRolloutCrashing(
        status,
        instances.filter(({ service }) => service === name),
      ),
    );
  const hasFailed = (await readStates(context, changed)).some(
    ({ service, state }) => state === 'failed' || isCrashing(service),
  );
  return hasFailed ? [{ ...latest, state: 'failed' }, ...older] : deployments;
}
