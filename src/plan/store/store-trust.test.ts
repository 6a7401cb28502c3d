// The rule by which agents, sidecars and controllers trust a store, as a truth table with one test for each row.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { StoreHistory } from '#model/core/generated.ts';
import { formatVersion } from '#model/store/format.ts';
import { withNewMark } from './store-history.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { parseStoreMemory, type StoreMemory, type StoreView, trustStore } from './store-trust.ts';

/** The history after these controllers have written, one after another. */
const historyOf = (...ids: string[]): StoreHistory =>
  ids.reduce<StoreHistory | 'absent'>((history, id) => withNewMark(history, id, 0), 'absent') as StoreHistory;

const before: StoreMemory = { uid: 'one', epoch: 1, revision: 100, mark: { number: 2, id: 'b', changes: 2 } };
const same = historyOf('a', 'b', 'b');
const seen = (change: Partial<StoreView> = {}): StoreView => ({
  revision: 101,
  meta: { uid: 'one', epoch: 1 },
  history: same,
  ...change,
});
const raised = { uid: 'one', epoch: 2 };
const { mark: _mark, ...unmarked } = before;
const restore = { backup_at: '2026-01-01T00:00:00Z', restored_at: '2026-01-02T00:00:00Z', confirmed: false };
const newer = formatVersion + 1;
/** As a program reads it from its file. */
const afterNewer = parseStoreMemory(trustStore(before, seen({ meta: { format: newer } })).memory);
const many = Array.from({ length: 70 }, (_, at) => `controller-${at}`);

const table: [string, StoreMemory | undefined, StoreView, string][] = [
  ['the same store', before, seen(), 'trusted'],
  ['the same store at the same revision', before, seen({ revision: 100 }), 'trusted'],
  ['a store seen for the first time', undefined, seen(), 'trusted'],
  [
    'a store seen for the first time, without uid and history',
    undefined,
    seen({ meta: {}, history: 'absent' }),
    'trusted',
  ],

  ['a restore that is not confirmed', before, seen({ meta: { ...raised, restore } }), 'restore_unconfirmed'],
  [
    'a restore that is not confirmed, seen for the first time',
    undefined,
    seen({ meta: { ...raised, restore } }),
    'restore_unconfirmed',
  ],
  ['no meta record', before, seen({ meta: 'absent' }), 'no_meta'],
  ['no meta record, seen for the first time', undefined, seen({ meta: 'absent' }), 'no_meta'],
  ['a broken meta record', before, seen({ meta: 'invalid' }), 'trusted'],
  ['a broken meta record, seen for the first time', undefined, seen({ meta: 'invalid' }), 'trusted'],
  ['a broken meta record in an older state', before, seen({ meta: 'invalid', history: historyOf('a') }), 'older_state'],

  ['the format of this version', before, seen({ meta: { uid: 'one', epoch: 1, format: formatVersion } }), 'trusted'],
  ['a newer format', before, seen({ meta: { uid: 'one', epoch: 1, format: newer } }), 'unsupported_format'],
  ['an older format', before, seen({ meta: { uid: 'one', epoch: 1, format: 2 } }), 'unsupported_format'],
  ['an older format, seen for the first time', undefined, seen({ meta: { format: 1 } }), 'unsupported_format'],
  ['a newer format, seen for the first time', undefined, seen({ meta: { format: newer } }), 'unsupported_format'],
  ['a newer format and a raised epoch', before, seen({ meta: { ...raised, format: newer } }), 'unsupported_format'],
  ['a broken meta record after a newer format', afterNewer, seen({ meta: 'invalid' }), 'unsupported_format'],
  ['a format that has returned', afterNewer, seen(), 'trusted'],

  ['another uid', before, seen({ meta: { uid: 'two', epoch: 1 } }), 'foreign_store'],
  ['another uid and a raised epoch', before, seen({ meta: { uid: 'two', epoch: 2 } }), 'trusted'],
  ['no uid any more', before, seen({ meta: { epoch: 1 } }), 'uid_lost'],
  ['no uid any more and a raised epoch', before, seen({ meta: { epoch: 2 } }), 'trusted'],

  ['a lower revision', unmarked, seen({ revision: 99 }), 'older_state'],
  ['a lower revision and a raised epoch', before, seen({ revision: 3, meta: raised }), 'trusted'],
  ['a lower revision and a lower epoch', unmarked, seen({ revision: 99, meta: { uid: 'one' } }), 'older_state'],
  [
    'a revision that was lower and has grown past the highest seen',
    { ...unmarked, set_back: true },
    seen(),
    'older_state',
  ],
  ['the same with a raised epoch', { ...unmarked, set_back: true }, seen({ meta: raised }), 'trusted'],

  [
    'a backup that has grown past the highest revision seen',
    before,
    seen({ revision: 900, history: historyOf('a', 'b') }),
    'older_state',
  ],
  ['a backup from before the last controller', before, seen({ revision: 900, history: historyOf('a') }), 'older_state'],
  ['a backup from before the first history', before, seen({ revision: 900, history: 'absent' }), 'older_state'],
  ['a backup with a raised epoch', before, seen({ revision: 9, history: historyOf('a'), meta: raised }), 'trusted'],
  [
    'a backup on which a controller without memory works',
    before,
    seen({ revision: 900, history: historyOf('a', 'x', 'x', 'x') }),
    'older_state',
  ],
  [
    'the same, several controllers later',
    before,
    seen({ revision: 900, history: historyOf('a', 'x', 'y', 'z') }),
    'older_state',
  ],
  [
    'a backup from before the first history, on which a controller works',
    before,
    seen({ history: historyOf('x', 'y', 'z') }),
    'older_state',
  ],

  ['changes by the same controller', before, seen({ history: historyOf('a', 'b', 'b', 'b') }), 'trusted'],
  [
    'another controller after days without contact',
    before,
    seen({ history: historyOf('a', 'b', 'b', 'c', 'd', 'c') }),
    'trusted',
  ],
  [
    'so many controllers that the remembered one was dropped',
    before,
    seen({ history: historyOf('a', 'b', 'b', ...many) }),
    'trusted',
  ],
  [
    'the same at a lower revision',
    before,
    seen({ revision: 9, history: historyOf('a', 'b', 'b', ...many) }),
    'older_state',
  ],
  ['the first history of a cluster', unmarked, seen({ history: historyOf('x') }), 'trusted'],
  ['a broken history', before, seen({ history: 'invalid' }), 'trusted'],
  ['a broken history at a lower revision', before, seen({ history: 'invalid', revision: 99 }), 'older_state'],
  [
    'a history that begins again after it was broken',
    before,
    seen({ history: withNewMark('invalid', 'x', 1e12) }),
    'trusted',
  ],

  ['an agent with its Node record', before, seen({ node: 'present' }), 'trusted'],
  ['an agent without its Node record', before, seen({ node: 'absent' }), 'no_node_record'],
  [
    'an agent without its Node record, and a raised epoch',
    before,
    seen({ node: 'absent', meta: raised }),
    'no_node_record',
  ],
  ['an agent with a broken Node record', before, seen({ node: 'invalid' }), 'invalid_node_record'],
];

