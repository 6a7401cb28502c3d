// cluster reconnect: points the first machine's programs, then all nodes, at its address.
// Guarantees: stops no app. One failed node does not stop the others, and the command can be repeated.
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { confirmRestore, readRestore, setNodeAddress } from '#ops/install/restore.ts';
import { clientUrl } from '#plan/install/control-plane.ts';
import { type NodeState, readNodeState, restoreRisks } from '#plan/install/recovery/restore.ts';
import { type RestoreStep, restoreSteps } from '#plan/install/recovery/steps.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { changeSettings } from '#install/machine/settings.ts';
import { openNodeShell } from '#install/ssh/destinations.ts';
import { checkDestination, openShell, quote, type RootShell } from '#install/ssh/shell.ts';
import { visible } from '#platform/terminal.ts';
import { readRecords } from '#ops/store/read.ts';
import { closingAfter, type InstallContext } from '#install/context.ts';

interface ReconnectOptions {
  ip?: string;
  sshUser?: string;
  env: NodeJS.ProcessEnv;
}

/** A machine to reconnect. `nodeId`: absent if the store does not know it. */
interface Target {
  name: string;
  nodeId?: string;
  open: () => Promise<RootShell>;
}

export interface Reconnected {
  result: { nodes: string[]; failed: string[]; frozen: boolean; risks: string[]; steps: RestoreStep[] };
  /** Of the first machine. */
  ip: string;
  isRestore: boolean;
  /** The command for a node that SSH does not reach. */
  stepOnNode: string;
}

/**
 * Points the first machine and then all nodes at the first machine's address. Confirms a restore if that stops no
 * instance.
 */
export async function reconnect(
  before: InstallContext,
  hosts: readonly string[],
  options: ReconnectOptions,
): Promise<Reconnected> {
  for (const host of hosts) checkDestination(host);
  const { clusterId, configFile, connection, terminal } = before;
  const ip = options.ip ?? new URL(before.endpoints[0] ?? '').hostname;
  const destination = (await isOwnAddress(ip)) ? undefined : [options.sshUser, ip].filter(Boolean).join('@');
  terminal.err(`connecting the first machine's programs at ${ip}\n`);
  const first = await runStep(await openShell(before, destination), clusterId, `${ip} --first`);
  const endpoints = [clientUrl(ip)];
  return closingAfter(before.over({ ...connection, endpoints }), async (context) => {
    // This also shows that the user's certificate works there.
    await setNodeAddress(context, { node: first.node_id, ip });
    await changeSettings(configFile, clusterId, { cluster: { endpoints } });
    return reconnectNodes(context, hosts, { ...options, ip, first });
  });
}

const stepOf = (clusterId: string, args: string): string =>
  `photoncloud-ctl --cluster ${quote(clusterId)} machine reconnect ${args}`;

/** Runs `machine reconnect` on a machine, returns the state that it reports, and closes the shell. */
async function runStep(shell: RootShell, clusterId: string, args: string): Promise<NodeState> {
  try {
    const state = readNodeState(await shell.run(stepOf(clusterId, args)));
    if (state) return state;
    throw new PhotonError('process_failed', 'its response is invalid', { where: shell.name });
  } finally {
    await shell.close();
  }
}

/**
 * Points the other nodes and the named `hosts` at the first machine's store over SSH. Confirms a pending restore if no
 * machine has failed and nothing is at risk. Returns which have failed, and what is left to do.
 */
async function reconnectNodes(
  context: InstallContext,
  hosts: readonly string[],
  { env, first, ip, sshUser }: ReconnectOptions & { ip: string; first: NodeState },
): Promise<Reconnected> {
  const { restore, ...restored } = await readRestore(context);
  const others = restored.nodes.filter(({ node_id: id }) => id !== first.node_id);
  const peers = new Map((await readRecords(context, 'peer')).map((peer) => [peer.address, peer]));
  const args = peers.has(ip) ? `${ip} --peer ${quote(JSON.stringify(peers.get(ip)))}` : ip;
  const targets: Target[] = [
    ...others.map((node) => {
      const at = (host: string) => openNodeShell({ ...context, env }, { ...node, ip: host }, sshUser);
      const publicEndpoint = peers.get(node.ip)?.endpoint;
      // A WireGuard mesh leads there only once the node knows this machine's key.
      const open = () => (publicEndpoint === undefined ? at(node.ip) : at(publicEndpoint).catch(() => at(node.ip)));
      return { name: `node/${node.node_id}`, nodeId: node.node_id, open };
    }),
    ...hosts.map((host) => ({ name: host, open: () => openShell(context, host) })),
  ];
  const states = [first];
  const failed = [] as string[];
  for (const [at, { name, nodeId, open }] of targets.entries()) {
    const say = (text: string): void =>
      context.terminal.err(`[${at + 1}/${targets.length}] ${name}: ${visible(text)}\n`);
    try {
      const state = await runStep(await open(), context.clusterId, args);
      // A machine must not respond for another node.
      if (nodeId === undefined && restored.nodes.some(({ node_id: id }) => id === state.node_id))
        throw new PhotonError('conflict', `it claims to be node/${state.node_id}, which the cluster knows`, {
          next: 'Omit this host',
        });
      states.push({ ...state, node_id: nodeId ?? state.node_id });
      say(`uses ${ip}`);
    } catch (thrown) {
      if (context.signal.aborted) throw thrown;
      const isLost = nodeId !== undefined && nodeId === restore?.node_id;
      if (!isLost) failed.push(name);
      say(
        isLost
          ? `not reached. If it is lost: ${commandLine('deleteNode', { node: nodeId, force: true })}`
          : asPhotonError(thrown).explain(),
      );
    }
  }
  const risks = restore ? restoreRisks(restored, restore, states) : [];
  const isFrozen = restore !== undefined && risks.length + failed.length > 0;
  if (restore && !isFrozen) await confirmRestore(context);
  const steps = restore ? restoreSteps((await readSnapshot(context)).snapshot.tables, states) : [];
  const result = { nodes: states.map(({ node_id: id }) => id), failed, frozen: isFrozen, risks, steps };
  return { result, ip, isRestore: restore !== undefined, stepOnNode: stepOf(context.clusterId, args) };
}
