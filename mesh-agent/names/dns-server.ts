// Answers the DNS queries of this machine's containers: names of services by itself, others through the machine's resolvers.
// Guarantees: no message ends the process or makes it use more than a small, fixed amount of memory; a caller beyond its budget gets no
// answers, and the others do; queries from outside of the machine do not get here.
import type { Socket } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import type { AddressTable, StackNames } from './address-table.ts';
import type { Budget } from './caller-limits.ts';
import { answerTo, firstMessage, framed, maxQueryBytes, parseQuery, type Query, rcodes, refusal } from './dns-message.ts';
import { Forwarder, type ForwarderOptions } from './forwarder.ts';
import { answerLocally, type Local } from './zone.ts';

/** The sender of a query. */
export interface Client {
  /** Name of the calling service; empty for the machine itself. */
  caller: string;
  /** Its address, if it is a container on a bridge. */
  container?: string;
  addresses: AddressTable;
  names: NamesOfCaller;
  /** The caller is internal, or has DNS servers of its own. It asks these itself, so the sidecar connects to no address that it chose. */
  hasOwnServers?: boolean;
}

/** Host names that only the caller's stack knows. */
export interface NamesOfCaller {
  /** Undefined if they are not loaded yet. */
  current: () => StackNames | undefined;
  /** Resolves when they are loaded, or after `ms`. */
  loaded: (ms: number) => Promise<void>;
}

/** What became of a query, for the metrics. */
type Result = 'service' | 'absent' | 'unknown' | 'forwarded' | 'refused' | 'failed' | 'malformed' | 'over_budget';

export interface DnsServerOptions extends ForwarderOptions {
  budget: Budget;
  metrics: MeshMetrics;
}

/** Over UDP. Longer queries would fill the buffer of the machine's resolver, which all callers share. */
const maxForwardedBytes = 512;
const idleMs = 10_000;
/** How long a query waits for the first list of addresses. */
const loadedMs = 2000;

export class DnsServer {
  readonly #clock: Clock;
  readonly #metrics: MeshMetrics;
  readonly #forwarder: Forwarder;
  readonly #budget: Budget;

  constructor(options: DnsServerOptions) {
    this.#clock = options.clock;
    this.#metrics = options.metrics;
    this.#forwarder = new Forwarder(options);
    this.#budget = options.budget;
  }

  /** Checks whether the caller may send another query now. Asked first, as this decides what a flood costs. */
  admits({ caller }: Client): boolean {
    const isWithin = this.#budget.takeQuery(caller);
    if (!isWithin) this.#counted('over_budget', undefined);
    return isWithin;
  }

  /** Returns the answer, or undefined if there is none. */
  async answer(packet: Buffer, client: Client, isLong: boolean): Promise<Buffer | undefined> {
    const query = parseQuery(packet);
    if (query === undefined) return this.#counted('malformed', undefined);
    if (typeof query === 'number') return this.#counted('malformed', refusal(packet, query));
    const local = await this.#answerLocally(query, client);
    if (local) return this.#counted(local.result, local.answer);
    return client.hasOwnServers ? this.#counted('refused', answerTo(query, rcodes.refused)) : this.#forward(query, client, isLong);
  }

  /** Answers the queries of a connection, one after another, until the client ends it or is silent. */
  async serve(socket: Socket, client: Client): Promise<void> {
    const idle = new Alarm(this.#clock, 'dns', socket, () => socket.destroy());
    socket.once('close', () => idle.stop());
    idle.set(idleMs);
    try {
      await this.#budget.during(client.caller, 'dnsConnections', () => this.#serve(socket, client, idle));
    } catch (thrown) {
      // The client has disconnected, or was silent.
      if (!socket.destroyed) throw thrown;
    }
    socket.destroySoon();
  }

  async #serve(socket: Socket, client: Client, idle: Alarm): Promise<void> {
    let received = Buffer.alloc(0);
    // Reads on only after an answer was sent, so that nothing accumulates here.
    for await (const part of socket.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      idle.set(idleMs);
      received = Buffer.concat([received, part]);
      for (let message = firstMessage(received); message; message = firstMessage(received)) {
        received = received.subarray(message.length + 2);
        const answer = this.admits(client) ? await this.answer(message, client, true) : undefined;
        if (!answer || !(await written(socket, framed(answer)))) return;
        idle.set(idleMs);
      }
      if (received.length >= 2 && received.readUInt16BE(0) > maxQueryBytes) return;
    }
  }

  async #answerLocally(query: Query, { addresses, caller, container, names }: Client): Promise<Local | undefined> {
    const asker = container === undefined ? undefined : { service: caller, address: container };
    const local = answerLocally(query, addresses, names.current(), asker);
    if (local?.result !== 'unknown') return local;
    // The sidecar has just started, without saved addresses.
    await this.#budget.during(caller, 'forwarded', () => names.loaded(loadedMs));
    return answerLocally(query, addresses, names.current(), asker);
  }

  async #forward(query: Query, { caller }: Client, isLong: boolean): Promise<Buffer | undefined> {
    if (!isLong && query.packet.length > maxForwardedBytes) return this.#counted('malformed', answerTo(query, rcodes.failed));
    const answer = await this.#budget.during(caller, 'forwarded', () => this.#forwarder.forward({ ...query, isLong }));
    return answer ? this.#counted('forwarded', answer) : this.#counted('failed', answerTo(query, rcodes.failed));
  }

  #counted(result: Result, answer: Buffer | undefined): Buffer | undefined {
    this.#metrics.dnsQueries.inc({ result });
    return answer;
  }
}

/** Resolves to false if the connection has closed. */
function written(socket: Socket, bytes: Buffer): Promise<boolean> {
  return new Promise((resolve) => {
    socket.write(
      bytes,
      contain('dns', socket, (error?: Error | null) => resolve(!error)),
    );
  });
}
