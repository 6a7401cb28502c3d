// Reserves the ports of a `dev` cluster: those of its programs, and a range for its services.
// Guarantees: programs keep their ports between runs. Two running `dev` clusters on one machine never share ports, even
// if different users run them.
import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import path from 'node:path';
import { diskFiles } from '#platform/system/files.ts';
import { listeningPorts } from '#platform/system/procfs.ts';
import { portRangeOf } from '#model/nodes/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseJson } from '#model/core/json.ts';
import type { PortRange } from '#plan/placement/ports.ts';

export const host = '127.0.0.1';

/** The port of each program. */
interface ProgramPorts {
  store: number;
  api: number;
  controllerHealth: number;
  agentHealth: number;
  /** Caddy's port for routes, if Caddy is installed. */
  routes: number;
  caddyAdmin: number;
}
const usualPorts: ProgramPorts = {
  store: 2379,
  api: 8443,
  controllerHealth: 8442,
  agentHealth: 9101,
  routes: 8080,
  caddyAdmin: 2019,
};

export interface Ports extends ProgramPorts {
  services: PortRange;
}

/** Ports of one cluster. The default port range of nodes limits how many clusters can run at the same time. */
const blockSize = 1000;
/** Ports at the start of each block that are not for services. */
const programPortCount = 10;

/** Reserves the ports of the cluster in `dir` until the caller calls `release`. */
export async function reservePorts(dir: string): Promise<{ ports: Ports; release: () => void }> {
  const file = path.join(dir, 'ports.json');
  const before = parseJson(await readFile(file, 'utf8').catch(() => undefined)) as Ports | undefined;
  const { first, holder } = await reserveBlock(before?.services);
  try {
    const { services: _previous, ...programs }: Partial<Ports> & ProgramPorts = before ?? (await choosePorts(first));
    for (const port of Object.values<number>(programs)) if (!(await isFree(port))) throw portInUse(port);
    const ports: Ports = { ...programs, services: { from: first + programPortCount, to: first + blockSize - 1 } };
    await diskFiles.write(file, `${JSON.stringify(ports, undefined, 2)}\n`, 0o600);
    return { ports, release: () => void holder.close() };
  } catch (thrown) {
    holder.close();
    throw thrown;
  }
}

/** Reserves a block of ports by listening at its first port, which serves as a lock while the cluster runs. */
async function reserveBlock(before: PortRange | undefined): Promise<{ first: number; holder: Server }> {
  const { from: lowest, to: highest } = portRangeOf({});
  const used = listeningPorts();
  // Prefers the block of the previous run, then the one with the fewest ports in use.
  const rank = (first: number): number =>
    before?.from === first + programPortCount
      ? -1
      : used.filter((port) => port >= first && port < first + blockSize).length;
  const blocks = Array.from(
    { length: Math.floor((highest - lowest + 1) / blockSize) },
    (_, at) => lowest + at * blockSize,
  );
  for (const first of blocks.sort((a, b) => rank(a) - rank(b) || a - b)) {
    const holder = await listen(first);
    if (holder) return { first, holder };
  }
  throw new PhotonError('port_taken', 'other dev clusters use all ports for services', {
    where: `${host}:${lowest} to ${highest}`,
    next: 'Stop one of them',
  });
}

/**
 * Chooses a port for each daemon from the block that starts at `first`. Only the lowest block gets the usual ports, if
 * they are free: two clusters that start at once would both find them free.
 */
async function choosePorts(first: number): Promise<ProgramPorts> {
  const ports = { ...usualPorts };
  const isFirst = first === portRangeOf({}).from;
  let next = first + 1;
  for (const name of Object.keys(ports) as (keyof ProgramPorts)[]) {
    if (isFirst && (await isFree(ports[name]))) continue;
    while (!(await isFree(next))) next++;
    ports[name] = next++;
  }
  return ports;
}

function portInUse(port: number): PhotonError {
  return new PhotonError('port_taken', 'this cluster needs the port, but another process uses it', {
    where: `${host}:${port}`,
    next: `Find the process with: ss -ltnp 'sport = :${port}'. Stop it, or start another cluster with --dir`,
  });
}

// ---------------------------------------------------------------- listening

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen(port, host, () => resolve(server));
  });
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  await new Promise((resolve) => (server ? server.close(resolve) : resolve(undefined)));
  return server !== undefined;
}
