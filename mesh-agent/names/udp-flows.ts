// The UDP clients of one virtual address. Each client port has a connection of its own to the called service.
// Guarantees: a service has a limited number of them, and a new one ends only one of the same service; an idle one ends.
import type { Socket } from 'node:dgram';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { DatagramStream } from '#mesh-agent/io/datagram-stream.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import type { Caller } from './callers.ts';

/** As long as the kernel remembers the address translation of an idle client. */
const idleMs = 120_000;
/** Clients such as resolvers use a new port for each query. */
const mostOfCaller = 256;

interface Flow {
  stream: DatagramStream;
  idle: Alarm;
}

export class UdpFlows {
  readonly #socket: Socket;
  readonly #target: string;
  readonly #clock: Clock;
  /** By calling service, then by client; the least recently used first. */
  readonly #flows = new Map<string, Map<string, Flow>>();
  #isClosed = false;

  constructor(socket: Socket, target: string, clock: Clock) {
    this.#socket = socket;
    this.#target = target;
    this.#clock = clock;
  }

  pass(datagram: Buffer, caller: Caller, from: { address: string; port: number }): void {
    // No answer can be sent to this port.
    if (from.port === 0) return;
    const client = `${from.address}:${from.port}`;
    const own = this.#flows.get(caller.service) ?? new Map<string, Flow>();
    this.#flows.set(caller.service, own);
    const known = own.get(client);
    own.delete(client);
    const flow = known?.stream.isOpen ? known : this.#open(caller, from);
    if (!flow) return;
    if (flow !== known) flow.stream.once('close', () => own.get(client) === flow && own.delete(client));
    own.set(client, flow);
    flow.idle.set(idleMs);
    flow.stream.add(datagram);
    for (const [oldest, { stream }] of own) {
      if (own.size <= mostOfCaller) break;
      stream.leave();
      own.delete(oldest);
    }
  }

  /** Ends all connections. Call it before the socket closes. */
  close(): void {
    for (const own of this.#flows.values()) for (const { stream } of own.values()) stream.leave();
    this.#isClosed = true;
  }

  /** Undefined if the service has too many connections. */
  #open(caller: Caller, { address, port }: { address: string; port: number }): Flow | undefined {
    const stream = new DatagramStream((datagram, done) => {
      if (this.#isClosed) return done();
      idle.set(idleMs);
      this.#socket.send(datagram, port, address, done);
    });
    const idle = new Alarm(this.#clock, 'connection', stream, () => stream.leave());
    if (!caller.admits(stream)) return undefined;
    stream.once('close', () => idle.stop());
    contain('connection', stream, () => caller.carry(stream, this.#target))();
    return { stream, idle };
  }
}
