// Gathers the facts for a deployment of compose files: first the records of the store, then what only the nodes, the
// controller's vault and the registries know about the converted services.
// Guarantees: writes nothing. Stops at the first fact that rules out the deployment, and asks for no further one.
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun, Service, Stack } from '#model/core/generated.ts';
import { describeProblem } from '#model/core/problem.ts';
import { compute } from '#ops/core/context.ts';
import { withSecrets } from '#ops/core/secret-values.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { planDatabases, type Provision } from '#ops/databases/provide.ts';
import { runsByJob } from '#ops/jobs/runs.ts';
import { describeDifference, differences } from '#ops/store/differences.ts';
import type { Change } from '#ops/write/change.ts';
import { refuseRenames } from '#ops/write/database-guards.ts';
import { type Manifest, manifestOf } from '#ops/write/manifest.ts';
import { parse } from '#ops/write/parsers.ts';
import { scheduleProblems } from '#ops/write/schedule-check.ts';
import { planChanges } from '#ops/write/write.ts';
import { recordsIn } from '#plan/core/entries.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import { needsRun, servicesOf } from '#plan/stacks/deployment-plan.ts';
import {
  decideTrust,
  describeOmissions,
  describeStoredInput,
  inactiveServices,
  note,
  type Trust,
  warning,
} from '#plan/stacks/deployment-request.ts';
import { backupAfter, type StackState } from '#plan/stacks/deployments.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { lacksReplicasOfFiles, withReplicasOfFiles } from '#plan/stacks/format-3.ts';
import { withStoredPin } from '#plan/stacks/pulls.ts';
import { refuseOutdatedBuilds } from './build-arguments.ts';
import { type ConvertedFacts, convertForNodes, type StoredFacts } from './convert-for-nodes.ts';
import type { StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { withRebuiltImages } from './local-tags.ts';
import { planPulls } from './pulls.ts';
import { readContent, readStackState, refuseOtherBase } from './record.ts';
import { readStack } from './records.ts';
import { type PlannedSecret, protectValues } from './secrets.ts';
import type { StackRequest } from './stored-input.ts';
import { keepRunningPorts } from './running-ports.ts';
import { planVariables, refuseLostEnvFile } from './variables.ts';
import { missingPasswords } from '#ops/databases/servers.ts';
import { withoutUndefined } from '#model/core/json.ts';

/** The result of `gatherFacts`. */
export interface Facts extends ConvertedFacts, Pick<Provision, 'writeShared'> {
  trust: Trust;
  secrets: PlannedSecret[];
  /** The records of the files, with the digests of their images and the versions of their secrets. */
  changes: Change[];
  /** By job. Empty except for a rollback. */
  runs: Map<string, JobRun[]>;
}

/**
 * Collects what the plan of a deployment needs: the stored state of the stack, its converted services, their secrets,
 * and the changes against the store. Yields findings and notes about the input. Throws as `deployStack`.
 */
export async function* gatherFacts(context: StackContext, request: StackRequest): AsyncGenerator<StackEvent, Facts> {
  const stored = yield* readStored(context, request);
  await refuseOutdatedBuilds(context, request, stored);
  if (request.takeOver && request.bundle.built)
    throw refusal('a takeover keeps the images of the containers', 'Leave out --build');

  const converted = yield* convertForNodes(context, request, stored);
  await refuseLostEnvFile(context, request, converted);
  yield* checkInput(context, request, converted);

  const trust = decideTrust(request, converted, converted.volumeFacts.mayGrant);
  const { secrets, writeShared, ...records } = await planSecretsAndDatabases(context, request.stack, converted, trust);
  const manifests = await compute(context, () => manifestsOf(context, request, records, { ...converted, trust }));
  const changes = yield* compareWithStore(context, request, { ...converted, manifests, secrets });

  const restoredJobs = request.basis.type === 'rollback' ? servicesOf(changes).filter(needsRun) : [];
  const runs = await runsByJob(
    context,
    restoredJobs.map(({ name }) => name),
  );
  return { ...converted, trust, secrets, writeShared, changes, runs };
}

/** Reads what the store has of a stack before a deployment: its record, services, policies and variables. */
async function* readStored(context: StackContext, request: StackRequest): AsyncGenerator<MessageEvent, StoredFacts> {
  const { basedOn, basis, setVariables = {}, stack } = request;
  // Without a name, the conversion would create services that belong to no stack.
  if (typeof stack !== 'string') throw new PhotonError('invalid_argument', 'the name of the stack is missing');

  // Read before the services, which a concurrent deployment may write meanwhile.
  const state = await readStackState(context, stack);
  refuseOtherBase(state, basedOn);
  const { otherServices, policies, services } = yield* readStack(context, stack);
  const newOverrides = 'overrides' in basis ? basis.overrides : undefined;
  const newBackupOverrides = basis.type === 'edit' ? basis.backupOverrides : undefined;

  return {
    state: basis.type === 'edit' ? await withEarlierScaling(context, state) : state,
    services: recordsIn(services),
    policies: recordsIn(policies),
    otherServices: recordsIn(otherServices),
    variables: await planVariables(context, state.record, setVariables, basis.type !== 'rollback'),
    overrides: newOverrides ?? state.record.overrides ?? {},
    backupOverrides: newBackupOverrides ?? state.record.backup_overrides ?? {},
  };
}

/**
 * Adds the replica counts of the kept files to a state from format 3, which lacks them. An edit can then recognize and
 * keep what a user has scaled or stopped since.
 */
async function withEarlierScaling(context: StackContext, state: StackState): Promise<StackState> {
  if (!lacksReplicasOfFiles(state)) return state;

  const { bundle, variables } = (await readContent(context, state.record)).content;
  const { services } = await parse(context, 'compose', bundle, {
    stack: state.record.stack,
    clusterVariables: variables,
  });
  return withReplicasOfFiles(state, services);
}

/**
 * Yields notes and warnings about stored input, backup settings, omitted services, renames and labels for Traefik.
 * Throws `invalid_argument` for an invalid backup schedule or a refused rename.
 */
async function* checkInput(
  context: StackContext,
  request: StackRequest,
  facts: ConvertedFacts,
): AsyncGenerator<MessageEvent> {
  const { conversion, otherServices, services } = facts;
  yield* describeStoredInput(request, facts);
  yield* checkBackup(facts);
  yield* describeOmissions(request, facts);

  const inactive = inactiveServices(facts);
  const renames = await refuseRenames(context, [...services, ...otherServices], [...conversion.services, ...inactive]);
  yield* renames.map(warning);
  yield* facts.labels.messages;
}

/** Returns a note for each backup setting that the files change. Throws `invalid_argument` for an invalid schedule. */
function checkBackup({ conversion, state: { lineage, record } }: ConvertedFacts): MessageEvent[] {
  const { stack } = record;
  const [problem] = conversion.backup ? scheduleProblems({ stack, backup: conversion.backup }) : [];
  if (problem)
    throw new PhotonError('invalid_argument', `x-photoncloud: ${describeProblem(problem)}; nothing was written`);
  if (lineage.length === 0 && !record.backup) return [];

  const backup = backupAfter(record, lineage[0], conversion.backup);
  const changed = differences(record.backup ?? {}, backup ?? {}, '$.backup');
  return changed.map((difference) => note(`stack/${stack}: ${describeDifference(difference)}`));
}

/** Returns the services with secrets in place of their variables, and the records and secrets of their databases. */
async function planSecretsAndDatabases(
  context: StackContext,
  stack: string,
  { conversion, servers = [] }: ConvertedFacts,
  { isByDeployer }: Trust,
) {
  const { secrets, services } = await protectValues(context, stack, conversion);
  const fileSecrets = secrets.map((secret) => ({ ...secret, isByDeployer }));
  const newServers = servers.map(({ service }) => service);
  const { contents, ...provision } = await planDatabases(context, [...services, ...newServers]);
  for (const server of servers) contents.push(...(await missingPasswords(context, server, true)));

  const versions = contents.length === 0 ? [] : await withSecrets(context, (vault) => vault.versionsOf(contents));
  const databaseSecrets = contents.map((content, index) => ({ ...content, version: versions[index] ?? '' }));
  return { ...provision, secrets: [...fileSecrets, ...databaseSecrets] };
}

/** Returns the manifests of the records. Each service has the digest that is stored for its tag. */
function manifestsOf(
  context: StackContext,
  { basis }: StackRequest,
  { apps, jobs, policies }: Pick<Provision, 'apps' | 'jobs' | 'policies'>,
  { services, state, trust }: StoredFacts & { trust: Trust },
): Manifest[] {
  const stored = new Map(services.map((service) => [service.name, service]));
  const pinned = [...apps, ...jobs].map((service) => withStoredPin(service, stored.get(service.name)));
  const restarted = pinned.map((service) => {
    const restart = basis.type === 'edit' ? basis.restarts?.get(service.name) : undefined;
    return restart === undefined ? service : { ...service, restart };
  });

  return [...restarted, ...policies].map((record, index) => ({
    ...manifestOf(context, record, `stack ${state.record.stack}`),
    isUnreviewed: trust.hasUntrustedInput,
    isByDeployer: trust.isByDeployer,
    isInternal: index >= apps.length,
  }));
}

/**
 * Returns the changes of the manifests against the store. Tags are resolved to digests by their pull policies, a
 * rollback restores its digests, and a service whose local image was rebuilt on a node gets a new revision.
 */
async function* compareWithStore(
  context: StackContext,
  { basis, keepImages, stack }: StackRequest,
  facts: ConvertedFacts & { manifests: readonly Manifest[]; secrets: readonly PlannedSecret[] },
): AsyncGenerator<MessageEvent, Change[]> {
  const { backupOverrides, composeProject, conversion, manifests, secrets, state } = facts;
  const supplied = secrets.map(({ value: _value, ...id }) => id);
  const backup = backupAfter(state.record, state.lineage[0], conversion.backup);
  const record = withoutUndefined<Stack>({
    stack,
    backup,
    backup_overrides: backupOverrides,
    clone: state.record.clone,
  });
  const plan = (subset: readonly Manifest[]) => planChanges(context, subset, { supplied, stack: record });
  const compare = async (subset: readonly Manifest[]) => keepRunningPorts(context, await plan(subset), plan);

  const restoredDigestOf = ({ name, run }: Service): string | undefined => {
    const pin = basis.type === 'rollback' ? basis.images.get(name) : undefined;
    return pin === undefined ? undefined : pinnedDigestOf({ ...run, pinned_image: pin });
  };
  // A takeover keeps the images of the containers.
  const changes = composeProject
    ? await compare(manifests)
    : yield* planPulls(context, {
        stack,
        manifests,
        plan: compare,
        digestOf: restoredDigestOf,
        policyOf: ({ name }) => (keepImages === true ? 'never' : conversion.pullPolicies.get(name)),
        otherwise: 'To deploy with the images that the services have, add --keep-images',
      });
  return keepImages === true ? changes : yield* withRebuiltImages(context, changes, compare);
}
