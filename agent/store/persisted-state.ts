// The agent's state files: its identity, the last trusted store, and the last desired state.
// Guarantees: a file with unreadable content counts as missing.
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import type { Files, Random } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Assignment, ClusterMeta, Run } from '#model/core/generated.ts';
import { isObject, parseJsonObject } from '#model/core/json.ts';
import { validateRecord } from '#model/validation/validate.ts';
import type { DesiredState } from '#plan/apps/instances/remembered.ts';
import { parseStoreMemory, type StoreMemory } from '#plan/store/store-trust.ts';
import { savedEndpoints } from '#store/endpoint-discovery.ts';
import type { AgentPaths } from '#agent/config/config.ts';

interface KeptDesiredState {
  boot_id: string;
  desired: DesiredState;
  /** By `spec_id`: the `run` that its assignments omit. */
  runs: Record<string, Run>;
}

interface Owner {
  clusterId: string;
  nodeId: string;
}

interface KnownAgent {
  uid: string;
  /** The node that the directory belongs to. */
  owner: Owner;
}

/** Returns the agent of this directory; undefined if it has none yet, or if its file is unreadable. */
export async function readAgent(files: Files, paths: AgentPaths): Promise<KnownAgent | undefined> {
  return parseAgent((await files.read(paths.uid)) ?? '');
}

function parseAgent(text: string): KnownAgent | undefined {
  const { agent_uid: uid, cluster_id: clusterId, node_id: nodeId } = parseJsonObject(text) ?? {};
  if (typeof uid !== 'string' || uid === '' || typeof clusterId !== 'string' || typeof nodeId !== 'string')
    return undefined;
  return { uid, owner: { clusterId, nodeId } };
}

/**
 * Returns the id of this agent, created at its first start. Throws `invalid_config` if the directory belongs to another
 * node: two agents would share a lease and stop each other's sidecar and Caddy.
 */
export async function agentUid(files: StateFiles, paths: AgentPaths, random: Random, self: Owner): Promise<string> {
  // There is a copy, because the store refuses an agent with a new id until the previous lease has expired.
  const copy = `${paths.uid}.copy`;
  const known = await files.readAs(paths.uid, parseAgent, () => files.readAs(copy, parseAgent));
  if (known) refuseForeign(known.owner, self, paths);
  else await files.remove(paths.lease);
  const uid = known?.uid ?? random.hex(16);
  const text = `${JSON.stringify({ agent_uid: uid, cluster_id: self.clusterId, node_id: self.nodeId })}\n`;
  for (const path of [copy, paths.uid]) if ((await files.read(path)) !== text) await files.write(path, text, 0o600);
  return uid;
}

/** Throws if the data directory belongs to another node or cluster. */
export function refuseForeign(owner: Owner, { clusterId, nodeId }: Owner, paths: AgentPaths): void {
  if (owner.nodeId === nodeId && owner.clusterId === clusterId) return;
  throw new PhotonError(
    'invalid_config',
    `data_dir belongs to node ${owner.nodeId} of cluster ${owner.clusterId}; this is node ${nodeId} of ${clusterId}`,
    {
      where: paths.uid,
      expected: 'a separate data_dir for each node',
      next: 'Restore node_id and cluster_id, or use another data_dir',
    },
  );
}

/** Facts about the last trusted store, and the last valid version of its cluster record. */
export interface KnownStore {
  memory: StoreMemory;
  meta?: ClusterMeta;
}

export async function readKnownStore(files: StateFiles, paths: AgentPaths): Promise<KnownStore | undefined> {
  const value = await files.readAs(paths.store, asJson);
  const memory = parseStoreMemory(value);
  if (!memory) return undefined;
  const meta = validateRecord('cluster', (value as { meta?: unknown }).meta, { unknownFields: 'keep' });
  return { memory, ...(meta.ok && { meta: meta.record }) };
}

/** Returns the last known endpoints of the store, or the configured ones if the operator has changed those since. */
export async function readStorePlace(
  files: StateFiles,
  paths: AgentPaths,
  configured: readonly string[],
): Promise<readonly string[]> {
  return savedEndpoints(await files.readAs(paths.storePlace, asJson), configured);
}

export function writeStorePlace(
  files: Files,
  paths: AgentPaths,
  configured: readonly string[],
  endpoints: readonly string[],
): Promise<void> {
  return files.write(paths.storePlace, `${JSON.stringify({ configured, endpoints })}\n`, 0o600);
}

export function writeKnownStore(files: Files, paths: AgentPaths, { memory, meta }: KnownStore): Promise<void> {
  return files.write(paths.store, `${JSON.stringify({ ...memory, meta })}\n`, 0o600);
}

/**
 * Returns the saved desired state, and whether it is from this boot; undefined if it is missing or damaged. The file
 * has each run spec once, so this puts them back into the assignments.
 */
export async function readDesiredState(
  files: StateFiles,
  paths: AgentPaths,
  bootId: string,
): Promise<{ desired: DesiredState; sameBoot: boolean } | undefined> {
  const value = (await files.readAs(paths.desired, asJson)) as Partial<KeptDesiredState> | null | undefined;
  const desired = value?.desired as Partial<DesiredState> | undefined;
  if (
    !desired ||
    !Array.isArray(desired.assignments) ||
    !Array.isArray(desired.leaving) ||
    !Array.isArray(desired.broken)
  )
    return undefined;
  const runOf = (assignment: Assignment): Run | undefined =>
    assignment.spec_id === undefined ? undefined : value?.runs?.[assignment.spec_id];
  if (
    [...desired.assignments, ...desired.leaving].some(
      (assignment) => !isObject(assignment) || (assignment.spec_id !== undefined && !runOf(assignment)),
    )
  )
    return undefined;
  const joined = mapAssignments(desired as DesiredState, (assignment) => {
    const run = runOf(assignment);
    return run ? { ...assignment, run } : assignment;
  });
  return { desired: joined, sameBoot: value?.boot_id === bootId };
}

/** Returns the content of the file. Like the store, it has each run spec once. */
export function desiredStateText(bootId: string, whole: DesiredState): string {
  const runs: Record<string, Run> = {};
  const desired = mapAssignments(whole, (assignment) => {
    const { run, ...stored } = assignment;
    if (!run || assignment.spec_id === undefined) return assignment;
    runs[assignment.spec_id] = run;
    return stored;
  });
  return `${JSON.stringify({ boot_id: bootId, desired, runs } satisfies KeptDesiredState)}\n`;
}

function mapAssignments(desired: DesiredState, change: (assignment: Assignment) => Assignment): DesiredState {
  return { ...desired, assignments: desired.assignments.map(change), leaving: desired.leaving.map(change) };
}
