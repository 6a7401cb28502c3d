// node peer.ts TABLE [UID]: does what a test asks, in the network namespace where it was started. One JSON request and
// answer a line.
import { createSocket } from 'node:dgram';
import { connect, createServer, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { createFirewall } from '#agent/network/firewall/nft.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';

export interface Dial {
  host: string;
  port: number;
  /** Own address. */
  from?: string;
  /** Own port. */
  fromPort?: number;
  udp?: boolean;
  /** Time after which the connection counts as silent. */
  silentMs: number;
}

export type Request =
  | { do: 'listen'; host: string; port: number; udp?: boolean }
  | { do: 'dial'; to: Dial }
  /** Opens a connection that later requests use. */
  | { do: 'open'; to: Dial }
  | { do: 'say'; text: string; silentMs?: number }
  /** Returns the senders of all packets that UDP listeners received. */
  | { do: 'heard' }
  | { do: 'view'; range: string }
  | { do: 'noted' }
  | { do: 'probe'; pid: number; address: string }
  | { do: 'probe_sidecar'; pid: number; address: string }
  | { do: 'subscribe' }
  /** Returns how often the firewall reported a removal since the last request. */
  | { do: 'removals' }
  | { do: 'write'; rules: FirewallRules; range?: string }
  | { do: 'remove'; range: string };

const [table = '', uid] = process.argv.slice(2);
const filter = createFirewall(table);
let open: Socket | undefined;
const heard = new Set<string>();
let removals = 0;

/** Listeners greet with the address that was called and the caller's, then repeat what they get, or `reset`. */
function listen({ host, port, udp }: Extract<Request, { do: 'listen' }>): Promise<string> {
  return new Promise((resolve, reject) => {
    if (udp) {
      const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
      socket.on('message', (_, from) => {
        heard.add(from.address);
        socket.send(`${host} < ${from.address}`, from.port, from.address);
      });
      socket.once('error', reject).bind(port, host, () => resolve('listening'));
      return;
    }
    const server = createServer((socket) => {
      socket.on('error', () => undefined);
      socket.write(`${socket.localAddress} < ${socket.remoteAddress}`);
      socket.on('data', (data) => (String(data) === 'reset' ? socket.resetAndDestroy() : socket.write(data)));
    });
    server.once('error', reject).listen(port, host, () => resolve('listening'));
  });
}

/** Connects, and returns the greeting; `refused`, or `silent` if there is no response. */
function dial({ host, port, from, fromPort = 0, udp, silentMs }: Dial, keep = false): Promise<string> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => finish('silent'), silentMs);
    const finish = (text: string): void => {
      clearTimeout(timer);
      resolve(text);
      if (!keep) end();
    };
    const failed = ({ code }: NodeJS.ErrnoException): void =>
      finish(code === 'ECONNREFUSED' ? 'refused' : String(code));
    let end = (): void => undefined;
    if (udp) {
      const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
      end = () => void socket.close();
      socket.on('error', failed).once('message', (text) => finish(text.toString()));
      const send = (): void => socket.connect(port, host, () => socket.send('?'));
      socket.bind(fromPort, from, send);
      return;
    }
    const socket = connect({ host, port, localPort: fromPort, ...(from !== undefined && { localAddress: from }) });
    end = () => void socket.destroy();
    socket.on('error', failed).once('data', (text) => finish(text.toString()));
    if (keep) open = socket;
  });
}

function say({ silentMs, text }: Extract<Request, { do: 'say' }>): Promise<string> {
  return new Promise((resolve) => {
    if (silentMs !== undefined) setTimeout(resolve, silentMs, 'silent');
    open?.once('data', (answer) => resolve(answer.toString())).once('close', () => resolve('closed'));
    open?.write(text);
  });
}

async function answer(request: Request): Promise<unknown> {
  switch (request.do) {
    case 'listen':
      return listen(request);
    case 'dial':
      return dial(request.to);
    case 'open':
      return dial(request.to, true);
    case 'heard':
      return [...heard];
    case 'say':
      return say(request);
    case 'view':
      return filter.view(request.range);
    case 'noted':
      return filter.notedCalls();
    case 'probe':
      return filter.probeLocalCall(request.pid, request.address);
    case 'probe_sidecar':
      return filter.probeSidecar(request.pid, request.address);
    case 'subscribe':
      filter.subscribe(() => removals++);
      return undefined;
    case 'removals': {
      const count = removals;
      removals = 0;
      return count;
    }
    case 'write':
      return filter.write(request.rules, request.range);
    case 'remove':
      return filter.remove(request.range);
  }
}

if (uid !== undefined) {
  process.setgroups?.([]);
  process.setuid?.(Number(uid));
}
for await (const line of createInterface({ input: process.stdin })) {
  const result = await answer(JSON.parse(line) as Request).then(
    (value) => ({ value }),
    (error: Error) => ({ error: error.message }),
  );
  process.stdout.write(`${JSON.stringify(result)}\n`);
}
process.exit();
