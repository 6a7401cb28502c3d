// Deploys compose files as a stack: writes their records, starts the jobs that other services wait for, and deletes
// what is left over.
// Guarantees: checks everything before the first write; never changes a record that belongs to another stack, or to
// none.
import type { ComposeBundle } from '#compose/bundle.ts';
import type { Conversion } from '#compose/convert.ts';
import { count } from '#model/core/count.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DeploymentOrigin, MTLSPolicy, Service, Stack } from '#model/core/generated.ts';
import { ownField, sameJson } from '#model/core/json.ts';
import { isWithin } from '#model/core/path.ts';
import type { SecretVersionId } from '#model/secrets/secrets.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import { type ImagesContext, sendBuiltImages } from '#ops/images/push.ts';
import { type Change, plannedOf, grantSubject } from '#ops/write/change.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { type Preview, previewChanges } from '#ops/write/preview.ts';
import { noteFailedBases } from '#ops/write/stalled-rollouts.ts';
import { refuseTakenRoutes } from '#ops/write/warnings.ts';
import { changedValues } from '#ops/secrets/changed-values.ts';
import { planChanges, stagesOf, writeChanges } from '#ops/write/write.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { refuseRenames } from '#ops/write/database-guards.ts';
import { type Provision, planDatabases } from '#ops/databases/provide.ts';
import { confirmedGrants, type GrantChange, type GrantOptions } from '#ops/write/grants.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import { ensureRun, runRows, runsOf } from '#ops/jobs/runs.ts';
import { readValid } from '#ops/store/change.ts';
import { parseWholeIds } from '#ops/store/kinds.ts';
import { readRecords } from '#ops/store/read.ts';
import { isComplete, type Written } from '#ops/store/written.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { targetOf } from '#plan/apps/rollouts/progress.ts';
import { type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { serviceRows } from '#ops/apps/wait/services.ts';
import { isOfDatabase, serverOf } from '#plan/databases/records.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { builtImagesOf, grantsUnseenImage } from '#plan/stacks/built-images.ts';
import { awaitedOf, currentRun, droppedLater, type Leftovers, leftoversOf } from '#plan/stacks/deploy.ts';
import { backupAfter, droppedOf, isFromCommit } from '#plan/stacks/deployments.ts';
import { type DataChoice, refusal } from '#plan/stacks/existing-data.ts';
import { withAllowedName } from '#plan/stacks/container-names.ts';
import { decideOldData, type OldProject, type PlannedTakeover, planTakeover } from '#plan/stacks/takeover.ts';
import { withAttachment } from '#plan/stacks/external-networks.ts';
import { requestedRevision, withPromotion } from '#plan/apps/rollouts/requested-revision.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import {
  addedByOverrides,
  hasAddedDatabase,
  openOverrideWarnings,
  type Overrides,
  overrideWarnings,
} from '#plan/stacks/overrides.ts';
import { describePublished } from '#plan/stacks/published.ts';
import { withStoredPin } from '#plan/stacks/pulls.ts';
import { type PlannedVariables, setByDeployers } from '#plan/stacks/variables.ts';
import { registryTagOf } from '#plan/databases/kept-image.ts';
import { refuseOutdatedBuilds } from './build-arguments.ts';
import { asDeployment, isService, refuseOthers } from './claim.ts';
import { selectServices, type StackPart } from './control.ts';
import { convertRecords } from './convert.ts';
import {
  type Placed,
  placePaths,
  readArchives,
  readFacts,
  refuseUnsent,
  sendDirectories,
  type StackContext,
  withArchives,
} from './directories.ts';
import type { DryRun, StackEvent } from './events.ts';
import { checkNamedNodes, findExisting } from './existing.ts';
import { findAttachments } from './external-networks.ts';
import { checkLeftData, type LeftFacts } from './left-behind.ts';
import { withRebuiltImages } from './local-tags.ts';
import { planPulls, type PullInput } from './pulls.ts';
import { requestReturn } from './hand-back.ts';
import {
  findOldNames,
  findOldProject,
  readLastTakeover,
  requestTakeover,
  withOldImages,
  withTakenHostnames,
  withTakenImages,
} from './take-over.ts';
import { type Content, largestPlainContent, recordOrEmpty } from './record.ts';
import { readStack, type StackRecords } from './records.ts';
import { refuseSecondWriters } from './second-writers.ts';
import { refuseUnstartable } from './start-checks.ts';
import { type Basis, isKept, refuseBeyondStack, remarkSettings, stageVariables } from './stored-input.ts';
import { warnOfUnreadLabels } from './traefik.ts';
import { planVariables } from './variables.ts';
import { deleteWithSecrets, type PlannedSecret, protectValues, putSecrets, secretNames } from './secrets.ts';
import { recordsIn, recordIn } from '#plan/core/entries.ts';

