// Decides where the relative paths of a stack are: beside its compose file on one machine, or in volumes that are
// filled from there.
// Guarantees: pure. A recorded place stays, from whichever machine the stack is deployed, and for data even after the
// stack was deleted.
import { nodeIdLabel, parseConstraint } from '#model/placement/constraints.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import type { Grant, Node, Service, Volume } from '#model/core/generated.ts';
import { ownField, withoutUndefined } from '#model/core/json.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import { harmlessFiles, parseAccess } from '#plan/grants/host-access.ts';
import { beyondCeiling } from '#plan/grants/node-policy.ts';
import { reservedBy } from '#plan/grants/reserved.ts';
import { lacksDriver } from '#plan/placement/filters.ts';
import { allows } from '#plan/placement/constraints.ts';

/** A relative path of the compose files, with all its mounts. */
export interface RelativePath {
  /** Absolute, on the machine with the compose files. */
  path: string;
  /** From the directory of the first compose file: `./data`. */
  name: string;
  /** Absent if it does not exist. */
  kind?: 'file' | 'directory' | 'other';
  isWritten: boolean;
  /** A file that is only read, and that records or secrets can hold. */
  mayBeCopied: boolean;
  /** The agent may refuse to mount it. */
  isLinked?: boolean;
}

/** What the mounts of a relative path become. */
export interface Place {
  source: string;
  origin: string;
  /** SHA-256 of the archive from which a new volume is filled. */
  content?: string;
  /** The `content` before a change that must take effect. */
  previous_content?: string;
  /** The volume has a single file. */
  file?: true;
  /** For a path: the constraint that selects its machine. */
  constraint?: string;
}

export interface PlaceFacts {
  stack: string;
  /** The stack's records in the store, and those of its compose files. */
  present: readonly Service[];
  desired: readonly Service[];
  volumes: readonly Volume[];
  nodes: readonly Node[];
  grants: readonly Grant[];
  /** Of the machine with the compose files. */
  machineId: string | undefined;
  mayGrant: boolean;
  /** The files are from a template or a repository: a read-only path gets them, even if it was writable before. */
  isVersioned?: boolean;
}

/**
 * `here`: the path itself. `elsewhere`: a path of a previous deployment. `filled`: a volume that may have data. `new`:
 * a volume that gets the local files. `none`: a socket, a device or what can't be read, which stays on this machine.
 * `copied`: a file that each deployment copies. `moved`: the place if the path of a previous deployment, which is on
 * this machine, no longer exists.
 */
export type Decision =
  | { state: 'here' | 'elsewhere' | 'filled' | 'new'; place: Place; moved?: Place }
  | { state: 'none' }
  | { state: 'copied' };

/** A machine that lacks the path sees by the name of its volume that it is a file. */
const fileSuffix = '.file';

/**
 * Decides where a relative path of a compose file goes: to its recorded place, this machine, a copy, or a new volume.
 */
export function decidePlace(relative: RelativePath, facts: PlaceFacts): Decision {
  const { kind = 'directory', name, path } = relative;
  const origin = `${facts.stack}:${name}`;
  const readableName = `${facts.stack}_dir${name.replaceAll(/[^a-zA-Z0-9-]+/g, '_')}`.replace(/_$/, '').slice(0, 100);
  const base = `${readableName}_${sha256Hex(origin).slice(0, 8)}`;
  const localNodes = facts.nodes.filter(({ machine_id: id }) => id !== undefined && id === facts.machineId);
  const { hasData, nodeIds, source, versions } = recordedOf(path, { origin, base }, facts);
  // An earlier deployment has mounted a path of a machine.
  if (source?.startsWith('/')) {
    const place = { source, origin, ...constraintFor(nodeIds) };
    const isOnMachine = localNodes.some(({ node_id: id }) => nodeIds.includes(id));
    if (isOnMachine && source === path) return { state: 'here', place };
    const mayMove = isOnMachine && relative.kind !== undefined && mayBeBeside(relative, localNodes, facts);
    return { state: 'elsewhere', place, ...(mayMove && { moved: { ...place, source: path } }) };
  }
  const volumeOf = (volume: string): Place => ({
    source: volume,
    origin,
    ...(volume.startsWith(base + fileSuffix) && { file: true }),
  });
  // What is only read stays as it was sent if this machine lacks it.
  const isWritable = (source === base || source === base + fileSuffix) && (relative.isWritten || !facts.isVersioned);
  const isKept = isWritable ? hasData || !relative.kind : !relative.isWritten && !relative.kind;
  if (source !== undefined && isKept) return { state: 'filled', place: { ...volumeOf(source), ...versions } };
  if (source === undefined && mayBeBeside(relative, localNodes, facts) && !needsCopy(relative, localNodes, facts))
    return {
      state: 'here',
      place: { source: path, origin, ...constraintFor(localNodes.map(({ node_id: id }) => id)) },
    };
  if (relative.mayBeCopied) return { state: 'copied' };
  return kind === 'other'
    ? { state: 'none' }
    : { state: 'new', place: volumeOf(kind === 'file' ? base + fileSuffix : base) };
}

