// Merges the output of several instances by time.
// Guarantees: keeps one line of each instance. An instance is not read further until the caller has taken that line, so
// memory is limited.
import type { LogItem } from '#api/agent-protocol.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { PlacedInstance, UnansweredEvent } from '#ops/core/agents.ts';
import type { StoreEvent } from '#ops/core/stream.ts';
import { type LogSource, nextSource } from '#plan/logs/order.ts';

/**
 * `text` is as the app wrote it, with any control characters. `cut`: the rest of the line is missing. `dropped`: lines
 * are missing here.
 */
export type OutputEvent = PlacedInstance &
  ({ type: 'line'; time: string; text: string; cut?: true; at?: string } | { type: 'dropped' });

/** Events about the reading itself. Each `message` is for users. */
export type ReadingEvent =
  /** Precedes the output of an instance. `merged`: the subjects may select others too. */
  | (PlacedInstance & { type: 'instance'; merged: boolean })
  /** The output of an instance is interrupted: for a while, or for good. */
  | (PlacedInstance & { type: 'retrying' | 'failed'; message: string })
  /** The subjects have no instances now. */
  | { type: 'empty'; message: string }
  | UnansweredEvent
  | StoreEvent;

export type LogEvent = OutputEvent | ReadingEvent;

/** Takes the output of one instance. */
export interface MergerInput {
  /** Resolves when the caller has taken the item, or the merger has ended. */
  put: (item: LogItem) => Promise<void>;
  /** Resolves when no other instance has an earlier line than at this time, in ms since 1970. */
  waitUntil: (ms: number) => Promise<void>;
  /** Lines of other instances no longer wait for the next one of this instance. */
  live: () => void;
  close: () => void;
}

interface Source extends LogSource {
  next: { event?: OutputEvent; taken: () => void } | undefined;
}

/** Merges the lines of several instances by their time. */
export class LogMerger {
  readonly #sources = new Set<Source>();
  readonly #reports: ReadingEvent[] = [];
  #hasEnded = false;
  #wake = (): void => undefined;

  /** Queues an event before all lines that the caller has not taken yet. */
  report(event: ReadingEvent): void {
    this.#reports.push(event);
    this.#wake();
  }

  /**
   * Adds an instance to the merge, and returns the input for its lines. Lines of other instances wait for the first
   * line of this one, until it is live or closed.
   */
  open(instance: PlacedInstance, hasPositions = false): MergerInput {
    const source: Source = { next: undefined, nextMs: undefined, isLive: false };
    this.#sources.add(source);
    // A mark for missing lines has no time of its own.
    let lastMs = 0;
    const live = (): void => {
      source.isLive = true;
      this.#wake();
    };
    const put = (item: LogItem): Promise<void> =>
      new Promise((taken) => {
        if ('live' in item || this.#hasEnded) {
          live();
          return taken();
        }
        if ('time' in item) lastMs = parseTimestamp(item.time) ?? 0;
        source.next = {
          event: { ...eventOf(instance, item), ...(hasPositions && 'at' in item && { at: item.at }) },
          taken,
        };
        source.nextMs = lastMs;
        this.#wake();
      });
    const waitUntil = (ms: number): Promise<void> =>
      new Promise((taken) => {
        if (this.#hasEnded) return taken();
        source.next = { taken };
        source.nextMs = ms;
        this.#wake();
      });
    const close = (): void => {
      this.#sources.delete(source);
      this.#wake();
    };
    return { put, waitUntil, live, close };
  }

  /** Ends `events` after the reports. Lines that still wait are dropped. */
  end(): void {
    this.#hasEnded = true;
    for (const { next } of this.#sources) next?.taken();
    this.#wake();
  }

  async *events(): AsyncGenerator<LogEvent, void> {
    while (!this.#hasEnded || this.#reports.length > 0) {
      const event = this.#reports.shift() ?? this.#takeLine();
      if (event) yield event;
      else await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /** Takes the earliest waiting line, and lets its instance continue. Undefined if no line is due. */
  #takeLine(): OutputEvent | undefined {
    const source = nextSource(this.#sources);
    if (!source?.next) return undefined;
    const { event, taken } = source.next;
    source.next = source.nextMs = undefined;
    taken();
    return event;
  }
}

function eventOf(instance: PlacedInstance, item: Exclude<LogItem, { live: true }>): OutputEvent {
  if ('dropped' in item) return { type: 'dropped', ...instance };
  return { type: 'line', ...instance, time: item.time, text: item.text, ...(item.cut && { cut: item.cut }) };
}
