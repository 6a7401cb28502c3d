// What a deployment says about labels for Traefik.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents, type MemoryNode } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { deployStack } from './deploy.ts';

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
  const deploy = async (services: string, stack = 'shop'): Promise<string[]> => {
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
    const run = (confirmed: string[]) => collect(deployStack(context, { stack, bundle, confirmed }));
    const { events } = await run([]).catch((error: Error) =>
      error instanceof GrantNeeded ? run(error.requests.map(({ id }) => id)) : Promise.reject(error),
    );
    return events.flatMap((event) =>
      event.type === 'warning' && !event.message.startsWith('could not ask') ? event.message : [],
    );
  };
  const routes = async () =>
    (JSON.parse((await context.store.get(keyOf('demo', 'service', 'shop-web'))).kv?.value ?? '') as Service).routes;
  return { deploy, routes };
}

const web = (labels: readonly string[], keys = ''): string =>
  `web: { image: web, labels: ${JSON.stringify(labels.map((label) => `traefik.${label}`))}, ${keys} }`;
const rule = (text: string, router = 'web'): string => `http.routers.${router}.rule=${text}`;
const host = rule('Host(`shop.example.org`)');
const port = 'http.services.web.loadbalancer.server.port=8080';

const translations: [labels: string[], keys: string, routes: string, ...more: RegExp[]][] = [
  [['enable=true', host, port], '', '{ host: "shop.example.org", port: 8080 }'],
  [[host], 'expose: [9000, 3000],', '{ host: "shop.example.org", port: 3000 }'],
  [
    [
      rule('Host(`a.lan`)'),
      port,
      'http.routers.web.middlewares=tls',
      'http.middlewares.tls.redirectscheme.scheme=https',
    ],
    '',
    '{ host: "a.lan", port: 8080 }',
    /: tls \(redirectscheme\)/,
  ],
  [[host], '', '{ host: "shop.example.org", port: 80 }', /names no port/],
  [
    ['frontend.rule=Host:a.example;PathPrefix:/b', 'port=81', 'frontend.auth.basic=x'],
    '',
    '{ host: "a.example", path: "/b", port: 81 }',
    /: frontend.auth\./,
  ],
  [
    [
      rule('(Host(`A.example`) || Host("b.example")) && PathPrefix(`/api`)'),
      port,
      'http.routers.web.middlewares=s',
      'http.middlewares.s.stripPrefix.prefixes=/api',
    ],
    '',
    '{ host: "a.example", path: "/api", port: 8080, strip_prefix: true }, { host: "b.example", path: "/api", port: 8080, strip_prefix: true }',
  ],
  [
    [
      host,
      port,
      'http.routers.web.middlewares=lan@docker, auth, sso@file',
      rule('Host(`shop.example.org`)', 'plain'),
      'http.routers.plain.middlewares=tls',
      'http.routers.plain.service=noop@internal',
      ...[
        'tls.redirectscheme.scheme=https',
        'lan.ipallowlist.sourcerange=10.0.0.0/8, ::1',
        'auth.basicauth.users=a:b',
      ].map((label) => `http.middlewares.${label}`),
    ],
    '',
    '{ host: "shop.example.org", port: 8080, allow: ["10.0.0.0/8","::1"] }',
    /lack these middlewares: auth \(basicauth\), sso@file\./,
  ],
  [
    [
      host,
      port,
      rule('Host(`shop.example.org`) && !PathPrefix(`/a`)', 'not'),
      rule('Host(``)', 'empty'),
      rule('Host(`a_b`)', 'odd'),
      'tcp.routers.db.rule=HostSNI(`*`)',
    ],
    '',
    '{ host: "shop.example.org", port: 8080 }',
    /equivalent to these routers: db \(tcp\), not, empty, odd$/,
  ],
];

test('labels that nothing reads lead to a route that is accepted, and to the names of all that it lacks', async () => {
  for (const [labels, keys, expected, ...more] of translations) {
    const { deploy, routes } = await cluster();
    const [first = '', line = '', ...rest] = await deploy(web(labels, keys));
    assert.match(first, /^web has labels for Traefik, but no Traefik shares its network, so nothing reads them/);
    assert.deepEqual([line, rest.length], [`  x-photoncloud: { routes: [${expected}] }`, more.length], rest.join('\n'));
    for (const [number, pattern] of more.entries()) assert.match(rest[number] ?? '', pattern);
    assert.equal(await routes(), undefined);
    assert.deepEqual(await deploy(web(labels, keys + line)), []);
    assert.equal((await routes())?.length, expected.split('host:').length - 1);
  }
});

test('a service that has x-photoncloud gets only the field, and one that can have no route gets none', async () => {
  const { deploy } = await cluster();
  assert.match(
    (await deploy(web([host, port], 'x-photoncloud: { restart: 1 }'))).join('\n'),
    /its x-photoncloud:\n {2}routes: \[/,
  );
  const impossible = [
    web([host, port, 'http.services.web.loadbalancer.server.scheme=https']),
    web([host, port], 'network_mode: none'),
    web([host, port], 'ports: [{ target: 8080, app_protocol: https }]'),
  ];
  for (const service of impossible)
    assert.match((await deploy(service)).join('\n'), /or write a route.*\n.*these routers: web$/);
});

test('there is no warning if the labels are off, or if a Traefik may share a network', async () => {
  const shared = web([host], 'networks: [proxy]');
  const warns = async (services: string, nodes?: Record<string, MemoryNode>): Promise<boolean> =>
    (await (await cluster(nodes)).deploy(services)).length > 0;
  assert.equal(await warns(web([host, 'enable=false'])), false);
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