/** The input of `deployStack` and `diffStack`. */
export interface DeployInput extends Consent, DataChoice, Pick<DryRun, 'showValues'> {
  stack: string;
  bundle: ComposeBundle;
  /** Also deletes the services that the compose files no longer have. */
  prune?: boolean;
  /** Each service keeps the image that it has for its tag, whatever its `pull_policy` is. */
  keepImages?: boolean;
  /**
   * Replaces the containers that Docker Compose has for the files. They start again unless the stack is ready after
   * `timeoutMs`.
   */
  takeOver?: { timeoutMs: number } | undefined;
  /** What the history shows. Default: files. */
  origin?: DeploymentOrigin;
  /** The number of the deployment that this one changes; 0 for none. A later one is a `conflict`. */
  basedOn?: number | undefined;
  /** They become variables of the cluster with this deployment; null removes one. */
  setVariables?: Record<string, string | null>;
  /** Replaces the source of the stack; an empty one removes it. */
  source?: Stack['source'];
}

interface StackPlan extends Pick<Provision, 'writeShared'> {
  read: Stack;
  variables: PlannedVariables;
  converted: Conversion;
  /** The user has not chosen all that the records have. */
  isStored: boolean;
  changes: Change[];
  present: StackRecords;
  left: Leftovers;
  /** Of a commit: the leftover services that run until `pruneStack`. They are not in `left`. */
  dropped: Service[];
  placed: Placed;
  secrets: PlannedSecret[];
  takeover: PlannedTakeover | undefined;
  /** Warnings that hold only once the services are written. */
  openHosts: string[];
}

/** The records of the compose files, and what was decided about their data and the containers that they replace. */
interface Converted {
  converted: Conversion;
  placed: Placed;
  ofData: LeftFacts | undefined;
  old: OldProject | undefined;
}

/**
 * Converts the files with what exists on the nodes. `services`: those that the stack has. `others`: all other services.
 */
async function* convertForNodes(
  context: StackContext,
  { bundle, dataOn, ignoreDataOn, prune, stack, takeOver }: DeployInput,
  {
    basis,
    wasCommit,
    ...stored
  }: { basis: Basis; clusterVariables: Record<string, string>; known: readonly Service[]; wasCommit: boolean } & Pick<
    Stack,
    'overrides'
  >,
  services: readonly Service[],
  others: readonly Service[],
): AsyncGenerator<StackEvent, Converted> {
  let placed: Placed = { places: new Map(), transfers: [], unsent: new Map() };
  let ofData: LeftFacts | undefined;
  let old: OldProject | undefined;
  const isCommit = basis.type === 'commit';
  const isVersioned =
    !!bundle.template_files || (bundle.machine_id === undefined && isWithin(bundle.directory, repositoryRoot));
  const last = await readLastTakeover(context, stack);
  const done = services.length > 0 && last.record?.phase === 'running' ? last.record : undefined;
  const converted = yield* convertRecords(context, { bundle, stack, ...stored }, services, async function* (first) {
    const { project, relative, services: desired } = first;
    const given = {
      stack,
      present: services,
      machineId: bundle.machine_id,
      dataOn,
      ignoreDataOn,
      isTakenOver: done !== undefined,
    };
    const readImages = Object.keys(bundle.image_volumes ?? {});
    const facts = { ...given, desired, project, readImages, relative, ...(await readFacts(context, first)) };
    const pathsOf = ({ run }: Service) =>
      ownField(bundle.image_volumes ?? {}, run?.image ?? '') as string[] | undefined;
    ofData = { ...facts, declared: new Map(desired.map((one) => [one.name, pathsOf(one)])), inactive: first.inactive };
    checkNamedNodes(facts);
    old = yield* findOldProject(context, facts, { isAsked: takeOver !== undefined, last });
    const existing = old
      ? { warnings: [], ...decideOldData(facts, old) }
      : await findExisting(context, facts, isCommit);
    const { desired: confined, notes, places, taken, warnings } = existing;
    for (const message of warnings) yield { type: 'warning', message };
    for (const message of notes) yield { type: 'note', message };
    const attached = yield* findAttachments(context, {
      ...facts,
      desired: confined,
      named: first.namedNetworks,
      replacedOn: old?.node,
    });
    const pinned = confined.map((one) => withAttachment(one, attached.get(one.name)));
    placed = yield* placePaths(context, relative, { ...facts, desired: pinned, basis, isVersioned, wasCommit }, places);
    return {
      places: placed.places,
      taken,
      attached,
      ...(old && { built: new Set(first.builds.map(({ image }) => image)) }),
    };
  });
  if (old) converted.services = await withOldImages(context, { bundle, stack }, old, converted);
  else if (last.record?.phase === 'running') converted.services = withTakenHostnames(last.record, converted.services);
  if (done) converted.services = yield* withTakenImages(done, converted, services);
  const isStaying = ({ name }: Service): boolean => prune !== true || converted.inactive.includes(name);
  const staying = services.filter((one) => isStaying(one) && !converted.services.some(({ name }) => name === one.name));
  const holders = {
    services: [...others, ...staying],
    containers: ofData && !old ? await findOldNames(context, ofData) : [],
  };
  const forNames = ofData && { ...ofData, mayGrant: ofData.mayGrant && basis.type === 'own' };
  const named = await compute(context, () =>
    converted.services.map((service) => (forNames ? withAllowedName(service, forNames, holders) : { service })),
  );
  for (const { warning: message } of named) if (message !== undefined) yield { type: 'warning', message };
  converted.services = named.map(({ service }) => service);
  return { converted, placed, ofData, old };
}

