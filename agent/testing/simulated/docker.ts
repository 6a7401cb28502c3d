// A simulated Docker engine.
import { createHash } from 'node:crypto';
import { addressOfNumber } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import type {
  AskLogin,
  ContainerEngine,
  EngineVolume,
  MayUseImage,
  Timer,
  Unit,
  UnitNetwork,
  UnitSpec,
} from '#platform/ports.ts';
import type { StoredImage } from '#plan/core/node/images-view.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import type { PublishedPort } from '#plan/core/unit.ts';
import { networkName } from '#agent/drivers/docker/container-spec.ts';
import { inUse, notOwn } from '#agent/drivers/docker/volumes.ts';
import { ipv6SubnetOf, parsePool, subnetsForBridge } from '#agent/drivers/docker/subnets.ts';
import { gatewayOf, parseSubnet, addressCountOf, type Subnet, subnetText } from '#plan/core/subnet.ts';
import type { Life } from './gate.ts';
import type { SimulatedMachine } from './machine.ts';

interface Container {
  spec: UnitSpec;
  unit: Unit;
  /** The bridge at the container's creation. A new bridge of the same name does not replace it. */
  network: UnitNetwork | undefined;
  timer?: Timer | undefined;
  /** The next health check. */
  check?: Timer | undefined;
  ignoresSignals: boolean;
  healthyAt: number;
  output: string;
}

interface Identity {
  clusterId: string;
  nodeId: string;
}

interface Subscriber extends Identity {
  life: Life;
  tell: (instance?: string) => void;
}

const killedExitCode = 137;
export const trialPid = 1;

function isSame(identity: Identity | undefined, other: Identity): boolean {
  return identity?.clusterId === other.clusterId && identity.nodeId === other.nodeId;
}
const defaultIntervalMs = 30_000;

export class SimulatedDocker {
  /** Whether the engine answers. Containers run without it. */
  up = true;
  liveRestore = true;
  missingLimits: string[] = [];
  diskFull = false;
  /** Duration of a pull. */
  pullMs = 0;
  /** Whether this machine has the engine's bridges. It does not if the engine is rootless or remote. */
  hasBridges = true;
  /** Whether events to subscribers are lost. */
  muted = false;
  /** Addresses of containers that no agent manages. */
  readonly foreignAddresses = new Set<string>();
  /** The specs of all trials so far. None exits by itself. */
  readonly trials: UnitSpec[] = [];
  /** Images that no registry has. */
  readonly missingImages = new Set<string>();
  /** Images whose pull needs a login. */
  readonly privateImages = new Set<string>();
  /** Images with a HEALTHCHECK. */
  readonly checkedImages = new Set<string>();
  /** Images on the machine. */
  readonly images = new Set<string>();
  readonly #host: SimulatedMachine;
  readonly #pool: string;
  readonly #prefix: number;
  readonly #containers = new Map<string, Container>();
  readonly #networks = new Map<string, UnitNetwork & Identity>();
  /** Named volumes, with the agent that has created each; undefined for those of other programs. */
  readonly volumes = new Map<string, Identity | undefined>();
  readonly #subscribers = new Set<Subscriber>();
  #pids = 1_000;

  constructor(host: SimulatedMachine, pool: string, prefix: number) {
    this.#host = host;
    this.#pool = pool;
    this.#prefix = prefix;
  }

