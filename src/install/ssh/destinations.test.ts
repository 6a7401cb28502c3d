import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Terminal } from '#platform/terminal.ts';
import { machineIdOf, openNodeShell } from './destinations.ts';

test('no shell is opened at an address that a node has only stated', async () => {
  const context = {
    clusterId: 'c',
    env: { XDG_STATE_HOME: '/nonexistent' },
    terminal: {} as Terminal,
    signal: AbortSignal.abort(),
  };
  const node = { node_id: 'evil', ip: '127.0.0.1', joined_from: '10.0.0.6' };
  await assert.rejects(openNodeShell(context, node), /no controller has verified that node\/evil is at 127\.0\.0\.1/);
});

test("a machine's id is its last line, without the text of a login script", async () => {
  const shell = { name: 'host', run: () => Promise.resolve('welcome\n0123abcd\n'), close: () => Promise.resolve() };
  assert.equal(await machineIdOf(shell), '0123abcd');
});
