// The UDP clients of one virtual address, or of a route. Each client port has a connection of its own to the called
// service.
// Guarantees: a caller has a limited number of them, and a new one ends one of another caller only if all together are
// at their limit; an idle one ends.
import type { Socket } from 'node:dgram';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { DatagramStream } from '#mesh-agent/io/datagram-stream.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import type { Caller } from './callers.ts';

/** As long as the kernel remembers the address translation of an idle client. */
const idleMs = 120_000;
/** Clients such as resolvers use a new port for each query, so the least recently used flows make room. */
const maxOfServices = { ofCaller: 256, inAll: Number.POSITIVE_INFINITY };

type Sender = Pick<Caller, 'admits' | 'carry' | 'service'>;

interface Flow {
  caller: string;
  client: string;
  stream: DatagramStream;
  idle: Alarm;
}

export class UdpFlows {
  readonly #socket: Socket;
  readonly #target: string;
  readonly #clock: Clock;
  readonly #maxFlows: typeof maxOfServices;
  /** By caller, then by client; the least recently used first. */
  readonly #flows = new Map<string, Map<string, Flow>>();
  /** In the same order. */
  readonly #all = new Set<Flow>();
  #isClosed = false;

  constructor(socket: Socket, target: string, clock: Clock, maxFlows = maxOfServices) {
    this.#socket = socket;
    this.#target = target;
    this.#clock = clock;
    this.#maxFlows = maxFlows;
  }

  /**
   * Forwards a datagram in its sender's flow, and opens one if needed. Beyond the limits, it ends the least recently
   * used flow.
   */
  pass(datagram: Buffer, caller: Sender, from: { address: string; port: number }): void {
    // No response can be sent to this port.
    if (from.port === 0) return;
    const known = this.#flows.get(caller.service)?.get(`${from.address}:${from.port}`);
    // Removed and added again, so that it becomes the most recently used.
    if (known) this.#forget(known);
    const flow = known?.stream.isOpen ? known : this.#open(caller, from);
    if (!flow) return;

    const callerFlows = this.#flows.get(flow.caller) ?? new Map<string, Flow>();
    callerFlows.set(flow.client, flow);
    this.#flows.set(flow.caller, callerFlows);
    this.#all.add(flow);
    flow.idle.set(idleMs);
    flow.stream.add(datagram);

    let oldest: Flow | undefined;
    if (callerFlows.size > this.#maxFlows.ofCaller) [oldest] = callerFlows.values();
    else if (this.#all.size > this.#maxFlows.inAll) [oldest] = this.#all;
    oldest?.stream.leave();
    if (oldest) this.#forget(oldest);
  }

  /** Removes a flow from the indexes, without ending it. */
  #forget(flow: Flow): void {
    const callerFlows = this.#flows.get(flow.caller);
    // If it was removed before, a newer flow may have its client's key.
    const wasListed = this.#all.delete(flow);
    if (!wasListed || !callerFlows) return;

    const wasRemoved = callerFlows.delete(flow.client);
    if (wasRemoved && callerFlows.size === 0) this.#flows.delete(flow.caller);
  }

  /** Ends all connections. Call it before the socket closes. */
  close(): void {
    for (const { stream } of this.#all) stream.leave();
    this.#isClosed = true;
  }

  /**
   * Opens the flow of a UDP client: a stream that carries its datagrams to the target, and the responses back, until it
   * is idle for `idleMs`. Returns undefined if the caller has too many connections.
   */
  #open(caller: Sender, { address, port }: { address: string; port: number }): Flow | undefined {
    const stream = new DatagramStream((datagram, done) => {
      if (this.#isClosed) return done();
      idle.set(idleMs);
      this.#socket.send(datagram, port, address, done);
    });
    const idle = new Alarm(this.#clock, 'connection', stream, () => stream.leave());
    if (!caller.admits(stream)) return undefined;
    const flow = { caller: caller.service, client: `${address}:${port}`, stream, idle };
    stream.once('close', () => {
      idle.stop();
      this.#forget(flow);
    });
    contain('connection', stream, () => caller.carry(stream, this.#target))();
    return flow;
  }
}
