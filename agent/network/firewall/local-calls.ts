// Observes the calls that stay in the kernel, for drains and suggested policies, and resets those that the rules refuse.
// Guarantees: a call is remembered for a day, however short it was. A failure here never delays a change of the rules.
import type { CallView } from '#model/network/sidecar-view.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { localInbound, mayHaveLocalCalls, refusedConnections, endsCalls } from '#plan/network/firewall/local-calls.ts';
import type { PacketFilterSnapshot } from '#plan/core/node/network-view.ts';
import { type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import { dayMs, latestCalls } from '#plan/network/policies/seen-calls.ts';
import { type LocalConnection, withServices } from '#plan/network/firewall/local-connections.ts';
import type { Clock, Log, PacketFilter } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';

export interface LocalCallsOptions {
  clock: Clock;
  log: Log;
  packetFilter?: PacketFilter | undefined;
}

export class LocalCalls implements Part {
  readonly #options: LocalCallsOptions;
  /** Undefined if this machine forwards no calls. */
  #observed: PacketFilterSnapshot | undefined;
  /** Services by bridge and by virtual address. The rules may still have one that is gone. */
  #services = new Map<string, string>();
  #seen: CallView[] = [];
  #rules: FirewallRules | undefined;

  constructor(options: LocalCallsOptions) {
    this.#options = options;
  }

  /** Notes the state of the firewall. Call before the actions of a pass. */
  note(observed: PacketFilterSnapshot): void {
    this.#observed = observed.view.known && observed.view.value.forwarding !== undefined ? observed : undefined;
    for (const [key, service] of servicesOf(this.#observed)) this.#services.set(key, service);
  }

  /** Counts the connections of draining instances, with at most one look at the kernel. The count is undefined if that fails. */
  counter(snapshot: NodeSnapshot): (work: LocalInstance) => Promise<number | undefined> {
    let listed: Promise<LocalConnection[] | undefined> | undefined;
    return async (work) => {
      if (!mayHaveLocalCalls(snapshot, work)) return 0;
      const connections = await (listed ??= this.#connections().catch(() => undefined));
      return connections && localInbound(snapshot, work, connections);
    };
  }

  /** Saves the calls that the kernel has noted: a new table has none. */
  async collect(): Promise<void> {
    const rules = writtenRulesOf({ packetFilter: this.#observed });
    const mayHaveSet = this.#observed && (!rules || rules.localCalls?.isProven);
    const noted = mayHaveSet ? await this.#options.packetFilter?.notedCalls().catch(() => undefined) : undefined;
    this.#remember(
      (noted ?? []).flatMap(({ address, bridge }) => {
        const [source, target] = [this.#services.get(bridge), this.#services.get(address)];
        return source === undefined || target === undefined ? [] : [{ source, target }];
      }),
    );
  }

  /** Returns the callers of the last day. */
  async seenCalls(): Promise<CallView[]> {
    await this.collect();
    this.#services = new Map(servicesOf(this.#observed));
    if (this.#observed) this.#remember(withServices(this.#observed.lastNetworks ?? [], await this.#connections()));
    return this.#seen;
  }

  follow({ work }: PassResult): void {
    const [previous, rules] = [this.#rules, writtenRulesOf({ packetFilter: this.#observed })];
    if (rules === undefined || rules === previous) return;
    this.#rules = rules;
    if (previous && !endsCalls(previous, rules)) return;
    this.#reset(rules, work).catch((err: unknown) =>
      this.#options.log.warn({ err }, 'could not reset refused connections; the rules pass none of their data'),
    );
  }

  async #reset(rules: FirewallRules, work: readonly LocalInstance[]): Promise<void> {
    const connections = await this.#connections();
    // Newer rules may allow a connection that has begun meanwhile.
    const facts = { networks: this.#observed?.lastNetworks ?? [], rules: this.#rules ?? rules, work };
    const refused = [...refusedConnections(facts, connections)];
    await Promise.all(refused.map(async ([pid, peers]) => this.#options.packetFilter?.resetConnections(pid, peers)));
  }

  async #connections(): Promise<LocalConnection[]> {
    return (await this.#options.packetFilter?.localConnections()) ?? [];
  }

  #remember(calls: readonly Pick<CallView, 'source' | 'target'>[]): void {
    const now = this.#options.clock.now();
    const all = [...this.#seen, ...calls.map(({ source, target }) => ({ source, target, last_seen: now }))];
    this.#seen = latestCalls(all).filter((one) => now - one.last_seen < dayMs);
  }
}

function servicesOf(observed: PacketFilterSnapshot | undefined): [key: string, service: string][] {
  return [
    ...(observed?.lastNetworks ?? []).map(({ bridge = '', service }): [string, string] => [bridge, service]),
    ...[...(observed?.addresses ?? [])].map(([service, address]): [string, string] => [address, service]),
  ];
}
