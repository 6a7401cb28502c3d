// The variables and secrets of stacks, with a real vault in a simulated store.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { secretNames } from '#ops/stacks/secrets.ts';
import { putAs } from '#ops/testing/context.ts';
import { vaultOf } from '#ops/testing/secrets.ts';
import { ctl, ctlWith, type TestContext, testContext } from '#cli/testing/context.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-stack-secrets-'));
const docker = createServer((_, response) => response.end('{"Config":{}}'));
before(() => void docker.listen(join(directory, 'docker.sock')));
after(() => {
  docker.close();
  rmSync(directory, { recursive: true });
});

const web = (keys: string, rest = ''): string => `services: { web: { image: web, ${keys} } }\n${rest}`;
const withToken = (keys: string): string => web(`${keys}, secrets: [token]`, 'secrets: { token: { file: token } }');
/** Valid UTF-8 with a byte order mark. */
const token = Buffer.from('\uFEFFsesame');
writeFileSync(join(directory, 'token'), token);

async function cluster(): Promise<TestContext> {
  const context = testContext();
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z', uid: 'uid00000' };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  return context;
}

function deploy(context: TestContext, yaml: string, ...flags: string[]): Promise<number> {
  writeFileSync(join(directory, 'compose.yaml'), yaml);
  const env = { DOCKER_HOST: `unix://${directory}/docker.sock` };
  return ctlWith(context, { env }, 'stack', 'deploy', 'shop', '-f', join(directory, 'compose.yaml'), ...flags);
}

const serviceKey = keyOf('demo', 'service', 'shop-web');
const stored = async ({ store }: TestContext): Promise<Service> =>
  JSON.parse((await store.get(serviceKey)).kv?.value ?? '') as Service;
const storeRevision = async ({ store }: TestContext): Promise<number> => (await store.list('')).revision;

/** Records the service's revision as a controller does, and returns its key. */
async function record(context: TestContext, number: number): Promise<string> {
  const service = await stored(context);
  const { ports, protocol, run } = service;
  const revision = revisionOf(service) ?? '';
  const key = keyOf('demo', 'revision', 'shop-web', revision);
  await putAs(context, key, {
    service: 'shop-web',
    revision,
    number,
    created_at: '2026-12-01T00:00:00Z',
    spec: { run, ports, protocol },
  });
  return key;
}

async function printedBy(context: TestContext, command: () => Promise<number>): Promise<string> {
  context.printed.out = '';
  assert.equal(await command(), 0);
  return context.printed.out;
}

const variables = (context: TestContext): Promise<string> =>
  printedBy(context, () => ctl(context, 'env', 'list', 'stack/shop'));

test('the store has no value, a deployer reads them, and the same variables in another order change no service', async () => {
  const context = await cluster();
  assert.equal(await deploy(context, withToken('environment: { PLAIN: swordfish, EMPTY: "" }')), 0);
  assert.doesNotMatch(JSON.stringify([await context.store.list(''), context.printed]), /swordfish|sesame/);
  const { kv } = await context.store.get(serviceKey);
  assert.equal(await deploy(context, withToken('environment: [EMPTY=, PLAIN=swordfish]')), 0);
  assert.deepEqual((await context.store.get(serviceKey)).kv, kv);
  assert.equal(await variables(context), '# shop-web\nEMPTY=\nPLAIN=swordfish\n');
  assert.deepEqual(
    (await vaultOf(context).read({ scope: 'shop', name: 'compose.secret.token' }, undefined, 'anna')).value,
    token,
  );
});

test('a dry run and the audit log name each changed variable, and a rollback returns to the previous values', async () => {
  const context = await cluster();
  await deploy(context, web('environment: { SAME: a, OTHER: first, GONE: a }'));
  await record(context, 1);
  const revision = await storeRevision(context);
  const next = withToken('environment: { SAME: a, OTHER: second, new.one: a }');
  const preview = await printedBy(context, () => deploy(context, next, '--dry-run'));
  assert.deepEqual(preview.match(/environment.*/g), [
    'environment.OTHER: changed',
    'environment.new.one: added',
    'environment.GONE: removed',
  ]);
  assert.doesNotMatch(preview, /first|second|secret_missing/);
  assert.equal(await storeRevision(context), revision);
  await deploy(context, next);
  await record(context, 2);
  assert.match(JSON.stringify(await context.store.list('deployer/')), /secrets\[0\]\.variables\.OTHER/);
  assert.equal(await ctl(context, 'rollout', 'undo', 'stack/shop'), 0);
  assert.equal(await variables(context), '# shop-web\nGONE=a\nOTHER=first\nSAME=a\n');
  assert.match(
    await printedBy(context, () => deploy(context, web('init: true'))),
    /environment\.GONE: removed\n.*OTHER: removed\n.*SAME: removed\n/,
  );
});

