import assert from 'node:assert/strict';
import { test } from 'node:test';
import { followTool } from './exec.ts';

test('if a tool writes a line in pieces, its follower gets the whole line', async (t) => {
  const script = "printf 'delete table '; sleep 0.1; printf 'inet a'; sleep 0.1; printf '\\ndelete table inet b\\n'";
  const printed: string[] = [];
  await followTool('sh', ['-c', script], t.signal, async (lines) => void printed.push(...lines));
  assert.deepEqual(printed, ['delete table inet a', 'delete table inet b']);
});
