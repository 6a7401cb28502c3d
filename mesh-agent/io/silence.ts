// Notices that the machine of an endpoint has lost its power or its cable: requests on its open connections would wait
// for their timeout.
// Guarantees: a slow app is not silent, because its kernel still accepts or refuses a connection. At most one check for
// each request.
import type { Socket } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';

/** A request that has no response yet. */
export interface Unanswered {
  endpointSilent(): void;
}

export interface SilenceOptions {
  /** Opens a TCP connection to the endpoint. Throws CallFailure. */
  connect: () => Promise<Socket>;
  onSilent: () => void;
  clock: Clock;
}

const what = 'silence';
const checkAfterMs = 500;

export class Silence {
  readonly #options: SilenceOptions;
  /** Not a Set: its outgrown tables would keep each request in memory until V8's next full collection (ADR 54). */
  readonly #waiting: Unanswered[] = [];
  #isCheckPending = false;
  #hasAnswered = false;
  /** Whether a request was sent since the last check began. */
  #hasSent = false;

  constructor(options: SilenceOptions) {
    this.#options = options;
  }

  /** Notes that a request waits for its response, and schedules a check of the endpoint unless one is pending. */
  sent(request: Unanswered): void {
    if (!this.#waiting.includes(request)) this.#waiting.push(request);
    this.#hasSent = true;
    if (!this.#isCheckPending) this.#scheduleCheck();
  }

  /**
   * Notes that a request no longer waits. A response (`isAnswered`) proves the endpoint alive for the pending check.
   */
  ended(request: Unanswered, isAnswered: boolean): void {
    const at = this.#waiting.indexOf(request);
    if (at >= 0) this.#waiting.splice(at, 1);
    this.#hasAnswered ||= isAnswered;
  }

  #scheduleCheck(): void {
    this.#isCheckPending = true;
    this.#hasAnswered = false;
    const owner = { destroy: () => (this.#isCheckPending = false) };
    this.#options.clock.deadline(
      checkAfterMs,
      contain(what, owner, () => this.#check()),
    );
  }

  /**
   * Probes the endpoint with a TCP connection if requests wait and no response has arrived since the check was
   * scheduled. If it is unreachable, notifies each waiting request. Schedules another check only if requests still wait
   * and one was sent since the last probe.
   */
  async #check(): Promise<void> {
    if (this.#waiting.length > 0 && !this.#hasAnswered) {
      this.#hasSent = false;
      if (!(await this.#isReachable()) && !this.#hasAnswered) {
        this.#options.onSilent();
        // A copy, because a request that moves to another endpoint leaves the list.
        for (const request of this.#waiting.slice()) request.endpointSilent();
      }
    }
    if (this.#waiting.length > 0 && this.#hasSent) this.#scheduleCheck();
    else this.#isCheckPending = false;
  }

  /** Checks whether the endpoint's machine responds to a TCP connection. A refusal counts as a response. */
  async #isReachable(): Promise<boolean> {
    try {
      (await this.#options.connect()).destroy();
      return true;
    } catch (thrown) {
      return ((thrown as Error).cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNREFUSED';
    }
  }
}
