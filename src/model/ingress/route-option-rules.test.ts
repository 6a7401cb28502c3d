import assert from 'node:assert/strict';
import { test } from 'node:test';
import { validateRecord } from '#model/validation/validate.ts';

function isValid(...options: object[]): boolean {
  const service = {
    name: 'web',
    protocol: 'http',
    ports: { http: 80 },
    routes: options.map((option) => ({ host: 'x.example', ...option })),
  };
  return validateRecord('service', service, { unknownFields: 'refuse' }).ok;
}

test('a field that Caddy gets without an escape accepts no placeholder', () => {
  const fields = (text: string): object[] => [
    { redirect: { to: `https://x.example/${text}` } },
    { request_headers: { [text]: 'a' } },
    { response_headers: { [text]: '' } },
    { forward_auth: { service: text } },
    { forward_auth: { service: 'login', path: `/?${text}` } },
    { forward_auth: { service: 'login', copy_headers: [text] } },
    { path: `/${text}`, strip_prefix: true },
  ];
  for (const options of fields('a')) assert.ok(isValid(options), JSON.stringify(options));
  for (const options of ['{env.HOME}', 'a\\', 'a\n'].flatMap(fields))
    assert.ok(!isValid(options), JSON.stringify(options));
});

test('a route is refused if Caddy would refuse or change it, or if it contradicts itself', () => {
  assert.ok(isValid({ allow: ['10.0.0.0/8', '10.1.2.3', '::/0', '2001:db8::1/128'] }));
  const redirect = { to: 'https://x.example' };
  const invalid = [
    ...['10.0.0.0/33', '10.0.0.0/08', '010.0.0.0', '::/129', 'fe80::1%eth0', '10.0.0.0/', '{env.A}'].map((range) => ({
      allow: [range],
    })),
    { allow: [] },
    { unavailable_page: '\ud800' },
    { unavailable_page: '€'.repeat(16_000) },
    { request_headers: { 'X-A': 'a\r\nX-B: b' } },
    { request_headers: { 'X-A': 'a', 'x-a': 'b' } },
    { request_headers: { 'X-Photoncloud-Peer': 'a' } },
    { response_headers: { 'content-length': '1' } },
    { response_headers: { '*': '' } },
    { forward_auth: { service: '127.0.0.1:2019' } },
    { redirect: { to: '//x.example' } },
    { redirect: { to: 'https://x.example/?a' } },
    { redirect, sticky: true },
  ];
  for (const options of invalid) assert.ok(!isValid(options), JSON.stringify(options).slice(0, 80));
});

test('a host with broken Punycode is refused, as a current Caddy would refuse all routes for it', () => {
  for (const host of ['xn--bcher-kva.example', '*.xn--strae-oqa.example', 'xn--mgbh0fb.xn--kgbechtv', 'axn--0.example'])
    assert.ok(isValid({ host }), host);
  for (const host of [
    'xn--0.example',
    '*.a.xn--0',
    'xn--bcher-kv.example',
    'xn--99999999999a.example',
    'xn---tda.example',
  ])
    assert.ok(!isValid({ host }), host);
});

test('protected paths are refused if their guards would keep Caddy busy', () => {
  const guarded = (count: number, pathOf: (at: number) => string): object[] =>
    Array.from({ length: count }, (_, at) => ({ path: pathOf(at + 1), allow: ['::1'] }));
  assert.ok(isValid({}, ...guarded(63, (at) => `/api/v1/admin/${'x'.repeat(at)}y`)));
  assert.ok(!isValid({}, ...guarded(1, () => '/a'.repeat(257))));
  assert.ok(!isValid({ host: '*.example' }, ...guarded(1, () => '/a'.repeat(257))));
  assert.ok(!isValid(...guarded(16, (at) => '/a'.repeat(at))));
});