test('a refused key, a missing external secret or a missing grant writes no secret', async () => {
  const context = await cluster();
  assert.equal(await deploy(context, withToken('environment: { PHOTONCLOUD_NODE: a }')), 2);
  await assert.rejects(deploy(context, withToken('environment: { A: b }, privileged: true')), /is not granted/);
  const external = web(
    'environment: { A: b }, secrets: [db]',
    'secrets: { db: { external: true, name: db-password } }',
  );
  await assert.rejects(deploy(context, external), (error: PhotonError) => {
    assert.match(error.explain(), /photoncloud-ctl secret create db-password --stack shop/);
    return error.exitCode === 2;
  });
  assert.deepEqual(await secretNames(context, 'shop'), []);
});

test('only a file with variables or secrets needs a controller', async () => {
  const noController = (): Promise<never> =>
    Promise.reject(new PhotonError('api_unreachable', 'no controller with an API runs'));
  const online = await cluster();
  const context = { ...online, openSecrets: noController };
  assert.equal(await deploy(context, web('environment: {}')), 0);
  await assert.rejects(
    deploy(context, web('environment: { A: b }')),
    /variables and secrets .*: no controller with an API runs/,
  );
  await deploy(online, web('environment: { A: b }'));
  assert.equal(await ctl(context, 'stack', 'delete', 'shop', '--yes'), 0);
  assert.match(context.printed.err, /photoncloud-ctl secret delete compose.env.shop-web --stack shop/);
});

test("a deployment's secret stays while a rollback needs it, and a user's secret also outlives the stack", async () => {
  const context = await cluster();
  await ctlWith(context, { input: 'mine' }, 'secret', 'create', 'token', '--stack', 'shop', '--from-file', '-');
  await assert.rejects(ctl(context, 'secret', 'create', 'compose.a', '--stack', 'shop', '--generate'), /stack deploy/);
  await deploy(context, withToken('environment: { A: b }'));
  const key = await record(context, 1);
  await deploy(context, web('environment: { A: b }'));
  assert.deepEqual(await secretNames(context, 'shop'), [
    'compose.env.shop-web',
    'compose.secret.token',
    'stack:deployments',
    'token',
  ]);
  await context.store.transact([], [{ type: 'delete', key }]);
  await deploy(context, web('environment: { A: c }'));
  assert.deepEqual(await secretNames(context, 'shop'), ['compose.env.shop-web', 'stack:deployments', 'token']);
  await record(context, 2);
  await ctl(context, 'stack', 'delete', 'shop', '--yes');
  assert.deepEqual(await secretNames(context, 'shop'), ['token']);
  assert.equal(
    String((await vaultOf(context).read({ scope: 'shop', name: 'token' }, undefined, 'anna')).value),
    'mine',
  );
});

test('the passwords of deleted services stay as long as their data, and a note says how to delete them', async () => {
  const context = await cluster();
  const db = 'db: { image: db, environment: { PASSWORD: a } }';
  const names = () => secretNames(context, 'shop');
  const volumeKey = keyOf('demo', 'volume', 'shop-db', '0');
  await deploy(context, `services: { web: { image: web }, ${db} }`);
  await putAs(context, volumeKey, {
    service: 'shop-db',
    slot: '0',
    node_id: 'a',
    sources: ['data'],
    created_at: '2026-12-01T00:00:00Z',
  });
  assert.equal(await deploy(context, web('init: true'), '--prune'), 0);
  assert.deepEqual(await names(), ['compose.env.shop-db', 'stack:deployments']);
  const printed = await printedBy(context, () => ctl(context, 'stack', 'delete', 'shop', '--yes'));
  assert.match(printed, /passwords .* stay .*\n +photoncloud-ctl secret delete compose.env.shop-db --stack shop\n/);
  assert.equal(await ctl(context, 'secret', 'delete', 'compose.env.shop-db', '--stack', 'shop'), 0);
  await context.store.transact([], [{ type: 'delete', key: volumeKey }]);
  await deploy(context, web('environment: { A: b }, volumes: ["data:/data"]', 'volumes: { data: {} }'));
  await ctl(context, 'stack', 'delete', 'shop', '--yes');
  assert.deepEqual(await names(), ['compose.env.shop-web', 'stack:deployments']);
});

test('an operator who is asked to grant a stored service sees the values of its variables, and a pipeline does not', async () => {
  const context = await cluster();
  await deploy(context, web('environment: { LD_PRELOAD: /evil.so }'));
  const service = await stored(context);
  await putAs(context, serviceKey, { ...service, run: { ...service.run, privileged: true } });
  await assert.rejects(ctl(context, 'cluster', 'grant', 'add', 'shop-web'), /is not granted/);
  assert.match(context.printed.err, /LD_PRELOAD: "\/evil.so"/);
  context.printed.err = '';
  assert.equal(await ctl(context, 'cluster', 'grant', 'add', 'shop-web', '--allow-host-access'), 0);
  assert.match(context.printed.err, /LD_PRELOAD: "[0-9a-f]{16}"/);
});
