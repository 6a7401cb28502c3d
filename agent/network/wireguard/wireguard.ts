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
import { openPorts } from '#plan/network/wireguard/device-ports.ts';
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
  await saved?.link.apply(saved.state, nowMs, false);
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
  #text: string | undefined;
  #mirror: Mirror | undefined;
  /** Of the mirror, until it changes. */
  #peers: Peers | undefined;
  #pass: PassResult | undefined;
  #fullAtMs = 0;
  #problem: string | undefined;
  #running: Promise<void> | undefined;
  /** The public key that this node offers to a mesh for containers. */
  #offered: string | undefined;
  /** Ids of the nodes with a current handshake. */
  #connected: string[] = [];
  #listener: (() => void) | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#paths = pathsOf(options.config.data_dir);
  }

  /** Waits for the first update, so that the first pass knows the connections. */
  async start(): Promise<void> {
    if ((await diskFiles.read(this.#paths.wireguard)) === undefined) return;
    this.#open();
    await this.#turn();
  }

  /** Starts to follow the peers in the store, and to keep the interface and its rules up to date. */
  #open(): void {
    const { clock, config, store } = this.#options;
    const mirror = openMirror(store, [prefixOf(config.cluster.cluster_id, 'peer')], this.#options);
    this.#mirror = mirror;
    mirror.onChange(() => (this.#peers = undefined));
    this.#timers.push(
      repeat(clock, everyMs, 'wireguard', () => this.#turn()),
      repeat(clock, fullEveryMs, 'wireguard path', () => this.#explainSilence()),
      watchTable(clock, wireguardTable, () => {
        this.#fullAtMs = 0;
        void this.#turn();
      }),
    );
  }

  follow(pass: PassResult): void {
    this.#pass = pass;
    if (!this.#mirror && containerMeshOf(pass.reading.meta?.record) !== undefined) this.#open();
  }

  directRanges(): NodeRange[] | undefined {
    const routed = this.#saved && routedRanges(this.#saved.state);
    return routed?.flatMap(({ node, range }) => (this.#connected.includes(node) ? [{ node, range }] : []));
  }

  peers(): readonly Peer[] | undefined {
    return this.#problem === undefined ? (this.#saved?.state.peers ?? []) : undefined;
  }

  report(): NodeReport['wireguard'] {
    const key = this.#offered ?? this.#saved?.publicKey;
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
  async #explainSilence(): Promise<void> {
    const cut = this.#mirror?.state() === 'live' ? undefined : await findCutOff(this.#saved?.state);
    if (cut) this.#options.log.error({ next: cut.advice }, cut.message);
  }

  /** Updates the interface, unless an update is running. Never rejects. */
  #turn(): Promise<void> {
    const results = (): unknown => [this.directRanges() ?? false, this.report() ?? false, this.#problem ?? false];
    const before = results();
    return (this.#running ??= this.#update()
      .then(() => void (this.#problem = undefined))
      .catch((err: unknown) => {
        const problem = asPhotonError(err).describe();
        if (problem !== this.#problem)
          this.#options.log.error({ err }, 'could not update the WireGuard interface; retrying');
        this.#problem = problem;
        // The tunnel may still work, so the last known connections stay.
        this.#fullAtMs = 0;
      })
      .finally(() => {
        this.#running = undefined;
        if (!sameJson(before, results())) this.#listener?.();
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
    if (text !== undefined && text !== this.#text) this.#saved = await readSaved(this.#paths);
    this.#text = text;
    if (!this.#saved) return;
    const { link, state: before } = this.#saved;
    const full = clock.monotonic() >= this.#fullAtMs;
    if (full) this.#fullAtMs = clock.monotonic() + fullEveryMs;
    const desired = this.#desired(this.#saved);
    const found = await link.apply(desired, clock.now(), full);
    const state = { ...desired, seen: seenEndpoints(desired, found, clock.now()) };
    this.#connected = connectedNodes(state, found, clock.now());
    if ((text !== undefined && sameJson(state, before)) || (await diskFiles.read(this.#paths.wireguard)) !== text)
      return;
    await writeWireguardState(diskFiles, this.#paths, state);
    this.#saved = { ...this.#saved, state };
    this.#text = await diskFiles.read(this.#paths.wireguard);
  }

  /**
   * Creates the key for a mesh that is turned on later, and its file once the controller has accepted the key. Leaves
   * one that is off.
   */
  async #followContainerMesh(): Promise<void> {
    const meta = this.#pass?.reading.meta?.record;
    const peers = this.#trustedPeers();
    if (!meta || !peers) return;
    const range = containerMeshOf(meta);
    if (range === undefined) return this.#leaveContainerMesh();
    if (this.#offered === undefined && !this.#saved) await this.#checkMachine(range);
    const key = (await readOwnKey(diskFiles, this.#paths)) ?? (await this.#createKey());
    this.#offered = publicKeyOf(key);
    const records = peers.valid.map(({ record }) => record);
    const first = stateInContainerMesh(range, records, this.#options.config.node.node_id, this.#offered);
    if (first === 'taken') this.#offered = publicKeyOf(await this.#createKey());
    if (!first || first === 'taken') return;
    const { publicKey, state } = this.#saved ?? {};
    if (publicKey === this.#offered && state?.address === first.address && state.range === range) return;
    await this.#checkMachine(range);
    await writeWireguardState(diskFiles, this.#paths, first);
    // The text may be the same with a new key.
    this.#text = undefined;
  }

  async #leaveContainerMesh(): Promise<void> {
    this.#offered = undefined;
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
    const [trouble] = wireguardTroubles(facts, await hostSubnets(wireguardInterface), range);
    if (trouble) throw new PhotonError('unsupported', `${trouble.message}; ${trouble.advice}`);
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
  #desired({ publicKey, state: saved }: Saved): WireguardState {
    const { controllers, storeEndpoints } = this.#options;
    const known = this.#trustedPeers();
    if (!known || !this.#pass) return saved;
    const { snapshot } = this.#pass;
    const peers = known.valid.map(({ record }) => record);
    const state = withRanges(saved, snapshot.firewall?.ranges);
    if (state.isForContainers) return withPeers(state, peers, known.unreadable, publicKey);
    const { mode, listen, table } = snapshot.caddy;
    const served = {
      table: mode === 'off' ? undefined : table,
      listen,
      // A deployer may name the port of any program in a route.
      streams: listeningStreams(snapshot, (route) => state.open[route.protocol].includes(route.listen)),
      apis: controllers?.apis() ?? [],
    };
    const own = {
      ...state,
      relays: hostsOfUrls(storeEndpoints()),
      open: openPorts({ ...served, address: state.address }),
    };
    return withPeers(own, peers, known.unreadable, publicKey);
  }
}
