// For tests: a simulated machine and store, a client that acts as the controller, and runs of the real agent.
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Log } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { Assignment, IngressTable, Liveness, Node, ServiceInstance } from '#model/core/generated.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { clusterPrefix, keyOf } from '#model/core/keys.ts';
import { planReports } from '#plan/reports/reports.ts';
import { emptyTables, putParsed, removeKey } from '#plan/core/cluster/snapshot.ts';
import { generationFacts, recordsOf } from '#pki/ca/authority-record.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import { commit } from '#store/commit.ts';
import { type MemoryClient, MemoryStore } from '#store/testing/memory-store.ts';
import { Agent } from '#agent/loops/agent.ts';
import type { LoopInterfaces } from '#agent/loops/interfaces.ts';
import type { LocalPolicy } from '#agent/core/policy.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import { nodeCertificates } from '#agent/certificates/node-certificate.ts';
import type { Life } from './simulated/gate.ts';
import { SimulatedHost } from './simulated/host.ts';
import { SimulatedAuthority } from './simulated/signer.ts';
import { workloadOfAssignment } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';

export interface Run {
  agent: Agent;
  life: Life;
  client: MemoryClient;
  ended: () => PhotonError | undefined;
}

export const cluster = 'demo';
const uid = '5f1c2c1e-7d3a-4a52-9b0e-2f7f0e0c8a11';

export function configOf(nodeId: string, change: Partial<AgentConfig> = {}): AgentConfig {
  return {
    data_dir: `/data/${nodeId}`,
    cluster: { cluster_id: cluster, endpoints: ['http://127.0.0.1:2379'] },
    node: { node_id: nodeId },
    docker: { enabled: true, network_pool: '10.210.0.0/16', network_prefix: 26, debug_image: 'busybox' },
    process: { enabled: true, systemd: true, uid_range: { from: 66_000, to: 79_999 } },
    policy: {},
    agent_api: { enabled: false, listen: '127.0.0.1:0' },
    logs: { keep_h: 0, keep_mb: 0 },
    images: { remove: true, keep_h: 168, keep_at_least_h: 1, disk_percent: 80 },
    builds: { disk_mb: 20_480 },
    mesh: {
      enabled: true,
      command: ['mesh'],
      user: '65901:65901',
      isolation: 'node',
      default_mode: 'auto',
      health_listen: '127.0.0.1:0',
      access_log: 'errors',
      workers: 1,
      packet_filter: true,
      hosts_file: false,
    },
    caddy: { mode: 'managed', command: ['caddy'], user: 'caddy', admin: '', listen: [':80'] },
    health: { listen: '127.0.0.1:0' },
    log: { level: 'info', format: 'json' },
    ...change,
  };
}

/** An agent that requests certificates with its own identity. */
export const joined: Partial<AgentConfig> = { controller: { api: 'https://10.0.0.1:8443' } };

/** One sidecar process per service. */
export const perService: Partial<AgentConfig> = { mesh: { ...configOf('x').mesh, isolation: 'service' } };

export class Bed {
  readonly clock = new SimulatedClock();
  readonly store = new MemoryStore(this.clock);
  readonly hand = this.store.client('hand');
  readonly host: SimulatedHost;
  readonly authority = new SimulatedAuthority(cluster, this.clock.now());
  readonly random;
  readonly runs: Run[] = [];
  /** User of agents that start later. */
  uid = 1000;
  /** Port of the API of agents that start later. */
  apiPort: number | undefined;
  /** What agents that start later find on the disk. Without it, no copy is missing. */
  findCopy: LoopInterfaces['findCopy'];
  findDatabases: LoopInterfaces['findDatabases'];
  findStoredDatabases: LoopInterfaces['findStoredDatabases'];
  closeApp: LoopInterfaces['closeApp'];
  /** Machine id of agents that start later. */
  machineId = 'machine';
  /** The disk with Docker's images. */
  engineDisk: DiskSpace | undefined;
  /** The policy's answer about an image. */
  admitImage: LocalPolicy['admitImage'] = () => Promise.resolve();
  /** The controller's answer about the login of an image. */
  askLogin: NonNullable<LoopInterfaces['askLogin']> = () => Promise.resolve({});
  openHandlers: NonNullable<LoopInterfaces['openHandlers']> = () => ({});
  /** The boot in which an agent has asked for each reboot. */
  readonly reboots: string[] = [];
  osUpdater: LoopInterfaces['osUpdater'];
  runWithin: LoopInterfaces['runWithin'];
  kills: LoopInterfaces['kills'];
  fenceDeadlines: LoopInterfaces['fenceDeadlines'];
  #controller: { cancel(): void } | undefined;

  constructor(seed = 1) {
    this.random = seededRandom(seed);
    this.host = new SimulatedHost({ clock: this.clock, random: seededRandom(seed + 1) });
    this.host.caddy.process = 'caddy';
    this.host.docker.images.add('example/app:1');
    this.setController(true);
  }

