// Answers the DNS queries of this machine's containers: names of services by itself, others through the machine's
// resolvers.
// Guarantees: no message ends the process or makes it use more than a small, fixed amount of memory; a caller beyond
// its budget gets no answers, and the others do; queries from outside of the machine do not get here.
import type { Socket } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import type { Target } from '#mesh-agent/discovery/discovery.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import type { AddressTable, StackNames } from './address-table.ts';
import type { Budget } from './caller-limits.ts';
import { mayBePublic } from './compose-names.ts';
import {
  answerTo,
  firstMessage,
  framed,
  maxQueryBytes,
  parseQuery,
  type Query,
  rcodeOf,
  rcodes,
  refusal,
} from './dns-message.ts';
import { Forwarder, type ForwarderOptions } from './forwarder.ts';
import { answerComposeName, answerLocally, type Asker, type Local } from './zone.ts';

/** The sender of a query. */
export interface Client {
  /** Name of the calling service; empty for the machine itself. */
  caller: string;
  /** Its address, if it is a container on a bridge. */
  container?: string;
  addresses: AddressTable;
  names: NamesOfCaller;
  /**
   * The caller is internal, or has DNS servers of its own. It asks these itself, so the sidecar connects to no address
   * that it chose.
   */
  hasOwnServers?: boolean;
}

/** Host names that only the caller's stack knows. */
export interface NamesOfCaller {
  /** Undefined if they are not loaded yet. */
  current: () => StackNames | undefined;
  /** Resolves when they are loaded, or after `ms`. */
  loaded: (ms: number) => Promise<void>;
  /** Returns the instances of a service, and waits for them up to `ms`. Absent for the machine itself. */
  target?: (service: string, ms: number) => Promise<Target | undefined>;
}

/** What became of a query, for the metrics. */
type Result = 'service' | 'absent' | 'unknown' | 'forwarded' | 'refused' | 'failed' | 'malformed' | 'over_budget';

