import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { nextOfUpdate, type SavedUpdate, steadyMs, type UpdateFacts } from './os-update.ts';
import type { Reboot } from './record.ts';

const update = '2026-01-01T00:00:00Z';
const active: Node = { node_id: 'a', ip: '10.0.0.1', state: 'active' };
const unfit: Node = {
  ...active,
  conditions: [{ type: 'engine_unreachable', reason: 'engine_unreachable', message: 'no Docker', since: update }],
};
const facts: UpdateFacts = {
  bootId: 'boot',
  node: active,
  mayReboot: true,
  activeMs: steadyMs,
  newerKernel: undefined,
  slot: undefined,
};

const saved = (state: SavedUpdate['state'], more: Partial<SavedUpdate> = {}): SavedUpdate => ({
  update,
  state,
  boot_id: 'boot',
  message: 'installed',
  ...more,
});

function ordered(phase: Reboot['phase'], more: Partial<Node> = {}): Node {
  return {
    ...active,
    intent: 'draining',
    reboot: { boot_id: 'boot', phase, intent: 'active', requested_at: update, update },
    ...more,
  };
}

/** Returns the action in a few words. */
function next(state: SavedUpdate | undefined, more: Partial<UpdateFacts> = {}): string {
  const action = nextOfUpdate(state, { ...facts, ...more });
  if (!action) return 'wait';
  if ('markGood' in action) return `mark ${action.markGood}`;
  return 'start' in action
    ? `start ${action.start.state}`
    : `${action.save.state}: ${action.save.waits_for ?? action.save.message}`;
}

test('an update is checked once, and installed only in the same boot, on a node that is drained for it', () => {
  assert.equal(next(undefined, { node: ordered('checking') }), 'start checking');
  assert.equal(
    next(saved('done', { update: '2025-01-01T00:00:00Z' }), { node: ordered('checking') }),
    'start checking',
  );
  for (const state of ['available', 'done', 'failed'] as const)
    assert.equal(next(saved(state), { node: ordered('checking') }), 'wait');
  assert.equal(next(saved('available'), { node: ordered('updating') }), 'start installing');
  for (const node of [undefined, active, ordered('draining'), ordered('updating', { intent: 'cordoned' })])
    assert.equal(next(saved('available'), { node }), 'wait');
  assert.equal(next(saved('failed'), { node: ordered('updating') }), 'wait');
  assert.match(
    next(saved('available'), { node: ordered('updating'), bootId: 'next' }),
    /^failed: the machine rebooted before/,
  );
  assert.match(next(undefined, { node: ordered('checking'), mayReboot: false }), /^failed: the policy/);
});

test('an updater that has exited without a result has failed', () => {
  for (const state of ['checking', 'installing'] as const)
    assert.equal(next(saved(state)), 'failed: its updater was interrupted');
});

test('an update is done only after its reboot, and after the node has stayed active', () => {
  assert.equal(next(saved('installed')), 'done: installed');
  assert.equal(next(saved('installed'), { activeMs: steadyMs - 1 }), 'installed: it must stay active for 30s');
  assert.equal(next(saved('installed'), { node: unfit }), 'installed: no Docker');
  assert.equal(next(saved('needs_reboot')), 'wait');
  assert.equal(next(saved('needs_reboot'), { bootId: 'next' }), 'done: installed; rebooted');
  assert.match(
    next(saved('needs_reboot'), { bootId: 'next', newerKernel: '7.0' }),
    /^failed: .*kernel 7.0 does not run/,
  );
});

test('a new slot is marked as good only once a controller has seen the node, and it has stayed without a fault', () => {
  const state = saved('needs_reboot', { from_slot: 'A' });
  const trial = { bootId: 'next', slot: { name: 'B', isGood: false } };
  assert.equal(next(state, { ...trial, node: undefined }), 'needs_reboot: its agent has not reached the store');
  assert.equal(next(state, { ...trial, node: ordered('ordered') }), 'needs_reboot: no controller has seen its agent');
  assert.equal(next(state, { ...trial, node: unfit }), 'needs_reboot: no Docker');
  assert.equal(next(state, { ...trial, activeMs: steadyMs - 1 }), 'needs_reboot: it must stay active for 30s');
  assert.equal(next(undefined, { ...trial, node: ordered('checking'), activeMs: 0 }), 'wait');
  assert.equal(next(state, { ...trial, slot: 'unknown' }), 'needs_reboot: rauc status fails');
  assert.equal(next(state, trial), 'mark B');
  assert.equal(next(undefined, { ...trial, node: ordered('checking') }), 'mark B');
  assert.equal(next(state, { ...trial, slot: { name: 'B', isGood: true } }), 'done: installed; rebooted into slot B');
});

test('a boot of the previous slot fails the update, with what the new image has waited for', () => {
  const back = { bootId: 'next', slot: { name: 'A', isGood: true } };
  assert.match(
    next(saved('needs_reboot', { from_slot: 'A' }), back),
    /^failed: .*fallen back to slot A: the new image did not boot/,
  );
  assert.match(
    next(saved('needs_reboot', { from_slot: 'A', waits_for: 'no Docker' }), back),
    /^failed: .*did not become active: no Docker$/,
  );
});
