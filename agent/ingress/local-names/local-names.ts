// Announces the `.local` names of routes while the node's table says so, and observes the result.
// Guarantees: does nothing on a node without such routes. A name in conflict, and a responder that has failed, are
// tried again.
import type { NodeReport } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { isLocalName } from '#model/ingress/local-names.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import { chooseLan, type Lan } from '#plan/ingress/node/local-names-interface.ts';
import type { Timer } from '#platform/ports.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { Announcement, LocalNetwork, Responder } from '#agent/core/local-network.ts';

type Report = NonNullable<NodeReport['local_names']>;
type States = NonNullable<Report['hosts']>;

interface LocalNamesOptions extends Pick<AgentInterfaces, 'clock' | 'localNetwork' | 'log'> {
  onChange: () => void;
}

interface Open {
  responder: Responder;
  basis: { lan: Lan; withAvahi: boolean };
  names: Map<string, { announcement: Announcement; retryAtMs: number }>;
}

interface Desired {
  /** A route has a `.local` name, so the controller needs to know the node's network. */
  isUsed: boolean;
  /** The names that this node announces. */
  hosts: string[];
  listen: string[];
}

const everyMs = { unsettled: 1000, settled: 10_000 };
const retryMs = 15_000;
/** The first conflict may be with the node that had the name before. */
const firstRetryMs = 3000;

export class LocalNames implements Part {
  readonly #options: LocalNamesOptions;
  #desired: Desired = { isUsed: false, hosts: [], listen: [] };
  #nodeIp: string | undefined;
  #open: Open | undefined;
  #report: Report | undefined;
  #failure: { problem: string; atMs: number } | undefined;
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: LocalNamesOptions) {
    this.#options = options;
  }

  /**
   * Returns the report. `before`, from the node's record, stays until the first observation, so that a restart moves no
   * name.
   */
  report(before: Report | undefined): Report | undefined {
    return this.#desired.isUsed ? (this.#report ?? before) : undefined;
  }

  /** Takes the desired `.local` names from a pass, and starts an update if they have changed. */
  follow({ reading, snapshot: { caddy, isShuttingDown } }: PassResult): void {
    const { table } = caddy;
    const routed = new Set(table?.routes.map(({ host }) => host).filter(isLocalName));
    if (routed.size === 0 && !this.#desired.isUsed) return;
    const listen = table && caddy.mode !== 'off' && !isShuttingDown ? caddyAddressesOf(table, caddy) : [];
    // The list also has names whose route has got no port on this node.
    const desired = {
      isUsed: routed.size > 0,
      hosts: (table?.announces ?? []).filter((host) => routed.has(host)),
      listen,
    };
    if (reading.node) this.#nodeIp = reading.node.ip;
    if (sameJson(desired, this.#desired)) return;
    this.#desired = desired;
    this.#run();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#round;
    await this.#closeResponder();
  }

  /** Starts an update unless one runs, and schedules the next when it has ended. */
  #run(): void {
    const { clock, localNetwork, log } = this.#options;
    if (this.#round || this.#isClosed || !localNetwork) return;
    this.#timer?.cancel();
    const desired = this.#desired;
    this.#round = this.#update(localNetwork)
      .catch((err: unknown) => log.warn({ err }, 'could not read the network interfaces; the agent retries'))
      .finally(() => {
        this.#round = undefined;
        const isSettled = desired.hosts.every(
          (host) => this.#report?.hosts?.[host] === 'announced' || !this.#report?.lan,
        );
        if (desired !== this.#desired) this.#run();
        else if (desired.isUsed && !this.#isClosed)
          this.#timer = clock.after(everyMs[isSettled ? 'settled' : 'unsettled'], () => this.#run());
      });
  }

  /**
   * Announces the desired names on the local network, and updates the report. After a failure it pauses for `retryMs`.
   */
  async #update(network: LocalNetwork): Promise<void> {
    const { clock, log, onChange } = this.#options;
    const { hosts, isUsed, listen } = this.#desired;
    const lan = isUsed ? chooseLan(await network.interfaces(), this.#nodeIp, listen) : undefined;
    let states: States | undefined;
    if (!isUsed || !this.#failure || clock.monotonic() - this.#failure.atMs >= retryMs) {
      try {
        if (lan && hosts.length > 0) states = await this.#announce(await this.#responderFor(network, lan), hosts);
        else await this.#closeResponder();
        this.#failure = undefined;
      } catch (err) {
        log.warn({ err }, 'could not announce the local names; the agent retries');
        this.#failure = { problem: (err as Error).message.slice(0, 300), atMs: clock.monotonic() };
        await this.#closeResponder();
      }
    }
    const report: Report = {
      ...(lan && { lan: { address: lan.address, subnet: lan.subnet } }),
      ...(states && { hosts: states }),
      ...(this.#failure && { problem: this.#failure.problem }),
    };
    if (sameJson(report, this.#report)) return;
    this.#report = isUsed ? report : undefined;
    onChange();
  }

  async #responderFor(network: LocalNetwork, lan: Lan): Promise<Open> {
    const basis = { lan, withAvahi: await network.hasAvahi() };
    if (!sameJson(this.#open?.basis, basis)) await this.#closeResponder();
    return (this.#open ??= { basis, responder: await network.open(lan, basis.withAvahi), names: new Map() });
  }

  /** Announces these hosts, withdraws all others, and retries after a conflict. Returns the state of each. */
  async #announce({ names, responder }: Open, hosts: readonly string[]): Promise<States> {
    const nowMs = this.#options.clock.monotonic();
    for (const [host, { announcement, retryAtMs }] of names) {
      if (hosts.includes(host) && (nowMs < retryAtMs || (await announcement.state()) !== 'conflict')) continue;
      names.delete(host);
      await announcement.withdraw();
    }
    const states: States = {};
    for (const host of hosts) {
      const hadConflict = this.#report?.hosts?.[host] === 'conflict';
      const retryAtMs = nowMs + (hadConflict ? retryMs : firstRetryMs);
      const entry = names.get(host) ?? { announcement: await responder.announce(host), retryAtMs };
      names.set(host, entry);
      const state = await entry.announcement.state();
      // A conflict stays a problem during the next attempt.
      if (state !== 'pending') states[host] = state;
      else if (hadConflict) states[host] = 'conflict';
    }
    return states;
  }

  async #closeResponder(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    await open?.responder.close();
  }
}
