// Decides which data that already exists on the nodes the services of a stack get, and where they therefore run. Pure.
// Guarantees: an answer attracts a service only to the machine of the command, or to a node that the operator names.
// Nothing is guessed if data is on several machines, or if a node gives no response. Later deployments keep the result,
// and ask only about new mounts.
import { type Advice, advise, asAdvice, commandFor, joinAdvice, textOf } from '#model/core/advice.ts';
import { nodeIdLabel } from '#model/placement/constraints.ts';
import { replicasOf } from '#model/apps/defaults.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node, Run, Service } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { releaseVolumeCommand } from '#model/core/commands.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { upgradedMajorOf } from '#plan/databases/compose-server.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { type ForeignData, howToStop, isSystemPath } from '#plan/volumes/outside-writers.ts';
import {
  constraintFor,
  decidePlace,
  isTrusted,
  mayRun,
  type Place,
  type PlaceFacts,
  type RelativePath,
} from './paths.ts';

/** The compose files as Docker Compose names them. */
export interface ComposeProject {
  name: string;
  directory: string;
  /** The name of each service in the files, by that of its record. */
  services: ReadonlyMap<string, string>;
}

/** What the user says about data that exists on nodes. */
export interface DataChoice {
  /** Nodes whose data the stack uses. */
  dataOn?: readonly string[] | undefined;
  /** Nodes that are not asked for existing data. */
  ignoreDataOn?: readonly string[] | undefined;
}

export interface ExistingFacts extends PlaceFacts, DataChoice {
  project: ComposeProject;
  relative: readonly RelativePath[];
  /** The images whose volumes the client has read. Any other may have none. */
  readImages: readonly string[];
  /** The stack replaces containers of Docker Compose, or has replaced them. */
  isTakenOver?: boolean;
}

/** A mount of the compose files. Without `source`, it is an anonymous volume. */
interface Mount {
  service: Service;
  target: string;
  source?: string;
  isWritten: boolean;
  isExternal?: boolean;
  relative?: RelativePath | undefined;
}

/** Data for a mount. `isExact`: it has the name that the stack would give it. */
interface Finding {
  node: Node;
  data: ForeignData;
  isExact: boolean;
}

/** What a service gets: volumes of other programs by their target, and the node with its data. */
export interface Taken {
  volumes: Map<string, { source: string; origin: string }>;
  node?: string | undefined;
}

export interface Existing {
  /** By service. */
  taken: Map<string, Taken>;
  /** Of relative paths, by absolute path. */
  places: Map<string, Place>;
  /** The services, confined to the machines of their data. The places of their other relative paths depend on that. */
  desired: Service[];
  notes: string[];
}

/** By node. */
export type Answers = ReadonlyMap<string, readonly ForeignData[]>;

const machineOf = ({ machine_id: machine, node_id: id }: Node): string => machine ?? `node ${id}`;
export const machinesOf = (nodes: readonly Node[]): number => new Set(nodes.map(machineOf)).size;
const isPath = (source: string | undefined): boolean => source?.startsWith('/') === true;
/**
 * Returns a constraint to one node, in a spelling that no Compose key produces, so that a later deployment recognizes
 * it.
 */
const pinTo = (node: string): string => `${nodeIdLabel} in (${node})`;
const originOf = ({ service, source, target }: Mount): string =>
  `${service.stack}:${source ?? `${service.name}:${target}`}`;

/** Returns the error for a deployment that would endanger or miss data. */
export function refusal(problem: string, next: string | Advice): PhotonError {
  return new PhotonError('invalid_argument', escapeInvisible(`${problem}; nothing was written`), {
    next: { ...asAdvice(next), text: escapeInvisible(textOf(next)) },
  });
}

/** Returns the option that leaves these nodes out. */
export function ignoring(nodes: readonly Node[]): string {
  return [...new Set(nodes)].map(({ node_id: id }) => `--ignore-data-on ${id}`).join(' ');
}

/**
 * Returns what the nodes are asked about, the nodes whose answer is `relevant`, and those of them whose answer is
 * `needed`, because a service is known to have volumes. Without `services`, the cluster knows all mounts.
 */