/**
 * Decides whether the user has not chosen all that the records have. `ofDeployers`: the used variables that a deployer
 * may have set.
 */
function storedPartsOf(
  { basis, overrides }: { basis: Basis; overrides: Overrides },
  variables: PlannedVariables,
  { services, usedVariables }: Conversion,
  mayGrant: boolean,
) {
  const ofDeployers = setByDeployers(variables).filter((name) => usedVariables.includes(name));
  const isOfOthers = basis.type === 'commit' || ofDeployers.length > 0 || hasAddedDatabase(overrides, services);
  return { ofDeployers, isStored: isKept(basis) || (isOfOthers && mayGrant) };
}

/** Checks whether a deployment brings the files of a commit or a template. `app update` has the basis of an edit. */
function hasForeignFiles({ origin }: DeployInput, { type }: Basis): boolean {
  return type === 'commit' || type === 'template' || (type === 'edit' && origin?.type === 'template');
}

/** A preview also has the notes that an earlier deployment has shown. */
async function* planStack(
  context: StackContext,
  input: DeployInput,
  basis: Basis,
  isPreview = false,
): AsyncGenerator<StackEvent, StackPlan> {
  const { bundle, keepImages, prune, stack, takeOver } = input;
  // Without a name, the conversion would create services that belong to no stack.
  if (typeof stack !== 'string') throw new PhotonError('invalid_argument', 'the name of the stack is missing');
  // Before the services: the claim then fails if another deployment has changed them.
  const read = await recordOrEmpty(context, stack);
  refuseOthers(context, read, input.basedOn);
  const present = yield* readStack(context, stack);
  const services = recordsIn(present.services);
  const variables = await planVariables(context, read, input.setVariables ?? {}, basis.type !== 'rollback');
  await refuseOutdatedBuilds(context, input, basis, { read, services, variables: variables.values });
  if (takeOver && bundle.built) throw refusal('a takeover keeps the images of the containers', 'Leave out --build');
  const others = (await readRecords(context, 'service')).filter((one) => one.stack !== stack);
  const known = isPreview ? [] : services;
  const given = {
    basis,
    known,
    clusterVariables: variables.values,
    overrides: overridesAfter(read, basis),
    wasCommit: isFromCommit(read),
  };
  const { converted, ofData, old, placed } = yield* convertForNodes(context, input, given, services, others);
  yield* remarkVariables(given, converted);
  const backup = yield* remarkSettings(input, { read, converted, variables });
  yield* remarkOverrides(given, converted, services);
  for (const image of unbuiltImages(input, basis, converted, services))
    yield {
      type: 'warning',
      message: `${image} stays as it was last built. To deploy changes of its source files, add --build`,
    };
  const { isStored, ofDeployers } = storedPartsOf(given, variables, converted, ofData?.mayGrant === true);
  // What is stored or restored can be a deployer's only if one has written to the stack.
  const usesStored = isKept(basis) || ofDeployers.length > 0;
  const isByDeployer = hasForeignFiles(input, basis) || (usesStored && read.by_deployer === true);
  const idle = services.filter(({ name }) => converted.inactive.includes(name));
  for (const message of await refuseRenames(context, [...services, ...others], [...converted.services, ...idle]))
    yield { type: 'warning', message };
  const unlisted = services.filter(({ name }) => !converted.services.some((one) => one.name === name));
  yield* warnOfUnreadLabels(context, stack, converted, [...others, ...(prune === true ? idle : unlisted)]);
  const { secrets, services: protectedServices } = await protectValues(context, stack, converted);
  const { apps, contents, jobs, policies, writeShared } = await planDatabases(context, protectedServices);
  const versions = contents.length === 0 ? [] : await withSecrets(context, (port) => port.versionsOf(contents));
  secrets.push(...contents.map((content, at) => ({ ...content, version: versions[at] ?? '' })));
  // No compose file has the database servers of the stack.
  const inactive = [...converted.inactive, ...services.filter(isOfDatabase).map(({ name }) => name)];
  const desired = { services: [...apps, ...jobs], policies, inactive };
  const stored = new Map(services.map((one) => [one.name, one]));
  const records = [...desired.services.map((one) => withStoredPin(one, stored.get(one.name))), ...policies];
  const supplied = secrets.map(({ value: _value, ...id }) => id);
  const pulls: PullInput = {
    stack,
    manifests: await compute(context, () =>
      records.map((record, at) => ({
        ...manifestOf(context, record, `stack ${stack}`),
        isStored,
        isByDeployer,
        isInternal: at >= apps.length,
      })),
    ),
    plan: (manifests) => planChanges(context, manifests, { supplied, stack: { stack, ...(backup && { backup }) } }),
    digestOf: ({ name, run }) => {
      const pin = basis.type === 'rollback' ? basis.images.get(name) : undefined;
      return pin === undefined ? undefined : pinnedDigestOf({ ...run, pinned_image: pin });
    },
    policyOf: ({ name }) => (keepImages === true ? 'never' : converted.pullPolicies.get(name)),
    otherwise: 'To deploy with the images that the services have, add --keep-images',
  };
  const pulled = old ? await pulls.plan(pulls.manifests) : yield* planPulls(context, pulls);
  const rebuilt = keepImages === true ? pulled : yield* withRebuiltImages(context, pulled, pulls.plan);
  const changes = basis.type === 'rollback' ? await planRollback(context, rebuilt, basis, supplied) : rebuilt;
  refuseForeign(stack, changes);
  yield* remarkChanges(context, changes, basis);
  const unchosen = changes.filter(
    ({ manifest }) => basis.type !== 'edit' || !basis.jobs?.includes(manifest.ids[0] ?? ''),
  );
  if (isForHosts(input)) await refuseTakenRoutes(context, changes, prune === true ? unlisted : []);
  const checked = isStored || basis.type === 'template' ? unchosen : addedChanges(given.overrides, unchosen);
  await refuseBeyondStack(context, stack, checked, { basis, variables: isStored ? ofDeployers : [] });
  if (ofData) {
    await refuseSecondWriters(context, changes.filter(isService), ofData, others);
    await checkLeftData(context, changes.filter(isService), ofData);
  }
  const dropped = basis.type === 'commit' ? droppedLater(services, desired) : [];
  inactive.push(...dropped.map(({ name }) => name));
  const left = leftoversOf({ services, policies: recordsIn(present.policies) }, desired, { prune: prune === true });
  await refuseUnstartable(context, changes, converted.services, prune === true ? [...left.services, ...dropped] : []);
  if (basis.type === 'rollback')
    await basis.review?.({
      changes,
      policies: left.policies,
      secrets: supplied,
      backup: { before: read.backup, after: backup },
    });
  const takeover = old && takeOver && planTakeover(old, { stack, ...takeOver }, servicesOf(changes));
  const openHosts = openOverrideWarnings(given.overrides, converted.services);
  return {
    read,
    dropped,
    openHosts,
    variables,
    converted,
    isStored,
    changes,
    present,
    placed,
    secrets,
    writeShared,
    takeover,
    left,
  };
}

