// Tries the path to another node: a connection to each of its ports, and the largest packet that returns.
// Guarantees: sends no data but echo requests, and ends within half a minute.
import { once } from 'node:events';
import { connect, isIP } from 'node:net';
import type { NodeAddress } from '#api/protocol.ts';
import type { PathFacts } from '#plan/explain/doctor/pairs.ts';
import { runTool } from '#platform/system/exec.ts';

const connectMs = 5000;
/** Every link carries packets of this size. */
const smallest = 68;
const largest = 65_535;

/** `too_large`: a router or this machine has said so. */
export type Echo = 'answered' | 'too_large' | 'lost';

/** Tries the ports of a node, and measures the MTU of the path. Never rejects. */
export async function tryPath({ ip, node_id, ports }: NodeAddress): Promise<PathFacts> {
  const mtu = measureMtu(ip);
  return {
    node_id,
    ports: await Promise.all(ports.map(async (port) => ({ port, state: await tryPort(ip, port) }))),
    mtu: await mtu,
  };
}

/** Tries to connect to a TCP port, and returns the outcome. */
async function tryPort(host: string, port: number): Promise<PathFacts['ports'][number]['state']> {
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(connectMs) });
    return 'open';
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    return code === 'ECONNREFUSED' ? 'refused' : code === 'ABORT_ERR' ? 'timeout' : 'unreachable';
  } finally {
    socket.destroy();
  }
}

/** Measures the MTU of the path to an address. Never rejects. */
export function measureMtu(ip: string): Promise<PathFacts['mtu']> {
  return measureByPing(ip).catch(() => 'no_tools');
}

/** Measures an MTU with ping, as Node.js can neither send an echo nor forbid fragments. */
async function measureByPing(ip: string): Promise<PathFacts['mtu']> {
  const queryIp = async (...args: string[]): Promise<{ dev?: string; mtu?: number }> =>
    JSON.parse((await runTool('ip', ['-json', ...args])).out || '[]')[0] ?? {};
  const { dev } = await queryIp('route', 'get', ip);
  const { mtu } = dev === undefined ? {} : await queryIp('link', 'show', 'dev', dev);
  if (mtu === undefined) return 'no_echo';
  const headerBytes = isIP(ip) === 6 ? 48 : 28;
  return searchMtu(Math.min(mtu, largest), async (size, seconds) => {
    // With a deadline, it repeats the request until one is answered.
    const { error, out, status } = await runTool('ping', [
      ...`-n -M do -c 1 -i 0.2 -w ${seconds} -s ${size - headerBytes}`.split(' '),
      ip,
    ]);
    return status === 0 ? 'answered' : /too long|too big|frag needed/i.test(out + error) ? 'too_large' : 'lost';
  });
}

/**
 * Finds the MTU of a path by bisection. `echo` sends packets of one size for at most so many seconds. Returns `no_echo`
 * if even the smallest packet is lost, and `unsteady` if a second try contradicts the result. `is_silent` means that
 * larger packets are dropped without an ICMP error.
 */
export async function searchMtu(
  interfaceMtu: number,
  echo: (size: number, seconds: number) => Promise<Echo>,
): Promise<PathFacts['mtu']> {
  if ((await echo(interfaceMtu, 2)) === 'answered')
    return { interface: interfaceMtu, path: interfaceMtu, is_silent: false };
  if ((await echo(smallest, 2)) !== 'answered') return 'no_echo';
  let fits = smallest;
  let fails = interfaceMtu;
  while (fails - fits > 1) {
    const size = (fits + fails) >> 1;
    if ((await echo(size, 1)) === 'answered') fits = size;
    else fails = size;
  }
  // Random losses must not look like a limit.
  const beyond = await echo(fails, 3);
  if (beyond === 'answered' || (await echo(fits, 3)) !== 'answered') return 'unsteady';
  return { interface: interfaceMtu, path: fits, is_silent: beyond === 'lost' };
}