export function searchFor(facts: ExistingFacts): {
  services: Service[];
  sources: string[];
  relevant: Node[];
  needed: Node[];
} {
  const { dataOn = [], readImages } = facts;
  const hasNewMount = (service: Service): boolean =>
    namedMounts(service, facts).some((mount) => !isKnown(mount, facts));
  const declaresAnonymous = ({ run = {} }: Service): boolean =>
    readImages.includes(run.image ?? '') ||
    !!run.volume_paths ||
    !!run.volumes?.some(({ source }) => volumePrefixOf(source) !== undefined);
  const isNew = (service: Service): boolean =>
    hasNewMount(service) || (hasAnonymous(service) && !hasRun(service, facts));
  // Docker Compose may have been started again after `stack delete`.
  const isRedeployedAfterDelete = (service: Service): boolean => !storedOf(service, facts) && hasRun(service, facts);
  const services = facts.desired.filter(
    (service) => isNew(service) || isRedeployedAfterDelete(service) || dataOn.length > 0,
  );
  const sources = services.flatMap((service) => namedMounts(service, facts)).flatMap((mount) => namesOf(mount, facts));
  const added = services.filter((service) => service.mode !== 'global' && isNew(service));
  const relevant = added.flatMap((service) => allowedFor(service, facts));
  const needed = added
    .filter((service) => hasNewMount(service) || declaresAnonymous(service))
    .flatMap((service) => allowedFor(service, facts));
  return { services, sources: [...new Set(sources)], relevant, needed };
}

/**
 * Decides which existing data the services get, from the responses to `searchFor`. Throws `invalid_argument` if the
 * user must stop a container, or say where the data is.
 */
export function decideExisting(facts: ExistingFacts, answers: Answers): Existing {
  const existing: Existing = { taken: new Map(), places: new Map(), desired: [], notes: [] };
  const homes = new Map<Service, Node>();
  const composeFindings: Finding[] = [];
  for (const service of facts.desired) {
    const mounts = [...namedMounts(service, facts), ...anonymousMounts(service, facts, answers)];
    const mayBeBound = facts.isTakenOver || mounts.length > 0 || companionsOf(service, facts).length > 0;
    const taken: Taken = { volumes: new Map(), node: mayBeBound ? keptNode(service, facts) : undefined };
    const chosen: Finding[] = [];
    for (const mount of mounts) {
      const granted = grantedVolume(mount, facts);
      if (granted !== undefined) taken.volumes.set(mount.target, { source: granted, origin: originOf(mount) });
      const found = granted === undefined ? chooseData(mount, facts, answers) : undefined;
      if (!found) continue;
      useFinding(mount, found, { existing, taken }, facts);
      chosen.push(found);
      if (!isPath(mount.source) && !mount.isExternal && !hasRun(service, facts)) composeFindings.push(found);
    }
    if (machinesOf(chosen.map(({ node }) => node)) > 1)
      throw refusal(
        `the data of ${service.name} is on several machines: ${listed(chosen)}`,
        'Copy it to one of them, and add --data-on NODE',
      );
    refuseUnused(mounts, taken, facts, answers);
    existing.taken.set(service.name, taken);
    if (chosen[0] && machinesOf(facts.nodes) > 1) homes.set(service, chosen[0].node);
  }
  pinCompanions(homes, existing.taken, facts);
  existing.desired = facts.desired.map((service) =>
    withExisting(service, {
      volumes: new Map(),
      node: homes.get(service)?.node_id ?? existing.taken.get(service.name)?.node,
    }),
  );
  // After `docker compose down`, nothing names the directory of the project.
  const missing = facts.relative.filter(
    ({ isWritten, kind, path }) => isWritten && !kind && !existing.places.has(path),
  );
  const lostPath = missing.find(
    (relative) => decidePlace(relative, { ...facts, desired: existing.desired }).state === 'new',
  );
  const composeFinding = composeFindings[0];
  if (lostPath && composeFinding)
    throw refusal(
      `Docker Compose has left ${listed([composeFinding])}, but ${lostPath.name} was found neither there nor here`,
      `Deploy in the directory of the project on ${composeFinding.node.node_id}. To start with an empty ${lostPath.name}, create it here`,
    );
  return existing;
}

