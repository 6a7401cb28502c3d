// Moves the programs of a single server to its new address, as `cluster reconnect --ip` does.
// Guarantees: the controller's settings change last, so the next run repeats an interrupted one.
import { installPaths } from '#model/install/installation.ts';
import { defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';
import { setNodeAddress } from '#ops/install/restore.ts';
import { clientUrl } from '#plan/install/control-plane.ts';
import { addressToFollow, type KnownNodes } from '#plan/install/store-address.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { systemctl } from '#platform/system/systemd.ts';
import { closingAfter, type InstallHost } from '#install/context.ts';
import { withStore } from '#install/control-plane/member-files.ts';
import { adminEnvironment } from '#install/machine/admin.ts';
import { findLostAddress } from '#install/machine/store-address.ts';
import { moveStore, pointSettings, readDesiredState } from '#install/recovery/reconnect-machine.ts';

/** Follows a new address of this machine, if it has one and may follow it. If so, returns true: the agent restarts. */
export async function followAddress(host: InstallHost): Promise<boolean> {
  const lost = await findLostAddress();
  if (!lost) return false;
  const { clusterId, nodes } = await readKnownNodes();
  const ip = addressToFollow(lost, nodes);
  if (ip === undefined) return false;

  await moveStore(clusterId, ip);
  await systemctl('restart', 'photoncloud-chainfire');

  // With a certificate from the CA directory: root's own may have expired while the machine was off.
  const flags = { config: installPaths.config, endpoints: clientUrl(ip), timeout: '1m' };
  const opened = await host.open(flags, { env: adminEnvironment, terminal: host.terminal });
  await closingAfter(opened, (context) =>
    withStore(context, ({ admin }) => setNodeAddress(admin, { node: nodes.ownId, ip })),
  );

  await pointSettings(clusterId, ip, true);
  host.terminal.out(`this machine no longer has the address ${lost.address}: moved the cluster to ${ip}\n`);
  // The agent ends this command when it stops.
  await systemctl('restart', '--no-block', 'photoncloud-controller', 'photoncloud-agent');
  return true;
}

async function readKnownNodes(): Promise<{ clusterId: string; nodes: KnownNodes }> {
  const { cluster, data_dir: dataDir, node } = await readTable(defaultConfigFile);
  const { follow_address: mayFollow = false, node_id: ownId } = node as { node_id: string; follow_address?: boolean };
  // Each node has a range of addresses for its containers.
  const { ranges = [] } = (await readDesiredState(pathsOf(String(dataDir)))) ?? {};
  const ids = ranges.map(({ node_id: id }) => id);
  return { clusterId: (cluster as ClusterSection).cluster_id, nodes: { ownId, ids, mayFollow } };
}
