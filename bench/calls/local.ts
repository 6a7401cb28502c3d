// Calls by name on one booted machine, beside the same containers on one Docker bridge. That bridge is on a machine
// without an agent, because its packets would otherwise pass the agent's rules too.
import { installCluster } from '#e2e/machines/cluster.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import type { Figure } from '#bench/harness/report.ts';
import {
  addImage,
  type Client,
  dockerArguments,
  pgbenchLoad,
  prepare,
  programNames,
  ratesOf,
  redisLoad,
  startServices,
} from './databases.ts';

const loads = [
  { ...redisLoad(50, 100_000), share: 0.9 },
  { ...redisLoad(1, 30_000), share: 0.8 },
  { ...pgbenchLoad, share: 0.9 },
];

export async function localCalls(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-local-calls', machines: [{}, { joins: false }] });
  try {
    await addImage(cluster.machines);
    const clients = [await startServices(cluster), await startContainers(cluster.machine(2))];
    await onAll(clients, prepare);
    const figures: Figure[] = [];
    for (const load of loads) {
      const [value = NaN, peerValue = NaN] = await ratesOf(load, clients);
      const target = { at_least: load.share };
      figures.push({
        name: load.name,
        value,
        unit: '/s',
        peer: 'one Docker bridge',
        peerValue,
        compared: 'ratio',
        target,
      });
    }
    return figures;
  } finally {
    await cluster.stop();
  }
}

/** As Docker Compose connects them. */
async function startContainers(machine: Machine): Promise<Client> {
  await machine.must('docker network create peer');
  for (const name of programNames) await machine.must(`docker run -d --network peer ${dockerArguments(name)}`);
  return { machine, container: 'client' };
}
