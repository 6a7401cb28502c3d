import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { OrderRun } from '#agent/volumes/orders/handler.ts';
import { PhotonError } from '#model/core/errors.ts';
import { RepositoryLocked } from '#platform/system/restic.ts';
import { chooseSnapshot, verify } from './restore.ts';
import { type BackupContext, Session } from './session.ts';

test('a snapshot from the future replaces neither the named one nor a deleted one, and is reported', () => {
  const all = [2099, 2026, 2025].map((year) => ({ id: String(year), atMs: Date.UTC(year, 0), paths: [], tags: [] }));
  const choose = (id: string, at?: string): unknown => {
    const found = chooseSnapshot(all, id, at);
    return found && [found.snapshot, ...found.newer].map((one) => one.id).join();
  };
  const now = '2027-01-01T00:00:00Z';
  assert.deepEqual(
    [choose('2025', now), choose('2024', now), choose('2024')],
    ['2025,2099,2026', '2026,2099', undefined],
  );
});

test('a verification that meets the lock of a dead node, or a full disk, does not blame the backup', async (t) => {
  const open = t.mock.method(Session, 'open');
  for (const [error, inconclusive] of [
    [new RepositoryLocked('process_failed', 'locked'), true],
    [new PhotonError('disk_full', 'no room'), true],
    [new PhotonError('process_failed', 'it is damaged'), false],
    [new PhotonError('not_found', 'it does not exist'), false],
  ] as const) {
    open.mock.mockImplementation(() => Promise.reject(error));
    const report = t.mock.fn<OrderRun['report']>();
    await assert.rejects(verify({} as BackupContext, { report } as unknown as OrderRun), error);
    assert.deepEqual(report.mock.calls.at(-1)?.arguments, [{ inconclusive }], error.message);
  }
});
