// The check of links, in a repository with one fault of each kind.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';

const files = {
  '.gitignore': 'dist/',
  'dist/built.txt': '',
  'docs/guides/a.md': [
    '# A',
    "## The node's `agent.toml`",
    '## Limits',
    '## Limits',
    '```sh\n# Comment\n[no link](missing.md)\n```',
    '[1](#the-nodes-agenttoml) [2](a.md#limits-1) [3](../guides/) [4](https://example.com/docs/missing.md)',
    '[5](#comment)',
    '| head |\n|---|\n| [6](b.md) |',
  ].join('\n\n'),
  'docs/index.md': '- [A](guides/a.md): about [another page](unlisted.md)\n- [Decisions](adr/)',
  'docs/adr/1.md': '# 1',
  'docs/unlisted.md': '# Unlisted',
  'README.md': '<img src="docs/missing.png">\n\n[7](docs/guides/a.md#limits-2) [8](dist/built.txt)',
  'src/advice.ts': "'See docs/guides/a.md#limits.'\n'See docs/guides/a.md#renamed'",
};

test('a missing file, heading or line of the index fails the check of links, with its place', () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'links-'));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root.path, name)), { recursive: true });
    writeFileSync(join(root.path, name), `${text}\n`);
  }
  execFileSync('git', ['init', '--quiet'], { cwd: root.path });
  const { status, stdout } = spawnSync(process.execPath, [join(import.meta.dirname, '../.ci/links.ts')], {
    cwd: root.path,
    encoding: 'utf8',
  });
  assert.deepEqual(stdout.trimEnd().split('\n'), [
    'README.md:1: docs/missing.png does not exist',
    'README.md:3: docs/guides/a.md has no heading for #limits-2',
    'README.md:3: dist/built.txt does not exist',
    'docs/guides/a.md:16: docs/guides/a.md has no heading for #comment',
    'docs/guides/a.md:20: docs/guides/b.md does not exist',
    'src/advice.ts:2: docs/guides/a.md has no heading for #renamed',
    'docs/index.md: add a line for docs/unlisted.md',
  ]);
  assert.equal(status, 1);
});
