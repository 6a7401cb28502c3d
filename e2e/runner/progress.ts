// Decides from recorded results which tests of a whole run are left, and what the run has shown.
// Guarantees: the latest result of a file decides.

/** The result of one process. */
export interface Outcome {
  /** A file, or the folder of the files. */
  name: string;
  files: string[];
  passed: boolean;
  seconds: number;
}

/** Environment variables that change what tests do. */
const variables = ['SYSTEM', 'STORE', 'SEED', 'SOAK', 'REWORD', 'UPDATE', 'NODE_OPTIONS', 'CHECK_PERF'];
const sizes = ['FAULTS_ROWS', 'FAULTS_S', 'FUZZ_S', 'KILLS', 'LARGE_MB', 'LEAF_S', 'ROTATION_S', 'RUNS', 'SOAK_S'];

/** Returns those environment variables that change what tests do, as `SYSTEM=debian-12 REWORD=1`. */
export const settingsOf = (env: Readonly<Record<string, string | undefined>>): string =>
  [...variables, ...sizes].flatMap((name) => (env[name] ? [`${name}=${env[name]}`] : [])).join(' ');

const latestOf = (file: string, outcomes: readonly Outcome[]): Outcome | undefined =>
  outcomes.findLast(({ files }) => files.includes(file));

/** Returns the files that have failed or have not run. `outcomes`: oldest first. */
export function findLeft(files: readonly string[], outcomes: readonly Outcome[]): string[] {
  return files.filter((file) => !latestOf(file, outcomes)?.passed);
}

const shown = { slowest: 15, missing: 10 };

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`${title}:`, ...lines.map((line) => `  ${line}`)];
}

/** Describes a whole run. Its last line is the verdict. */
export function summarize(files: readonly string[], outcomes: readonly Outcome[]): string {
  const latest = [...new Set(files.flatMap((file) => latestOf(file, outcomes) ?? []))];
  const missing = files.filter((file) => !latestOf(file, outcomes));
  const failedCount = findLeft(files, outcomes).length - missing.length;
  const everFailed = new Set(outcomes.filter(({ passed }) => !passed).map(({ name }) => name));

  const slowest = latest
    .toSorted((outcome, other) => other.seconds - outcome.seconds)
    .slice(0, shown.slowest)
    .map(({ name, seconds }) => `${seconds.toFixed(0).padStart(5)} s  ${name}`);
  const repeated = latest.filter(({ name, passed }) => passed && everFailed.has(name)).map(({ name }) => name);
  const failed = latest.filter(({ passed }) => !passed).map(({ name }) => name);
  const notRun = missing.slice(0, shown.missing);
  if (missing.length > notRun.length) notRun.push(`and ${missing.length - notRun.length} more`);

  const counts = `of ${files.length} files, ${failedCount} failed and ${missing.length} did not run`;
  const hasPassed = failedCount === 0 && missing.length === 0;
  return [
    ...section('slowest', slowest),
    ...section('passed after a failure', repeated),
    ...section('failed', failed),
    ...section('did not run', notRun),
    hasPassed ? `PASSED: all ${files.length} files` : `NOT PASSED: ${counts}. Continue with: make test-failed`,
  ].join('\n');
}
