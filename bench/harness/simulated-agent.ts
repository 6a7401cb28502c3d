// The real agent on a simulated machine, with its own connection to a real etcd.
import { Agent } from '#agent/loops/agent.ts';
import { SimulatedHost } from '#agent/testing/simulated/host.ts';
import type { SimulatedAuthority } from '#agent/testing/simulated/signer.ts';
import { configOf } from '#agent/testing/testbed.ts';
import type { MemoryFiles, Signer } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { clusterId } from './controller-api.ts';

/** The machine has it. */
export const image = 'example/app:1';

export interface Running {
  host: SimulatedHost;
  stop(): Promise<void>;
}

/** Starts the agent of `node-{at}`. `real` replaces simulated parts. */
export async function startAgent(
  at: number,
  endpoints: string[],
  authority: SimulatedAuthority,
  { memory, signer }: { memory?: MemoryFiles; signer?: Partial<Signer> } = {},
): Promise<Running> {
  const config = configOf(`node-${at}`, { cluster: { cluster_id: clusterId, endpoints } });
  config.mesh.user = 'root';
  config.caddy.mode = 'off';
  const host = new SimulatedHost({ clock: systemClock, random: systemRandom });
  host.docker.images.add(image);
  const { caddy: _caddy, ...ports } = host.ports({ clusterId, nodeId: config.node.node_id, dataDir: config.data_dir });
  const store = openEtcd({ endpoints });
  const agent = new Agent(
    {
      ...ports,
      store,
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
      facts: {
        machineId: systemRandom.hex(16),
        bootId: host.bootId,
        hostname: config.node.node_id,
        platform: () => Promise.resolve({}),
        cpuMillicores: 8000,
        memoryBytes: 2 ** 34,
      },
      uid: 0,
      version: 'bench',
      policy: { rules: () => config.policy, admitImage: () => Promise.resolve() },
      signer: { ...authority.signer(host, ports.life, config.node.node_id), ...signer },
      ...(memory && { memory }),
      environment: {},
    },
    config,
  );
  await agent.start();
  return {
    host,
    stop: async () => {
      await agent.stop(1_000);
      await store.close();
    },
  };
}