/** Returns the images that the user's files build, and that stay those of an earlier build. */
function unbuiltImages(
  { bundle }: DeployInput,
  basis: Basis,
  { builds }: Conversion,
  present: readonly Service[],
): string[] {
  const earlier = builtImagesOf(present);
  const images = new Set(basis.type === 'own' ? builds.map(({ image }) => image) : []);
  return [...images].filter((image) => earlier.has(image) && !Object.hasOwn(bundle.built ?? {}, image));
}

/** Throws `invalid_argument` if a deployment without a build would do nothing but pause the deployments from git. */
function refuseOnlyPause(
  input: DeployInput,
  basis: Basis,
  { changes, converted, left, present, read }: StackPlan,
): void {
  const { git } = read.source ?? {};
  if (!git || git.paused || unbuiltImages(input, basis, converted, recordsIn(present.services)).length === 0) return;
  if (changes.some(({ verdict }) => verdict !== 'unchanged') || (input.prune && left.services.length > 0)) return;
  if (!sameJson(backupAfter(read, converted.backup), read.backup)) return;
  throw new PhotonError('invalid_argument', 'without --build, these files change nothing; nothing was written', {
    where: `stack ${input.stack}`,
    next: `Push your changes to ${git.ref}, which the stack follows. Or add --build, which pauses deployments from git`,
  });
}

async function* remarkChanges(
  context: OpContext,
  changes: readonly Change[],
  basis: Basis,
): AsyncGenerator<StackEvent> {
  if (basis.type === 'edit') await noteFailedBases(context, changes);
  for (const { base, record } of changes.filter(isService) as { base?: Service; record: Service }[])
    if (base?.stopped && !record.stopped)
      yield { type: 'warning', message: `${record.name} is stopped, and this deployment starts it again` };
  for (const job of basis.type === 'rollback' ? servicesOf(changes.filter(needsRun)) : [])
    if (!isInternalJob(job) && !currentRun(job, await runsOf(context, job.name)))
      yield {
        type: 'warning',
        message: `${job.name} runs again, with the settings of the restored deployment. A rollback does not undo a schema migration`,
      };
}

/** The user's own files may have other values, so each deployment of them has this note. */
function* remarkVariables(
  { basis, known }: { basis: Basis; known: readonly Service[] },
  { usedVariables: used }: Conversion,
): Generator<StackEvent> {
  if (used.length === 0 || (basis.type !== 'own' && known.length > 0)) return;
  yield {
    type: 'note',
    message: `Uses variables that are set in the cluster, instead of those of .env and the shell: ${used.join(', ')}`,
  };
}

