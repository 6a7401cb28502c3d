// Chooses the user of each service's processes. Pure.
// Guarantees: a service keeps its user. No other service of the node gets it, even after the service is deleted: files
// of its user may still exist.
import { sha256Hex } from '#model/core/digest.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import type { UidRange } from '#plan/core/node/firewall-rules.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';

/**
 * Adds a uid for each service that has none; a service stays without one if the range is used up. The search starts at
 * a number that depends on node and service: without its state files, an agent finds nearly all uids again, and several
 * agents on one machine rarely choose the same.
 */
export function uidsAfter(
  before: ReadonlyMap<string, number>,
  services: Iterable<string>,
  node: string,
  { from, to }: UidRange,
) {
  const uids = new Map(before);
  const used = new Set(before.values());
  const count = to - from + 1;
  for (const service of services) {
    if (uids.has(service)) continue;
    const start = Number.parseInt(sha256Hex(`${node}/${service}`).slice(0, 8), 16);
    for (let step = 0; step < count; step++) {
      const uid = from + ((start + step) % count);
      if (used.has(uid)) continue;
      uids.set(service, uid);
      used.add(uid);
      break;
    }
  }
  return uids;
}

/**
 * Checks whether the agent chooses the user of a process: its record names neither a user nor an existing unit, which
 * has its own.
 */
export function needsUser(assignment: Assignment): boolean {
  const { unit, user } = assignment.run ?? {};
  return appAbilitiesOf(assignment)?.usesMachineUsers === true && user === undefined && unit === undefined;
}

/** Returns the services for whose processes the agent must choose a user. */
export function servicesWithoutUser(assignments: readonly Assignment[]): string[] {
  const services = assignments.filter(needsUser).map(({ service }) => service);
  return [...new Set(services)].sort();
}

/** Returns the user of a new process; undefined if it is the agent's, or if the assignment is no process. */
export function processUserOf(processUsers: NodeSnapshot['processUsers'], assignment: Assignment): string | undefined {
  if (needsUser(assignment)) return processUsers?.get(assignment.service);
  return appAbilitiesOf(assignment)?.usesMachineUsers ? assignment.run?.user : undefined;
}
