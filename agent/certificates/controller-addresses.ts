// Keeps the controllers that this node may ask: the configured ones, and the running ones from the store and from
// answers of controllers.
// Guarantees: learned addresses are saved for the next run. If no controller is known to run, the last known ones stay.
// The caller must: call close().
import { retryOnce } from '#platform/exceptions.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import type { Files, Log, Store } from '#platform/ports.ts';
import { parseRecords } from '#model/validation/parse-entry.ts';
import type { Controller } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { controllersToAsk, signingApis } from '#plan/certificates/controller-order.ts';
import { type Mirror, type MirrorPorts, openMirror } from '#store/mirror.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';

/** Parses a JSON list of addresses; undefined for any other text. */
function parseApis(text: string): string[] | undefined {
  const value = asJson(text);
  return Array.isArray(value) && value.every((value) => typeof value === 'string') ? value : undefined;
}

/** Returns the known controllers, for a program that runs without the agent. */
export async function readControllers({ controller, data_dir }: AgentConfig, files: Files): Promise<string[]> {
  const text = await files.read(pathsOf(data_dir).controllers);
  // The agent renames a damaged file and writes a new one.
  const living = unlessThrown(() => parseApis(text ?? '')) ?? [];
  return controllersToAsk({ configured: [controller?.api ?? []].flat(), living, answered: undefined });
}

export class KnownControllers {
  readonly #files: Files;
  readonly #log: Log;
  readonly #path: string;
  readonly #configured: readonly string[];
  #living: readonly string[];
  #answered: string | undefined;
  #mirror: Mirror | undefined;
  #saving = Promise.resolve();

  private constructor({ controller, data_dir }: AgentConfig, files: Files, log: Log, living: readonly string[]) {
    this.#files = files;
    this.#log = log;
    this.#path = pathsOf(data_dir).controllers;
    this.#configured = [controller?.api ?? []].flat();
    this.#living = living;
  }

  static async open(config: AgentConfig, files: StateFiles, log: Log): Promise<KnownControllers> {
    const living = await files.readAs(pathsOf(config.data_dir).controllers, parseApis);
    return new KnownControllers(config, files, log, living ?? []);
  }

  /** Returns the addresses of the controllers, in the order in which to ask them. */
  apis(): string[] {
    return controllersToAsk({ configured: this.#configured, living: this.#living, answered: this.#answered });
  }

  /** Notes that this controller has answered. `living`: the running controllers in its answer. */
  answered(api: string, living: readonly string[]): void {
    this.#answered = api;
    this.#learn(living);
  }

  /** Follows the controllers' records in the store, and passes them to `learnEndpoints`. */
  follow(
    store: Store,
    clusterId: string,
    ports: MirrorPorts & { learnEndpoints?: (running: Controller[]) => void },
  ): void {
    const prefix = prefixOf(clusterId, 'controller');
    // A separate mirror: the desired state must not depend on these records.
    const mirror = openMirror(store, [prefix], ports);
    this.#mirror = mirror;
    mirror.onChange(({ changes }) => {
      if (changes.length === 0) return;
      retryOnce('record', () => {
        const running = parseRecords(clusterId, 'controller', mirror.entries(prefix));
        this.#learn(signingApis(running));
        ports.learnEndpoints?.(running);
      });
    });
  }

  async close(): Promise<void> {
    this.#mirror?.close();
    await this.#saving;
  }

  /** Remembers and saves the addresses of the running controllers. An empty list changes nothing. */
  #learn(living: readonly string[]): void {
    if (living.length === 0 || JSON.stringify(living) === JSON.stringify(this.#living)) return;
    this.#living = living;
    this.#saving = this.#saving
      .then(() => this.#files.write(this.#path, `${JSON.stringify(living)}\n`, 0o600))
      .catch((thrown: unknown) => this.#log.warn({ err: thrown }, 'could not save the addresses of the controllers'));
  }
}
