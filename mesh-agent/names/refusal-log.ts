// Counts and logs refused callers. Anyone on the network may try, so each address is logged once in a while, and only
// some of them.
import type { Clock, Log } from '#platform/ports.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';

export interface RefusalLogPorts {
  clock: Clock;
  log: Log;
  metrics: MeshMetrics;
}

const periodMs = 60_000;
const maxLogged = 100;

export class RefusalLog {
  readonly #ports: RefusalLogPorts;
  readonly #logged = new Set<string>();
  #periodFrom = Number.NEGATIVE_INFINITY;

  constructor(ports: RefusalLogPorts) {
    this.#ports = ports;
  }

  /**
   * Counts a refusal, and logs it once in each period for an address and reason, up to `maxLogged` lines in all.
   * `service`: the caller, or '' if it is unknown.
   */
  note(remote: string, { service, reason, message }: { service: string; reason: string; message: string }): void {
    const { clock, log, metrics } = this.#ports;
    metrics.refusals.inc({ service, reason });
    const now = clock.monotonic();
    if (now - this.#periodFrom > periodMs) {
      this.#periodFrom = now;
      this.#logged.clear();
    }
    const key = `${remote} ${reason}`;
    if (this.#logged.size >= maxLogged || this.#logged.has(key)) return;
    this.#logged.add(key);
    log.warn({ remote, reason, ...(service !== '' && { service }) }, `refused: ${message}`);
  }
}
