// Searches a secured cluster for the values of secrets. The stack shop runs on node-1, and the stack blog on node-2.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { openMemoryFiles } from '#agent/secrets/memory-directory.ts';
import { callApi } from '#api/client.ts';
import { paths } from '#api/protocol.ts';
import { type AgentHandle, type Cluster, logIn, startCluster } from '#testing/cluster.ts';
import { filesBelow } from '#testing/live-files.ts';
import { digestsAt, secretApp } from '#testing/secret-app.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  eventually,
  instances,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
  rollOut,
} from '#e2e/scenarios/support.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { secretsPrefix } from '#model/core/keys.ts';
import { allKinds } from '#ops/store/kinds.ts';
import { secureStore } from '#e2e/scenarios/security/securing.ts';
import { denied, held, rootsOf, storeAs } from '#e2e/scenarios/security/stolen.ts';

const [firstFile, file, variable, other, plain] = Array.from({ length: 5 }, () => randomBytes(24).toString('hex')) as [
  string,
  string,
  string,
  string,
  string,
];
const ofShop = [firstFile, file, variable];

const serviceOf = (stack: string, zone: string, secrets: object[]) => ({
  name: `${stack}-web`,
  stack,
  protocol: 'http',
  ports: { http: 8080 },
  health: probing,
  placement: { constraints: [`zone==${zone}`] },
  run: { ...secretApp, env: { PLAIN: plain }, secrets },
});
const shopAt = (zone: string) =>
  serviceOf('shop', zone, [
    { name: 'token', on_change: 'signal' },
    { name: 'password', env: 'TOKEN' },
  ]);

let cluster: Cluster;
let one: AgentHandle;
let two: AgentHandle;

async function must(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args, input);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Waits until the app of a stack has read a value from its file. */
async function appWith(stack: string, value: string) {
  const instance = first(await readyInstances(cluster, `${stack}-web`, 1));
  return eventually(cluster, 'the app to have the value', async () => {
    const seen = await digestsAt(instance.ip, instance.port);
    return seen.file === sha256Hex(value) ? seen : undefined;
  });
}

before(async () => {
  cluster = await startCluster({ name: 'secrets', environment: 'prod', nodes: 2, firstHost: 246, caddy: false });
  [one, two] = cluster.agents as [AgentHandle, AgentHandle];
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  await secureStore(cluster);
  const fromStdin = ['--from-file', '-'];
  await eventually(cluster, 'a controller', () => must(['secret', 'set', 'shop/token', ...fromStdin], firstFile));
  await must(['secret', 'create', 'blog/token', ...fromStdin], other);
  const password = JSON.parse(
    await must(['secret', 'encrypt', 'shop/password', '-o', 'json', ...fromStdin], variable),
  ) as Record<string, unknown>;
  await rollOut(cluster, password, shopAt('a'), serviceOf('blog', 'b', [{ name: 'token' }]));
  await appWith('shop', firstFile);
  await must(['secret', 'set', 'shop/token', '--wait=300s', ...fromStdin], file);
  assert.equal(await must(['secret', 'show', 'shop/token']), file);
});

after(() => cluster?.stop());

/** Whether the bytes contain one of the values: as it is, in hex, or in base64 at any offset. */
function contains(bytes: Buffer | string, values: readonly string[]): boolean {
  const inBase64 = (value: string): string[] => [0, 1, 2].map((at) => btoa(value.slice(at, at + 45)));
  return values
    .flatMap((value) => [value, Buffer.from(value).toString('hex'), ...inBase64(value)])
    .some((form) => bytes.includes(form));
}

function filesWith(files: readonly string[], values: readonly string[]): string[] {
  return files.filter((path) => {
    try {
      return contains(readFileSync(path), values);
    } catch {
      // It is gone, or belongs to another user's process.
      return false;
    }
  });
}

const memoryOf = ({ dataDir }: AgentHandle): string[] => filesBelow(openMemoryFiles(dataDir).root);

function askFor(agent: AgentHandle, instance: { service: string; instance_id: string }, service?: string) {
  const { cert: certPem, key: keyPem } = held(agent, service);
  const body = { service: instance.service, instance_id: instance.instance_id };
  const request = {
    method: 'POST',
    path: paths.instanceSecrets,
    roots: rootsOf(agent),
    own: { certPem, keyPem },
    body,
  } as const;
  return callApi(first(cluster.controllers).apiUrl, request);
}

