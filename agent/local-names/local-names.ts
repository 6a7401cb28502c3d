// Announces the `.local` names of routes while the node's table says so, and observes the result.
// Guarantees: does nothing on a node without such routes. A name in conflict, and a responder that has failed, are tried again.
import type { NodeReport } from '#model/generated.ts';
import { sameJson } from '#model/json.ts';
import { announcedNames } from '#model/local-names.ts';
import { addressesOf } from '#plan/node/caddy.ts';
import { chooseLan, type Lan } from '#plan/node/lan.ts';
import type { Timer } from '#platform/ports.ts';
import type { AgentInterfaces } from '#agent/interfaces.ts';
import type { Part, PassResult } from '#agent/part.ts';
import type { Announcement, LocalNetwork, Responder } from './responder.ts';

type Report = NonNullable<NodeReport['local_names']>;
type States = NonNullable<Report['hosts']>;

interface LocalNamesOptions extends Pick<AgentInterfaces, 'clock' | 'localNetwork' | 'log'> {
  onChange: () => void;
}

interface Open {
  responder: Responder;
  basis: { lan: Lan; withAvahi: boolean };
  names: Map<string, { announcement: Announcement; sinceMs: number }>;
}

const everyMs = 2000;
const retryMs = 15_000;

export class LocalNames implements Part {
  readonly #options: LocalNamesOptions;
  #desired: { hosts: string[]; announces: boolean; listen: string[] } = { hosts: [], announces: false, listen: [] };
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

  /** `before`: from the node's record. It stays until the first observation, so that a restart of the agent moves no name. */
  report(before: Report | undefined): Report | undefined {
    return this.#desired.hosts.length === 0 ? undefined : (this.#report ?? before);
  }

  follow({ reading, snapshot: { caddy, isShuttingDown } }: PassResult): void {
    const { table } = caddy;
    const hosts = announcedNames(table?.routes ?? []);
    const listen = table && caddy.mode !== 'off' && !isShuttingDown ? addressesOf(table, caddy) : [];
    const before = this.#desired;
    this.#desired = { hosts, announces: table?.announces === true, listen };
    if (hosts.length > 0 && reading.node) this.#nodeIp = (JSON.parse(reading.node.value) as { ip: string }).ip;
    if (hosts.length + before.hosts.length > 0 && !sameJson(before, this.#desired)) this.#run();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#round;
    await this.#closeResponder();
  }

  #run(): void {
    const { clock, localNetwork, log } = this.#options;
    if (this.#round || this.#isClosed || !localNetwork) return;
    this.#timer?.cancel();
    this.#round = this.#update(localNetwork)
      .catch((err: unknown) => log.warn({ err }, 'could not read the network interfaces; the agent retries'))
      .finally(() => {
        this.#round = undefined;
        if (!this.#isClosed && (this.#open || this.#desired.hosts.length > 0)) this.#timer = clock.after(everyMs, () => this.#run());
      });
  }

  async #update(network: LocalNetwork): Promise<void> {
    const { clock, log, onChange } = this.#options;
    const { announces, hosts, listen } = this.#desired;
    const lan = hosts.length === 0 ? undefined : chooseLan(await network.interfaces(), this.#nodeIp, listen);
    let states: States | undefined;
    if (!this.#failure || clock.monotonic() - this.#failure.atMs >= retryMs) {
      try {
        if (lan && announces) states = await this.#announce(await this.#responderFor(network, lan), hosts);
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
    this.#report = report;
    onChange();
  }

  async #responderFor(network: LocalNetwork, lan: Lan): Promise<Open> {
    const basis = { lan, withAvahi: await network.hasAvahi() };
    if (!sameJson(this.#open?.basis, basis)) await this.#closeResponder();
    return (this.#open ??= { basis, responder: await network.open(lan, basis.withAvahi), names: new Map() });
  }

  async #announce({ names, responder }: Open, hosts: readonly string[]): Promise<States> {
    const nowMs = this.#options.clock.monotonic();
    for (const [host, { announcement, sinceMs }] of names) {
      if (hosts.includes(host) && (nowMs - sinceMs < retryMs || (await announcement.state()) !== 'conflict')) continue;
      names.delete(host);
      await announcement.withdraw();
    }
    const states: States = {};
    for (const host of hosts) {
      const one = names.get(host) ?? { announcement: await responder.announce(host), sinceMs: nowMs };
      names.set(host, one);
      const state = await one.announcement.state();
      // A conflict stays a problem during the next attempt.
      if (state !== 'pending') states[host] = state;
      else if (this.#report?.hosts?.[host] === 'conflict') states[host] = 'conflict';
    }
    return states;
  }

  async #closeResponder(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    await open?.responder.close();
  }
}
