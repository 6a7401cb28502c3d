// HTTPS for routes, with certificates of an ACME server that validates the host names over the network.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Condition } from '#model/generated.ts';
import { type AcmeServer, startAcme } from '#e2e/harness/servers/acme.ts';
import { type AgentHandle, type Cluster, type Output, startCluster } from '#e2e/harness/cluster.ts';
import { first } from '#e2e/scenarios/killing.ts';
import { apply, call, eventually, ingressOf, nodesActive, nodesOf, readRecord, serviceOf } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import { patienceMs } from '#e2e/harness/scratch.ts';

let cluster: Cluster;
let acme: AcmeServer;

before(async () => {
  cluster = await startCluster({ name: 'https', nodes: 2, firstHost: 191 });
  acme = await startAcme(cluster.scratch, ingressOf(cluster).host);
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker', 'ingress'] })));
  await nodesActive(cluster);
});

after(() => cluster?.stop());

/** Sends an HTTPS request, checks the certificate with the root of the ACME server, and returns the status. */
function secureStatus(address: string, host: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const options = { host: address, port: 443, servername: host, headers: { host }, ca: acme.root, agent: false, timeout: patienceMs };
    const sent = request(options, (answer) => resolve(answer.resume().statusCode ?? 0));
    sent.once('timeout', () => sent.destroy(new Error(`no answer within ${patienceMs} ms`)));
    sent.once('error', reject);
    sent.end();
  });
}

function applyAndWait(name: string, routes: { host: string }[]): Promise<Output> {
  const command = [process.execPath, join(import.meta.dirname, '../../../examples/app/server.mjs')];
  const service = { kind: 'Service', ...serviceOf(name, { routes }), run: { driver: 'process', command } };
  return cluster.ctl(['apply', '--wait=300s', '-f', '-'], JSON.stringify(service));
}

/** Like an operator: changes the listen addresses in the configuration, and restarts the agent. */
async function listenOn443(agent: AgentHandle): Promise<void> {
  const file = join(cluster.dir, `${agent.nodeId}.toml`);
  const listen = `listen = ["${agent.ip}:${agent.ingressPort}"]`;
  const secured = `listen = ["${agent.ip}:80", "${agent.ip}:443"]`;
  const section = `[caddy.acme]\ndirectory = "${acme.directory}"\nca_file = "${acme.caFile}"`;
  writeFileSync(file, `${readFileSync(file, 'utf8').replace(listen, secured)}\n${section}\n`);
  await agent.program.stop();
  agent.start();
}

test('with port 443 in caddy.listen, each host gets a certificate, and HTTP redirects to HTTPS', async () => {
  const out = await applyAndWait('web', [{ host: 'shop.example' }, { host: '*.shop.example' }]);
  assert.equal(out.code, 0, `${out.stdout}${out.stderr}`);
  for (const { ip: host, ingressPort: port } of cluster.agents)
    assert.equal((await call({ host, port }, 'shop.example')).status, 200, '--wait returns only after the route works');

  const agent = first(cluster.agents);
  await listenOn443(agent);
  await eventually(cluster, 'HTTPS', async () => (await secureStatus(agent.ip, 'shop.example').catch(() => 0)) === 200);
  const plain = { host: agent.ip, port: 80 };
  await eventually(cluster, 'the redirect', async () => (await call(plain, 'shop.example')).status === 308);
  assert.equal((await call(plain, 'a.shop.example')).status, 200, 'a wildcard has no certificate, and stays on HTTP');
  assert.deepEqual(acme.ordered(), ['shop.example']);
});

test('if a host name does not resolve to an ingress node, the node serves HTTP and reports pending HTTPS', async () => {
  const agent = cluster.agents[1] ?? assert.fail();
  await listenOn443(agent);
  const reported = await eventually(cluster, 'the condition', async () => {
    const { conditions = [] } = (await readRecord<{ conditions?: Condition[] }>(cluster, 'nodes/node-2')) ?? {};
    return conditions.find(({ type }) => type === 'https_pending');
  });
  assert.deepEqual(reported.details, { hosts: ['shop.example'] });
  assert.equal((await call({ host: agent.ip, port: 80 }, 'shop.example')).status, 200);
});

test('if a second service uses the same host, apply --wait fails and the first service keeps its route', async () => {
  const out = await applyAndWait('copy', [{ host: 'shop.example' }]);
  assert.equal(out.code, 1, `${out.stdout}${out.stderr}`);
  assert.match(out.stdout, worded(/services web and copy both have a route for shop\.example\/, which leads to web/));
  assert.match(out.stderr, /to fix it: .*remove the route/);
});
