// Machines join with nothing but the printed command. Later one is reinstalled, one leaves, and one is deleted while it is cut off.
// A removed machine must be refused everywhere, and must show what to do. An impostor of the API must not learn any secret.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { createServer } from 'node:tls';
import { createAuthorities } from '#pki/ca/authority.ts';
import { findRoot } from '#api/find-root.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { type Cluster, startCluster } from '#e2e/harness/cluster.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#e2e/harness/servers/dockerd.ts';
import { type RunningEtcd, startEtcd } from '#e2e/harness/servers/etcd.ts';
import { benchImage, ensureBenchImage } from '#e2e/harness/images.ts';
import type { Program } from '#e2e/harness/scratch.ts';
import {
  apply,
  call,
  eventually,
  instances,
  type Manifest,
  readRecord,
  readyInstances,
  serviceOf,
  watchWrites,
} from '#e2e/scenarios/support.ts';
import { type Machine, startMachine } from './machines.ts';
import { createNet, entering, inNet, type Net } from './net.ts';
import { revokeLease } from '#e2e/harness/records.ts';

const dataDir = '/var/lib/photoncloud';

let net: Net;
let etcd: RunningEtcd;
let cluster: Cluster;
let engine: DockerEngineHandle | undefined;
/** Has Docker and the ingress. */
let alpha: Machine;
let beta: Machine;
let gamma: Machine;

before(async () => {
  net = await createNet();
  const [first, second, third] = await Promise.all([net.addHost('alpha', 11), net.addHost('beta', 12), net.addHost('gamma', 13)]);
  etcd = await startEtcd({ address: net.gateway });
  const where = { endpoints: etcd.endpoints, controllerAddress: net.gateway };
  cluster = await startCluster({ name: 'joining', nodes: 0, ...where });
  engine = await startPrivateDocker({ enter: entering(first.netns) });
  await ensureBenchImage(engine);
  alpha = await startMachine(cluster.scratch, { name: 'alpha', net: first, dockerSocket: engine.agentSocketPath });
  beta = await startMachine(cluster.scratch, { name: 'beta', net: second });
  gamma = await startMachine(cluster.scratch, { name: 'gamma', net: third });
});

after(async () => {
  for (const machine of [alpha, beta, gamma]) await machine?.stop();
  await cluster?.stop();
  await engine?.stop();
  await etcd?.stop();
  await net?.remove();
});

// ---------------------------------------------------------------- the operator's commands

/** The printed join command for a machine. */
function lineOf(...flags: string[]): Promise<string> {
  return eventually(cluster, 'a line to join with', async () => {
    const { code, stdout, stderr } = await cluster.ctl(['node', 'token', 'create', ...flags]);
    assert.equal(code, 0, stderr);
    return stdout;
  });
}

/** The last join command of each machine, and its program. */
const agents = new Map<Machine, { line: string; program: Program }>();

function runOn(machine: Machine, line: string): Program {
  const program = machine.run(line);
  agents.set(machine, { line, program });
  return program;
}

/** The output of a command on a machine. */
async function outputOf(machine: Machine, line: string): Promise<string> {
  const program = machine.run(line);
  await program.exited;
  return program.log();
}

const isActive = async ({ name }: Machine): Promise<boolean> => (await readRecord(cluster, `nodes/${name}`))?.['state'] === 'active';

/** Waits for a condition; a timeout error includes the last output of the agents. */
async function soon<T>(what: string, look: () => Promise<T> | T): Promise<NonNullable<T>> {
  return eventually(cluster, what, look).catch((error: Error) => {
    const words = [...agents.values()].map(({ program }) => `--- ${program.name}\n${program.log().slice(-3000)}`);
    throw new Error([error.message, ...words].join('\n'), { cause: error });
  });
}

const joined = (...machines: Machine[]): Promise<boolean> =>
  soon(`${machines.map(({ name }) => name).join()} to be active`, async () => (await Promise.all(machines.map(isActive))).every(Boolean));

/** Processes of instances on a machine: `PID INSTANCE`. */
async function runningOn(machine: Machine): Promise<string[]> {
  const variable = 'PHOTONCLOUD_INSTANCE';
  const found = await outputOf(
    machine,
    `cd /proc; for p in [0-9]*; do tr '\\0' '\\n' < $p/environ | sed -n "s/^${variable}=/$p /p"; done 2>&1`,
  );
  return found.split('\n').filter((line) => /^\d+ \S+$/.test(line));
}

