// Rolls a service back to a revision, together with what has changed it in the source of its stack.
// Guarantees: the service gets exactly that revision. If a later deployment would undo that, the result says so.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { listed } from '#model/core/phrases.ts';
import { readUndo, type Undo, type UndoInput, type Undone, writeUndo } from '#ops/apps/rollouts.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import type { Written } from '#ops/store/written.ts';
import type { Change } from '#ops/write/change.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { GrantOptions } from '#ops/write/grants.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { parse } from '#ops/write/parsers.ts';
import { previewChanges } from '#ops/write/preview.ts';
import { planChanges } from '#ops/write/write.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { imagesAfter } from '#plan/stacks/deployments.ts';
import {
  deploymentsToUndo,
  firstEdit,
  restoredOverrides,
  restoredVariables,
  servicesSince,
  specDigestOf,
  type Step,
  withScaleOf,
} from '#plan/stacks/undo.ts';
import { isService } from './claim.ts';
import { deployBundle, type DeployInput, diffBundle, withValues } from './deploy.ts';
import { keptDirectories, type StackContext } from './directories.ts';
import type { DryRun, StackEvent, StackPreview } from './events.ts';
import { type Content, readContent, readStackRecord, readVariables } from './record.ts';
import { subjectOf } from './redeploy.ts';
import type { Basis, Replan } from './stored-input.ts';

type UndoContext = AgentsContext & SecretsContext;

/** The input of `undoRollout`. */
export interface RolloutUndoInput extends UndoInput {
  /**
   * `stack`: other services roll back too, if the restored files or variables change them. `service`: only the record of the service
   * changes, until the next deployment. Default: as `stack`, but a change of other services is refused.
   */
  scope?: 'service' | 'stack' | undefined;
}

/** The result of `undoRollout`. */
export interface RolloutUndone extends Undone {
  /** What it has changed in the stack, and what would undo it. */
  notes: string[];
  /** If it was a deployment: the result of that, for `waitDeployed`. */
  deployed?: Written[];
}

/** `deployment`: the arguments of `deployBundle`; absent if only the record of the service changes. */
interface SourcePlan {
  notes: string[];
  pausesCommits?: boolean;
  deployment?: [StackContext, DeployInput, Basis];
}

/**
 * Rolls a service back to a previous revision, and resumes a paused rollout. In a stack, it is a deployment that also restores the
 * variables, databases and files that have changed the service since. Throws `GrantNeeded`, `invalid_argument` if other services would
 * change without `scope`, and as `readUndo` and `deployStack`.
 * @role deployer for stacks, changes
 */
export async function undoRollout(context: UndoContext, input: RolloutUndoInput): Promise<RolloutUndone> {
  const undo = await readUndo(context, input);
  let restored = undo.stored;
  const { deployment, notes } = await planSource(context, undo, input, (record) => (restored = record));
  if (!deployment) return { ...(await writeUndo(context, undo, input)), notes };
  const warnings: string[] = [];
  const onEvent = (event: StackEvent) => event.type === 'warning' && warnings.push(event.message);
  const deployed = await follow(deployBundle(...deployment), onEvent).catch(withWayOut);
  const [failed] = deployed.flatMap(({ error, id, kind }) => (error ? [{ ...error, where: `${kind}/${id}` }] : []));
  if (failed)
    throw new PhotonError(failed.code, `the rollback is incomplete: ${failed.message}`, {
      where: failed.where,
      next: `To complete it: photoncloud-ctl rollout undo ${input.service} --to-revision ${undo.target.revision}`,
    });
  const own = (kind: string) => deployed.find((one) => one.kind === kind && one.id === input.service);
  const { action, mod_revision: modRevision = 0, notes: remarks = [] } = own('service') ?? {};
  const grant = own('grant')?.action as Undone['grant'];
  return {
    kind: 'service',
    id: input.service,
    changed: action !== 'unchanged',
    mod_revision: modRevision,
    request: requestIn(restored),
    ...undo.describe(restored),
    ...(grant && { grant }),
    notes: [...remarks, ...warnings],
    deployed,
  };
}

/** Returns what `undoRollout` would change. Writes nothing, and throws as it. @role deployer for stacks, secret */
export async function* diffUndo(
  context: UndoContext,
  input: RolloutUndoInput & Pick<DryRun, 'showValues'>,
): AsyncGenerator<StackEvent, StackPreview> {
  const undo = await readUndo(context, input);
  const { deployment, notes, pausesCommits } = await planSource(context, undo, input);
  if (deployment) {
    if (pausesCommits) yield { type: 'warning', message: 'It pauses the deployment of new commits, until you resume the stack' };
    const diff = diffBundle(...deployment);
    // The notes of a conversion say nothing about the rollback.
    for (let step = await diff.next(); ; step = await diff.next()) {
      if (step.done) return step.value;
      if (step.value.type !== 'note') yield step.value;
    }
  }
  const changes = await planChanges(context, [manifestOf(context, undo.restore(undo.stored), 'the rollback')], { whole: true });
  const shown = input.showValues ? await withValues(context, undo.stored.stack, changes) : changes;
  const options: GrantOptions = { ...input, isUndo: true };
  return { ...(await previewChanges(context, shown, options)), warnings: notes };
}

/** Throws the error of a deployment again, with the rollback that needs none. */
function withWayOut(thrown: unknown): never {
  if (!(thrown instanceof PhotonError) || thrown instanceof GrantNeeded || thrown.class === 'conflict') throw thrown;
  const next = [thrown.next, 'To roll back only this service, until the next deployment, add --scope service'].filter(Boolean).join('. ');
  throw new PhotonError(thrown.code, thrown.describe(), { next, cause: thrown });
}