/** Throws if `--data-on` names a node with data for a mount to which an earlier deployment has given other data. */
function refuseUnused(mounts: readonly Mount[], taken: Taken, facts: ExistingFacts, answers: Answers): void {
  for (const mount of mounts.filter((mount) => facts.dataOn?.length && isKnown(mount, facts))) {
    const { isExternal, service, target } = mount;
    const isUsed = ({ data: { source }, node }: Finding): boolean => {
      if (!isPath(source) && !isExternal && taken.volumes.get(target)?.source !== source) return false;
      const homes = facts.nodes.filter(({ node_id: id }) =>
        facts.volumes.some((volume) => volume.node_id === id && volume.sources.includes(source)),
      );
      if (homes.length > 0) return homes.some((home) => machineOf(home) === machineOf(node));
      const stored = storedOf(service, facts);
      return (
        !!stored?.run?.volumes?.some((volume) => volume.source === source) &&
        machinesOf([node, ...allowedFor(stored, facts)]) === 1
      );
    };
    const onNamedNodes = candidatesFor(mount, facts, reportedFindings(mount, facts, answers)).filter(
      ({ data, node }) => !data.is_empty && facts.dataOn?.includes(node.node_id),
    );
    if (onNamedNodes.length === 0 || onNamedNodes.some(isUsed)) continue;
    const slots = facts.desired
      .flatMap((service) => recordsOf(service, facts))
      .map((volume) => `${volume.service}/${volume.slot}`);
    const commands = [
      commandFor('deleteStack', { stack: facts.stack, wait: true }),
      ...(slots.length > 0 ? [releaseVolumeCommand(...slots)] : []),
    ];
    throw refusal(
      `${service.name} would not use ${listed(onNamedNodes)}: an earlier deployment has given it other data for ${target}`,
      advise`To keep its current data, leave out --data-on. To leave the stack's current data behind, run ${joinAdvice(commands, ', then ')}, and deploy again`,
    );
  }
}

/**
 * Returns the services that must run on the same node: they join each other, or share a volume to which one of them
 * writes.
 */
export function companionsOf(service: Service, { desired }: ExistingFacts): Service[] {
  const needs = ({ run }: Service, other: Service): boolean =>
    run?.join?.service === other.name ||
    dataVolumes(run).some(
      ({ source }) => !isSystemPath(source) && other.run?.volumes?.some((volume) => volume.source === source),
    );
  return desired.filter(
    (other) => other !== service && other.mode !== 'global' && (needs(service, other) || needs(other, service)),
  );
}

/**
 * Adds the new companions of the services in `homes`. One that started elsewhere first would keep the service from its
 * data.
 */
function pinCompanions(homes: Map<Service, Node>, taken: Existing['taken'], facts: ExistingFacts): void {
  for (const [service, node] of homes)
    for (const other of companionsOf(service, facts)) {
      if (homes.has(other) || hasRun(other, facts) || !mayRun(other, node, facts)) continue;
      homes.set(other, node);
      taken.set(other.name, { volumes: new Map(), ...taken.get(other.name), node: node.node_id });
    }
}

/**
 * Lets a mount use existing data on a node: records its place in `existing` and `taken`, and adds a note for the user.
 */
function useFinding(
  mount: Mount,
  { data, node }: Finding,
  { existing, taken }: { existing: Existing; taken: Taken },
  facts: ExistingFacts,
): void {
  const { isExternal, isWritten, relative, service, target } = mount;
  const { source, uses } = data;
  if (relative) {
    const ids = facts.nodes
      .filter((candidate) => machineOf(candidate) === machineOf(node))
      .map(({ node_id: id }) => id);
    existing.places.set(relative.path, { source, origin: `${facts.stack}:${relative.name}`, ...constraintFor(ids) });
  } else if (needsPin(mount, allowedFor(service, facts))) taken.node = node.node_id;
  if (!isPath(source) && !isExternal) taken.volumes.set(target, { source, origin: originOf(mount) });
  const oldContainers =
    isWritten && !facts.isTakenOver
      ? uses.filter((use) => isUseOf(mount, use, facts)).map(({ container }) => container)
      : [];
  const next =
    oldContainers.length > 0
      ? `. Once it works, remove the old container there, so that it never starts again: docker rm ${oldContainers.join(' ')}`
      : '';
  existing.notes.push(
    escapeInvisible(`${service.name} uses the existing ${source} on ${node.node_id} for ${target}${next}`),
  );
}

/**
 * Checks whether the service could start elsewhere, now or after a node has joined. A writer's volume record binds it
 * from its first start.
 */
function needsPin({ isWritten, service }: Mount, allowed: readonly Node[]): boolean {
  return machinesOf(allowed) > 1 || (allowed.length === 1 && (!isWritten || service.kind === 'job'));
}

