import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import { withoutFrozen } from './frozen-assignments.ts';

const assignmentOf = (id: string, desired: Assignment['desired']): Assignment => ({
  instance_id: id,
  service: 'web',
  node_id: 'a',
  managed: true,
  desired,
  run: { driver: 'docker', image: 'app:1', command: ['slow'], stop_timeout_s: 60 },
  health: { type: 'none' },
  mesh: { mode: 'none' },
});

test('a frozen instance counts as unreadable, and one that must end keeps only what its stop needs', () => {
  const assignments = [assignmentOf('ok', 'running'), assignmentOf('a', 'running'), assignmentOf('b', 'draining')];
  const leaving = [assignmentOf('deleted', 'running'), assignmentOf('unreadable', 'running')];
  const frozen = new Map(
    ['a', 'b', 'deleted', 'unreadable'].map((id) => [`web/${id}`, { why: 'is slow', previous: undefined }]),
  );
  const before = { environment: 'test', appAddr: '127.0.0.1', assignments, leaving, broken: ['web/unreadable'] };
  const stopped = (id: string) => ({ ...assignmentOf(id, 'stopped'), run: { driver: 'docker', stop_timeout_s: 60 } });
  assert.deepEqual(withoutFrozen(before, frozen), {
    ...before,
    assignments: [assignments[0], stopped('b')],
    leaving: [stopped('deleted')],
    broken: ['web/a', 'web/unreadable'],
  });
});

test('a frozen change of an instance leaves its previous version in effect', () => {
  const previous = assignmentOf('a', 'running');
  const changed = { ...previous, health: { type: 'tcp' as const } };
  const before = { environment: 'test', appAddr: '127.0.0.1', assignments: [changed], leaving: [], broken: [] };
  assert.deepEqual(withoutFrozen(before, new Map([['web/a', { why: 'is slow', previous }]])), {
    ...before,
    assignments: [],
    leaving: [previous],
    broken: ['web/a'],
  });
});
