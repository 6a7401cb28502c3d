import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SavedUpdate } from '#plan/reboots/os-update.ts';
import { skipsOf, whyReleaseSkipped } from './unattended.ts';

test('a window installs only a release of the running format that is not older, and only if it may restart', () => {
  const running = { version: '2.3.0', format: 4 };
  for (const [version, format, unattended, cause] of [
    ['2.10.0', 4, 'may_restart', undefined],
    ['2.10.0', 4, 'no_restart', 'sealed'],
    ['3.0.0', 5, 'may_restart', 'format'],
    ['3.0.0', undefined, 'may_restart', 'format'],
    ['2.2.0', 4, 'may_restart', 'older'],
  ] as const)
    assert.equal(whyReleaseSkipped({ version, format }, running, unattended), cause);
});

test('a skip is a problem until the machine runs that release, or has rebooted', () => {
  const saved: SavedUpdate = {
    update: '2027-01-01T00:00:00Z',
    state: 'done',
    boot_id: 'boot',
    skipped_release: { version: '2.2.0', cause: 'sealed' },
    skipped_reboot: true,
  };
  const reasonsAt = (version: string, bootId: string) =>
    skipsOf(saved, { version, bootId }).map(({ reason }) => reason);
  assert.deepEqual(reasonsAt('2.1.0', 'boot'), ['release_would_seal', 'reboot_would_seal']);
  assert.deepEqual(reasonsAt('2.2.0', 'boot'), ['reboot_would_seal']);
  assert.deepEqual(reasonsAt('2.1.0', 'next'), ['release_would_seal']);
});