function* remarkOverrides(
  {
    basis,
    clusterVariables,
    overrides,
  }: { basis: Basis; clusterVariables: Record<string, string>; overrides: Overrides },
  { inactive, services: desired }: Conversion,
  present: readonly Service[],
): Generator<StackEvent> {
  const given = { isRollback: basis.type === 'rollback', overrides, variables: Object.keys(clusterVariables) };
  for (const message of overrideWarnings(given, { desired, inactive, present })) yield { type: 'warning', message };
}

/** Returns the changes of services, each with only what the overrides add to it. */
function addedChanges(overrides: Overrides, changes: readonly Change[]): Change[] {
  const byName = new Map(changes.filter(isService).map((change) => [(change.record as Service).name, change]));
  const added = addedByOverrides(overrides, servicesOf(changes), (name) => byName.get(name)?.verdict === 'create');
  return [...byName].flatMap(([name, change]) =>
    added.has(name) ? { ...change, record: added.get(name) as Service } : [],
  );
}

/** Checks whether the user has named host names for a deployment, which is pointless without them. */
const isForHosts = ({ origin }: DeployInput): boolean =>
  origin?.type === 'template' || (origin?.type === 'overrides' && !origin.rolled_back);

async function planRollback(
  context: OpContext,
  pulled: Change[],
  { narrow }: Basis & { type: 'rollback' },
  supplied: readonly SecretVersionId[],
): Promise<Change[]> {
  const changes =
    (await narrow?.(pulled, (manifests) => planChanges(context, manifests, { supplied, whole: true }))) ?? pulled;
  return Promise.all(changes.map((change) => withoutHolds(context, change)));
}

/** Returns the changes with the differences of `changedValues`. */
export async function withValues(
  context: SecretsContext,
  stack: string | undefined,
  changes: readonly Change[],
  planned?: readonly PlannedSecret[],
): Promise<Change[]> {
  const [valuesOf, shown] = [changedValues(context, stack, planned), [] as Change[]];
  for (const change of changes) {
    const values = isService(change)
      ? await valuesOf((change.base as Service | undefined)?.run, (change.record as Service).run)
      : [];
    shown.push({ ...change, differences: [...change.differences, ...values] });
  }
  return shown;
}

/**
 * Returns what `deployStack` would change, and the controller's next actions. Writes nothing, and throws as
 * `deployStack`.
 * @role viewer for stacks, secret
 */
export async function* diffStack(
  context: StackContext,
  input: DeployInput,
): AsyncGenerator<StackEvent, Preview & { warnings: string[] }> {
  return yield* diffBundle(context, input, { type: 'own' });
}

/** Returns what `deployBundle` would change. */
export async function* diffBundle(
  context: StackContext,
  input: DeployInput,
  basis: Basis,
): ReturnType<typeof diffStack> {
  const plan = yield* planStack(
    { ...context, directories: withArchives(context.directories, input.bundle) },
    input,
    basis,
    true,
  );
  const { left, openHosts, takeover } = plan;
  for (const message of openHosts) yield { type: 'warning', message };
  const changes = input.showValues ? await withValues(context, input.stack, plan.changes, plan.secrets) : plan.changes;
  const warnings = describeLeftovers(left, input);
  if (basis.type === 'own' && Object.keys(input.bundle.built ?? {}).length > 0)
    warnings.push('The built images were not sent, so nodes may lack them in this preview');
  if (takeover) warnings.push('The containers were not stopped, and their node may lack their images in this preview');
  return { ...(await previewChanges(context, changes, grantOptionsOf(input, plan))), warnings };
}

/**
 * Deploys a compose file as a stack. Returns the written records, the current run of each job, and the deleted records;
 * stops after a step in which one has an `error`. Throws `invalid_record` after the findings if a key is refused,
 * `invalid_argument` if a record belongs to another stack or to none, `GrantNeeded`, and as `findExisting`,
 * `protectValues`, `planPulls`, `refuseRenames`, `refuseSecondWriters`, `checkLeftData` and `findOldProject`. For a
 * bundle with built images, it throws as `sendBuiltImages`.
 * `takeOver` needs the role `operator` for the cluster; `waitTakeover` then shows its progress. Throws `conflict` if
 * another deployment of the stack has begun meanwhile, and as `refuseBeyondStack`.
 * @role deployer for stacks, changes
 */
export async function* deployStack(
  context: StackContext | (StackContext & ImagesContext),
  input: DeployInput,
): AsyncGenerator<StackEvent, Written[]> {
  return yield* deployBundle(context, input, { type: 'own' });
}

