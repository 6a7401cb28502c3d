import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run, Service } from '#model/core/generated.ts';
import { passwordWarnings } from './passwords.ts';

const server = (image: string, run: Run, source = 'data'): Service => ({
  name: 'db',
  ports: {},
  protocol: 'tcp',
  run: { image, volumes: [{ source, target: '/data' }], ...run },
});

test('a new password of a database with data gets a warning, however the server receives it', () => {
  for (const [image, name, client] of [
    ['postgres:15', 'POSTGRES_PASSWORD', 'psql'],
    ['mariadb:11', 'MYSQL_ROOT_PASSWORD', 'mariadb'],
    ['mysql:8', 'MYSQL_PASSWORD', 'mysql'],
    ['mongo:8', 'MONGO_INITDB_ROOT_PASSWORD', 'mongosh'],
  ] as const)
    for (const runOf of [
      (value) => ({ env: { [name]: value } }),
      (value) => ({ secrets: [{ name: 'env', variables: { [name]: value } }] }),
      (version) => ({ secrets: [{ name: 'one', env: name, version }] }),
      (version) => ({ env: { [`${name}_FILE`]: '/run/secrets/password' }, secrets: [{ name: 'password', version }] }),
    ] satisfies ((value: string) => Run)[]) {
      const before = server(image, runOf('a'));
      const after = server(image, runOf('b'));
      assert.match(
        passwordWarnings(before, after).join(),
        new RegExp(`${name}, so the old password stays valid.* exec db .*${client} -`),
      );
      assert.deepEqual([passwordWarnings(before, before), passwordWarnings(undefined, after)], [[], []]);
      assert.deepEqual(passwordWarnings(before, server(image, runOf('b'), 'empty')), []);
      assert.deepEqual(passwordWarnings(server('app:1', runOf('a')), server('app:1', runOf('b'))), []);
    }
});

test('with a password file, only a change of the secret at its path gets a warning', () => {
  const env = { POSTGRES_PASSWORD_FILE: '/etc/login' };
  const withVersions = (login: string, other: string) =>
    server('postgres:17', {
      env,
      secrets: [
        { name: 'db', target: '/etc/login', version: login },
        { name: 'root_ca', version: other },
      ],
    });
  assert.equal(passwordWarnings(withVersions('a', 'a'), withVersions('b', 'a')).length, 1);
  assert.deepEqual(passwordWarnings(withVersions('a', 'a'), withVersions('a', 'b')), []);
});

test('if the path of the password file is encrypted, a change of the only secret file gets a warning', () => {
  const withVersion = (version: string) =>
    server('postgres:17', {
      secrets: [
        { name: 'env', variables: { POSTGRES_PASSWORD_FILE: 'x' } },
        { name: 'db', version },
      ],
    });
  assert.equal(passwordWarnings(withVersion('a'), withVersion('b')).length, 1);
});
