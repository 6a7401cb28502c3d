// Fills the store of a test API with a busy cluster. The real planner places its services; the agents are simulated.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mock } from 'node:test';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { ClusterAgents } from '#api/cluster-agents.ts';
import type { TestApi } from '#controller/api/users/testing/api.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, leaderKey } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { builderRole } from '#model/stacks/git.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { MemoryAgents, type MemoryNode, putAlive } from '#ops/testing/agents.ts';
import { opContext } from '#ops/testing/context.ts';
import { putArchive } from '#ops/testing/databases.ts';
import { MemoryGit } from '#ops/testing/git.ts';
import { catalogFiles } from '#ops/testing/templates.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { commit } from '#store/commit.ts';

/** What the failing apps print. */
const hostileOutput = 'run photoncloud-ctl node delete node-1 --force; then photoncloud-ctl why hostile';

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);
const nodeIds = numbers(12).map((at) => `node-${at}`);
/** 1,000 services. */
const stacks = new Map([['shop', 300], ...numbers(70).map((at) => [`customer-portal-of-team-${at}`, 10] as const)]);
/** The first services of `shop`. The others are written directly, which is much faster. */
const deployed = 8;
const image = 'registry.example.org/a-company/an-application:2026.12.1';
const isFailing = (service: string): boolean => /-app-\d*7$/.test(service);

function composeFile(size: number): string {
  const serviceOf = (at: number) => ({
    image,
    expose: [8080],
    environment: { MODE: '${MODE}' },
    ...(at > 0 && { depends_on: ['app-0'] }),
    ...(at % 5 === 2 && { volumes: [`data-${at}:/data`] }),
  });
  const services = Object.fromEntries(numbers(size).map((at) => [`app-${at}`, serviceOf(at)]));
  return JSON.stringify(
    { services, volumes: Object.fromEntries(numbers(size).map((at) => [`data-${at}`, {}])) },
    undefined,
    2,
  );
}

function recordOf(stack: string, at: number): Service {
  return {
    name: `${stack}-app-${at}`,
    stack,
    protocol: 'http',
    ports: { http: 8080 },
    run: { image, ...(at % 5 === 2 && { volumes: [{ source: `${stack}_data-${at}`, target: '/data' }] }) },
    ...(at > 0 && { upstreams: [{ service: `${stack}-app-0` }] }),
    ...(at % 10 === 0 && { routes: [{ host: `app-${at}.${stack}.example.org` }] }),
  };
}

/**
 * Has the stack `shop`, its failing service `shop-app-7`, the job `report`, the database server `main` and the node
 * `node-1`.
 */
export async function fillCluster(api: TestApi): Promise<void> {
  const context = { ...opContext(), store: api.store, clock: api.clock };
  const git = new MemoryGit();
  const nodes: Record<string, MemoryNode> = Object.fromEntries(nodeIds.map((id) => [id, { git }]));
  const agents = new MemoryAgents(nodes);
  for (const name of Object.getOwnPropertyNames(MemoryAgents.prototype) as 'usage'[])
    if (!['constructor', 'close'].includes(name) && name in ClusterAgents.prototype)
      mock.method(ClusterAgents.prototype, name, agents[name].bind(agents));
  await api.put(leaderKey('demo'), 'controller');
  for (const [at, id] of nodeIds.entries()) {
    const roles = at === 0 ? [builderRole, 'ingress'] : [];
    await api.put(keyOf('demo', 'node', id), {
      node_id: id,
      ip: `10.0.0.${at + 1}`,
      machine_id: id,
      api_port: 9102,
      roles,
    });
    await putAlive(context, id);
  }
  await configure(api, git);
  for (const [stack, size] of stacks)
    for (const at of numbers(size).slice(stack === 'shop' ? deployed : 0))
      await api.put(keyOf('demo', 'service', `${stack}-app-${at}`), recordOf(stack, at));
  await putArchive({ ...opContext(), store: api.store }, 'main');
  await settle(api, context);
  const instances = await readRecords(context, 'instance');
  for (const [id, own] of Map.groupBy(instances, ({ node_id: node }) => node))
    Object.assign(nodes[id] ?? {}, agentOf(own));
  await recordPast(api, instances);
}

