// Names the table of an agent in nftables, and the cgroups that its rules know. Pure.
import { sha256Hex } from '#model/core/digest.ts';
import { shortened } from '#model/apps/unit-names.ts';

/** Start of the tables of all agents. */
export const tablePrefix = 'photoncloud_';

/** Returns the name of an agent's table. Ids have no `_`, so several agents on one machine never share one. */
export function tableOf(clusterId: string, nodeId: string): string {
  return shortened(`${tablePrefix}${clusterId}_${nodeId}`, 120);
}

/** Returns the start of the names of the cgroups that belong to a table. */
export function cgroupPrefixOf(table: string): string {
  return `photoncloud_${sha256Hex(table).slice(0, 12)}_`;
}

/**
 * Returns the name of a service's cgroup, directly below the root. It is valid as a slice of systemd, in whose names
 * `-` would add a level.
 */
export function cgroupNameOf(table: string, service: string): string {
  return `${cgroupPrefixOf(table)}${sha256Hex(service).slice(0, 32)}.slice`;
}