/**
 * Returns a new volume with its content. A read-only directory gets a new volume with each change, so that instances
 * update in turn.
 */
export function withContent(place: Place, { isWritten }: RelativePath, content: string): Place {
  if (content === place.content && isWritten) return place;

  const { previous_content: _previous, source, ...fields } = place;
  return { ...fields, source: isWritten ? source : `${source}.sha-${content.slice(0, 32)}`, content };
}

/** Returns the nodes that may run a service with this path. */
export function nodesFor({ path }: RelativePath, facts: PlaceFacts): string[] {
  const users = usersOf(path, facts);
  return facts.nodes
    .filter((node) => users.some((service) => mayRun(service, node, facts)))
    .map(({ node_id: id }) => id);
}

/** Returns the nodes that have a volume with data. No record shows where a job has written. */
export function homesOf({ source }: Place, { volumes }: PlaceFacts): string[] {
  return volumes.filter(({ sources }) => sources.includes(source)).map(({ node_id: id }) => id);
}

/**
 * Returns the volumes of `unsent` (path names by volume) that these changes add to a grant. An operator expects that a
 * granted service reads the local files, but a deployer may have written others.
 */
export function newlyGranted(
  unsent: ReadonlyMap<string, string>,
  changes: readonly { service: string; before?: Grant | undefined; after?: Grant | undefined }[],
): { service: string; volume: string; name: string }[] {
  return changes.flatMap(({ after, before, service }) =>
    [...unsent]
      .filter(([volume]) => after?.access.includes(`data:${volume}`) && !before?.access.includes(`data:${volume}`))
      .map(([volume, name]) => ({ service, volume, name })),
  );
}

function usersOf(path: string, { desired }: PlaceFacts): Service[] {
  return desired.filter(({ run }) => run?.volumes?.some(({ source }) => source === path));
}

/**
 * Checks whether a service may run on a node: placement and driver allow it, and its data is there or a slot has none.
 */
export function mayRun(
  { mode, name, placement = {}, replicas = 1, run = {} }: Service,
  node: Node,
  { nodes, volumes }: Pick<PlaceFacts, 'nodes' | 'volumes'>,
): boolean {
  const homes = volumes
    .filter(({ service }) => service === name)
    .map(({ node_id: id }) => nodes.find((node) => node.node_id === id));
  const isHome = homes.some(
    (home) => home === node || (home?.machine_id !== undefined && home.machine_id === node.machine_id),
  );
  return (
    allows(placement, node) &&
    !lacksDriver(node, driverOfRun(run)) &&
    (isHome || mode === 'global' || homes.length < Math.max(1, replicas))
  );
}

/**
 * Checks whether a path can be a bind mount where it is: the user is an operator, and a node of this machine (`here`)
 * allows the access and may run all services that mount it.
 */
function mayBeBeside({ isWritten, path }: RelativePath, here: readonly Node[], facts: PlaceFacts): boolean {
  const access = [`${isWritten ? 'write' : 'read'}:${path}`];
  const isAllowed = ({ policy }: Node): boolean =>
    !policy?.host_access || beyondCeiling(policy.host_access, access) === undefined;
  const users = usersOf(path, facts);
  // A global service needs its files on every node.
  if (!facts.mayGrant || users.some(({ mode }) => mode === 'global')) return false;
  return here.some((node) => isAllowed(node) && users.every((service) => mayRun(service, node, facts)));
}

/**
 * Checks whether a file on the node is still copied: it is a link, a previous deployment has copied it, or replicas
 * need it elsewhere.
 */
