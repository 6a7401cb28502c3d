// Runs the demo like a new user: as a child process without a terminal, on a machine with only Node.js.
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch, processesNaming } from '#e2e/harness/scratch.ts';
import { demoPasses } from '#e2e/scenarios/support.ts';

/**
 * Checks that the output has the lines of docs/demo.svg, in their order. The picture is written by hand, and starts
 * with the command.
 */
function assertPictureShows(output: string): void {
  const picture = readFileSync(join(import.meta.dirname, '../../../docs/demo.svg'), 'utf8');
  const [, ...lines] = [...picture.matchAll(/<text .*?>(.*)<\/text>/g)].map(([, line = '']) => line);
  assert.notEqual(lines.length, 0);
  let at = 0;
  for (const line of lines.flatMap((one) => one.split('…'))) {
    at = output.indexOf(line, at);
    assert.notEqual(at, -1, `docs/demo.svg shows a line that the demo does not print there: ${line}\n${output}`);
  }
}

test('the demo passes all checks on a machine with only Node.js, and leaves nothing behind', async () => {
  const scratch = await createScratch('bare');
  const [programs, temporary] = [join(scratch.dir, 'bin'), join(scratch.dir, 'tmp')];
  for (const dir of [programs, temporary]) mkdirSync(dir);
  symlinkSync(process.execPath, join(programs, 'node'));
  assertPictureShows(await demoPasses('dev', { PATH: programs, TMPDIR: temporary }));
  assert.deepEqual(readdirSync(temporary), [], 'no directory is left');
  assert.deepEqual(processesNaming(temporary), [], 'no process is left');
  await scratch.close();
});
