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

const lookEveryMs = 2000;
/** Docker pauses for up to 20 seconds before it retries a layer. */
const quietLooks = 12;
const defaultPorts: Readonly<Record<string, number>> = { 'http:': 80, 'https:': 443 };
const socksPort = 1080;

/** Does nothing unless the engine runs as its usual unit, and the firewall can match cgroups. */
export class PullGuard {
  readonly #table: string;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #engine: { unit: string; program: string };
  readonly #changes = new PQueue({ concurrency: 1 });
  /** The ports that each running pull opens. */
  readonly #pulls = new Set<readonly LocalPort[]>();
  /** Those of Docker's mirrors and proxies. */
  #helpers: readonly LocalPort[] = [];
  /** Looks without a connection of Docker that are still needed before the rules may go. */
  #looksLeft = 0;
  #isLooking = false;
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
    void this.#changes.add(async () => {
      if ((await listTable(this.#table).catch(() => undefined)) !== undefined) this.#awaitQuiet();
    });
  }

  /**
   * Runs a pull from a registry. `helpers`: the URLs of Docker's mirrors and proxies. Rejects with `filter_failed`
   * instead of pulling.
   */
  async during<T>(registry: string, helpers: readonly string[], pull: () => Promise<T>): Promise<T> {
    if (!(await this.#applies())) return pull();
    this.#helpers = (await Promise.all(helpers.map(localPortsAt))).flat();
    const ports = localPortsOf(registry);
    this.#pulls.add(ports);
    try {
      await this.#changes.add(() => this.#write());
      return await pull();
    } catch (thrown) {
      this.#awaitQuiet();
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
  async #applies(): Promise<boolean> {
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
    const isNeeded = cgroup !== undefined && (this.#pulls.size > 0 || this.#looksLeft > 0);
    const restore = (): void => void this.#restore();
    // `nft monitor` does not say when it has begun to listen, and misses a flush before that.
    if (isNeeded)
      this.#watches ??= [
        watchTable(this.#clock, this.#table, restore),
        repeat(this.#clock, lookEveryMs, 'pulls', restore),
      ];
    else {
      for (const watch of this.#watches ?? []) watch.cancel();
      this.#watches = undefined;
    }
    await (isNeeded
      ? applyRules(pullRules(this.#table, cgroup, [...this.#helpers, ...[...this.#pulls].flat()]))
      : removeTable(this.#table));
  }

  /** Writes the table again if it is missing. The guard's own writes are reported as removals too. */
  async #restore(): Promise<void> {
    if ((await listTable(this.#table).catch(() => undefined)) === undefined) await this.#update();
  }

  async #update(): Promise<void> {
    try {
      await this.#changes.add(() => this.#write());
    } catch (error) {
      this.#log.warn({ err: error }, 'could not update the rules for pulls; the agent retries it');
      this.#awaitQuiet();
    }
  }

  #awaitQuiet(): void {
    this.#looksLeft = quietLooks;
    this.#lookLater();
  }

  #lookLater(): void {
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#clock.after(lookEveryMs, () => void this.#look());
  }

  async #look(): Promise<void> {
    const sockets = await runTool('ss', ['-Htunp']).catch(() => undefined);
    const isQuiet = sockets?.status === 0 && !mayStillPull(sockets.out, this.#engine.program);
    this.#looksLeft = isQuiet ? this.#looksLeft - 1 : quietLooks;
    this.#isLooking = false;
    if (this.#looksLeft > 0) this.#lookLater();
    else await this.#update();
  }
}

/** Returns the local ports of a mirror or a proxy, whose URL may lack the scheme. */
async function localPortsAt(helper: string): Promise<LocalPort[]> {
  const url = URL.parse(helper.includes('://') ? helper : `http://${helper}`);
  if (!url) return [];
  const port = Number(url.port) || (defaultPorts[url.protocol] ?? socksPort);
  const found = await lookup(hostNameOf(url), { all: true }).catch(() => []);
  const addresses = found.flatMap(({ address }) => normalizedIp(address) ?? []).filter(isLocalAddress);
  return addresses.map((address) => (isUnspecified(address) ? { port } : { address, port }));
}
