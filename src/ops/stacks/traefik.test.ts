// When labels for Traefik become routes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { MemoryAgents, type MemoryNode } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { deployBundle, deployStack } from './deploy.ts';
import { setTraefikRoutes } from './redeploy.ts';

const at = '2026-12-01T00:00:00Z';

/** Creates a cluster with the node `a`, which does not respond without an entry in `nodes`. */
async function cluster(nodes: Record<string, MemoryNode> = { a: {} }) {
  const context = { ...opContext(), openAgents: new MemoryAgents(nodes).openAgents, directories: noDirectories };
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'prod', created_at: at });
  await putAs(context, keyOf('demo', 'node', 'a'), {
    node_id: 'a',
    ip: '10.0.0.1',
    state: 'active',
    last_heartbeat: at,
  });
  /** Returns the warnings. `services`: in YAML's flow style. */
  const deploy = async (services: string, stack = 'shop', commit?: string): Promise<string[]> => {
    const text = `services: { ${services} }\nnetworks: { proxy: { external: true } }`;
    const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
    const image_volumes = { web: [] };
    const bundle = {
      names: ['compose.yaml'],
      directory: '/shop',
      env_files: [],
      profiles: [],
      variables: {},
      files,
      image_volumes,
    };
    const run = (confirmed: string[]) =>
      collect(
        commit === undefined
          ? deployStack(context, { stack, bundle, confirmed })
          : deployBundle(context, { stack, bundle, origin: { type: 'commit', commit } }, { type: 'commit' }),
      );
    const { events } = await run([]).catch((error: Error) =>
      error instanceof GrantNeeded ? run(error.requests.map(({ id }) => id)) : Promise.reject(error),
    );
    return events.flatMap((event) =>
      event.type === 'warning' && !event.message.startsWith('could not ask') ? event.message : [],
    );
  };
  const routes = async () =>
    (JSON.parse((await context.store.get(keyOf('demo', 'service', 'shop-web'))).kv?.value ?? '') as Service).routes;
  const confirm = (input = {}) => collect(setTraefikRoutes(context, { stack: 'shop', ...input }));
  const setting = async () => (await readRecord(context, 'stack', ['shop']))?.traefik_routes;
  return { confirm, deploy, routes, setting };
}

const web = (labels: readonly string[], keys = ''): string =>
  `web: { image: web, labels: ${JSON.stringify(['enable=true', ...labels].map((label) => `traefik.${label}`))}, ${keys} }`;
const rule = (text: string, router = 'web'): string => `http.routers.${router}.rule=${text}`;
const host = rule('Host(`shop.example.org`)');
const port = 'http.services.web.loadbalancer.server.port=8080';

test('labels become routes only after a confirmation, which holds for later deployments until it is revoked', async () => {
  const { confirm, deploy, routes, setting } = await cluster();
  assert.match((await deploy(web([host, port]))).join(), /To serve shop.example.org .* domain import-traefik shop$/);
  assert.deepEqual([await routes(), await setting()], [undefined, 'offered']);

  await confirm();
  assert.deepEqual(await routes(), [{ host: 'shop.example.org', port: 8080 }]);
  assert.deepEqual(await deploy(web([rule('Host(`b.example.org`)'), port])), []);
  assert.deepEqual(await routes(), [{ host: 'b.example.org' }]);

  const guarded = web([host, port, 'http.routers.web.middlewares=sso@file']);
  assert.match((await deploy(guarded)).join(), /router web of web becomes no route: .* sso@file/);
  assert.equal(await routes(), undefined);
  await assert.rejects(confirm(), /no label becomes a route/);

  await confirm({ off: true });
  assert.deepEqual(await deploy(web([host, port])), []);
  assert.equal(await routes(), undefined);
});

test('a commit only offers its labels; after the confirmation, it changes their routes and removes a guarded one', async () => {
  const { confirm, deploy, routes, setting } = await cluster();
  const push = (digit: string, labels: string[]) => deploy(web(labels), 'shop', digit.repeat(40));
  await push('1', [host, port]);
  assert.deepEqual([await routes(), await setting()], [undefined, 'offered']);

  await confirm();
  await push('2', [rule('Host(`b.example.org`)'), port]);
  assert.deepEqual(await routes(), [{ host: 'b.example.org' }]);

  await push('3', [rule('Host(`b.example.org`)'), port, 'http.routers.web.middlewares=sso@file']);
  assert.deepEqual([await routes(), await setting()], [undefined, 'on']);
});

test('after the confirmation, a node that does not respond neither removes a route nor adds one', async () => {
  const networks = [{ name: 'proxy', has_ipv6: false, is_internal: false, containers: [] }];
  const nodes: Record<string, MemoryNode> = { a: { networks } };
  const { confirm, deploy, routes } = await cluster(nodes);
  await deploy(web([host, port], 'networks: [proxy]'));
  await confirm();

  delete nodes['a'];
  await deploy(web([host, port], 'networks: [proxy]'));
  assert.equal((await routes())?.length, 1);
  await deploy(web([rule('Host(`b.example.org`)'), port], 'networks: [proxy]'));
  assert.equal(await routes(), undefined);
});

test('routes are not offered if the labels are off, or if a Traefik may share a network', async () => {
  const shared = web([host], 'networks: [proxy]');
  const warns = async (services: string, nodes?: Record<string, MemoryNode>): Promise<boolean> =>
    (await (await cluster(nodes)).deploy(services)).length > 0;
  assert.equal(await warns(web([host]).replace('=true', '=false')), false);
  assert.equal(await warns(`${web([host])}, edge: { image: "traefik:3" }`), false);
  assert.equal(await warns(`${web([host])}, edge: { image: own, command: [--providers.docker] }`), false);
  assert.equal(await warns(`${web([host])}, who: { image: traefik/whoami }`), true);
  assert.equal(await warns(`${web([host])}, edge: { image: traefik, networks: [proxy] }`), true);
  assert.equal(await warns(shared, { a: { traefikNetworks: ['other'] } }), true);
  assert.equal(await warns(shared, { a: { traefikNetworks: ['proxy'] } }), true, 'the service is not attached');
  assert.equal(await warns(shared, { a: { traefikNetworks: ['host'] } }), false);
  const networks = [{ name: 'proxy', has_ipv6: false, is_internal: false, containers: [] }];
  assert.equal(await warns(shared, { a: { traefikNetworks: ['proxy'], networks } }), false);
  const { deploy } = await cluster();
  await deploy('traefik: { image: own, networks: [proxy] }', 'edge');
  assert.deepEqual(await deploy(shared), []);
});

test('a node that does not respond has no Traefik for a service without a network of Docker', async () => {
  assert.notDeepEqual(await (await cluster({})).deploy(web([host])), []);
});

test('a node that does not respond may have a Traefik for a service that is attached to a network of Docker', async () => {
  const nodes: Record<string, MemoryNode> = {
    a: { networks: [{ name: 'proxy', has_ipv6: false, is_internal: false, containers: [] }] },
  };
  const { deploy } = await cluster(nodes);
  const shared = web([host], 'networks: [proxy]');
  assert.notDeepEqual(await deploy(shared), []);
  delete nodes['a'];
  assert.deepEqual(await deploy(shared), []);
});
