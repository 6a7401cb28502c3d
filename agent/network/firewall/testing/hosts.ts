// Network namespaces that stand for containers, and the processes in them, for tests of the firewall with real packets.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { entering, type HostNet, inNet, type Net } from '#testing/net.ts';
import { patienceMs } from '#testing/scratch.ts';
import type { Dial, Request } from './peer.ts';

export const table = 'photoncloud_test_node-1';
const peerProgram = join(import.meta.dirname, 'peer.ts');

/** A process in a namespace that does what the test asks. */
export class Peer {
  readonly #child;
  readonly #lines;

  constructor(netns: string, uid?: number) {
    const [enter, where] = entering(netns);
    const args = [where, process.execPath, peerProgram, table, ...(uid === undefined ? [] : [String(uid)])];
    this.#child = spawn(enter, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
  }

  async ask(request: Request): Promise<unknown> {
    this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    const { value: line } = await this.#lines.next();
    const { error, value } = JSON.parse(String(line)) as { error?: string; value?: unknown };
    if (error !== undefined) throw new Error(error);
    return value;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Programs that it has started. */
  get children(): number[] {
    const { pid } = this.#child;
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number);
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  dial(host: string, port: number, how: Partial<Dial> = {}): Promise<unknown> {
    return this.ask({ do: 'dial', to: { host, port, silentMs: patienceMs, ...how } });
  }

  /** For a connection that may get no response: dropped packets cause no event to wait for. */
  knock(host: string, port: number, how: Partial<Dial> = {}): Promise<unknown> {
    return this.dial(host, port, { silentMs: 700, ...how });
  }
}

interface Contained {
  name: string;
  /** The last byte of its address at the switch. */
  last: number;
  bridge: string;
  gateway: string;
  container: string;
}

/** Moves the cable of a host from the switch to a bridge of the machine. */
export async function contain(
  net: Net,
  machine: HostNet,
  { bridge, container, gateway, last, name }: Contained,
): Promise<HostNet> {
  const host = await net.addHost(name, last);
  await inNet(net.switchNs, 'ip', 'link', 'delete', host.port);
  await inNet(machine.netns, 'ip', 'link', 'add', bridge, 'type', 'bridge');
  await inNet(machine.netns, 'ip', 'addr', 'add', `${gateway}/26`, 'dev', bridge);
  await inNet(machine.netns, 'ip', 'link', 'set', bridge, 'up');
  const namespace = host.netns.split('/').at(-1) ?? '';
  await inNet(
    machine.netns,
    'ip',
    'link',
    'add',
    `v-${name}`,
    'type',
    'veth',
    'peer',
    'name',
    'eth0',
    'netns',
    namespace,
  );
  await inNet(machine.netns, 'ip', 'link', 'set', `v-${name}`, 'master', bridge, 'up');
  await inNet(host.netns, 'ip', 'addr', 'add', `${container}/26`, 'dev', 'eth0');
  await inNet(host.netns, 'ip', 'link', 'set', 'eth0', 'up');
  await inNet(host.netns, 'ip', 'route', 'add', 'default', 'via', gateway);
  return host;
}
