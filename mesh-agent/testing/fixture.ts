// A small mesh on real sockets: authorities, a store in memory, and services with their configuration files.
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Registry } from 'prom-client';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { createLog } from '#platform/log.ts';
import type { Clock, Store, Timer } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { targetSpecOf } from '#model/network/call-target.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type {
  ClusterMeta,
  MTLSPolicy,
  Service,
  ServiceAddress,
  ServiceInstance,
  Subset,
} from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { stringify } from 'smol-toml';
import type { StreamConfig } from '#mesh-agent/config/config.ts';
import { type Authorities, createAuthorities } from '#pki/ca/authority.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';
import type { MeshMode, Resolution } from '#plan/network/policies/mtls-policy.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import type { StoreOptions } from '#store/options.ts';
import { MeshAgent } from '#mesh-agent/agent.ts';
import { defaultLimits, type Limits } from '#mesh-agent/io/limits.ts';
import type { NamesConfig } from '#mesh-agent/names/names.ts';
import { createMeshMetrics } from '#mesh-agent/telemetry/metrics.ts';

export const clusterId = 'demo';
export const defaultConfigDir = 'mtls-agent.d';

export interface Issued {
  certPem: string;
  keyPem: string;
  fingerprint: string;
}

export interface ExtraPort {
  port: number;
  protocol: 'http' | 'grpc' | 'tcp';
  app: number;
  mesh: number;
}

export interface ServiceFile {
  name: string;
  protocol?: 'http' | 'grpc' | 'tcp';
  control?: number;
  controlHost?: string;
  onlyStack?: string;
  allow?: string[];
  instances?: {
    id: string;
    app: number;
    mesh: number;
    draining?: boolean;
    drainUntil?: number;
    everyPort?: boolean;
    sendsPeer?: boolean;
    extra?: ExtraPort[];
    subsets?: Subset[];
  }[];
  /** `called`: an extra port of the service. */
  upstreams?: { service: string; port: number; called?: number }[];
  streams?: StreamConfig[];
  mode?: MeshMode;
  endpoint?: string;
  nodeId?: string;
}

/**
 * Simulated time for real sockets, which do not follow it: before advancing, wait for an event that shows that the
 * bytes have arrived.
 */
export class MeshClock extends SimulatedClock {
  readonly #timers = new Set<{ delayMs: number }>();
  #advancing = Promise.resolve();

  /**
   * Starts at the real time, by which OpenSSL checks certificates: it refuses those issued minutes ahead. So each mesh
   * needs its own.
   */
  constructor() {
    super(Date.now());
  }

  override after(delayMs: number, run: () => void): Timer {
    const entry = { delayMs };
    this.#timers.add(entry);
    const timer = super.after(delayMs, () => {
      this.#timers.delete(entry);
      run();
    });
    return {
      cancel: () => {
        this.#timers.delete(entry);
        timer.cancel();
      },
    };
  }

  /** Calls from several sockets run one after another, so that time never goes back. */
  override advance(byMs: number): Promise<void> {
    this.#advancing = this.#advancing.then(() => super.advance(byMs));
    return this.#advancing;
  }