/** Checks that each instance of relay runs in exactly one process, and that no other process of relay runs. */
async function relayRunsOnce(...machines: Machine[]): Promise<void> {
  const ready = (await readyInstances(cluster, 'relay', 2)).map(({ instance_id }) => instance_id).sort();
  await soon('one process for each instance of relay', async () => {
    const all = (await Promise.all(machines.map(runningOn))).flat().map((one) => one.split(' ')[1] ?? '');
    assert.deepEqual(all.filter((id) => id.startsWith('relay-')).sort(), ready);
    return true;
  });
}

/** Waits until the machine's agent reports that an operator has removed the node, and how to join again. */
const wasLetGo = (machine: Machine): Promise<boolean> =>
  soon(`the word of ${machine.name}`, () => {
    const words = new RegExp(`an operator deleted this node.*photoncloud-ctl node token create --node ${machine.name} `);
    return words.test(agents.get(machine)?.program.log() ?? '');
  });

const throughCaddy = (host: string, path: string) => call({ host: alpha.net.ip, port: 80 }, host, path);

// ---------------------------------------------------------------- joining

/**
 * Starts an impostor of the API with a certificate of another CA, and returns the data that it receives over TLS. `more`: certificates to
 * append to its chain.
 */
async function standBetween(machine: Machine, api: URL, more = ''): Promise<Buffer[]> {
  const { issuing, root } = createAuthorities({ clusterId: cluster.clusterId, now: Date.now() });
  const { privateKey, privateKeyPem } = generateKey();
  const { certPem } = issueServerCertificate(issuing, { dns: [], ips: [net.gateway], publicKey: privateKey, now: Date.now() });
  const got: Buffer[] = [];
  const server = createServer({ key: privateKeyPem, cert: certPem + issuing.certPem + root.certPem + more }, (socket) => {
    socket.on('data', (data) => got.push(data)).on('error', () => undefined);
  });
  await new Promise<void>((resolve) => server.unref().listen(0, net.gateway, resolve));
  const { port } = server.address() as { port: number };
  const rule = ['-p', 'tcp', '-d', net.gateway, '--dport', api.port, '-j', 'DNAT', '--to', `${net.gateway}:${port}`];
  await inNet(machine.net.netns, 'iptables', '-w', '-t', 'nat', '-F');
  await inNet(machine.net.netns, 'iptables', '-w', '-t', 'nat', '-A', 'OUTPUT', ...rule);
  return got;
}

test('an impostor of the API receives no data from a joining machine; without it the same command works', async () => {
  const line = await lineOf('--labels', 'zone=c');
  const api = new URL(/https:\S+/.exec(line)?.[0] ?? '');
  const stranger = await standBetween(gamma, api);
  const refused = runOn(gamma, line);
  assert.equal(await refused.exited, 1);
  assert.match(refused.log(), /the server presented the root CA sha256:\w{64}, so nothing was sent; expected sha256:/);
  // The cluster's root certificate is public, so an impostor can send it too.
  const { rootPem } = await findRoot(api.href, [/sha256:(\w{64})/.exec(line)?.[1] ?? '']);
  const impostor = await standBetween(gamma, api, rootPem);
  const program = runOn(gamma, line);
  await soon('the log to name the impostor', () => /The server at this address has no certificate of this cluster/.test(program.log()));
  assert.deepEqual([stranger, impostor], [[], []]);
  await inNet(gamma.net.netns, 'iptables', '-w', '-t', 'nat', '-F');
  await joined(gamma);
});

/** The app of the load tests: it answers requests, or forwards them through the mesh. */
function appOf(name: string, env: Record<string, string>, fields: Manifest): Manifest {
  const command = [process.execPath, join(import.meta.dirname, '../load/app.mjs')];
  return serviceOf(name, fields, { driver: 'process', image: undefined, command, env });
}

