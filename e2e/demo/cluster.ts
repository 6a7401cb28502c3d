// The demo on three nodes, as in production: three etcd members, Docker and Caddy, including the loss of a node. It
// begins with drain.ts.
// Guarantees: exits 0 only if all checks pass, and leaves nothing running. On a terminal, the cluster keeps running
// until Ctrl-C.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Cluster, run, startCluster } from '#testing/cluster.ts';
import { labelledContainers } from '#testing/containers.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { pushPrivate, registryLogin, startPasswordRegistry } from '#testing/servers/private-registry.ts';
import { ensureImages } from '#testing/images.ts';
import { readRecord } from '#testing/records.ts';
import { processesNaming, waitFor } from '#testing/scratch.ts';
import { type EtcdMembers, securedEndpoints, startMembers } from '#testing/servers/etcd-members.ts';
import { createNet, type Net } from '#testing/net.ts';
import { drainDatabase } from './drain.ts';
import {
  allowCalls,
  type Answer,
  check,
  deploy,
  heading,
  must,
  say,
  scaleAndUpdate,
  showCall,
  type Stage,
  untilInterrupted,
} from './steps.ts';
import { type Instance, instances, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';

const project = join(import.meta.dirname, '../..');
const publicHost = 'api.demo.example';
/** A user who kills a program of the running cluster should see the effect soon. */
const timings = process.stdout.isTTY ? { lease_s: 5, node_grace_s: 5, heartbeat_s: 10 } : {};

/** Sends a request from outside, through Caddy and the mesh. */
async function callThroughCaddy(cluster: Cluster, path: string): Promise<Answer> {
  const ingress = cluster.agents[0];
  if (!ingress) throw new Error('no agent');
  const out = await run('curl', [
    '-sS',
    '--fail-with-body',
    '-H',
    `Host: ${publicHost}`,
    `http://${ingress.ip}:${ingress.ingressPort}${path}`,
  ]);
  if (out.code !== 0) throw new Error(`curl: exit ${out.code}: ${out.stdout} ${out.stderr}`);
  return JSON.parse(out.stdout) as Answer;
}

const addressOf = (cluster: Cluster, { node_id: nodeId }: Instance) =>
  cluster.agents.find((agent) => agent.nodeId === nodeId)?.ip ?? '';

async function showMachines(cluster: Cluster): Promise<void> {
  heading('Three machines joined, each with the command that photoncloud-ctl node token create printed');
  say(`   ${cluster.agents[0]?.program.log().split('\n')[0]}`);
  const certificates = await cluster.ctlJson<{ subject: string }[]>(['get', 'node-certificate']);
  const id = (nodeId: string) => `spiffe://photoncloud/${cluster.clusterId}/node/${nodeId}`;
  check(
    cluster.agents.every(({ nodeId }) => certificates.some(({ subject }) => subject === id(nodeId))),
    `each node has its own identity, such as ${id('node-1')}`,
  );
}

async function runPrivateImage(cluster: Cluster, docker: DockerEngineHandle): Promise<void> {
  heading('Run a private image: one login for all nodes');
  const registry = await startPasswordRegistry(cluster.scratch);
  const digest = await pushPrivate(docker, `${registry}/team/app`);
  const service = {
    kind: 'Service',
    ...serviceOf('private', { mesh_mode: 'none' }, { image: `${registry}/team/app:1` }),
  };
  // A registry on loopback needs a grant.
  const refused = await cluster.ctl(['apply', '-f', '-', '--allow-host-access', '--wait'], JSON.stringify(service));
  say(refused.stdout + refused.stderr);
  check(
    refused.stderr.includes(`registry login ${registry}`),
    'without a login the service waits, and apply names the command',
  );
  say(
    await must(
      cluster,
      ['cluster', 'registry', 'login', registry, '--user', registryLogin.username],
      registryLogin.password,
    ),
  );
  await readyInstances(cluster, 'private', 1);
  const status = await cluster.ctlJson<{ image_digest?: string }>(['get', 'service-status', 'private']);
  check(
    status.image_digest === `${registry}/team/app@${digest}`,
    'the service has started by itself, with the digest of its tag',
  );
  await must(cluster, ['delete', 'service', 'private', '--wait']);
}

async function showHttps(cluster: Cluster): Promise<void> {
  heading('Serve a private name over HTTPS, with a certificate from the internal CA');
  const host = 'api.demo.internal';
  const ip = cluster.agents[0]?.ip;
  const service = await cluster.ctlJson<{ routes: object[] }>(['get', 'service', 'apigateway']);
  const routes = [...service.routes, { host, tls: 'internal' }];
  await must(cluster, ['apply', '-f', '-', '--wait=120s'], JSON.stringify({ ...service, kind: 'Service', routes }));
  const root = join(cluster.dir, 'tls-root.pem');
  writeFileSync(root, await must(cluster, ['domain', 'root-ca']));
  const args = ['-sS', '--fail', '--cacert', root, '--resolve', `${host}:443:${ip}`, `https://${host}/`];
  say(`   curl ${args.join(' ')}`);
  const answer = await waitFor(
    'an answer over HTTPS',
    async () => JSON.parse((await run('curl', args)).stdout) as Answer,
  );
  check(
    answer.service === 'apigateway',
    'curl trusts the certificate, with the root that photoncloud-ctl domain root-ca prints',
  );
  await waitFor('the report of the certificate', async () =>
    (await cluster.ctl(['domain', 'list'])).stdout.includes(' valid '),
  );
  say(await must(cluster, ['domain', 'list']));
}

async function loseNode(cluster: Cluster): Promise<void> {
  heading('A node fails: its instances move to other nodes');
  const victim = cluster.agents.find((agent) => agent.nodeId === 'node-3');
  if (!victim) throw new Error('no node-3');
  await cluster.killNode(victim.nodeId);
  say(`   ${victim.nodeId} is down: its agent, sidecar and containers were killed`);
  await cluster.failNodes(victim.nodeId);
  await waitFor('the instances to move from node-3', async () => {
    const all = await instances(cluster);
    const ready = all.filter((i) => i.service === 'creditservice' && i.state === 'ready');
    return all.every((i) => i.node_id !== victim.nodeId) && ready.length === 3;
  });
  check(
    (await callThroughCaddy(cluster, '/call')).upstream?.service === 'creditservice',
    'three instances run on the other nodes, and calls succeed',
  );
  victim.start();
  await waitFor(
    'node-3 to be active again',
    async () => (await readRecord(cluster, 'nodes/node-3'))?.['state'] === 'active',
  );
  await readyInstances(cluster, 'creditservice', 3);
  check(true, 'after the node returned there are still exactly three instances');
  say(await must(cluster, ['status']));
}

async function removeService(cluster: Cluster): Promise<void> {
  heading('Delete a service: first its route, then its instances');
  await must(cluster, ['delete', 'service', 'apigateway', '--wait']);
  check((await instances(cluster, 'apigateway')).length === 0, 'no instance is left');
  const ingress = cluster.agents[0];
  const out = await run('curl', [
    '-s',
    '-o',
    '/dev/null',
    '-w',
    '%{http_code}',
    '-H',
    `Host: ${publicHost}`,
    `http://${ingress?.ip}:${ingress?.ingressPort}/`,
  ]);
  check(out.stdout === '000', 'without a route, Caddy has closed its port');
}

async function show(cluster: Cluster, docker: DockerEngineHandle): Promise<void> {
  const stage: Stage = {
    cluster,
    driver: 'docker',
    call: (path) => callThroughCaddy(cluster, path),
    addressOf: (instance) => addressOf(cluster, instance),
  };
  await showMachines(cluster);
  await deploy(stage);
  await allowCalls(stage);
  await showCall(stage);
  await runPrivateImage(cluster, docker);
  await showHttps(cluster);
  await loseNode(cluster);
  await scaleAndUpdate(stage);
  if (process.stdout.isTTY) {
    const ingress = cluster.agents[0];
    heading('The cluster keeps running until Ctrl-C');
    say(`   curl -H 'Host: ${publicHost}' http://${ingress?.ip}:${ingress?.ingressPort}/call`);
    say(`   To use photoncloud-ctl in another shell, with the Node.js version that it needs:`);
    say(`   cd '${project}'`);
    say(`   export PATH="$PWD/node_modules/.bin:$PATH"`);
    say(`   export PHOTONCLOUD_CONFIG=${cluster.dir}/ctl.toml`);
    say(`   dist/photoncloud-ctl status`);
    await untilInterrupted();
  } else await removeService(cluster);
}

async function main(): Promise<number> {
  let docker: DockerEngineHandle | undefined;
  let net: Net | undefined;
  let etcd: EtcdMembers | undefined;
  let cluster: Cluster | undefined;
  let failed: Error | undefined;
  try {
    await drainDatabase();
    heading('Start Docker, and build the demo images');
    docker = await ensureDocker();
    await ensureImages(docker);
    net = await createNet();
    heading(
      'Create a cluster: three etcd members with TLS and access rights, a controller, and three agents on 127.0.0.11–13',
    );
    const startSecured = async (files: string): Promise<void> => {
      if (docker && net) etcd = await startMembers(docker, net, files);
    };
    cluster = await startCluster({
      name: 'demo',
      nodes: 3,
      https: true,
      timings,
      docker,
      endpoints: securedEndpoints(net),
      startSecured,
      isDirect: true,
    });
    await show(cluster, docker);
  } catch (error) {
    failed = error instanceof Error ? error : new Error(String(error));
    if (cluster) {
      for (const program of [...cluster.controllers, ...cluster.agents].map((part) => part.program)) {
        process.stderr.write(`--- ${program.name}\n${program.log().split('\n').slice(-25).join('\n')}\n`);
      }
    }
  }
  heading('Tear down');
  const left = cluster ? await tearDown(cluster, docker) : undefined;
  await etcd?.stop();
  await net?.remove();
  await docker?.stop();
  if (failed || left) {
    process.stderr.write(`demo failed: ${failed?.message ?? left}\n`);
    return 1;
  }
  say('   ✓ nothing is left running\n\nThe demo passed.');
  return 0;
}

/** Stops the cluster. Returns a description of what is still running, if anything. */
async function tearDown(cluster: Cluster, docker: DockerEngineHandle | undefined): Promise<string | undefined> {
  await cluster.stop();
  const containers = docker
    ? await labelledContainers(docker.socketPath, `photoncloud.cluster=${cluster.clusterId}`)
    : [];
  const processes = processesNaming(cluster.dir);
  if (containers.length + processes.length === 0) return undefined;
  return `left running: containers ${containers.join(', ')}; processes ${processes.join(', ')}`;
}

process.exitCode = await main();
