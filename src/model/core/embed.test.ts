import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { embed } from './embed.ts';
import { withVariables } from './shell-word.ts';

const run = (shell: string, script: string): string => execFileSync(shell, ['-ec', script], { encoding: 'utf8' });

test('an embedded script runs without the files that it names, and has no comment lines', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-embed-'));
  const query = `SELECT '$&', "$HOME", '\\n'`;
  mkdirSync(join(directory.path, 'kind'));
  const files = {
    'kind/main.sh': '#!/bin/sh\n# A comment.\n. ../common.sh\n  # Another one.\nshow\n',
    'common.sh': 'show() { printf %s "$(cat ./query.sql)"; }\n',
    'query.sql': `-- A comment.\n${query}\n`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory.path, name), text);

  const script = embed({ url: pathToFileURL(join(directory.path, 'module.ts')).href }, './kind/main.sh');
  assert.equal(run('sh', script), query);
  assert.doesNotMatch(script, /#|comment/);
});

test('a script gets each value unchanged, and the programs that it starts get none', () => {
  const text = `it's $(echo run) \`echo run\` "\\n" ~\nsecond line`;
  const script = 'printf "%s|" "$text" "$count" "$yes" "$no" "$absent"; printenv text || true';
  const variables = { text, count: 0, yes: true, no: false, absent: undefined };
  assert.equal(run('sh', withVariables(script, variables)), `${text}|0|1|||`);
  assert.equal(run('bash', withVariables('printf "%s|" "${list[@]}"', { list: ['a b', text] })), `a b|${text}|`);
});
