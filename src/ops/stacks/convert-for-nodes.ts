// Converts compose files to services, with the data, the containers and the networks that exist on the nodes.
// Guarantees: writes nothing.
import type { Conversion } from '#compose/convert.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { isWithin } from '#model/core/path.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import { compute } from '#ops/core/context.ts';
import { withAllowedName } from '#plan/stacks/container-names.ts';
import { decideOldData, type OldProject } from '#plan/stacks/takeover.ts';
import { withAttachment } from '#plan/stacks/external-networks.ts';
import { convertRecords } from './convert.ts';
import { type Placed, placePaths, readFacts, type StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { checkNamedNodes, findExisting } from './existing.ts';
import { findAttachments } from './external-networks.ts';
import type { LeftFacts } from './left-behind.ts';
import {
  findOldNames,
  findOldProject,
  readLastTakeover,
  withOldImages,
  withTakenHostnames,
  withTakenImages,
} from './take-over.ts';
import type { Basis, DeployInput } from './stored-input.ts';

/** The records of the compose files, and what was decided about their data and the containers that they replace. */
export interface Converted {
  converted: Conversion;
  placed: Placed;
  ofData: LeftFacts | undefined;
  old: OldProject | undefined;
}

/**
 * Converts the files with what exists on the nodes. `services`: those that the stack has. `others`: all other services.
 */
export async function* convertForNodes(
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
