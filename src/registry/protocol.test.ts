import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isTagged, referenceOf, registryHostOf } from '#plan/images/reference.ts';
import {
  architecturesIn,
  addressOf,
  isInsecure,
  challengeOf,
  isValidReference,
  mayBePrivate,
  nextAddress,
  tokenIn,
} from './protocol.ts';

const digest = `sha256:${'0'.repeat(64)}`;

test('image references have a registry, a path, and a tag or digest', () => {
  for (const [image, host, path, tag, name] of [
    ['app', 'docker.io', 'library/app', 'latest', 'app'],
    ['app:1', 'docker.io', 'library/app', '1', 'app'],
    ['team/app:1', 'docker.io', 'team/app', '1', 'team/app'],
    ['docker.io/app', 'docker.io', 'library/app', 'latest', 'docker.io/app'],
    ['ghcr.io/team/app', 'ghcr.io', 'team/app', 'latest', 'ghcr.io/team/app'],
    ['localhost/app:1', 'localhost', 'app', '1', 'localhost/app'],
    ['Host/app:1', 'Host', 'app', '1', 'Host/app'],
    ['[::1]:5000/team/app:1', '[::1]:5000', 'team/app', '1', '[::1]:5000/team/app'],
    [`127.0.0.1:5000/app:1@${digest}`, '127.0.0.1:5000', 'app', '1', '127.0.0.1:5000/app'],
  ] as const) {
    const reference = referenceOf(image);
    assert.deepEqual(
      [registryHostOf(image), reference.path, reference.tag, reference.name],
      [host, path, tag, name],
      image,
    );
    assert.ok(isValidReference(reference), image);
  }
  assert.deepEqual([`app@${digest}`, `app:1@${digest}`, digest, 'app', 'localhost:5000/app'].map(isTagged), [
    false,
    false,
    false,
    true,
    true,
  ]);
});

test('no image names another address of its registry', () => {
  for (const image of ['a/../../admin', 'a//b', 'a?x=1', 'a#b', 'a b', 'A', 'a:b?c', 'a:..', 'a/%2e%2e/b', ''])
    assert.equal(isValidReference(referenceOf(image)), false, image);
  for (const host of ['user@evil.example', 'a/b', 'a?b', 'a:b:c', ''])
    assert.equal(addressOf(host, false), undefined, host);
});

test('registries use TLS, except on loopback without a CA', () => {
  for (const [host, hasOwnCa, address] of [
    ['docker.io', false, 'https://registry-1.docker.io/v2/'],
    ['ghcr.io', false, 'https://ghcr.io/v2/'],
    ['127.evil.example', false, 'https://127.evil.example/v2/'],
    ['localhost:5000', false, 'http://localhost:5000/v2/'],
    ['[::1]:5000', false, 'http://[::1]:5000/v2/'],
    ['127.0.0.2:5000', true, 'https://127.0.0.2:5000/v2/'],
  ] as const)
    assert.equal(addressOf(host, hasOwnCa)?.href, address);
});

test('no response leads from TLS to plain HTTP, or from loopback to plain HTTP elsewhere', () => {
  const remote = new URL('https://hub.example/v2/');
  const local = new URL('http://localhost:5000/v2/');
  for (const [from, to, address] of [
    [remote, 'https://cdn.example/x', 'https://cdn.example/x'],
    [remote, '/other', 'https://hub.example/other'],
    [remote, 'http://hub.example/x', undefined],
    [remote, 'http://127.0.0.1:2379/x', undefined],
    [remote, 'file:///etc/passwd', undefined],
    [remote, 'https://', undefined],
    [remote, undefined, undefined],
    [local, 'http://127.0.0.1:5001/x', 'http://127.0.0.1:5001/x'],
    [local, 'https://auth.example/', 'https://auth.example/'],
    [local, 'http://hub.example/x', undefined],
    [new URL('http://lab.example/v2/'), '/token', 'http://lab.example/token'],
    [new URL('http://lab.example/v2/'), 'http://lab.example:81/token', undefined],
  ] as const)
    assert.equal(nextAddress(from, to)?.href, address, String(to));
});

test('challenges and tokens are read from any text', () => {
  const bearer = { scheme: 'bearer', realm: 'https://auth.example/token', service: 'images' };
  assert.deepEqual(challengeOf('Bearer realm="https://auth.example/token",service="images",scope="x"'), bearer);
  assert.deepEqual(challengeOf('Basic realm="x", bearer service="images", realm="https://auth.example/token"'), bearer);
  assert.deepEqual(challengeOf('Basic realm="x"'), { scheme: 'basic' });
  assert.deepEqual(challengeOf('Bearer '), { scheme: 'bearer', realm: '', service: undefined });
  for (const header of [undefined, '', 'Negotiate']) assert.equal(challengeOf(header), undefined);
  assert.equal(tokenIn('{"token":"a.b"}'), 'a.b');
  assert.equal(tokenIn('{"access_token":"a.b"}'), 'a.b');
  for (const text of ['', '[]', 'null', '{"token":1}', '{"token":"a\\r\\nb: c"}', '{"token":""}'])
    assert.equal(tokenIn(text), undefined);
});

test("a registry is insecure only if Docker's configuration names it, or a subnet with the address in its name", () => {
  const text = JSON.stringify({ 'insecure-registries': ['lab.example:5000', 'http://old.example', '10.1.0.0/16', 7] });
  const hosts = [
    'lab.example:5000',
    'lab.example',
    'old.example',
    '10.1.2.3:5000',
    '10.2.0.1',
    '10.1.2.3.example',
    'docker.io',
  ];
  assert.deepEqual(
    hosts.filter((host) => isInsecure(host, text)),
    ['lab.example:5000', 'old.example', '10.1.2.3:5000'],
  );
  for (const other of ['', '{}', '{"insecure-registries":"lab.example"}'])
    assert.equal(isInsecure('lab.example', other), false);
});

test('a name without a registry and a user needs no login, so an image of the machines with that name still runs', () => {
  const images = ['shop-web:1', 'team/web:1', 'registry.example/library/web:1'];
  assert.deepEqual(
    images.map((image) => mayBePrivate(registryHostOf(image), referenceOf(image).path)),
    [false, true, true],
  );
});

test('the architectures of an image are those for Linux; if one is not stated, all are unknown', () => {
  const of = (...platforms: unknown[]) =>
    architecturesIn(JSON.stringify({ manifests: platforms.map((platform) => ({ platform })) }));
  const linux = (architecture: unknown) => ({ os: 'linux', architecture });
  const others = [
    { os: 'unknown', architecture: 'unknown' },
    { os: 'windows', architecture: 'amd64' },
  ];
  assert.deepEqual(of(linux('arm'), linux('aarch64'), linux('arm'), ...others), ['arm', 'arm64']);
  assert.deepEqual(architecturesIn(JSON.stringify(linux('amd64'))), ['amd64']);
  for (const odd of [undefined, null, {}, linux(1), linux(''), linux('a'.repeat(17))])
    assert.equal(of(linux('arm64'), odd), undefined);
  for (const text of ['', '{}', '<html>', '{"manifests":[]}', '{"manifests":[null]}'])
    assert.equal(architecturesIn(text), undefined);
});