interface Answered {
  result: Result;
  answer: Buffer;
}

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
    if (!isWithin) this.#countResult('over_budget', undefined);
    return isWithin;
  }

  /**
   * Returns the response to a DNS query, and counts its result. Names of the cluster are answered here, and others by
   * the machine's resolvers. Returns undefined for a packet that must be ignored.
   */
  async answer(packet: Buffer, client: Client, isTcp: boolean): Promise<Buffer | undefined> {
    const query = parseQuery(packet);
    if (query === undefined) return this.#countResult('malformed', undefined);
    if (typeof query === 'number') return this.#countResult('malformed', refusal(packet, query));
    const { result, answer } =
      (await this.#answerLocally(query, client)) ?? (await this.#answerOther(query, client, isTcp));
    return this.#countResult(result, answer);
  }

  /**
   * Serves DNS on a TCP connection until the client ends it or is idle for `idleMs`, and then closes it. If the caller
   * has too many connections, it closes this one at once.
   */
  async serve(socket: Socket, client: Client): Promise<void> {
    const idle = new Alarm(this.#clock, 'dns', socket, () => socket.destroy());
    socket.once('close', () => idle.stop());
    idle.set(idleMs);
    try {
      await this.#budget.during(client.caller, 'dnsConnections', () => this.#answerQueries(socket, client, idle));
    } catch (thrown) {
      // The client has disconnected, or was silent.
      if (!socket.destroyed) throw thrown;
    }
    socket.destroySoon();
  }

  /**
   * Answers the DNS queries of a TCP connection, one at a time. Returns early if the caller exceeds its rate, if a
   * message is too long or gets no response, or if a write fails.
   */
  async #answerQueries(socket: Socket, client: Client, idle: Alarm): Promise<void> {
    const isTcp = true;
    let received = Buffer.alloc(0);
    // Reads on only after an answer was sent, so that nothing accumulates here.
    for await (const part of socket.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      idle.set(idleMs);
      received = Buffer.concat([received, part]);
      for (let message = firstMessage(received); message; message = firstMessage(received)) {
        received = received.subarray(message.length + 2);
        const answer = this.admits(client) ? await this.answer(message, client, isTcp) : undefined;
        if (!answer || !(await writeAndWait(socket, framed(answer)))) return;
        idle.set(idleMs);
      }
      if (received.length >= 2 && received.readUInt16BE(0) > maxQueryBytes) return;
    }
  }

  /**
   * Answers a name of the cluster; undefined for other names. If the addresses are not loaded yet, it waits for them
   * for up to `loadedMs`, which counts against the caller's limit of forwarded queries.
   */
  async #answerLocally(query: Query, client: Client): Promise<Local | undefined> {
    const { addresses, caller, names } = client;
    const asker = askerOf(client);
    const local = answerLocally(query, addresses, names.current(), asker);
    if (local?.result !== 'unknown') return local;
    // The sidecar has just started, without saved addresses.
    await this.#budget.during(caller, 'forwarded', () => names.loaded(loadedMs));
    return answerLocally(query, addresses, names.current(), asker);
  }

  /**
   * Answers a name that no service has: as a name of Docker Compose, or by the machine's resolvers. A name that may be
   * public goes to the resolvers first, and counts as a Compose name only after NXDOMAIN: a deployer can name a network
   * `com`, and must not take over public names that way.
   */
  async #answerOther(query: Query, client: Client, isTcp: boolean): Promise<Answered> {
    const publicAnswer = mayBePublic(query.name) ? await this.#forward(query, client, isTcp) : undefined;
    if (publicAnswer && rcodeOf(publicAnswer.answer) !== rcodes.noSuchName) return publicAnswer;
    return (await this.#answerComposeName(query, client)) ?? publicAnswer ?? this.#forward(query, client, isTcp);
  }

  /**
   * Answers a name of Docker Compose, such as `shop-api-2`; undefined for any other name, and for the machine itself as
   * the client. For the name of one replica, it first loads the service's instances.
   */
  async #answerComposeName(query: Query, client: Client): Promise<Local | undefined> {
    const { addresses, caller, names } = client;
    const name = addresses.composeName(query.name, caller);
    const loadInstances = names.target;
    if (!name || !loadInstances) return undefined;
    const target =
      name.slot === undefined
        ? undefined
        : await this.#budget.during(caller, 'forwarded', () => loadInstances(name.service, loadedMs));
    return answerComposeName(query, name, { table: addresses, asker: askerOf(client), target });
  }

  /**
   * Forwards a query to the machine's resolvers. Responds with REFUSED if the caller must not use them, and with
   * SERVFAIL if a UDP query is too long, if the caller is at its limit, or if no resolver responds.
   */
  async #forward(query: Query, { caller, hasOwnServers }: Client, isTcp: boolean): Promise<Answered> {
    if (hasOwnServers) return { result: 'refused', answer: answerTo(query, rcodes.refused) };
    if (!isTcp && query.packet.length > maxForwardedBytes)
      return { result: 'malformed', answer: answerTo(query, rcodes.failed) };
    const answer = await this.#budget.during(caller, 'forwarded', () =>
      this.#forwarder.forward({ ...query, isLong: isTcp }),
    );
    return answer ? { result: 'forwarded', answer } : { result: 'failed', answer: answerTo(query, rcodes.failed) };
  }

  #countResult(result: Result, answer: Buffer | undefined): Buffer | undefined {
    this.#metrics.dnsQueries.inc({ result });
    return answer;
  }
}

function askerOf({ caller, container }: Client): Asker | undefined {
  return container === undefined ? undefined : { service: caller, address: container };
}

/** Writes bytes to a socket. Resolves to false if the connection has closed. */
function writeAndWait(socket: Socket, bytes: Buffer): Promise<boolean> {
  return new Promise((resolve) => {
    socket.write(
      bytes,
      contain('dns', socket, (error?: Error | null) => resolve(!error)),
    );
  });
}
