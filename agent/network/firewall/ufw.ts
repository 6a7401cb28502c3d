// Keeps the rules of ufw that admit the cluster's nodes, this node's containers and the operators' networks.
// src/plan/install/ufw.ts decides.
// Guarantees: does nothing while ufw is off. The rules stay while the agent is stopped, and through a reboot. Starts
// `ufw` only after a change of its files or of the records, or to retry.
import { existsSync } from 'node:fs';
import type { AgentConfig } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { sameJson } from '#model/core/json.ts';
import { unitPrograms } from '#model/install/installation.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import { planUfw, type UfwFacts } from '#plan/install/ufw.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { ownRangeOf } from '#plan/network/addresses/routed-containers.ts';
import { diskFiles } from '#platform/system/files.ts';
import { runUfw } from '#platform/system/ufw.ts';
import { repeat } from '#platform/time/periodic.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

const everyMs = 2000;
const retryMs = 30_000;

type Options = Pick<AgentInterfaces, 'clock' | 'log' | 'random' | 'store'> & {
  config: AgentConfig;
  apiPort: number | undefined;
};

export class Ufw implements Part {
  readonly #options: Options;
  #timer: { cancel(): void } | undefined;
  #mirror: Mirror | undefined;
  #isTrusted = false;
  #range: string | undefined;
  #vrrpPeers: readonly string[] | undefined;
  #uplinkBridges: readonly string[] | undefined;
  #isClosed = false;
  /** The facts and the files at the start of the last update, and when to repeat it if it has failed. */
  #last: { input: string; retryAtMs: number } | undefined;
  #problem: string | undefined;
  #running: Promise<void> | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  start(): void {
    this.#timer = repeat(this.#options.clock, everyMs, 'ufw', () => this.#triggerUpdate());
    void this.#triggerUpdate();
  }

  /**
   * Takes the facts for ufw from a pass, and starts an update if this node's container range or VRRP peers have
   * changed.
   */
  follow({ reading, snapshot }: PassResult): void {
    const { docker, node } = this.#options.config;
    this.#isTrusted = reading.trustLevel === 'trusted';
    const view = snapshot.firewall?.view;
    this.#uplinkBridges = view?.known ? view.value.uplinkBridges : undefined;
    const before = [this.#range, this.#vrrpPeers];
    this.#vrrpPeers = reading.desired.table?.floating?.peers;
    this.#range = ownRangeOf(reading.desired.ranges, node.node_id, docker.network_pool);
    if (!sameJson([this.#range, this.#vrrpPeers], before)) void this.#triggerUpdate();
  }

  conditions(): ConditionView[] {
    return this.#problem === undefined
      ? []
      : [{ type: 'firewall_failed', ...explain('firewall_failed', { problem: this.#problem }) }];
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#running;
    this.#mirror?.close();
  }

  /**
   * Starts an update of the rules, or returns the one that is running. Never rejects: a failure is kept for
   * `conditions`, and logged unless it repeats the previous one.
   */
  #triggerUpdate(): Promise<void> {
    return (this.#running ??= this.#update()
      .catch((err: unknown) => {
        const problem = asPhotonError(err).describe();
        if (problem !== this.#problem) this.#options.log.error({ err }, 'could not update the rules of ufw; retrying');
        this.#problem = problem;
      })
      .finally(() => (this.#running = undefined)));
  }

  /**
   * Brings the rules of ufw up to date, if ufw is enabled and the facts or its files have changed. With unchanged
   * input, a failed update is retried after `retryMs`, and a successful one is not repeated.
   */
  async #update(): Promise<void> {
    const { clock } = this.#options;
    if (
      this.#isClosed ||
      !/^ENABLED=["']?yes/im.test((await diskFiles.read('/etc/ufw/ufw.conf')) ?? '') ||
      !existsSync('/usr/sbin/ufw')
    ) {
      this.#last = undefined;
      this.#problem = undefined;
      return;
    }
    const facts = this.#readFacts();
    if (!facts) return;
    const files = await Promise.all(['user', 'user6'].map((name) => diskFiles.read(`/etc/ufw/${name}.rules`)));
    const input = JSON.stringify([facts, files]);
    if (input === this.#last?.input && clock.monotonic() < this.#last.retryAtMs) return;
    this.#last = { input, retryAtMs: clock.monotonic() + retryMs };
    await this.#apply(planUfw(facts, await runUfw(['show', 'added'])));
    this.#last.retryAtMs = Number.POSITIVE_INFINITY;
    this.#problem = undefined;
  }

  /**
   * Runs `ufw` with each list of arguments, and only then throws the first error: a rule that ufw refuses, such as one
   * for IPv6, must not keep other nodes out.
   */
  async #apply(calls: readonly string[][]): Promise<void> {
    const failures: unknown[] = [];
    for (const args of calls) {
      if (this.#isClosed) return;
      await runUfw(args).then(
        () => this.#options.log.info({ rule: args.join(' ') }, 'changed a rule of ufw'),
        (thrown: unknown) => failures.push(thrown),
      );
    }
    if (failures.length > 0) throw failures[0];
  }

  /**
   * Returns the facts for planning ufw's rules; undefined until the cluster's and this node's records are readable. It
   * reads them from its own mirror of the store, opened at the first call: in a restored cluster a pass has no records,
   * but other nodes must still reach this one.
   */
  #readFacts(): UfwFacts | undefined {
    const { apiPort, config, store } = this.#options;
    const clusterId = config.cluster.cluster_id;
    const keys = [keyOf(clusterId, 'cluster'), keyOf(clusterId, 'node', config.node.node_id)];
    const prefix = prefixOf(clusterId, 'controller');
    if (!this.#mirror) {
      this.#mirror = openMirror(store, [...keys, prefix], this.#options);
      this.#mirror.onChange(() => void this.#triggerUpdate());
    }
    const mirror = this.#mirror;
    if (mirror.state() !== 'live') return undefined;
    const kvs = [...keys.map((key) => mirror.get(key)), ...mirror.entries(prefix)];
    const [meta, node, ...controllers] = kvs.map((kv) => kv && parseEntry(clusterId, kv));
    if (!meta?.ok || meta.kind !== 'cluster' || !node?.ok || node.kind !== 'node') return undefined;
    const { port_range: range } = node.entry.record;
    return {
      meta: meta.entry.record,
      // The other fields change with each heartbeat.
      node: range ? { port_range: range } : {},
      controllers: controllers.flatMap((controller) =>
        controller?.ok && controller.kind === 'controller' ? [controller.entry.record] : [],
      ),
      apiPort,
      hasStore: (['photoncloud-chainfire', 'photoncloud-etcd'] as const).some((program) =>
        existsSync(unitPrograms[program].settings),
      ),
      isTrusted: this.#isTrusted,
      range: this.#range,
      uplinkBridges: this.#uplinkBridges,
      vrrpPeers: this.#vrrpPeers,
    };
  }
}
