// Follows Docker's event stream and reports possible changes of this node's containers.
// Guarantees: reconnects by itself and continues after the last event. After each connection it reports that everything
// may have changed, because a broken stream looks like a quiet one. Pings detect half-open connections and an engine
// that hangs, and each stream is replaced after five minutes.
import type { Readable } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { NodePorts, Timer } from '#platform/ports.ts';
import type Docker from 'dockerode';
import { socketProxyError, messageOf } from '#agent/drivers/docker/api/errors.ts';
import { labelsOf } from './container-spec.ts';

export interface EventOptions extends Pick<NodePorts, 'clock' | 'clusterId' | 'log' | 'nodeId'> {
  /** For the stream; must have no idle timeout. */
  stream: Docker;
  /** Sends a request that needs each daemon of the engine; must have a short timeout. */
  ping: () => Promise<unknown>;
  onChange: (instance: string | undefined, containerId: string | undefined) => void;
  /** Called if a container of another program may have started. */
  onForeignStart: () => void;
  /** Called once for each kill for lack of memory, before `onChange`. */
  onOomKill: (containerId: string) => void;
  /** Called if the engine may have ended, or may hang. */
  onSilence: () => void;
  /** Whether a stream is connected. Without one, the caller must not cache anything. */
  onLive: (live: boolean) => void;
}

const pingEveryMs = 10_000;
const slowPingMs = 2000;
const replaceAfterMs = 300_000;
const backoffMs = { first: 200, longest: 10_000 };
/**
 * Others, such as exec and attach, do not change the state. A health check is reported only if it changes the health.
 */
const relevant = new Set([
  'health_status',
  'create',
  'start',
  'die',
  'oom',
  'stop',
  'kill',
  'destroy',
  // Podman's word for it.
  'remove',
  'pause',
  'unpause',
  'restart',
  'update',
  'rename',
]);

interface DockerEvent {
  Action?: string;
  timeNano?: number;
  time?: number;
  Actor?: { ID?: string; Attributes?: Record<string, string> };
}

export class DockerEvents {
  readonly #options: EventOptions;
  readonly #closing = new AbortController();
  #abort = new AbortController();
  #failures = 0;
  /** Time of the last event in seconds on the engine's clock: the next stream starts there. */
  #since: number | undefined;
  /** Time of the last `oom` in ns: the next stream repeats the events of a second. */
  #oomAt = 0;
  #timers: Timer[] = [];

  constructor(options: EventOptions) {
    this.#options = options;
    this.#begin();
  }

  #begin(): void {
    const again = (): void => void this.#options.clock.after(backoffMs.longest, () => this.#begin());
    contain('docker_events', { destroy: again }, () => this.#run())();
  }

  close(): void {
    this.#closing.abort();
    this.#cancelTimers();
    this.#abort.abort();
  }

  #cancelTimers(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
  }

  /** Follows the engine's events until this object is closed, and reconnects with a growing delay. */
  async #run(): Promise<void> {
    const { clock, log, onLive, onSilence } = this.#options;
    while (!this.#closing.signal.aborted) {
      this.#abort = new AbortController();
      try {
        await this.#follow(this.#abort);
      } catch (error) {
        const refusal = this.#failures === 0 ? socketProxyError(error, 'follow the events of the engine') : undefined;
        if (refusal) log.warn({ err: refusal }, 'the agent sees changes of containers late');
        else if (!this.#closing.signal.aborted) log.debug({ reason: messageOf(error) }, 'docker event stream ended');
      }
      this.#cancelTimers();
      onLive(false);
      if (this.#closing.signal.aborted) return;
      onSilence();
      const delayMs = Math.min(backoffMs.longest, backoffMs.first * 2 ** Math.min(this.#failures++, 10));
      await clock.sleep(delayMs, this.#closing.signal).catch(() => undefined);
    }
  }

  /**
   * Opens the engine's event stream, and reads it until it ends, fails a ping, or is due for replacement. Once
   * connected, it reports that anything may have changed, because events may have been missed.
   */
  async #follow(abort: AbortController): Promise<void> {
    const { stream, clock, onLive, onChange, onForeignStart } = this.#options;
    const filters = { type: ['container'] };
    const query = { filters, ...(this.#since === undefined ? {} : { since: this.#since }), abortSignal: abort.signal };
    // The client accepts abortSignal, but its types lack it.
    const answer: Promise<NodeJS.ReadableStream> = stream.getEvents(query as Docker.GetEventsOptions);
    const events = (await answer) as Readable;
    // An abort after the answer began does not end the stream.
    const end = (): void => {
      events.destroy(new Error('replaced'));
    };
    abort.signal.addEventListener('abort', end, { once: true });
    if (abort.signal.aborted) end();
    this.#failures = 0;
    onLive(true);
    onChange(undefined, undefined);
    onForeignStart();
    this.#timers.push(clock.after(replaceAfterMs, () => abort.abort()));
    this.#watchdog(abort);
    await this.#read(events);
  }

  /** Pings the engine at intervals. It reports a slow ping as silence, and aborts the stream if a ping fails. */
  #watchdog(abort: AbortController): void {
    const { clock, onSilence, ping } = this.#options;
    this.#timers.push(
      clock.after(pingEveryMs, () => {
        const slow = clock.after(slowPingMs, onSilence);
        ping()
          .finally(() => slow.cancel())
          .then(
            () => {
              if (!abort.signal.aborted && !this.#closing.signal.aborted) this.#watchdog(abort);
            },
            () => abort.abort(),
          );
      }),
    );
  }

  /** Reads the event stream. Each event is one line of JSON, but a line may span several chunks. */
  async #read(events: AsyncIterable<string | Buffer>): Promise<void> {
    const decoder = new TextDecoder();
    let rest = '';
    for await (const chunk of events) {
      rest += typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true });
      const lines = rest.split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) if (line.trim() !== '') this.#handleLine(line);
    }
  }

  /** Handles one line of the engine's event stream. An unreadable line counts as a change of everything. */
  #handleLine(line: string): void {
    let event: DockerEvent;
    try {
      event = JSON.parse(line) as DockerEvent;
    } catch {
      this.#options.onChange(undefined, undefined);
      return;
    }
    if (event.time !== undefined) this.#since = event.time;
    const action = event.Action?.split(':')[0] ?? '';
    const attributes = event.Actor?.Attributes ?? {};
    const { cluster, node, instance } = labelsOf(attributes);
    if (action === 'start' && cluster === '') this.#options.onForeignStart();
    if (cluster !== this.#options.clusterId || node !== this.#options.nodeId) return;
    if (action === 'oom' && event.Actor?.ID !== undefined && (event.timeNano ?? 0) > this.#oomAt) {
      this.#oomAt = event.timeNano ?? 0;
      this.#options.onOomKill(event.Actor.ID);
    }
    if (relevant.has(action)) this.#options.onChange(instance || undefined, event.Actor?.ID);
  }
}
