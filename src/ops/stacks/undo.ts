// Rolls a service back to a revision, together with what has changed it in the source of its stack.
// Guarantees: the service gets exactly that revision. If a later deployment would undo that, the result says so.
// Without the scope `stack`, nothing else changes but the source of the stack; with it, the result names all that does.
// The scope `service` depends neither on the stack nor on its secrets.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { listed } from '#model/core/phrases.ts';
import { secretTitle } from '#model/secrets/secrets.ts';
import { withoutDefaults } from '#model/validation/strip-defaults.ts';
import { readUndo, type Undo, type UndoInput, type Undone, writeUndo } from '#ops/apps/rollouts.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { differenceLines, differences } from '#ops/store/differences.ts';
import { readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { type Change, plannedOf } from '#ops/write/change.ts';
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
  lostAccessRules,
  restoredOverrides,
  restoredVariables,
  servicesSince,
  specDigestOf,
  type Step,
  uncoveredVariables,
  unfinishedUndo,
  withScaleOf,
} from '#plan/stacks/undo.ts';
import { isService, refuseOthers } from './claim.ts';
import { deployBundle, type DeployInput, diffBundle, withValues } from './deploy.ts';
import { keptDirectories, type StackContext } from './directories.ts';
import type { DryRun, StackEvent, StackPreview } from './events.ts';
import { type Content, readContent, readStackRecord, readVariables } from './record.ts';
import { subjectOf } from './redeploy.ts';
import type { Basis, Replan, Writes } from './stored-input.ts';

type UndoContext = AgentsContext & SecretsContext;

/** The input of `undoRollout`. */
export interface RolloutUndoInput extends UndoInput {
  /**
   * `stack`: all that the restored files or variables change rolls back too. `service`: only the record of the service
   * changes, until the next deployment. Default: as `stack`, but a change of more than the revision is refused.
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
  /** Planning the deployment fills it with what changes besides the revision. */
  effects?: string[];
  pausesCommits?: boolean;
  deployment?: [StackContext, DeployInput, Basis];
}

/**
 * Rolls a service back to a previous revision, and resumes a paused rollout. In a stack, it is a deployment that also
 * restores the variables, databases and files that have changed the service since. Throws `GrantNeeded`,
 * `invalid_argument` if more than the revision would change without `scope`, and as `readUndo` and `deployStack`.
 * @role deployer for stacks, changes
 */
export async function undoRollout(context: UndoContext, input: RolloutUndoInput): Promise<RolloutUndone> {
  const undo = await readUndo(context, input);
  let restored = undo.stored;
  const plan = await planSource(context, undo, input, (record) => (restored = record)).catch(withWayOut);
  const { deployment, effects = [], notes } = plan;
  if (!deployment) return { ...(await writeUndo(context, undo, input)), notes };
  const [warnings, refused]: [string[], string[]] = [[], []];
  const onEvent = (event: StackEvent): void => {
    if (event.type === 'warning') warnings.push(event.message);
    if (event.type === 'finding' && event.effect === 'refused') refused.push(`${event.what}: ${event.why}`);
  };
  const deployed = await follow(deployBundle(...deployment), onEvent).catch((thrown) =>
    withWayOut(thrown, [...refused, ...warnings]),
  );
  const [, { basedOn = 0, stack }] = deployment;
  const [failed] = deployed.flatMap(({ error, id, kind }) => (error ? [{ ...error, where: `${kind}/${id}` }] : []));
  if (failed) {
    const details = { where: failed.where, next: toComplete(stack, basedOn + 1) };
    withWayOut(new PhotonError(failed.code, `the rollback is incomplete: ${failed.message}`, details), warnings);
  }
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
    notes: [...remarks, ...effects.map((one) => `it also changes ${one}`), ...warnings],
    deployed,
  };
}

/** Returns what `undoRollout` would change. Writes nothing, and throws as it. @role deployer for stacks, secret */
export async function* diffUndo(
  context: UndoContext,
  input: RolloutUndoInput & Pick<DryRun, 'showValues'>,
): AsyncGenerator<StackEvent, StackPreview> {
  const undo = await readUndo(context, input);
  const { deployment, effects = [], notes, pausesCommits } = await planSource(context, undo, input).catch(withWayOut);
  if (deployment) {
    if (pausesCommits)
      yield { type: 'warning', message: 'It pauses the deployment of new commits, until you resume the stack' };
    const diff = diffBundle(...deployment);
    let step = await diff.next().catch(withWayOut);
    // The notes of a conversion say nothing about the rollback.
    for (; !step.done; step = await diff.next().catch(withWayOut)) if (step.value.type !== 'note') yield step.value;
    for (const one of effects) yield { type: 'warning', message: `It also changes ${one}` };
    return step.value;
  }
  const changes = await planChanges(context, [manifestOf(context, undo.restore(undo.stored), 'the rollback')], {
    whole: true,
  });
  const shown = input.showValues ? await withValues(context, undo.stored.stack, changes) : changes;
  const options: GrantOptions = { ...input, isUndo: true };
  return { ...(await previewChanges(context, shown, options)), warnings: notes };
}