/** Deploys as `deployStack` does, also a bundle that its user has not written. */
export async function* deployBundle(
  given: StackContext | (StackContext & ImagesContext),
  input: DeployInput,
  basis: Basis,
): AsyncGenerator<StackEvent, Written[]> {
  const context = { ...given, directories: withArchives(given.directories, input.bundle) };
  const plan = yield* planStack(context, input, basis);
  const { changes, converted, dropped, left, placed, read, takeover, variables } = plan;
  const grants = await confirmedGrants(context, changes.map(grantSubject), grantOptionsOf(input, plan)).catch(
    async (thrown: unknown) => {
      if (thrown instanceof GrantNeeded && thrown.mayGrant && plan.isStored)
        await stageVariables(context, plan.secrets, thrown.requests);
      throw thrown;
    },
  );
  const { built = {} } = input.bundle;
  // An operator who grants a rollback accepts the images and files of that deployment; with an edit, only the edit.
  refuseUnseenImages(changes, grants, [
    ...(basis.type === 'edit' ? [] : Object.values(built)),
    ...(takeover?.record.containers.flatMap(({ image }) => image ?? []) ?? []),
  ]);
  await refuseUnsent(input.stack, grants, placed, basis);
  if (grants.length === 0) refuseOnlyPause(input, basis, plan);
  yield { type: 'planned', changes: changes.map(plannedOf) };
  const services = servicesOf(changes);
  const findImage = 'findImage' in context && basis.type === 'own' ? context.findImage : undefined;
  const running = builtImagesOf(recordsIn(plan.present.services));
  const toSend = Object.fromEntries(
    Object.entries(built).filter(([name, id]) => !isKept(basis) || running.get(name) !== id),
  );
  if (Object.keys(toSend).length > 0)
    yield* sendBuiltImages(context, { built: toSend, findImage, stack: input.stack }, services);
  const mounted = recordsIn(plan.present.services).flatMap(
    ({ run }) => run?.volumes?.map(({ source }) => source) ?? [],
  );
  for (const { name } of placed.transfers.filter(
    ({ archive }) => archive.bytes === 0 && !mounted.includes(archive.volume),
  ))
    yield {
      type: 'warning',
      message: `${name} was too large to keep. An instance waits if its node no longer has these files`,
    };
  yield* sendDirectories(context, placed.transfers, basis.type === 'commit');
  const files = {
    content: await contentOf(context, input, plan, overridesAfter(read, basis)),
    variables,
    isForeign: hasForeignFiles(input, basis),
    source: input.source,
    backup: converted.backup,
    overrides: overridesAfter(read, basis),
  };
  const deleted = input.prune === true ? left.services : [];
  for (const { name } of basis.type === 'commit' ? deleted : [])
    yield {
      type: 'warning',
      message: `${name} is deleted before the other services are ready, because one needs its port or its data`,
    };
  const claim = { read, origin: input.origin ?? { type: 'files' as const }, changes, deleted, dropped, files };
  return yield* asDeployment(context, claim, () => writeStack(context, input, plan, grants));
}

const overridesAfter = ({ overrides = {} }: Stack, basis: Basis) =>
  ('overrides' in basis && basis.overrides) || overrides;

async function contentOf(
  context: StackContext,
  { bundle, source }: DeployInput,
  plan: StackPlan,
  overrides: Overrides,
): Promise<Content> {
  const { converted, placed, read, variables } = plan;
  const isOwn = ([name]: [string, string]): boolean => !converted.usedVariables.includes(name);
  const archives = {
    ...bundle.archives,
    ...(await readArchives(context.directories, placed.transfers, largestPlainContent / 2)),
  };
  const from = source ?? read.source;
  return {
    bundle: {
      ...bundle,
      variables: Object.fromEntries(Object.entries(bundle.variables).filter(isOwn)),
      built: Object.fromEntries(builtImagesOf(converted.services)),
      archives,
    },
    variables: Object.fromEntries(converted.usedVariables.map((name) => [name, variables.values[name] ?? ''])),
    directories: Object.fromEntries(
      [...placed.places].flatMap(([path, { content }]) => (content === undefined ? [] : [[path, content]])),
    ),
    ...(Object.keys(overrides).length > 0 && { overrides }),
    ...(from && !Object.hasOwn(from, 'git') && { source: from }),
  };
}

async function* writeStack(
  context: StackContext,
  input: DeployInput,
  plan: StackPlan,
  grants: readonly GrantChange[],
): AsyncGenerator<StackEvent, Written[]> {
  const { changes, left, present, secrets, takeover, writeShared } = plan;
  const services = servicesOf(changes);
  // Before the write: a secret that another deployment adds meanwhile is not unused.
  const known = await secretNames(context, input.stack);
  // The rollback of one service leaves unused secrets to the next deployment.
  const others = input.origin?.rolled_back ? [] : known.filter((name) => !secrets.some((one) => one.name === name));
  await writeShared();
  await putSecrets(context, input.stack, secrets);
  // First, because its record keeps the services from starting.
  if (takeover) await requestTakeover(context, takeover);
  const written = yield* write(context, changes, grantOptionsOf(input, plan), grants);
  if (takeover && !isComplete(written))
    await requestReturn(context, input.stack, 'not all records of the stack were written');
  if (!isComplete(written)) return written;
  for (const message of plan.openHosts) yield { type: 'warning', message };
  for (const { name, run } of services)
    if (run?.publish) yield { type: 'note', message: `${name} publishes ${describePublished(run).join(', ')}` };
  const prune = input.prune === true;
  if (!prune) for (const message of describeLeftovers(left, input)) yield { type: 'warning', message };
  const unused = new Set<unknown>([...(prune ? left.services : []), ...left.policies]);
  const found = [...present.services, ...present.policies].filter((one) => unused.has(recordIn(one)));
  const records = yield* deleteWithSecrets(context, input.stack, found, others);
  yield { type: 'deleted', records };
  return [...written, ...records];
}

