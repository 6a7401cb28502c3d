import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SavedUpdate } from '#plan/reboots/os-update.ts';
import { chooseRelease, skipsOf } from './unattended.ts';

const running = { version: '2.3.0', format: 4 };

test('a window installs only a release of the running format that is not older, and only if it may restart', () => {
  for (const [version, format, unattended, cause] of [
    ['2.10.0', 4, 'may_restart', undefined],
    ['2.10.0', 4, 'no_restart', 'sealed'],
    ['3.0.0', 5, 'may_restart', 'format'],
    ['3.0.0', undefined, 'may_restart', 'format'],
    ['2.2.0', 4, 'may_restart', 'older'],
  ] as const) {
    const choice = chooseRelease(
      { installed: '2.1.0', offered: { version, format }, isHeld: false },
      running,
      unattended,
    );
    assert.deepEqual(choice, cause ? { skipped: { version, cause } } : { install: version });
  }
});

test('a machine without the package gets it only for a newer release, and not if it is on hold', () => {
  for (const unattended of ['may_restart', undefined] as const) {
    const choiceOf = (version: string, isHeld = false) =>
      chooseRelease({ installed: undefined, offered: { version, format: 4 }, isHeld }, running, unattended);
    assert.deepEqual(choiceOf('2.4.0'), { install: '2.4.0' });
    assert.deepEqual([choiceOf('2.3.0'), choiceOf('2.2.0'), choiceOf('2.4.0', true)], [{}, {}, {}]);
  }
});

test('a window skips a release from which the machine has rolled back, and installs the next one', () => {
  const own = { installed: '2.4.0', offered: undefined, isHeld: false };
  assert.deepEqual(chooseRelease(own, running, 'may_restart'), { skipped: { version: '2.4.0', cause: 'rolled_back' } });
  assert.deepEqual(chooseRelease({ ...own, isHeld: true }, running, 'may_restart'), {});

  const offered = { version: '2.4.1', format: 4 };
  assert.deepEqual(chooseRelease({ ...own, offered }, running, 'may_restart'), { install: '2.4.1' });
});

test("an operator's run retries a release that has rolled back, unless it is on hold or a newer one runs", () => {
  const own = { installed: '2.4.0', offered: undefined, isHeld: false };
  assert.deepEqual(chooseRelease(own, running, undefined), { retries: true });
  assert.deepEqual(chooseRelease({ ...own, isHeld: true }, running, undefined), {});
  assert.deepEqual(chooseRelease(own, { ...running, version: '2.4.1' }, undefined), {});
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
