// Kills every program and part, one after the other, on real etcd, Docker and Caddy.
// No record may be lost, no orphan may be left, and no healthy container may be restarted. Calls may fail only if they
// depend on the killed part.
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, logLines, run } from '#testing/cluster.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { ensureImages } from '#testing/images.ts';
import { first, host, type KillScene, pidsOf, startKillScene } from '#e2e/scenarios/killing.ts';
import {
  containers,
  eventually,
  failures,
  ingressOf,
  instances,
  lifeOf,
  readStore,
  steadyCalls,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import { revokeLease } from '#testing/records.ts';

let engine: DockerEngineHandle;
let scene: KillScene;
let cluster: Cluster;

before(async () => {
  engine = await startPrivateDocker();
  await ensureImages(engine);
  scene = await startKillScene(engine, { name: 'kills', controllers: 2, firstHost: 31, isDirect: true });
  cluster = scene.cluster;
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

test('after a kill, an agent adopts its running containers, sidecar and Caddy', async () => {
  for (const agent of cluster.agents) {
    await scene.changesNothing(async () => {
      const helpers = [...pidsOf(agent, 'mesh-agent'), ...pidsOf(agent, 'caddy')];
      await agent.program.stop('SIGKILL');
      agent.start();
      await scene.healthy(agent);
      assert.deepEqual(
        [...pidsOf(agent, 'mesh-agent'), ...pidsOf(agent, 'caddy')],
        helpers,
        'sidecar and Caddy were adopted',
      );
    });
  }
});

test('when an agent receives SIGTERM, its apps keep running', async () => {
  const agent = first(cluster.agents);
  await scene.changesNothing(async () => {
    assert.equal(await agent.program.stop('SIGTERM'), 0);
    assert.ok(
      (await instances(cluster)).every((i) => i.state === 'ready' && (i.desired ?? 'running') === 'running'),
      'all instances stay ready and desired',
    );
    agent.start();
    await scene.healthy(agent);
  });
});

test('when a controller is killed, the other controller takes over', async () => {
  for (const controller of cluster.controllers) {
    await scene.changesNothing(async () => {
      await controller.kill();
      await scene.controllerActs('takeover').finally(() => controller.start());
      await eventually(
        cluster,
        'the killed controller to be back',
        async () => (await fetch(`${controller.healthUrl}/healthz`)).ok,
      );
    });
  }
});

test('when a sidecar is killed, the agent starts a new one and calls succeed again', async () => {
  for (const agent of cluster.agents) {
    await scene.changesNothing(async () => {
      const pid = first(pidsOf(agent, 'mesh-agent'));
      process.kill(pid, 'SIGKILL');
      await eventually(cluster, 'a new mesh agent', () => pidsOf(agent, 'mesh-agent').some((other) => other !== pid));
    }, true);
  }
});

test('when etcd is killed and restarted, the cluster continues and restarts nothing', async () => {
  await scene.changesNothing(async () => {
    await cluster.etcd.kill();
    await Promise.all(Array.from({ length: 20 }, scene.through));
    await cluster.etcd.restart();
    await scene.controllerActs('after-etcd');
  });
});

test('when Caddy is killed or loses its configuration, the agent restores its routes', async () => {
  const agent = first(cluster.agents);
  await scene.changesNothing(async () => {
    const pid = first(pidsOf(agent, 'caddy'));
    process.kill(pid, 'SIGKILL');
    await eventually(cluster, 'a new Caddy', () => pidsOf(agent, 'caddy').some((other) => other !== pid));
  }, true);
  const socket = (await run('find', [agent.dataDir, '-type', 's', '-path', '*caddy*'])).stdout.trim();
  assert.notEqual(socket, '', 'the managed Caddy has its admin on a unix socket');
  const admin = (method: string, path: string) =>
    run('curl', ['-sS', '--fail', '-X', method, '-H', 'Host;', '--unix-socket', socket, `http://caddy${path}`]);
  await scene.changesNothing(async () => {
    const emptied = await admin('DELETE', '/config/apps');
    assert.equal(emptied.code, 0, emptied.stderr);
    await eventually(cluster, 'the routes to be back', async () =>
      (await admin('GET', '/config/apps')).stdout.includes(host),
    );
  }, true);
});

test('when dockerd is killed with --live-restore enabled, no container restarts and no call fails', async () => {
  await scene.changesNothing(async () => {
    await engine.kill();
    await engine.restart();
    for (const agent of cluster.agents) await scene.healthy(agent);
    await scene.controllerActs('after-dockerd');
  });
});

test('while dockerd is down, a container resolves names and calls services', async () => {
  const pid = (
    await docker(engine, 'inspect', '--format', '{{.State.Pid}}', first(await containers(engine, cluster, 'front')).id)
  ).trim();
  /** Status of a call by the container of `front`, or its error. */
  const fromFront = async (url: string): Promise<string> => {
    const script = `fetch('${url}').then((a) => console.log(a.status), (e) => console.log(e.cause?.code ?? e.message))`;
    // The options may name files that the container lacks.
    const env = { NODE_OPTIONS: '' };
    return (await run('nsenter', ['--target', pid, '--mount', '--net', '/node', '-e', script], { env })).stdout.trim();
  };
  await eventually(cluster, 'a call by name', async () => (await fromFront('http://back/healthz')) === '200');
  await engine.kill();
  try {
    assert.equal(await fromFront('http://back/healthz'), '200');
    assert.equal(await fromFront('http://nothing.mesh/'), 'ENOTFOUND');
  } finally {
    await engine.restart();
  }
  assert.equal(await fromFront('http://back/healthz'), '200');
});

// ---------------------------------------------------------------- the store

test('during an etcd outage, calls succeed and crashed apps restart; afterwards lost leases move no instance', async () => {
  const before = await instances(cluster);
  const life = await lifeOf(engine, cluster, 'front');
  const backLife = await lifeOf(engine, cluster, 'back');
  await cluster.etcd.kill();

  const victim = first(
    (await containers(engine, cluster, 'back')).filter((c) => c.labels['photoncloud.node'] === 'node-2'),
  );
  await docker(engine, 'kill', '--signal', 'KILL', victim.id);
  const restored = await eventually(cluster, 'the crashed container to run again', async () => {
    const running = (await containers(engine, cluster, 'back')).every((container) => container.running);
    const now = await lifeOf(engine, cluster, 'back');
    return running && now.join() !== backLife.join() && now;
  });
  const node2 = cluster.agents[1];
  assert.ok(node2);
  const sidecar = first(pidsOf(node2, 'mesh-agent'));
  process.kill(sidecar, 'SIGKILL');
  await eventually(cluster, 'the sidecar to be back', () => pidsOf(node2, 'mesh-agent').some((pid) => pid !== sidecar));
  await eventually(cluster, 'calls to reach the instance behind it, without a store', async () => {
    const reply = await scene.through();
    return reply.status === 200 && reply.body.includes(victim.labels['photoncloud.instance'] ?? '');
  });
  const calls = steadyCalls(ingressOf(cluster), host, '/call');
  await calls.more(20);
  assert.deepEqual(failures(await calls.stop(), 200), [], 'calls succeed without a store');

  await cluster.etcd.restart();
  const leases = ['controller/leader', ...cluster.agents.map(({ nodeId }) => `liveness/${nodeId}`)];
  for (const path of leases) await revokeLease(cluster, path);
  for (const path of leases)
    await eventually(cluster, `a new lease for ${path}`, async () =>
      (await readStore(cluster, path)).records.has(path),
    );
  await scene.controllerActs('after-outage');
  await scene.settled();
  assert.deepEqual(
    (await instances(cluster)).map((i) => `${i.service}/${i.instance_id} on ${i.node_id}`).sort(),
    before.map((i) => `${i.service}/${i.instance_id} on ${i.node_id}`).sort(),
    'nothing has moved',
  );
  assert.deepEqual(await lifeOf(engine, cluster, 'front'), life);
  const now = await lifeOf(engine, cluster, 'back');
  assert.deepEqual(now, restored, 'the agent restarted it once, and not again after the store returned');
});

test('if etcd restarts without its data, agents and controllers do not trust it and stop no app', async () => {
  const life = await lifeOf(engine, cluster);
  const data = join(cluster.etcd.dataDir, 'data');
  await cluster.etcd.kill();
  cpSync(data, `${data}.kept`, { recursive: true });
  rmSync(data, { recursive: true });
  const from = new Map(
    [...cluster.agents, ...cluster.controllers].map((part) => [part, logLines(part.program).length]),
  );
  await cluster.etcd.restart();
  for (const [part, skip] of from) {
    await eventually(cluster, `${part.program.name} to say that it does not trust this store`, () =>
      logLines(part.program)
        .slice(skip)
        .some(({ code, level }) => level === 'error' && code === 'no_meta'),
    );
  }
  assert.equal((await scene.through()).status, 200);
  assert.deepEqual(
    [...(await readStore(cluster, '')).records.keys()].filter((path) =>
      /^(instances|assignments|services)\//.test(path),
    ),
    [],
  );
  assert.deepEqual(await lifeOf(engine, cluster), life, 'nothing was stopped');

  await cluster.etcd.kill();
  rmSync(data, { recursive: true });
  cpSync(`${data}.kept`, data, { recursive: true });
  await cluster.etcd.restart();
  // The leader may have learned from the empty store that its lease is lost.
  await revokeLease(cluster, 'controller/leader');
  await scene.controllerActs('own-store-again');
  await scene.settled();
  assert.deepEqual(await lifeOf(engine, cluster), life, 'no container changed after the right store returned');
});