function needsCopy(
  { isLinked = false, mayBeCopied, path }: RelativePath,
  here: readonly Node[],
  facts: PlaceFacts,
): boolean {
  const needsIt = (service: Service): boolean => {
    const { files = [], secrets = [] } = facts.present.find(({ name }) => name === service.name)?.run ?? {};
    const copies = [...files.map((file) => file.path), ...secrets.map(({ target }) => target)];
    if (service.run?.volumes?.some(({ source, target }) => source === path && copies.includes(target))) return true;
    return (
      (service.replicas ?? 1) > 1 && facts.nodes.some((node) => !here.includes(node) && mayRun(service, node, facts))
    );
  };
  return mayBeCopied && (isLinked || usersOf(path, facts).some(needsIt));
}

/**
 * Checks whether an operator's deployment may take places from a record. A deployer can write any record, so its grant
 * must cover them.
 */
export function isTrusted(service: Service, grants: readonly Grant[]): boolean {
  const grant = grants.find((grant) => grant.service === service.name);
  const workload = workloadOfService(service, reservedBy(grants));
  return workload.access.length > 0 ? requestGap(grant, service, workload) === undefined : !grant;
}

/**
 * Looks up where earlier deployments put a path. Volume records come first: an operator who moves data writes its node
 * there. `base`: the prefix of this origin's volume names.
 */
function recordedOf(path: string, { base, origin }: { origin: string; base: string }, facts: PlaceFacts) {
  const { grants, nodes, present, volumes: records } = facts;
  const users = usersOf(path, facts).map(({ name }) => name);
  const granted = grants
    .filter(({ service }) => users.includes(service))
    .flatMap(({ access }) => access.map((access) => parseAccess(access).value));
  // Any deployer can mount a harmless file, with any origin.
  const isPlausible = (source: string): boolean =>
    source.startsWith('/') ? !harmlessFiles.includes(source) : source.startsWith(base);
  const services = present.filter((service) => isTrusted(service, grants));
  const recordedSources = [
    ...records.flatMap(({ origins = {} }) => (ownField(origins, origin) as string | undefined) ?? []),
    ...services.flatMap(({ run }) =>
      (run?.volumes ?? []).flatMap((volume) => (volume.origin === origin ? [volume.source] : [])),
    ),
  ].filter(isPlausible);
  // No record of another service replaces a place that an operator has granted.
  const isGranted = recordedSources.some((source) => granted.includes(source));
  const isPossible = (source: string): boolean =>
    recordedSources.includes(source) && (!isGranted || granted.includes(source));
  const isMount = (mount: { origin?: string; source: string }): boolean =>
    mount.origin === origin && isPossible(mount.source);
  const volumeRecord = records.find(({ origins = {}, sources }) =>
    sources.some((source) => source === ownField(origins, origin) && isPossible(source)),
  );
  const service = services.find((service) => service.run?.volumes?.some(isMount));
  const mounted = service?.run?.volumes?.find(isMount);
  const source = volumeRecord?.origins?.[origin] ?? mounted?.source;
  const home = nodes.find(({ node_id: id }) => id === volumeRecord?.node_id);
  const machine = home?.machine_id;
  const nodesOnSameMachine = nodes
    .filter(({ machine_id: id }) => id !== undefined && id === machine)
    .map(({ node_id: id }) => id);
  const pin = (service?.placement?.constraints ?? [])
    .map(parseConstraint)
    .filter((constraint) => constraint?.form === 'label')
    .findLast(({ label }) => label === nodeIdLabel);
  // `install --restore` has pinned the service to the new machine, and the record follows only with the data.
  const isRepinned = pin !== undefined && home?.state === 'failed' && home.last_heartbeat === undefined;
  const { content, previous_content } = mounted && mounted.source === source ? mounted : {};
  return {
    source,
    versions: withoutUndefined<Pick<Place, 'content' | 'previous_content'>>({ content, previous_content }),
    nodeIds: volumeRecord && !isRepinned ? [volumeRecord.node_id, ...nodesOnSameMachine] : (pin?.values ?? []),
    // No record shows where a job has written.
    hasData: volumeRecord !== undefined || service?.kind === 'job',
  };
}

/** Returns the constraint that allows only these nodes. Several agents may run on one machine. */
export function constraintFor(nodeIds: readonly string[]): Pick<Place, 'constraint'> {
  const ids = [...new Set(nodeIds)].sort();
  if (ids.length === 0) return {};
  return { constraint: ids.length === 1 ? `${nodeIdLabel}==${ids.join()}` : `${nodeIdLabel} in (${ids.join(', ')})` };
}
