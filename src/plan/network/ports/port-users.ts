// Finds the users by which the firewall knows the processes of services. Pure.
import { appAbilitiesOf, driverOf, driversThat } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { knownUnits } from '#plan/core/node/engines.ts';
import { processUserOf } from '#plan/grants/process-users.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { Unit } from '#plan/core/unit.ts';

/** Returns the units of an instance that have started once; none while its engine does not respond. */
export function startedUnitsOf(snapshot: NodeSnapshot, assignment: Assignment): Unit[] {
  const { instance_id: id, service } = assignment;
  return knownUnits(snapshot, driverOf(assignment)).filter(
    ({ labels, state }) => labels.instance === id && labels.service === service && state !== 'created',
  );
}

/**
 * Returns the uid of an app that runs as a process. Without `run.user`, a process that has started keeps its uid until
 * it is replaced. The default is the agent's own uid. Returns undefined for other apps, and for a user that this
 * machine lacks.
 */
export function uidOf(snapshot: NodeSnapshot, assignment: Assignment): number | undefined {
  if (!appAbilitiesOf(assignment)?.usesMachineUsers) return undefined;

  const { firewall, processUsers } = snapshot;
  const [startedUnit] = assignment.run?.user === undefined ? startedUnitsOf(snapshot, assignment) : [];
  if (startedUnit) return startedUnit.uid ?? firewall?.agentUid;

  const user = processUserOf(processUsers, assignment);
  return user === undefined ? firewall?.agentUid : firewall?.users.get(user);
}

/**
 * Returns the service of each uid that only the processes of that one service use, so that the firewall can identify it
 * by the uid. The uids of root, the agent and the sidecars are left out.
 */
export function ownUsersOf(snapshot: NodeSnapshot): Map<number, string> {
  const servicesByUid = new Map<number, Set<string>>();
  for (const assignment of [...snapshot.assignments, ...snapshot.leaving]) {
    const uid = uidOf(snapshot, assignment);
    if (uid !== undefined) servicesByUid.set(uid, (servicesByUid.get(uid) ?? new Set()).add(assignment.service));
  }
  const { agentUid, sidecarUid } = snapshot.firewall ?? {};
  const exclusive = [...servicesByUid].filter(
    ([uid, names]) => names.size === 1 && ![0, agentUid, sidecarUid].includes(uid),
  );
  return new Map(exclusive.flatMap(([uid, names]) => [...names].map((service) => [uid, service])));
}

/**
 * Returns the uids of WebAssembly modules, even of those that still run without an assignment. Only users that the agent
 * has chosen count: other programs of the machine may share any other.
 */
export function moduleUsersOf(snapshot: NodeSnapshot): number[] {
  const { assignments, firewall, leaving } = snapshot;
  const assigned = [...assignments, ...leaving]
    .filter((assignment) => appAbilitiesOf(assignment)?.isModule)
    .map((assignment) => uidOf(snapshot, assignment));
  const running = driversThat(({ isModule = false }) => isModule)
    .flatMap((driver) => knownUnits(snapshot, driver))
    .flatMap(({ state, uid }) => (state === 'running' ? [uid] : []));

  const isChosen = (uid: number | undefined): uid is number =>
    uid !== undefined && firewall !== undefined && uid >= firewall.processUids.from && uid <= firewall.processUids.to;
  return [...new Set([...assigned, ...running])].filter(isChosen).sort((a, b) => a - b);
}
