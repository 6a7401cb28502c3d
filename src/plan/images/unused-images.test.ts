import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { assignment, nodeState } from '#plan/loops/node/testing/fixtures.ts';
import { type ImageFacts, stillPulled, unusedImages } from './unused-images.ts';
import type { PulledImage, StoredImage } from '#plan/core/node/images-view.ts';

const hourMs = 3_600_000;
const nowMs = 1000 * hourMs;
const digest = (name: string): string => `${name}@sha256:${'0'.repeat(64)}`;

function stored(id: string, change: Partial<StoredImage> = {}): StoredImage {
  return { id, names: [`${id}:1`, digest(id)], sizeBytes: 1, usedBy: 'none', ...change };
}

function pulled(id: string, unusedH: number, names = [`${id}:1`]): PulledImage {
  return { id, names, usedAtMs: nowMs - unusedH * hourMs };
}

const settings = { remove: true, keep_h: 168, keep_at_least_h: 1, disk_percent: 80 };
const disk = (percent: number) => ({ path: '/var/lib/docker', used_bytes: percent, free_bytes: 100 - percent });

function removed(facts: Partial<ImageFacts>): string[] {
  const all: ImageFacts = { pulled: [], stored: [], needed: new Set(), disk: disk(50), settings, nowMs, ...facts };
  return unusedImages(all).map(({ id }) => id);
}

test('images that no container has used for a week go, those with the oldest use first', () => {
  const facts = {
    stored: ['new', 'old', 'older', 'running'].map((id) => stored(id, id === 'running' ? { usedBy: 'cluster' } : {})),
    pulled: [pulled('new', 167), pulled('old', 168), pulled('older', 900), pulled('running', 900)],
  };
  assert.deepEqual(removed(facts), ['older', 'old']);
  assert.deepEqual(
    removed({ ...facts, needed: new Set([digest('older')]) }),
    ['old'],
    'a kept revision needs the other one',
  );
  assert.deepEqual(
    removed({ ...facts, needed: new Set(['older']) }),
    ['old'],
    'a service names the other one by its id',
  );
});

test('above the limit of the disk, younger images go too, but none that was just pulled', () => {
  const facts = {
    stored: ['a', 'b', 'c'].map((id) => stored(id)),
    pulled: [pulled('a', 0.9), pulled('b', 1), pulled('c', 2)],
  };
  assert.deepEqual(removed({ ...facts, disk: disk(81) }), ['c', 'b']);
  assert.deepEqual(removed({ ...facts, disk: disk(80) }), []);
  assert.deepEqual(removed({ ...facts, disk: undefined }), [], 'an unknown disk is not a full one');
  const longer = { ...settings, keep_h: 0, keep_at_least_h: 2 };
  assert.deepEqual(removed({ ...facts, settings: longer }), ['c'], 'keep_at_least_h always holds');
});

test('an image is removed only if this agent has pulled every name of it, and can pull it again', () => {
  const cases: [string, Partial<StoredImage>, string[], boolean][] = [
    ['pulled by its tag', {}, ['a:1'], true],
    ['pulled by its digest', { names: [digest('a')] }, [digest('a')], true],
    ['the same name, spelled in full', {}, ['docker.io/library/a:1'], true],
    ['the operator has tagged it', { names: ['a:1', 'mine:1', digest('a')] }, ['a:1'], false],
    ['the operator has pulled its tag later', {}, [digest('a')], false],
    ['another name was pulled by another program', { names: ['a:1', digest('a'), digest('b')] }, ['a:1'], false],
    ['it has no digest at a registry', { names: ['a:1'] }, ['a:1'], false],
    ['it has no name', { names: [] }, ['a:1'], false],
  ];
  for (const [what, change, names, goes] of cases)
    assert.deepEqual(
      removed({ stored: [stored('a', change)], pulled: [pulled('a', 900, names)] }),
      goes ? ['a'] : [],
      what,
    );
  assert.deepEqual(removed({ stored: [stored('a')] }), [], 'not pulled by this agent');
});

test('an image that another program has used is no longer the own one, even after that program has left', () => {
  const own = [pulled('a', 900), pulled('b', 900), pulled('gone', 900), pulled('ahead', -50)];
  const all = [stored('a', { usedBy: 'others' }), stored('b', { usedBy: 'cluster' }), stored('ahead')];
  const left = stillPulled(own, all, nowMs);
  assert.deepEqual(
    left.map(({ id, usedAtMs }) => [id, usedAtMs]),
    [
      ['b', nowMs],
      ['ahead', nowMs],
    ],
  );
  assert.deepEqual(removed({ pulled: left, stored: [stored('a')] }), []);
});

const removals = (change: Partial<NodeSnapshot>): NodeAction[] => {
  const unusedImage = { ...stored('old'), usedAtMs: 0 };
  return planNode(nodeState({ unusedImage, ...change })).actions.filter(({ kind }) => kind === 'remove_image');
};

test('the node removes an unused image by its names, unless an instance is starting or may need it', () => {
  const [action] = removals({});
  assert.ok(action?.kind === 'remove_image');
  assert.deepEqual([action.image, action.names], ['old', ['old:1', digest('old')]]);
  assert.equal(action.reason, 'no container has used it since 1970-01-01T00:00:00.000Z');
  const needing = { ...assignment('web-0'), run: { driver: 'docker' as const, image: 'docker.io/old:1' } };
  assert.deepEqual(removals({ busy: new Set(['instance/web/web-0']) }), []);
  assert.deepEqual(removals({ assignments: [assignment('web-0')] }), [], 'this plan creates an instance');
  assert.deepEqual(removals({ leaving: [needing] }), []);
  assert.deepEqual(removals({ trustLevel: 'frozen' }), []);
  assert.equal(removals({ busy: new Set(['caddy']) }).length, 1);
});

test('a pushed image goes like a pulled one, and sooner if they are many; never while it is needed or new', () => {
  const pushed = (id: string): StoredImage => stored(id, { names: [`pushed:${id}`], isPushed: true });
  const facts = { stored: ['new', 'recent', 'old', 'needed'].map(pushed), needed: new Set(['needed']) };
  const times = [pulled('new', 0.9, []), pulled('recent', 2, []), pulled('old', 168, []), pulled('needed', 900, [])];
  assert.deepEqual(removed({ ...facts, pulled: times }), ['old']);
  const many = Array.from({ length: 128 }, (_, at) => pushed(`other-${at}`));
  assert.deepEqual(removed({ ...facts, stored: [...facts.stored, ...many], pulled: times }), ['old', 'recent']);
});

test('the images of a stack that builds often go after an hour, before it reaches its limit; those of others stay', () => {
  const removedOf = (count: number): string[] => {
    const owners = ['blog', ...Array.from({ length: count }, () => 'shop')];
    return removed({
      stored: owners.map((stack, at) => stored(`${stack}-${at}`, { isPushed: true })),
      pulled: owners.map((stack, at) => ({ ...pulled(`${stack}-${at}`, at < 2 ? 2 : 0), stacks: [stack] })),
    });
  };
  assert.deepEqual([removedOf(64), removedOf(65)], [[], ['shop-1']]);
});