/** Deletes the services that the latest commit has dropped, unless they are gone. Throws as `refuseOthers`. */
export async function* pruneStack(
  context: SecretsContext,
  { basedOn, stack }: { stack: string; basedOn: number },
): AsyncGenerator<StackEvent, Written[]> {
  const [{ policies, services }, secrets] = [yield* readStack(context, stack), await secretNames(context, stack)];
  const record = await recordOrEmpty(context, stack);
  refuseOthers(context, record, basedOn);
  const dropped = new Set<unknown>(droppedOf(record));
  const found = [
    ...services.filter((one) => dropped.has(recordIn(one)?.name)),
    ...policies.filter((one) => dropped.has(recordIn(one)?.source_service)),
  ];
  return found.length === 0 ? [] : yield* deleteWithSecrets(context, stack, found, secrets);
}

/**
 * Updates services to the images that their tags name now, also databases and services with a grant. A changed job runs
 * again if a service waits for it. Returns as `deployStack`. Throws `GrantNeeded`, and as `selectServices` and
 * `planPulls`.
 * @role deployer for stacks, changes
 */
export async function* pullStack(
  context: SecretsContext,
  { services = [], stack, ...consent }: StackPart & Consent,
): AsyncGenerator<StackEvent, Written[]> {
  const read = await recordOrEmpty(context, stack);
  refuseOthers(context, read, undefined);
  const selected = yield* selectServices(context, { stack, services });
  const present = recordsIn((yield* readStack(context, stack)).services);
  for (const { name } of selected.filter((one) => registryTagOf(one) === undefined && !isOfDatabase(one)))
    yield { type: 'note', message: `service/${name} stays as it is: its image is not the tag of a registry` };
  const tagged = selected.filter((one) => registryTagOf(one) !== undefined);
  const found = await Promise.all(tagged.map(({ name }) => readValid(context, 'service', [name])));
  const changes = yield* planPulls(context, {
    stack,
    manifests: found.map(({ modRevision: readAt, record }) => ({
      ...manifestOf(context, record, `stack ${stack}`),
      readAt,
      isStored: true,
    })),
    plan: (manifests) => planChanges(context, manifests, { whole: true }),
    policyOf: () => 'always',
    otherwise: `To update only other services, name them: photoncloud-ctl stack pull ${stack} SERVICE`,
  });
  const grants = await confirmedGrants(context, changes.map(grantSubject), consent);
  yield { type: 'planned', changes: changes.map(plannedOf) };
  const awaited = new Set(present.flatMap(({ after = [] }) => after));
  const isRun = (change: Change): boolean =>
    needsRun(change) && change.verdict !== 'unchanged' && awaited.has((change.record as Service).name);
  const written = yield* asDeployment(context, { read, origin: { type: 'pull' }, changes }, () =>
    write(context, changes, consent, grants, isRun),
  );
  const idle = changes.filter((change) => needsRun(change) && !isRun(change));
  // A wait would take a job without a run for a service.
  return written.filter(({ error, key }) => error !== undefined || !idle.some(({ manifest }) => manifest.key === key));
}

/** Returns the change of a rollback, which waits neither for `rollout resume` nor for `rollout promote`. */
async function withoutHolds(context: OpContext, change: Change): Promise<Change> {
  const service = change.record as Service;
  if (!isService(change) || isJob(change) || change.verdict !== 'update') return change;
  const { canary, paused } = updateSettingsOf(service);
  const revisions = await readRecords(context, 'revision', [service.name]);
  const { promoted } =
    canary > 0 ? withPromotion(service, requestedRevision(service, revisions) ?? '', revisions) : service;
  const fields = { ...(promoted && { promoted }), ...(paused && { update: { ...service.update, paused: false } }) };
  const manifest = { ...change.manifest, record: { ...(change.manifest.record as Service), ...fields } };
  const notes = [...change.notes, ...(paused ? ['its paused rollout continues'] : [])];
  return { ...change, manifest, record: { ...service, ...fields }, notes };
}

function grantOptionsOf(input: DeployInput, { isStored, left }: StackPlan): GrantOptions {
  return { ...input, isUndo: isStored, deleted: input.prune === true ? left.services.map(({ name }) => name) : [] };
}

const servicesOf = (changes: readonly Change[]): Service[] =>
  changes.filter(isService).map(({ record }) => record as Service);
const isJob = (change: Change): boolean => isService(change) && (change.record as Service).kind === 'job';
const needsRun = (change: Change): boolean => isService(change) && awaitedOf(change.record as Service) === 'run';

