// Calls by name from one booted machine to another: through the sidecars with mTLS, through two HAProxys with mTLS, and over Swarm's overlay
// network, which is not encrypted. All share the two machines.
import { readFileSync, rmSync } from 'node:fs';
import { ownDirectory } from '#e2e/harness/owned.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { installCluster } from '#e2e/machines/cluster.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { createIdentities } from '#bench/mesh/identities.ts';
import { haproxyConfig } from '#bench/mesh/peers.ts';
import type { Hop } from '#bench/mesh/proxy.ts';
import type { Figure } from '#bench/harness/report.ts';
import { allowSwarm, swarmLack } from '#bench/harness/swarm.ts';
import {
  addImage,
  type Client,
  dockerArguments,
  image,
  pgbenchLoad,
  prepare,
  programNames,
  programs,
  ratesOf,
  redisLoad,
  startServices,
} from './databases.ts';

const loads = [redisLoad(50, 20_000), redisLoad(1, 4000), pgbenchLoad];
const haproxy = '/usr/sbin/haproxy';

export async function remoteCalls(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-remote-calls', machines: [{ labels: 'side=near' }, { labels: 'side=far' }] });
  try {
    const [near, far] = [cluster.first, cluster.machine(2)];
    await addImage(cluster.machines, haproxy);
    const ours = await startServices(cluster, (name) => ({
      mtls_required: true,
      placement: { constraints: [`side==${name === 'client' ? 'near' : 'far'}`] },
    }));
    const lack = swarmLack();
    const clients = [ours, await startHaproxys(near, far), ...(lack ? [] : [await startSwarm(near, far)])];
    await onAll(clients, prepare);
    const figures: Figure[] = [];
    for (const load of loads) {
      const [value = NaN, ...others] = await ratesOf(load, clients);
      for (const [at, peer] of ['two HAProxys', lack ?? "Swarm's overlay (dnsrr)"].entries())
        figures.push({ name: load.name, value, unit: '/s', peer, peerValue: others[at] ?? NaN, compared: 'ratio' });
    }
    return figures;
  } finally {
    await cluster.stop();
  }
}

/** Like the sidecars, the proxies are on the network of their machines, and the apps on a bridge. */
async function startHaproxys(near: Machine, far: Machine): Promise<Client> {
  const dir = await ownDirectory('run');
  const identities = createIdentities(dir);
  const start = async (machine: Machine, hop: Pick<Hop, 'from' | 'side' | 'to'>, bind: string, next: string): Promise<void> => {
    const identity = identities(hop.side);
    const config = `${dir}/${hop.from}.cfg`;
    for (const file of [identity.bundle, identity.combined]) await machine.write(file, readFileSync(file));
    await machine.write(config, haproxyConfig('tcp', { ...hop, dir, identity }, { bind, next }));
    await machine.must(`docker run -d --network host -v ${dir}:${dir}:ro ${image} ${haproxy} -db -f ${config}`);
  };
  const gateway = (await near.must("docker network inspect -f '{{(index .IPAM.Config 0).Subnet}}' bridge")).replace(/0\/\d+\n/, '1');
  for (const name of ['cache', 'db'] as const) {
    const { port } = programs[name];
    await far.must(`docker run -d ${dockerArguments(name)}`);
    const address = (await far.must(`docker inspect -f '{{.NetworkSettings.Networks.bridge.IPAddress}}' ${name}`)).trim();
    await start(far, { side: 'far', from: port, to: port }, far.ip, address);
    await start(near, { side: 'near', from: port, to: port }, gateway, far.ip);
  }
  rmSync(dir, { recursive: true });
  await near.must(`docker run -d --add-host cache:${gateway} --add-host db:${gateway} ${dockerArguments('client')}`);
  return { machine: near, container: 'client' };
}

async function startSwarm(near: Machine, far: Machine): Promise<Client> {
  await onAll([near, far], allowSwarm);
  await near.must(`docker swarm init --advertise-addr ${near.ip}; docker network create --driver overlay peer`);
  await far.must(`docker swarm join --token ${(await near.must('docker swarm join-token -q worker')).trim()} ${near.ip}`);
  for (const name of programNames) {
    const place = `--constraint node.hostname==${(name === 'client' ? near : far).name}`;
    await near.must(`docker service create -d --no-resolve-image --network peer --endpoint-mode dnsrr ${place} ${dockerArguments(name)}`);
  }
  const find = async (): Promise<string> => (await near.must('docker ps -q --filter label=com.docker.swarm.service.name=client')).trim();
  return { machine: near, container: await waitFor("Swarm's client", find) };
}
