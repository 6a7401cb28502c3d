// Reports that the machine has rebooted, even if that was too short for the node to be lost.
// Guarantees: the saved boot is replaced only once the agent can write events, so a restart without the store loses no
// reboot. A failed write fails no pass.
import { isObject } from '#model/core/json.ts';
import { rebootEvents, type SavedBoot } from '#plan/loops/node/events.ts';
import type { EventRecorder } from '#store/events.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

type BootEventsOptions = Pick<AgentInterfaces, 'facts' | 'files' | 'log'> & { paths: AgentPaths };

function parseBootId(text: string): string | undefined {
  const value: unknown = JSON.parse(text);
  return isObject(value) && typeof value['boot_id'] === 'string' ? value['boot_id'] : undefined;
}

/** Compares the machine's boot with the one that the previous run of the agent has saved. */
export class BootEvents implements Part {
  readonly #options: BootEventsOptions;
  readonly #events: EventRecorder;
  /** Until the first pass. */
  #previous: SavedBoot | undefined;
  #savedId: string | undefined;
  /** Whether the file `running` exists. A stop removes it, which needs no free space. */
  #isSavedAsRunning = false;
  /** Until then, the files describe an earlier boot that is still to be reported. */
  #isReported = false;

  constructor(options: BootEventsOptions, events: EventRecorder) {
    this.#options = options;
    this.#events = events;
  }

  async start(): Promise<void> {
    const { facts, files, paths } = this.#options;
    this.#savedId = await files.readAs(paths.boot, parseBootId);
    this.#isSavedAsRunning = (await files.read(paths.running)) !== undefined;
    this.#isReported = this.#savedId === facts.bootId;
    if (this.#savedId !== undefined) this.#previous = { boot_id: this.#savedId, is_running: this.#isSavedAsRunning };
  }

  async follow({ snapshot: { isShuttingDown, nodeId, trustLevel }, work }: PassResult): Promise<void> {
    this.#events.note(rebootEvents(this.#previous, this.#options.facts.bootId, nodeId, work));
    this.#previous = undefined;
    this.#isReported ||= trustLevel === 'trusted';
    await this.#save(!isShuttingDown);
  }

  close(): Promise<void> {
    return this.#save(false);
  }

  /** Saves this boot's id and whether the agent is running, once the boot is reported. A failure is only logged. */
  async #save(isRunning: boolean): Promise<void> {
    if (!this.#isReported) return;
    const { facts, files, log, paths } = this.#options;
    try {
      if (isRunning !== this.#isSavedAsRunning)
        await (isRunning ? files.write(paths.running, '', 0o600) : files.remove(paths.running));
      this.#isSavedAsRunning = isRunning;
      if (this.#savedId !== facts.bootId)
        await files.write(paths.boot, `${JSON.stringify({ boot_id: facts.bootId })}\n`, 0o600);
      this.#savedId = facts.bootId;
    } catch (err) {
      log.debug({ err }, 'could not save the state of this boot; retrying');
    }
  }
}
