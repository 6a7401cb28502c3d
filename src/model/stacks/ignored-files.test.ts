import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileFilterOf } from './ignored-files.ts';

const paths = 'a.log a+b.txt docs/a.log docs/b.html docs/deep/c.html docs/notes notes/a.html x1'.split(' ');

function sentWith(texts: Record<string, string>): string[] {
  const { sends } = fileFilterOf((path) => texts[path]);
  return paths.filter((path) => sends(path));
}

test('without a Dockerfile, the same files are sent as git would add', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'ignored-'));
  const git = (...args: string[]): string => String(execFileSync('git', args, { cwd: root.path }));
  git('init', '--quiet');
  for (const path of paths) {
    await mkdir(dirname(join(root.path, path)), { recursive: true });
    await writeFile(join(root.path, path), '');
  }

  const rules = [
    '*.log',
    '/*.log\r\n',
    'notes/',
    'notes',
    'docs/*.html',
    'docs/**/*.html',
    'docs/**',
    '**/deep',
    'a+b.*',
  ];
  const exceptions = ['*\n!*/\n!*.html', 'docs\n!docs/b.html', '*.log\n!docs/a.log', '# x1\nx[!0-9]\n[z-a]', '?[0-9]'];
  for (const top of [...rules, ...exceptions])
    for (const nested of ['', '!a.log\n/b.html']) {
      const texts = { '.gitignore': top, 'docs/.gitignore': nested };
      for (const [path, text] of Object.entries(texts)) await writeFile(join(root.path, path), text);
      const added = git('ls-files', '--others', '--exclude-per-directory=.gitignore').split('\n');
      const expected = paths.filter((path) => added.includes(path));
      assert.deepEqual(sentWith(texts), expected, JSON.stringify(texts));
    }
});

test("with a Dockerfile only .dockerignore counts, whose patterns begin at the top and may except a directory's file", () => {
  const ignoredBy = (rules: string): string[] => {
    const sent = sentWith({ Dockerfile: '', '.gitignore': '*', '.dockerignore': rules });
    return paths.filter((path) => !sent.includes(path));
  };
  assert.deepEqual(ignoredBy('*.log\n./notes/'), ['a.log', 'notes/a.html']);
  assert.deepEqual(ignoredBy('**/*.log'), ['a.log', 'docs/a.log']);
  assert.deepEqual(ignoredBy('/docs\n!docs/deep\n!docs/*.html'), ['docs/a.log', 'docs/notes']);
});