test('machines join with only the printed command, and run containers, processes and routes', async () => {
  runOn(alpha, await lineOf('--roles', 'worker,ingress', '--labels', 'zone=a'));
  runOn(beta, await lineOf('--labels', 'zone=b'));
  await joined(alpha, beta);
  await apply(
    cluster,
    serviceOf('web', { routes: [{ host: 'web.example' }] }, { image: benchImage }),
    appOf('back', {}, { mtls_required: true, placement: { constraints: ['zone==a'] } }),
    appOf(
      'relay',
      { UPSTREAM: 'back' },
      { replicas: 2, placement: { constraints: ['zone in (b,c)'], max_per_node: 2 }, routes: [{ host: 'relay.example' }] },
    ),
  );
  await soon('a container to be reached by its route', async () => (await throughCaddy('web.example', '/healthz')).body === 'ok\n');
  await soon('a call from one machine to another', async () => (await throughCaddy('relay.example', '/work')).status === 200);
  assert.match((await throughCaddy('relay.example', '/work')).body, /"service":"back"/);
  await relayRunsOnce(alpha, beta, gamma);
});

test('a reinstalled machine joins under its old id, and each instance runs once', async () => {
  await beta.reinstall();
  await revokeLease(cluster, 'liveness/beta');
  const line = await lineOf('--node', 'beta', '--replace');
  runOn(beta, line.replace('photoncloud-agent join', 'photoncloud-ctl node join'));
  await joined(beta);
  await relayRunsOnce(alpha, beta, gamma);
});

test('when a node leaves, its instances move first, other apps run on, and its agent reports the removal', async () => {
  const others = await Promise.all([alpha, beta].map(runningOn));
  const left = await cluster.ctl(['node', 'leave', 'gamma', '--wait=300s']);
  assert.equal(left.code, 0, left.stderr);
  assert.deepEqual(await runningOn(gamma), []);
  await relayRunsOnce(alpha, beta);
  const after = (await Promise.all([alpha, beta].map(runningOn))).flat();
  assert.deepEqual(
    others.flat().filter((one) => !after.includes(one)),
    [],
    'the apps on other machines still run',
  );
  await wasLetGo(gamma);
  await soon('its place to be free', async () => (await readRecord(cluster, 'liveness/gamma')) === undefined);
  // Some machines run their join command at every boot.
  await gamma.reboot();
  const program = runOn(gamma, agents.get(gamma)?.line ?? '');
  await wasLetGo(gamma);
  assert.match(
    program.log(),
    /the controller answered 403: .*\nthis machine could not join again; its agent continues with the existing identity/,
  );
});

test('if a node is deleted while cut off, API, sidecars and store refuse it, and its agent logs how to rejoin', async () => {
  const [instance] = await instances(cluster, 'relay');
  assert.ok(instance?.node_id === 'beta');
  const ask = () => outputOf(beta, `curl -sS -w '%{http_code}' http://127.0.0.1:${instance.port}/work`);
  assert.match(await ask(), /"service":"back".*200$/s);
  const running = await runningOn(beta);
  await beta.net.cut();
  await revokeLease(cluster, 'liveness/beta');
  const gone = await cluster.ctl(['node', 'delete', 'beta', '--force']);
  assert.equal(gone.code, 0, gone.stderr);
  const { writes, stop } = await watchWrites(cluster);
  await beta.net.heal();
  await wasLetGo(beta);
  assert.match(await ask(), /502$/);
  const sidecar = readFileSync(alpha.pathOf(`${dataDir}/processes/mesh-agent.log`), 'utf8');
  assert.match(sidecar, /refused: the certificate \w+ of \S+\/service\/relay is revoked"/);
  const own = '--cacert bundle.pem --cert */cert.pem --key */key.pem';
  const answer = await outputOf(beta, `cd ${dataDir}/identity && curl -sS ${own} ${cluster.controllers[0]?.apiUrl}/v1/cluster`);
  assert.match(answer, /^{"code":"identity_revoked"/);
  assert.deepEqual(await runningOn(beta), running, 'its apps still run');
  stop();
  const byBeta = writes.filter(({ path, value }) => /^(nodes|liveness)\/beta$/.test(path) || value.includes('agent/beta'));
  assert.deepEqual(byBeta, []);

  // The suggested command works: the agent adopts the new identity.
  const again = beta.run(await lineOf('--node', 'beta', '--labels', 'zone=b'));
  assert.equal(await again.exited, 0, again.log());
  await joined(beta);
  await relayRunsOnce(alpha, beta);
});
