// The machines of the sections in this folder: a cluster, and a peer with Docker Compose and without an agent.
// Guarantees: all have the same image of nginx, and the ingress node and the peer have the same Caddy.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { copyProgram } from '#testing/images.ts';
import { ownDirectory } from '#testing/owned.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { type InstalledCluster, installCluster, type MachineSetup } from '#e2e/machines/cluster.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { copyTo } from '#e2e/machines/packages.ts';

export const nginxImage = 'localhost/nginx:1';

/** The files that nginx serves. */
export const files = [
  { name: '1 KB', path: '/small', bytes: 1000 },
  { name: '200 KB', path: '/large', bytes: 200_000 },
] as const;

/** Runs `measure` on new machines. The first one is the ingress node, and `workers` follow it. */
export async function withSite<T>(
  name: string,
  workers: readonly MachineSetup[],
  measure: (cluster: InstalledCluster, peer: Machine) => Promise<T>,
): Promise<T> {
  const cluster = await installCluster({
    name: `bench-${name}`,
    machines: [{ roles: 'ingress' }, ...workers, { name: 'peer', joins: false }],
    prepare: (first) => addProgram(first, 'caddy'),
    // The long leases of tests would hide the cost of renewing them.
    hasDefaultTimings: true,
  });
  try {
    const peer = cluster.machine(cluster.machines.length);
    await addProgram(peer, 'caddy');
    await addProgram(peer, 'docker-compose');
    await addNginxImage(cluster.machines);
    return await measure(cluster, peer);
  } catch (error) {
    process.stderr.write(`${await cluster.journals()}\n`);
    throw error;
  } finally {
    await cluster.stop();
  }
}

/** Installs a program of e2e/conda.sh, in place of Debian's. */
export async function addProgram(machine: Machine, name: string): Promise<void> {
  await copyTo(machine, condaProgram(name), `/usr/bin/${name}`);
  await machine.must(`chmod 755 /usr/bin/${name}`);
}

async function addNginxImage(machines: readonly Machine[]): Promise<void> {
  const root = await ownDirectory('run');
  cpSync(join(import.meta.dirname, 'nginx'), root, { recursive: true });
  for (const directory of ['bin', 'www']) mkdirSync(join(root, directory));
  await copyProgram('/usr/sbin/nginx', root, 'bin/nginx');
  for (const { path, bytes } of files) writeFileSync(join(root, 'www', path), randomBytes(bytes));

  await onAll(machines, (machine) =>
    machine.must(`docker build -t ${nginxImage} -`, { input: spawn('tar', ['-C', root, '-c', '.']).stdout }),
  );
  rmSync(root, { recursive: true });
}

/** Writes the compose file of a stack or project, into a directory of its name. */
export function writeComposeFile(machine: Machine, stack: string, services: object, volumes?: object): Promise<void> {
  return machine.write(`/srv/${stack}/compose.yaml`, JSON.stringify({ services, volumes }));
}

export const deployCommand = (stack: string): string =>
  `cd /srv/${stack}; photoncloud-ctl stack deploy ${stack} --wait`;
export const composeCommand = (project: string): string => `cd /srv/${project}; docker-compose up --detach --wait`;
