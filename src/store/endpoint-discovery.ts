// Finds the store's endpoints: as configured, until a controller reports that the store has moved or has other members.
// Guarantees: asks only while the store does not respond or refuses, and never after close; the next calls use new
// endpoints. No response leads from https to http.
import type { BasePorts } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Controller } from '#model/core/generated.ts';
import { reportedEndpoints } from '#plan/store/reported-endpoints.ts';
import { type StoreOptions, logContact } from './options.ts';
import type { TlsPin } from './tls-pin.ts';

/** Where the endpoints come from, and where new ones are kept. */
export interface EndpointDiscoveryOptions extends BasePorts {
  /** The configured endpoints. */
  endpoints: readonly string[];
  /** Asks for the current endpoints; undefined if they are unknown. */
  find: () => Promise<readonly string[] | undefined>;
  /** Saves new endpoints for the next start. */
  save?: (endpoints: readonly string[]) => Promise<void>;
  tls: TlsPin;
}

/** Returns the endpoints that `save` stored, or the configured ones if the configuration has changed since. */
export function savedEndpoints(saved: unknown, configured: readonly string[]): readonly string[] {
  const { configured: savedFor, endpoints } = (saved ?? {}) as { configured?: unknown; endpoints?: unknown };
  const isOurs = JSON.stringify(savedFor) === JSON.stringify(configured);
  return isOurs && Array.isArray(endpoints) && endpoints.length > 0 ? endpoints.map(String) : configured;
}

/** The first request comes late enough for a store that only restarts. */
const askMs = { first: 1_000, most: 30_000 };

/** The current endpoints of the store. Searches for new ones while the store is unreachable. */
export class EndpointDiscovery {
  readonly #options: EndpointDiscoveryOptions;
  #endpoints: readonly string[];
  /** Set while the store does not respond, or refuses. */
  #search: AbortController | undefined;
  #saving: Promise<unknown> = Promise.resolve();

  constructor(options: EndpointDiscoveryOptions) {
    this.#options = options;
    this.#endpoints = options.endpoints;
  }

  get endpoints(): readonly string[] {
    return this.#options.tls.secured(this.#endpoints);
  }

  /** Returns the options to open a connection with. */
  connection(): Pick<StoreOptions, 'endpoints' | 'currentEndpoints' | 'contact'> {
    const currentEndpoints = (): readonly string[] => this.endpoints;
    const { contact } = logContact(this.#options.log, currentEndpoints);
    return {
      endpoints: this.endpoints,
      currentEndpoints,
      contact: {
        ...contact,
        onSilence: (failure) => {
          contact.onSilence(failure);
          this.#search ??= this.#startSearch();
        },
        onAnswer: () => {
          contact.onAnswer();
          this.#stopSearch();
        },
        onClose: () => this.#stopSearch(),
      },
    };
  }

  /** Takes the members that the running controllers report, so that they are known before one is lost. */
  learn(controllers: readonly Controller[]): void {
    const { log, save, tls } = this.#options;
    const found = tls.secured(reportedEndpoints(this.endpoints, controllers) ?? this.endpoints);
    // Another order alone is not worth new connections.
    if (found.toSorted().join() === this.endpoints.toSorted().join()) return;
    log.info({ from: this.endpoints, to: found }, 'the members of the store have changed');
    this.#endpoints = found;
    this.#saving = this.#saving
      .then(() => save?.(found))
      .catch((err: unknown) => log.warn({ err }, "could not save the store's endpoints"));
  }

  #stopSearch(): void {
    this.#search?.abort();
    this.#search = undefined;
  }

  #startSearch(): AbortController {
    const search = new AbortController();
    // The loop ends only when its sleep is aborted.
    this.#ask(search.signal).catch((thrown: unknown) => {
      if (!search.signal.aborted) this.#options.log.error({ err: thrown }, "stopped asking for the store's endpoints");
    });
    return search;
  }

  /** Asks with growing pauses where the store is, and adopts and saves new endpoints, until the signal fires. */
  async #ask(signal: AbortSignal): Promise<never> {
    const { clock, random, find, save, tls, log } = this.#options;
    let lastLogged = '';
    for (let pauseMs = askMs.first; ; pauseMs = Math.min(askMs.most, pauseMs * 2)) {
      await clock.sleep(jittered(random, pauseMs, 0.5), signal);
      try {
        const found = tls.secured((await find()) ?? []);
        if (found.length === 0 || found.join() === this.endpoints.join()) continue;
        log.warn({ from: this.endpoints, to: found }, 'the store has moved');
        this.#endpoints = found;
        await save?.(found);
      } catch (thrown) {
        const error = asPhotonError(thrown);
        const level = error.class === 'terminal' ? 'error' : 'info';
        if (error.code !== lastLogged)
          log[level]({ code: error.code }, `could not find out where the store is: ${error.explain()}`);
        lastLogged = error.code;
      }
    }
  }
}