  /** Checks whether a timer of this length is pending. */
  hasTimer(ms: number): boolean {
    return [...this.#timers].some(({ delayMs }) => delayMs === ms);
  }

  /** Waits until a timer of this length is pending. */
  async started(ms: number): Promise<void> {
    await waitFor(`a timer of ${ms} ms`, () => this.hasTimer(ms));
  }

  /** Waits for a timer of this length, and advances by as much. */
  async expire(ms: number): Promise<void> {
    await this.started(ms);
    await this.advance(ms);
  }

  /** Advances in steps until the condition holds. Only for results that do not depend on the number of steps. */
  async runUntil(what: string, holds: () => unknown, stepMs = 200): Promise<void> {
    await waitFor(what, async () => (await holds()) || this.advance(stepMs));
  }

  /** Advances the clock until `work` has ended. */
  async runDuring<T>(work: Promise<T>, stepMs?: number): Promise<T> {
    let hasEnded = false;
    const end = (): boolean => (hasEnded = true);
    work.then(end, end);
    await this.runUntil('the work to end', () => hasEnded, stepMs);
    return work;
  }
}

export class Mesh {
  readonly dir: string;
  /** The options of each opened store. */
  readonly opened: Required<Pick<StoreOptions, 'identity' | 'currentEndpoints'>>[] = [];
  readonly authorities: Authorities;
  readonly memory: MemoryStore;
  readonly store: Store;
  /** Stores of separate programs, which get the same records. */
  readonly followers: Store[] = [];
  readonly environment: 'dev' | 'prod';
  /** The store's endpoint in configuration files; agents in this process use the store directly. */
  endpoint = 'http://127.0.0.1:1';
  readonly agents: MeshAgent[] = [];
  readonly logLines: Record<string, unknown>[] = [];
  /** Metrics of the agent that was started last. */
  registry = new Registry();
  readonly #clock: Clock;
  readonly #cleanUps: (() => Promise<unknown> | void)[] = [];

  private constructor(dir: string, environment: 'dev' | 'prod', clock: Clock) {
    this.#clock = clock;
    this.dir = dir;
    this.environment = environment;
    this.authorities = createAuthorities({ clusterId, now: clock.now() - 30 * 86_400_000 });
    this.memory = new MemoryStore(clock);
    this.store = this.memory.client('operator');
  }

  /** Creates a mesh. On a MeshClock, agents notice a changed file only on `reload`, or when time advances. */
  static async create(environment: 'dev' | 'prod' = 'dev', clock: Clock = systemClock): Promise<Mesh> {
    const mesh = new Mesh(await ownDirectory('run', 'mesh'), environment, clock);
    await mkdir(join(mesh.dir, defaultConfigDir));
    await mesh.cluster();
    return mesh;
  }

  cluster(rest: Partial<ClusterMeta> = {}): Promise<void> {
    const created = { created_at: '2026-01-01T00:00:00.000Z', uid: 'aaaaaaaaaaaaaaaa' };
    return this.put(
      keyOf(clusterId, 'cluster'),
      encodeRecord({ cluster_id: clusterId, environment: this.environment, ...created, ...rest }),
    );
  }

  get agent(): MeshAgent {
    const [agent] = this.agents;
    assert.ok(agent, 'no agent was started');
    return agent;
  }

  /** Runs before the agents are stopped; the last added first. */
  onClose(run: () => Promise<unknown> | void): void {
    this.#cleanUps.push(run);
  }

