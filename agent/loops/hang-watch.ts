// Kills a sidecar, a managed Caddy or a keepalived that hangs. The planner then starts it again, as after a crash
// (ADR 45).
// Guarantees: no check depends on an app, a controller, the store or the disk. Apps are never killed.
import { explain } from '#model/explain/reasons.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import { meshProcessOf, type NodeSnapshot, type Observed, type ProcessView } from '#plan/core/node/snapshot.ts';
import { unroutedHost } from '#model/ingress/route-options.ts';
import { plainPortOf } from '#plan/ingress/node/keepalived.ts';
import { exchange, type HttpRequest } from '#platform/net/http-request.ts';
import type { Clock, Log, Timer } from '#platform/ports.ts';
import { tryKill } from '#platform/system/exec.ts';
import { hangsAfterMs, watchForHang } from '#platform/system/hangs.ts';
import {
  type Activity,
  activityOf,
  isAlive,
  isStopped,
  kernelProcess,
  oldestChildOf,
} from '#platform/system/procfs.ts';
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
  /** Watches only its admin API, for which the requests of visitors are no sign of life. */
  isAdminApi?: boolean;
}

/** Caddy's admin API is silent during a reload. A restart would stop all routes, and begin the same reload again. */
const maxReloadMs = 600_000;

const keyOf = ({ isAdminApi = false, pid }: Daemon): string => `${pid} ${isAdminApi}`;
const withoutWrites = (pid: number): Activity => ({ ...activityOf(pid), writeCalls: 0 });

export class HangWatch implements Part {
  readonly #options: Options;
  /** By `keyOf`. */
  readonly #watches = new Map<string, Timer>();
  #isCaddyConfigKnown = true;
  #caddyPort: number | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Watches each running daemon of a pass for hangs, and ends the watches of the others. */
  follow({ snapshot }: PassResult): void {
    const { caddy, mesh } = snapshot;
    if (!mesh.processes.known) return;
    this.#caddyPort = caddy.table && plainPortOf(caddyAddressesOf(caddy.table, caddy));
    this.#isCaddyConfigKnown = caddy.running.known;

    const daemons = new Map(this.#daemonsOf(snapshot, mesh.processes.value).map((daemon) => [keyOf(daemon), daemon]));
    for (const [key, watch] of this.#watches) {
      if (daemons.has(key)) continue;
      watch.cancel();
      this.#watches.delete(key);
    }
    for (const [key, daemon] of daemons) {
      if (daemon.pid !== undefined && !this.#watches.has(key)) this.#watches.set(key, this.#watch(daemon, daemon.pid));
    }
  }

  close(): void {
    for (const watch of this.#watches.values()) watch.cancel();
  }

  /** Lists the daemons to watch for hangs, each with its process id and a test of whether it responds. */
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
    const caddyDaemon = { name: caddyProcess, pid: pidOf(caddy.process) };
    return [
      ...services.map(sidecarOf),
      { ...caddyDaemon, responds: (pid) => this.#caddyResponds(pid, paths.caddySocket) },
      { ...caddyDaemon, responds: (pid) => this.#adminApiResponds(pid, paths.caddySocket), isAdminApi: true },
      { name: keepalivedProcess, pid: pidOf(keepalived?.process), responds: scriptWatcher() },
    ];
  }

  /** Asks the admin API only if the port is silent, as in a flood: Caddy logs each request to that API. */
  async #caddyResponds(pid: number, socketPath: string): Promise<boolean> {
    return (await this.#servesVisitors(pid)) || responds(pid, { socketPath });
  }

  /**
   * Checks that Caddy can still get new routes. Asks only after the agent's own request has failed. If visitors wait too,
   * Caddy may be overloaded, which the other watch decides.
   */
  async #adminApiResponds(pid: number, socketPath: string): Promise<boolean> {
    if (this.#isCaddyConfigKnown || !(await this.#servesVisitors(pid))) return true;
    // This path waits for the lock of the configuration.
    return responds(pid, { socketPath, path: '/config/admin', headers: { host: '' }, setHost: false });
  }

  async #servesVisitors(pid: number): Promise<boolean> {
    const port = this.#caddyPort;
    const asVisitor = { host: '127.0.0.1', port, headers: { host: unroutedHost } };
    return port !== undefined && responds(pid, asVisitor, hangsAfterMs / 4);
  }

  /** Watches a daemon, and kills its process group if it hangs. */
  #watch({ isAdminApi, name, responds }: Daemon, pid: number): Timer {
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
    const watched = { pid, responds: () => responds(pid), onHang };
    if (isAdminApi) return watchForHang(clock, { ...watched, maxComputingMs: maxReloadMs }, withoutWrites);
    return watchForHang(clock, watched);
  }
}

/**
 * Sends a request, and accepts any response. Only silence is a sign of a hang: a process that refuses the connection
 * may still be starting, and one that resets it is at its limit of connections.
 */
async function responds(pid: number, request: HttpRequest, timeoutMs = hangsAfterMs): Promise<boolean> {
  try {
    await exchange(request, { timeoutMs, maxAnswerBytes: 65_536 });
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
