// Which labels for Traefik become routes. A real Traefik is compared in e2e/machines/ingress/added-domains.real.test.ts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { convertPacked } from './bundle.ts';

/** Returns a service with these labels, each without `traefik.`. */
const labelled = (labels: readonly string[], keys: object = {}) => ({
  image: 'web',
  expose: [9000, 8080],
  labels: ['enable=true', ...labels].map((label) => `traefik.${label}`),
  ...keys,
});

function translate(services: object) {
  const files = { '/shop/compose.yaml': { kind: 'file' as const, text: JSON.stringify({ services }) } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const found = [...convertPacked(bundle, { stack: 'shop' }).traefik.values()];
  return {
    routes: found.flatMap(({ routes }) => routes),
    refusals: found.flatMap(({ refused }) => refused.map(({ router, why }) => `${router}: ${why}`)).join('\n'),
  };
}

const router = (name: string, rule: string, ...settings: string[]): string[] =>
  [`rule=${rule}`, ...settings].map((setting) => `http.routers.${name}.${setting}`);
const middlewares = (...settings: string[]): string[] => settings.map((setting) => `http.middlewares.${setting}`);
const host = 'shop.example.org';
const rule = `Host(\`${host}\`)`;
const below = (path: string): string => `${rule} && PathPrefix(\`${path}\`)`;
const web = router('web', rule);
const lan = middlewares('lan.ipallowlist.sourcerange=10.0.0.0/8, ::1');
const auth = middlewares('auth.basicauth.users=a:b');
const redirect = middlewares('tls.redirectscheme.scheme=https');
const allow = ['10.0.0.0/8', '::1'];

test('a router whose rules all translate becomes routes with their options', () => {
  const cases: [labels: string[], ...routes: object[]][] = [
    [web, {}],
    [
      [...web, 'http.services.x.loadbalancer.server.port=81', 'http.services.x.loadbalancer.sticky.cookie=true'],
      { port: 81, sticky: true },
    ],
    [router('web', 'Host(`A.lan`)', 'tls=true'), { host: 'a.lan', tls: 'internal' }],
    [['frontend.rule=Host:a.example;PathPrefix:/b', 'port=81'], { host: 'a.example', path: '/b', port: 81 }],
    [[...router('web', rule, 'middlewares=lan@docker,tls', 'entrypoints=websecure'), ...lan, ...redirect], { allow }],
    [[...router('plain', rule, 'middlewares=tls@file', 'entrypoints=web'), ...router('web', rule, 'tls=true')], {}],
    [[...web, ...router('all', 'HostRegexp(`.+`)', 'middlewares=tls', 'entrypoints=web'), ...redirect], {}],
    [[...web, ...router('admin', below('/admin/'), 'middlewares=lan'), ...lan], {}, { path: '/admin/', allow }],
    [
      [
        ...router('web', below('/api'), 'middlewares=all'),
        ...middlewares(
          'all.chain.middlewares=s,h',
          's.stripPrefix.prefixes=/api',
          'h.headers.frameDeny=true',
          'h.headers.stsSeconds=60',
        ),
      ],
      { path: '/api', strip_prefix: true, response_headers: { 'x-frame-options': 'DENY' }, hsts: { max_age_s: 60 } },
    ],
  ];
  for (const [labels, ...expected] of cases) {
    const routes = expected.map((route) => ({ host, port: 8080, ...route }));
    assert.deepEqual(translate({ web: labelled(labels) }), { routes, refusals: '' }, labels.join('\n'));
  }
});

test('a rule that would be lost leaves its host without any route', () => {
  const guarded = (...settings: string[]): string[] => router('web', rule, ...settings);
  const cases: [labels: string[], why: RegExp][] = [
    [[...guarded('middlewares=auth'), ...auth], /auth \(basicauth\) does not translate/],
    [guarded('middlewares=sso@file'), /do not define its middleware sso@file/],
    [[...guarded('middlewares=all'), ...middlewares('all.chain.middlewares=all')], /do not define its middleware all/],
    [
      [...guarded('middlewares=lan'), ...lan, ...middlewares('lan.ipallowlist.ipstrategy.depth=1')],
      /lan \(ipallowlist\)/,
    ],
    [[...guarded('middlewares=lan'), ...lan, ...middlewares('LAN.ipallowlist.sourcerange=0.0.0.0/0')], /do not define/],
    [[...guarded('middlewares=h'), ...middlewares('h.headers.allowedhosts=a')], /h \(headers\)/],
    [[...guarded('middlewares[0]=lan'), ...lan], /nothing like middlewares\[0\]/],
    [guarded('tls.options=clients@file'), /nothing like tls.options/],
    [guarded('entrypoints=vpn'), /entry points/],
    [guarded('service=api@internal'), /leads to api@internal/],
    [[...web, 'http.services.x.loadbalancer.server.scheme=https'], /server.scheme/],
    [[...web, ...auth], /no router uses the middleware auth/],
    [router('web', `${rule} && ClientIP(\`10.0.0.0/8\`)`), /its rule/],
    [router('web', `${rule} && !PathPrefix(\`/admin\`)`), /its rule/],
    [['frontend.rule=Host:a.example', 'frontend.auth.basic=x'], /nothing like auth.basic/],
    [
      [...web, ...router('admin', below('/admin'), 'middlewares=auth'), ...auth],
      /web: .* requests of the router admin/,
    ],
    [[...web, ...router('admin', 'PathPrefix(`/admin`)', 'middlewares=lan'), ...lan], /requests of the router admin/],
    [
      [...web, ...router('admin', below('/admin/'), 'middlewares=lan', 'entrypoints=x'), ...lan],
      /requests of the router/,
    ],
    // In Traefik, these also guard `/admin.php` and `/PUBLIC/`, and the last one outranks the longer path.
    [[...web, ...router('admin', below('/admin'), 'middlewares=lan'), ...lan], /overlaps/],
    [[...guarded('middlewares=lan'), ...router('public', below('/public/')), ...lan], /overlaps/],
    [
      [
        ...guarded('priority=99'),
        ...router('api', below('/api'), 'middlewares=s'),
        ...middlewares('s.stripprefix.prefixes=/api'),
      ],
      /overlaps/,
    ],
    [
      [
        ...router('b', 'Host(`b.example`)'),
        ...router('both', `(${rule} || Host(\`b.example\`)) && PathPrefix(\`/x/\`)`, 'middlewares=lan'),
        ...guarded('middlewares=sso@file'),
        ...lan,
      ],
      /b: it would get the requests of the router both/,
    ],
  ];
  for (const [labels, why] of cases) {
    const { refusals, routes } = translate({ web: labelled(labels) });
    assert.deepEqual(routes, [], labels.join('\n'));
    assert.match(refusals, why);
  }
});

test('the routers and the Traefik of other services can guard a host too, but not another host', () => {
  const traefik = (keys: object) => ({ image: 'traefik:3', profiles: ['proxy'], ...keys });
  const others = [
    labelled(router('admin', below('/admin'), 'middlewares=sso@file')),
    traefik({ command: ['--entrypoints.websecure.http.middlewares=sso@file'] }),
    traefik({ environment: { TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES: 'sso@file' } }),
    traefik({ volumes: ['/srv/traefik.yml:/traefik.yml'] }),
    traefik({ volumes: ['/srv/traefik.yml:/traefik.yml'], command: '--entrypoints.web.address=:80' }),
    traefik({ volumes: ['/srv/proxy:/etc/traefik:ro'], command: '--entrypoints.web.address=:80' }),
  ];
  for (const other of others) assert.deepEqual(translate({ web: labelled(web), other }).routes, []);

  const harmless = [
    labelled(router('admin', 'Host(`admin.example.org`)', 'middlewares=sso@file')),
    traefik({ command: '--entrypoints.web.address=:80' }),
  ];
  for (const other of harmless) assert.equal(translate({ web: labelled(web), other }).routes.length, 1);
});

test('a service that is not enabled, has no network, or has routes in its file gets none', () => {
  const services = [
    { image: 'web', labels: web.map((label) => `traefik.${label}`) },
    labelled([...web, 'enable=false']),
    labelled(web, { network_mode: 'none', expose: [] }),
    labelled(web, { 'x-photoncloud': { routes: [{ host: 'other.example.org', port: 8080 }] } }),
  ];
  for (const service of services) assert.deepEqual(translate({ web: service }).routes, []);
});
