import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AddedRoute, parseHostFlag, withRoutes } from './added-routes.ts';
import { convertPacked } from './bundle.ts';
import { describeFinding } from './file/findings.ts';

function convert(services: string, ...routes: AddedRoute[]) {
  const files = { '/app/compose.yaml': { kind: 'file' as const, text: `services: { ${services} }` } };
  const bundle = { names: ['compose.yaml'], directory: '/app', env_files: [], profiles: [], variables: {}, files };
  const result = convertPacked(withRoutes(bundle, routes), { stack: 'shop' });
  const refused = result.findings.filter(({ effect }) => effect === 'refused').map(describeFinding);
  return {
    ...result,
    refused,
    routes: Object.fromEntries(
      result.services.flatMap((service) => (service.routes ? [[service.name, service.routes]] : [])),
    ),
  };
}

const host = 'shop.example.org';

test('an added route without a service goes to the only one that comes into question', () => {
  for (const services of [
    'web: { image: web, expose: [80] }, db: { image: db }',
    'web: { image: web, ports: [80] }, db: { image: db, expose: [5432] }',
    'web: { build: ., expose: [80] }, db: { image: db, expose: [5432] }',
    'web: { build: ., ports: [80] }, db: { image: db, ports: [5432] }',
  ])
    assert.deepEqual(convert(services, { host }).routes, { 'shop-web': [{ host }] }, services);
});

test('an added route is refused instead of a guess, and for an unknown service', () => {
  for (const services of [
    'web: { image: web, ports: [80] }, db: { image: db, ports: [5432] }',
    'web: { build: . }, db: { image: db, ports: [5432] }',
  ])
    assert.match(
      convert(services, { host }).refused.join(),
      /names no service; choose one of web, db, as in --host shop.example.org=SERVICE/,
    );
  assert.match(convert('web: { image: web }', { host, service: 'app' }).refused.join(), /there is no service app/);
});

test('added routes reach several ports, and keep the fields and routes of the file', () => {
  const web = `web: { image: web, expose: [80], x-photoncloud: { replicas: 2, routes: [{ host: ${host}, port: 80, sticky: true }] } }`;
  const { routes, services } = convert(web, { host }, { host: 'api.example.org', service: 'web', port: 81 });
  assert.deepEqual(routes, {
    'shop-web': [
      { host, sticky: true },
      { host: 'api.example.org', port: 81 },
    ],
  });
  assert.equal(services[0]?.replicas, 2);
});

test('--host takes a host name, a service and a port', () => {
  assert.deepEqual(parseHostFlag('Shop.example.org'), { host });
  assert.deepEqual(parseHostFlag(`${host}=web:8080`), { host, service: 'web', port: 8080 });
  for (const text of ['', `https://${host}`, `${host}:80`, `${host}=web:70000`, `${host}=`, '${X}'])
    assert.throws(() => parseHostFlag(text), { code: 'invalid_argument' }, text);
});

test('a finding names no file that the cluster has added, and no line of a template as that of the user', () => {
  assert.match(convert('web: { image: web }', { host, service: 'app' }).refused.join(), /^the route of shop/);
  assert.match(convert('web: { image: web }', { host }).refused.join(), /^compose.yaml:1: web: its domain is refused/);
  assert.match(convert('', { host }).refused.join(), /^compose.yaml:1: services is refused/);

  const original =
    'services:\n  web:\n    image: web\n    runtime: a\n    secrets: [key]\nsecrets: { key: { file: ./key } }';
  const text = original.replace('runtime: a', 'runtime: b');
  const path = '/template/code/docker-compose.yml';
  const bundle = {
    names: ['docker-compose.yml'],
    directory: '/template/code',
    env_files: [],
    profiles: [],
    variables: {},
  };
  const edited = {
    ...bundle,
    files: { [path]: { kind: 'file' as const, text } },
    template_files: { [path]: original },
  };
  const [own = '', ofTemplate = ''] = convertPacked(edited, { stack: 'shop' }).findings.map(describeFinding);
  assert.match(own, /^docker-compose.yml:4: web: runtime/);
  assert.match(ofTemplate, /^line \d of the template: .*: \.\/key does not exist$/);
});

test('a route without a port follows another route if the only declared port has a TCP route', () => {
  const routes = '[{ protocol: tcp, listen: 2222, port: 22 }, { host: a.example, port: 3000 }, { host: b.example }]';
  const converted = convert(`git: { image: git, expose: [22], x-photoncloud: { routes: ${routes} } }`);
  assert.deepEqual(converted.refused, []);
  assert.deepEqual(converted.routes['shop-git']?.at(-1), { host: 'b.example', port: 3000 });
});
