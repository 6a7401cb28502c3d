// Runs the whole command line of ctl in this process, which is faster and lighter than a process for each test.
import { Readable, Writable } from 'node:stream';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { runCommand } from '#cli/program.ts';

interface RunOptions {
  env: Readonly<Record<string, string | undefined>>;
  input?: string;
  limitMs?: number;
  /** What the user types at the prompts; absent: there is no terminal. */
  answers?: string[];
}

/** Starts a command. `ended` resolves to the exit code. The caller can read `printed` while the command runs. */
export function runHere(args: readonly string[], { answers, env, input = '', limitMs = patienceMs }: RunOptions) {
  const printed = { out: '', err: '' };
  const into = (name: keyof typeof printed): Writable =>
    new Writable({
      write: (bytes: Buffer, _encoding, done) => {
        printed[name] += bytes.toString();
        done();
      },
    });
  const ended = runCommand({
    args,
    env,
    stdin: () => Promise.resolve(Buffer.from(input)),
    terminal: {
      out: (text) => void (printed.out += text),
      err: (text) => void (printed.err += text),
      ...(answers && { ask: () => Promise.resolve(answers.shift() ?? '') }),
      interactive: false,
      colour: false,
      columns: 80,
      rows: 24,
    },
    streams: { stdin: Readable.from([Buffer.from(input)]), stdout: into('out'), stderr: into('err') },
    operator: 'anna@ops-1',
    signal: AbortSignal.timeout(limitMs),
    become: () => Promise.resolve(),
  });
  return { printed, ended };
}

/** Repeats a command while its short --timeout ends it: on a busy machine, that can come before the result. */
export function untilAnswered<T extends { err: string }>(run: () => Promise<T>): Promise<T> {
  return waitFor('a result before the timeout', async () => {
    const result = await run();
    return !result.err.includes('did not respond within') && result;
  });
}
