// A cluster in which tests kill programs. Afterwards no record may be lost, no orphan may be left, and no healthy
// container may be restarted.
// It has two nodes. `back` has an instance on each; `front` runs on the first, is served by its Caddy, and calls `back`
// through the mesh.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { type AgentHandle, type Cluster, type ControllerHandle, leads } from '#testing/cluster.ts';
import type { DockerEngineHandle } from '#testing/dockerd.ts';
import { processesNaming } from '#testing/scratch.ts';
import {
  apply,
  call,
  containers,
  deleteByHand,
  eventually,
  failures,
  ingressOf,
  lifeOf,
  policyOf,
  type Reply,
  readStore,
  readyInstances,
  serviceOf,
  startScene,
  steadyCalls,
} from './support.ts';

export const host = 'front.example';

/** Pids of a node's processes of one program, by their command lines. */
export function pidsOf(agent: AgentHandle, program: 'mesh-agent' | 'caddy'): number[] {
  return processesNaming(agent.dataDir).filter((pid) => {
    try {
      const command = readFileSync(`/proc/${pid}/cmdline`, 'latin1').split('\0');
      return program === 'caddy'
        ? command[0]?.endsWith('caddy') === true
        : command.some((part) => /mesh-agent(\/main\.ts)?$/.test(part));
    } catch {
      return false;
    }
  });
}

export function leaderOf(cluster: Cluster): Promise<ControllerHandle> {
  return eventually(cluster, 'a controller to lead', async () => {
    for (const controller of cluster.controllers) if (await leads(cluster, controller)) return controller;
    return undefined;
  });
}

export function first<T>(list: readonly T[]): T {
  const [item] = list;
  assert.ok(item !== undefined, 'expected at least one');
  return item;
}

export interface KillScene {
  cluster: Cluster;
  engine: DockerEngineHandle;
  /** Sends one call through Caddy, front and back. */
  through: () => Promise<Reply>;
  /** Waits until every instance is ready and a call succeeds. */
  settled(): Promise<void>;
  healthy(agent: AgentHandle): Promise<void>;
  /**
   * Runs `what`, and checks that it changes nothing: the same records, the same containers with the same start times,
   * one helper process each.
   */
  changesNothing(what: () => Promise<void>, callsMayFail?: boolean): Promise<void>;
  /** Checks that a controller works: creates a service and deletes it. Records of its certificates remain. */
  controllerActs(name: string): Promise<void>;
}

export async function startKillScene(
  engine: DockerEngineHandle,
  options: { name: string; firstHost: number; controllers?: number; isDirect?: boolean },
): Promise<KillScene> {
  const { cluster } = await startScene(engine, { nodes: 2, ...options });
  const scene = killScene(engine, cluster);
  try {
    await apply(
      cluster,
      policyOf('*', 'back', 'strict', true),
      serviceOf('back', { replicas: 2, placement: { max_per_node: 1 } }),
      serviceOf(
        'front',
        { routes: [{ host }], placement: { constraints: ['zone==a'] } },
        { env: { UPSTREAM: 'back' } },
      ),
    );
    await scene.settled();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return scene;
}

function killScene(engine: DockerEngineHandle, cluster: Cluster): KillScene {
  const through = () => call(ingressOf(cluster), host, '/call');

  async function settled(): Promise<void> {
    await readyInstances(cluster, 'back', 2);
    await readyInstances(cluster, 'front', 1);
    await eventually(cluster, 'a call through Caddy, front and back', async () => (await through()).status === 200);
  }

  /** Paths of the records that no kill may delete or add. Addresses of deleted services stay reserved for a day. */
  async function recordPaths(): Promise<string[]> {
    const { records } = await readStore(cluster, '');
    // The controller revokes certificates of a deleted service some time later, possibly now. Those of an existing
    // service must not be revoked.
    const isLate = (path: string, text: string): boolean => {
      const service = path.startsWith('mtls/revoked/')
        ? /"subject":"[^"]*\/service\/([^"]+)"/.exec(text)?.[1]
        : undefined;
      return service !== undefined && !records.has(`services/${service}`);
    };
    const kept = [...records]
      .filter(
        ([path, text]) =>
          !/^(events|controller|mtls\/certs|mtls\/issued|addresses|reports\/[^/]+\/(events|calls))(\/|$)/.test(path) &&
          !isLate(path, text),
      )
      .map(([path]) => path);
    // A controller has a new id at each start, and a killed one keeps its record until its lease expires.
    return [...new Set(kept.map((path) => path.replace(/^controllers\/.*/, 'controllers/ID')))].sort();
  }

  async function healthy(agent: AgentHandle): Promise<void> {
    await eventually(cluster, `${agent.nodeId} to be ready`, async () => (await fetch(`${agent.healthUrl}/readyz`)).ok);
  }

  async function changesNothing(what: () => Promise<void>, callsMayFail = false): Promise<void> {
    // An agent that an earlier test has killed may not be ready yet.
    for (const agent of cluster.agents) await healthy(agent);
    const life = await lifeOf(engine, cluster);
    const paths = await recordPaths();
    const calls = steadyCalls(ingressOf(cluster), host, '/call');
    try {
      await what();
      await settled();
    } finally {
      await calls.stop();
    }
    await eventually(cluster, 'the records to be the same as before', async () => {
      assert.deepEqual(await recordPaths(), paths);
      return true;
    });
    assert.deepEqual(await lifeOf(engine, cluster), life, 'no container was restarted, lost or added');
    for (const agent of cluster.agents) {
      assert.equal(pidsOf(agent, 'mesh-agent').length, 1, `one mesh agent on ${agent.nodeId}`);
      assert.equal(pidsOf(agent, 'caddy').length, agent.nodeId === 'node-1' ? 1 : 0, `Caddy on ${agent.nodeId}`);
    }
    if (!callsMayFail) assert.deepEqual(failures(calls.samples, 200), [], 'every call succeeded');
  }

  async function controllerActs(name: string): Promise<void> {
    await apply(cluster, serviceOf(name));
    await readyInstances(cluster, name, 1);
    await deleteByHand(cluster, `services/${name}`);
    await eventually(cluster, `${name} to be gone`, async () => {
      const left = (await recordPaths()).filter((path) => path.split('/').includes(name));
      const running = (await containers(engine, cluster, name)).map((c) => c.name);
      assert.deepEqual([...left, ...running], []);
      return true;
    });
  }

  return { cluster, engine, through, settled, healthy, changesNothing, controllerActs };
}
