import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lastOutputLine } from './last-output.ts';

test('an app that prints the same lines at each restart has them once in its last output', () => {
  assert.equal(lastOutputLine('starting\nno password\n'.repeat(3)), 'starting | no password');
});
