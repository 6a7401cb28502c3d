// Plans a deployment of compose files: the records that it has, and how they differ from the stored ones.
// Guarantees: writes nothing. Refuses to change a record that belongs to another stack, or to none.
import type { Conversion } from '#compose/convert.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { MTLSPolicy, Service, Stack } from '#model/core/generated.ts';
import { type Change, isService } from '#ops/write/change.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { noteFailedBases } from '#ops/write/stalled-rollouts.ts';
import { refuseTakenRoutes } from '#ops/write/warnings.ts';
import { planChanges } from '#ops/write/write.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { refuseRenames } from '#ops/write/database-guards.ts';
import { type Provision, planDatabases } from '#ops/databases/provide.ts';
import { runsOf } from '#ops/jobs/runs.ts';
import { readRecords } from '#ops/store/read.ts';
import { withSecrets } from '#ops/core/secret-values.ts';
import { isOfDatabase, serverOf } from '#plan/databases/records.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { builtImagesOf } from '#plan/stacks/built-images.ts';
import { awaitedOf, currentRun, type DesiredStack, droppedLater, leftoversOf } from '#plan/stacks/deploy.ts';
import { isFromCommit, keepsFiles } from '#plan/stacks/deployments.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { type PlannedTakeover, planTakeover } from '#plan/stacks/takeover.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import {
  addedByOverrides,
  hasAddedDatabase,
  openOverrideWarnings,
  type Overrides,
  overrideWarnings,
} from '#plan/stacks/overrides.ts';
import { withStoredPin } from '#plan/stacks/pulls.ts';
import { type PlannedVariables, setByDeployers } from '#plan/stacks/variables.ts';
import type { Placed, StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { checkLeftData } from './left-behind.ts';
import { planPulls, type PullInput } from './pulls.ts';
import { readStackState, refuseOtherBase, type StackState } from './record.ts';
import { readStack } from './records.ts';
import { refuseSecondWriters } from './second-writers.ts';
import { type Basis, type DeployInput, isKept, refuseBeyondStack, remarkSettings } from './stored-input.ts';
import { warnOfUnreadLabels } from './traefik.ts';
import { planVariables } from './variables.ts';
import { type PlannedSecret, protectValues } from './secrets.ts';
import { recordsIn } from '#plan/core/entries.ts';

import { servicesWithData } from '#plan/stacks/automatic-rollback.ts';
import { driftedFields, driftOf, sameService, withChange } from '#plan/stacks/drift.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { listed } from '#model/core/phrases.ts';
import { refuseOutdatedBuilds } from './build-arguments.ts';
import { withRebuiltImages } from './local-tags.ts';
import { refuseUnstartable } from './start-checks.ts';
import { convertForNodes } from './convert-for-nodes.ts';
import { withoutHolds } from './write-records.ts';

/** The result of `planStack`. */
export interface StackPlan extends Pick<Provision, 'writeShared'> {
  state: StackState;
  variables: PlannedVariables;
  converted: Conversion;
  /** Another deployer may have written part of this, so grants need a confirmation. */
  isStored: boolean;
  changes: Change[];
  /** The services as their files describe them, if `changes` also keeps what a user has changed. */
  conversions: Service[];
  /** The services that the stack has now. */
  present: Service[];
  /** The services that the files no longer have, and that stay. */
  orphans: Service[];
  /** `replaced` are deleted first, the others when the stack is ready. */
  deleted: { replaced: Service[]; dropped: Service[]; policies: MTLSPolicy[] };
  usesData: string[];
  placed: Placed;
  secrets: PlannedSecret[];
  takeover: PlannedTakeover | undefined;
  /** Warnings that hold only if the deployment is stored. */
  openHosts: string[];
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
export function hasForeignFiles({ origin }: DeployInput, { type }: Basis): boolean {
  return type === 'commit' || type === 'template' || (type === 'edit' && origin?.type === 'template');
}

/** Plans a deployment, and throws as `deployStack`. A preview also has the notes that an earlier one has shown. */
export async function* planStack(
  context: StackContext,
  input: DeployInput,
  basis: Basis,
  isPreview = false,
): AsyncGenerator<StackEvent, StackPlan> {
  const { bundle, keepImages, prune, stack, takeOver } = input;
  // Without a name, the conversion would create services that belong to no stack.
  if (typeof stack !== 'string') throw new PhotonError('invalid_argument', 'the name of the stack is missing');
  // Before the services, which a deployment may write meanwhile.
  const state = await readStackState(context, stack);
  const { lineage, record: read } = state;
  refuseOtherBase(state, input.basedOn);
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
    wasCommit: isFromCommit(lineage),
  };
  const { converted, ofData, old, placed } = yield* convertForNodes(context, input, given, services, others);
  yield* remarkVariables(given, converted);
  const backup = yield* remarkSettings(input, { read, lineage, converted, variables });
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
  const drifted = yield* withDrift(context, rebuilt, { basis, current: lineage[0], present: services });
  const changes =
    basis.type === 'rollback'
      ? await Promise.all(drifted.changes.map((change) => asRollback(context, change)))
      : drifted.changes;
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
  const deletions = planDeletions(input, { services, policies: recordsIn(present.policies) }, desired, lineage[0]);
  const { dropped, replaced } = deletions.deleted;
  await refuseUnstartable(context, changes, converted.services, [...replaced, ...dropped]);
  const takeover = old && takeOver && planTakeover(old, { stack, ...takeOver }, servicesOf(changes));
  const openHosts = openOverrideWarnings(given.overrides, converted.services);
  return {
    ...deletions,
    state,
    openHosts,
    variables,
    converted,
    isStored,
    changes,
    conversions: drifted.conversions,
    present: services,
    usesData: await compute(context, () => servicesWithData([...converted.services, ...idle])),
    placed,
    secrets,
    writeShared,
    takeover,
  };
}

export const overridesAfter = ({ overrides = {} }: Stack, basis: Basis) =>
  ('overrides' in basis && basis.overrides) || overrides;

/** Returns the images that the user's files build, and that stay those of an earlier build. */
export function unbuiltImages(
  { bundle }: DeployInput,
  basis: Basis,
  { builds }: Conversion,
  present: readonly Service[],
): string[] {
  const earlier = builtImagesOf(present);
  const images = new Set(basis.type === 'own' ? builds.map(({ image }) => image) : []);
  return [...images].filter((image) => earlier.has(image) && !Object.hasOwn(bundle.built ?? {}, image));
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
const isForHosts = ({ origin }: DeployInput): boolean => origin?.type === 'template' || origin?.type === 'overrides';

/**
 * Returns the changes of an edit with what users have changed since the last deployment, such as the number of
 * replicas. Any other deployment replaces that, and names it.
 */
async function* withDrift(
  context: OpContext,
  planned: readonly Change[],
  { basis, current, present }: { basis: Basis; current: KeptDeployment | undefined; present: readonly Service[] },
): AsyncGenerator<StackEvent, { changes: Change[]; conversions: Service[] }> {
  const drift = await compute(context, () => driftOf(current, present));
  const changes: Change[] = [];
  const conversions: Service[] = [];
  for (const change of planned) {
    const service = change.record as Service;
    const found = isService(change) ? drift.get(service.name) : undefined;
    const merged = found && withChange(found.running, found.converted, service);
    if (found && merged && basis.type === 'edit' && !sameService(merged, service)) {
      conversions.push(service);
      changes.push(await withRecord(context, change, merged));
      continue;
    }

    changes.push(change);
    const differing = found ? driftedFields({ ...found, converted: service }) : [];
    const replaced = found ? driftedFields(found).filter((field) => differing.includes(field)) : [];
    if (replaced.length > 0)
      yield {
        type: 'warning',
        message: `This replaces what was changed in ${service.name} since deployment ${current?.number}: ${listed(replaced)}`,
      };
  }
  return { changes, conversions };
}

/** Returns a change with another record. */
async function withRecord(context: OpContext, change: Change, record: Service): Promise<Change> {
  const { manifest, notes } = change;
  const options = { whole: true, supplied: manifest.supplied ?? [] };
  const [replanned = change] = await planChanges(context, [{ ...manifest, record }], options);
  return { ...replanned, notes: replanned.verdict === 'unchanged' ? [] : notes };
}

/** Returns the change of a rollback, which ends a pause and needs no promotion. */
async function asRollback(context: OpContext, change: Change): Promise<Change> {
  if (!isService(change) || change.verdict !== 'update') return change;
  const service = change.record as Service;
  const record = await withoutHolds(context, service, change.base as Service);
  if (record === service) return change;

  const notes = [...change.notes, ...(updateSettingsOf(service).paused ? ['its paused rollout continues'] : [])];
  return { ...change, manifest: { ...change.manifest, record }, record, notes };
}

/** Decides which of the stack's records the deployment deletes, and when. */
function planDeletions(
  { origin, prune }: DeployInput,
  present: { services: Service[]; policies: MTLSPolicy[] },
  desired: DesiredStack,
  current: KeptDeployment | undefined,
): Pick<StackPlan, 'deleted' | 'orphans'> {
  // A change of a variable may replace a deployment that has not deleted its services yet.
  const isContinued = origin !== undefined && keepsFiles(origin) && current?.status?.state !== 'succeeded';
  const isDeleted = ({ name }: Service): boolean =>
    prune === true || (isContinued && current?.dropped?.includes(name) === true);
  const { services: left } = leftoversOf(present, desired, { prune: true });
  const orphans = left.filter((service) => !isDeleted(service));

  const kept = { ...desired, inactive: [...desired.inactive, ...orphans.map(({ name }) => name)] };
  const { policies, services } = leftoversOf(present, kept, { prune: true });
  const dropped = droppedLater(present.services, kept);
  return {
    orphans,
    deleted: { replaced: services.filter((service) => !dropped.includes(service)), dropped, policies },
  };
}

export const servicesOf = (changes: readonly Change[]): Service[] =>
  changes.filter(isService).map(({ record }) => record as Service);
const isJob = (change: Change): boolean => isService(change) && (change.record as Service).kind === 'job';
export const needsRun = (change: Change): boolean => isService(change) && awaitedOf(change.record as Service) === 'run';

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
