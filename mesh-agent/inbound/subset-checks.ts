// Finds the subset of one instance by the checks of its app. It needs neither the agent nor the store.
// Guarantees: connects only to ports that the instance declares. A result expires, so an instance is in no subset after
// a pause of this process, until the next check has passed.
import type { Subset } from '#model/core/generated.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Log } from '#platform/ports.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import { type Address, formatAddress, type InstanceConfig } from '#mesh-agent/config/config.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { firstSubset, type Membership, subsetIn } from '#mesh-agent/io/server-names.ts';
import { openTcp } from '#mesh-agent/outbound/dial.ts';

export interface SubsetChecksOptions {
  /** The current ports of the instance, its main port first. */
  ports: () => readonly InstanceConfig[];
  /** Called after each round of checks, and after the end. */
  onChecked: () => void;
  clock: Clock;
  limits: Limits;
  log: Log;
}

const what = 'subset';
const maxResponseLength = 65_536;
/** While the instance is in no subset. */
const logEveryMs = 60_000;

export class SubsetChecks {
  readonly #options: SubsetChecksOptions;
  readonly #closed = new AbortController();
  readonly #firstRound = Promise.withResolvers<void>();
  /** Resolves after the first round. */
  readonly checked = this.#firstRound.promise;
  #result = { membership: '', untilMs: 0 };
  #lastLogKey: string | undefined;

  constructor(options: SubsetChecksOptions) {
    this.#options = options;
    keepRunning(options.clock, this.#closed.signal, what, () => this.#run());
  }

  /**
   * Returns the instance's subset by the last round of checks; '' (none) if that result has expired, or after `close`.
   */
  get membership(): Membership {
    return this.#options.clock.monotonic() < this.#result.untilMs && !this.#closed.signal.aborted
      ? this.#result.membership
      : '';
  }

  close(): void {
    this.#closed.abort();
    this.#options.onChecked();
  }

  /**
   * Checks at intervals which subset the instance belongs to, until `close`. Logs each change, and once a minute while
   * it is in none.
   */
  async #run(): Promise<void> {
    const { clock, limits, log, onChecked } = this.#options;
    for (;;) {
      const { membership, responses } = await this.#check().finally(this.#firstRound.resolve);
      this.#result = { membership, untilMs: clock.monotonic() + limits.subsetHoldsMs };
      onChecked();
      const logKey = membership || String(Math.floor(clock.monotonic() / logEveryMs));
      if (logKey !== this.#lastLogKey)
        log.info({ responses }, membership ? `in the subset ${subsetIn(membership)}` : 'in no subset');
      this.#lastLogKey = logKey;
      await clock.sleep(limits.subsetPauseMs, this.#closed.signal);
    }
  }

  /**
   * Runs the checks of the instance's subsets in order, within one shared deadline, and returns the first subset that
   * passes; '' if none does. The first subset in the list gets the `firstSubset` mark. `responses` has the beginning of
   * each failed response, for the log.
   */
  async #check(): Promise<{ membership: Membership; responses: string[] }> {
    const { clock, limits, ports } = this.#options;
    const untilMs = clock.monotonic() + limits.subsetCheckMs;
    const responses: string[] = [];
    for (const [index, subset] of (ports()[0]?.subsets ?? []).entries()) {
      const app = (ports().find(({ port }) => port === subset.port) ?? ports()[0])?.app;
      if (!app || clock.monotonic() >= untilMs) break;
      const response = await probe(clock, app, subset, untilMs).catch((error: Error) => error);
      const isValid = typeof response === 'string' && clock.monotonic() < untilMs;
      if (isValid && passes(subset, response))
        return { membership: `${index === 0 ? firstSubset : ''}${subset.name}`, responses };
      const text = typeof response === 'string' ? response : response.message;
      responses.push(`${subset.name}: ${text.slice(0, 200).replaceAll(/\s+/g, ' ') || 'no response'}`);
    }
    return { membership: '', responses };
  }
}

/** Checks whether a response contains the expected text or, if the subset expects none, has HTTP status 200. */
function passes({ expect }: Subset, response: string): boolean {
  return expect === undefined ? /^HTTP\/1\.\d 200\s/.test(response) : response.includes(expect);
}

/**
 * Sends a subset's check to the app: its `send` text, or else an HTTP GET. Resolves with the response as soon as that
 * decides the check (the first line for HTTP), or with what has arrived when the connection closes, at the latest at
 * `untilMs` (monotonic). It keeps reading afterwards, because apps log a connection that is reset.
 */
async function probe(clock: Clock, app: Address, subset: Subset, untilMs: number): Promise<string> {
  const socket = await openTcp(clock, app, untilMs - clock.monotonic());
  const { promise, resolve } = Promise.withResolvers<string>();
  const cancelTimeout = clock.deadline(untilMs - clock.monotonic(), () => socket.destroy());
  let response = '';
  const onData = (text: string): void => {
    response += text;
    const isDecided = subset.send === undefined ? response.includes('\n') : passes(subset, response);
    if (isDecided) resolve(response);
    if (response.length > maxResponseLength) socket.destroy();
  };
  socket.setEncoding('utf8').on('data', contain(what, socket, onData));
  socket.once('end', () => socket.destroy());
  socket.once('close', () => {
    cancelTimeout();
    resolve(response);
  });
  // A half-close after the text makes the app close the connection. Not for HTTP: some servers would cancel the
  // request.
  if (subset.send !== undefined) socket.end(subset.send);
  else
    socket.write(`GET ${subset.path} HTTP/1.0\r\nhost: ${formatAddress(app)}\r\nuser-agent: photoncloud-probe\r\n\r\n`);
  return promise;
}
