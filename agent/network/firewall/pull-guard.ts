// Keeps Docker from loopback and link-local addresses while it pulls: a registry can lead it anywhere, by DNS,
// redirects and realms.
// Guarantees: the rules exist before a pull begins. Docker continues the requests of a pull that failed or was stopped,
// so the rules then stay until its connections have ended. The next agent removes those of a killed one in the same
// way.
import { lookup } from 'node:dns/promises';
import { isUnspecified, normalizedIp } from '#model/core/address.ts';
import { type ContainerEngineName, containerEngines } from '#model/nodes/container-engines.ts';
import { hostNameOf, isLocalAddress, type LocalPort, localPortsOf } from '#plan/images/registry-addresses.ts';
import { mayStillPull, pullRules, pullTableOf } from '#plan/network/nftables/pulls.ts';
import type { Clock, Log, Timer } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { applyRules, listTable, removeTable, watchTable } from '#platform/system/nftables.ts';
import { repeat } from '#platform/time/periodic.ts';
import { cgroupPathOf } from './cgroups.ts';
import PQueue from 'p-queue';

const checkEveryMs = 2000;
/** Docker pauses for up to 20 seconds before it retries a layer. */
const requiredIdleChecks = 12;
const defaultPorts: Readonly<Record<string, number>> = { 'http:': 80, 'https:': 443 };
const socksPort = 1080;

/** Does nothing unless the engine runs as its usual unit, and the firewall can match cgroups. */
export class PullGuard {
  readonly #table: string;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #engine: { unit: string; program: string };
  readonly #queue = new PQueue({ concurrency: 1 });
  /** The ports that each running pull opens. */
  readonly #pulls = new Set<readonly LocalPort[]>();
  /** Those of Docker's mirrors and proxies. */
  #helperPorts: readonly LocalPort[] = [];
  /** How many more checks in a row must find Docker without a connection before the rules may be removed. */
  #idleChecksLeft = 0;
  #isCheckScheduled = false;
  #isSupported = false;
  /** While the rules are needed. */
  #watches: Timer[] | undefined;

  /** `table`: the agent's main table. */
  constructor(table: string, clock: Clock, log: Log, engine?: ContainerEngineName) {
    this.#table = pullTableOf(table);
    this.#clock = clock;
    this.#log = log;
    this.#engine = engine === undefined ? containerEngines.docker : containerEngines[engine];
  }