/** Returns the service with the volumes and the node of its existing data. */
export function withExisting<S extends Pick<Service, 'placement' | 'run'>>(service: S, taken: Taken | undefined): S {
  if (!taken) return service;
  const { placement, run: { volume_paths: paths = [], volumes: before = [], ...rest } = {} } = service;
  const isNotReplaced = (target: string): boolean => !taken.volumes.has(normalizePath(target));
  const external = [...taken.volumes.keys()].sort().flatMap((target): NonNullable<Run['volumes']> => {
    const isReadOnly = before.find((mount) => normalizePath(mount.target) === target)?.read_only;
    const volume = taken.volumes.get(target);
    return volume ? [{ ...volume, target, external: true, ...(isReadOnly && { read_only: true }) }] : [];
  });
  const volumes = [...before.filter(({ target }) => isNotReplaced(target)), ...external];
  const constraints = taken.node !== undefined && [...new Set([...(placement?.constraints ?? []), pinTo(taken.node)])];
  return {
    ...service,
    ...(external.length > 0 && {
      run: { ...rest, volumes, ...(paths.some(isNotReplaced) && { volume_paths: paths.filter(isNotReplaced) }) },
    }),
    ...(constraints && { placement: { ...placement, constraints } }),
  };
}

/** Lists the named volumes and bind mounts of a service that may have existing data. */
function namedMounts(service: Service, facts: ExistingFacts): Mount[] {
  return (service.run?.volumes ?? []).flatMap(({ external = false, local, read_only: isReadOnly, source, target }) => {
    const relative = facts.relative.find(({ path }) => path === source);
    // What is only read comes with the compose files.
    const isGiven = relative?.kind !== undefined && !relative.isWritten;
    if (local === false || isGiven || isSystemPath(source) || volumePrefixOf(source) !== undefined) return [];
    return { service, target: normalizePath(target), source, isWritten: !isReadOnly, isExternal: external, relative };
  });
}

function hasAnonymous({ run }: Service): boolean {
  return (
    run?.image_volumes !== undefined || (run?.volumes ?? []).some(({ source }) => volumePrefixOf(source) !== undefined)
  );
}

/** Finds a service's anonymous volumes in containers and records, because its image may be unreadable from here. */
function anonymousMounts(service: Service, facts: ExistingFacts, answers: Answers): Mount[] {
  const { tmpfs = [], volumes = [] } = service.run ?? {};
  const prefix = originOf({ service, target: '', isWritten: true });
  const origins = [
    ...(storedOf(service, facts)?.run?.volumes ?? []).flatMap(({ origin }) => origin ?? []),
    ...recordsOf(service, facts).flatMap((record) => Object.keys(record.origins ?? {})),
  ];
  const uses = [...answers.values()].flat().flatMap((data) => (/^[0-9a-f]{64}$/.test(data.source) ? data.uses : []));
  const targets = new Set([
    ...origins.filter((origin) => origin.startsWith(prefix)).map((origin) => origin.slice(prefix.length)),
    ...uses
      .filter((use) => hasAnonymous(service) && use.service === facts.project.services.get(service.name))
      .map(({ target }) => target),
  ]);
  for (const { source, target } of volumes)
    if (volumePrefixOf(source) === undefined) targets.delete(normalizePath(target));
  for (const { path } of tmpfs) targets.delete(normalizePath(path));
  // The volume of an upgrade to PostgreSQL 18 is mounted above the one that it replaces.
  const upgraded = volumes.find(({ source }) => upgradedMajorOf(source) !== undefined);
  return [...targets]
    .filter((target) => !upgraded || !isWithin(target, upgraded.target))
    .map((target) => ({ service, target, isWritten: true }));
}

/** Returns the stored record of a service, unless its grant does not cover it. */
function storedOf({ name }: Service, { grants, present }: ExistingFacts): Service | undefined {
  return present.find((service) => service.name === name && isTrusted(service, grants));
}

function recordsOf({ name }: Service, { volumes }: ExistingFacts): ExistingFacts['volumes'] {
  return volumes.filter(({ service }) => service === name);
}

/** Checks whether the cluster has the service, or data of it. */
export function hasRun(service: Service, facts: ExistingFacts): boolean {
  return storedOf(service, facts) !== undefined || recordsOf(service, facts).length > 0;
}

function allowedFor(service: Service, facts: ExistingFacts): Node[] {
  return facts.nodes.filter((node) => mayRun(service, node, facts));
}

/** Checks whether a mount is a relative path whose local files are sent into a new volume. */
function isSent({ relative }: Mount, facts: ExistingFacts): boolean {
  return relative !== undefined && decidePlace(relative, facts).state === 'new';
}

