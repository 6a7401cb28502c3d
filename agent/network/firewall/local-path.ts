// Sends test packets on the kernel path between two containers, and keeps what they have shown.
// Guarantees: no pass waits for a packet. Nothing is sent while no call could take that path.
import { localProbeOf, type LocalProbe } from '#plan/network/firewall/local-calls.ts';
import { pathAfter, type PathState, probePauseMs } from '#plan/network/firewall/local-path.ts';
import type { PacketFilterSnapshot } from '#plan/core/node/network-view.ts';
import type { Clock, Log, PacketFilter, Timer } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

export interface LocalPathOptions {
  clock: Clock;
  log: Log;
  packetFilter?: PacketFilter | undefined;
  /** Called if the path has changed, or if the next packet is due early: start a pass. */
  onChange: () => void;
}

export class LocalPath implements Part {
  readonly #options: LocalPathOptions;
  #state: PathState = { doubts: 0, failures: 0 };
  /** Infinite while a packet is on its way. */
  #dueMs = -Infinity;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: LocalPathOptions) {
    this.#options = options;
  }

  /** Returns the path. A restarted agent continues with that of its table, so that no UDP flow loses packets. */
  observe({ view }: PacketFilterSnapshot): PacketFilterSnapshot['localPath'] {
    if (this.#state.path === undefined && view.known && view.value.hadLocalRoutes) this.#state = { ...this.#state, path: 'kernel' };
    return this.#state.path;
  }

  follow({ snapshot, work }: PassResult): void {
    const probe = this.#options.clock.monotonic() >= this.#dueMs && localProbeOf(snapshot, work, this.#state.failures);
    if (probe) void this.#send(probe);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #send(probe: LocalProbe): Promise<void> {
    const { clock, log, onChange, packetFilter } = this.#options;
    this.#dueMs = Infinity;
    let err: unknown;
    const hasPassed = await packetFilter?.probeLocalCall(probe.pid, probe.address).catch((thrown: unknown) => {
      err = thrown;
      return false;
    });
    if (this.#isClosed) return;
    const { path: previous } = this.#state;
    if (hasPassed !== undefined) this.#state = pathAfter(this.#state, hasPassed);
    const pauseMs = hasPassed === undefined ? 0 : probePauseMs(this.#state);
    this.#dueMs = clock.monotonic() + pauseMs;
    if (hasPassed === undefined || this.#state.doubts > 0) this.#timer = clock.after(pauseMs, onChange);
    if (this.#state.path === previous) return;
    const fields = { source: probe.source, target: probe.target };
    if (hasPassed) log.info(fields, 'a test packet got through: calls on this machine stay in the kernel');
    else log.warn({ ...fields, err }, 'test packets did not get through: calls on this machine pass the sidecars');
    onChange();
  }
}
