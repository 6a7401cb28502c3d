// Converts compose files to services, with the data, the containers and the networks that exist on the nodes.
// Guarantees: writes nothing.
import type { Conversion } from '#compose/convert.ts';
import type { Service, Stack, Takeover } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { compute } from '#ops/core/context.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { withAllowedName } from '#plan/stacks/container-names.ts';
import { downtimeWarning } from '#plan/stacks/deploy.ts';
import { inactiveServices, note, type StackFacts, unlistedServices, warning } from '#plan/stacks/deployment-request.ts';
import { isFromCommit } from '#plan/stacks/deployments.ts';
import { withAttachment } from '#plan/stacks/external-networks.ts';
import { decideOldData, type OldProject } from '#plan/stacks/takeover.ts';
import { type LabelPlan, planLabelRoutes } from '#plan/stacks/traefik-routes.ts';
import { beginConversion, finishConversion, type Placement, type Unplaced } from './convert.ts';
import { hasVersionedFiles, type Placed, placePaths, readFacts, type StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { checkNamedNodes, findExisting } from './existing.ts';
import { findAttachments } from './external-networks.ts';
import type { LeftFacts } from './left-behind.ts';
import { secretNames } from './secrets.ts';
import type { StackRequest } from './stored-input.ts';
import {
  findOldNames,
  findOldProject,
  readLastTakeover,
  withOldImages,
  withTakenHostnames,
  withTakenImages,
} from './take-over.ts';
import { planLabels } from './traefik.ts';
import type { Server } from '#plan/databases/records.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { confine, planServers } from './confine.ts';
import { readUpgradedVolumes, withUpgradedData, withUpgradesOfOriginal } from './upgraded-data.ts';

/** What the store has before a deployment. */
export interface StoredFacts extends StackFacts {
  /** The services outside of the stack. */
  otherServices: readonly Service[];
  /** Those that the stack has with this deployment. */
  backupOverrides: NonNullable<Stack['backup_overrides']>;
}

/** The result of `convertForNodes`. */
export interface ConvertedFacts extends StoredFacts {
  conversion: Conversion;
  /** The places of the relative paths, and the directories to send. */
  placed: Placed;
  volumeFacts: LeftFacts;
  /** What becomes of the labels for Traefik. */
  labels: LabelPlan;
  /** The containers of Docker Compose that the deployment takes over. */
  composeProject: OldProject | undefined;
  /** The database servers that a clone lacks. */
  servers?: Server[];
}

/**
 * Converts the compose files to services in two passes: first alone, then with the data, containers and networks that
 * the nodes already have for them. Yields the findings, and returns all facts for the plan. Throws as `deployStack`.
 */
export async function* convertForNodes(
  context: StackContext,
  request: StackRequest,
  stored: StoredFacts,
): AsyncGenerator<StackEvent, ConvertedFacts> {
  const { bundle, isPreview, origin, stack, takeOver } = request;
  const { backupOverrides, overrides, services, variables } = stored;
  const lastTakeover = await readLastTakeover(context, stack);
  const earlierTakeover = lastTakeover.record?.phase === 'running' ? lastTakeover.record : undefined;
  // Beside a new domain, a repeated warning of downtime would seem to be about that domain.
  const alreadyReported = isPreview && origin?.type !== 'overrides' ? [] : services;

  const input = {
    bundle,
    stack,
    clusterVariables: variables.values,
    ownSecrets: await secretNames(context, stack),
    backupOverrides,
    overrides,
    known: alreadyReported,
    isDeployment: true,
  };
  const firstPass = yield* beginConversion(context, input, services);
  const isTakenOver = services.length > 0 && earlierTakeover !== undefined;
  const volumeFacts = await readVolumeFacts(context, request, firstPass.conversion, { present: services, isTakenOver });
  checkNamedNodes(volumeFacts);
  if (stored.state.record.clone) return yield* convertClone(context, request, { ...stored, volumeFacts }, firstPass);

  const composeProject = yield* findOldProject(context, volumeFacts, {
    isAsked: takeOver !== undefined,
    last: lastTakeover,
  });
  const found = { ...stored, volumeFacts, composeProject };
  const { placed, placement } = yield* findPlaces(context, request, {
    ...found,
    conversion: firstPass.conversion,
  });
  // Whether a Traefik reaches a service depends on its networks of Docker.
  const attached =
    firstPass.conversion.traefik.size > 0 ? await firstPass.convertWith(placement) : firstPass.conversion;
  const labels = await planLabels(context, request, { ...stored, conversion: attached, nodes: volumeFacts.nodes });
  const conversion = yield* finishConversion(firstPass, { ...placement, routedLabels: labels.routed });
  yield* warnAboutDowntime(conversion.services, alreadyReported);

  const facts = { ...found, conversion, labels, placed };
  conversion.services = yield* withTakenContainers(context, request, facts, earlierTakeover);
  conversion.services = yield* withAllowedNames(context, request, facts);
  conversion.services = yield* withUpgradedData(context, request, facts);
  return facts;
}

/**
 * Finishes the conversion for a clone, and confines its services. It gets nothing that exists on a node, not even the
 * directories beside its compose file: the original may use those. Throws as `confine`.
 */
async function* convertClone(
  context: StackContext,
  request: StackRequest,
  stored: StoredFacts & { volumeFacts: LeftFacts },
  firstPass: Unplaced,
): AsyncGenerator<StackEvent, ConvertedFacts> {
  const { basis, bundle, dataOn = [], takeOver } = request;
  if (takeOver || dataOn.length > 0)
    throw refusal('a clone gets no data that exists on a node', 'Leave out --take-over and --data-on');

  const { state } = stored;
  const volumeFacts = { ...stored.volumeFacts, machineId: undefined };
  const versions = { isVersioned: hasVersionedFiles(bundle), wasCommit: isFromCommit(state.lineage) };
  const pathFacts = { ...volumeFacts, ...versions, basis };
  const placed = yield* placePaths(context, firstPass.conversion.relative, pathFacts, new Map());

  // No Traefik reads the labels of a clone.
  const labelled = [...firstPass.conversion.traefik.keys()];
  const setting = basis.type === 'edit' ? basis.traefikRoutes : undefined;
  const labels = planLabelRoutes(setting, { ...stored, conversion: firstPass.conversion }, labelled);
  const converted = yield* finishConversion(firstPass, { places: placed.places, routedLabels: labels.routed });

  const confined = await confine(context, { ...state.record, overrides: stored.overrides }, converted.services);
  const conversion = { ...converted, services: confined.services };
  conversion.services = yield* withUpgradedData(context, request, { ...stored, conversion });
  conversion.services = await withUpgradesOfOriginal(context, state.record, conversion.services);
  const servers = await planServers(context, state.record, confined.servers);
  return { ...stored, volumeFacts, composeProject: undefined, conversion, labels, placed, servers };
}

/** Gathers the facts that decide about the existing data of a stack's volumes. */
async function readVolumeFacts(
  context: StackContext,
  request: StackRequest,
  conversion: Conversion,
  before: { present: readonly Service[]; isTakenOver: boolean },
): Promise<LeftFacts> {
  const { bundle, dataOn, ignoreDataOn, stack } = request;
  const { inactive, project, relative, services } = conversion;
  const { image_volumes: imageVolumes = {}, machine_id: machineId } = bundle;
  const pathsOf = ({ run }: Service) => ownField(imageVolumes, run?.image ?? '') as string[] | undefined;
  const facts = await readFacts(context, conversion);
  // The data from before an upgrade must not be found for a mount.
  const withUpgradedVolume = await readUpgradedVolumes(context, request, before.present, facts);

  return {
    ...before,
    ...facts,
    stack,
    machineId,
    dataOn,
    ignoreDataOn,
    desired: services.map(withUpgradedVolume),
    inactive,
    project,
    relative,
    readImages: Object.keys(imageVolumes),
    declared: new Map(services.map((service) => [service.name, pathsOf(service)])),
  };
}

/**
 * Decides where the data of a stack is: asks the nodes for existing data and external networks, and chooses a volume or
 * directory for each remaining relative path. Returns those places, and the input for the second conversion.
 */
async function* findPlaces(
  context: StackContext,
  { basis, bundle }: StackRequest,
  { composeProject, conversion, state, volumeFacts }: Omit<ConvertedFacts, 'labels' | 'placed'>,
): AsyncGenerator<MessageEvent, { placed: Placed; placement: Placement }> {
  const existing = composeProject
    ? { warnings: [], ...decideOldData(volumeFacts, composeProject) }
    : await findExisting(context, volumeFacts, basis.type === 'commit');
  yield* existing.warnings.map(warning);
  yield* existing.notes.map(note);

  const attached = yield* findAttachments(context, {
    ...volumeFacts,
    desired: existing.desired,
    named: conversion.namedNetworks,
    replacedOn: composeProject?.node,
  });
  const desired = existing.desired.map((service) => withAttachment(service, attached.get(service.name)));

  const isVersioned = hasVersionedFiles(bundle);
  const pathFacts = { ...volumeFacts, desired, basis, isVersioned, wasCommit: isFromCommit(state.lineage) };
  const placed = yield* placePaths(context, conversion.relative, pathFacts, existing.places);

  const placement: Placement = { places: placed.places, taken: existing.taken, attached };
  if (composeProject) placement.built = new Set(conversion.builds.map(({ image }) => image));
  return { placed, placement };
}

/**
 * Returns a warning for each service whose updates cause downtime. Those of the deployed services, `known`, are not
 * repeated.
 */
function warnAboutDowntime(services: readonly Service[], known: readonly Service[]): MessageEvent[] {
  const warned = new Set(known.map((service) => downtimeWarning(service)?.text));
  const messages = services.flatMap((service) => downtimeWarning(service) ?? []);
  return messages.filter((message) => !warned.has(message.text)).map(warning);
}

/** Returns the services with the images and host names of the containers that they replace, now or earlier. */
async function* withTakenContainers(
  context: StackContext,
  request: StackRequest,
  { composeProject, conversion, services: stored }: ConvertedFacts,
  earlierTakeover: Takeover | undefined,
): AsyncGenerator<MessageEvent, Service[]> {
  if (composeProject) return withOldImages(context, request, composeProject, conversion);
  if (!earlierTakeover) return conversion.services;

  const services = withTakenHostnames(earlierTakeover, conversion.services);
  return stored.length === 0 ? services : yield* withTakenImages(earlierTakeover, { ...conversion, services }, stored);
}

/** Returns the services without the container names that they can't have, and warns of each. */
async function* withAllowedNames(
  context: StackContext,
  { basis, prune }: StackRequest,
  facts: ConvertedFacts,
): AsyncGenerator<MessageEvent, Service[]> {
  const { composeProject, conversion, otherServices, volumeFacts } = facts;
  const remainingServices = prune === true ? inactiveServices(facts) : unlistedServices(facts);
  const containers = composeProject ? [] : await findOldNames(context, volumeFacts);
  const nameOwners = { services: [...otherServices, ...remainingServices], containers };
  const nameFacts = { ...volumeFacts, mayGrant: volumeFacts.mayGrant && basis.type === 'own' };

  const results = await compute(context, () =>
    conversion.services.map((service) => withAllowedName(service, nameFacts, nameOwners)),
  );
  for (const { warning: message } of results) if (message !== undefined) yield warning(message);
  return results.map(({ service }) => service);
}
