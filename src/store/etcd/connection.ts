// The connection to an etcd cluster: one client per endpoint, and calls go to the endpoint that answered last.
// Guarantees: every call ends by its deadline; a retry uses another endpoint; errors are PhotonErrors. New connections
// use renewed certificates and passwords within seconds; open calls and watches finish on the old connection. etcd3's
// own fault handling is off: its circuit breaker fails all calls after one failed read, and its retries send
// transactions twice.
import { isDeepStrictEqual } from 'node:util';
import { noop } from 'cockatiel';
import type { Etcd3, IOptions } from 'etcd3';
import { systemClock } from '#platform/time/clock.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { createClient } from './create-client.ts';
import { isTransient, storeError } from './errors.ts';
import { validityAdvice, readSecrets, type Secrets } from './credentials.ts';
import type { StoreOptions } from '#store/options.ts';

/** The name and the time limits of one call, in ms. */
export interface CallOptions {
  /** Names the call in errors. */
  what: string;
  where: string;
  /** Deadline of one attempt. */
  attemptMs: number;
  /** No retry starts after this; absent: no retries. */
  totalMs?: number;
  /** The call needs no permission, so its success does not end a refusal of other calls. */
  open?: boolean;
}

/** One attempt of a call. `deadline`: in ms since 1970. */
export type Call<T> = (
  client: Etcd3,
  limit: { deadline: number },
  member: { endpoint: string; secrets: Secrets },
) => Promise<T>;

/** The time limits of a call with a small response. */
export const shortCallMs = { attemptMs: 5_000, totalMs: 10_000 };

const grpcOptions = {
  'grpc.max_receive_message_length': 256 * 1024 * 1024,
  'grpc.max_send_message_length': 16 * 1024 * 1024,
  // With the default of 64 KiB, a long list over a slow network would wait for each piece.
  'grpc-node.flow_control_window': 4 * 1024 * 1024,
  // etcd closes connections with pings more often than every 5 s, or without an open call.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
  'grpc.keepalive_permit_without_calls': 0,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.min_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 2_000,
  'grpc.service_config_disable_resolution': 1,
};
/** The error of a TLS handshake with a server without TLS. */
const withoutTls = /wrong version number|packet length too long|ECONNRESET/;
const pauseMs = { first: 50, most: 1_000 };
/** How often calls check whether certificates were renewed. */
const checkEveryMs = 1_000;

/** How often the member of a stream is checked, and how long it may take to respond. */
const memberCheckMs = { every: 10_000, timeout: 5_000 };

/** The client to open a stream with, and functions to report its state. */
interface StreamSource {
  client: Etcd3;
  endpoint: string;
  opened(): void;
  failed(): void;
  unreachable(error: PhotonError): void;
  /** Checks whether this member serves no reads while another one does. `key`: one that the caller may read. */
  isLeftBehind(key: Buffer): Promise<boolean>;
}

/** The constructor throws `invalid_config` for unreadable credentials. The caller must call `close`. */
export class EtcdConnection {
  readonly #options: StoreOptions;
  #clients: readonly { client: Etcd3; endpoint: string }[];
  #secrets: Secrets;
  #checkedMs = performance.now();
  /** Why the renewed certificates or password are unusable. */
  #renewalError: PhotonError | undefined;
  readonly #retryTimeoutMs: number;
  readonly #contact: StoreOptions['contact'];
  #endpointIndex = 0;
  #closed = new AbortController();
  #failure: PhotonError | undefined;
  /** Cancels the deadline for the first response; set while calls wait and none has succeeded. */
  #cancelWait: (() => void) | undefined;
  #silent = false;
  /** The endpoint that `findServingMember` has found last. */
  #servingEndpoint: string | undefined;
  /** By endpoint: the last check, which its streams share. */
  readonly #memberChecks = new Map<string, { atMs: number; isLeftBehind: Promise<boolean> }>();

