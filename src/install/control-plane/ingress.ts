// Makes members of the control plane ingress nodes.
// Guarantees: a node gets the role last, so a repeated command continues.
import { ingressRole } from '#model/ingress/routes.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { servesRoutes } from '#plan/explain/doctor/single-points.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { packagesScript } from '#plan/install/node-add.ts';
import type { InstallContext } from '#install/context.ts';
import { insist } from '#install/machine/admin.ts';
import type { RootShell } from '#install/ssh/shell.ts';
import type { Machines } from './machines.ts';

/** A node that lacks the role. `missing`: Debian's names of the packages that it needs for that. */
export interface NewIngress {
  ip: string;
  nodeId: string;
  shell: RootShell;
  missing: string[];
  troubles: Trouble[];
}

/**
 * Checks whether each of these machines can become an ingress node, and returns its problems and missing packages.
 * Skips a machine that is no node, or has the role already. Changes nothing.
 */
export async function checkIngress(
  machines: Machines,
  ips: readonly string[],
  members: readonly string[],
): Promise<NewIngress[]> {
  const check = async (ip: string): Promise<NewIngress[]> => {
    const node = await machines.nodeAt(ip);
    if (!node || node.roles?.includes(ingressRole)) return [];
    return [
      {
        ...(await machines.step(ip, members, 'checkIngress', {})),
        ip,
        nodeId: node.node_id,
        shell: await machines.shell(ip),
      },
    ];
  };
  return (await Promise.all([...new Set(ips)].map(check))).flat();
}

/** Makes a machine an ingress node: installs what it lacks, prepares it, and adds the role. */
export async function addIngress(
  context: InstallContext,
  machines: Machines,
  { ip, missing, nodeId, shell }: NewIngress,
  members: readonly string[],
): Promise<void> {
  if (missing.length > 0) {
    machines.say(ip, `installing ${missing.join(', ')}`);
    await shell.run(packagesScript({ isProxmox: false, missing }));
  }
  for (const change of await machines.step(ip, members, 'prepareIngress', {})) machines.say(ip, change);
  machines.say(ip, `adding the role ${ingressRole}: it opens the ports 80 and 443, and those of TCP and UDP routes`);
  await changeRecord(context, 'node', [nodeId], (node) => ({
    ...node,
    roles: [...new Set([...(node.roles ?? []), ingressRole])],
  }));
}

/** Waits until the node at this address serves routes. */
export async function untilServing(context: InstallContext, machines: Machines, ip: string): Promise<void> {
  const nodeId = (await machines.nodeAt(ip))?.node_id;
  if (nodeId === undefined) return;
  await insist(context.signal, `node/${nodeId} to serve routes`, async () => {
    const { tables } = (await readSnapshot(context)).snapshot;
    const node = tables.nodes.get(nodeId)?.record;
    return (node && servesRoutes(tables, node)) || undefined;
  });
}
