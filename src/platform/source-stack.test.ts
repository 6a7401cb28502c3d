import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createLog } from './log.ts';
import { sourceStack } from './source-stack.ts';

/** Returns a program whose second line has code of a.ts:1 from column 1, and of b.ts:21 from column 11. */
async function programWithMap(t: TestContext): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-map-'));
  t.after(() => rm(dir, { recursive: true }));
  const program = join(dir, 'photoncloud-agent');
  await writeFile(`${program}.map`, JSON.stringify({ sources: ['a.ts', 'b.ts'], mappings: ';AAAA,UCoBA;ADFA' }));
  return program;
}

function errorAt(positions: string[], message = 'failed'): Error {
  const stack = [`Error: ${message}`, ...positions.map((position) => `    at run (${position})`)].join('\n');
  return Object.assign(new Error(message), { stack });
}

test('positions in a program become those of its sources, and others stay', async (t) => {
  const program = await programWithMap(t);
  const others = [`${program}:1:5`, '/nowhere/photoncloud-agent:2:1', 'node:events:1:2'];
  const error = errorAt([`${program}:2:10`, `file://${program}:2:11`, `${program}:3:1`, ...others]);

  assert.equal(sourceStack(error), errorAt(['a.ts:1', 'b.ts:21', 'a.ts:19', ...others]).stack);
});

test('an error that recurs needs no map, and the log has its translated stack', async (t) => {
  const program = await programWithMap(t);
  const err = errorAt([`${program}:2:11`]);
  sourceStack(err);
  await rm(`${program}.map`);

  const lines: string[] = [];
  const destination = { write: (line: string) => void lines.push(line) };
  createLog({ name: 'test', format: 'json', level: 'info', destination }).error({ err }, 'failed');
  assert.match(lines.join(), /at run \(b\.ts:21\)/);
});

test('a position in the message is not translated', async (t) => {
  const error = errorAt([], `unknown name\n    at run (${await programWithMap(t)}:2:11)`);
  assert.equal(sourceStack(error), error.stack);
});