  /** Turns the simulated controller on or off. Without it, no record changes except the agents' reports. */
  setController(isOn: boolean): void {
    this.#controller?.cancel();
    this.#controller = isOn ? this.#copyReports() : undefined;
  }

  /** Copies the agents' reports into the records, like the controller. */
  #copyReports(): { cancel(): void } {
    const controller = this.store.client('controller');
    const tables = emptyTables(cluster);
    const copy = async (): Promise<void> => {
      const facts = { nowMs: this.clock.now(), storeEndpoints: [], ownAddresses: [], connections: new Map() };
      const { connect } = planReports(tables, tables.reports.keys(), facts);
      for (const [id, address] of connect)
        facts.connections.set(id, { ...address, isThere: address.host === this.host.address });
      const { actions } = planReports(tables, tables.reports.keys(), facts);
      const groups = actions.map(({ writes }) => ({
        writes: writes.map(({ key, record, expect }) =>
          record ? { key, value: encodeRecord(record), expect } : { key, expect },
        ),
      }));
      if (groups.length > 0) await commit(controller, groups);
    };
    return controller.watch(clusterPrefix(cluster), 1, {
      onEvents: (events) => {
        for (const { key, kv, type } of events) {
          const parsed = type === 'put' ? parseEntry(cluster, kv) : undefined;
          if (parsed) putParsed(tables, parsed);
          else removeKey(tables, key);
        }
        void copy();
      },
      onEnd: () => undefined,
    });
  }

  /** Writes the meta record and a Node record per id. */
  async cluster(...nodeIds: string[]): Promise<void> {
    await this.put(keyOf(cluster, 'cluster'), {
      cluster_id: cluster,
      environment: 'dev',
      created_at: '2026-01-01T00:00:00Z',
      uid,
      epoch: 0,
    });
    for (const [at, nodeId] of nodeIds.entries()) {
      const ip = `127.0.0.${11 + at}`;
      await this.put(keyOf(cluster, 'node', nodeId), {
        node_id: nodeId,
        ip,
        app_addr: ip,
        roles: ['worker'],
      } satisfies Node);
    }
  }

  run(nodeId = 'node-1', change: Partial<AgentConfig> = {}, log: (life: Life) => Log = () => silentLog): Run {
    const config = configOf(nodeId, change);
    const ports = this.host.ports({ clusterId: cluster, nodeId, dataDir: config.data_dir });
    const client = this.store.client(`${nodeId}-${this.runs.length}`);
    ports.life.onEnd(() => client.setPartition('silent'));
    const agent = new Agent(
      {
        ...ports,
        engines: config.docker.enabled ? ports.engines : { process: ports.engines.process },
        store: client,
        clock: this.clock,
        random: this.random,
        log: log(ports.life),
        facts: {
          machineId: this.machineId,
          bootId: this.host.bootId,
          hostname: 'host',
          cpuMillicores: 4000,
          memoryBytes: 2 ** 32,
          platform: () => Promise.resolve({}),
        },
        ...(this.apiPort !== undefined && { apiPort: this.apiPort }),
        ...(this.findCopy && { findCopy: this.findCopy }),
        ...(this.closeApp && { closeApp: this.closeApp }),
        ...(this.findDatabases && { findDatabases: this.findDatabases }),
        ...(this.findStoredDatabases && { findStoredDatabases: this.findStoredDatabases }),
        uid: this.uid,
        version: 'test',
        policy: {
          rules: () => config.policy,
          admitImage: (digest) => this.admitImage(digest),
        },
        signer: this.authority.signer(this.host, ports.life, nodeId),
        askLogin: (request) => this.askLogin(request),
        engineDisk: () => Promise.resolve(this.engineDisk),
        openHandlers: this.openHandlers,
        reboot: async () => void this.reboots.push(this.host.bootId),
        osUpdater: this.osUpdater,
        runWithin: this.runWithin,
        fenceDeadlines: this.fenceDeadlines,
        ...(this.kills && { kills: this.kills }),
        localNetwork: {
          interfaces: () =>
            Promise.resolve([
              { name: 'eth0', cidrs: ['10.0.0.1/24'], isEthernet: true, hasCard: true, hasDefaultRoute: true },
            ]),
          hasAvahi: () => Promise.resolve(false),
          open: () => Promise.reject(new Error('this machine announces no names')),
        },
        environment: {},
      },
      config,
    );
    let end: PhotonError | undefined;
    void agent.ended.then((error) => {
      end = error;
    });
    void agent.start();
    const run: Run = { agent, life: ports.life, client, ended: () => end };
    this.runs.push(run);
    return run;
  }

  /** Gives a node its own certificate, like `join`. */
  async join(nodeId = 'node-1'): Promise<void> {
    const config = configOf(nodeId);
    const { files, life } = this.host.ports({ clusterId: cluster, nodeId, dataDir: config.data_dir });
    await nodeCertificates(config, files, this.clock).issue(this.authority.signer(this.host, life, nodeId));
  }

  /** Writes the record of the authorities: all generations are trusted, one signs. */
  async authorities(): Promise<void> {
    const { generations, signing } = this.authority;
    const authorities = generations.flatMap((generation) =>
      recordsOf(generationFacts(generation), generation === signing ? 'signing' : 'published', this.clock.now()),
    );
    await this.put(keyOf(cluster, 'ca'), { authorities });
  }

  /** Ends every run, so that no timer is left. */
  async close(): Promise<void> {
    this.setController(false);
    for (const { life, agent } of this.runs) {
      if (life.alive) {
        const stopped = agent.stop(0);
        await this.clock.advance(60_000);
        await stopped;
      }
    }
  }

  async put(key: string, record: object): Promise<void> {
    await this.hand.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  }

  async delete(...keys: string[]): Promise<void> {
    await this.hand.transact(
      [],
      keys.map((key) => ({ type: 'delete', key })),
    );
  }

  async read<T>(key: string): Promise<T | undefined> {
    const { kv } = await this.hand.get(key);
    return kv && (JSON.parse(kv.value) as T);
  }

  async node(nodeId = 'node-1'): Promise<Node> {
    return (await this.read<Node>(keyOf(cluster, 'node', nodeId))) as Node;
  }

  liveness(nodeId = 'node-1'): Promise<Liveness | undefined> {
    return this.read(keyOf(cluster, 'liveness', nodeId));
  }

  instance(id: string, service = 'web'): Promise<ServiceInstance | undefined> {
    return this.read(keyOf(cluster, 'instance', service, id));
  }

  /** Writes assignment and instance, like the controller, and the grant that they need. */
  async assign(id: string, change: Partial<Assignment> = {}, nodeId = 'node-1'): Promise<Assignment> {
    const record = assignmentOf(id, change, nodeId);
    const { service } = record;
    const instance: ServiceInstance = {
      instance_id: id,
      service,
      node_id: nodeId,
      ip: '127.0.0.11',
      port: record.app?.port ?? 1,
      state: 'starting',
      desired: 'running',
      slot: 0,
      ...(!record.managed && { granted_for: record.protocol ?? 'none' }),
    };
    const pairs: [string, object][] = [
      [keyOf(cluster, 'assignment', nodeId, service, id), record],
      [keyOf(cluster, 'instance', service, id), instance],
    ];
    const { access } = workloadOfAssignment(record, nothingReserved);
    if (access.length > 0) pairs.push([keyOf(cluster, 'grant', service), { service, access, later_revisions: true }]);
    await this.hand.transact(
      [],
      pairs.map(([key, value]) => ({ type: 'put', key, value: JSON.stringify(value) })),
    );
    return record;
  }

  /** Changes the desired state of an instance in both records. */
  async desire(id: string, desired: Assignment['desired'], service = 'web', nodeId = 'node-1'): Promise<void> {
    for (const key of [keyOf(cluster, 'assignment', nodeId, service, id), keyOf(cluster, 'instance', service, id)]) {
      await this.put(key, { ...(await this.read<object>(key)), desired });
    }
  }

  async table(routes: IngressTable['routes'], revision = 1, nodeId = 'node-1'): Promise<void> {
    await this.put(keyOf(cluster, 'ingress', nodeId), { revision, listen: [], routes } satisfies IngressTable);
  }

  async untilState(id: string, state: ServiceInstance['state'], limitMs = 120_000): Promise<ServiceInstance> {
    await this.clock.until(async () => (await this.instance(id))?.state === state, limitMs, `${id} to be ${state}`);
    return (await this.instance(id)) as ServiceInstance;
  }

  /** Units with instance and state. */
  units(): string[] {
    return this.host.docker
      .units()
      .map(({ labels, state }) => `${labels.instance} ${state}`)
      .sort();
  }
}

let ports = 20_000;

export function assignmentOf(id: string, change: Partial<Assignment> = {}, nodeId = 'node-1'): Assignment {
  const service = change.service ?? 'web';
  const port = (ports += 4);
  return {
    instance_id: id,
    service,
    node_id: nodeId,
    slot: 0,
    revision: '0123456789abcdef',
    managed: true,
    desired: 'running',
    drain_s: 20,
    run: { driver: 'docker', image: 'example/app:1' },
    protocol: 'http',
    health: { type: 'http', path: '/healthz' },
    app: { addr: '127.0.0.11', port, container_port: 8080 },
    mesh: { mode: 'agent', bind: { addr: '127.0.0.11', port: port + 1 }, control: 19_000, upstreams: [] },
    ...change,
  };
}

/** Runs a scenario and ends everything that it started. */
export async function withBed(scenario: (bed: Bed) => Promise<void>, seed = 1): Promise<void> {
  const bed = new Bed(seed);
  try {
    await scenario(bed);
  } finally {
    await bed.close();
  }
}
