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
import { verifyAudit } from '#ops/access/audit.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { listKind, readOne } from '#ops/store/read.ts';
import { inspectStore } from '#ops/store/inspect.ts';
import { askFloatingAddress, type FetchRoute, fetchRoutes } from './routes.ts';
import { known } from '#ops/store/known.ts';
import { readDataLosses, readSinglePoints } from './single-points.ts';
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
  { topics: requestedTopics = [], nodes }: { topics?: readonly Topic[]; nodes?: readonly string[] | undefined },
): Promise<Finding[]> {
  const unknown = requestedTopics.find((topic) => !topics.includes(topic));
  if (unknown !== undefined)
    throw new PhotonError('invalid_argument', `${JSON.stringify(unknown)} is not a topic`, {
      expected: `one of ${topics.join(', ')}`,
    });
  if (nodes && !requestedTopics.some((topic) => topic === 'network' || topic === 'os'))
    throw new PhotonError('invalid_argument', 'only the topics network and os take nodes');
  const namedNodes = nodes && [...new Set(nodes.map((node) => idOf('node', node)))];
  for (const node of namedNodes ?? []) await readValid(context, 'node', [node]);
  const { isOwn, ...machine } = context.local ?? noMachine;
  const checksStore = requestedTopics.length === 0 || requestedTopics.includes('store');
  const [storeFacts, audit] = await Promise.all([
    gatherStore(context, isKnown(machine.agent) ? machine.agent.value.nodeId : undefined),
    checksStore ? known(() => verifyAudit(context)) : undefined,
  ]);
  const ingressFacts = requestedTopics.includes('ingress') && {
    ingress: await gatherIngress(context, storeFacts.nodes, context.fetchRoute),
    floatingAnswer: context.fetchRoute && (await askFloatingAddress(storeFacts, context.fetchRoute)),
  };
  const networkFacts = requestedTopics.includes('network') && {
    pairs: await askAgents(context, storeFacts.nodes, namedNodes, tryPairs),
  };
  const osFacts = requestedTopics.includes('os') && {
    systems: await askAgents(context, storeFacts.nodes, namedNodes, readSystems),
  };
  const asksMembers =
    requestedTopics.length === 0 || requestedTopics.some((topic) => topic === 'store' || topic === 'availability');
  const voters = asksMembers ? await inspectStore(context, (inspector) => inspector.voters()) : undefined;
  const topicsToCheck = requestedTopics.length > 0 ? requestedTopics : defaultTopics(voters);
  const singlePointFacts = topicsToCheck.includes('availability') &&
    !storeFacts.isNode && {
      singlePoints: await known(() => readSinglePoints(context, voters)),
      dataLosses: await known(() => readDataLosses(context)),
    };
  const facts = {
    nowMs: context.clock.now(),
    audit,
    ...machine,
    ...ingressFacts,
    ...networkFacts,
    ...osFacts,
    ...singlePointFacts,
  };
  return diagnose({ ...facts, store: { ...storeFacts, isOwn, voters } }, topicsToCheck);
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
 * Reads the records and the store's state for the diagnosis. Each kind is read separately, and is marked as unknown if
 * that fails, because nodes and operators have different permissions. `nodeId`: the node of the caller's machine.
 */
async function gatherStore(context: OpContext, nodeId: string | undefined): Promise<Omit<StoreFacts, 'isOwn'>> {
  const invalidKeys: string[] = [];
  const access = inspectStore(context, (store) => store.state());
  const operators = inspectStore(context, (store) => store.operators(context.operator));
  const masterKeys = known(() => recordOf(context, 'master-keys'));
  const readAll = <K extends Kind>(kind: K, ...ids: string[]): Promise<Known<RecordByKind[K][]>> =>
    known(async () => {
      const found = await listKind(context, kind, ids);
      for (const entry of found) if (!entry.ok) invalidKeys.push(entry.invalid.key);
      return recordsIn(found);
    });
  const backupTargets = readAll('backup-target');
  const [meta, format, authorities, revoked, allNodes, controllers, alive, issued, nodeCertificates, allAssignments] =
    await Promise.all([
      known(() => recordOf(context, 'cluster')),
      known(async () => formatOf(await readOne(context, 'cluster', []))),
      known(() => recordOf(context, 'ca')),
      readAll('revoked-certificate'),
      readAll('node'),
      readAll('controller'),
      known(async () => new Set((await listKind(context, 'liveness')).flatMap((found) => keyIdsOf(found)))),
      readAll('issued-certificate'),
      readAll('node-certificate'),
      readAll('assignment'),
    ]);
  // A node may read only its own assignments.
  const assignments =
    isKnown(allAssignments) || nodeId === undefined ? allAssignments : await readAll('assignment', nodeId);
  const assigned = isKnown(assignments)
    ? { value: new Set(assignments.value.map(({ node_id: node, service }) => `${node}/${service}`)) }
    : assignments;
  // Likewise only its own record.
  const ownNode =
    isKnown(allNodes) || nodeId === undefined ? undefined : await known(() => recordOf(context, 'node', nodeId));
  const isNode = ownNode !== undefined && isKnown(ownNode);
  const nodes = isNode ? { value: ownNode.value ? [ownNode.value] : [] } : allNodes;
  const isOwnAgentAlive =
    nodeId === undefined ? undefined : await known(async () => Boolean(await readOne(context, 'liveness', [nodeId])));
  const records = {
    isNode,
    isOwnAgentAlive,
    meta,
    authorities,
    revoked,
    nodes,
    controllers,
    alive,
    issued,
    nodeCertificates,
    assigned,
    broken: invalidKeys,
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
