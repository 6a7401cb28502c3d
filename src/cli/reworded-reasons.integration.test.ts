import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { test } from 'node:test';
import { promisify } from 'node:util';

const program = fileURLToPath(import.meta.resolve('#cli/testing/decisions.ts'));
const reword = import.meta.resolve('#model/testing/reword-reasons.ts');

async function decisions(...options: string[]): Promise<[what: string, decided: unknown][]> {
  const { stdout } = await promisify(execFile)(process.execPath, [...options, program], { maxBuffer: 256 * 1024 ** 2 });
  return JSON.parse(stdout) as [string, unknown][];
}

test('random sentences in the catalog of reasons change no decision, state or exit code', async () => {
  const [real, random] = await Promise.all([decisions(), decisions('--import', reword)]);
  assert.ok(real.length > 100, `${real.length} decisions`);
  for (const [at, decided] of real.entries()) assert.deepEqual(random[at], decided);
  assert.equal(random.length, real.length);
});