test('a value is in its instance, and in no store, export, log, process list or other node', async () => {
  const app = await appWith('shop', file);
  assert.equal(app.variable, sha256Hex(variable));
  const admin = join(cluster.dir, 'admin');
  await must([
    'cluster',
    'store',
    'credentials',
    '--name',
    'admin',
    '--role',
    'admin',
    '--out',
    admin,
    '--ca-dir',
    join(cluster.dir, 'ca'),
  ]);
  await must(['cluster', 'store', 'export', join(cluster.dir, 'export'), '--config', join(admin, 'config.toml')]);
  const stored = filesBelow(cluster.etcd.dataDir);
  const searched = [...stored, ...filesBelow(cluster.dir), ...globSync('/proc/*/cmdline'), ...memoryOf(two)];
  assert.deepEqual(filesWith(searched, ofShop), []);
  // The same search finds what is not protected.
  for (const files of [stored, [join(cluster.dir, 'export')]]) assert.notDeepEqual(filesWith(files, [plain]), []);
  assert.notDeepEqual(filesWith(memoryOf(one), [file]), []);
  assert.deepEqual(filesWith(memoryOf(one), [firstFile, other]), []);
  const environments = filesWith(globSync('/proc/*/environ'), ofShop);
  assert.ok(environments.includes(`/proc/${app.pid}/environ`));
  for (const path of environments) assert.match(readFileSync(path, 'latin1'), /PHOTONCLOUD_SERVICE=shop-web/);
});

test('a viewer gets no value from any record, event, log or audit record, and no ciphertext', async () => {
  const viewer = await logIn(cluster, 'viewer');
  const asViewer = (...args: string[]) => cluster.ctl([...args, ...viewer]);
  const reads = [
    ['user', 'audit', 'list'],
    ['events'],
    ['secret', 'list'],
    ['describe', 'service', 'shop-web'],
    ['why', 'shop-web'],
    ['logs', 'shop-web'],
  ];
  let seen = '';
  for (const args of [...reads, ...allKinds.map((kind) => ['get', kind])])
    seen += (await asViewer(...args, '-o', 'json')).stdout;
  const audit = await must(['user', 'audit', 'list', '-o', 'json']);
  assert.deepEqual(
    [contains(seen, [plain]), contains(seen + audit, ofShop), seen.includes('ciphertext')],
    [true, false, false],
  );
  for (const action of ['secret_created', 'secret_updated', 'secret_read']) assert.ok(audit.includes(action), action);
  assert.match((await asViewer('secret', 'show', 'shop/token')).stderr, /needs the role deployer/);
  assert.match((await asViewer('secret', 'public-key')).stdout, /^age1/);
});

test('another node and the service of another stack get no value, whatever they ask for', async (t) => {
  await appWith('blog', other);
  const shop = first(await instances(cluster, 'shop-web'));
  for (const service of [undefined, 'blog-web']) {
    assert.notEqual((await askFor(two, shop, service)).status, 200);
    const store = storeAs(cluster, two, service);
    t.after(() => store.close());
    await denied(store.list(secretsPrefix(cluster.clusterId)));
  }
  const { version } = first(await cluster.ctlJson<{ version: string }[]>(['secret', 'history', 'shop/token']));
  await must(
    ['put', 'service', '--force', '--allow-host-access'],
    JSON.stringify({ ...serviceOf('blog', 'b', [{ name: 'token', version }]), name: 'blog-thief' }),
  );
  await eventually(cluster, 'the reason', async () =>
    (await cluster.ctl(['why', 'blog-thief'])).stdout.includes('secret_missing'),
  );
  assert.deepEqual(await instances(cluster, 'blog-thief'), []);
});

test('a node loses the values of a service that has left it', async () => {
  const previous = first(await instances(cluster, 'shop-web'));
  assert.equal((await askFor(one, previous)).status, 200);
  await rollOut(cluster, shopAt('b'));
  await eventually(cluster, 'the instance to leave', async () =>
    (await instances(cluster, 'shop-web')).every(({ node_id: id }) => id === two.nodeId),
  );
  await appWith('shop', file);
  assert.equal((await askFor(one, previous)).status, 403);
  await eventually(cluster, 'the agent to remove its files', () => filesWith(memoryOf(one), ofShop).length === 0);
});