/**
 * Throws an error again, with the rollback that needs no deployment. `remarks`: what the deployment has reported until
 * then.
 */
function withWayOut(thrown: unknown, remarks: readonly string[] = []): never {
  if (thrown instanceof GrantNeeded) throw thrown;
  const error = asPhotonError(thrown);
  const wayOut = 'To roll back only this service, until the next deployment, add --scope service';
  throw new PhotonError(error.code, error.describe(), {
    next: [error.next, ...remarks, wayOut].filter(Boolean).join('. '),
    cause: thrown,
  });
}

const toComplete = (stack: string, number: number): string =>
  `To complete it: photoncloud-ctl stack rollback ${stack} --to ${number}`;
const ownFiles = 'change your own files too: their next deployment writes what they say';
const untilNext = (stack: string): string => `the next deployment of the stack ${stack} undoes this rollback`;

/**
 * Throws `conflict` if the latest deployment is an incomplete rollback of the service: the history counts its specs as
 * written.
 */
function refuseUnfinished(context: UndoContext, record: Stack, service: string): void {
  const { deployments = [], source, stack } = record;
  const unfinished = unfinishedUndo(deployments, service);
  if (!unfinished) return;
  refuseOthers(context, record, undefined);
  const paused = source?.git?.paused
    ? `. New commits are not deployed until you run: photoncloud-ctl stack resume ${stack}`
    : '';
  throw new PhotonError(
    'conflict',
    `the rollback of ${unfinished.origin.rolled_back} is incomplete; nothing was written`,
    {
      where: `stack ${stack}`,
      next: toComplete(stack, unfinished.number) + paused,
    },
  );
}

async function planSource(
  context: UndoContext,
  undo: Undo,
  { scope, service, toRevision: _chosen, ...options }: RolloutUndoInput,
  onRestored?: (record: Service) => unknown,
): Promise<SourcePlan> {
  const { stack } = undo.stored;
  if (stack === undefined || isOfDatabase(undo.stored)) return { notes: [] };
  const reading = readStackRecord(context, stack);
  const record = await (scope === 'service' ? reading.catch(() => null) : reading);
  if (record === null) return { notes: [untilNext(stack)] };
  const { deployments = [] } = record ?? {};
  if (!record || deployments.length === 0) return { notes: [] };
  if (scope !== 'service') refuseUnfinished(context, record, service);
  const undone = deploymentsToUndo(deployments, service, undo.target.spec);
  if (!undone) return { notes: [`its stack has no kept deployment with this revision, so ${untilNext(stack)}`] };
  if (undone.length === 0) return { notes: [] };
  if (scope === 'service') return { notes: [untilNext(stack)] };
  const contentOf = async (number?: number): Promise<Content> => (await readContent(context, record, number)).content;
  const steps: Step<Content>[] = [];
  for (const one of undone)
    steps.push({ deployment: one, before: await contentOf(one.number - 1), after: await contentOf(one.number) });
  const edit = firstEdit(steps);
  const { bundle, directories, source } = edit?.before ?? (await contentOf());
  const stored = await readVariables(context, record);
  const clusterVariables: Record<string, string> = Object.assign(
    {},
    ...steps.map(({ before }) => before.variables),
    stored,
  );
  const { usedVariables } = await parse(context, 'compose', bundle, { stack, clusterVariables });
  const setVariables = restoredVariables(steps, stored, usedVariables);
  const overrides = restoredOverrides(steps, record, service);
  const [names, hasOverrides] = [Object.keys(setVariables), !sameJson(overrides, record.overrides ?? {})];
  const to = edit && edit.deployment.number - 1;
  const parts = [
    ...(to ? [`the files of deployment ${to}`] : []),
    ...names,
    ...(hasOverrides ? ['its domains and databases'] : []),
  ];
  // As after `secret set`, or after the directory of a deployment has moved.
  if (parts.length === 0)
    return { notes: [`the files and variables of its stack have not caused the change, so ${untilNext(stack)}`] };
  const { origin } = edit?.deployment ?? {};
  const notes = [`the stack ${stack} restores ${listed(parts)}`, ...(origin?.type === 'files' ? [ownFiles] : [])];
  const commit = deployments.find(({ number }) => number === to)?.origin.commit;
  const input: DeployInput = {
    ...options,
    stack,
    bundle: { ...bundle, variables: { ...uncoveredVariables(steps, setVariables), ...bundle.variables } },
    setVariables,
    keepImages: true,
    basedOn: deployments[0]?.number,
    origin: {
      ...(to
        ? { type: 'rollback', to, ...(commit && { commit }) }
        : { type: hasOverrides ? 'overrides' : 'variables' }),
      subject: subjectOf(parts),
      rolled_back: service,
    },
    ...(edit && source && !record.source?.git && { source }),
  };
  const narrow = narrowTo(context, undo, { services: servicesSince(deployments, steps), notes, onRestored });
  const effects: string[] = [];
  const review = async (writes: Writes): Promise<void> => {
    effects.push(...(await effectsOf(context, undo, writes)));
    if (effects.length === 0 || scope === 'stack') return;
    throw new PhotonError(
      'invalid_argument',
      `the rollback would also change ${effects.join('; ')}; nothing was written`,
      {
        where: `service/${service}`,
        next: 'To roll back all of that, add --scope stack',
      },
    );
  };
  const basis: Basis = {
    type: 'rollback',
    images: to ? imagesAfter(undone, to) : new Map(),
    overrides,
    narrow,
    review,
  };
  return {
    notes,
    effects,
    pausesCommits: !!(edit && record.source?.git),
    deployment: [{ ...context, directories: keptDirectories(directories) }, input, basis],
  };
}

