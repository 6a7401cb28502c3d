import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, Stack } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { confineClone, renamedSettings } from './clones.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { withoutClones } from '#plan/explain/problems/alerts.ts';
import { chooseLogin } from '#plan/secrets/registry-logins.ts';

const staging: Stack = { stack: 'staging', clone: { of: 'shop' } };

function web(more: Partial<Service> = {}, run: Service['run'] = {}): Service {
  const ids = { name: 'staging-web', stack: 'staging' };
  return { ...ids, protocol: 'http', ports: { http: 80 }, ...more, run: { image: 'web', ...run } };
}

function confine(service: Service, record = staging, baseDomain: string | null = 'apps.example.org') {
  const confined = confineClone(record, [service], {
    baseDomain: baseDomain ?? undefined,
    ownServers: ['staging-own'],
  });
  const [result = assert.fail()] = confined.services;
  if (confined.refusals.length === 0) assert.ok(validateRecord('service', result, { unknownFields: 'refuse' }).ok);
  return { ...confined, result };
}

test("a service that names the original's volumes, networks and ports gets its own, or none", () => {
  const hostile = web(
    {
      networks: ['shop_default', 'staging_back'],
      fixed_addresses: { shop_default: '172.20.0.5' },
      after: ['shop-db'],
      update: { follow: { schedule: '@daily' } },
      recover: { max_age_s: 300 },
    },
    {
      volumes: [{ source: 'shop_data', target: '/data' }],
      image_volumes: 'shop_web',
      publish: [{ port: 80, host_port: 8080 }],
      container_name: 'shop',
      labels: { 'traefik.http.routers.shop.rule': 'Host(`shop.example.org`)' },
    },
  );
  const expected = web(
    {
      networks: ['staging_of_shop_default', 'staging_back'],
      fixed_addresses: { staging_of_shop_default: '172.20.0.5' },
      after: [],
      update: {},
    },
    {
      volumes: [{ source: 'staging_of_shop_data', target: '/data' }],
      image_volumes: 'staging_of_shop_web',
      isolated: true,
      internal: true,
    },
  );
  assert.deepEqual(confine(hostile).result, expected);
});

test('a clone that may reach the internet stays isolated from other stacks', () => {
  const { run } = confine(web(), { ...staging, clone: { of: 'shop', allows_internet: true } }).result;
  assert.deepEqual(run, { image: 'web', isolated: true });
});

test('a cron job is paused', () => {
  const job = web({ kind: 'job', protocol: 'tcp', ports: {}, schedule: { cron: '@daily' } });
  assert.deepEqual(confine(job).result.schedule, { cron: '@daily', paused: true });
});

test('what reaches the machine or shared storage is refused by name', () => {
  const volumes = [
    { source: '/srv/shop', target: '/a', read_only: true },
    { source: 'shop_data', target: '/b', external: true },
    { source: 'staging_nfs', target: '/c', local: false },
    { source: '/etc/localtime', target: '/etc/localtime', read_only: true },
  ];
  const run = { volumes, network: 'host', join: { service: 'staging-eu-db', pid: true } } as const;
  assert.deepEqual(confine(web({ upstreams: [{ service: 'shop-db' }] }, run)).refusals, [
    'staging-web has the external or network volume shop_data',
    'staging-web has the external or network volume staging_nfs',
    'staging-web needs the host access network',
    'staging-web needs the host access read:/srv/shop',
    'staging-web joins staging-eu-db',
    'staging-web has upstreams, which are ports of its machine',
  ]);
});

const login = { basic_auth: 'clone-login', request_headers: { Authorization: '' } };

