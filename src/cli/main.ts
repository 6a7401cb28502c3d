#!/usr/bin/env node
// photoncloud-ctl: runs the command line in this process, and exits with its code.
import { spawnSync } from 'node:child_process';
import { hostname, userInfo } from 'node:os';
import { createInterface } from 'node:readline';
import { isatty } from 'node:tty';
import { buffer } from 'node:stream/consumers';
import { programName } from '#model/core/command-table.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { needsFullPackage } from '#model/install/installation.ts';
import { runMain } from '#platform/program/main.ts';
import { become, findBeside } from '#platform/system/exec.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Terminal } from '#platform/terminal.ts';
import { runCommand } from './program.ts';

/** Asks a question on the terminal. The answer is empty if the input ends first. */
async function ask(question: string, isSecret: boolean, signal: AbortSignal): Promise<string> {
  if (isSecret) setTerminal('-echo');
  process.stderr.write(question);
  // Windows has no stty. As a terminal without an output, readline echoes nothing.
  const lines = createInterface({ input: process.stdin, signal, terminal: isSecret && process.platform === 'win32' });
  const { value = '' } = (await lines[Symbol.asyncIterator]().next()) as { value?: string };
  lines.close();
  if (isSecret) {
    setTerminal('echo');
    process.stderr.write('\n');
  }
  return value;
}

const setTerminal = (setting: string): unknown =>
  spawnSync('stty', [setting], { stdio: ['inherit', 'ignore', 'ignore'] });

/** Returns the terminal of this process. It can ask questions only if stdin and stderr are a terminal. */
function terminal(signal: AbortSignal): Terminal {
  const interactive = process.stdout.isTTY && process.env['TERM'] !== 'dumb';
  return {
    out: (line) => void process.stdout.write(line),
    err: (line) => void process.stderr.write(line),
    ...(isatty(0) && isatty(2) && { ask: (question, isSecret = false) => ask(question, isSecret, signal) }),
    interactive,
    colour: interactive && !process.env['NO_COLOR'],
    columns: process.stdout.columns || 80,
    rows: process.stdout.rows || 24,
  };
}

/**
 * Reads standard input to its end. Refuses a terminal that `ask` cannot use: it would wait without a prompt, and echo a
 * secret.
 */
async function readStdin(): Promise<Buffer> {
  if (!isatty(0) || isatty(2)) return buffer(process.stdin);
  throw new PhotonError('invalid_argument', 'cannot ask for the input: standard error is not a terminal', {
    next: 'Pipe the input into the command, or do not redirect its standard error',
  });
}

const streams = {
  // Only commands that need it may open it.
  get stdin() {
    return process.stdin;
  },
  stdout: process.stdout,
  stderr: process.stderr,
  setRaw: (isRaw: boolean): void => {
    process.stdin.setRawMode(isRaw);
    // Node.js still changes line feeds, with which full-screen programs move the cursor.
    if (isRaw) setTerminal('-opost');
  },
};

/** Falls back to the uid if the user has no name. */
function operator(): string {
  return unlessThrown(() => `${userInfo().username}@${hostname()}`) ?? `${process.getuid?.()}@${hostname()}`;
}

async function becomeOurs(name: string, args: readonly string[]): Promise<void> {
  const path = await findBeside(name);
  if (path !== undefined) become(path, args);
  throw new PhotonError('not_found', `${name} is neither in the PATH nor beside this program`, {
    next: needsFullPackage,
  });
}

// A reader that closes the pipe early, such as `| head`, is not an error.
process.stdout.on('error', (error: NodeJS.ErrnoException) =>
  process.exit(error.code === 'EPIPE' ? exitCodes.done : exitCodes.failed),
);

/** Waits until all output is written: the rest would be lost when the process exits. */
async function flush(): Promise<void> {
  for (const stream of [process.stdout, process.stderr])
    await new Promise<void>((resolve) => stream.write('', () => resolve()));
}

const args = process.argv.slice(2);
const isLocalCluster = /^(cluster )?dev( |$)/.test(args.join(' '));
// After a signal, `job exec` and its alias `run` still delete their job.
const graceMs = args.includes('job') || args.includes('run') ? 30_000 : 2000;

await runMain({
  name: programName,
  ...(isLocalCluster ? { hasChildren: true } : { graceMs }),
  run: async (signal) => {
    try {
      const host = {
        env: process.env,
        stdin: readStdin,
        terminal: terminal(signal),
        streams,
        operator: operator(),
        signal,
        become: becomeOurs,
      };
      return await runCommand({ args, ...host });
    } finally {
      await flush();
    }
  },
});
