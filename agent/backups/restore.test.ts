import assert from 'node:assert/strict';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import type { OrderRun } from '#agent/volumes/orders/handler.ts';
import { PhotonError } from '#model/core/errors.ts';
import { RepositoryLocked } from '#platform/system/restic.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { chooseSnapshot, verify } from './restore.ts';
import { type BackupContext, dumpPath, Session, tags } from './session.ts';

test('a snapshot from the future replaces neither the named one nor a deleted one, and is reported', () => {
  const all = [2099, 2026, 2025].map((year) => ({ id: String(year), atMs: Date.UTC(year, 0), paths: [], tags: [] }));
  const choose = (id: string, at?: string): unknown => {
    const found = chooseSnapshot(all, id, at);
    return found && [found.snapshot, ...found.newer].map((snapshot) => snapshot.id).join();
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

test('a verification ends even if an app has taken over the load of its database, and keeps that from ending', async (t) => {
  const snapshot = { id: 'a1', atMs: 0, paths: [dumpPath], tags: [tags.load, tags.database('postgres')] };
  const secondLoad = Promise.withResolvers<AbortSignal>();
  let loads = 0;
  const runOnce: Session['runOnce'] = async (_what, _spec, { output, signal }) => {
    if (++loads === 1) return output?.(Buffer.from('untrusted app_blog')).then(() => 'app_blog is incomplete');
    secondLoad.resolve(signal);
    await once(signal, 'abort');
    throw new PhotonError('aborted', 'interrupted');
  };
  const session = {
    app: { service: 'main', slot: 0, run: {}, backup: { dump: [] } },
    restic: { check: async () => undefined, snapshots: async () => [snapshot], sizeOf: async () => 1_000_000 },
    showing: async () => undefined,
    container: async () => ({ described: { command: [], volumes: [] }, spec: unitSpec() }),
    runOnce,
  };
  t.mock.method(Session, 'open', async () => session);
  const scratch = {
    create: async () => 'dump',
    with: (_name: string, use: (copy: object) => unknown) => use({ real: tmpdir() }),
    remove: async () => undefined,
  };
  const clock = new SimulatedClock();
  const run = { order: { task: 'verify', snapshot: 'a1', volumes: [] }, signal: t.signal, report: () => undefined };

  const verified = verify({ clock, scratch } as unknown as BackupContext, run as unknown as OrderRun);
  const failed = assert.rejects(verified, /app_blog does not load even if it is trusted/);
  const signal = await Promise.race([secondLoad.promise, verified.then(() => assert.fail())]);
  await clock.advance(3_609_000);
  assert.equal(signal.aborted, false);
  await clock.advance(2000);
  assert.equal(signal.aborted, true);
  await failed;
});
