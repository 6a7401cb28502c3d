// Decides from recorded results which tests of a whole run are left, and what the run has shown.
// Guarantees: a result counts only with the same settings, and only on the trees since the run began.

/** The result of one process. */
export interface Outcome {
  /** A file, or the folder of the files. */
  name: string;
  files: string[];
  /** See `settingsOf`. */
  settings: string;
  passed: boolean;
  seconds: number;
  /** The working tree changed while the tests ran, so they may have read other files. */
  hasTreeChanged: boolean;
}

/** What is known about one content of the repository. */
export interface Tree {
  /** The commit, or a description of the working tree. */
  label: string;
  /** The settings of each whole run that began on it. */
  starts: string[];
  /** Oldest first. */
  outcomes: Outcome[];
}

/** A file that must pass with these settings. */
export interface Task {
  file: string;
  settings: string;
}

/** The checks read all sources, so their result counts only on its own tree. */
export const checks = 'make check';

/** Environment variables that change what tests do. */
const variables = ['SYSTEM', 'STORE', 'SEED', 'SOAK', 'REWORD', 'UPDATE', 'NODE_OPTIONS', 'CHECK_PERF'];
const sizes = ['FAULTS_ROWS', 'FAULTS_S', 'FUZZ_S', 'KILLS', 'LARGE_MB', 'LEAF_S', 'ROTATION_S', 'RUNS', 'SOAK_S'];

/** Returns those environment variables that change what tests do, as `SYSTEM=debian-12 REWORD=1`. */
export const settingsOf = (env: Readonly<Record<string, string | undefined>>): string =>
  [...variables, ...sizes].flatMap((name) => (env[name] ? [`${name}=${env[name]}`] : [])).join(' ');

/**
 * Returns the trees since the latest whole run with these settings began, or none. Both lists start with the working
 * tree.
 */
export const sinceStart = (history: readonly Tree[], settings: string): Tree[] =>
  history.slice(0, history.findIndex(({ starts }) => starts.includes(settings)) + 1);

interface Latest {
  outcome: Outcome;
  tree: Tree;
  /** It has also failed on this tree. */
  hasFailed: boolean;
}

function latestOf({ file, settings }: Task, trees: readonly Tree[]): Latest | undefined {
  for (const tree of file === checks ? trees.slice(0, 1) : trees) {
    const outcomes = tree.outcomes.filter((one) => one.settings === settings && one.files.includes(file));
    const outcome = outcomes.at(-1);
    if (outcome) return { outcome, tree, hasFailed: outcomes.some(({ passed }) => !passed) };
  }
  return undefined;
}

/**
 * Returns the tasks that must run: with `all`, until each has passed on the unchanged working tree; with `failed`, on
 * any of the trees.
 */
export function leftOf(tasks: readonly Task[], trees: readonly Tree[], mode: 'all' | 'failed'): Task[] {
  return tasks.filter((task) => {
    const latest = latestOf(task, trees);
    return !latest?.outcome.passed || (mode === 'all' && (latest.tree !== trees[0] || latest.outcome.hasTreeChanged));
  });
}

const shown = { slowest: 15, missing: 10 };
const titleOf = (name: string, settings: string): string => `${settings} ${name}`.trim();
const section = (title: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : [`${title}:`, ...lines.map((line) => `  ${line}`)];

/**
 * Describes a whole run; its last line is the verdict. `trees`: from `sinceStart`. `isCommitted`: the working tree
 * equals its commit.
 */
export function summaryOf(tasks: readonly Task[], trees: readonly Tree[], isCommitted: boolean): string {
  const found = tasks.flatMap((task) => latestOf(task, trees) ?? []);
  const titlesOf = (isMeant: (latest: Latest) => boolean): string[] => [
    ...new Set(
      found.filter(isMeant).map(({ outcome, tree }) => `${titleOf(outcome.name, outcome.settings)} (${tree.label})`),
    ),
  ];
  const slowest = [...new Set(found.map(({ outcome }) => outcome))]
    .sort((one, other) => other.seconds - one.seconds)
    .slice(0, shown.slowest);
  const missing = tasks.filter((task) => !latestOf(task, trees)).map(({ file, settings }) => titleOf(file, settings));
  const passed = found.filter(({ outcome }) => outcome.passed);
  const counts = trees
    .map((tree) => ({ tree, count: passed.filter((one) => one.tree === tree).length }))
    .filter(({ count }) => count > 0);
  const verdict = (): string => {
    if (passed.length < tasks.length)
      return `NOT PASSED: of ${tasks.length} files, ${found.length - passed.length} failed and ${missing.length} did not run. Continue with: make test-failed`;
    const all = `PASSED: all ${tasks.length} files`;
    if (leftOf(tasks, trees, 'all').length > 0)
      return `${all}, but not on one unchanged tree. That is enough for an issue once you have repeated the files that the changes since ${trees.at(-1)?.label} affect. A release needs: make test-all`;
    const [{ settings } = { settings: '' }] = tasks;
    if (settings) return `${all}, on one tree, but with ${settings}. A release needs a run without that`;
    return isCommitted
      ? `${all}, on the unchanged tree of ${trees[0]?.label}. With make test-vm, that is enough for a release`
      : `${all}, on one tree with uncommitted changes. For a release, commit exactly these`;
  };
  return [
    ...section(
      'slowest',
      slowest.map(({ name, settings, seconds }) => `${seconds.toFixed(0).padStart(5)} s  ${titleOf(name, settings)}`),
    ),
    ...section(
      'passed',
      counts.map(({ tree, count }) => `${count} on ${tree.label}`),
    ),
    ...section(
      'passed while the working tree changed',
      titlesOf(({ outcome }) => outcome.passed && outcome.hasTreeChanged),
    ),
    ...section(
      'passed, but also failed on the same tree',
      titlesOf(({ outcome, hasFailed }) => outcome.passed && hasFailed),
    ),
    ...section(
      'failed',
      titlesOf(({ outcome }) => !outcome.passed),
    ),
    ...section(
      'did not run',
      missing.length > shown.missing
        ? [...missing.slice(0, shown.missing), `and ${missing.length - shown.missing} more`]
        : missing,
    ),
    verdict(),
  ].join('\n');
}