  /** Takes over the rules of a previous agent. */
  start(): void {
    void this.#queue.add(async () => {
      if ((await listTable(this.#table).catch(() => undefined)) !== undefined) this.#keepRulesUntilIdle();
    });
  }

  /**
   * Runs `pull` while firewall rules keep Docker from loopback and link-local addresses, except the ports of the
   * registry and of `helpers`, the URLs of Docker's mirrors and proxies. After a failed pull the rules stay until
   * Docker is idle, because it continues its requests. On a machine that can't have such rules, the pull runs without
   * them. Rejects with `filter_failed`, without pulling, if they can't be written.
   */
  async during<T>(registry: string, helpers: readonly string[], pull: () => Promise<T>): Promise<T> {
    if (!(await this.#canGuard())) return pull();
    this.#helperPorts = (await Promise.all(helpers.map(localPortsAt))).flat();
    const ports = localPortsOf(registry);
    this.#pulls.add(ports);
    try {
      await this.#queue.add(() => this.#write());
      return await pull();
    } catch (thrown) {
      this.#keepRulesUntilIdle();
      throw thrown;
    } finally {
      this.#pulls.delete(ports);
      await this.#update();
    }
  }

  #cgroup(): string | undefined {
    return cgroupPathOf(`system.slice/${this.#engine.unit}`);
  }

  /** Checks whether the rules for pulls can be used: the engine's cgroup is known, and the kernel supports them. */
  async #canGuard(): Promise<boolean> {
    const cgroup = this.#cgroup();
    if (cgroup === undefined) return false;
    if (this.#isSupported) return true;
    const checked = await runTool('nft', ['--check', '-f', '-'], pullRules(this.#table, cgroup, [])).catch(
      (thrown: Error) =>
        // A timeout does not show that the machine lacks anything.
        (thrown.cause as NodeJS.ErrnoException).code === 'ENOENT'
          ? { status: 1, error: thrown.message }
          : Promise.reject(thrown),
    );
    this.#isSupported = checked.status === 0;
    const problem = checked.error.trim().split('\n')[0];
    if (!this.#isSupported)
      this.#log.warn({ problem }, 'could not keep Docker from loopback: that needs Linux 5.13 and nftables 0.9.9');
    return this.#isSupported;
  }

  /** Writes the rules that restrict image pulls and watches their table, or removes the table if no pull needs it. */
  async #write(): Promise<void> {
    const cgroup = this.#cgroup();
    const isNeeded = cgroup !== undefined && (this.#pulls.size > 0 || this.#idleChecksLeft > 0);
    const restore = (): void => void this.#restore();
    // `nft monitor` does not say when it has begun to listen, and misses a flush before that.
    if (isNeeded)
      this.#watches ??= [
        watchTable(this.#clock, this.#table, restore),
        repeat(this.#clock, checkEveryMs, 'pulls', restore),
      ];
    else {
      for (const watch of this.#watches ?? []) watch.cancel();
      this.#watches = undefined;
    }
    await (isNeeded
      ? applyRules(pullRules(this.#table, cgroup, [...this.#helperPorts, ...[...this.#pulls].flat()]))
      : removeTable(this.#table));
  }

  /** Writes the table again if it is missing. The guard's own writes are reported as removals too. */
  async #restore(): Promise<void> {
    if ((await listTable(this.#table).catch(() => undefined)) === undefined) await this.#update();
  }

  /** Queues a write of the rules and waits for it. A failure is logged, and retried after the idle checks. */
  async #update(): Promise<void> {
    try {
      await this.#queue.add(() => this.#write());
    } catch (error) {
      this.#log.warn({ err: error }, 'could not update the rules for pulls; the agent retries it');
      this.#keepRulesUntilIdle();
    }
  }

  /** Restarts the countdown of idle checks, at whose end the rules are removed unless a pull needs them. */
  #keepRulesUntilIdle(): void {
    this.#idleChecksLeft = requiredIdleChecks;
    this.#scheduleIdleCheck();
  }

  #scheduleIdleCheck(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#clock.after(checkEveryMs, () => void this.#checkIdle());
  }

  /**
   * Checks by its sockets whether Docker may still be pulling. If so, or if `ss` fails, the countdown restarts. When
   * the countdown reaches zero, the rules are updated, which removes them unless a pull is running.
   */
  async #checkIdle(): Promise<void> {
    const sockets = await runTool('ss', ['-Htunp']).catch(() => undefined);
    const isIdle = sockets?.status === 0 && !mayStillPull(sockets.out, this.#engine.program);
    this.#idleChecksLeft = isIdle ? this.#idleChecksLeft - 1 : requiredIdleChecks;
    this.#isCheckScheduled = false;
    if (this.#idleChecksLeft > 0) this.#scheduleIdleCheck();
    else await this.#update();
  }
}

/**
 * Resolves the URL of a mirror or proxy, which may lack the scheme, and returns its port with each restricted address
 * that it has, such as a loopback or link-local one. An unspecified address (0.0.0.0) gives the port alone.
 */
async function localPortsAt(helper: string): Promise<LocalPort[]> {
  const url = URL.parse(helper.includes('://') ? helper : `http://${helper}`);
  if (!url) return [];
  const port = Number(url.port) || (defaultPorts[url.protocol] ?? socksPort);
  const found = await lookup(hostNameOf(url), { all: true }).catch(() => []);
  const addresses = found.flatMap(({ address }) => normalizedIp(address) ?? []).filter(isLocalAddress);
  return addresses.map((address) => (isUnspecified(address) ? { port } : { address, port }));
}