  async close(): Promise<void> {
    for (const run of this.#cleanUps.reverse()) await run();
    const stopped = Promise.all(this.agents.map((agent) => agent.stop()));
    await (this.#clock instanceof MeshClock ? this.#clock.runDuring(stopped) : stopped);
    await this.store.close();
    // Connections that only a timer ends, such as unanswered handshakes, would keep the process alive.
    if (this.#clock instanceof MeshClock) await this.#clock.advance(defaultLimits.halfClosedIdleMs);
    await rm(this.dir, { recursive: true, force: true });
  }

  async put(key: string, value: string): Promise<void> {
    for (const store of [this.store, ...this.followers]) await store.transact([], [{ type: 'put', key, value }]);
  }

  async remove(key: string): Promise<void> {
    for (const store of [this.store, ...this.followers]) await store.transact([], [{ type: 'delete', key }]);
  }

  /** Writes what a controller derives from this service. */
  service(name: string, rest: Partial<Service> = {}): Promise<void> {
    const record: Service = { name, protocol: 'http', ports: { http: 8080 }, ...rest };
    return this.put(keyOf(clusterId, 'call-target', name), encodeRecord({ service: name, spec: targetSpecOf(record) }));
  }

  async instance(
    service: string,
    id: string,
    meshPort: number | undefined,
    rest: Partial<ServiceInstance> = {},
  ): Promise<void> {
    const record: ServiceInstance = {
      instance_id: id,
      service,
      node_id: 'node-1',
      ip: '127.0.0.1',
      port: 8080,
      state: 'ready',
      desired: 'running',
      ...(meshPort === undefined ? {} : { mesh_port: meshPort }),
      ...rest,
    };
    const target = keyOf(clusterId, 'call-target', service);
    // As a controller does for an instance without a service.
    if (!(await this.store.get(target)).kv) await this.put(target, encodeRecord({ service }));
    await this.put(keyOf(clusterId, 'instance', service, id), encodeRecord(record));
  }

  policy(id: string, source: string, target: string, mode: Resolution['mode'], mtlsRequired: boolean): Promise<void> {
    return this.#putPolicy(id, source, target, { mode, mtls_required: mtlsRequired });
  }

  /** Allows or denies calls; says nothing about how they are secured. */
  access(id: string, source: string, target: string, access: 'allow' | 'deny'): Promise<void> {
    return this.#putPolicy(id, source, target, { access });
  }

  #putPolicy(
    id: string,
    source: string,
    target: string,
    decides: Pick<MTLSPolicy, 'mode' | 'mtls_required' | 'access'>,
  ): Promise<void> {
    const record: MTLSPolicy = {
      policy_id: id,
      environment: this.environment,
      source_service: source,
      target_service: target,
      ...decides,
      updated_at: new Date().toISOString(),
    };
    return this.put(keyOf(clusterId, 'policy', id), encodeRecord(record));
  }

  /** Gives a service its virtual address. */
  address(address: string, service: string, rest: Partial<ServiceAddress> = {}): Promise<void> {
    return this.put(keyOf(clusterId, 'service-address', address), encodeRecord({ address, service, ...rest }));
  }

  revoke(fingerprint: string, subject: string, atMs = this.#clock.now()): Promise<void> {
    const at = new Date(atMs).toISOString();
    const record = {
      fingerprint_sha256: fingerprint,
      subject,
      reason: atMs > this.#clock.now() ? 'renewed' : 'key_compromise',
      revoked_at: at,
      until: '2099-01-01T00:00:00.000Z',
    };
    return this.put(keyOf(clusterId, 'revoked-certificate', fingerprint), encodeRecord(record));
  }

  issue(
    name: string,
    rest: { identity?: Partial<SpiffeIdentity>; authorities?: Authorities; lifetimeMs?: number; now?: number } = {},
  ): Issued {
    const { privateKey, privateKeyPem } = generateKey();
    const { issuing } = rest.authorities ?? this.authorities;
    const leaf = issueLeaf(issuing, {
      identity: { clusterId, kind: 'service', name, ...rest.identity },
      publicKey: privateKey,
      now: rest.now ?? this.#clock.now(),
      ...(rest.lifetimeMs === undefined ? {} : { lifetimeMs: rest.lifetimeMs }),
    });
    return { certPem: leaf.certPem + issuing.certPem, keyPem: privateKeyPem, fingerprint: leaf.fingerprintSha256 };
  }

  /** Writes key and certificate of a service to the configured files. */
  async placeIdentity(name: string, issued = this.issue(name)): Promise<Issued> {
    await this.#replace(`${name}.pem`, issued.certPem);
    await this.#replace(`${name}.key`, issued.keyPem);
    await this.#replace('bundle.pem', this.authorities.root.certPem);
    return issued;
  }

  /** Writes the file of a service. Each agent has its own directory. */
  async place(file: ServiceFile, configDir = defaultConfigDir): Promise<void> {
    await mkdir(join(this.dir, configDir), { recursive: true });
    await this.#replace(join(configDir, `${file.name}.toml`), this.toml(file));
  }

  toml(file: ServiceFile): string {
    const {
      name,
      protocol = 'http',
      control,
      controlHost = '127.0.0.1',
      allow = [],
      instances = [],
      upstreams = [],
      mode = 'auto',
    } = file;
    const { endpoint = this.endpoint, nodeId, streams = [] } = file;
    return [
      `[service]\nname = "${name}"\nprotocol = "${protocol}"\ncontrol_allow = ${JSON.stringify(allow)}`,
      ...(file.onlyStack === undefined ? [] : [`only_stack = "${file.onlyStack}"`]),
      ...(control === undefined ? [] : [`control_addr = "${controlHost}:${control}"`]),
      ...instances.map(
        ({ id, app, mesh, draining = false, drainUntil, everyPort, sendsPeer, extra = [], subsets = [] }) =>
          `[[instance]]\nid = "${id}"\napp_addr = "127.0.0.1:${app}"\nmesh_bind_addr = "127.0.0.1:${mesh}"\ndraining = ${draining}` +
          (drainUntil === undefined ? '' : `\ndrain_until = "${new Date(drainUntil).toISOString()}"`) +
          (everyPort ? '\nevery_port = true' : '') +
          (sendsPeer ? '\npeer_id = true' : '') +
          extra.map(extraPortToml).join('') +
          subsets.map((subset) => `\n[[instance.subset]]\n${stringify(subset)}`).join(''),
      ),
      ...upstreams.map(
        ({ called, service, port }) =>
          `[[upstream]]\nservice = "${service}"\nbind = "127.0.0.1:${port}"${called === undefined ? '' : `\nport = ${called}`}`,
      ),
      ...streams.map((stream) => stringify({ stream: [stream] })),
      `[cluster]\ncluster_id = "${clusterId}"\nenvironment = "${this.environment}"\nchainfire_endpoint = ["${endpoint}"]`,
      ...(nodeId === undefined ? [] : [`node_id = "${nodeId}"`]),
      `[mtls]\nmode = "${mode}"\nca_cert_path = "${this.dir}/bundle.pem"\ncert_path = "${this.dir}/${name}.pem"\nkey_path = "${this.dir}/${name}.key"\n`,
    ].join('\n');
  }

  async start(
    limits: Partial<Limits> = {},
    rest: { forceDisabled?: boolean; hasLocalCalls?: boolean; store?: Store; names?: NamesConfig } = {},
  ): Promise<MeshAgent> {
    const destination = {
      write: (line: string) => void this.logLines.push(JSON.parse(line) as Record<string, unknown>),
    };
    this.registry = new Registry();
    const agent = new MeshAgent({
      config: [join(this.dir, defaultConfigDir)],
      stateDir: join(this.dir, 'state'),
      settings: { forceDisabled: rest.forceDisabled ?? false, fallback: 'auto' },
      openStore: (_cluster, follow) => {
        this.opened.push(follow);
        return Promise.resolve(rest.store ?? this.memory.client('mesh'));
      },
      clock: this.#clock,
      random: systemRandom,
      limits: { ...defaultLimits, drainMs: 300, ...limits },
      log: createLog({ name: 'mesh', format: 'json', level: 'debug', destination }),
      hasLocalCalls: rest.hasLocalCalls ?? true,
      accessLog: 'errors',
      metrics: createMeshMetrics(this.registry),
      lookMs: 200,
      names: rest.names,
    });
    this.agents.push(agent);
    await agent.start();
    return agent;
  }

  /** Reasons of refusals so far. */
  refusals(): string[] {
    return this.logLines.flatMap(({ reason }) => (typeof reason === 'string' ? [reason] : []));
  }

  async #replace(name: string, content: string): Promise<void> {
    const path = join(this.dir, name);
    const fresh = `${path}.${randomInt(2 ** 32)}.new`;
    await writeFile(fresh, content, { mode: 0o600 });
    await rename(fresh, path);
  }
}

function extraPortToml({ app, mesh, port, protocol }: ExtraPort): string {
  return `\n[[instance.extra_port]]\nport = ${port}\nprotocol = "${protocol}"\napp_addr = "127.0.0.1:${app}"\nmesh_bind_addr = "127.0.0.1:${mesh}"`;
}
