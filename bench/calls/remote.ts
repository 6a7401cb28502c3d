// Calls by name from one booted machine to another: routed over WireGuard, through the sidecars with mTLS, through two
// HAProxys with mTLS, and over Swarm's overlay network, which is not encrypted. The first has a cluster of its own, so
// that the others pass no tunnel.
import { readFileSync, rmSync } from 'node:fs';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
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
  type ProgramName,
  programNames,
  programs,
  ratesOf,
  redisLoad,
  startServices,
} from './databases.ts';

const loads = [redisLoad(50, 20_000), redisLoad(1, 4000), pgbenchLoad];
const haproxy = '/usr/sbin/haproxy';
const placed = (name: ProgramName) => ({ placement: { constraints: [`side==${name === 'client' ? 'near' : 'far'}`] } });

export async function remoteCalls(): Promise<Figure[]> {
  const clusters: InstalledCluster[] = [];
  const install = async (name: string): Promise<InstalledCluster> => {
    const cluster = await installCluster({ name, machines: [{ labels: 'side=near' }, { labels: 'side=far' }] });
    clusters.push(cluster);
    return cluster;
  };
  try {
    const plain = await install('bench-remote-calls');
    const routed = await install('bench-routed-calls');
    await routed.first.must('photoncloud-ctl network enable');
    const near = plain.first;
    const far = plain.machine(2);
    await addImage([...plain.machines, ...routed.machines], haproxy);
    const kernel = await startServices(routed, placed);
    const sidecars = await startServices(plain, (name) => ({ ...placed(name), mtls_required: true }));
    const lack = swarmLack();
    const clients = [kernel, sidecars, await startHaproxys(near, far), ...(lack ? [] : [await startSwarm(near, far)])];
    await onAll(clients, prepare);
    const wireguard = await wireguardOf(kernel);
    const swarm = lack ?? "Swarm's overlay (dnsrr)";
    const figures: Figure[] = [];
    for (const load of loads) {
      const [ofKernel = NaN, ofSidecars = NaN, ofHaproxys = NaN, ofSwarm = NaN] = await ratesOf(load, clients);
      const add = (path: string, value: number, peer: string, peerValue: number): number =>
        figures.push({ name: `${load.name}, ${path}`, value, unit: '/s', peer, peerValue, compared: 'ratio' });
      add(wireguard, ofKernel, 'the sidecars', ofSidecars);
      add(wireguard, ofKernel, swarm, ofSwarm);
      add('sidecars', ofSidecars, 'two HAProxys', ofHaproxys);
      add('sidecars', ofSidecars, swarm, ofSwarm);
    }
    return figures;
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
}

/** Waits until the client's calls pass no sidecar, and returns the name of the WireGuard that carries them. */
async function wireguardOf({ container, machine }: Client): Promise<string> {
  const isSeen = 'echo CLIENT INFO | nc cache 6379 | grep -F " addr=$(hostname -i):"';
  await waitFor('Redis to see the address of its client', () =>
    machine.must(`docker exec ${container} sh -c '${isSeen}'`),
  );
  return /\bwireguard\b/.test(await machine.must('ip -details link show photoncloud0'))
    ? "the kernel's WireGuard"
    : 'wireguard-go';
}

/** Like the sidecars, the proxies are on the network of their machines, and the apps on a bridge. */
async function startHaproxys(near: Machine, far: Machine): Promise<Client> {
  const dir = await ownDirectory('run');
  const identities = createIdentities(dir);
  const start = async (
    machine: Machine,
    hop: Pick<Hop, 'from' | 'side' | 'to'>,
    bind: string,
    next: string,
  ): Promise<void> => {
    const identity = identities(hop.side);
    const config = `${dir}/${hop.from}.cfg`;
    for (const file of [identity.bundle, identity.combined]) await machine.write(file, readFileSync(file));
    await machine.write(config, haproxyConfig('tcp', { ...hop, dir, identity }, { bind, next }));
    await machine.must(`docker run -d --network host -v ${dir}:${dir}:ro ${image} ${haproxy} -db -f ${config}`);
  };
  const gateway = (await near.must("docker network inspect -f '{{(index .IPAM.Config 0).Subnet}}' bridge")).replace(
    /0\/\d+\n/,
    '1',
  );
  for (const name of ['cache', 'db'] as const) {
    const { port } = programs[name];
    await far.must(`docker run -d ${dockerArguments(name)}`);
    const address = (
      await far.must(`docker inspect -f '{{.NetworkSettings.Networks.bridge.IPAddress}}' ${name}`)
    ).trim();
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
  await far.must(
    `docker swarm join --token ${(await near.must('docker swarm join-token -q worker')).trim()} ${near.ip}`,
  );
  for (const name of programNames) {
    const place = `--constraint node.hostname==${(name === 'client' ? near : far).name}`;
    await near.must(
      `docker service create -d --no-resolve-image --network peer --endpoint-mode dnsrr ${place} ${dockerArguments(name)}`,
    );
  }
  const find = async (): Promise<string> =>
    (await near.must('docker ps -q --filter label=com.docker.swarm.service.name=client')).trim();
  return { machine: near, container: await waitFor("Swarm's client", find) };
}
