// Starts and updates 20 replicas on a booted machine, and in turn with Swarm on a second one. Swarm's service is on an
// overlay network, so that it has a name too.
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { type Figure, median } from '#bench/harness/report.ts';
import { allowSwarm, swarmLack } from '#bench/harness/swarm.ts';

const count = 20;
const rounds = 3;

interface Times {
  startS: number;
  updateS: number;
}

export async function replicas(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-replicas', machines: [{ roles: 'ingress' }, { joins: false }] });
  try {
    const peer = cluster.machine(2);
    const lack = swarmLack();
    if (!lack) await startSwarm(peer);

    const ours: Times[] = [];
    const swarm: Times[] = [];
    for (let round = 0; round < rounds; round++) {
      ours.push(await timeService(cluster));
      swarm.push(lack ? { startS: NaN, updateS: NaN } : await timeSwarm(peer));
    }

    const figureOf = (name: string, field: keyof Times): Figure => ({
      name,
      value: median(ours.map((times) => times[field])),
      unit: 's',
      peer: lack ?? 'Swarm',
      peerValue: median(swarm.map((times) => times[field])),
      compared: 'ratio',
      target: { at_most: 1 },
    });
    return [
      figureOf(`start of ${count} replicas with a name`, 'startS'),
      figureOf('their update, five at a time', 'updateS'),
    ];
  } finally {
    await cluster.stop();
  }
}

async function timeService({ admin, first }: InstalledCluster): Promise<Times> {
  const startS = await secondsOf(first, 'start', () => admin.apply([serviceOf(1)], '--wait'));
  const updateS = await secondsOf(first, 'die', () => admin.apply([serviceOf(2)], '--wait'));
  await removeService(first, 'photoncloud-ctl delete service web --wait');
  return { startS, updateS };
}

/** Waits for the containers too, because the machines share their processors. */
async function removeService(machine: Machine, command: string): Promise<void> {
  await machine.must(command);
  await waitFor('the removal of the containers', async () => (await machine.must('docker ps --all --quiet')) === '');
}

function serviceOf(version: number) {
  return {
    name: 'web',
    protocol: 'http',
    ports: { http: 8080 },
    replicas: count,
    run: { driver: 'docker', image: busyboxImage, env: { VERSION: String(version) }, stop_timeout_s: 0 },
    routes: [{ host: 'web.test', path: '/' }],
    health: { path: '/healthz' },
    update: { order: 'start-first', max_surge: 5, max_unavailable: 0 },
  };
}

async function startSwarm(machine: Machine): Promise<void> {
  await allowSwarm(machine);
  await machine.must(`docker swarm init --advertise-addr ${machine.ip}; docker network create --driver overlay peer`);
}

async function timeSwarm(machine: Machine): Promise<Times> {
  const create = `docker service create -d --no-resolve-image --name web --replicas ${count} \
    --network peer --endpoint-mode dnsrr --stop-grace-period 0s \
    --update-order start-first --update-parallelism 5 --update-monitor 1ms ${busyboxImage}`;
  const update = 'docker service update -d --no-resolve-image --env-add VERSION=2 web';
  const startS = await secondsOf(machine, 'start', () => machine.must(create));
  const updateS = await secondsOf(machine, 'die', () => machine.must(update));
  await removeService(machine, 'docker service rm web');
  return { startS, updateS };
}

/** Times a command until it has returned, and Docker has reported an event for as many containers as there are replicas. */
async function secondsOf(machine: Machine, event: 'start' | 'die', command: () => Promise<unknown>): Promise<number> {
  const events = `timeout 300 docker events --since ${Date.now() / 1000} --filter type=container --filter event=${event}`;
  const begin = performance.now();
  await Promise.all([
    command(),
    machine.must(`bash -c '[ $(head -n ${count} <(${events} 2>&1) | wc -l) = ${count} ]'`),
  ]);
  return (performance.now() - begin) / 1000;
}