interface Narrowing {
  /** The other services that may change. */
  services: ReadonlySet<string>;
  notes: readonly string[];
  onRestored: ((record: Service) => unknown) | undefined;
}

/** Returns the function that limits a deployment to the rollback, and gives the service exactly its revision. */
function narrowTo(context: UndoContext, { restore, stored, target }: Undo, { notes, onRestored, services }: Narrowing) {
  return async (planned: readonly Change[], replan: Replan): Promise<Change[]> => {
    const { name, stack = '' } = stored;
    const isApp = (change: Change): boolean => isService(change) && !isOfDatabase(change.record as Service);
    const apps = planned
      .filter(isApp)
      .map(({ base, record }) => withScaleOf(record as Service, base as Service | undefined));
    const converted = apps.find((one) => one.name === name);
    const record = restore(converted ?? stored);
    onRestored?.(record);
    const records = [record, ...apps.filter((one) => one !== converted && services.has(one.name))];
    const [own, ...rest] = await replan(
      records.map((one) => ({ ...manifestOf(context, one, `stack ${stack}`), isStored: true })),
    );
    own?.notes.push(...notes);
    if (converted && specDigestOf(converted) !== specDigestOf(target.spec))
      own?.notes.push(
        `the revision has settings that are not from its stack, and the next deployment of ${stack} replaces those`,
      );
    // An unchanged job would still get a run, if its last one has failed.
    return [
      ...planned.filter((change) => !isApp(change) && isChanged(change)),
      ...(own ? [own] : []),
      ...rest.filter(isChanged),
    ];
  };
}

const isChanged = ({ verdict }: Change): boolean => verdict !== 'unchanged';

/** Returns a line for each thing that a deployment changes besides the revision of the service. */
async function effectsOf(
  context: UndoContext,
  { restore, stored }: Undo,
  { backup, changes, policies, secrets }: Writes,
) {
  const about = (subject: string, lines: readonly string[]): string[] => lines.map((line) => `${subject}: ${line}`);
  const isOwn = (change: Change): boolean => isService(change) && change.manifest.ids[0] === stored.name;
  const settingsOf = ({ promoted: _promoted, returned_to: _returnedTo, run: _run, ...rest }: Service) =>
    withoutDefaults('service', rest);
  const ofRecords = changes.filter(isChanged).flatMap((change) => {
    const [before, after] = [change.base as Service | undefined, change.record as Service];
    const {
      action,
      differences: all,
      id,
      internal_paths: implied = [],
      kind,
      notes = [],
      summary = [],
      title,
    } = plannedOf(change);
    if (action === 'create')
      return about(`${kind}/${id}`, [title ? `created, for the ${title}` : 'created', ...summary, ...notes]);
    const found = isOwn(change) ? differences(settingsOf(restore(stored)), settingsOf(after)) : all;
    const plain = differenceLines(found.filter(({ path }) => !implied.includes(path)));
    const rules = before && isService(change) ? lostAccessRules(before, after) : [];
    return about(`${kind}/${id}`, [...rules, ...summary, ...plain, ...(isOwn(change) ? [] : notes)]);
  });
  // Instances get the version that their record names, but a route gets the current one.
  const accounts = (await readRecords(context, 'service')).flatMap(({ routes = [], stack }) =>
    stack === stored.stack ? routes.map((one) => one.basic_auth) : [],
  );
  const present = await readRecords(context, 'secret', [stored.stack ?? '']);
  const replaced = secrets.filter(
    ({ name, version }) =>
      accounts.includes(name) && present.find((one) => one.name === name)?.versions[0]?.version !== version,
  );
  return [
    ...ofRecords,
    ...policies.map(({ policy_id: id }) => `policy/${id}: deleted`),
    ...replaced.map((one) => `${secretTitle(one)}: other accounts for the access rule basic_auth`),
    ...about(
      `stack/${stored.stack}`,
      differenceLines(differences(backup.before ?? {}, backup.after ?? {}, '$.backup')),
    ),
  ];
}