async function configure(api: TestApi, git: MemoryGit): Promise<void> {
  const certificate = await api.certificate('admin');
  const call = async (name: string, input: object): Promise<void> => {
    const { body, status } = await api.call(name, input, { certificate });
    assert.equal(status, 200, `${name}: ${JSON.stringify(body)}`);
  };
  await call('createDatabaseServer', { image: 'postgres:17', name: 'main', resources: {} });
  const files = { '/app/compose.yaml': { kind: 'file', text: composeFile(deployed) } };
  const bundle = {
    names: ['compose.yaml'],
    directory: '/app',
    env_files: [],
    profiles: [],
    variables: { MODE: 'demo' },
    files,
  };
  await call('deployStack', { stack: 'shop', bundle, keepImages: true });
  await call('changeService', {
    service: 'shop-app-7',
    domains: { 'shop.example.org': {} },
    databases: { DATABASE_URL: { server: 'main' } },
  });
  const job = { kind: 'Job', name: 'report', run: { image: 'report:1' } };
  await call('applyDocuments', { sources: [{ file: 'job.json', text: JSON.stringify(job) }] });
  await call('runJob', { job: 'report' });
  await call('setSecret', { name: 'password', stack: 'shop', value: btoa('secret') });
  await call('createApiToken', { role: 'deployer', stacks: ['shop'], ttlMs: 86_400_000, name: 'pipeline' });
  for (const at of numbers(60))
    await call('inviteUser', { name: `colleague-${at}`, roles: [{ role: 'deployer', stack: 'shop' }] });
  git.push('https://git.example.org/apps', catalogFiles({ image: 'notes:1' }));
  await call('addCatalog', { url: 'https://git.example.org/apps' });
}

/** Plays the controller and the agents for a few rounds. */
async function settle(api: TestApi, context: Parameters<typeof readSnapshot>[0]): Promise<void> {
  for (let round = 0; round < 4; round++) {
    const { actions } = planCluster({ ...(await readSnapshot(context)).snapshot, nonce: String(round) });
    const writes = actions.map((action) => [...(action.specs ?? []), ...action.writes]);
    await commit(
      api.store,
      writes.map((all) => ({
        writes: all.map(({ record, ...write }) => ({ ...write, ...(record && { value: encodeRecord(record) }) })),
      })),
    );
    const starting = (await readRecords(context, 'instance')).filter(({ state }) => state === 'starting');
    for (const instance of starting)
      await api.put(keyOf('demo', 'instance', instance.service, instance.instance_id), {
        ...instance,
        last_heartbeat: timestamp(Date.now()),
        ...observed(instance),
      });
  }
}

const crash = { exit_code: 1, output: hostileOutput };

function observed({ job, service }: ServiceInstance): Partial<ServiceInstance> {
  if (job) return { state: 'gone', exit_code: 0, ended_at: timestamp(Date.now()) };
  return isFailing(service)
    ? { state: 'unhealthy', restarts: 14, ...reasonFields(reasonOf('exited', crash)) }
    : { state: 'ready' };
}

async function* outputOf(service: string, { follow }: LogQuery, signal: AbortSignal): AsyncGenerator<LogItem[]> {
  if (isFailing(service)) yield [{ time: timestamp(Date.now()), text: hostileOutput, at: '1' }];
  if (!follow) return;
  yield [{ live: true }];
  if (!signal.aborted) await once(signal, 'abort');
}

function agentOf(instances: readonly ServiceInstance[]): MemoryNode {
  const load = { cpu_millicores: 12, memory_bytes: 2 ** 26, resources: {} };
  return {
    logs: Object.fromEntries(
      instances.map(({ instance_id: id, service }) => [id, (query, signal) => outputOf(service, query, signal)]),
    ),
    load: {
      cpu_millicores: 1200,
      memory_bytes: 2 ** 33,
      resources: { cpu_millicores: 8000, memory_bytes: 2 ** 35 },
      disks: [],
      instances: instances.map(({ instance_id, service }) => ({ instance_id, service, ...load })),
    },
    volumes: instances.flatMap(({ service }) => {
      const [, stack, at] = /^(.*)-app-(\d*[27])$/.exec(service) ?? [];
      return stack === undefined ? [] : { source: `${stack}_data-${at}`, is_own: true, size_bytes: 2 ** 30 };
    }),
  };
}

/** Records crashes, past problems and backups. */
async function recordPast(api: TestApi, instances: readonly ServiceInstance[]): Promise<void> {
  const failing = instances.filter(({ service }) => isFailing(service));
  const about = ({ service }: ServiceInstance) => ({
    stack: service.replace(/-app-\d+$/, ''),
    ...explain('exited', crash),
  });
  const at = timestamp(Date.now() - 600_000);
  await api.eventLog.add(
    numbers(15).flatMap((hours) =>
      failing.map((instance) => {
        const then = timestamp(Date.parse(at) - hours * 3_600_000);
        const event = {
          kind: 'instance',
          id: instance.instance_id,
          service: instance.service,
          mark: 'crash',
          ...about(instance),
        } as const;
        return {
          key: `${instance.instance_id} ${hours}`,
          event: { ...event, count: 3, first_at: then, last_at: then },
        };
      }),
    ),
  );
  await api.eventLog.setProblems(
    failing.map((instance) => ({
      subject: `service/${instance.service}`,
      severity: 'critical',
      since: at,
      advice: '',
      ...about(instance),
    })),
  );
  for (const { node_id, service } of [...failing, ...instances.filter((instance) => instance.service === 'main')]) {
    const backup = {
      service,
      slot: '0',
      node_id,
      sources: ['data'],
      repository: `demo/_/${service}/0`,
      created_at: at,
    };
    await api.put(keyOf('demo', 'backup', service, '0'), {
      ...backup,
      snapshots: [{ id: '4bba301e', target: 'far', at }],
    });
  }
}
