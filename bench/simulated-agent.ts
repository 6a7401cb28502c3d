// The real agent on a simulated machine, with its own connection to a real etcd.
import { createAgent } from '#agent/agent.ts';
import type { AgentConfig } from '#agent/config.ts';
import { SimulatedHost } from '#agent/testing/simulated/host.ts';
import type { SimulatedAuthority } from '#agent/testing/simulated/signer.ts';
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

function configOf(nodeId: string, endpoints: string[]): AgentConfig {
  return {
    data_dir: `/data/${nodeId}`,
    cluster: { cluster_id: clusterId, endpoints },
    node: { node_id: nodeId },
    docker: { enabled: true, network_pool: '10.210.0.0/16', network_prefix: 26, debug_image: 'busybox' },
    process: { enabled: true, uid_range: { from: 66_000, to: 79_999 } },
    policy: {},
    agent_api: { enabled: false, listen: '127.0.0.1:0' },
    logs: { keep_h: 0, keep_mb: 0 },
    images: { remove: true, keep_h: 168, keep_at_least_h: 1, disk_percent: 80 },
    mesh: {
      enabled: true,
      command: ['mesh'],
      user: 'root',
      isolation: 'node',
      default_mode: 'auto',
      health_listen: '127.0.0.1:0',
      access_log: 'errors',
      workers: 1,
      packet_filter: true,
      hosts_file: false,
    },
    caddy: { mode: 'off', command: ['caddy'], user: 'caddy', admin: '', listen: [':80'] },
    health: { listen: '127.0.0.1:0' },
    log: { level: 'error', format: 'json' },
  };
}

/** Starts the agent of `node-{at}`. `real` replaces simulated parts. */
export async function startAgent(
  at: number,
  endpoints: string[],
  authority: SimulatedAuthority,
  { memory, signer }: { memory?: MemoryFiles; signer?: Partial<Signer> } = {},
): Promise<Running> {
  const config = configOf(`node-${at}`, endpoints);
  const host = new SimulatedHost({ clock: systemClock, random: systemRandom });
  host.docker.images.add(image);
  const { caddy: _caddy, ...ports } = host.ports({ clusterId, nodeId: config.node.node_id, dataDir: config.data_dir });
  const store = openEtcd({ endpoints });
  const agent = createAgent(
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
