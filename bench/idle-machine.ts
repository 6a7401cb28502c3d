// The cost of one idle machine with 20 containers: a whole cluster with its ingress, and Swarm on a second machine at the same time.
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
import { residentMiB, spentMs } from '#bench/harness/processes.ts';
import { type Figure, printTable, round } from '#bench/harness/report.ts';
import { allowSwarm } from '#bench/harness/swarm.ts';

const services = Array.from({ length: 10 }, (_, at) => `app-${at}`);
const replicas = 2;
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
  const cluster = await installCluster({ name: 'bench-idle-machine', machines: [{ roles: 'ingress' }, { joins: false }] });
  try {
    await Promise.all([startOurs(cluster), startSwarm(cluster.machine(2))]);
    await sleep(settleMs);
    const [ours, swarm] = await Promise.all([costsOf(cluster.first), costsOf(cluster.machine(2))]);
    const rows = [...ours, ...swarm.map((one) => ({ ...one, program: `${one.program} of Swarm` }))];
    printTable('idle programs', [
      ['program', 'ms a second', 'own MiB', 'MiB of files'],
      ...rows.map(({ program, cpuMs, ownMiB, fileMiB }) => [program, ...[cpuMs, ownMiB, fileMiB].map((value) => String(round(value)))]),
    ]);
    const both = (total: (costs: Cost[]) => number) => ({ value: total(ours), peer: 'Swarm', peerValue: total(swarm) });
    return [
      { name: 'CPU of an idle machine', unit: 'ms/s', ...both(cpuOf), compared: 'ratio' },
      { name: 'memory of an idle machine', unit: 'MiB', ...both(memoryOf), compared: 'ratio' },
    ];
  } finally {
    await cluster.stop();
  }
}

async function startOurs({ admin, first }: InstalledCluster): Promise<void> {
  const records = services.map((name) => ({
    name,
    protocol: 'http',
    ports: { http: 8080 },
    replicas,
    run: { driver: 'docker', image: busyboxImage },
    routes: [{ host: `${name}.test`, path: '/' }],
    health: { path: '/healthz' },
  }));
  // The long leases of tests would hide the cost of renewing them.
  await setTimings(admin.ctl, { lease_s: timingsOf(undefined).lease_s });
  await revokeLease(admin, `liveness/${first.name}`);
  await admin.apply(records, '--wait');
}

async function startSwarm(machine: Machine): Promise<void> {
  await allowSwarm(machine);
  await machine.must(`docker swarm init --advertise-addr ${machine.ip}`);
  for (const name of services)
    await machine.must(`docker service create -d --no-resolve-image --name ${name} --replicas ${replicas} ${busyboxImage}`);
  await waitFor("Swarm's containers", async () => Number(await machine.must('docker ps -q | wc -l')) === services.length * replicas);
}

/** The name of a program that counts; undefined for other processes, and for those that have ended. */
function programOf(pid: number): string | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split(/[\0 ]/);
    const [name = '', ...args] = words.map((word) => basename(word));
    return (name === 'node' ? args : [name]).find((word) => /^(photoncloud-[a-z-]+|caddy|dockerd|containerd)$/.test(word));
  } catch {
    return undefined;
  }
}

async function costsOf(machine: Machine): Promise<Cost[]> {
  const found = cgroupPids(basename(machine.dir)).flatMap((pid) => {
    const program = programOf(pid);
    return program === undefined ? [] : [{ pid, program, beforeMs: spentMs(pid) }];
  });
  await sleep(measuredS * 1000);
  return found.map(({ pid, program, beforeMs }) => ({
    program,
    cpuMs: (spentMs(pid) - beforeMs) / measuredS,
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
  const files = [...Map.groupBy(costs, ({ executable }) => executable).values()].map((some) => Math.max(...some.map((one) => one.fileMiB)));
  return [...files, ...costs.map(({ ownMiB }) => ownMiB)].reduce((sum, size) => sum + size, 0);
}
