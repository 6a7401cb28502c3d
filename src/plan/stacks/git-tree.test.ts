import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findEntry, matchesPattern, parseTree } from './git-tree.ts';

const listing = (...entries: string[]): string =>
  entries.map((entry) => `${entry.replace(' ', ' blob 0a       1\t')}\0`).join('');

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

test('a star matches within one part of a path', () => {
  const paths = ['a/x/m.json', 'a/x/y/m.json', 'a/m.json', 'LICENSE', 'LICENSE.md', 'aba', 'abba'];
  const matching = (pattern: string): string[] => paths.filter((path) => matchesPattern(path, pattern));
  assert.deepEqual(['a/*/m.json', 'LICENSE*', 'ab*ba'].map(matching), [
    ['a/x/m.json'],
    ['LICENSE', 'LICENSE.md'],
    ['abba'],
  ]);
});