/** Checks whether an earlier deployment has decided where the data of a mount is. */
function isKnown(mount: Mount, facts: ExistingFacts): boolean {
  const { relative, service, source } = mount;
  if (source === undefined) return hasRun(service, facts);
  const origin = relative ? `${facts.stack}:${relative.name}` : originOf(mount);
  if (storedOf(service, facts)?.run?.volumes?.some((volume) => volume.source === source || volume.origin === origin))
    return true;
  return facts.volumes.some(
    ({ origins = {}, sources }) => Object.hasOwn(origins, origin) || (!relative && sources.includes(source)),
  );
}

/** Returns the volume that a granted record of the stack has for this mount. */
function grantedVolume(mount: Mount, { grants, present }: ExistingFacts): string | undefined {
  const isFor = ({ external, origin }: NonNullable<Run['volumes']>[number]): boolean =>
    external === true && origin === originOf(mount);
  const service = mount.isExternal
    ? undefined
    : present.find((service) => service.run?.volumes?.some(isFor) && isTrusted(service, grants));
  return service?.run?.volumes?.find(isFor)?.source;
}

/** Returns the node of an earlier deployment, unless the data or the compose files now exclude it. */
function keptNode(service: Service, facts: ExistingFacts): string | undefined {
  const last = storedOf(service, facts)?.placement?.constraints?.at(-1);
  if (last === undefined) return undefined;
  return allowedFor(service, facts).find(({ node_id: id }) => pinTo(id) === last)?.node_id;
}

/**
 * Returns the source of a mount, and the name that Docker Compose gives it if the project is not named like the stack.
 */
function namesOf({ isExternal, source }: Mount, { project, stack }: ExistingFacts): string[] {
  if (source === undefined) return [];
  return !isExternal && source.startsWith(`${stack}_`) ? [source, project.name + source.slice(stack.length)] : [source];
}

function isUseOf({ service, target }: Mount, use: ForeignData['uses'][number], { project }: ExistingFacts): boolean {
  return use.target === target && use.service === project.services.get(service.name);
}

function listed(findings: readonly Finding[]): string {
  return findings.map(({ data, node }) => `${data.source} on ${node.node_id}`).join(', ');
}

/** Returns the findings that meet a condition; all, if none does. */
function preferring(findings: Finding[], isPreferred: (finding: Finding) => boolean): Finding[] {
  return findings.some(isPreferred) ? findings.filter(isPreferred) : findings;
}

/**
 * Returns the data that the nodes report and that may belong to a mount. On each node, an exact match with content is
 * preferred.
 */
function reportedFindings(mount: Mount, facts: ExistingFacts, answers: Answers): Finding[] {
  const { relative, source } = mount;
  return facts.nodes.flatMap((node) => {
    const all = (answers.get(node.node_id) ?? []).flatMap((data) => {
      const use = data.uses.find((use) => isUseOf(mount, use, facts));
      if (!use && !namesOf(mount, facts).includes(data.source)) return [];
      const isSame = data.source === source;
      // Another stack has taken it.
      if (
        !isSame &&
        facts.volumes.some((volume) => volume.node_id === node.node_id && volume.sources.includes(data.source))
      )
        return [];
      // These are the local files, which are sent.
      if (isSame && relative && node.machine_id === facts.machineId && isSent(mount, facts)) return [];
      return { node, data, isExact: isSame || (source === undefined && use?.project === facts.stack) };
    });
    return preferring(all, ({ data, isExact }) => isExact && !data.is_empty);
  });
}

/**
 * Returns the volume that the service had before `stack delete`. A deployer can cause any such record, so another name
 * needs a confirmation.
 */
function recordedFindings(mount: Mount, facts: ExistingFacts): Finding[] {
  if (isPath(mount.source) || mount.isExternal) return [];
  return facts.desired
    .flatMap((service) => recordsOf(service, facts))
    .flatMap(({ node_id: id, origins = {} }) => {
      const source = origins[originOf(mount)];
      const node = facts.nodes.find((node) => node.node_id === id);
      if (source === undefined || isPath(source) || !node || facts.ignoreDataOn?.includes(id)) return [];
      return { node, data: { source, is_empty: false, writers: [], uses: [] }, isExact: source === mount.source };
    });
}

/**
 * Narrows findings to the best candidates for a mount, one for each machine and source. It prefers data with content,
 * then the nodes of `--data-on`, then nodes on which the service may run. Empty if the node does not matter, as for a
 * global service, or an unused path that every allowed node has.
 */
