import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { embeddedScripts } from '#build.ts';

/** Runs a module in a process that Node.js denies every file and every child process. */
async function runConfined(contents: string): Promise<{ status: number | null; stdout: string; stderr: string }> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    plugins: [embeddedScripts],
    write: false,
    platform: 'node',
    format: 'esm',
    external: ['bufferutil', 'utf-8-validate'],
    banner: { js: 'const require = process.getBuiltinModule;' },
  });
  const input = outputFiles[0]?.text ?? '';
  // A script from stdin may read its working directory.
  const cwd = mkdtempSync(join(tmpdir(), 'photoncloud-ops-'));
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--permission', '--input-type=module'], {
    input,
    encoding: 'utf8',
    env: {},
    cwd,
  });
  rmdirSync(cwd);
  return { status, stdout, stderr };
}

test('every operation runs without a terminal or a file system, on plain data', async () => {
  const tours = readdirSync(join(import.meta.dirname, 'testing/tours')).map(
    (file) => `(await import('./testing/tours/${file}')).tour`,
  );
  const ended = await runConfined(`import { runTours } from './testing/tour.ts'; await runTours([${tours.join()}]);`);
  assert.deepEqual(ended, { status: 0, stdout: '', stderr: '' });
});

test('the confined process cannot read a file', async () => {
  const { stderr } = await runConfined(`require('node:fs').readFileSync(${JSON.stringify(import.meta.filename)});`);
  assert.match(stderr, /ERR_ACCESS_DENIED/);
});
