import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { checkVersions } from './secret-versions.ts';

test('the advice for a missing secret of basic_auth creates a user, not a plain value', () => {
  const check = (route: object) => () =>
    checkVersions({ name: 'web', routes: [{ host: 'a.example', ...route }] } as Service, () => []);
  assert.throws(check({ basic_auth: 'testers' }), { next: /secret create testers --basic-auth USER$/ });
  assert.throws(check({ tls: 'secret', tls_secret: 'cert' }), { next: /secret create cert$/ });
});
