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
 * every caller.
 */
export function reachesMetadata(snapshot: NodeSnapshot, service: string): boolean {
  const own = assignmentsOf(snapshot, service);
  if (own.length === 0 || !own.every(({ run }) => run?.cloud_metadata)) return false;
  // The record of a running container may be invalid or lost.
  return knownUnits(snapshot, networkDriverOf(snapshot)).every(
    ({ labels, state }) =>
      labels.service !== service || state !== 'running' || own.some(({ instance_id: id }) => id === labels.instance),
  );
}
