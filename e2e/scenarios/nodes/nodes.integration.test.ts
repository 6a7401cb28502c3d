// Trust between nodes and controllers: a controller that was added after the node joined, a second agent with a copy of
// the data directory, and a lease that expires.
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { copyWhileInUse } from '#testing/live-files.ts';
import { commandOf } from '#testing/programs.ts';
import { freePort, startProgram, waitFor } from '#testing/scratch.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  eventually,
  type Manifest,
  nodesActive,
  nodesOf,
  probing,
  readRecord,
  readyInstances,
} from '#e2e/scenarios/support.ts';
import { revokeLease } from '#testing/records.ts';

let cluster: Cluster;

before(async () => {
  const options = { nodes: 1, controllers: 2, firstHost: 201, caddy: false };
  cluster = await startCluster({ name: 'nodes', ...options });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
});

after(() => cluster?.stop());

const app = (name: string): Manifest => ({
  name,
  protocol: 'http',
  ports: { http: 8080 },
  run: {
    driver: 'process',
    command: [process.execPath, join(import.meta.dirname, '../../../examples/app/server.mjs')],
    stop_timeout_s: 1,
  },
  health: { type: 'http', path: '/healthz', ...probing },
});

test("if a node's only configured controller is dead, new services get certificates from another controller", async () => {
  const agent = first(cluster.agents);
  const [known, later] = cluster.controllers;
  assert.ok(known && later);
  await agent.program.stop();
  const config = join(cluster.dir, `${agent.nodeId}.toml`);
  writeFileSync(config, readFileSync(config, 'utf8').replace(/^api = .*$/m, `api = "${known.apiUrl}"`));
  rmSync(join(agent.dataDir, 'state/controllers.json'), { force: true });
  await known.kill();
  agent.start();
  await apply(cluster, app('late'));
  await readyInstances(cluster, 'late', 1);
  assert.ok(!readFileSync(config, 'utf8').includes(later.apiUrl));
});

test('an agent with a copied data directory exits and names both agents; the running agent keeps its apps', async () => {
  const agent = first(cluster.agents);
  const instance = first(await readyInstances(cluster, 'late', 1));
  const dataDir = join(cluster.dir, 'copy');
  const config = join(cluster.dir, 'copy.toml');
  copyWhileInUse(agent.dataDir, dataDir);
  const text = readFileSync(join(cluster.dir, `${agent.nodeId}.toml`), 'utf8').replaceAll(agent.dataDir, dataDir);
  writeFileSync(config, text.replace(new URL(agent.healthUrl).host, `127.0.0.1:${await freePort()}`));
  const [command, ...args] = commandOf('agent');
  const copy = startProgram(cluster.scratch, {
    name: 'copy',
    command,
    args: [...args, '--config', config],
    logFile: join(cluster.dir, 'copy.log'),
  });
  await waitFor('the copy to end', () => !copy.running());
  assert.equal(await copy.exited, 4, copy.log());
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  assert.match(
    copy.log(),
    new RegExp(`this node id is in use by agent .*boot ${boot}\\); this is agent .*boot ${boot}\\)`),
  );
  assert.ok(agent.program.running(), agent.program.log());
  const reported = await eventually(cluster, 'the event', () =>
    readRecord<{ details: { problem: string } }>(
      cluster,
      `reports/${agent.nodeId}/events/node/${agent.nodeId}/copy_refused`,
    ),
  );
  assert.match(
    reported.details.problem,
    new RegExp(
      `^refused a copy of this node's agent: agent .*boot ${boot}\\); the original is agent .*boot ${boot}\\)$`,
    ),
  );
  const [same] = await readyInstances(cluster, 'late', 1);
  assert.equal(same?.instance_id, instance.instance_id);
  const liveness = await readRecord<{ claims?: boolean }>(cluster, `liveness/${agent.nodeId}`);
  assert.equal(liveness?.claims, undefined);
});

// The only scenario with a short lease. If the lease expires early, the result is the same.
test('when the lease of a killed agent expires, its node fails', async () => {
  const agent = first(cluster.agents);
  const liveness = `liveness/${agent.nodeId}`;
  await agent.program.stop();
  await revokeLease(cluster, liveness);
  await cluster.setTimings({ lease_s: 2, node_grace_s: 3600 });
  agent.start();
  await eventually(cluster, 'the short lease', () => readRecord(cluster, liveness));
  await agent.program.stop('SIGKILL');
  await cluster.setTimings({ node_grace_s: 0 });
  await eventually(
    cluster,
    'the node to fail',
    async () => (await readRecord(cluster, `nodes/${agent.nodeId}`))?.['state'] === 'failed',
  );
});
