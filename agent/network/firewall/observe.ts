// Observes what the rules of the firewall depend on: the table itself, the users of processes, and the ports for names.
// Guarantees: once the firewall has answered, a later failure to read it changes nothing, and no pass waits for it
// again.
import { calledName } from '#model/core/address.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { fixedAddressesIn } from '#plan/network/firewall/fixed-addresses.ts';
import { withoutDockerChains } from '#plan/network/firewall/local-path.ts';
import type { FirewallView, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { Firewall, UnitNetwork } from '#platform/ports.ts';
import type { AgentConfig, AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import { resolveUser } from '#agent/processes/users.ts';
import { LastKnown } from './last-known.ts';
import { NamesPorts, type SidecarState } from './names-ports.ts';
import type { Part } from '#agent/core/part.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';

/**
 * Each refresh starts processes, and many changes in a row start many passes. Less than the time between two passes of
 * an idle agent.
 */
const freshMs = 20_000;

export interface FirewallQuestion {
  /** Users of processes, as in `run.user`. */
  users: readonly string[];
  /** Names of the cgroups of services on the host network. */
  cgroups: readonly string[];
  range: string;
  /** Undefined if the engine does not respond. */
  networks: readonly UnitNetwork[] | undefined;
  hasNftablesBackend: boolean;
  sidecars: readonly SidecarState[];
  isNodeDeleted: boolean;
  /** Undefined unless the store is trusted. */
  addresses: readonly ServiceAddress[] | undefined;
}

export interface FirewallObserverOptions {
  interfaces: Pick<AgentInterfaces, 'clock' | 'files' | 'findCaddyUid' | 'firewall' | 'random' | 'sidecarUser' | 'uid'>;
  config: AgentConfig;
  paths: AgentPaths;
  /** Called if a program has removed rules. */
  onChange: () => void;
}

/** Does nothing if the agent must leave the firewall alone. */
export class FirewallObserver implements Part {
  readonly #interfaces: FirewallObserverOptions['interfaces'];
  readonly #config: AgentConfig;
  readonly #resolvConf: string;
  readonly #ports: NamesPorts;
  readonly #networks: LastKnown<UnitNetwork>;
  readonly #lastAddresses: LastKnown<ServiceAddress>;
  readonly #onChange: () => void;
  /** Counts changes with an unknown result, so that a view from before one does not count as fresh. */
  #invalidations = 0;
  /** What the agent has changed since the last refresh began. */
  #ownChanges: Partial<FirewallView> = {};
  #wasEngineUnreachable = false;
  #subscription: { cancel(): void } | undefined;
  #view: FirewallSnapshot['view'] = { known: false, reason: '' };
  #lastRefresh: { atMs: number; range: string; changes: number } | undefined;
  #pendingRefresh: Promise<void> | undefined;

  constructor({ config, interfaces, onChange, paths }: FirewallObserverOptions) {
    this.#interfaces = interfaces;
    this.#onChange = onChange;
    this.#config = config;
    this.#resolvConf = paths.resolvConf;
    this.#ports = new NamesPorts(interfaces.files, paths.namesPorts, interfaces.random);
    this.#networks = new LastKnown(interfaces.files, paths.networks, ['service', 'subnet', 'gateway']);
    this.#lastAddresses = new LastKnown(interfaces.files, paths.addresses, ['service', 'address']);
  }

  start(): void {
    const { firewall } = this.#interfaces;
    if (!firewall) return;
    this.#subscription = firewall.subscribe(() => {
      this.#invalidations++;
      this.#onChange();
    });
  }

  close(): void {
    this.#subscription?.cancel();
  }

  /**
   * Gathers the facts from which the firewall's rules are planned. Networks and addresses that are unknown at the
   * moment are replaced by the last known ones. Also creates the requested cgroups and chooses the sidecars' ports.
   * Returns undefined if the agent is configured not to manage the firewall.
   */
  async observe(question: FirewallQuestion): Promise<FirewallSnapshot | undefined> {
    const { cgroups, hasNftablesBackend, isNodeDeleted, networks, range, sidecars, users } = question;
    const { firewall, sidecarUser, uid } = this.#interfaces;
    if (!firewall) return undefined;
    // Docker writes its rules again when it starts.
    if (networks && this.#wasEngineUnreachable) this.#invalidations++;
    this.#wasEngineUnreachable = !networks;
    await this.#refreshIfStale(firewall, range);
    const { admin, mode } = this.#config.caddy;
    const caddyUid = await this.#interfaces.findCaddyUid?.();
    // A table that this agent creates while the engine does not respond has no bridges.
    const isTableAbsent = this.#view.known && this.#view.value.table === 'absent';
    const lastNetworks =
      (await this.#networks.after(networks)) ?? (isTableAbsent ? await this.#networks.after([]) : undefined);
    const addresses = (await this.#lastAddresses.after(question.addresses)) ?? [];
    return {
      view:
        hasNftablesBackend && this.#view.known
          ? { known: true, value: withoutDockerChains(this.#view.value) }
          : this.#view,
      hasNftablesBackend,
      range,
      agentUid: uid,
      ...(sidecarUser && { sidecarUid: sidecarUser.uid }),
      processUids: this.#config.process.uid_range,
      caddy: { ...(caddyUid !== undefined && { uid: caddyUid }), ...(mode === 'external' && { admin }) },
      ...(lastNetworks && { lastNetworks }),
      users: await uidsOf(users),
      ...(this.#view.known && { cgroups: await cgroupsOf(firewall, cgroups) }),
      addresses: addressesByName(addresses),
      fixedAddresses: fixedAddressesIn(addresses),
      exactAddresses: addresses.flatMap(({ address, every_port: isExact }) => (isExact ? [address] : [])),
      namesPorts: this.#view.known ? await this.#ports.choose(sidecars, firewall) : new Map(),
      isNodeDeleted,
      hosts: { text: await firewall.readHosts(), hasNames: this.#config.mesh.hosts_file },
      resolvConf: {
        path: this.#resolvConf,
        text: await firewall.readResolvConf(this.#resolvConf),
        machine: await firewall.readResolvConf('/etc/resolv.conf'),
      },
    };
  }

  /** Writes the table, routes the service range (if given) to this machine, and updates the cached view. */
  write(rules: FirewallRules, range: string | undefined): Promise<void> {
    const written = { rules, ...(range !== undefined && { range }) };
    const after = { table: 'current', written, ...(range !== undefined && { isLocal: true }) } as const;
    return this.#change((firewall) => firewall.write(rules, range), after);
  }

  allowLocalCalls(): Promise<void> {
    return this.#changeDocker((firewall) => firewall.allowLocalCalls(), { forwarding: 'open' });
  }

  restoreDockerChains(): Promise<void> {
    return this.#changeDocker((firewall) => firewall.restoreDockerChains(), { isDockerFlushed: false });
  }

  /**
   * Changes Docker's chains, and marks the cached view as stale: a restart of nftables.service flushes twice, and the
   * second flush may come during this change.
   */
  async #changeDocker(change: (firewall: Firewall) => Promise<void>, after: Partial<FirewallView>): Promise<void> {
    await this.#change(change, after);
    this.#invalidations++;
  }

  remove(range: string): Promise<void> {
    return this.#change((firewall) => firewall.remove(range), { table: 'absent', isLocal: false });
  }

  /**
   * Runs a change of the firewall, and merges its known effect, `after`, into the cached view. If the change fails, the
   * view is marked as stale.
   */
  async #change(change: (firewall: Firewall) => Promise<void>, after: Partial<FirewallView>): Promise<void> {
    try {
      await change(this.#requireFirewall());
    } catch (thrown) {
      this.#invalidations++;
      throw thrown;
    }
    if (this.#view.known) this.#view = { known: true, value: { ...this.#view.value, ...after } };
    this.#ownChanges = { ...this.#ownChanges, ...after };
  }

  writeHosts(text: string): Promise<void> {
    return this.#requireFirewall().writeHosts(text);
  }

  writeResolvConf(text: string): Promise<void> {
    return this.#requireFirewall().writeResolvConf(this.#resolvConf, text);
  }

  /**
   * Refreshes the cached view of the firewall unless it is fresh. It waits for the result only if there is no view for
   * this service range yet; otherwise the refresh runs in the background.
   */
  async #refreshIfStale(firewall: Firewall, range: string): Promise<void> {
    const { atMs = 0, changes: invalidations, range: previousRange } = this.#lastRefresh ?? {};
    const isFresh = this.#interfaces.clock.monotonic() - atMs < freshMs;
    if (previousRange === range && invalidations === this.#invalidations && isFresh) return;

    const isFirst = !this.#view.known || previousRange !== range;
    // A refresh that has begun may be for the previous range.
    if (isFirst) await this.#pendingRefresh;
    this.#pendingRefresh ??= this.#refresh(firewall, range).finally(() => (this.#pendingRefresh = undefined));
    if (isFirst) await this.#pendingRefresh;
  }

  /**
   * Reads the firewall's state into the cached view, and calls `onChange` if it differs. If the view was invalidated
   * during the read, the result is dropped, and `onChange` is called too. After an error, a known view stays.
   */
  async #refresh(firewall: Firewall, range: string): Promise<void> {
    const started = { atMs: this.#interfaces.clock.monotonic(), range, changes: this.#invalidations };
    const before = this.#view;
    this.#ownChanges = {};
    const isCurrent = (): boolean => started.changes === this.#invalidations;
    try {
      // The agent's own changes during the read win, as the result may be older than they are.
      const value = { ...(await firewall.view(range)), ...this.#ownChanges };
      if (isCurrent()) {
        this.#view = { known: true, value };
        this.#lastRefresh = started;
      }
    } catch (thrown) {
      if (!this.#view.known) this.#view = { known: false, reason: asPhotonError(thrown).describe() };
    }
    if (!isCurrent() || (before.known && !sameJson(before, this.#view))) this.#onChange();
  }

  #requireFirewall(): Firewall {
    const { firewall } = this.#interfaces;
    if (firewall) return firewall;
    throw new PhotonError('filter_failed', 'mesh.packet_filter is false on this node');
  }
}

/**
 * Returns the virtual address of each service and extra port (`back:9443`), ignoring released ones. If a name has two,
 * the first in string order wins, so that all programs choose the same one.
 */
function addressesByName(records: readonly ServiceAddress[]): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const record of records) {
    const { address, released_at: released } = record;
    const name = calledName(record);
    const other = found.get(name);
    if (released === undefined && (other === undefined || address < other)) found.set(name, address);
  }
  return found;
}

/** Creates these cgroups, and returns all that the firewall's table has. A failure is returned as `known: false`. */
async function cgroupsOf(
  firewall: Firewall,
  names: readonly string[],
): Promise<NonNullable<FirewallSnapshot['cgroups']>> {
  try {
    return { known: true, value: await firewall.ensureCgroups(names) };
  } catch (thrown) {
    return { known: false, reason: asPhotonError(thrown).describe() };
  }
}

/** Resolves users to their uids, and leaves out those that can't be resolved. */
async function uidsOf(users: readonly string[]): Promise<Map<string, number>> {
  const uids = new Map<string, number>();
  for (const user of new Set(users)) {
    // The start of the process reports an unknown user.
    const found = await resolveUser(user).catch(() => undefined);
    if (found) uids.set(user, found.uid);
  }
  return uids;
}
