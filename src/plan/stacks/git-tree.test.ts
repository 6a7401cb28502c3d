import assert from 'node:assert/strict';
import { test } from 'node:test';
import { addListing, findEntry, matchesPattern, type TreeEntry } from './git-tree.ts';

const listing = (...entries: string[]): string =>
  entries.map((entry) => `${entry.replace(' ', ' blob 0a       1\t')}\0`).join('');

function parseTree(text: string): Map<string, TreeEntry> {
  const tree = new Map<string, TreeEntry>();
  addListing(tree, '/repository', text);
  return tree;
}

test('a symlink resolves as on a disk, but only within the tree', async () => {
  const links: Record<string, string> = {
    deep: 'a/b',
    back: 'deep/../f',
    chain: './back',
    out: '../repository/a/f',
    absolute: '/repository/a/f',
    loop: 'loop',
    long: `${'a/../'.repeat(800)}a/f`,
    module: 'sub/x',
  };
  const tree = parseTree(
    listing(
      '040000 a',
      '040000 a/b',
      '100644 a/f',
      '160000 sub',
      ...Object.keys(links).map((name) => `120000 ${name}`),
    ),
  );
  const find = async (name: string) =>
    (await findEntry(tree, `/repository/${name}`, async ({ path }) => links[path.slice(12)] ?? ''))?.path;
  assert.deepEqual(await Promise.all(['deep', 'chain', 'module'].map(find)), [
    '/repository/a/b',
    '/repository/a/f',
    '/repository/sub',
  ]);
  for (const name of ['out', 'absolute', 'loop', 'long', 'a/f/g', 'missing'])
    assert.equal(await find(name), undefined, name);
});

test('a tree that git would not check out is refused', () => {
  for (const entries of [
    ['040000 ..'],
    ['100644 .'],
    ['040000 .GIT'],
    ['100644 a', '100644 a'],
    ['120000 a', '100644 a/b'],
    ['100644 /a'],
  ])
    assert.throws(() => parseTree(listing(...entries)), { code: 'invalid_argument' }, entries.join());
});

test('the limits of a commit include its submodules, whose entries stay below them', () => {
  const half = `100644 blob 0a ${2 ** 29 + 1}\tlarge\0`;
  const withSubmodule = (text: string) => () =>
    addListing(parseTree(half + listing('160000 sub')), '/repository/sub', text);
  assert.throws(withSubmodule(half), { code: 'too_large' });
  assert.throws(withSubmodule(listing('100644 ../other')), { code: 'invalid_argument' });
  assert.doesNotThrow(withSubmodule(listing('100644 large')));
});

test('a star matches within one part of a path', () => {
  const paths = ['a/x/m.json', 'a/x/y/m.json', 'a/m.json', 'LICENSE', 'LICENSE.md', 'aba', 'abba'];
  const matching = (pattern: string): string[] => paths.filter((path) => matchesPattern(path, pattern));
  assert.deepEqual(['a/*/m.json', 'LICENSE*', 'ab*ba'].map(matching), [
    ['a/x/m.json'],
    ['LICENSE', 'LICENSE.md'],
    ['abba'],
  ]);
});
