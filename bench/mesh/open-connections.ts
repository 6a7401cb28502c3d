// Measures the memory that idle connections cost a proxy, after each connection has received one answer.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { familyOf, residentMiB } from '#bench/harness/processes.ts';
import { replies } from './app.ts';
import { sleep } from './load.ts';
import type { Listener, Proxy } from './proxy.ts';

/** Connections that are opened at the same time. */
const batchSize = 50;
/** By then the garbage of the opened connections has been collected. */
const settleMs = 10_000;

async function open({ port, host }: Listener): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port });
  socket.write(`GET ${replies.small} HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
  const [answer] = (await once(socket, 'data')) as [Buffer];
  if (!answer.toString('latin1').startsWith('HTTP/1.1 200'))
    throw new Error(`port ${port} answered ${answer.toString('latin1', 0, 80)}`);
  socket.on('error', () => undefined);
  return socket;
}

/** Memory of the larger sidecar in MiB. */
function residentOf({ hops }: Proxy): number {
  return Math.max(...hops.map(({ pid }) => familyOf(pid).reduce((sum, member) => sum + residentMiB(member), 0)));
}

/** Resident memory without open connections. */
export async function idleMemoryOf(proxy: Proxy): Promise<{ idle: number }> {
  await sleep(settleMs);
  return { idle: residentOf(proxy) };
}

/** Resident memory without connections, with 1,000 and with 5,000. */
export async function memoryOf(proxy: Proxy): Promise<{ idle: number; with1000: number; with5000: number }> {
  const sockets: Socket[] = [];
  const fill = async (count: number): Promise<number> => {
    while (sockets.length < count) {
      const some = Array.from({ length: batchSize }, (_, at) =>
        open(proxy.listeners[at % proxy.listeners.length] ?? proxy.listeners[0]),
      );
      sockets.push(...(await Promise.all(some)));
    }
    await sleep(settleMs);
    const lost = sockets.filter(({ readyState }) => readyState !== 'open').length;
    if (lost > 0) throw new Error(`${proxy.name}: ${lost} of ${count} open connections were closed`);
    return residentOf(proxy);
  };
  try {
    return { ...(await idleMemoryOf(proxy)), with1000: await fill(1000), with5000: await fill(5000) };
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}
