// Decides which containers reach a cloud's metadata service, and what stays open there for all others. Pure.
// Guarantees: a bridge reaches it only while all instances of its service ask for that: a container can take its
// neighbour's address.
import { metadataAddresses } from '#model/core/address.ts';
import { knownUnits, networkDriverOf } from '#plan/core/node/engines.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignmentsOf } from '#plan/network/addresses/service-addresses.ts';

/** Clouds use many link-local addresses, also for the machine's disks; with IPv6, neighbours need them. */
export const closedAddresses = {
  ipv4: ['169.254.0.0/16', ...metadataAddresses.ipv4],
  ipv6: ['fe80::a9fe:a9fe', ...metadataAddresses.ipv6],
};
/** Clouds serve DNS and NTP at the same addresses. */
export const openPorts = [53, 123];

/**
 * Checks whether a service's bridge may reach a cloud's metadata service, which gives the machine's credentials to
 * every caller. It may only if all instances of the service on this node set `run.cloud_metadata`.
 */
export function reachesMetadata(snapshot: NodeSnapshot, service: string): boolean {
  const assignments = assignmentsOf(snapshot, service);
  if (assignments.length === 0 || !assignments.every(({ run }) => run?.cloud_metadata)) return false;
  // A running container whose assignment is invalid or lost is not known to have asked for access.
  return knownUnits(snapshot, networkDriverOf(snapshot)).every(
    ({ labels, state }) =>
      labels.service !== service ||
      state !== 'running' ||
      assignments.some(({ instance_id: id }) => id === labels.instance),
  );
}
