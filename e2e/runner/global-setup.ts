// Prepares what all tests share: the built programs and, for tests on real parts, one Docker engine with its images.
// Each test file finds the engine through DOCKER_HOST. A file that runs alone starts its own engine.
// REWORD=1 replaces all texts of reasons by random words, in the programs and in the tests, to prove that no program
// parses them.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Plugin } from 'esbuild';
import { buildPrograms } from '#build.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { isReworded, programDir } from '#testing/programs.ts';
import { ensureImages } from '#testing/images.ts';

let engine: DockerEngineHandle | undefined;

const rewordedRow = fileURLToPath(import.meta.resolve('#model/testing/reworded-row.ts'));
/** Changes a bundle in the same way as `reword-reasons.ts` changes a process. */
const rewordReasons: Plugin = {
  name: 'reword-reasons',
  setup(build) {
    build.onResolve({ filter: /\/reason-row\.ts$/ }, ({ importer }) =>
      importer === rewordedRow ? undefined : { path: rewordedRow },
    );
  },
};

export async function globalSetup(needsDocker: boolean): Promise<void> {
  // Not with the flags of a make that has started the runner: its job slots are not passed on.
  execFileSync('make', ['--silent', '--old-file=node_modules/.setup', 'build'], {
    cwd: join(import.meta.dirname, '../..'),
    env: { ...process.env, MAKEFLAGS: '' },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  if (isReworded) {
    await buildPrograms(programDir, undefined, [rewordReasons]);
    process.env['NODE_OPTIONS'] = `--import=${import.meta.resolve('#model/testing/reword-reasons.ts')}`;
  }
  if (!needsDocker) return;
  // Dozens of etcd and Docker processes share the processors: their idle threads would spin.
  process.env['GOMAXPROCS'] = '1';
  engine = await ensureDocker();
  await ensureImages(engine);
  process.env['DOCKER_HOST'] = `unix://${engine.socketPath}`;
}

export async function globalTeardown(): Promise<void> {
  await engine?.stop();
}
