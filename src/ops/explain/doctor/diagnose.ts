// Diagnoses certificates and the store, and suggests fixes.
// Guarantees: writes nothing.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { editCommand } from '#model/core/commands.ts';
import { defaultTopics, diagnose, type Topic, topics } from '#plan/explain/doctor/doctor.ts';
import type { DoctorFacts, StoreFacts } from '#plan/explain/doctor/facts.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';
import type { IngressFacts } from '#plan/explain/doctor/ingress.ts';
import { formatOf } from '#plan/store/store-trust.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { listKind, readOne } from '#ops/store/read.ts';
import { inspectStore } from '#ops/store/inspect.ts';
import { askFloatingAddress, type FetchRoute, fetchRoutes } from './routes.ts';
import { known } from '#ops/store/known.ts';
import { readSinglePoints } from './single-points.ts';
import { readSystems, tryPairs } from './nodes.ts';
import { recordsIn, keyIdsOf, recordIn } from '#plan/core/entries.ts';

/** What a caller has read on its own machine. */
export type LocalFacts = Pick<DoctorFacts, 'agent' | 'authorities'> & Pick<StoreFacts, 'isOwn'>;

export interface DoctorContext extends OpContext, Partial<Pick<AgentsContext, 'openAgents'>> {
  local?: LocalFacts;
  fetchRoute?: FetchRoute;
}

const noMachine: LocalFacts = {
  agent: {
    unknown: 'the files of nodes can be read only there',
    next: advise`run ${commandFor('diagnoseHere')} on the nodes too`,
  },
  isOwn: false,
};

/**
 * Runs the checks of the topics, or the usual ones. `local` and `fetchRoute` are no input, because only the process
 * itself has them; without them, the machine and the routes are reported as not checked.
 * `nodes` limits the topics `network` and `os`. Throws `invalid_argument` for an unknown topic, and `not_found` for an
 * unknown node; an error of the store becomes a finding.
 * @role viewer
 */
export async function diagnoseCluster(
  context: DoctorContext,
  { topics: requested = [], nodes }: { topics?: readonly Topic[]; nodes?: readonly string[] | undefined },
): Promise<Finding[]> {
  const unknown = requested.find((topic) => !topics.includes(topic));
  if (unknown !== undefined)
    throw new PhotonError('invalid_argument', `${JSON.stringify(unknown)} is not a topic`, {
      expected: `one of ${topics.join(', ')}`,
    });
  if (nodes && !requested.some((topic) => topic === 'network' || topic === 'os'))
    throw new PhotonError('invalid_argument', 'only the topics network and os take nodes');
  const named = nodes && [...new Set(nodes.map((node) => idOf('node', node)))];
  for (const node of named ?? []) await readValid(context, 'node', [node]);
  const { isOwn, ...machine } = context.local ?? noMachine;
  const store = await gatherStore(context, isKnown(machine.agent) ? machine.agent.value.nodeId : undefined);
  const ingress = requested.includes('ingress') && {
    ingress: await gatherIngress(context, store.nodes, context.fetchRoute),
    floatingAnswer: context.fetchRoute && (await askFloatingAddress(store, context.fetchRoute)),
  };
  const pairs = requested.includes('network') && { pairs: await askAgents(context, store.nodes, named, tryPairs) };
  const systems = requested.includes('os') && { systems: await askAgents(context, store.nodes, named, readSystems) };
  const asksMembers =
    requested.length === 0 || requested.some((topic) => topic === 'store' || topic === 'availability');
  const voters = asksMembers ? await inspectStore(context, (inspector) => inspector.voters()) : undefined;
  const asked = requested.length > 0 ? requested : defaultTopics(voters);
  const points = asked.includes('availability') &&
    !store.isNode && { singlePoints: await known(() => readSinglePoints(context, voters)) };
  const facts = { nowMs: context.clock.now(), ...machine, ...ingress, ...pairs, ...systems, ...points };
  return diagnose({ ...facts, store: { ...store, isOwn, voters } }, asked);
}