  engine(life: Life, { clusterId, nodeId }: Identity): ContainerEngine {
    const identity = { clusterId, nodeId };
    const pass = <T>(call: string, effect: () => T | Promise<T>): Promise<T> =>
      this.#host.gate.pass(life, `engine.${call}`, 'engine_unreachable', () => {
        if (!this.up) throw new PhotonError('engine_unreachable', 'the engine does not respond (simulated)');
        return effect();
      });
    return {
      driver: 'docker',
      title: 'the Docker engine',
      info: () =>
        pass('info', () => ({
          version: 'simulated',
          liveRestore: this.liveRestore,
          missingLimits: this.missingLimits,
        })),
      list: () => pass('list', () => this.#list(identity)),
      isOnThisMachine: () => Promise.resolve(true),
      alive: () =>
        Promise.resolve(new Set(this.#list(identity).flatMap(({ id, state }) => (state === 'running' ? id : [])))),
      images: {
        ensure: (image, signal, askLogin, mayUse) =>
          pass('ensureImage', () => this.#ensureImage(image, signal, askLogin, mayUse)),
        list: () => pass('images.list', () => this.#listImages(clusterId)),
        remove: (names) => pass('images.remove', () => this.#removeImage(names)),
      },
      create: (spec) => pass('create', () => this.#create(spec, identity)),
      start: (id) => pass('start', () => this.#start(this.#mine(id, identity), id)),
      signal: (id, signal) =>
        pass('signal', () => {
          const { unit } = this.#mine(id, identity) ?? {};
          if (unit?.state === 'running') this.#host.signals.push(`${unit.labels.instance} ${signal}`);
        }),
      stop: (id, _signal, timeoutS) =>
        pass('stop', () => {
          const container = this.#mine(id, identity);
          if (container) this.#host.stops.push(container.unit.labels.instance);
          return this.#stop(container, timeoutS);
        }),
      output: (id) => pass('output', () => ({ text: this.#mine(id, identity)?.output ?? '', cut: false })),
      remove: (id) => pass('remove', () => this.#remove(this.#mine(id, identity))),
      runTrial: (_id, spec, observe) => {
        this.trials.push(spec);
        return observe({ pid: trialPid, exited: new AbortController().signal, output: () => '' });
      },
      networks: {
        ensure: (service, hasIpv6, range) =>
          pass('ensureNetwork', () => this.#ensureNetwork(service, identity, hasIpv6, range)),
        list: () => pass('networks', () => this.#networksOf(identity)),
        remove: (name) => pass('removeNetwork', () => this.#removeNetwork(name, identity)),
      },
      volumes: {
        list: (names) => pass('volumes', () => this.#volumesOf(names, identity)),
        withData: (isSelected) => pass('volumes', () => [...this.volumes.keys()].filter(isSelected)),
        remove: (name) => pass('removeVolume', () => this.#removeVolume(name, identity)),
      },
      subscribe: (onChange) => {
        const subscriber = { life, ...identity, tell: onChange };
        this.#subscribers.add(subscriber);
        return { cancel: () => void this.#subscribers.delete(subscriber) };
      },
    };
  }

  /**
   * Units of all agents. Later changes of a container replace the fields of its unit, so they do not show in these
   * copies.
   */
  units(): Unit[] {
    return [...this.#containers.values()].map(({ unit }) => ({ ...unit }));
  }

  /** Returns what the running containers were created with. */
  runningSpecs(): UnitSpec[] {
    return [...this.#containers.values()].flatMap(({ spec, unit }) => (unit.state === 'running' ? spec : []));
  }

  listenerAt(addr: string, port: number): string | undefined {
    for (const { spec, unit } of this.#containers.values()) {
      if (unit.state !== 'running') continue;
      const listens = spec.env['PORT'] === String(port) || spec.exposed?.includes(port);
      if (unit.address === addr && listens) return unit.labels.instance;
      if (publishedBy(spec).some((published) => published.addr === addr && published.port === port))
        return unit.labels.instance;
    }
    return undefined;
  }

  healthyAt(instance: string): number | undefined {
    return this.#byInstance(instance)?.healthyAt;
  }

  crash(instance: string, exitCode: number): void {
    const container = this.#byInstance(instance);
    if (container?.unit.state === 'running') this.#exited(container, exitCode);
  }

  /** Stops all containers, like a reboot. */
  stopAll(): void {
    for (const container of this.#containers.values())
      if (container.unit.state === 'running') this.#exited(container, killedExitCode);
  }

  /** Removes a container without the agent, like an operator. */
  removeByHand(instance: string): void {
    const container = this.#byInstance(instance);
    if (container) this.#remove(container);
  }

  /** Removes bridges without a running container, like `docker network prune`. */
  pruneNetworks(): void {
    for (const name of this.#networks.keys()) if (!this.#isUsed(name)) this.#networks.delete(name);
  }

  #isUsed(network: string): boolean {
    return [...this.#containers.values()].some(
      ({ spec, unit }) => spec.network === network && unit.state === 'running',
    );
  }

  #byInstance(instance: string): Container | undefined {
    return [...this.#containers.values()].find(({ unit }) => unit.labels.instance === instance);
  }

  #list({ clusterId, nodeId }: Identity): Unit[] {
    return this.units()
      .filter(({ labels }) => labels.cluster === clusterId && labels.node === nodeId)
      .sort((a, b) => (a.labels.instance < b.labels.instance ? -1 : 1));
  }

  #listImages(clusterId: string): StoredImage[] {
    const users = [...this.#containers.values()].map(({ spec }) => ({
      image: spec.image,
      isOurs: spec.labels.cluster === clusterId,
    }));
    return [...this.images].map((image) => {
      const digest = digestOf(image);
      const own = users.filter((user) => user.image === image || user.image === digest);
      const usedBy = own.some(({ isOurs }) => !isOurs) ? 'others' : own.length > 0 ? 'cluster' : 'none';
      return { id: idOf(image), names: [...new Set([image, digest])], sizeBytes: 100_000_000, usedBy };
    });
  }

  #removeImage(names: readonly string[]): void {
    const isUsed = [...this.#containers.values()].some(({ spec }) => names.includes(spec.image ?? ''));
    if (isUsed) throw new PhotonError('engine_failed', `could not remove image ${names[0]}: a container uses it`);
    for (const name of names) this.images.delete(name);
  }

  async #ensureImage(
    image: string,
    signal: AbortSignal,
    askLogin?: AskLogin,
    mayUse?: MayUseImage,
  ): Promise<{ digest: string; pulled?: string }> {
    const isLocal = this.images.has(image) && mayUse?.(idOf(image)) !== false;
    if (!isLocal) {
      if (this.privateImages.has(image) && !(await askLogin?.(registryHostOf(image)))?.login)
        throw new PhotonError('image_missing', `could not pull ${image}: it requires a login`);
      if (this.pullMs > 0) await this.#host.clock.sleep(this.pullMs, signal);
      if (this.diskFull) throw new PhotonError('disk_full', `could not pull ${image}: no space left on device`);
      if (this.missingImages.has(image))
        throw new PhotonError('image_missing', `could not pull ${image}: manifest unknown`);
      this.images.add(image);
    }
    return { digest: digestOf(image), ...(!isLocal && { pulled: idOf(image) }) };
  }

  #create(spec: UnitSpec, { clusterId, nodeId }: Identity): string {
    if (spec.labels.cluster !== clusterId || spec.labels.node !== nodeId) {
      throw new PhotonError(
        'internal',
        `unit of ${spec.labels.cluster}/${spec.labels.node} given to the engine of ${clusterId}/${nodeId}`,
      );
    }
    const existing = this.#byInstance(spec.labels.instance);
    if (existing) {
      const { cluster, node } = existing.unit.labels;
      if (cluster === spec.labels.cluster && node === spec.labels.node) return existing.unit.id;
      if (cluster === spec.labels.cluster)
        throw new PhotonError(
          'engine_failed',
          `the name of ${spec.labels.instance} is in use by a container that this agent does not manage`,
        );
    }
    // An image is found by its name and by its digest.
    const known = [...this.images].some(
      (image) => image === spec.image || spec.image?.startsWith(`${image.replace(/:[^/:]*$/, '')}@`),
    );
    if (!spec.image || !known)
      throw new PhotonError(
        'image_missing',
        `could not create ${spec.labels.instance}: no such image ${spec.image ?? ''}`,
      );
    if (this.diskFull)
      throw new PhotonError('disk_full', `could not create ${spec.labels.instance}: no space left on device`);
    for (const { source } of spec.volumes)
      if (!source.startsWith('/') && !this.volumes.has(source)) this.volumes.set(source, { clusterId, nodeId });
    const id = this.#host.random.hex(32);
    const { address, dns, labels, resolvConf } = spec;
    const kept = {
      ...(address !== undefined && { address }),
      ...(resolvConf !== undefined ? { resolvConf } : dns && { dns }),
    };
    const unit: Unit = { id, labels: { ...labels }, state: 'created', ...kept };
    const network = this.#networks.get(spec.network ?? '');
    this.#containers.set(id, {
      spec: structuredClone(spec),
      unit,
      network,
      ignoresSignals: false,
      healthyAt: 0,
      output: '',
    });
    this.#changed(unit);
    return id;
  }

  #mine(id: string, { clusterId, nodeId }: Identity): Container | undefined {
    const found = this.#containers.get(id);
    if (!found) return undefined;
    const { cluster, node } = found.unit.labels;
    if (cluster === clusterId && node === nodeId) return found;
    throw new PhotonError('engine_failed', `could not use container ${id.slice(0, 12)}: this agent does not manage it`);
  }

  #start(container: Container | undefined, id: string): void {
    if (!container)
      throw new PhotonError('engine_failed', `could not start container ${id.slice(0, 12)}: it no longer exists`);
    const { unit, spec } = container;
    if (unit.state === 'running') return;
    if (container.network !== this.#networks.get(spec.network ?? ''))
      throw new PhotonError(
        'unit_broken',
        `could not start container ${id.slice(0, 12)}: network ${spec.network} not found`,
      );
    const taken = publishedBy(spec).find(({ addr, port }) => this.#host.holderOf(addr, port));
    if (taken) {
      unit.error = `Bind for ${taken.addr}:${taken.port} failed: port is already allocated`;
      throw new PhotonError('port_taken', `could not start container ${id.slice(0, 12)}: ${unit.error}`, {
        facts: { port: taken.port },
      });
    }
    this.#connect(container);
    const behaviour = this.#host.behaviour(unit.labels.instance, spec);
    const now = this.#host.clock.now();
    delete unit.exitCode;
    delete unit.endedAt;
    delete unit.oomKills;
    delete unit.error;
    Object.assign(unit, { state: 'running', startedAt: now, pid: this.#pids++ });
    this.#host.starts.push({ instance: unit.labels.instance, atMs: this.#host.clock.monotonic() });
    container.output += `${unit.labels.instance} starts\n${behaviour.prints ?? ''}`;
    container.ignoresSignals = behaviour.ignoresSignals ?? false;
    container.healthyAt = now + (behaviour.healthyAfterMs ?? 0);
    if (behaviour.exitAfterMs !== undefined) {
      container.timer = this.#host.clock.after(behaviour.exitAfterMs, () =>
        this.#exited(container, behaviour.exitCode ?? 1, behaviour.oomKills),
      );
    }
    if (spec.check?.command || this.checkedImages.has(spec.image ?? '')) {
      unit.health = { state: 'starting', failures: 0 };
      this.#checkAfter(container, (spec.check?.intervalMs ?? defaultIntervalMs) / 10);
    }
    this.#changed(unit);
  }

  /** Runs a health check like Docker: it reports only a changed health. */
  #checkAfter(container: Container, pauseMs: number): void {
    const { unit, spec, healthyAt } = container;
    const { instance } = unit.labels;
    const { intervalMs, retries, startPeriodMs } = spec.check ?? {
      intervalMs: defaultIntervalMs,
      retries: 3,
      startPeriodMs: 0,
    };
    container.check = this.#host.clock.after(pauseMs, () => {
      const before = unit.health ?? { state: 'starting', failures: 0 };
      const now = this.#host.clock.now();
      const passes = !this.#host.unhealthy.has(instance) && now >= healthyAt;
      const counts = before.state !== 'starting' || now - (unit.startedAt ?? 0) >= startPeriodMs;
      const failures = passes ? 0 : before.failures + (counts ? 1 : 0);
      const state = passes ? 'healthy' : failures >= retries ? 'unhealthy' : before.state;
      const { prints = `${instance} is not healthy\n` } = this.#host.behaviour(instance, spec);
      unit.health = {
        state,
        failures,
        ...(!passes && { failure: { exitCode: 1, output: prints } }),
      };
      if (state !== before.state) this.#changed(unit);
      this.#checkAfter(container, state === 'starting' ? intervalMs / 10 : intervalMs);
    });
  }

  /** Gives the container its address on the bridge. */
  #connect({ unit, spec, network }: Container): void {
    if (!network) return;
    const others = [...this.#containers.values()].filter(
      (container) => container.unit !== unit && container.unit.state === 'running',
    );
    const taken = new Set([
      network.gateway,
      ...this.foreignAddresses,
      ...others.map((container) => container.unit.address),
    ]);
    if (spec.address !== undefined && taken.has(spec.address)) {
      const facts = { address: spec.address };
      throw new PhotonError(
        'unit_broken',
        `could not start container ${unit.id.slice(0, 12)}: Address already in use`,
        { facts },
      );
    }
    const { base, prefix } = parseSubnet(network.subnet) ?? { base: 0, prefix: 32 };
    const hosts = Array.from({ length: addressCountOf(prefix) - 2 }, (_, at) => addressOfNumber(base + 1 + at));
    const address = spec.address ?? hosts.find((host) => !taken.has(host));
    if (address === undefined) throw new PhotonError('engine_failed', `no available IPv4 addresses on ${network.name}`);
    if (this.hasBridges) unit.address = address;
  }

  #exited(container: Container, exitCode: number, oomKills = 0): void {
    container.timer?.cancel();
    container.timer = undefined;
    container.check?.cancel();
    const { unit } = container;
    if (unit.state !== 'running') return;
    delete unit.health;
    delete unit.pid;
    if (container.spec.address === undefined) delete unit.address;
    container.output += `ends with ${exitCode}\n`;
    Object.assign(unit, { state: 'exited', exitCode, oomKills, endedAt: this.#host.clock.now() });
    this.#changed(unit);
  }

  async #stop(container: Container | undefined, timeoutS: number): Promise<void> {
    if (container?.unit.state !== 'running') return;
    if (container.ignoresSignals) await this.#host.clock.sleep(timeoutS * 1_000);
    this.#exited(container, container.ignoresSignals || timeoutS === 0 ? killedExitCode : 0);
  }

  #remove(container: Container | undefined): void {
    if (!container) return;
    container.timer?.cancel();
    container.check?.cancel();
    this.#containers.delete(container.unit.id);
    this.#changed(container.unit);
  }

  #volumesOf(names: ReadonlySet<string>, identity: Identity): EngineVolume[] {
    const all = [...this.volumes].map(([name, owner]) => ({
      name,
      isOwn: isSame(owner, identity),
      path: `/volumes/${name}`,
    }));
    return all.filter(({ isOwn, name }) => isOwn || names.has(name));
  }

  #removeVolume(name: string, identity: Identity): boolean {
    if (!this.volumes.has(name)) return false;
    if (!isSame(this.volumes.get(name), identity)) throw notOwn(name);
    if ([...this.#containers.values()].some(({ spec }) => spec.volumes.some(({ source }) => source === name)))
      throw inUse(name);
    return this.volumes.delete(name);
  }

  #ensureNetwork(service: string, identity: Identity, hasIpv6 = false, range?: string): UnitNetwork {
    const name = networkName(identity.clusterId, identity.nodeId, hasIpv6 ? `${service}_ipv6` : service);
    const existing = this.#networks.get(name);
    if (existing) return described(existing);
    const used = [...this.#networks.values()]
      .map((network) => parseSubnet(network.subnet))
      .filter((subnet): subnet is Subnet => subnet !== undefined);
    const [subnet] = subnetsForBridge(
      { range, pool: parsePool(this.#pool, this.#prefix), prefix: this.#prefix },
      used,
      name,
    );
    if (!subnet)
      throw new PhotonError('engine_failed', `no free subnet of /${this.#prefix} is left for service ${service}`);
    const bridge = `br-${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
    const ipv6 = hasIpv6 ? { ipv6: ipv6SubnetOf(name) } : {};
    const network = {
      name,
      service,
      subnet: subnetText(subnet),
      gateway: gatewayOf(subnet),
      ...ipv6,
      ...(this.hasBridges && { bridge }),
    };
    this.#networks.set(name, { ...network, ...identity });
    return network;
  }

  #networksOf({ clusterId, nodeId }: Identity): UnitNetwork[] {
    return [...this.#networks.values()]
      .filter((network) => network.clusterId === clusterId && network.nodeId === nodeId)
      .map(described);
  }

  #removeNetwork(name: string, { clusterId, nodeId }: Identity): void {
    const network = this.#networks.get(name);
    if (network?.clusterId !== clusterId || network.nodeId !== nodeId) return;
    if (this.#isUsed(name))
      throw new PhotonError('engine_failed', `could not remove network ${name}: network has active endpoints`);
    this.#networks.delete(name);
  }

  #changed({ labels }: Unit): void {
    for (const subscriber of this.#subscribers) {
      const { life, clusterId, nodeId, tell } = subscriber;
      if (this.up && !this.muted && life.alive && labels.cluster === clusterId && labels.node === nodeId)
        tell(labels.instance);
    }
  }
}

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex');
const idOf = (image: string): string => `sha256:${hashOf(`id ${image}`)}`;

function digestOf(image: string): string {
  return image.includes('@') || image.startsWith('sha256:')
    ? image
    : `${image.replace(/:[^/:]*$/, '')}@sha256:${hashOf(image)}`;
}

function described({ name, service, subnet, gateway, bridge, ipv6 }: UnitNetwork): UnitNetwork {
  return { name, service, subnet, gateway, ...(ipv6 && { ipv6 }), ...(bridge !== undefined && { bridge }) };
}

function publishedBy({ publish, publishExtra = [] }: UnitSpec): PublishedPort[] {
  return [publish ?? [], publishExtra].flat();
}
