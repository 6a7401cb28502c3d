// Finds the users by which the firewall knows the processes of services. Pure.
import { appAbilitiesOf, driverOf } from '#model/core/drivers.ts';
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
 * Returns the uid of an app's process, which it keeps until it is replaced. Undefined for other apps, and for a user
 * that this machine lacks.
 */
export function uidOf(snapshot: NodeSnapshot, assignment: Assignment): number | undefined {
  if (!appAbilitiesOf(assignment)?.usesMachineUsers) return undefined;
  const [unit] = assignment.run?.user === undefined ? startedUnitsOf(snapshot, assignment) : [];
  const user = unit ? undefined : processUserOf(snapshot.processUsers, assignment);
  return user === undefined ? (unit?.uid ?? snapshot.firewall?.agentUid) : snapshot.firewall?.users.get(user);
}

/**
 * Returns the services of processes by uid, except those that share it with another service, the agent or the sidecars.
 */
export function ownUsersOf(snapshot: NodeSnapshot): Map<number, string> {
  const services = new Map<number, Set<string>>();
  for (const assignment of [...snapshot.assignments, ...snapshot.leaving]) {
    const uid = uidOf(snapshot, assignment);
    if (uid !== undefined) services.set(uid, (services.get(uid) ?? new Set()).add(assignment.service));
  }
  const { agentUid, sidecarUid } = snapshot.firewall ?? {};
  const alone = [...services].filter(([uid, names]) => names.size === 1 && ![0, agentUid, sidecarUid].includes(uid));
  return new Map(alone.flatMap(([uid, names]) => [...names].map((service) => [uid, service])));
}
