// Reports that the machine has rebooted, even if that was too short for the node to be lost.
// Guarantees: the saved boot is replaced only once the agent can write events, so a restart without the store loses no reboot. A failed
// write fails no pass.
import { isObject } from '#model/core/json.ts';
import { rebootEvents, type SavedBoot } from '#plan/loops/node/events.ts';
import type { EventRecorder } from '#store/events.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

type BootEventsOptions = Pick<AgentInterfaces, 'facts' | 'files' | 'log'> & { paths: AgentPaths };

function parseBoot(text: string): SavedBoot | undefined {
  const value: unknown = JSON.parse(text);
  return isObject(value) && typeof value['boot_id'] === 'string'
    ? { boot_id: value['boot_id'], is_running: value['is_running'] === true }
    : undefined;
}

/** Compares the machine's boot with the one that the previous run of the agent has saved. */
export class BootEvents implements Part {
  readonly #options: BootEventsOptions;
  readonly #events: EventRecorder;
  /** Until the first pass. */
  #previous: SavedBoot | undefined;
  /** Undefined until this run has saved the boot. */
  #isSavedAsRunning: boolean | undefined;

  constructor(options: BootEventsOptions, events: EventRecorder) {
    this.#options = options;
    this.#events = events;
  }

  async start(): Promise<void> {
    this.#previous = await this.#options.files.readAs(this.#options.paths.boot, parseBoot);
  }

  async follow({ snapshot: { isShuttingDown, nodeId, trustLevel }, work }: PassResult): Promise<void> {
    this.#events.note(rebootEvents(this.#previous, this.#options.facts.bootId, nodeId, work));
    this.#previous = undefined;
    if (trustLevel === 'trusted' || this.#isSavedAsRunning) await this.#save(!isShuttingDown);
  }

  async close(): Promise<void> {
    if (this.#isSavedAsRunning) await this.#save(false);
  }

  async #save(isRunning: boolean): Promise<void> {
    if (isRunning === this.#isSavedAsRunning) return;
    const { facts, files, log, paths } = this.#options;
    try {
      await files.write(paths.boot, `${JSON.stringify({ boot_id: facts.bootId, is_running: isRunning } satisfies SavedBoot)}\n`, 0o600);
      this.#isSavedAsRunning = isRunning;
    } catch (err) {
      log.debug({ err }, 'could not save the id of this boot; retrying');
    }
  }
}