/** Runs `ask` for the named nodes, or for all. The result is unknown if this connection can't reach agents. */
async function askAgents<T>(
  { openAgents, ...context }: DoctorContext,
  all: StoreFacts['nodes'],
  named: readonly string[] | undefined,
  ask: (context: AgentsContext, nodes: readonly string[]) => Promise<T>,
): Promise<Known<T>> {
  if (!openAgents)
    return {
      unknown: 'this connection reads only records',
      next: advise`run ${commandFor('diagnoseCluster', { topics: ['network', 'os'] })}`,
    };
  return isKnown(all)
    ? known(() => ask({ ...context, openAgents }, named ?? all.value.map(({ node_id: id }) => id)))
    : all;
}

async function gatherIngress(
  context: OpContext,
  nodes: StoreFacts['nodes'],
  fetchRoute?: FetchRoute,
): Promise<Known<IngressFacts[]>> {
  if (!fetchRoute)
    return {
      unknown: 'this connection reads only records',
      next: advise`run ${commandFor('diagnoseCluster', { topics: ['ingress'] })}`,
    };
  return isKnown(nodes) ? known(() => fetchRoutes(context, nodes.value, fetchRoute)) : nodes;
}

/**
 * Reads each kind separately, because nodes and operators have different permissions. `nodeId`: the node of the
 * caller's machine.
 */
async function gatherStore(context: OpContext, nodeId: string | undefined): Promise<Omit<StoreFacts, 'isOwn'>> {
  const broken: string[] = [];
  const access = inspectStore(context, (store) => store.state());
  const operators = inspectStore(context, (store) => store.operators(context.operator));
  const masterKeys = known(() => recordOf(context, 'master-keys'));
  const all = <K extends Kind>(kind: K, ...ids: string[]): Promise<Known<RecordByKind[K][]>> =>
    known(async () => {
      const found = await listKind(context, kind, ids);
      for (const entry of found) if (!entry.ok) broken.push(entry.invalid.key);
      return recordsIn(found);
    });
  const backupTargets = all('backup-target');
  const [meta, format, authorities, revoked, allNodes, controllers, alive, issued, nodeCertificates, everywhere] =
    await Promise.all([
      known(() => recordOf(context, 'cluster')),
      known(async () => formatOf(await readOne(context, 'cluster', []))),
      known(() => recordOf(context, 'ca')),
      all('revoked-certificate'),
      all('node'),
      all('controller'),
      known(async () => new Set((await listKind(context, 'liveness')).flatMap((found) => keyIdsOf(found)))),
      all('issued-certificate'),
      all('node-certificate'),
      all('assignment'),
    ]);
  // A node may read only its own assignments.
  const assignments = isKnown(everywhere) || nodeId === undefined ? everywhere : await all('assignment', nodeId);
  const assigned = isKnown(assignments)
    ? { value: new Set(assignments.value.map(({ node_id: node, service }) => `${node}/${service}`)) }
    : assignments;
  // Likewise only its own record.
  const own =
    isKnown(allNodes) || nodeId === undefined ? undefined : await known(() => recordOf(context, 'node', nodeId));
  const isNode = own !== undefined && isKnown(own);
  const nodes = isNode ? { value: own.value ? [own.value] : [] } : allNodes;
  const records = {
    isNode,
    meta,
    authorities,
    revoked,
    nodes,
    controllers,
    alive,
    issued,
    nodeCertificates,
    assigned,
    broken,
  };
  return {
    ...records,
    format: isKnown(format) ? format.value : undefined,
    access: await access,
    operators: await operators,
    masterKeys: await masterKeys,
    backupTargets: await backupTargets,
  };
}

/** Reads a record, or returns undefined if it is absent. Throws if it is invalid. */
async function recordOf<K extends Kind>(
  context: OpContext,
  kind: K,
  ...ids: string[]
): Promise<RecordByKind[K] | undefined> {
  const found = await readOne(context, kind, ids);
  if (found && !found.ok)
    throw new PhotonError('invalid_record', 'the record is invalid', {
      where: found.invalid.key,
      next: adviceOn('invalid_record', { edit: editCommand(kind, ...ids) }),
    });
  return recordIn(found);
}
