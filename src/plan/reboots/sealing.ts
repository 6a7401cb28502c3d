// Decides whether a restart of a machine would leave the cluster sealed. Pure.
// Guarantees: a restart is safe only if a controller on another machine is known to have each sealed key.
import type { Controller, Node } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { hostsOfController } from '#model/nodes/controller-hosts.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isSealed, neededKeys } from '#plan/secrets/master-keys.ts';

/** Checks whether a sealed master key would be lost if this machine rebooted, or restarted its controller. */
export function restartSeals({ clusterId, controllers, invalid, masterKeys }: ClusterTables, node: Node): boolean {
  if (!masterKeys) return invalid.has(keyOf(clusterId, 'master-keys'));

  const keysElsewhere = [...controllers.values()].flatMap(({ record }) =>
    isOnMachine(record, node) ? [] : record.master_key_ids,
  );
  return neededKeys(masterKeys.record).some((id) => isSealed(masterKeys.record, id) && !keysElsewhere.includes(id));
}

/** Compares the host names too: behind NAT, a controller has other addresses than its node. */
function isOnMachine(controller: Controller, { hostname, ip }: Node): boolean {
  return hostsOfController(controller).includes(ip) || controller.name?.startsWith(`${hostname}:`) === true;
}
