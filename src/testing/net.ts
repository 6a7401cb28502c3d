// A test network on this machine: a bridge in a network namespace ("the switch") that connects other namespaces,
// containers, and this machine at the address .1. Needs root.
// Guarantees: only one interface and the named namespaces are visible outside; the machine's firewall does not affect
// the traffic between hosts; remove() removes everything.
// Callers must: end everything that runs in the namespaces, then call `remove`.
//
// wire.pl simulates delay and loss in user space, between two TAP devices, because many kernels lack `tc netem`.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { idOf, ownDirectory } from './owned.ts';
import { startsRealPart } from './real-parts.ts';
import { killAll, reserve } from './scratch.ts';

const execute = promisify(execFile);
/** Directory of the namespaces that `ip netns` creates. */
const namesDir = '/var/run/netns';
const env = { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` };

/**
 * Command and first arguments that enter a namespace. `ip netns exec` would hide the cgroups, which a Docker engine
 * needs.
 */
export const entering = (netns: string): [string, string] => ['nsenter', `--net=${netns}`];

export async function inNet(netns: string, command: string, ...args: string[]): Promise<string> {
  const [enter, where] = entering(netns);
  const { stdout } = await execute(enter, [where, command, ...args], { env });
  return stdout;
}

async function ip(...args: string[]): Promise<void> {
  await execute('ip', args, { env });
}

export interface Net {
  /** This machine's address on the network. */
  readonly gateway: string;
  /** Path of the switch's namespace. */
  readonly switchNs: string;
  /** The address with this last byte. */
  address(last: number): string;
  /** Creates a namespace with `lo` up and `eth0` connected to the switch. */
  addHost(name: string, last: number): Promise<HostNet>;
  /**
   * Connects the namespace of a process as its eth0, until the namespace ends. Returns the name of the switch's port.
   */
  plug(pid: number, last: number): Promise<string>;
  /** Adds delay and loss to the cable at a port of the switch. Returns a function that repairs the cable. */
  degrade(port: string, faults: CableFaults): Promise<() => Promise<void>>;
  remove(): Promise<void>;
}

export interface HostNet {
  readonly ip: string;
  /** Path of the namespace. */
  readonly netns: string;
  /** The host's port on the switch. */
  readonly port: string;
}

/** Each packet waits `delayMs` to `delayMs + jitterMs`, in each direction. */
export interface CableFaults {
  delayMs: number;
  jitterMs: number;
  lossPercent: number;
}

export async function createNet(): Promise<Net> {
  startsRealPart('network namespaces');
  if (process.getuid?.() !== 0) throw new Error('only root can create network namespaces');
  const dir = await ownDirectory('net');
  const id = idOf(dir);
  const network = await reserveNetwork();
  const name = `pcn-${id}`;
  const switchNs = join(namesDir, name);
  const address = (last: number): string => `${network}.${last}`;
  try {
    await ip('netns', 'add', name);
    await inNet(switchNs, 'ip', 'link', 'add', 'switch', 'type', 'bridge');
    await inNet(switchNs, 'ip', 'link', 'set', 'switch', 'up');
    await ip('link', 'add', name, 'type', 'veth', 'peer', 'name', 'machine', 'netns', name);
    await inNet(switchNs, 'ip', 'link', 'set', 'machine', 'master', 'switch', 'up');
    await ip('addr', 'add', `${address(1)}/24`, 'dev', name);
    await ip('link', 'set', name, 'up');
  } catch (error) {
    await removeNet(dir);
    throw error;
  }
  let plugs = 0;
  return {
    gateway: address(1),
    switchNs,
    address,
    addHost: async (host, last) => {
      const port = `h-${host}`.slice(0, 15);
      await ip('netns', 'add', `${name}-${host}`);
      await ip('-n', name, 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', `${name}-${host}`);
      const netns = join(namesDir, `${name}-${host}`);
      await plugIn(switchNs, port, netns, address(last));
      return { ip: address(last), netns, port };
    },
    plug: async (pid, last) => {
      // The kernel removes a namespace some time after its last process, so each port needs a new name.
      const port = `p${plugs++}`;
      await inNet(switchNs, 'ip', 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', String(pid));
      await plugIn(switchNs, port, `/proc/${pid}/ns/net`, address(last));
      return port;
    },
    degrade: (port, faults) => degrade(switchNs, port, faults),
    remove: () => removeNet(dir),
  };
}

/** Connects both ends of an existing cable. */
async function plugIn(switchNs: string, port: string, netns: string, address: string): Promise<void> {
  await inNet(switchNs, 'ip', 'link', 'set', port, 'master', 'switch', 'up');
  await inNet(netns, 'ip', 'link', 'set', 'lo', 'up');
  await inNet(netns, 'ip', 'addr', 'add', `${address}/24`, 'dev', 'eth0');
  await inNet(netns, 'ip', 'link', 'set', 'eth0', 'up');
}

async function degrade(
  switchNs: string,
  port: string,
  { delayMs, jitterMs, lossPercent }: CableFaults,
): Promise<() => Promise<void>> {
  const bridge = `b-${port}`;
  const near = `n-${port}`;
  const far = `f-${port}`;
  const link = (...args: string[]): Promise<string> => inNet(switchNs, 'ip', 'link', ...args);
  const [enter, where] = entering(switchNs);
  const program = [
    'perl',
    join(import.meta.dirname, 'wire.pl'),
    near,
    far,
    ...[delayMs, jitterMs, lossPercent].map(String),
  ];
  // On a busy machine, a wire that waits for a processor would delay and lose far more than these numbers say.
  const wire = spawn(enter, [where, 'nice', '-n', '-20', ...program], { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(wire, 'exit');
  const isReady = await Promise.race([once(wire.stdout, 'data').then(() => true), ended.then(() => false)]);
  if (!isReady) throw new Error(`could not degrade a cable: wire.pl exited with ${wire.exitCode}`);
  await link('add', bridge, 'up', 'type', 'bridge');
  await link('set', near, 'master', bridge, 'up');
  await link('set', far, 'master', 'switch', 'up');
  await link('set', port, 'master', bridge);
  return async () => {
    await link('set', port, 'master', 'switch');
    wire.kill('SIGKILL');
    await ended;
    await link('delete', bridge);
  };
}

async function pidsIn(netns: string): Promise<number[]> {
  const { stdout } = await execute('ip', ['netns', 'pids', netns.slice(namesDir.length + 1)], { env });
  return stdout.split('\n').filter(Boolean).map(Number);
}

/**
 * Reserves a /24 of 10.176.0.0/13 until this process ends, and returns its three bytes. It is the first free one, so
 * that test files get the same few addresses, and can share an installation.
 */
async function reserveNetwork(): Promise<string> {
  const interfaces = Object.values(networkInterfaces()).flat();
  const ownAddresses = new Set(interfaces.map((found) => found?.address));
  for (let number = 0; number < 2048; number++) {
    const network = `10.${176 + (number >> 8)}.${number % 256}`;
    if (!ownAddresses.has(`${network}.1`) && (await reserve({ path: `\0photoncloud-net-${network}` }))) return network;
  }
  throw new Error('no free network below 10.176.0.0/13');
}

/** Ends all processes in the network's namespaces, and removes the namespaces and the directory. */
export async function removeNet(dir: string): Promise<void> {
  const id = idOf(dir);
  const names = existsSync(namesDir)
    ? readdirSync(namesDir).filter((name) => name === `pcn-${id}` || name.startsWith(`pcn-${id}-`))
    : [];
  for (const name of names) {
    // A namespace exists as long as it has a process, even without a name.
    await killAll(() => pidsIn(join(namesDir, name)), `processes in ${name}`);
    await ip('netns', 'delete', name);
  }
  rmSync(dir, { recursive: true, force: true });
}
