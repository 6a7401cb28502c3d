// Follows the subsets of the instances that one service calls, by a connection to the sidecar of each. It needs the
// store only for their addresses.
// Guarantees: an instance that stays silent is in no subset. A connection that closes changes nothing before that: a
// sidecar that is replaced closes it. A service stays watched from its first call, as its connections may stay open for
// days.
import type { Socket } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import type { Address } from '#mesh-agent/config/config.ts';
import type { Discovery } from '#mesh-agent/discovery/discovery.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import type { Membership } from '#mesh-agent/io/server-names.ts';

export interface SubsetWatchesOptions {
  /** Asks the sidecar of an instance for its subset. Throws CallFailure. */
  connect: (service: string, address: Address) => Promise<Socket>;
  onChange: () => void;
  discovery: Discovery;
  clock: Clock;
  limits: Limits;
}

const what = 'subset';
/** Longer than two lines. */
const maxUnread = 128;

export class SubsetWatches {
  readonly #options: SubsetWatchesOptions;
  /** By service; the watches by instance id. */
  readonly #services = new Map<string, { unpin: () => void; watches: Map<string, Watch> }>();
  #isClosed = false;

  constructor(options: SubsetWatchesOptions) {
    this.#options = options;
  }

  /** Returns what an instance has reported; undefined until its first response is due. */
  membershipOf(service: string, instanceId: string): Membership | undefined {
    return this.#services.get(service)?.watches.get(instanceId)?.membership;
  }

  /** Watches the instances of a service from now on. */
  follow(service: string): void {
    if (this.#services.has(service) || this.#isClosed) return;
    this.#services.set(service, { unpin: this.#options.discovery.pin(service), watches: new Map() });
    this.changed();
  }

  /**
   * Keeps one watch for each instance of the followed services, and stops following a service that has no subset any
   * more. Call after a change of discovery.
   */
  changed(): void {
    const { discovery } = this.#options;
    for (const [service, { unpin, watches }] of this.#services) {
      const target = this.#isClosed ? undefined : discovery.watched(service);
      const endpoints = target?.subset === undefined ? undefined : target.endpoints;
      for (const [id, watch] of watches) {
        const { host, port } = watch.address;
        if (
          endpoints?.some(
            (endpoint) => endpoint.instanceId === id && endpoint.ip === host && endpoint.meshPort === port,
          )
        )
          continue;
        watches.delete(id);
        watch.close();
      }
      for (const { instanceId: id, ip: host, meshPort: port } of endpoints ?? [])
        if (port !== undefined && !watches.has(id)) watches.set(id, new Watch(this.#options, service, { host, port }));
      if (endpoints) continue;
      this.#services.delete(service);
      unpin();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.changed();
  }
}

/** The subset of one instance. */
class Watch {
  readonly address: Address;
  membership: Membership | undefined;
  readonly #options: SubsetWatchesOptions;
  readonly #ended = new AbortController();
  #stream: Socket | undefined;
  #cancelExpiry: () => void;

  constructor(options: SubsetWatchesOptions, service: string, address: Address) {
    const { clock, connect, limits } = options;
    const { signal } = this.#ended;
    this.address = address;
    this.#options = options;
    this.#cancelExpiry = this.#expireLater();
    keepRunning(clock, signal, what, async () => {
      for (;;) {
        this.#stream = await connect(service, address).catch(() => undefined);
        if (signal.aborted) return this.close();
        if (this.#stream) await this.#read(this.#stream);
        await clock.sleep(limits.subsetPauseMs, signal);
      }
    });
  }

  close(): void {
    this.#ended.abort();
    this.#cancelExpiry();
    this.#stream?.destroy();
  }

  /** Reads the membership that a peer announces, line by line, until the connection has closed. */
  #read(stream: Socket): Promise<void> {
    const { clock, limits } = this.#options;
    const resume = contain(what, stream, () => stream.resume());
    let unread = '';
    const onData = (text: string): void => {
      const lines = (unread + text).slice(-maxUnread).split('\n');
      unread = lines.pop() ?? '';
      const latestMembership = lines.at(-1);
      if (latestMembership === undefined) return;
      // Each change makes the caller check all its connections, which a hostile node must not cause at will.
      if (latestMembership !== this.membership) {
        stream.pause();
        clock.deadline(limits.subsetPauseMs / 10, resume);
      }
      this.#take(latestMembership);
    };
    stream.setEncoding('latin1').on('data', contain(what, stream, onData));
    stream.once('end', () => stream.destroy());
    return new Promise((resolve) => (stream.closed ? resolve() : stream.once('close', () => resolve())));
  }

  /** Stores a reported membership, restarts its expiry, and calls `onChange` if it differs. */
  #take(membership: Membership): void {
    this.#cancelExpiry();
    this.#cancelExpiry = this.#expireLater();
    if (membership === this.membership) return;
    this.membership = membership;
    this.#options.onChange();
  }

  /** Starts the timer after which a silent instance counts as in no subset (''). Returns a function that cancels it. */
  #expireLater(): () => void {
    const expire = (): void => {
      this.#stream?.destroy();
      this.#take('');
    };
    return this.#options.clock.deadline(this.#options.limits.subsetHoldsMs, contain(what, undefined, expire));
  }
}
