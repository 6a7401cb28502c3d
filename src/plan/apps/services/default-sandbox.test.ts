import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run, Service } from '#model/core/generated.ts';
import { withStrictSandbox } from './default-sandbox.ts';

const serviceWith = (run: Run): Service => ({ name: 'web', run: { image: 'web', ...run } }) as Service;
const sandboxOf = (run: Run, stored?: Run) =>
  withStrictSandbox(serviceWith(run), stored && serviceWith(stored)).run?.sandbox;

test('a new app gets a strict sandbox, with the capabilities that it adds and without those that it drops', () => {
  assert.deepEqual(sandboxOf({ sandbox: { cap_add: ['NET_RAW'], cap_drop: ['CHOWN', 'KILL'] } })?.cap_add, [
    'DAC_OVERRIDE',
    'FOWNER',
    'NET_BIND_SERVICE',
    'NET_RAW',
    'SETGID',
    'SETUID',
  ]);
  assert.partialDeepStrictEqual(sandboxOf({}), { strict: true });
  assert.deepEqual(sandboxOf({ sandbox: { cap_drop: ['ALL'] } })?.cap_add, []);
});

test('an app that sets strict, is privileged, or is no container keeps its sandbox', () => {
  for (const strict of [true, false]) assert.deepEqual(sandboxOf({ sandbox: { strict } }), { strict });
  assert.equal(sandboxOf({ privileged: true }), undefined);
  assert.equal(sandboxOf({ post_start: [{ command: ['true'], privileged: true }] }), undefined);
  assert.equal(sandboxOf({ driver: 'process' }), undefined);
});

test('an update keeps the default, and does not give it to an app from before', () => {
  assert.deepEqual(sandboxOf({}, { sandbox: { strict: true } }), sandboxOf({}));
  assert.deepEqual(sandboxOf({}, { sandbox: { strict: false } }), sandboxOf({}));
  assert.equal(sandboxOf({}, {}), undefined);
});
