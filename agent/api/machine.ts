// Reports the system of this machine, and tries its paths to other nodes.
// Guarantees: a user names only nodes; their addresses come from a controller. All requests together try a few paths
// at a time.
import type { ServerResponse } from 'node:http';
import { readOs } from '#agent/nodes/os.ts';
import { tryPath } from '#agent/nodes/network-paths.ts';
import type { NodeAddress } from '#api/protocol.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { answerLines } from './usage.ts';
import PQueue from 'p-queue';

export interface MachineSource {
  addressesOf: (peers: readonly string[]) => Promise<NodeAddress[]>;
  policy: () => NodePolicy;
}

const tries = new PQueue({ concurrency: 16 });

export async function answerSystem(source: MachineSource, response: ServerResponse): Promise<void> {
  return answerLines(source, response, async () => [await readOs()]);
}

/** Tests the network path from this node to each of the nodes `peers`, and responds with one line for each. */
export function answerPaths(source: MachineSource, peers: string[], response: ServerResponse): Promise<void> {
  return answerLines(source, response, async () => {
    const addresses = await source.addressesOf(peers);
    // Proves to the client that the agent answers: lost packets take seconds.
    response.flushHeaders();
    return (
      await tries.addAll(addresses.map((address) => async () => (response.closed ? [] : [await tryPath(address)])))
    ).flat();
  });
}
