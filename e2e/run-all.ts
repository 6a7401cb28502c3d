// node e2e/run-all.ts all|failed|status: `all` begins a whole run, and `failed` continues it with the checks and the
// files that have failed or have not run. Each prints the summary of the run; `status` does only that.
// Guarantees: a failed step does not stop the next one. Exits 0 only if the record has a pass for each file.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { findLeft, settingsOf, summarize } from './runner/progress.ts';
import { TestRecord } from './runner/record.ts';
import { filesOf } from './runner/tiers.ts';

const root = join(import.meta.dirname, '..');
const settings = settingsOf(process.env);
const record = new TestRecord(root, settings);
const tiers = ['fast', 'integration', 'real', 'apps'];
/** The record has the checks under this name, as if they were a file. */
const checks = 'make check';

function run(command: string, args: readonly string[]): boolean {
  return spawnSync(command, args, { cwd: root, stdio: 'inherit' }).status === 0;
}

/** The checks always run, because any fix can break them. */
function runWhatIsLeft(): void {
  const sinceMs = performance.now();
  const passed = run('make', ['--no-print-directory', 'check']);
  record.add({ name: checks, files: [checks], passed, seconds: (performance.now() - sinceMs) / 1000 });

  for (const tier of tiers) {
    const left = findLeft(filesOf([tier], root), record.outcomes());
    if (left.length > 0) run(process.execPath, ['e2e/run.ts', ...left]);
  }
}

function main(mode: string | undefined): number {
  const runsTests = mode === 'all' || mode === 'failed';
  if (runsTests ? process.getuid?.() !== 0 : mode !== 'status') {
    process.stderr.write('usage: make test-status, or as root: make test-all, make test-failed\n');
    return 2;
  }

  if (mode === 'all') record.begin();
  if (!record.hasBegun()) {
    const command = `${settings} make test-all`.trim();
    process.stderr.write(`no whole run has begun in this clone. Start one with: ${command}\n`);
    return 1;
  }
  if (runsTests) runWhatIsLeft();

  const files = [checks, ...filesOf(tiers, root)];
  const outcomes = record.outcomes();
  process.stdout.write(`\n${settings && `with ${settings}:\n`}${summarize(files, outcomes)}\n`);
  return findLeft(files, outcomes).length === 0 ? 0 : 1;
}

process.exitCode = main(process.argv[2]);