const ownFiles = 'change your own files too: their next deployment writes what they say';
const untilNext = (stack: string): string => `the next deployment of the stack ${stack} undoes this rollback`;

async function planSource(
  context: UndoContext,
  undo: Undo,
  { scope, service, toRevision: _chosen, ...options }: RolloutUndoInput,
  onRestored?: (record: Service) => unknown,
): Promise<SourcePlan> {
  const record = undo.stored.stack === undefined ? undefined : await readStackRecord(context, undo.stored.stack);
  const { deployments = [], stack = '' } = record ?? {};
  if (!record || deployments.length === 0 || isOfDatabase(undo.stored)) return { notes: [] };
  const undone = deploymentsToUndo(deployments, service, undo.target.spec);
  if (!undone) return { notes: [`its stack has no kept deployment with this revision, so ${untilNext(stack)}`] };
  if (undone.length === 0) return { notes: [] };
  if (scope === 'service') return { notes: [untilNext(stack)] };
  const contentOf = async (number?: number): Promise<Content> => (await readContent(context, record, number)).content;
  const steps: Step<Content>[] = [];
  for (const one of undone) steps.push({ deployment: one, before: await contentOf(one.number - 1), after: await contentOf(one.number) });
  const edit = firstEdit(steps);
  const { bundle, directories, source } = edit?.before ?? (await contentOf());
  const stored = await readVariables(context, record);
  const clusterVariables: Record<string, string> = Object.assign({}, ...steps.map(({ before }) => before.variables), stored);
  const { usedVariables } = await parse(context, 'compose', bundle, { stack, clusterVariables });
  const setVariables = restoredVariables(steps, stored, usedVariables);
  const overrides = restoredOverrides(steps, record, service);
  const [names, hasOverrides] = [Object.keys(setVariables), !sameJson(overrides, record.overrides ?? {})];
  const to = edit && edit.deployment.number - 1;
  const parts = [...(to ? [`the files of deployment ${to}`] : []), ...names, ...(hasOverrides ? ['its domains and databases'] : [])];
  // As after `secret set`, or after the directory of a deployment has moved.
  if (parts.length === 0) return { notes: [`the files and variables of its stack have not caused the change, so ${untilNext(stack)}`] };
  const { origin } = edit?.deployment ?? {};
  const notes = [`the stack ${stack} restores ${listed(parts)}`, ...(origin?.type === 'files' ? [ownFiles] : [])];
  const commit = deployments.find(({ number }) => number === to)?.origin.commit;
  const input: DeployInput = {
    ...options,
    stack,
    bundle,
    setVariables,
    keepImages: true,
    basedOn: deployments[0]?.number,
    origin: {
      ...(to ? { type: 'rollback', to, ...(commit && { commit }) } : { type: hasOverrides ? 'overrides' : 'variables' }),
      subject: subjectOf(parts),
      rolled_back: service,
    },
    ...(edit && source && !record.source?.git && { source }),
  };
  const narrow = narrowTo(context, undo, { services: servicesSince(deployments, steps), scope, notes, onRestored });
  const basis: Basis = { type: 'rollback', images: to ? imagesAfter(deployments, to) : new Map(), overrides, narrow };
  return {
    notes,
    pausesCommits: !!(edit && record.source?.git),
    deployment: [{ ...context, directories: keptDirectories(directories) }, input, basis],
  };
}

interface Narrowing extends Pick<RolloutUndoInput, 'scope'> {
  /** The other services that may change. */
  services: ReadonlySet<string>;
  notes: readonly string[];
  onRestored: ((record: Service) => unknown) | undefined;
}

/** Returns the function that limits a deployment to the rollback, and gives the service exactly its revision. */
function narrowTo(context: UndoContext, { restore, stored, target }: Undo, { notes, onRestored, scope, services }: Narrowing) {
  return async (planned: readonly Change[], replan: Replan): Promise<Change[]> => {
    const { name, stack = '' } = stored;
    const isApp = (change: Change): boolean => isService(change) && !isOfDatabase(change.record as Service);
    const apps = planned.filter(isApp).map(({ base, record }) => withScaleOf(record as Service, base as Service | undefined));
    const converted = apps.find((one) => one.name === name);
    const record = restore(converted ?? stored);
    onRestored?.(record);
    const records = [record, ...apps.filter((one) => one !== converted && services.has(one.name))];
    const [own, ...rest] = await replan(records.map((one) => ({ ...manifestOf(context, one, `stack ${stack}`), isStored: true })));
    const others = rest.filter(({ verdict }) => verdict !== 'unchanged');
    const names = listed(others.map(({ manifest }) => manifest.ids.join()));
    if (others.length > 0 && scope !== 'stack')
      throw new PhotonError('invalid_argument', `what has changed it has also changed ${names}; nothing was written`, {
        where: `service/${name}`,
        next: 'To roll back all of them, add --scope stack',
      });
    own?.notes.push(...notes, ...(others.length > 0 ? [`that also rolls back ${names}`] : []));
    if (converted && specDigestOf(converted) !== specDigestOf(target.spec))
      own?.notes.push(`the revision has settings that are not from its stack, and the next deployment of ${stack} replaces those`);
    return [...planned.filter((change) => !isApp(change)), ...(own ? [own] : []), ...others];
  };
}
