// Checks that every photoncloud-ctl command in a text for operators exists.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { findKind } from '#ops/store/kinds.ts';
import { runHere } from '#cli/testing/run.ts';

/** The usage line of a command: `photoncloud-ctl node uncordon [options] <node>`; without one, the error. */
async function usageOf(words: readonly string[]): Promise<string> {
  const { printed, ended } = runHere([...words, '--help'], { env: {} });
  await ended;
  return /Usage: (.*)/.exec(printed.out)?.[1] ?? printed.err;
}

test('every command in a text exists in the program, and names a kind of record if it needs one', async () => {
  const root = new URL('../../', import.meta.url).pathname;
  const files = globSync('{src,agent,controller,mesh-agent}/**/*.ts', { cwd: root }).filter(
    (file) => !/\.test\.ts$|\/testing\//.test(file),
  );
  const named = new Set(
    files.flatMap(
      (file) => readFileSync(root + file, 'utf8').match(/(?<=photoncloud-ctl )[a-z][\w/-]*( [\w/-]+){0,2}/g) ?? [],
    ),
  );
  assert.ok(named.size > 15, [...named].join());
  for (const text of named) {
    const words = text.split(' ');
    const usage = await usageOf(words);
    assert.doesNotMatch(usage, /\[command\]|To list the commands/, `photoncloud-ctl ${text} is no command`);
    const takesKindOfRecord = usage.includes('<kind>') && !usage.includes(' activity ');
    if (takesKindOfRecord && words[1] !== undefined && words[1] !== 'KIND')
      assert.ok(findKind(words[1]), `photoncloud-ctl ${text} names no kind`);
  }
});
