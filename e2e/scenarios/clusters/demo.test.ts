// Runs the demo like a new user: as a child process without a terminal, on a machine with only Node.js.
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch, processesNaming } from '#testing/scratch.ts';
import { demoPasses } from '#e2e/scenarios/support.ts';

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../../..', path), 'utf8');

/** Returns the lines of each page's excerpt of the output, without the command. The excerpts are written by hand. */
function readExcerpts(): Record<string, string[]> {
  const [, ...inPicture] = [...read('docs/demo.svg').matchAll(/<text .*?>(.*)<\/text>/g)].map(([, line = '']) => line);
  const inReadme = /^\$ make demo\n(.*?)\n```/ms.exec(read('README.md'))?.[1]?.split('\n') ?? [];
  return { 'docs/demo.svg': inPicture, 'README.md': inReadme };
}

/** Checks that the output has the lines of each excerpt, in their order. */
function assertPagesShow(output: string): void {
  for (const [page, lines] of Object.entries(readExcerpts())) {
    assert.notEqual(lines.length, 0, `${page} has no output of the demo`);
    let at = 0;
    for (const line of lines.flatMap((whole) => whole.split('…'))) {
      at = output.indexOf(line, at);
      assert.notEqual(at, -1, `${page} shows a line that the demo does not print there: ${line}\n${output}`);
    }
  }
}

test('the demo passes all checks on a machine with only Node.js, and leaves nothing behind', async () => {
  const scratch = await createScratch('bare');
  const programs = join(scratch.dir, 'bin');
  const temporary = join(scratch.dir, 'tmp');
  for (const dir of [programs, temporary]) mkdirSync(dir);
  symlinkSync(process.execPath, join(programs, 'node'));
  assertPagesShow(await demoPasses('dev', { PATH: programs, TMPDIR: temporary }));
  assert.deepEqual(readdirSync(temporary), [], 'no directory is left');
  assert.deepEqual(processesNaming(temporary), [], 'no process is left');
  await scratch.close();
});
