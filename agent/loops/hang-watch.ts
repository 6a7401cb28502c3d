// Kills a sidecar, a managed Caddy or a keepalived that hangs. The planner then starts it again, as after a crash
// (ADR 45).
// Guarantees: no check depends on an app, a controller, the store or the disk. Apps are never killed.
import { explain } from '#model/explain/reasons.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import { meshProcessOf, type NodeSnapshot, type Observed, type ProcessView } from '#plan/core/node/snapshot.ts';
import { unroutedHost } from '#plan/explain/doctor/ingress.ts';
import { plainPortOf } from '#plan/ingress/node/keepalived.ts';
import { exchange, type HttpRequest } from '#platform/net/http-request.ts';
import type { Clock, Log, Timer } from '#platform/ports.ts';
import { tryKill } from '#platform/system/exec.ts';
import { hangsAfterMs, watchForHang } from '#platform/system/hangs.ts';
import { isAlive, isStopped, kernelProcess, oldestChildOf } from '#platform/system/procfs.ts';
import type { EventRecorder } from '#store/events.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { caddyProcess } from '#agent/ingress/caddy.ts';
import { keepalivedProcess } from '#agent/ingress/keepalived.ts';
import { adminSocket } from '#agent/network/sidecars/sidecar.ts';

interface Options {
  clock: Clock;
  config: AgentConfig;
  events: Pick<EventRecorder, 'note'>;
  log: Log;
}

interface Daemon {
  name: string;
  pid: number | undefined;
  responds: (pid: number) => Promise<boolean>;
}

export class HangWatch implements Part {
  readonly #options: Options;
  /** By pid. */
  readonly #watches = new Map<number, Timer>();
  #caddyPort: number | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  follow({ snapshot }: PassResult): void {
    const { caddy, mesh } = snapshot;
    if (!mesh.processes.known) return;
    this.#caddyPort = caddy.table && plainPortOf(caddyAddressesOf(caddy.table, caddy));

    const daemons = this.#daemonsOf(snapshot, mesh.processes.value);
    for (const [pid, watch] of this.#watches) {
      if (daemons.some((daemon) => daemon.pid === pid)) continue;
      watch.cancel();
      this.#watches.delete(pid);
    }
    for (const { name, pid, responds } of daemons)
      if (pid !== undefined && !this.#watches.has(pid)) this.#watches.set(pid, this.#watch(name, pid, responds));
  }

  close(): void {
    for (const watch of this.#watches.values()) watch.cancel();
  }

  #daemonsOf({ caddy, keepalived, mesh }: NodeSnapshot, sidecars: ReadonlyMap<string, ProcessView>): Daemon[] {
    const { config } = this.#options;
    const paths = pathsOf(config.data_dir);
    const pidOf = (process: Observed<ProcessView> | undefined) => (process?.known ? process.value.pid : undefined);
    const sidecarOf = (service: string): Daemon => {
      const name = meshProcessOf(mesh.isolation, service);
      const socketPath = adminSocket(config, paths, service);
      return { name, pid: sidecars.get(name)?.pid, responds: (pid) => responds(pid, { socketPath }) };
    };
    const services = mesh.isolation === 'node' ? [''] : [...mesh.files.keys()];
    return [
      ...services.map(sidecarOf),
      { name: caddyProcess, pid: pidOf(caddy.process), responds: (pid) => this.#caddyResponds(pid, paths.caddySocket) },
      { name: keepalivedProcess, pid: pidOf(keepalived?.process), responds: scriptWatcher() },
    ];
  }

  /** Asks the admin API only if the port is silent, as in a flood: Caddy logs each request to that API. */
  async #caddyResponds(pid: number, socketPath: string): Promise<boolean> {
    const port = this.#caddyPort;
    const asVisitor = { host: '127.0.0.1', port, headers: { host: unroutedHost } };
    if (port !== undefined && (await responds(pid, asVisitor, hangsAfterMs / 4))) return true;
    return responds(pid, { socketPath });
  }

  #watch(name: string, pid: number, responds: Daemon['responds']): Timer {
    const { clock, config, events, log } = this.#options;
    const startTime = kernelProcess(pid)?.startTime ?? '';
    const onHang = (): void => {
      if (!isAlive(pid, startTime)) return;
      // Not by the starter, which would first wait for an operation that waits for this process.
      tryKill(-pid);
      log.warn({ process: name }, 'killed a process of the agent, because it hung');
      const hung = explain('process_hung', { process: name, seconds: hangsAfterMs / 1000 });
      events.note([{ kind: 'node', id: config.node.node_id, ...hung }]);
    };
    return watchForHang(clock, { pid, responds: () => responds(pid), onHang });
  }
}

/**
 * Sends a request, and accepts any response. Only silence is a sign of a hang: a process that refuses the connection
 * may still be starting, and one that resets it is at a limit.
 */
async function responds(pid: number, request: HttpRequest, timeoutMs = hangsAfterMs): Promise<boolean> {
  try {
    await exchange(request, { timeoutMs, largestAnswer: 65_536 });
    return true;
  } catch (thrown) {
    // EAGAIN: the queue of a Unix socket is full.
    const isSilent = ['ETIMEDOUT', 'EAGAIN'].includes((thrown as NodeJS.ErrnoException).code ?? '');
    return !isSilent && !isStopped(pid);
  }
}

/**
 * Returns a check for keepalived, which serves no requests: its child for VRRP must have finished a script since the
 * previous check, or wait for its memory. It runs several scripts each second.
 */
function scriptWatcher(): Daemon['responds'] {
  let previousFaults: number | undefined;
  return (pid) => {
    const child = oldestChildOf(pid);
    const vrrp = child === undefined ? undefined : kernelProcess(child);
    const works = vrrp?.childFaults !== previousFaults || vrrp?.state === 'D';
    previousFaults = vrrp?.childFaults;
    return Promise.resolve(works && !isStopped(pid));
  };
}
