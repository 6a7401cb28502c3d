// An imported .env has the values that Docker Compose gives a container.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import fc from '#model/testing/fast-check.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { importEnvFile } from './env-file.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-env-file-'));
after(() => rmSync(directory, { recursive: true }));

/** Returns the variables of each text, as Docker Compose reads them, and what it has printed besides. */
function readWithCompose(texts: readonly string[]): { found: Record<string, string>[] | undefined; stderr: string } {
  for (const [at, text] of texts.entries()) writeFileSync(join(directory, `${at}.env`), text);
  const services = Object.fromEntries(texts.map((_, at) => [`s${at}`, { image: 'a', env_file: `${at}.env` }]));
  writeFileSync(join(directory, 'compose.yaml'), JSON.stringify({ services }));
  const options = { cwd: directory, env: {}, encoding: 'utf8' } as const;
  const { status, stderr, stdout } = spawnSync(condaProgram('docker-compose'), ['config', '--format=json'], options);
  if (status !== 0) return { found: undefined, stderr };

  // Its output is a compose file, in which each dollar sign is doubled.
  const printed = JSON.parse(stdout.replaceAll('$$', '$')).services;
  return { found: texts.map((_, at) => printed[`s${at}`].environment ?? {}), stderr };
}

function assertSame(texts: readonly string[]): void {
  const { found, stderr } = readWithCompose(texts);
  assert.equal(stderr, '');
  for (const [at, text] of texts.entries()) assert.deepEqual(importEnvFile(text), found?.[at], JSON.stringify(text));
}

test('quotes, comments, escapes, line breaks and earlier variables have the meaning that they have for Compose', () => {
  assertSame([
    '# a comment\n\nA=1\nexport B=2\n  C = 3 \nD: 4\nE=\nF=""\nBARE\n',
    '\uFEFFA=1\r\nB="2"\r\nC=3 # three\r\n\r\n# end\r\n',
    'A=a#b\nB=a #b\nC="a #b" # c\nD= # e\nE=\'a\'#b\nF=a\t#b',
    'KEY="-----BEGIN KEY-----\nAAAA==\n-----END KEY-----\n"\nNEXT=1',
    "KEY='one\r\n# two\nB=3\n'",
    String.raw`A="a\nb\tc\r\\n\"\$B\q\a\b\f\v\0101"`,
    String.raw`A='a\nb $B \' \\ "'`,
    String.raw`A=C:\new\table "x" 'y'`,
    'NAME=Shop\nFROM="${NAME} <a@b>"\nURL=$NAME/x\nD=${NONE:-a b}\nE=${NAME:+set}\nF=a$$b\nG=5$\nH=$1',
    'A=1\nA=${A}2',
    'spring.datasource.url=jdbc:postgresql://db/a?b=c&d=e\nlog-level=€ 🙂\n__proto__=1',
    'JSON={"a": [1, "b"]}\nBASE64=AAA==',
  ]);
});

test('a file that Compose refuses, or warns about, is refused', () => {
  for (const text of ['A B=1', 'A="open\nB=1', "A='open", 'A=${B', 'A=${B:?}', 'A=pa$word', '{"A":1}']) {
    assert.notEqual(readWithCompose([text]).stderr, '', text);
    assert.throws(() => importEnvFile(text), { code: 'invalid_argument' }, text);
  }
});

test('each random file is refused, or has the values of Compose', async () => {
  const pieces = [...'"\'\\ \t#=:$}an0é\n'.split(''), '\r\n', ' #', '${A}', '$A', '${C:-', '\nB=', '\nexport C='];
  const value = fc.array(fc.constantFrom(...pieces), { maxLength: 8 }).map((parts) => parts.join(''));
  const file = fc
    .tuple(fc.constantFrom('', '"', "'"), value)
    .map(([quote, text]) => `A=1\nX=${quote}${text}${quote}\n`);
  const texts = await fc.sample(file, { numRuns: 2000 });
  const accepted = [...new Set(texts)].filter((text) => unlessThrown(() => importEnvFile(text)));
  assert.ok(accepted.length > 300);
  assertSame(accepted);
});
