// Machines join with nothing but the printed command. Later one is reinstalled, one leaves, and one is deleted while it
// is cut off.
// A removed machine must be refused everywhere, and must show what to do. An impostor of the API must not learn any
// secret.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { createServer } from 'node:tls';
import { createAuthorities } from '#pki/ca/authority.ts';
import { findRoot } from '#api/find-root.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import {
  call,
  instances,
  type Manifest,
  readRecord,
  readyInstances,
  serviceOf,
  watchWrites,
} from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import type { Running } from '#e2e/machines/shell.ts';
import { installPrograms } from '#e2e/machines/packages.ts';

const dataDir = '/var/lib/photoncloud';
const appFile = '/opt/app.mjs';

let cluster: InstalledCluster;
/** Has the store, the controller and the ingress. */
let alpha: Machine;
let beta: Machine;
let gamma: Machine;

const installApp = (machine: Machine): Promise<void> =>
  machine.write(appFile, readFileSync(join(import.meta.dirname, '../../load/app.mjs')));

before(async () => {
  const setupOf = (name: string) => ({ name, joins: false });
  cluster = await installCluster({
    name: 'joining',
    machines: [{ name: 'alpha', roles: 'ingress', labels: 'zone=a' }, setupOf('beta'), setupOf('gamma')],
  });
  alpha = cluster.machine(1);
  beta = cluster.machine(2);
  gamma = cluster.machine(3);
  for (const machine of cluster.machines) await installApp(machine);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

// ---------------------------------------------------------------- the operator's commands

/** The printed join command for a machine. */
const lineOf = (...flags: string[]): Promise<string> => joinCommand(cluster.admin, ...flags);

/** The last join command of each machine, and its program. */
const agents = new Map<Machine, { line: string; program: Running }>();

function runOn(machine: Machine, line: string): Running {
  const program = machine.start(line);
  agents.set(machine, { line, program });
  return program;
}

const isActive = async ({ name }: Machine): Promise<boolean> =>
  (await readRecord(cluster, `nodes/${name}`))?.['state'] === 'active';

/** Waits for a condition; a timeout error includes the output of the join commands. */
async function soon<T>(what: string, look: () => Promise<T> | T): Promise<NonNullable<T>> {
  return waitFor(what, look).catch((error: Error) => {
    const words = [...agents].map(([{ name }, { program }]) => `--- ${name}\n${program.output().slice(-3000)}`);
    throw new Error([error.message, ...words].join('\n'), { cause: error });
  });
}

const joined = (...machines: Machine[]): Promise<boolean> =>
  soon(`${machines.map(({ name }) => name).join()} to be active`, async () =>
    (await Promise.all(machines.map(isActive))).every(Boolean),
  );

/** Processes of instances on a machine: `PID INSTANCE`. */
async function runningOn(machine: Machine): Promise<string[]> {
  const variable = 'PHOTONCLOUD_INSTANCE';
  const { stdout: found } = await machine.run(
    `cd /proc; for p in [0-9]*; do tr '\\0' '\\n' < $p/environ | sed -n "s/^${variable}=/$p /p"; done 2>&1`,
  );
  return found.split('\n').filter((line) => /^\d+ \S+$/.test(line));
}

/** Checks that each instance of relay runs in exactly one process, and that no other process of relay runs. */
async function relayRunsOnce(...machines: Machine[]): Promise<void> {
  const ready = (await readyInstances(cluster, 'relay', 2)).map(({ instance_id }) => instance_id).sort();
  await soon('one process for each instance of relay', async () => {
    const all = (await Promise.all(machines.map(runningOn))).flat().map((line) => line.split(' ')[1] ?? '');
    assert.deepEqual(all.filter((id) => id.startsWith('relay-')).sort(), ready);
    return true;
  });
}

/** Waits until the machine's agent reports that an operator has removed the node, and how to join again. */
const wasLetGo = (machine: Machine): Promise<boolean> =>
  soon(`the word of ${machine.name}`, async () => {
    const words = new RegExp(
      `an operator deleted this node.*photoncloud-ctl node token create --node ${machine.name} `,
    );
    return words.test(await machine.must('journalctl --output=cat --unit=photoncloud-agent'));
  });

const throughCaddy = (host: string, path: string) => call({ host: alpha.ip, port: 80 }, host, path);

// ---------------------------------------------------------------- joining

/**
 * Starts an impostor of the API with a certificate of another CA, and returns the data that it receives over TLS.
 * `more`: certificates to append to its chain.
 */
async function standBetween(machine: Machine, api: URL, more = ''): Promise<Buffer[]> {
  const { issuing, root } = createAuthorities({ clusterId: cluster.clusterId, now: Date.now() });
  const { privateKey, privateKeyPem } = generateKey();
  const { certPem } = issueServerCertificate(issuing, {
    dns: [],
    ips: [api.hostname],
    publicKey: privateKey,
    now: Date.now(),
  });
  const got: Buffer[] = [];
  const server = createServer(
    { key: privateKeyPem, cert: certPem + issuing.certPem + root.certPem + more },
    (socket) => {
      socket.on('data', (data: Buffer) => got.push(data)).on('error', () => undefined);
    },
  );
  await new Promise<void>((resolve) => server.unref().listen(0, cluster.net.gateway, resolve));
  const { port } = server.address() as { port: number };
  const rule = `ip daddr ${api.hostname} tcp dport ${api.port} dnat to ${cluster.net.gateway}:${port}`;
  await machine.must(`nft 'add table ip impostor; flush table ip impostor
    add chain ip impostor output { type nat hook output priority -100; }; add rule ip impostor output ${rule}'`);
  return got;
}

test('an impostor of the API receives no data from a joining machine; without it the same command works', async () => {
  const line = await lineOf('--labels', 'zone=c');
  const api = new URL(/https:\S+/.exec(line)?.[0] ?? '');
  const stranger = await standBetween(gamma, api);
  const refused = runOn(gamma, line);
  assert.equal((await refused.ended).code, 1);
  assert.match(
    refused.output(),
    /the server presented the root CA sha256:\w{64}, so nothing was sent; expected sha256:/,
  );
  // The cluster's root certificate is public, so an impostor can send it too.
  const { rootPem } = await findRoot(api.href, [/sha256:(\w{64})/.exec(line)?.[1] ?? '']);
  const impostor = await standBetween(gamma, api, rootPem);
  const program = runOn(gamma, line);
  await soon('the log to name the impostor', () =>
    /The server at this address has no certificate of this cluster/.test(program.output()),
  );
  assert.deepEqual([stranger, impostor], [[], []]);
  await gamma.must('nft delete table ip impostor');
  await joined(gamma);
});

/** The app of the load tests: it answers requests, or forwards them through the mesh. */
function appOf(name: string, env: Record<string, string>, fields: Manifest): Manifest {
  const command = ['/usr/local/bin/node', appFile];
  return serviceOf(name, fields, { driver: 'process', image: undefined, command, env });
}

test('machines join with only the printed command, and run containers, processes and routes', async () => {
  runOn(beta, await lineOf('--labels', 'zone=b'));
  await joined(beta);
  await beta.must('systemctl is-enabled photoncloud-agent');
  await cluster.admin.apply([
    {
      kind: 'MTLSPolicy',
      policy_id: 'relay-to-back',
      environment: 'prod',
      source_service: 'relay',
      target_service: 'back',
      access: 'allow',
    },
    serviceOf('web', { routes: [{ host: 'web.example' }] }, { image: busyboxImage }),
    appOf('back', {}, { mtls_required: true, placement: { constraints: ['zone==a'] } }),
    appOf(
      'relay',
      { UPSTREAM: 'back' },
      {
        replicas: 2,
        placement: { constraints: ['zone in (b,c)'], max_per_node: 2 },
        routes: [{ host: 'relay.example' }],
      },
    ),
  ]);
  await soon(
    'a container to be reached by its route',
    async () => (await throughCaddy('web.example', '/healthz')).body === 'ok\n',
  );
  await soon(
    'a call from one machine to another',
    async () => (await throughCaddy('relay.example', '/work')).status === 200,
  );
  assert.match((await throughCaddy('relay.example', '/work')).body, /"service":"back"/);
  await relayRunsOnce(alpha, beta, gamma);
});

test('a reinstalled machine joins under its old id, and each instance runs once', async () => {
  await beta.reinstall();
  await installPrograms(beta);
  await installApp(beta);
  await revokeLease(cluster, 'liveness/beta');
  const line = await lineOf('--node', 'beta', '--replace');
  runOn(beta, line.replace('photoncloud-agent join', 'photoncloud-ctl node join'));
  await joined(beta);
  await relayRunsOnce(alpha, beta, gamma);
});

test('when a node leaves, its instances move first, other apps run on, and its agent reports the removal', async () => {
  const others = await Promise.all([alpha, beta].map(runningOn));
  const left = await cluster.admin.ctl(['node', 'leave', 'gamma', '--wait=300s']);
  assert.equal(left.code, 0, left.stderr);
  assert.deepEqual(await runningOn(gamma), []);
  await relayRunsOnce(alpha, beta);
  const after = (await Promise.all([alpha, beta].map(runningOn))).flat();
  assert.deepEqual(
    others.flat().filter((line) => !after.includes(line)),
    [],
    'the apps on other machines still run',
  );
  await wasLetGo(gamma);
  await soon('its place to be free', async () => (await readRecord(cluster, 'liveness/gamma')) === undefined);
  // Some machines run their join command at every boot.
  await gamma.must('systemctl disable photoncloud-agent');
  await gamma.reboot();
  assert.match(
    await gamma.must(`${agents.get(gamma)?.line}; systemctl is-active photoncloud-agent`),
    /the controller answered 403: .*\nthis machine could not join again; its agent continues with the existing identity/,
  );
});

test('if a node is deleted while cut off, API, sidecars and store refuse it, and its agent logs how to rejoin', async () => {
  const [instance] = await instances(cluster, 'relay');
  assert.ok(instance?.node_id === 'beta');
  const ask = () => beta.must(`curl -sS -w '%{http_code}' http://127.0.0.1:${instance.port}/work`);
  assert.match(await ask(), /"service":"back".*200$/s);
  const running = await runningOn(beta);
  await beta.disconnect();
  await revokeLease(cluster, 'liveness/beta');
  const gone = await cluster.admin.ctl(['node', 'delete', 'beta', '--force']);
  assert.equal(gone.code, 0, gone.stderr);
  const { writes, stop } = await watchWrites({ ...cluster, dir: alpha.dir });
  await beta.reconnect();
  await wasLetGo(beta);
  assert.match(await ask(), /502$/);
  const sidecar = await alpha.read(`${dataDir}/processes/mesh-agent.log`);
  assert.match(sidecar, /refused: the certificate \w+ of \S+\/service\/relay is revoked"/);
  const own = '--cacert bundle.pem --cert */cert.pem --key */key.pem';
  const answer = await beta.must(`cd ${dataDir}/identity && curl -sS ${own} https://${alpha.ip}:8443/v1/cluster`);
  assert.match(answer, /^{"code":"identity_revoked"/);
  assert.deepEqual(await runningOn(beta), running, 'its apps still run');
  const byBeta = writes.filter(
    ({ path, value }) => /^(nodes|liveness)\/beta$/.test(path) || value.includes('agent/beta'),
  );
  assert.deepEqual(byBeta, []);

  // The suggested command works: the agent adopts the new identity.
  await beta.must(await lineOf('--node', 'beta', '--labels', 'zone=b'));
  await joined(beta);
  await soon('the watch to show that the node writes again', () => writes.some(({ path }) => path === 'liveness/beta'));
  stop();
  await relayRunsOnce(alpha, beta);
});
