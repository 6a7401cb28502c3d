// The drain of a mesh port, and its states:
//
//   none ─begin→ quiet ─noteCall→ called ─timer→ quiet ─timer→ late ─timer→ over
//   any state ─cancel→ none
//
// Guarantees: a draining instance first keeps its connections, as a caller may be sending on an apparently idle one,
// and callers close idle ones themselves. Once no caller has connected for `drainOpenMs`, it stops listening and closes
// idle connections: over HTTP/1 after `drainLateMs`, over tcp one after another (drain.ts). It stops listening earlier
// if every caller has confirmed that it has left.
import { contain } from '#platform/exceptions.ts';
import type { Timer } from '#platform/ports.ts';
import { drained } from '#mesh-agent/io/listen.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import type { Connection } from './connection.ts';
import { Drain } from '#mesh-agent/io/drain.ts';
import type { InboundHttp } from './http.ts';
import type { ListeningPort } from './listening-port.ts';
import type { OpenConnections } from './open-connections.ts';
import type { PortContext } from './options.ts';

type DrainState =
  | { is: 'none' }
  /** No caller was admitted since the timer started. */
  | { is: 'quiet'; timer: Timer }
  /**
   * A caller that still connects does not know of the drain, as its store is unreachable. A refusal would leave it
   * without an instance.
   */
  | { is: 'called'; timer: Timer }
  /** The port has stopped listening, but a request may be on its way on an idle connection. */
  | { is: 'late'; timer: Timer }
  | { is: 'over' };

/**
 * Represents all callers that cannot confirm: those without mTLS, those of a previous process, and those beyond
 * `maxCallers`.
 */
const unknownCaller = '';
const maxCallers = 4096;
/** Callers should learn that their connections are closed before the app stops. */
const beforeStopMs = 1000;

/**
 * Returns a key for the caller: its service identity, with its address if it is on another machine. Returns undefined
 * for a caller without an identity.
 */
function callerOf({ isShortcut, spiffeId, tcp }: Connection): string | undefined {
  if (spiffeId === undefined) return undefined;
  // A caller that used a shortcut confirms over a connection.
  const isHere = isShortcut || tcp.remoteAddress === tcp.localAddress || tcp.remoteAddress === '127.0.0.1';
  return isHere ? spiffeId : `${spiffeId} ${tcp.remoteAddress}`;
}

/** Ends the connections of a port without failing a call. */
export class PortDrain {
  readonly #context: PortContext;
  readonly #port: ListeningPort;
  readonly #connections: OpenConnections;
  readonly #http: InboundHttp;
  readonly #splicedDrain: Drain;
  /** Callers that have connected, and have not confirmed since that they have left. */
  readonly #callers = new Set<string>();
  #state: DrainState = { is: 'none' };

