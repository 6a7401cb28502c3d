import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDebugChange, parseDebugEnd, parseDebugPath, parseDebugRequest } from './debug-protocol.ts';

test('requests, changes and ends are accepted only if all of their fields are valid; unknown fields are left out', () => {
  const request = {
    command: ['sh', '-c', ''],
    image: 'tools:1',
    terminal: { columns: 80, rows: 24, type: 'xterm-256color' },
  };
  assert.deepEqual(parseDebugRequest(JSON.stringify({ ...request, more: 1 })), request);
  assert.deepEqual(parseDebugRequest('{}'), {});
  const invalid = [
    { command: [] },
    { command: 'sh' },
    { command: ['a\0b'] },
    { command: Array.from({ length: 257 }, () => 'x') },
    { image: 'two words' },
    { terminal: { columns: 80, rows: 24 } },
    { terminal: { columns: 80, rows: 24, type: 'a b' } },
    { terminal: { columns: 0, rows: 24, type: 'xterm' } },
  ];
  for (const text of ['', 'sh', 'null', '1']) assert.equal(parseDebugRequest(text), undefined, text);
  for (const input of invalid) assert.equal(parseDebugRequest(JSON.stringify(input)), undefined, JSON.stringify(input));
  assert.deepEqual(parseDebugChange('{"columns":1,"rows":10000}'), { columns: 1, rows: 10_000 });
  assert.equal(parseDebugChange('{"end":true}'), 'end');
  for (const text of ['', 'null', '[]', '{"columns":1}', '{"columns":1,"rows":10001}', '{"columns":1.5,"rows":1}'])
    assert.equal(parseDebugChange(text), undefined, text);
  assert.deepEqual(parseDebugEnd('{"exit_code":255}'), { exit_code: 255 });
  for (const text of ['null', '{"exit_code":256}', '{"exit_code":-1}', '{"exit_code":"0"}'])
    assert.equal(parseDebugEnd(text), undefined, text);
  assert.deepEqual(parseDebugPath('/v1/debug/web/web-0'), { service: 'web', instanceId: 'web-0' });
  assert.equal(parseDebugPath('/v1/debug/web/..'), undefined);
});
