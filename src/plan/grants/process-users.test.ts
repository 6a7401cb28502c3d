import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planNode } from '#plan/loops/node/node.ts';
import { uidsAfter } from './process-users.ts';
import { assignment, nodeState } from '#plan/loops/node/testing/fixtures.ts';

const range = { from: 66_000, to: 66_009 };
const none = new Map<string, number>();
const names = (count: number): string[] => Array.from({ length: count }, (_, at) => `s${at}`);

test('each service gets a uid of its own from the range, and keeps it while others come and go', () => {
  const first = uidsAfter(none, names(9), 'n', range);
  assert.equal(new Set(first.values()).size, 9);
  assert.ok([...first.values()].every((uid) => uid >= range.from && uid <= range.to));
  const later = uidsAfter(first, ['new', 's3'], 'n', range);
  assert.deepEqual([...later].slice(0, 9), [...first]);
  assert.equal(new Set(later.values()).size, 10);
});

test('a used-up range gives no uid twice; a larger one gives more', () => {
  const all = uidsAfter(none, names(12), 'n', range);
  assert.equal(all.size, 10);
  const more = uidsAfter(all, names(12), 'n', { ...range, to: 66_019 });
  assert.equal(new Set(more.values()).size, 12);
  assert.deepEqual([...more].slice(0, 10), [...all]);
});

test('without its previous uids, an agent finds the same ones; another node has others', () => {
  const wide = { from: 66_000, to: 79_999 };
  const uids = uidsAfter(none, names(20), 'n', wide);
  assert.deepEqual(uidsAfter(none, names(20).reverse(), 'n', wide), uids);
  assert.notDeepEqual([...uidsAfter(none, names(20), 'other', wide).values()], [...uids.values()]);
});

test('a process gets the user of its record, or of its service; without either it does not start as the agent', () => {
  const processUsers = new Map([['web', '66001:66001']]);
  const userIn = (service: string, user?: string): string | undefined => {
    const assigned = assignment('one', {
      service,
      mesh: { mode: 'none' },
      run: { driver: 'process', command: ['/app'], ...(user && { user }) },
    });
    const grants = [{ service, access: ['process', 'user:www-data'], later_revisions: true }];
    const { actions, blocked } = planNode(nodeState({ assignments: [assigned], grants, processUsers }));
    const made = actions.find((action) => action.kind === 'create_unit');
    return made?.kind === 'create_unit' ? `${made.spec.user} ${made.spec.env['HOME']}` : blocked[0]?.reason;
  };
  assert.equal(userIn('web'), '66001:66001 /');
  assert.equal(userIn('web', 'www-data'), 'www-data undefined');
  assert.equal(userIn('other'), 'users_used_up');
});
