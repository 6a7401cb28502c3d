import assert from 'node:assert/strict';
import { test } from 'node:test';
import { admitClaims } from './oidc.ts';

test('a refused user is sent to an admin, as no lesser role may change OidcSettings', () => {
  const settings = { issuer: 'https://id.example', client_id: 'cluster', roles: [] };
  for (const info of [{}, { groups: ['other'] }]) {
    const refused = admitClaims({ record: settings, createRevision: 1 }, { sub: 'dave' }, info);
    assert.match('next' in refused ? refused.next : '', /^Ask an admin .*OidcSettings/);
  }
});
