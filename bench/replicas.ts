// Starts and updates 20 replicas on a booted machine, and then with Swarm on a second one. Swarm's service is on an
// overlay network, so that it has a name too.
import { installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import type { Figure } from '#bench/harness/report.ts';
import { allowSwarm, swarmLack } from '#bench/harness/swarm.ts';

const count = 20;

interface Times {
  startS: number;
  updateS: number;
}

export async function replicas(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-replicas', machines: [{ roles: 'ingress' }, { joins: false }] });
  try {
    const apply = (version: number) => cluster.admin.apply([serviceOf(version)], '--wait');
    const ours = {
      startS: await secondsOf(cluster.first, 'start', () => apply(1)),
      updateS: await secondsOf(cluster.first, 'die', () => apply(2)),
    };
    const lack = swarmLack();
    const swarm = lack ? { startS: NaN, updateS: NaN } : await timeSwarm(cluster.machine(2));

    const common = { unit: 's', peer: lack ?? 'Swarm', compared: 'ratio', target: { at_most: 1 } } as const;
    return [
      { name: `start of ${count} replicas with a name`, value: ours.startS, peerValue: swarm.startS, ...common },
      { name: 'their update, five at a time', value: ours.updateS, peerValue: swarm.updateS, ...common },
    ];
  } finally {
    await cluster.stop();
  }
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

async function timeSwarm(machine: Machine): Promise<Times> {
  await allowSwarm(machine);
  await machine.must(`docker swarm init --advertise-addr ${machine.ip}; docker network create --driver overlay peer`);

  const create = `docker service create -d --no-resolve-image --name web --replicas ${count} \
    --network peer --endpoint-mode dnsrr --stop-grace-period 0s \
    --update-order start-first --update-parallelism 5 --update-monitor 1ms ${busyboxImage}`;
  const update = 'docker service update -d --no-resolve-image --env-add VERSION=2 web';
  return {
    startS: await secondsOf(machine, 'start', () => machine.must(create)),
    updateS: await secondsOf(machine, 'die', () => machine.must(update)),
  };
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
