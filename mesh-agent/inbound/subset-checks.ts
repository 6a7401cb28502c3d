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
  readonly #ended = new AbortController();
  readonly #first = Promise.withResolvers<void>();
  /** Resolves after the first round. */
  readonly checked = this.#first.promise;
  #result = { membership: '', untilMs: 0 };
  #logged: string | undefined;

  constructor(options: SubsetChecksOptions) {
    this.#options = options;
    keepRunning(options.clock, this.#ended.signal, what, () => this.#run());
  }

  get membership(): Membership {
    return this.#options.clock.monotonic() < this.#result.untilMs && !this.#ended.signal.aborted
      ? this.#result.membership
      : '';
  }

  close(): void {
    this.#ended.abort();
    this.#options.onChecked();
  }

  /** Checks at intervals which subset the instance belongs to, until it ends. */
  async #run(): Promise<void> {
    const { clock, limits, log, onChecked } = this.#options;
    for (;;) {
      const { membership, responses } = await this.#check().finally(this.#first.resolve);
      this.#result = { membership, untilMs: clock.monotonic() + limits.subsetHoldsMs };
      onChecked();
      const state = membership || String(Math.floor(clock.monotonic() / logEveryMs));
      if (state !== this.#logged)
        log.info({ responses }, membership ? `in the subset ${subsetIn(membership)}` : 'in no subset');
      this.#logged = state;
      await clock.sleep(limits.subsetPauseMs, this.#ended.signal);
    }
  }

  /** Returns the result of one round, with the beginning of each response that did not pass. */
  async #check(): Promise<{ membership: Membership; responses: string[] }> {
    const { clock, limits, ports } = this.#options;
    const untilMs = clock.monotonic() + limits.subsetCheckMs;
    const responses: string[] = [];
    for (const [at, subset] of (ports()[0]?.subsets ?? []).entries()) {
      const app = (ports().find(({ port }) => port === subset.port) ?? ports()[0])?.app;
      if (!app || clock.monotonic() >= untilMs) break;
      const response = await ask(clock, app, subset, untilMs).catch((error: Error) => error);
      const isValid = typeof response === 'string' && clock.monotonic() < untilMs;
      if (isValid && passes(subset, response))
        return { membership: `${at === 0 ? firstSubset : ''}${subset.name}`, responses };
      const text = typeof response === 'string' ? response : response.message;
      responses.push(`${subset.name}: ${text.slice(0, 200).replaceAll(/\s+/g, ' ') || 'no response'}`);
    }
    return { membership: '', responses };
  }
}

function passes({ expect }: Subset, response: string): boolean {
  return expect === undefined ? /^HTTP\/1\.\d 200\s/.test(response) : response.includes(expect);
}

/**
 * Returns as much of the response as decides the check. Reads on until its end: apps log a connection that is reset.
 */
async function ask(clock: Clock, app: Address, subset: Subset, untilMs: number): Promise<string> {
  const socket = await openTcp(clock, app, untilMs - clock.monotonic());
  const { promise, resolve } = Promise.withResolvers<string>();
  const cancel = clock.deadline(untilMs - clock.monotonic(), () => socket.destroy());
  let response = '';
  const take = (text: string): void => {
    response += text;
    if (subset.send === undefined ? response.includes('\n') : passes(subset, response)) resolve(response);
    if (response.length > maxResponseLength) socket.destroy();
  };
  socket.setEncoding('utf8').on('data', contain(what, socket, take));
  socket.once('end', () => socket.destroy());
  socket.once('close', () => (cancel(), resolve(response)));
  // The end of the text makes the app close the connection. Some HTTP servers would cancel the request.
  if (subset.send !== undefined) socket.end(subset.send);
  else
    socket.write(`GET ${subset.path} HTTP/1.0\r\nhost: ${formatAddress(app)}\r\nuser-agent: photoncloud-probe\r\n\r\n`);
  return promise;
}