function refuseForeign(stack: string, changes: readonly Change[]): void {
  const ownerOf = ({ base }: Change): string | undefined => (base as Service | MTLSPolicy | undefined)?.stack;
  const isServer = (change: Change): boolean =>
    isService(change) && !isJob(change) && serverOf(change.base as Service) !== undefined;
  const foreign = changes.find(
    (change) =>
      change.readAt > 0 && (ownerOf(change) !== (change.record as Service | MTLSPolicy).stack || isServer(change)),
  );
  if (!foreign) return;
  const { base, manifest } = foreign;
  const owner = ownerOf(foreign);
  // An invalid record may belong to any stack.
  const belongs = `belongs to ${owner === undefined ? 'no stack' : `the stack ${owner}`}`;
  const state = base === undefined ? 'is invalid' : isServer(foreign) ? 'is a database server' : belongs;
  throw new PhotonError('invalid_argument', `${manifest.name} exists already and ${state}; nothing was written`, {
    where: `stack ${stack}`,
    next: `If the stack replaces it, delete it first: photoncloud-ctl delete ${manifest.name}. Otherwise rename the service in the compose file`,
  });
}

function refuseUnseenImages(
  changes: readonly Change[],
  grants: readonly GrantChange[],
  built: readonly string[],
): void {
  for (const { base, manifest, record } of changes.filter(isService)) {
    const service = record as Service;
    const { after, before } = grants.find((one) => one.service === service.name) ?? {};
    const stored = { service: base as Service | undefined, grant: before };
    if (after && grantsUnseenImage({ before: stored, after: { service, grant: after } }, built))
      throw new PhotonError('invalid_argument', 'no grant covers the image of its last build; nothing was written', {
        where: manifest.name,
        next: 'Add --build, so that the grant is for an image that you have built',
      });
  }
}

/**
 * Writes the changes. A job starts after its dependencies have changed, or it would run against the old ones. It starts
 * before the services that wait for it change, or these would start after a run of the old revision.
 */
async function* write(
  context: OpContext,
  changes: readonly Change[],
  consent: Consent,
  grants: readonly GrantChange[],
  isRun = needsRun,
): AsyncGenerator<StackEvent, Written[]> {
  const isFirst = (change: Change): boolean => !isService(change) || isJob(change);
  const others = changes.filter((change) => !isFirst(change));
  const first = await writeChanges(context, changes.filter(isFirst), consent, grants);
  yield { type: 'written', records: first };
  if (!isComplete(first)) {
    const message =
      'The other services were not changed, because they come after jobs and policies; to continue, deploy again';
    if (others.length > 0) yield { type: 'warning', message };
    return first;
  }
  const [runs, last]: [Written[], Written[]] = [[], []];
  const stages = stagesOf(changes.filter(isService));
  for (const stage of stages) {
    for (const job of servicesOf(stage.filter(isRun))) {
      const run = await ensureRun(context, job);
      runs.push(run);
      yield { type: 'written', records: [run] };
    }
    const records = await writeChanges(
      context,
      stage.filter((change) => !isFirst(change)),
      consent,
      grants,
    );
    last.push(...records);
    yield { type: 'written', records };
    if (isComplete(records) || stage === stages.at(-1)) continue;
    yield {
      type: 'warning',
      message: 'The services and jobs that depend on others were not deployed; to continue, deploy again',
    };
    break;
  }
  return [...first, ...last, ...runs];
}

function describeLeftovers({ services }: Leftovers, { origin, prune }: DeployInput): string[] {
  if (services.length === 0) return [];
  const toDelete = origin?.rolled_back
    ? `to delete one: photoncloud-ctl delete service ${services[0]?.name}`
    : 'to delete them, add --prune';
  const next = prune === true ? 'deploying deletes them' : toDelete;
  const names = services.map(({ name }) => name).join(', ');
  const are = services.length === 1 ? 'is' : 'are';
  return [
    `${count(services.length, 'service')} of the stack ${are} not in the compose files any more: ${names}; ${next}`,
  ];
}

/**
 * Waits until the runs in the result of `deployStack` have succeeded, its services are ready, and its cron jobs can
 * start their next run. Fails if one of them does.
 * `leaving`: services that are deleted afterwards; until then they may have the HTTP routes of the others.
 * @role viewer for stacks
 */
export async function* waitDeployed(
  context: OpContext,
  { deployed, leaving, timeoutMs }: { deployed: readonly Written[]; leaving?: readonly string[]; timeoutMs: number },
): Wait {
  const services = deployed
    .filter(({ kind, mod_revision: modRevision }) => kind === 'service' && modRevision !== undefined)
    .map(targetOf);
  const runs = deployed
    .filter(({ kind }) => kind === 'job-run')
    .map(({ id }) => parseWholeIds('job-run', id))
    .map(([service = '', id = '']) => ({
      service,
      run_id: id,
      revision: services.find((one) => one.service === service)?.request?.revision,
    }));
  const targets = services.filter((one) => !runs.some(({ service }) => service === one.service));
  const parts = [runRows(context, runs), serviceRows(context, targets, leaving)];
  return yield* waitRows(
    context,
    { rows: parts.flatMap(({ rows }) => rows), watched: parts.flatMap(({ watched }) => watched) },
    timeoutMs,
  );
}
