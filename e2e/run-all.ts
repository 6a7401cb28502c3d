// node e2e/run-all.ts all|failed|status: runs the checks and those tests of a whole run that are left, and prints its
// summary.
// `all` leaves out what has passed on this tree, `failed` what has passed since the latest `all` began. `status` runs
// nothing.
// Guarantees: a failed step does not stop the next one. Exits 0 only if the record has a pass for each file.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { checks, leftOf, settingsOf, sinceStart, summaryOf, type Task } from './runner/progress.ts';
import { TestRecord } from './runner/record.ts';
import { filesOf } from './runner/tiers.ts';

const root = join(import.meta.dirname, '..');
const record = new TestRecord(root);
const settings = settingsOf(process.env);
const tiers = ['fast', 'integration', 'real', 'apps'];
const tasksOf = (tier: string): Task[] => filesOf([tier], root).map((file) => ({ file, settings }));
const checkTask = { file: checks, settings };

function run(command: string, args: readonly string[]): boolean {
  return spawnSync(command, args, { cwd: root, stdio: 'inherit' }).status === 0;
}

function runChecks(): void {
  const [tree, since] = [record.workingTree(), performance.now()];
  const passed = run('make', ['--no-print-directory', 'check']);
  const seconds = (performance.now() - since) / 1000;
  record.add(tree, {
    name: checks,
    files: [checks],
    settings,
    passed,
    seconds,
    hasTreeChanged: record.workingTree() !== tree,
  });
}

function main(mode: string | undefined): number {
  if ((mode !== 'all' && mode !== 'failed' && mode !== 'status') || (mode !== 'status' && process.getuid?.() !== 0)) {
    process.stderr.write('usage: make test-status, or as root: make test-all, make test-failed\n');
    return 2;
  }
  if (mode === 'all') record.add(record.workingTree(), { start: settings });
  const trees = sinceStart(record.history().trees, settings);
  if (trees.length === 0) {
    const command = `${settings} make test-all`.trim();
    process.stderr.write(`no whole run has begun in this clone. Start one with: ${command}\n`);
    return 1;
  }
  if (mode !== 'status') {
    if (leftOf([checkTask], trees, mode).length > 0) runChecks();
    for (const tier of tiers) {
      const files = leftOf(tasksOf(tier), trees, mode).map(({ file }) => file);
      if (files.length > 0) run(process.execPath, ['e2e/run.ts', ...files]);
    }
  }
  const end = record.history();
  const [tasks, counted] = [[checkTask, ...tiers.flatMap(tasksOf)], sinceStart(end.trees, settings)];
  process.stdout.write(`\n${settings && `with ${settings}:\n`}${summaryOf(tasks, counted, end.isCommitted)}\n`);
  return leftOf(tasks, counted, 'failed').length === 0 ? 0 : 1;
}

process.exitCode = main(process.argv[2]);
