// job logs RUN|JOB [--task N] [-f]: prints the last output of a run's tasks from the store; for a job, of its newest run.
// Guarantees: prints the output unchanged, with the task's number before each line if there are several tasks. Notes about the output go to
// stderr.
import { parseEntry } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { JobOutput, JobRun } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { openMirror } from '#store/mirror.ts';
import type { Context } from '#cli/context.ts';
import { isOver, newOutput } from './progress.ts';
import { latestRunOf, runIn } from './find-run.ts';
import { documentOf, listKind, reportedPrefixes } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { reportStaleStore } from '#cli/apply/wait.ts';
import { silentLog } from '#platform/silent-log.ts';

export interface LogsOptions {
  task?: number;
  follow: boolean;
}

export async function jobLogs(context: Context, name: string, { task, follow }: LogsOptions): Promise<number> {
  const { record: run } = await latestRunOf(context, name);
  if (name.split('/').at(-1) !== run.run_id) context.terminal.err(`the newest run: job-run/${run.service}/${run.run_id}\n`);
  if (task !== undefined && run.tasks && !run.tasks.some(({ index }) => index === task)) {
    throw new PhotonError('invalid_argument', `there is no task ${task}`, {
      where: `job-run/${run.service}/${run.run_id}`,
      expected: `0 to ${run.tasks.length - 1}`,
    });
  }
  const printer = new LogPrinter(context, task);
  if (follow) return followLogs(context, run, printer);
  const found = await listKind(context, 'job-output', [run.service, run.run_id]);
  const entries = found.flatMap((one) => (one.ok && one.kind === 'job-output' ? [one.entry] : []));
  const selected = entries.filter(({ record }) => isOutputOf(run, record) && (task === undefined || record.task === String(task)));
  selected.sort((a, b) => Number(a.record.task) - Number(b.record.task));
  const { output, terminal } = context;
  if (output === 'json' || output === 'yaml')
    terminal.out(
      renderData(
        output,
        selected.map((entry) => documentOf('job-output', entry)),
      ),
    );
  else if (selected.length === 0) terminal.err(`no output${isOver(run) ? '' : ' yet'}\n`);
  else for (const { record } of selected) printer.print(record, (run.tasks ?? []).length > 1);
  return exitCodes.done;
}

/** Whether the output is from the node that ran the last attempt of its task. */
function isOutputOf({ run_id: id, service, tasks = [] }: JobRun, output: JobOutput): boolean {
  const node = tasks.find(({ index }) => String(index) === output.task)?.node_id;
  return output.service === service && output.run_id === id && output.node_id === node;
}

/** Prints existing and new output until the run ends or the operator interrupts the command. */
async function followLogs(context: Context, run: JobRun, printer: LogPrinter): Promise<number> {
  const { store, clock, random, clusterId, signal } = context;
  const key = keyOf(clusterId, 'job-run', run.service, run.run_id);
  const prefixes = reportedPrefixes(clusterId, 'job-output', [run.service, run.run_id]);
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  signal.addEventListener('abort', () => resolve(), { once: true });
  const mirror = openMirror(store, [key, ...prefixes], { clock, random, log: silentLog });
  let listed = false;
  const look = (): void => {
    if (!listed) return;
    const now = runIn(clusterId, mirror, key)?.record ?? run;
    for (const kv of prefixes.flatMap((prefix) => [...mirror.entries(prefix)])) {
      const parsed = parseEntry(clusterId, kv);
      if (parsed?.ok && parsed.kind === 'job-output' && isOutputOf(now, parsed.entry.record))
        printer.print(parsed.entry.record, (now.tasks ?? []).length > 1);
    }
    // A run ends only after the complete output of its tasks is in the store.
    if (isOver(now) || !mirror.get(key)) resolve();
  };
  const changes = mirror.onChange(look);
  const stale = reportStaleStore(context, mirror);
  void mirror.ready.then(
    () => {
      listed = true;
      look();
    },
    () => resolve(),
  );
  await ended;
  stale.cancel();
  changes.cancel();
  mirror.close();
  return exitCodes.done;
}

class LogPrinter {
  readonly #context: Context;
  readonly #task: number | undefined;
  /** Printed output by task. */
  readonly #printed = new Map<string, { instance: string; text: string }>();

  constructor(context: Context, task: number | undefined) {
    this.#context = context;
    this.#task = task;
  }

  print({ task, instance_id: instance, attempt, text, cut }: JobOutput, many: boolean): void {
    if (this.#task !== undefined && task !== String(this.#task)) return;
    const { terminal } = this.#context;
    const before = this.#printed.get(task);
    this.#printed.set(task, { instance, text });
    const again = before !== undefined && before.instance !== instance;
    if (again) terminal.err(`task ${task}: attempt ${attempt ?? '?'}\n`);
    const fresh = before && !again ? newOutput(before.text, text) : { text, missed: cut === true };
    if (fresh.text === '') return;
    if (fresh.missed) terminal.err(`task ${task}: earlier output is missing\n`);
    const lines = fresh.text.endsWith('\n') ? fresh.text.slice(0, -1) : fresh.text;
    terminal.out(many && this.#task === undefined ? lines.replaceAll(/^/gm, `[${task}] `) : lines);
    terminal.out('\n');
  }
}
