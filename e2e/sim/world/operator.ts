// The operator of the simulated cluster: writes, edits, breaks and repairs records.
// Guarantees: no edit writes an unchanged value; each edit is announced to the history, so that the laws can recognize
// it.
import { formatVersion } from '#model/store/format.ts';
import type { Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { installVault } from './contexts.ts';
import type { History } from './history.ts';
import { clusterId, type World } from './world.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';

const initialJobs: readonly Service[] = [
  {
    name: 'batch',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    run: { image: 'example/app:1' },
    job: { parallelism: 2, retries: 2, deadline_s: 900, keep: 3 },
  },
  {
    name: 'tick',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    mesh_mode: 'none',
    run: { driver: 'process', command: ['tick'] },
    job: { keep: 2 },
    schedule: { cron: '*/2 * * * *' },
  },
];

const createdAt = '2026-01-01T00:00:00Z';
export const missingImage = 'example/missing:1';
export const edgePort = 8443;
export const legacyPort = 7000;
const legacyNode = 'node-3';
/** For each kind a field whose type matters, used to make a record invalid. */
const fieldToBreak: Partial<Record<Kind, string>> = {
  service: 'replicas',
  node: 'ip',
  instance: 'port',
  assignment: 'mesh',
  'service-status': 'desired',
  'service-address': 'address',
};

const initial: readonly Service[] = [
  {
    name: 'web',
    ports: { http: 8080 },
    protocol: 'http',
    replicas: 3,
    run: { image: 'example/app:1' },
    health: { path: '/healthz' },
    routes: [{ host: 'web.example' }, { host: 'all.example', path: '/web' }],
    upstreams: [{ service: 'iam' }],
    drain_s: 10,
    pre_stop: { path: '/bye', timeout_s: 5 },
  },
  {
    name: 'iam',
    ports: { grpc: 9000 },
    protocol: 'grpc',
    replicas: 2,
    run: { image: 'example/app:1' },
    update: { min_ready_s: 5, deadline_s: 300, auto_rollback: true },
    mtls_required: true,
  },
  {
    name: 'edge',
    ports: { http: 8080 },
    protocol: 'http',
    replicas: 2,
    run: { image: 'example/app:1', host_port: edgePort },
    routes: [{ host: 'all.example', path: '/edge' }],
    drain_s: 5,
  },
  {
    name: 'worker',
    ports: { http: 9100 },
    protocol: 'http',
    replicas: 2,
    mesh_mode: 'none',
    run: { driver: 'process', command: ['worker'] },
    health: { command: ['check'] },
    after: ['iam'],
  },
  {
    name: 'ledger',
    ports: { http: 7100 },
    protocol: 'http',
    replicas: 2,
    run: { image: 'example/app:1' },
    drain_s: 5,
    disconnect: { replace_after_s: 120, stop_after_s: 20 },
  },
  {
    name: 'db',
    ports: { tcp: 5432 },
    protocol: 'tcp',
    run: { image: 'example/app:1', volumes: [{ source: 'db-data', target: '/data' }] },
    // Now refused in input, but possible in old records: old and new must still not run side by side.
    update: { order: 'start-first' },
    placement: { roles: ['worker'] },
    health: { command: ['check'] },
  },
  {
    name: 'notes',
    ports: { tcp: 6000 },
    protocol: 'tcp',
    run: { image: 'example/app:1', volumes: [{ source: 'notes', target: '/data', per_slot: true }] },
    health: { command: ['check'] },
    drain_s: 2,
    backup: { schedule: '0 0 1 7 *' },
    recover: { max_age_s: 86_400 },
    disconnect: { stop_after_s: 20 },
  },
  { name: 'legacy', ports: { http: legacyPort }, protocol: 'http' },
];

export class Operator {
  /** The desired state: services by name. */
  readonly services = new Map<string, Service>();
  readonly deleted = new Map<string, Service>();
  readonly jobs = new Map<string, Service>();
  /** Original values of the records that the operator broke, by key. */
  readonly broken = new Map<string, string>();
  legacyRegistered = false;
  readonly #world: World;
  readonly #history: History;
  #edits = 0;

  constructor(world: World, history: History) {
    this.#world = world;
    this.#history = history;
  }

  /** Writes the cluster and its nodes. */
  async installCluster(): Promise<void> {
    const meta = {
      cluster_id: clusterId,
      environment: 'test' as const,
      created_at: createdAt,
      format: formatVersion,
    };
    await this.#write(keyOf(clusterId, 'cluster'), JSON.stringify(meta));
    const { clock, operatorClient: store, random } = this.#world;
    await installVault({ clock, clusterId, random, store });
    for (const { id, ip, appAddr, roles } of this.#world.nodes) {
      const node: Node = { node_id: id, ip, app_addr: appAddr, roles, labels: { site: id } };
      await this.#write(keyOf(clusterId, 'node', id), JSON.stringify(node));
    }
  }

  /** Writes the cluster with its services and jobs. */
  async install(): Promise<void> {
    await this.installCluster();
    await this.#write(
      keyOf(clusterId, 'grant', 'legacy'),
      JSON.stringify({ service: 'legacy', access: [`loopback:${legacyPort}`] }),
    );
    const target = { name: 'far', storage: { type: 'directory', location: '/far' }, created_at: createdAt };
    await this.write(keyOf(clusterId, 'backup-target', target.name), target);
    for (const service of initial) await this.put(service);
    for (const job of initialJobs) await this.putJob(job);
    const { host, appAddr } = this.#world.node(legacyNode);
    host.listen(appAddr, legacyPort);
    await this.registerLegacy();
  }

  async put(service: Service): Promise<void> {
    const key = keyOf(clusterId, 'service', service.name);
    this.services.set(service.name, service);
    this.deleted.delete(service.name);
    this.broken.delete(key);
    await this.#grantProcess(service);
    await this.#write(key, JSON.stringify(service));
  }

  async putJob(job: Service): Promise<void> {
    const key = keyOf(clusterId, 'service', job.name);
    this.jobs.set(job.name, job);
    this.broken.delete(key);
    await this.#grantProcess(job);
    await this.write(key, job);
  }

  /** Grants a process or a module once, for all its revisions. Any other host access is the subject of its own test. */
  async #grantProcess({ name, run = {} }: Service): Promise<void> {
    const access = hostAccessOf(run).filter((access) => access === run.driver);
    if (access.length > 0)
      await this.write(keyOf(clusterId, 'grant', name), { service: name, access, later_revisions: true });
  }

  async write(key: string, record: object): Promise<void> {
    const value = JSON.stringify(record);
    if (this.#history.stored.get(key)?.value !== value) await this.#write(key, value);
  }

  async change(name: string, change: (service: Service) => Service): Promise<void> {
    const service = this.services.get(name);
    if (service) await this.put(change(service));
  }

  /** Deploys another revision of the service. */
  async newRevision(name: string, image: string): Promise<void> {
    const build = String(++this.#edits);
    await this.change(name, (service) => {
      const run = { ...service.run, env: { BUILD: build } };
      return { ...service, run: abilitiesOf(run).hasImage ? { ...run, image } : run };
    });
  }

  async deleteService(name: string): Promise<void> {
    const service = this.services.get(name);
    if (!service) return;
    this.services.delete(name);
    this.deleted.set(name, service);
    const key = keyOf(clusterId, 'service', name);
    this.broken.delete(key);
    await this.#write(key, undefined);
    // As `delete service` does for an operator.
    await this.delete(keyOf(clusterId, 'grant', name));
  }

  async setIntent(nodeId: string, intent: NonNullable<Node['intent']>): Promise<void> {
    const node = this.#history.node(nodeId);
    if (node && (node.intent ?? 'active') !== intent) {
      await this.#write(keyOf(clusterId, 'node', nodeId), JSON.stringify({ ...node, intent }));
    }
  }

  async registerLegacy(): Promise<void> {
    const { ip } = this.#world.node(legacyNode);
    const instance: ServiceInstance = {
      instance_id: 'legacy-a',
      service: 'legacy',
      node_id: legacyNode,
      ip,
      port: legacyPort,
      state: 'starting',
    };
    this.legacyRegistered = true;
    await this.#write(keyOf(clusterId, 'instance', 'legacy', 'legacy-a'), JSON.stringify(instance));
  }

  /** Deletes a key. Returns false if it does not exist. */
  async delete(key: string): Promise<boolean> {
    if (!this.#history.stored.has(key)) return false;
    if (key === keyOf(clusterId, 'instance', 'legacy', 'legacy-a')) this.legacyRegistered = false;
    this.broken.delete(key);
    await this.#write(key, undefined);
    return true;
  }

  /** Makes a record invalid, either as JSON or by its schema. */
  async break(key: string, kind: Kind): Promise<boolean> {
    const stored = this.#history.stored.get(key);
    if (!stored?.parsed?.ok) return false;
    const field = fieldToBreak[kind] ?? 'service';
    const bad =
      this.#world.random.next() < 0.5 ? 'not JSON {' : JSON.stringify({ ...JSON.parse(stored.value), [field]: 'many' });
    this.broken.set(key, stored.value);
    await this.#write(key, bad);
    return true;
  }

  async repair(key: string): Promise<void> {
    const value = this.broken.get(key);
    if (value === undefined) return;
    this.broken.delete(key);
    if (this.#history.stored.get(key)?.value !== value) await this.#write(key, value);
  }

  async #write(key: string, value: string | undefined): Promise<void> {
    const { full } = this.#world;
    this.#history.expectEdit(key, value);
    this.#world.setFull(false);
    await this.#world.operatorClient.transact(
      [],
      [value === undefined ? { type: 'delete', key } : { type: 'put', key, value }],
    );
    this.#world.setFull(full);
  }
}
