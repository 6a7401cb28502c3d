// Runs shellcheck on all shell scripts. A file that another one runs with `.` is checked as a part of that one, where
// its variables are known.
// npm has no shellcheck, so without it this only says so. CI installs it first, with `e2e/setup.sh check`.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const patterns = ['*.sh', '*.bash', '.ci/run', '.ci/as-user'];
const listed = execFileSync('git', ['ls-files', '-co', '--exclude-standard', ...patterns], { encoding: 'utf8' });
const files = listed.split('\n').filter(existsSync);

function sourcedBy(file: string): string[] {
  const lines = readFileSync(file, 'utf8').matchAll(/^ *\. (\.\.?\/[\w./-]+)$/gm);
  return [...lines].map(([, path = '']) => join(dirname(file), path));
}

const parts = new Set(files.flatMap(sourcedBy));
const scripts = files.filter((file) => !parts.has(file));

const { error, status } = spawnSync('shellcheck', ['--check-sourced', '--format=gcc', ...scripts], {
  stdio: 'inherit',
});
const isMissing = error !== undefined && 'code' in error && error.code === 'ENOENT';
if (error && !isMissing) throw error;

if (isMissing) process.stderr.write('the shell scripts were NOT checked: shellcheck is missing. CI runs it\n');
else process.exitCode = status ?? 1;