  constructor(options: StoreOptions) {
    this.#options = options;
    const endpoints = this.#secured(options.endpoints);
    this.#secrets = readSecrets({ ...options, endpoints });
    this.#retryTimeoutMs = options.retryTimeoutMs ?? Number.POSITIVE_INFINITY;
    this.#contact = options.contact;
    this.#clients = clientsOf(endpoints, this.#secrets);
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Runs one call, and retries connection errors and timeouts while there is time. */
  async call<T>(options: CallOptions, run: Call<T>): Promise<T> {
    const started = performance.now();
    const totalMs = Math.min(options.totalMs ?? 0, this.#retryTimeoutMs);
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.#attempt(options, run);
      } catch (thrown) {
        const error = asPhotonError(thrown);
        const pause = Math.min(pauseMs.most, pauseMs.first * 2 ** attempt) * (0.5 + Math.random());
        if (!isTransient(error) || performance.now() - started + pause >= totalMs) throw error;
        await systemClock.sleep(pause, this.#closed.signal).catch(() => undefined);
      }
    }
  }

  /**
   * Moves to a member that serves a short read of `key`, unless the current one has done so or is the only one. A
   * call with a long deadline needs this first: at a member that hangs, it would outlast the timeout of a command.
   */
  async findServingMember(key: Buffer, { what, where }: Pick<CallOptions, 'what' | 'where'>): Promise<void> {
    if (this.#clients.length === 1 || this.#clientAt(this.#endpointIndex).endpoint === this.#servingEndpoint) return;

    await this.call({ what, where, ...shortCallMs }, async ({ kv }, limit, { endpoint }) => {
      await kv.range({ key, count_only: true }, limit);
      this.#servingEndpoint = endpoint;
    });
  }

  /** Returns the source of a stream, which reports its state: an idle program has only streams to notice an outage. */
  stream(): StreamSource {
    this.#checkOpen();
    this.#renew();
    const at = this.#endpointIndex;
    const { client, endpoint } = this.#clientAt(at);
    return {
      client,
      endpoint,
      opened: () => {
        if (this.#failure?.code !== 'store_denied') this.#noteResponse();
      },
      failed: () => this.#switchEndpoint(at),
      unreachable: (error) => {
        this.#failure = this.#withAdvice(error);
        this.#startSilenceTimer();
      },
      isLeftBehind: (key) => this.#isLeftBehind(endpoint, key),
    };
  }

  close(): void {
    this.#closed.abort();
    this.#cancelWait?.();
    this.#contact?.onClose?.();
    for (const { client } of this.#clients) client.close();
  }

  /** Runs a call once at the current endpoint. After a transient failure, the next attempt uses another one. */
  async #attempt<T>(options: CallOptions, run: Call<T>): Promise<T> {
    this.#checkOpen();
    this.#renew();
    const at = this.#endpointIndex;
    const { client, endpoint } = this.#clientAt(at);
    this.#startSilenceTimer();
    try {
      const answer = await run(
        client,
        { deadline: Date.now() + options.attemptMs },
        { endpoint, secrets: this.#secrets },
      );
      if (endpoint.startsWith('https:')) this.#options.tls?.set();
      if (!options.open || this.#failure?.code !== 'store_denied') this.#noteResponse();
      return answer;
    } catch (thrown) {
      this.#checkOpen();
      const error = this.#withAdvice(storeError(thrown, options.what, options.where || endpoint, endpoint));
      this.#failure = error;
      if (isTransient(error)) this.#switchEndpoint(at);
      else if (error.code !== 'store_denied') this.#noteResponse();
      throw error;
    }
  }

  #isLeftBehind(endpoint: string, key: Buffer): Promise<boolean> {
    const last = this.#memberChecks.get(endpoint);
    if (last && performance.now() - last.atMs < memberCheckMs.every) return last.isLeftBehind;

    const isLeftBehind = this.#compareMembers(endpoint, key);
    this.#memberChecks.set(endpoint, { atMs: performance.now(), isLeftBehind });
    return isLeftBehind;
  }

  /** Checks whether this member serves no reads while another one does. */
  async #compareMembers(endpoint: string, key: Buffer): Promise<boolean> {
    const serves = ({ client }: { client: Etcd3 }): Promise<boolean> =>
      servesReads(client, key, { deadline: Date.now() + memberCheckMs.timeout });
    const own = this.#clients.find((member) => member.endpoint === endpoint);
    if (!own || this.#clients.length === 1 || (await serves(own))) return false;

    const others = this.#clients.filter((member) => member.endpoint !== endpoint);
    return (await Promise.all(others.map(serves))).includes(true);
  }

  #secured(endpoints: readonly string[]): readonly string[] {
    return this.#options.tls?.secured(endpoints) ?? endpoints;
  }

  /** Creates new clients if the endpoints, certificates or password have changed. */
  #renew(): void {
    const now = performance.now();
    if (now - this.#checkedMs < checkEveryMs) return;
    this.#checkedMs = now;
    const endpoints = this.#secured(this.#options.currentEndpoints?.() ?? this.#options.endpoints);
    let secrets: Secrets;
    try {
      secrets = readSecrets({ ...this.#options, endpoints });
      this.#renewalError = undefined;
    } catch (thrown) {
      // The files are incomplete or missing: keep the old ones in use.
      this.#renewalError = asPhotonError(thrown);
      return;
    }
    const oldClients = this.#clients;
    const hasSameEndpoints = endpoints.join() === oldClients.map(({ endpoint }) => endpoint).join();
    if (hasSameEndpoints && isDeepStrictEqual(secrets, this.#secrets)) return;
    this.#secrets = secrets;
    this.#clients = clientsOf(endpoints, secrets);
    this.#endpointIndex %= endpoints.length;
    // gRPC closes a connection after its last call.
    for (const { client } of oldClients) client.close();
  }

  /**
   * Adds a cause that is known here: gRPC often loses the reason of a closed connection, and etcd does not explain
   * refused certificates.
   */
  #withAdvice(error: PhotonError): PhotonError {
    if (error.code !== 'store_unreachable') return error;
    const next = this.#renewalError
      ? `The renewed credentials are unusable: ${this.#renewalError.explain()}`
      : (validityAdvice(this.#secrets, Date.now()) ??
        (withoutTls.test(error.message) ? this.#options.tls?.advice() : undefined));
    if (next === undefined) return error;
    const { message, where = '', cause } = error;
    return new PhotonError(error.code, message, { where, cause, next });
  }

  /**
   * Reports through `contact.onSilence` if the store does not respond in time, unless such a timer runs or has fired.
   */
  #startSilenceTimer(): void {
    const contact = this.#contact;
    if (!contact || this.#silent || this.#cancelWait) return;
    this.#cancelWait = systemClock.deadline(contact.silentMs, () => {
      this.#silent = true;
      contact.onSilence(this.#failure);
    });
  }

  #noteResponse(): void {
    this.#cancelWait?.();
    this.#cancelWait = undefined;
    this.#failure = undefined;
    if (!this.#silent) return;
    this.#silent = false;
    this.#contact?.onAnswer();
  }

  #clientAt(at: number): { client: Etcd3; endpoint: string } {
    const found = this.#clients[at];
    if (!found) throw new PhotonError('internal', `no etcd endpoint ${at}`);
    return found;
  }

  /** Switches to the next endpoint, and checks for renewed files and endpoints at once, as they may be the cause. */
  #switchEndpoint(at: number): void {
    this.#checkedMs = Number.NEGATIVE_INFINITY;
    if (this.#endpointIndex === at) this.#endpointIndex = (at + 1) % this.#clients.length;
  }

  #checkOpen(): void {
    if (this.#closed.signal.aborted) throw new PhotonError('aborted', 'the connection to etcd was closed');
  }
}

/**
 * Checks whether a member has all committed changes. One with a frozen disk, or without its peers, still responds to
 * pings and with its status, but cannot serve a linearizable read.
 */
export async function servesReads({ kv }: Etcd3, key: Buffer, limit: { deadline: number }): Promise<boolean> {
  try {
    await kv.range({ key, count_only: true }, limit);
    return true;
  } catch (thrown) {
    // etcd checks permissions only once it is up to date.
    return !isTransient(storeError(thrown, 'read', ''));
  }
}

function clientsOf(endpoints: readonly string[], secrets: Secrets): { client: Etcd3; endpoint: string }[] {
  const shared: Omit<IOptions, 'hosts'> = {
    faultHandling: { host: () => noop, global: noop },
    defaultCallOptions: (context) => (context.isStream ? {} : { deadline: Date.now() + 5_000 }),
    grpcOptions,
    ...secrets,
  };
  return endpoints.map((endpoint) => ({ endpoint, client: createClient(endpoint, shared) }));
}
