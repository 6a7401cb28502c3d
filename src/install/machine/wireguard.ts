// The place of this machine in the WireGuard mesh of its cluster.
import { installPaths, wireguardUnit } from '#model/install/installation.ts';
import { type AgentPaths, defaultDataDir, pathsOf } from '#model/nodes/node-files.ts';
import type { MeshPlace } from '#plan/install/wireguard.ts';
import { firstWireguardState, type WireguardState } from '#plan/network/wireguard/peers.ts';
import { diskFiles } from '#platform/system/files.ts';
import { startUnit } from '#platform/system/release.ts';
import {
  createWireguardKey,
  publicKeyOf,
  readOwnKey,
  readWireguardState,
  writeOwnKey,
  writeWireguardState,
} from '#platform/system/wireguard.ts';
import type { Peer } from '#model/core/generated.ts';
import { byAddress } from '#plan/network/wireguard/addresses.ts';
import { systemctl } from '#platform/system/systemd.ts';
import { runProgram } from '#platform/system/exec.ts';
import { agentPaths } from './readiness.ts';

async function ownPaths(): Promise<AgentPaths> {
  return (await agentPaths()) ?? pathsOf(defaultDataDir);
}

/** Reads the mesh in which this machine has its address; undefined if it is in none. Throws `invalid_config`. */
export async function readOwnMesh(): Promise<WireguardState | undefined> {
  const state = await readWireguardState(diskFiles, await ownPaths());
  return state?.isForContainers ? undefined : state;
}

/** Returns this machine's place in its mesh; undefined if it is in none. Throws `invalid_config`. */
export async function readOwnPlace(): Promise<MeshPlace | undefined> {
  const state = await readOwnMesh();
  const endpoint = state?.peers.find(({ address }) => address === state.address)?.endpoint;
  return state && { range: state.range, address: state.address, endpoint: endpoint ?? state.address };
}

/** Brings the interface up. The first machine needs it before it can join, as the store listens there. */
export async function startWireguard({ address, endpoint, range }: MeshPlace): Promise<void> {
  const paths = await ownPaths();
  const own = await readOwnPlace();
  if (own?.range !== range || own.address !== address || own.endpoint !== endpoint) {
    const key = (await readOwnKey(diskFiles, paths)) ?? createWireguardKey();
    await writeOwnKey(diskFiles, paths, key);
    const peer = { address, type: 'node', name: 'first', public_key: publicKeyOf(key), endpoint } as const;
    await writeWireguardState(diskFiles, paths, firstWireguardState(range, address, [peer], [address]));
  }
  await startUnit(wireguardUnit, 'restart');
}

export async function knowsPeer({ public_key: key }: Peer): Promise<boolean> {
  return (await readOwnMesh())?.peers.some((peer) => peer.public_key === key) === true;
}

/**
 * Makes the first machine this node's WireGuard peer and only relay, so that it reaches a restored store: it cannot
 * learn the new key from a store. Stops the agent meanwhile, which would overwrite the change.
 */
export async function dialFirst(first: Peer): Promise<void> {
  const paths = await ownPaths();
  await systemctl('stop', 'photoncloud-agent');
  try {
    const state = await readWireguardState(diskFiles, paths);
    if (!state || state.address === first.address) return;
    const peers = [first, ...state.peers.filter(({ address }) => address !== first.address)].sort(byAddress);
    await writeWireguardState(diskFiles, paths, { ...state, peers, relays: [first.address] });
    await runProgram(`${installPaths.current}/photoncloud-agent`, ['wireguard']);
  } finally {
    await systemctl('start', 'photoncloud-agent');
  }
}
