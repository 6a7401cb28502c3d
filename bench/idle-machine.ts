// The cost of one machine with 20 containers, idle and at work: a whole cluster with its ingress, and Swarm on a second
// machine.
// Counts our programs, Caddy, dockerd and containerd. The containers and their shims are the same on both machines.
import { readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { cgroupPids } from '#e2e/harness/cgroups.ts';
import { setTimings } from '#e2e/harness/cluster.ts';
import { revokeLease } from '#e2e/harness/records.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import type { PastRow } from '#plan/explain/usage/history.ts';
import { residentMiB, spentMs } from '#bench/harness/processes.ts';
import { type Figure, median, printTable, round } from '#bench/harness/report.ts';
import { allowSwarm } from '#bench/harness/swarm.ts';

const services = Array.from({ length: 10 }, (_, at) => `app-${at}`);
const replicas = 2;
const containers = services.length * replicas;
// By then the garbage of the start has been collected.
const settleMs = 60_000;
const measuredS = 60;

interface Cost {
  program: string;
  cpuMs: number;
  /** The memory of the process itself. */
  ownMiB: number;
  /** The pages of its files, which all processes of an executable share. */
  fileMiB: number;
  executable: string;
}

export async function idleMachine(): Promise<Figure[]> {
  const cluster = await installCluster({
    name: 'bench-idle-machine',
    machines: [{ roles: 'ingress' }, { joins: false }],
  });
  try {
    await Promise.all([startOurs(cluster), startSwarm(cluster.machine(2))]);
    await sleep(settleMs);
    const [ours, swarm] = await Promise.all([
      costsOf(cluster.first, measuredS),
      costsOf(cluster.machine(2), measuredS),
    ]);
    printCosts('idle programs', ours, swarm);
    const both = (total: (costs: Cost[]) => number) => ({ value: total(ours), peer: 'Swarm', peerValue: total(swarm) });
    return [
      { name: 'CPU of an idle machine', unit: 'ms/s', ...both(cpuOf), compared: 'ratio' },
      { name: 'memory of an idle machine', unit: 'MiB', ...both(memoryOf), compared: 'ratio' },
    ];
  } finally {
    await cluster.stop();
  }
}

/**
 * Measures what the history adds to the same idle machine. The agent records at the end of each minute, so this is the
 * processor time of all programs in those seconds, less that of the seconds half a minute later, which have the same
 * probes and full passes.
 */
export async function historyOnMachine(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-history', machines: [{ roles: 'ingress' }] });
  try {
    await startOurs(cluster);
    const minutes: { addedMs: number; totalMs: number }[] = [];
    // A period of the probes, with the end of a minute in its first second.
    const periodS = 5;
    // The first recording loads its code.
    await sleep(settleMs + 60_000 - ((Date.now() + 1000) % 60_000));
    // The kernel counts in steps of 10 ms, and a garbage collection can fall into either period, so single minutes
    // differ much.
    while (minutes.length < 9) {
      const periods: number[] = [];
      while (periods.length < 60 / periodS) {
        const seconds = periodS - (((Date.now() + 1500) / 1000) % periodS) + 0.5;
        periods.push(cpuOf(await costsOf(cluster.first, seconds)) * seconds);
      }
      minutes.push({
        addedMs: (periods[0] ?? 0) - (periods[30 / periodS] ?? 0),
        totalMs: periods.reduce((sum, ms) => sum + ms),
      });
    }
    // An agent that records nothing would meet the target.
    const { stdout } = await cluster.admin.ctl(['top', '--since', '5m', '-o', 'json']);
    const { rows } = JSON.parse(stdout) as { rows: PastRow[] };
    if (rows.filter((one) => one.memory_bytes).length < services.length)
      throw new Error('the agent has not recorded all services');
    printTable('processor time of each minute', [
      ['ms for history', 'ms in all'],
      ...minutes.map(({ addedMs, totalMs }) => [addedMs, totalMs].map((ms) => ms.toFixed(0))),
    ]);
    const [value = 0, peerValue = 0] = (['addedMs', 'totalMs'] as const).map(
      (name) => median(minutes.map((one) => one[name])) / 60,
    );
    return [
      {
        name: 'CPU for history',
        unit: 'ms/s',
        value,
        peer: 'idle machine',
        peerValue,
        compared: 'ratio',
        target: { at_most: 0.1 },
      },
    ];
  } finally {
    await cluster.stop();
  }
}

/**
 * Measures the start of 20 replicas, the ten seconds that begin ten seconds later, and an update. The machines take
 * turns.
 */
export async function replicasOnMachine(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-replicas', machines: [{ roles: 'ingress' }, { joins: false }] });
  try {
    const peer = cluster.machine(2);
    await allowSwarm(peer);
    await peer.must(`docker swarm init --advertise-addr ${peer.ip}`);
    const apply = (version: number) => {
      const run = { driver: 'docker', image: busyboxImage, env: { VERSION: String(version) }, stop_timeout_s: 0 };
      const update = { order: 'start-first', max_surge: 5, max_unavailable: 0 };
      return cluster.admin.apply([{ ...serviceOf('web'), replicas: containers, run, update }], '--wait');
    };
    const ours = await deploy(
      cluster.first,
      () => apply(1),
      () => apply(2),
    );
    const settings = '--stop-grace-period 0s --update-order start-first --update-parallelism 5 --update-monitor 1ms';
    const swarm = await deploy(
      peer,
      () =>
        peer.must(
          `docker service create -d --no-resolve-image --name web --replicas ${containers} ${settings} ${busyboxImage}`,
        ),
      () => peer.must('docker service update -d --no-resolve-image --env-add VERSION=2 web'),
    );
    printCosts('programs ten seconds after the start', ours.costs, swarm.costs);
    const both = (of: (side: typeof ours) => number) =>
      ({ value: of(ours), peer: 'Swarm', peerValue: of(swarm), compared: 'ratio' }) as const;
    return [
      { name: `start of ${containers} replicas`, unit: 's', ...both(({ startS }) => startS), target: { at_most: 1 } },
      { name: 'CPU ten seconds later', unit: 'ms/s', ...both(({ costs }) => cpuOf(costs)) },
      { name: 'their update, five at a time', unit: 's', ...both(({ updateS }) => updateS), target: { at_most: 1 } },
    ];
  } finally {
    await cluster.stop();
  }
}

/**
 * Times a start until all containers have started, and an update until all previous ones have exited. Each also waits
 * for its command.
 */
async function deploy(machine: Machine, start: () => Promise<unknown>, update: () => Promise<unknown>) {
  const secondsOf = async (command: () => Promise<unknown>, event: string): Promise<number> => {
    const events = `timeout 300 docker events --since ${Date.now() / 1000} --filter type=container --filter event=${event}`;
    const begin = performance.now();
    await Promise.all([
      command(),
      machine.must(`bash -c '[ $(head -n ${containers} <(${events} 2>&1) | wc -l) = ${containers} ]'`),
    ]);
    return (performance.now() - begin) / 1000;
  };
  const startS = await secondsOf(start, 'start');
  await sleep(10_000);
  const costs = await costsOf(machine, 10);
  return { startS, costs, updateS: await secondsOf(update, 'die') };
}

function printCosts(title: string, ours: readonly Cost[], swarm: readonly Cost[]): void {
  const rows = [...ours, ...swarm.map((one) => ({ ...one, program: `${one.program} of Swarm` }))];
  printTable(title, [
    ['program', 'ms a second', 'own MiB', 'MiB of files'],
    ...rows.map(({ program, cpuMs, ownMiB, fileMiB }) => [
      program,
      ...[cpuMs, ownMiB, fileMiB].map((value) => String(round(value))),
    ]),
  ]);
}

function serviceOf(name: string) {
  return {
    name,
    protocol: 'http',
    ports: { http: 8080 },
    replicas,
    run: { driver: 'docker', image: busyboxImage },
    routes: [{ host: `${name}.test`, path: '/' }],
    health: { path: '/healthz' },
  };
}

async function startOurs({ admin, first }: InstalledCluster): Promise<void> {
  // The long leases of tests would hide the cost of renewing them.
  await setTimings(admin.ctl, { lease_s: timingsOf(undefined).lease_s });
  await revokeLease(admin, `liveness/${first.name}`);
  await admin.apply(services.map(serviceOf), '--wait');
}

async function startSwarm(machine: Machine): Promise<void> {
  await allowSwarm(machine);
  await machine.must(`docker swarm init --advertise-addr ${machine.ip}`);
  for (const name of services)
    await machine.must(
      `docker service create -d --no-resolve-image --name ${name} --replicas ${replicas} ${busyboxImage}`,
    );
  await waitFor("Swarm's containers", async () => Number(await machine.must('docker ps -q | wc -l')) === containers);
}

/** The name of a program that counts; undefined for other processes, and for those that have ended. */
function programOf(pid: number): string | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split(/[\0 ]/);
    const [name = '', ...args] = words.map((word) => basename(word));
    return (name === 'node' ? args : [name]).find((word) =>
      /^(photoncloud-[a-z-]+|caddy|dockerd|containerd)$/.test(word),
    );
  } catch {
    return undefined;
  }
}

async function costsOf(machine: Machine, seconds: number): Promise<Cost[]> {
  const found = cgroupPids(basename(machine.dir)).flatMap((pid) => {
    const program = programOf(pid);
    return program === undefined ? [] : [{ pid, program, beforeMs: spentMs(pid) }];
  });
  await sleep(seconds * 1000);
  return found.map(({ pid, program, beforeMs }) => ({
    program,
    cpuMs: (spentMs(pid) - beforeMs) / seconds,
    ownMiB: residentMiB(pid, 'RssAnon'),
    fileMiB: residentMiB(pid, 'RssFile'),
    executable: readlinkSync(`/proc/${pid}/exe`),
  }));
}

function cpuOf(costs: readonly Cost[]): number {
  return costs.reduce((sum, { cpuMs }) => sum + cpuMs, 0);
}

/** Counts the files of each executable once. PSS would share them with the other machine too. */
function memoryOf(costs: readonly Cost[]): number {
  const files = [...Map.groupBy(costs, ({ executable }) => executable).values()].map((some) =>
    Math.max(...some.map((one) => one.fileMiB)),
  );
  return [...files, ...costs.map(({ ownMiB }) => ownMiB)].reduce((sum, size) => sum + size, 0);
}
