import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { commandLine } from './command-line.ts';

test('a shell reads the same arguments from the line', () => {
  const command = ['printf', '%s\\n', 'plain', '', "it's", '$HOME `id` "*"', 'a  b', '~', '-x;y&', '\\'];
  assert.equal(
    execFileSync('/bin/sh', ['-c', commandLine(command)], { encoding: 'utf8' }),
    `${command.slice(2).join('\n')}\n`,
  );
});
