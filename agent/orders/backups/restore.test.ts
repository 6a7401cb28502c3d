import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chooseSnapshot } from './restore.ts';

test('a snapshot from the future replaces neither the named one nor a deleted one, and is reported', () => {
  const all = [2099, 2026, 2025].map((year) => ({ id: String(year), atMs: Date.UTC(year, 0), paths: [], tags: [] }));
  const choose = (id: string, at?: string): unknown => {
    const found = chooseSnapshot(all, id, at);
    return found && [found.snapshot, ...found.newer].map((one) => one.id).join();
  };
  const now = '2027-01-01T00:00:00Z';
  assert.deepEqual([choose('2025', now), choose('2024', now), choose('2024')], ['2025,2099,2026', '2026,2099', undefined]);
});