describe('which store is trusted', () => {
  for (const [name, memory, view, expected] of table) {
    test(`${name}: ${expected}`, () => {
      const trust = trustStore(memory, view);
      assert.equal(trust.trusted ? 'trusted' : trust.refusal.code, expected);
      if (trust.trusted || typeof view.meta === 'string') return;
      // The advice is to raise the epoch if, and only if, that helps.
      const advice = adviceOn(trust.refusal.code, {}, { ...trust.refusal.details }).text;
      const helps = trustStore(trust.memory, { ...view, meta: { ...view.meta, epoch: 9 } }).trusted;
      assert.equal(advice.includes('raise epoch above 1'), helps, advice);
    });
  }
});

describe('the memory of a store', () => {
  const memoryOf = (memory: StoreMemory | undefined, view: StoreView): StoreMemory | undefined =>
    trustStore(memory, view).memory;

  test('the highest revision and the latest mark', () => {
    const mark = { number: 3, id: 'c', changes: 1 };
    assert.deepEqual(memoryOf(before, seen({ history: historyOf('a', 'b', 'b', 'c') })), {
      uid: 'one',
      epoch: 1,
      revision: 101,
      mark,
    });
  });

  test('a broken record changes nothing in it', () => {
    assert.deepEqual(memoryOf(before, seen({ meta: 'invalid', history: 'invalid' })), { ...before, revision: 101 });
  });

  test('a raised epoch resets it', () => {
    const view = seen({ revision: 3, meta: { uid: 'two', epoch: 2 }, history: 'absent' });
    assert.deepEqual(memoryOf({ ...before, set_back: true }, view), { uid: 'two', epoch: 2, revision: 3 });
  });

  test('a store that was set back stays marked as such after its revision has grown', () => {
    const setBack = memoryOf(unmarked, seen({ revision: 99 }));
    assert.equal(trustStore(setBack, seen({ revision: 900 })).trusted, false);
  });

  test('an emptied or foreign store changes nothing, so that the right store is trusted again', () => {
    for (const view of [seen({ meta: 'absent', revision: 1 }), seen({ meta: { uid: 'two' }, revision: 1 })])
      assert.ok(trustStore(memoryOf(before, view), seen()).trusted);
  });

  test('it can be read from a file', () => {
    assert.deepEqual(parseStoreMemory(JSON.parse(JSON.stringify({ ...before, set_back: true, meta: {} }))), {
      ...before,
      set_back: true,
    });
    assert.deepEqual(parseStoreMemory({ cluster_id: 'demo', uid: 'one', epoch: 1, revision: 7, set_back: true }), {
      uid: 'one',
      epoch: 1,
      revision: 7,
      set_back: true,
    });
    for (const value of [null, 7, {}, { epoch: 1 }, { epoch: 1, revision: 'x' }])
      assert.equal(parseStoreMemory(value), undefined);
  });
});
