// Keeps this node in the WireGuard mesh, and enters one that is turned on later. Watches nothing in a cluster without a
// mesh.
// Guarantees: the mesh needs no store, and its paths stay while the agent is stopped. Only a trusted store that lists
// this node changes its peers.
import type { AgentConfig } from '#agent/config/config.ts';
import type { AgentInterfaces, WireguardPart } from '#agent/core/interfaces.ts';
import type { PassResult } from '#agent/core/part.ts';
import type { NodeReport, Peer } from '#model/core/generated.ts';
import { containerMeshOf, wireguardInterface } from '#model/network/wireguard.ts';
import type { NodeRange } from '#plan/core/node/network-view.ts';
import { wireguardTroubles } from '#plan/install/wireguard.ts';
import { stateInContainerMesh } from '#plan/network/wireguard/container-mesh.ts';
import { hostSubnets } from '#platform/net/host-subnets.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import { type AgentPaths, pathsOf } from '#model/nodes/node-files.ts';
import { explain } from '#model/explain/reasons.ts';
import { listeningStreams } from '#plan/network/sidecars/streams.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { hostsOfUrls, type Peers, peersIn } from '#plan/network/wireguard/addresses.ts';
import {
  connectedNodes,
  routedRanges,
  seenEndpoints,
  type WireguardState,
  withPeers,
  withRanges,
} from '#plan/network/wireguard/peers.ts';
import { openPorts, withDeviceAccess } from '#plan/network/wireguard/device-ports.ts';
import { wireguardTable } from '#plan/network/nftables/wireguard.ts';
import { diskFiles } from '#platform/system/files.ts';
import { watchTable } from '#platform/system/nftables.ts';
import {
  createWireguardKey,
  findCutOff,
  publicKeyOf,
  readOwnKey,
  readWireguardFacts,
  readWireguardState,
  removeWireguard,
  repairMesh,
  WireguardInterface,
  writeOwnKey,
  writeWireguardState,
} from '#platform/system/wireguard.ts';
import { repeat } from '#platform/time/periodic.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

/** A path that changes between direct and relayed is broken until both ends have noticed it. */
const everyMs = 2000;
const fullEveryMs = 30_000;
/** The limit of the schema. */
const maxConnected = 256;

interface Saved {
  state: WireguardState;
  publicKey: string;
  link: WireguardInterface;
}

/** Reads the saved mesh; undefined if this machine is in none. Throws `invalid_config`. */
async function readSaved(paths: AgentPaths): Promise<Saved | undefined> {
  const state = await readWireguardState(diskFiles, paths);
  if (!state) return undefined;
  const key = await readOwnKey(diskFiles, paths);
  if (key === undefined)
    throw new PhotonError('invalid_config', 'the key is missing or damaged', {
      where: paths.wireguardKey,
      next: repairMesh,
    });
  const publicKey = publicKeyOf(key);
  return { state, publicKey, link: new WireguardInterface(paths, publicKey) };
}

/** Restores the mesh at a boot, before the store listens there (`photoncloud-agent wireguard`). */
export async function restoreWireguard(dataDir: string, nowMs: number): Promise<void> {
  const saved = await readSaved(pathsOf(dataDir));
  const isFullUpdate = false;
  await saved?.link.apply(saved.state, nowMs, isFullUpdate);
}

type Options = Pick<AgentInterfaces, 'clock' | 'log' | 'random' | 'store'> & {
  config: AgentConfig;
  controllers: AgentInterfaces['controllers'];
  storeEndpoints: () => readonly string[];
};