function candidatesFor(mount: Mount, facts: ExistingFacts, findings: readonly Finding[]): Finding[] {
  const { isExternal, isWritten, service, source } = mount;
  if (service.mode === 'global') return [];
  const allowed = allowedFor(service, facts);
  // An empty volume counts if the agent would refuse to start beside it, or without it.
  let found = findings.filter(({ data }) => !data.is_empty || (data.source === source && !isPath(source)));
  found = preferring(found, ({ data }) => !data.is_empty);
  const isEverywhere = allowed.every((node) => found.some((finding) => finding.node === node && finding.isExact));
  const isUnused = found.every(({ data }) => data.uses.length === 0 && (!isWritten || data.is_empty));
  if ((isPath(source) || isExternal) && isEverywhere && isUnused && machinesOf(allowed) > 1) return [];
  found = preferring(found, ({ node }) => facts.dataOn?.includes(node.node_id) === true);
  found = preferring(found, ({ node }) => allowed.includes(node));
  // Agents on one machine report the same.
  return [...Map.groupBy(found, ({ data, node }) => `${machineOf(node)} ${data.source}`).values()].flatMap(
    ([finding]) => finding ?? [],
  );
}

/**
 * Chooses the existing data for a mount, or undefined if there is none. Throws if the user must decide, or a container
 * writes to it.
 */
function chooseData(mount: Mount, facts: ExistingFacts, answers: Answers): Finding | undefined {
  const { service, source, target } = mount;
  const candidates = candidatesFor(
    mount,
    facts,
    isKnown(mount, facts) ? recordedFindings(mount, facts) : reportedFindings(mount, facts, answers),
  );
  const [found] = candidates;
  const allowed = allowedFor(service, facts);
  if (!found) {
    if (!storedOf(service, facts) && !isSent(mount, facts))
      for (const node of allowed) refuseWriters(mount, source, node, answers);
    return undefined;
  }
  const { data, isExact, node } = found;
  const nodes = candidates.map((finding) => finding.node);
  const problem = `${service.name} has existing data for ${target}: ${listed(candidates)}`;
  // The agent refuses a volume of this name that the cluster did not create.
  const blocksVolumeName =
    !isPath(source) &&
    !mount.isExternal &&
    candidates.some((finding) => finding.data.source === source && allowed.includes(finding.node));
  const adviceWithoutData = `To deploy without it, ${blocksVolumeName ? 'rename the volume in the compose file, and ' : ''}add ${ignoring(nodes)}`;
  if (machinesOf(nodes) > 1)
    throw refusal(problem, `Name the node with the current data: --data-on NODE. ${adviceWithoutData}`);
  if (candidates.length > 1 || !fits(mount, data.source))
    throw refusal(
      problem,
      `To use it, mount it by this name in the compose file, a volume with external: true. ${adviceWithoutData}`,
    );
  if (!allowed.includes(node))
    throw refusal(
      `${problem}, where it may not run`,
      `Change deploy.placement, or copy the data to the node of the service. ${adviceWithoutData}`,
    );
  const isOwnChoice = machinesOf(allowed) === 1 || isKnown(mount, facts) || machineOf(node) === facts.machineId;
  if (!(isExact && isOwnChoice) && !facts.dataOn?.includes(node.node_id))
    throw refusal(
      problem,
      `If that is its data, add --data-on ${node.node_id}: the service then runs there. ${adviceWithoutData}`,
    );
  refuseWriters(mount, data.source, node, answers);
  return found;
}

/**
 * Checks whether a mount can get this source without a change of the compose files. Replicas must not share an
 * anonymous volume.
 */
function fits({ isExternal, relative, service, source }: Mount, found: string): boolean {
  if (relative) return isPath(found);
  if (isPath(source) || isExternal) return found === source;
  return !isPath(found) && (source !== undefined || replicasOf(service) <= 1);
}

/** Throws if a container on the node writes to data that the service would write too. */
function refuseWriters(
  { isWritten, service }: Mount,
  source: string | undefined,
  { node_id: id }: Node,
  answers: Answers,
): void {
  const { uses = [], writers = [] } = answers.get(id)?.find((data) => data.source === source) ?? {};
  if (!isWritten || writers.length === 0) return;
  const isOfProject = writers.every((writer) => uses.some(({ container }) => container === writer));
  const next = isOfProject
    ? `To replace its project, add --take-over. Otherwise: ${howToStop(writers)}`
    : howToStop(writers);
  throw refusal(`the container ${writers.join(', ')} on ${id} writes to ${source}, as ${service.name} would`, next);
}