test('each route gets a host name of the clone and its login; redirects and TCP routes are dropped', () => {
  const routes: Service['routes'] = [
    { host: 'api.shop.example.org', basic_auth: 'known', forward_auth: { service: 'sso', path: '/' } },
    { host: 'shop.example.org', tls: 'secret', tls_secret: 'key' },
    { host: 'shop.example.org', path: '/admin' },
    { host: 'www.shop.example.org', redirect: { to: 'https://shop.example.org' } },
    { listen: 2222 },
  ];
  assert.deepEqual(confine(web({ routes })).result.routes, [
    { host: 'staging-api.apps.example.org', ...login },
    { host: 'staging.apps.example.org', ...login },
    { host: 'staging.apps.example.org', path: '/admin', ...login },
  ]);
});

test("the app does not get the clone's login, but the headers that its route sets", () => {
  const routes = [
    { host: 'shop.example.org', request_headers: { 'X-Mode': 'demo' } },
    { host: 'api.example.org', request_headers: { authorization: 'Bearer own' } },
  ];
  assert.deepEqual(
    confine(web({ routes })).result.routes?.map((route) => route.request_headers),
    [{ 'X-Mode': 'demo', Authorization: '' }, { authorization: 'Bearer own' }],
  );
});

test("without a base domain, the host names are beside the original's, and never one of them", () => {
  const hosts = ['example.org', 'shop.example.org', 'staging-shop.example.org', '*.example.org', 'shop.local'];
  const { routes } = confine(web({ routes: hosts.map((host) => ({ host })) }), staging, null).result;
  assert.deepEqual(
    routes?.map(({ host }) => host),
    [
      'staging.example.org',
      'staging-shop-3.example.org',
      'staging-staging-shop.example.org',
      'staging-any.example.org',
      'staging-shop.local',
    ],
  );
});

test('a domain that a user has added to the clone stays, and one that it has from the original does not', () => {
  const routes = [{ host: 'shop.example.org' }, { host: 'try.example.org' }];
  const clone = { of: 'shop', replaced_hosts: ['shop.example.org'] };
  const { result } = confine(web({ routes }), { ...staging, clone, overrides: { 'staging-web': { routes } } });
  assert.deepEqual(result.routes, [
    { host: 'staging.apps.example.org', ...login },
    { host: 'try.example.org', ...login },
  ]);
});

test('each database is on a server of the clone', () => {
  const databases = ['main', 'shop-cache', 'staging-own'].map((server, index) => ({ server, env: `URL${index}` }));
  const { result, servers } = confine(web({ databases }));
  assert.deepEqual(
    result.databases?.map(({ server }) => server),
    ['staging-main', 'staging-cache', 'staging-own'],
  );
  assert.deepEqual(Object.fromEntries(servers), { 'staging-main': 'main', 'staging-cache': 'shop-cache' });
});

test("the settings of a service follow its new name, and the cluster's defaults become variables", () => {
  const variables = { '_default:TZ': 'UTC', 'shop-web:MODE': 'a', TAG: '1' };
  const added = { routes: [{ host: 'shop.example.org' }] };
  assert.deepEqual(renamedSettings({ from: 'shop', to: 'staging' }, { overrides: { 'shop-web': added }, variables }), {
    overrides: { 'staging-web': added },
    variables: { TZ: 'UTC', 'staging-web:MODE': 'a', TAG: '1' },
  });
});

test("a clone has no backups or alerts, and pulls with the original's login unless it has one", () => {
  const tables = { meta: undefined, stacks: new Map([['staging', { record: staging }]]), backupTargets: new Map() };
  assert.equal(backupSettingsOf(web({ backup: { enabled: true } }), tables).isEnabled, false);

  const problem = { subject: 'service/x', severity: 'critical', reason: 'crash', message: '', advice: '' } as const;
  const problems = [problem, { ...problem, stack: 'shop' }, { ...problem, stack: 'staging' }];
  assert.deepEqual(withoutClones(problems, [staging, { stack: 'shop' }]), problems.slice(0, 2));

  const loginAmong = (...scopes: string[]) =>
    chooseLogin('r.example', 'staging', ({ scope }) => (scopes.includes(scope) ? '1' : undefined), 'shop').secret
      ?.scope;
  assert.deepEqual([loginAmong('shop', '_'), loginAmong('shop', 'staging')], ['shop', 'staging']);
});