export class Wireguard implements WireguardPart {
  readonly #options: Options;
  readonly #paths: AgentPaths;
  readonly #timers: { cancel(): void }[] = [];
  #saved: Saved | undefined;
  /** The text of the file when this agent last read or wrote it. */
  #fileText: string | undefined;
  #mirror: Mirror | undefined;
  /** Of the mirror, until it changes. */
  #peers: Peers | undefined;
  #pass: PassResult | undefined;
  /** Monotonic; 0 makes the next update a full one, which also checks rules and addresses. */
  #nextFullUpdateAtMs = 0;
  #problem: string | undefined;
  #running: Promise<void> | undefined;
  /** The public key that this node offers to a mesh for containers. */
  #offeredKey: string | undefined;
  /** Ids of the nodes with a current handshake. */
  #connected: string[] = [];
  #listener: (() => void) | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#paths = pathsOf(options.config.data_dir);
  }

  /**
   * Starts to maintain the mesh if this machine has a saved one. Waits for the first update, so that the first pass
   * knows the connections.
   */
  async start(): Promise<void> {
    if ((await diskFiles.read(this.#paths.wireguard)) === undefined) return;
    this.#open();
    await this.#triggerUpdate();
  }

  /** Starts to follow the peers in the store, and to keep the interface and its rules up to date. */
  #open(): void {
    const { clock, config, store } = this.#options;
    const mirror = openMirror(store, [prefixOf(config.cluster.cluster_id, 'peer')], this.#options);
    this.#mirror = mirror;
    mirror.onChange(() => (this.#peers = undefined));
    this.#timers.push(
      repeat(clock, everyMs, 'wireguard', () => this.#triggerUpdate()),
      repeat(clock, fullEveryMs, 'wireguard path', () => this.#logIfCutOff()),
      watchTable(clock, wireguardTable, () => {
        this.#nextFullUpdateAtMs = 0;
        void this.#triggerUpdate();
      }),
    );
  }

  /** Remembers the latest pass, and starts to maintain the mesh once the cluster has one for containers. */
  follow(pass: PassResult): void {
    this.#pass = pass;
    if (!this.#mirror && containerMeshOf(pass.reading.meta?.record) !== undefined) this.#open();
  }

  /**
   * Returns the routed container ranges of the nodes that have a current WireGuard handshake with this one; undefined
   * if the mesh routes no ranges.
   */
  directRanges(): NodeRange[] | undefined {
    const routed = this.#saved && routedRanges(this.#saved.state);
    return routed?.flatMap(({ node, range }) => (this.#connected.includes(node) ? [{ node, range }] : []));
  }

  /** Returns the saved peers, which are none without a mesh; undefined if the last update has failed. */
  peers(): readonly Peer[] | undefined {
    return this.#problem === undefined ? (this.#saved?.state.peers ?? []) : undefined;
  }

  report(): NodeReport['wireguard'] {
    const key = this.#offeredKey ?? this.#saved?.publicKey;
    return key === undefined ? undefined : { public_key: key, connected: this.#connected.slice(0, maxConnected) };
  }

  onChange(listener: () => void): void {
    this.#listener = listener;
  }

  conditions(): ConditionView[] {
    return this.#problem === undefined
      ? []
      : [{ type: 'wireguard_failed', ...explain('wireguard_failed', { problem: this.#problem }) }];
  }

  async close(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#mirror?.close();
    await this.#running;
  }

  /** Logs if the mesh cuts this node off the store: the errors of the store's client do not show that. */
  async #logIfCutOff(): Promise<void> {
    const cut = this.#mirror?.state() === 'live' ? undefined : await findCutOff(this.#saved?.state);
    if (cut) this.#options.log.error({ next: cut.advice }, cut.message);
  }

  /**
   * Starts an update of the interface, or returns the one that is running, and calls the listener if the update changes
   * what this class reports. Never rejects: a failure is kept for `conditions`, and logged unless it repeats.
   */
  #triggerUpdate(): Promise<void> {
    const reportedState = (): unknown => [this.directRanges() ?? false, this.report() ?? false, this.#problem ?? false];
    const before = reportedState();
    return (this.#running ??= this.#update()
      .then(() => void (this.#problem = undefined))
      .catch((err: unknown) => {
        const problem = asPhotonError(err).describe();
        if (problem !== this.#problem)
          this.#options.log.error({ err }, 'could not update the WireGuard interface; retrying');
        this.#problem = problem;
        // The tunnel may still work, so the last known connections stay.
        this.#nextFullUpdateAtMs = 0;
      })
      .finally(() => {
        this.#running = undefined;
        if (!sameJson(before, reportedState())) this.#listener?.();
      }));
  }

  /**
   * Applies the desired peers to the WireGuard interface, and saves the result unless another program has changed the
   * file.
   */
  async #update(): Promise<void> {
    const { clock } = this.#options;
    await this.#followContainerMesh();
    // `join` and `machine reconnect` write the file while the agent runs.
    const text = await diskFiles.read(this.#paths.wireguard);
    if (text !== undefined && text !== this.#fileText) this.#saved = await readSaved(this.#paths);
    this.#fileText = text;
    if (!this.#saved) return;

    const { link, state: savedState } = this.#saved;
    const isFullUpdate = clock.monotonic() >= this.#nextFullUpdateAtMs;
    if (isFullUpdate) this.#nextFullUpdateAtMs = clock.monotonic() + fullEveryMs;
    const desired = this.#desiredState(this.#saved);
    const actual = await link.apply(desired, clock.now(), isFullUpdate);
    const state = { ...desired, seen: seenEndpoints(desired, actual, clock.now()) };
    this.#connected = connectedNodes(state, actual, clock.now());

    const isAlreadySaved = text !== undefined && sameJson(state, savedState);
    if (isAlreadySaved) return;
    const hasFileChanged = (await diskFiles.read(this.#paths.wireguard)) !== text;
    if (hasFileChanged) return;
    await writeWireguardState(diskFiles, this.#paths, state);
    this.#saved = { ...this.#saved, state };
    this.#fileText = await diskFiles.read(this.#paths.wireguard);
  }

  /**
   * Joins or leaves the mesh for containers, which an operator can turn on and off in a running cluster. To join, the
   * node offers a public key in its report, and writes the state file once the controller has accepted that key. Does
   * nothing unless the store is trusted.
   */
  async #followContainerMesh(): Promise<void> {
    const meta = this.#pass?.reading.meta?.record;
    const peers = this.#trustedPeers();
    if (!meta || !peers) return;
    const range = containerMeshOf(meta);
    if (range === undefined) return this.#leaveContainerMesh();

    if (this.#offeredKey === undefined && !this.#saved) await this.#checkMachine(range);
    const key = (await readOwnKey(diskFiles, this.#paths)) ?? (await this.#createKey());
    this.#offeredKey = publicKeyOf(key);
    const records = peers.valid.map(({ record }) => record);
    const initialState = stateInContainerMesh(range, records, this.#options.config.node.node_id, this.#offeredKey);
    if (initialState === 'taken') this.#offeredKey = publicKeyOf(await this.#createKey());
    if (!initialState || initialState === 'taken') return;

    const { publicKey, state } = this.#saved ?? {};
    const hasJoined =
      publicKey === this.#offeredKey && state?.address === initialState.address && state.range === range;
    if (hasJoined) return;
    await this.#checkMachine(range);
    await writeWireguardState(diskFiles, this.#paths, initialState);
    // Forces `#update` to load the file, whose text may be the same with a new key.
    this.#fileText = undefined;
  }

  /** Withdraws the offered key. Removes the interface and the state file too if the mesh is only for containers. */
  async #leaveContainerMesh(): Promise<void> {
    this.#offeredKey = undefined;
    if (!this.#saved?.state.isForContainers) return;
    await removeWireguard();
    await diskFiles.remove(this.#paths.wireguard);
    this.#saved = undefined;
    this.#connected = [];
  }

  /** Throws `unsupported` if this machine can't be part of the mesh. */
  async #checkMachine(range: string): Promise<void> {
    const found = await readWireguardFacts();
    // As for a machine without the interface: the range may have changed since its creation.
    const facts = { ...found, hasInterface: false, isPortInUse: found.isPortInUse && !found.hasInterface };
    const [problem] = wireguardTroubles(facts, await hostSubnets(wireguardInterface), range);
    if (problem) throw new PhotonError('unsupported', `${problem.message}; ${problem.advice}`);
  }

  async #createKey(): Promise<string> {
    const key = createWireguardKey();
    await writeOwnKey(diskFiles, this.#paths, key);
    return key;
  }

  /** Returns the records of the peers; undefined unless the store is trusted. */
  #trustedPeers(): Peers | undefined {
    const clusterId = this.#options.config.cluster.cluster_id;
    if (this.#pass?.reading.trustLevel !== 'trusted' || this.#mirror?.state() !== 'live') return undefined;
    return (this.#peers ??= peersIn(
      [...this.#mirror.entries(prefixOf(clusterId, 'peer'))].map((kv) => parseEntry(clusterId, kv)),
    ));
  }

  /**
   * Returns the desired state of WireGuard, with its peers and open ports. Until the peers are known, it is the saved
   * state.
   */
  #desiredState({ publicKey, state: saved }: Saved): WireguardState {
    const { controllers, storeEndpoints } = this.#options;
    const known = this.#trustedPeers();
    if (!known || !this.#pass) return saved;
    const { snapshot } = this.#pass;
    const peers = known.valid.map(({ record }) => record);
    const state = withRanges(saved, snapshot.firewall?.ranges);
    const { mode, listen, table } = snapshot.caddy;
    const served = {
      table: mode === 'off' ? undefined : table,
      listen,
      // A deployer may name the port of any program in a route.
      streams: listeningStreams(snapshot, (route) => state.open[route.protocol].includes(route.listen)),
      apis: controllers?.apis() ?? [],
    };
    if (state.isForContainers)
      return withPeers(withDeviceAccess(state, peers, served), peers, known.unreadable, publicKey);

    const withLocalSettings = {
      ...state,
      relays: hostsOfUrls(storeEndpoints()),
      open: openPorts({ ...served, address: state.address }),
    };
    return withPeers(withLocalSettings, peers, known.unreadable, publicKey);
  }
}
