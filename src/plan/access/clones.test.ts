import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Stack } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { whyForbidden } from './authorize.ts';
import { Owners } from './owners.ts';
import type { Principal } from './principal.ts';

const deployerOf = (...stacks: string[]): Principal => ({
  name: 'ben',
  roles: stacks.map((stack) => ({ role: 'deployer', stack })),
});

function refusal(principal: Principal, clone: Stack['clone'], before?: Omit<Stack, 'stack'>, owners = new Owners()) {
  const textOf = (fields: object): string => JSON.stringify({ stack: 'staging', ...fields });
  const write = { key: keyOf('demo', 'stack', 'staging'), before: before && textOf(before), after: textOf({ clone }) };
  return whyForbidden(principal, { type: 'write', ...write }, { clusterId: 'demo', owners }) ?? '';
}

test('only a deployer of the original, and of the stack with the data, creates a clone', () => {
  const both = deployerOf('shop', 'staging');
  assert.equal(refusal(both, { of: 'shop', backup: 'shop/1' }), '');
  assert.match(refusal(deployerOf('staging'), { of: 'shop' }), /needs the role deployer/);
  assert.match(refusal(both, { of: 'shop', backup: 'bank/1' }), /a clone of bank needs/);
  assert.match(refusal(both, { of: 'shop', by_operator: true }), /only an operator/);
});

test('only an operator trusts a database of a clone, and never of a disposable one', () => {
  const operator: Principal = { name: 'anna', roles: [{ role: 'operator' }] };
  const clone = { of: 'shop', trusted_databases: ['shop'] };
  assert.equal(refusal(operator, clone), '');
  assert.match(refusal({ name: 'ben', roles: [{ role: 'deployer' }] }, clone), /only an operator/);
  assert.match(refusal(operator, { ...clone, is_disposable: true }), /trusts no database/);
});

test('no user makes an existing stack a clone, or frees a clone', () => {
  const admin: Principal = { name: 'anna', roles: [{ role: 'admin' }] };
  const clone = { of: 'shop' };
  assert.equal(refusal(deployerOf('staging'), clone, { clone }), '');
  assert.match(refusal(admin, clone, {}), /only the controller/);
  assert.match(refusal(admin, undefined, { clone }), /only the controller/);
  assert.match(refusal(admin, { ...clone, allows_internet: true }, { clone }), /only the controller/);
});

test('a stack whose record was deleted becomes no disposable clone while it has data', () => {
  const volume = {
    service: 'staging-db',
    slot: '0',
    node_id: 'a',
    sources: ['data'],
    created_at: '2026-01-01T00:00:00Z',
  };
  const stored = { key: keyOf('demo', 'volume', 'staging-db', '0'), value: JSON.stringify(volume) };
  const owners = new Owners();
  owners.put(parseEntry('demo', { ...stored, createRevision: 1, modRevision: 1, lease: '0' }) ?? assert.fail());

  const clone = { of: 'shop', is_disposable: true };
  assert.match(refusal(deployerOf('shop', 'staging'), clone, undefined, owners), /services or data have the name/);
});