  constructor(context: PortContext, port: ListeningPort, connections: OpenConnections, http: InboundHttp) {
    this.#context = context;
    this.#port = port;
    this.#connections = connections;
    this.#http = http;
    const { instance, hasOther, limits, clock } = context;
    if (instance().draining) this.#callers.add(unknownCaller);
    this.#splicedDrain = new Drain({
      open: () => connections.spliced(),
      leftMs: () => {
        const resetAt = port.state.is === 'handed_over' ? port.state.resetAt : undefined;
        const untilResetMs = (resetAt ?? Infinity) - clock.monotonic();
        const leftMs = Math.min(untilResetMs, (instance().drainUntil ?? Infinity) - clock.now());
        return leftMs === Infinity ? undefined : leftMs;
      },
      // While this port still accepts, a caller that reconnects may reach it again.
      hasOther: () => !port.listening && ((port.state.is === 'handed_over' && !instance().draining) || hasOther()),
      idleMs: limits.drainIdleMs,
      clock,
    });
  }

  /**
   * Begins the drain, unless it has begun: starts to close connections gracefully, and keeps listening until no new
   * callers arrive or all have confirmed that they have left.
   */
  begin(): void {
    if (this.#state.is !== 'none') return;
    this.closeSplicedInTurn();
    this.#http.leaveOutdated(this.#context.limits.drainOpenMs / 2);
    this.#waitForNoNewCallers();
    this.#stopIfAllCallersLeft();
  }

  /** Cancels the drain. After a handover, idle connections still close. */
  cancel(): void {
    if ('timer' in this.#state) this.#state.timer.cancel();
    this.#state = { is: 'none' };
    if (this.#port.state.is !== 'handed_over') this.#splicedDrain.stop();
  }

  /**
   * Notes that a caller was admitted: the drain now expects its confirmation that it has left, and may keep the port
   * open for longer. A caller without an identity, or beyond `maxCallers`, counts as one that never confirms.
   */
  noteCall(connection: Connection): void {
    const caller = this.#callers.size < maxCallers ? callerOf(connection) : undefined;
    this.#callers.add(caller ?? unknownCaller);
    if (this.#state.is === 'quiet') this.#state = { is: 'called', timer: this.#state.timer };
  }

  /**
   * Notes that a caller has confirmed that it sends no more calls. It often learns of the drain before this port does.
   */
  noteLeaving(connection: Connection): void {
    const caller = callerOf(connection);
    if (caller !== undefined && this.#callers.delete(caller)) this.#stopIfAllCallersLeft();
  }

  /**
   * Spreads the end of idle connections whose bytes pass unchanged over the time that the drain or the handover has
   * left.
   */
  closeSplicedInTurn(): void {
    this.#splicedDrain.start();
  }

  /** Stops accepting at once, lets open connections finish for up to drainMs, then resets them. */
  async finish(drainMs: number): Promise<void> {
    await drained(this.#context.clock, this.#stopAccepting(), drainMs, {
      closeIdle: () => this.#http.closeIdle(),
      abort: () => {
        for (const { stream } of this.#connections.all) resetStream(stream);
      },
    });
    this.#splicedDrain.stop();
  }

  /**
   * Stops accepting once all callers have left. Idle connections stay: a request that began before may be on its way.
   */
  #stopIfAllCallersLeft(): void {
    if (this.#state.is !== 'none' && this.#callers.size === 0) void this.#port.stopAccepting();
  }

  /**
   * Keeps the port open for `drainOpenMs`, and repeats that while new callers arrive (state `called`). It continues
   * with the next phase after a period without any, or if this sidecar has no store and another instance can take the
   * calls.
   */
  #waitForNoNewCallers(): void {
    const { clock, hasOther, hasStore, limits } = this.#context;
    const stop = (): void => void this.#stopAccepting();
    // Without the store no caller learns of the drain: a refusal sends it to another instance, before the app stops.
    const check = (): void =>
      this.#state.is === 'called' && (hasStore() || !hasOther())
        ? this.#waitForNoNewCallers()
        : this.#waitForLastRequests();
    this.#state = { is: 'quiet', timer: clock.after(limits.drainOpenMs, contain('drain', { destroy: stop }, check)) };
  }

  /**
   * Stops listening, but keeps idle HTTP/1 connections for `drainLateMs`, as a request may be on its way on one. The
   * wait ends `beforeStopMs` before the app is stopped at the latest.
   */
  #waitForLastRequests(): void {
    const { clock, instance, limits } = this.#context;
    const stop = (): void => void this.#stopAccepting();
    const waitMs = Math.min(limits.drainLateMs, (instance().drainUntil ?? Infinity) - beforeStopMs - clock.now());
    if (waitMs <= 0) return stop();
    this.#state = { is: 'late', timer: clock.after(waitMs, contain('drain', { destroy: stop }, stop)) };
    void this.#port.stopAccepting();
    this.#http.leaveOutdated(0);
  }

  /**
   * Ends the drain's waiting, stops listening and closes idle HTTP connections. Resolves when the last connection has
   * closed.
   */
  #stopAccepting(): Promise<void> {
    if ('timer' in this.#state) {
      this.#state.timer.cancel();
      this.#state = { is: 'over' };
    }
    const closed = this.#port.stopAccepting();
    this.#http.closeIdle();
    return closed;
  }
}
