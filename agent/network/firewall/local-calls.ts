// Observes the calls that stay in the kernel, for drains, suggested policies and `why`, and resets those that the rules
// refuse.
// Guarantees: a call is remembered for a day, however short it was. A failure here never delays a change of the rules.
import type { CallView } from '#model/network/sidecar-view.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import {
  localInbound,
  mayHaveLocalCalls,
  refusedConnections,
  endsCalls,
  stillRefused,
} from '#plan/network/firewall/local-calls.ts';
import type { FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import { dayMs, latestCalls, maxCalls, type RefusedCall } from '#plan/network/policies/seen-calls.ts';
import { type AddressPair, type LocalConnection, networkAt } from '#plan/network/firewall/local-connections.ts';
import type { Clock, Log, Firewall } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';

/** How long a refused call is reported. */
const refusedMs = 600_000;

export interface LocalCallsOptions {
  clock: Clock;
  log: Log;
  firewall?: Firewall | undefined;
}

export class LocalCalls implements Part {
  readonly #options: LocalCallsOptions;
  /** Undefined if this machine forwards no calls. */
  #observed: FirewallSnapshot | undefined;
  /** The snapshot from when the table was written: the container of a recorded call may have been removed since. */
  #observedAtLastWrite: FirewallSnapshot | undefined;
  #refused: (AddressPair & { atMs: number })[] = [];
  #seen: CallView[] = [];
  #rules: FirewallRules | undefined;

  constructor(options: LocalCallsOptions) {
    this.#options = options;
  }

  /**
   * Remembers the state of the firewall if this machine forwards calls in the kernel. Call before the actions of a
   * pass.
   */
  note(observed: FirewallSnapshot): void {
    this.#observed = observed.view.known && observed.view.value.forwarding !== undefined ? observed : undefined;
  }

  /**
   * Returns a function that counts the connections to a draining instance that bypass the sidecars. The kernel's
   * connections are listed at most once, for all instances. A count is undefined if that listing fails.
   */
  counter(snapshot: NodeSnapshot): (work: LocalInstance) => Promise<number | undefined> {
    let listing: Promise<LocalConnection[] | undefined> | undefined;
    return async (work) => {
      if (!mayHaveLocalCalls(snapshot, work)) return 0;
      listing ??= this.#connections().catch(() => undefined);
      const connections = await listing;
      return connections && localInbound(snapshot, work, connections, this.#options.clock.monotonic());
    };
  }

  /**
   * Copies the passed and refused calls that the nftables table has recorded into memory, because rewriting the table
   * erases them. Keeps only the latest refusal of each caller and target, for `refusedMs`.
   */
  async collect(): Promise<void> {
    const { clock, firewall } = this.#options;
    const hasNetworks = Boolean(this.#observed?.lastNetworks?.length);
    const recorded = hasNetworks ? await firewall?.notedCalls().catch(() => undefined) : undefined;
    this.#remember(recorded?.passed ?? []);

    const atMs = clock.monotonic();
    const refusals = [...this.#refused, ...(recorded?.refused ?? []).map((call) => ({ ...call, atMs }))];
    const latestByPair = new Map(refusals.map((call) => [`${call.caller} ${call.target}`, call]));
    this.#refused = [...latestByPair.values()].filter((call) => atMs - call.atMs < refusedMs).slice(-maxCalls);
  }

  /**
   * Returns the calls that have begun in the kernel since the table was written, and the open ones: an app with a pool
   * of connections may begin none. Empty if the kernel does not list them.
   */
  async recentCalls(): Promise<AddressPair[]> {
    const noted = await this.#options.firewall?.notedCalls().catch(() => undefined);
    const connections = await this.#connections().catch(() => []);
    return [...(noted?.passed ?? []), ...connections];
  }

  /** Returns the callers of the last day, and the calls of the last minutes that the rules still refuse. */
  async seenCalls(): Promise<{ seen: CallView[]; refused: RefusedCall[] }> {
    await this.collect();
    if (this.#observed) this.#remember(await this.#connections());
    return { seen: this.#seen, refused: stillRefused(this.#rules, this.#observed?.lastNetworks ?? [], this.#refused) };
  }

  /**
   * Reacts to newly written firewall rules after a pass: resets, in the background, the open connections that they
   * refuse. Skips that if the new rules allow every call that the previous ones did.
   */
  follow({ work }: PassResult): void {
    const previous = this.#rules;
    const rules = writtenRulesOf({ firewall: this.#observed });
    if (rules === undefined || rules === previous) return;
    this.#rules = rules;
    this.#observedAtLastWrite = this.#observed;
    if (previous && !endsCalls(previous, rules)) return;
    this.#resetRefusedConnections(rules, work).catch((err: unknown) =>
      this.#options.log.warn({ err }, 'could not reset refused connections; the rules pass none of their data'),
    );
  }

  /** Resets the open TCP connections to these instances that the rules refuse, so that neither end keeps waiting. */
  async #resetRefusedConnections(rules: FirewallRules, work: readonly LocalInstance[]): Promise<void> {
    const connections = await this.#connections();
    // Newer rules may allow a connection that has begun meanwhile.
    const facts = { networks: this.#observed?.lastNetworks ?? [], rules: this.#rules ?? rules, work };
    const peersByPid = [...refusedConnections(facts, connections)];
    await Promise.all(peersByPid.map(async ([pid, peers]) => this.#options.firewall?.resetConnections(pid, peers)));
  }

  async #connections(): Promise<LocalConnection[]> {
    return (await this.#options.firewall?.localConnections()) ?? [];
  }

  /** Notes the calls between services that these pairs of addresses show, and forgets those older than a day. */
  #remember(pairs: readonly AddressPair[]): void {
    const now = this.#options.clock.now();
    const views = [this.#observedAtLastWrite, this.#observed];
    const networks = views.flatMap((view) => view?.lastNetworks ?? []);
    const services = views.flatMap((view) => [...(view?.local?.services ?? [])]);
    const remoteServiceByAddress = new Map(
      services.flatMap(([service, { instances }]) => instances.map(({ address }) => [address, service])),
    );
    const calls = pairs.flatMap((pair) => {
      // Only the caller may be remote: as with sidecars, the node of the target reports a call.
      const source = networkAt(networks, pair.caller)?.service ?? remoteServiceByAddress.get(pair.caller);
      const target = networkAt(networks, pair.target)?.service;
      return source === undefined || target === undefined ? [] : [{ source, target, last_seen: now }];
    });
    this.#seen = latestCalls([...this.#seen, ...calls]).filter((call) => now - call.last_seen < dayMs);
  }
}
