import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { vaultOf } from '#ops/testing/secrets.ts';
import { loginId } from '#plan/secrets/registry-logins.ts';
import { openLogin } from './logins.ts';

const id = { scope: 'shop', name: 'token' };
const content = (text: string, other = {}) => ({ ...id, ...other, value: Buffer.from(text) });
const service = (version: string) => ({
  name: 'shop-web',
  stack: 'shop',
  protocol: 'http',
  ports: { http: 80 },
  run: { image: 'web:1', secrets: [{ name: 'token', version }] },
});

test('a value is read back, and the store and the audit log have only its ciphertext and version', async () => {
  const context = opContext();
  const vault = vaultOf(context);
  const { version } = await vault.put(content('swordfish'), 'anna', true);
  assert.deepEqual(await vault.read(id, undefined, 'ben'), { version, value: Buffer.from('swordfish') });
  const all = JSON.stringify(await context.store.list(''));
  assert.doesNotMatch(all, new RegExp(`swordfish|${btoa('swordfish')}`));
  assert.match(all, /secret_created.{0,40}anna.*secret_read.{0,40}ben/);
  await assert.rejects(vault.put(content('other'), 'anna', true), { code: 'already_exists' });
});

test('an equal value writes nothing, and has another version in another secret', async () => {
  const context = opContext();
  const vault = vaultOf(context);
  const { version } = await vault.put(content('a'), 'anna');
  const { revision } = await context.store.list('');
  assert.deepEqual(await vault.put(content('a'), 'anna'), { version, changed: false });
  const versions = await vault.versionsOf([
    content('a'),
    content('b'),
    content('a', { scope: 'blog' }),
    content('a', { name: 'key' }),
  ]);
  assert.deepEqual(
    [versions[0], new Set(versions).size, (await context.store.list('')).revision],
    [version, 4, revision],
  );
});

test('a ciphertext that is copied to another stack, name or version is refused', async () => {
  const context = opContext();
  const vault = vaultOf(context);
  const { version } = await vault.put(content('a'), 'anna');
  const { kv } = await context.store.get(keyOf('demo', 'secret-value', id.scope, id.name, version));
  for (const change of [{ scope: 'blog' }, { name: 'key' }, { version: '0'.repeat(16) }]) {
    const other = { ...id, version, ...change };
    await putAs(context, keyOf('demo', 'secret-value', other.scope, other.name, other.version), {
      ...JSON.parse(kv?.value ?? ''),
      ...change,
    });
    await assert.rejects(vault.value(other), /could not decrypt/);
  }
});

test('a secret in use is not deleted, and old versions are kept only while they are in use', async () => {
  const context = opContext();
  const vault = vaultOf(context);
  const first = await vault.put(content('first'), 'anna');
  const second = await vault.put(content('second'), 'anna');
  await putAs(context, keyOf('demo', 'service', 'shop-web'), service(first.version));
  for (let at = 0; at < 10; at++) await vault.put(content(String(at)), 'anna');
  assert.equal(String(await vault.value({ ...id, ...first })), 'first');
  await assert.rejects(vault.value({ ...id, ...second }), { code: 'not_found' });
  await assert.rejects(vault.delete(id, 'anna'), /in use by service\/shop-web/);
  await putAs(context, keyOf('demo', 'service', 'shop-web'), { ...service(first.version), run: { image: 'web:1' } });
  await vault.delete(id, 'anna');
  assert.deepEqual(
    (await context.store.list('')).kvs.filter(({ key }) => key.includes('/shop/')),
    [],
  );
});

test('an invalid record that may use a secret keeps all its versions', async () => {
  const ofService = keyOf('demo', 'service', 'shop-web');
  const other = { ...service(''), run: { image: 'web:1' } };
  const assignment = keyOf('demo', 'assignment', 'a', 'shop-web', 'web-0');
  const revision = keyOf('demo', 'revision', 'shop-web', 'abc');
  for (const [key, record, stack, isKept] of [
    [assignment, {}, 'shop', true],
    [revision, {}, 'shop', true],
    [ofService, { secrets: ['token'] }, 'shop', true],
    [assignment, { secrets: ['token'] }, 'blog', true],
    [assignment, {}, 'blog', false],
  ] as const) {
    const context = opContext();
    const vault = vaultOf(context);
    await putAs(context, ofService, { ...other, stack });
    await putAs(context, key, record);
    const first = await vault.put(content('first'), 'anna');
    for (let at = 0; at < 10; at++) await vault.put(content(String(at)), 'anna');
    assert.equal(await vault.value({ ...id, ...first }).then(Boolean, () => false), isKept, key);
    if (key === assignment && isKept)
      await assert.rejects(vault.delete(id, 'anna'), /in use by the invalid record .*web-0/);
  }
});

test('concurrent values do not exceed the room of a stack, and a deletion frees it', async () => {
  const context = opContext();
  const vault = vaultOf(context);
  const large = { ...id, value: Buffer.alloc(20_000) };
  await vault.put(large, 'anna');
  const key = keyOf('demo', 'secret', id.scope, id.name);
  const stored = (await context.store.get(key)).kv?.value ?? '';
  await putAs(context, key, JSON.parse(stored.replace('"blocks":2', '"blocks":4095')) as object);
  const results = await Promise.allSettled(['a', 'b'].map((name) => vault.put(content('a', { name }), 'anna')));
  assert.match(
    results.map((result) => (result.status === 'rejected' ? String(result.reason) : 'stored')).join(),
    /^stored,.*64 MiB of secrets/,
  );
  await vault.delete(id, 'anna');
  await vault.put(content('a', { name: 'b' }), 'anna');
});

test('the error of a login that no key decrypts names the command to log in', async () => {
  const context = opContext();
  const vault = vaultOf(context);
  const login = loginId('example.org', 'shop');
  const { version } = await vault.put(content('{}', login), 'anna');
  await putAs(context, keyOf('demo', 'secret-value', login.scope, login.name, version), {});
  await assert.rejects(openLogin(vault, { secret: { ...login, version } }), {
    next: 'Log in again: photoncloud-ctl cluster registry login example.org --user USER --stack shop',
  });
});
