// Tests that need etcd, Docker, Caddy, OpenSSL, network namespaces or root are named `*.real.test.ts`. All others run
// anywhere.
// Guarantees: if a test with another name starts such a part, it fails with an error that explains the rule.
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

const realTest = /\.real\.test\.ts$/;
const anyTest = /\.test\.ts$/;

export const needsRealParts = (file: string): boolean => realTest.test(file);

/** Whether this process runs a test that must pass on a machine with npm only. */
export const isHermetic = (main = process.argv[1] ?? ''): boolean => anyTest.test(main) && !needsRealParts(main);

const rule = 'tests on real parts are named *.real.test.ts, all others must run on a machine with npm only';

/** Call this before the start of a real part. */
export function startsRealPart(part: string): void {
  const [, main = ''] = process.argv;
  if (isHermetic(main)) throw new Error(`${basename(main)} starts ${part}: ${rule}`);
}

/**
 * The path of a program that e2e/conda.sh lists. Throws if it is not installed. A smoke test must not use one.
 */
export function condaProgram(name: string): string {
  startsRealPart(name);
  return execFileSync(join(import.meta.dirname, '../../e2e/conda.sh'), [name], {
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();
}

const refusalFile = '.refuse';

/** Whether a program of the PATH is one that `hermeticPath` hides. */
export const isRefused = (path: string): boolean => basename(realpathSync(path)) === refusalFile;

/**
 * Creates a directory with a failing command for each real part, and returns a PATH in which they hide the installed
 * ones.
 */
export function hermeticPath(dir: string): string {
  const commands = execFileSync(join(import.meta.dirname, '../../e2e/setup.sh'), ['list'], { encoding: 'utf8' });
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const refusal = join(dir, refusalFile);
  writeFileSync(refusal, `#!/bin/sh\necho "a test runs \${0##*/}: ${rule}" >&2\nexit 127\n`);
  chmodSync(refusal, 0o755);
  for (const command of commands.trim().split('\n')) symlinkSync(refusal, join(dir, command));
  return `${dir}:${process.env['PATH']}`;
}
