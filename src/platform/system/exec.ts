// Finds, runs and kills other programs on this machine, and replaces this process with one.
import { execFile, spawn } from 'node:child_process';
import { constants } from 'node:fs';
import { access, realpath } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { PhotonError } from '#model/core/errors.ts';
import { LineSplitter } from '#plan/logs/lines.ts';
import { succeeds } from '#platform/promises.ts';

/** Returns the path of a program: in this program's own directory, or else in PATH. */
export async function findBeside(name: string): Promise<string | undefined> {
  const own = dirname(await realpath(process.argv[1] ?? '.').catch(() => '.'));
  return (await findProgram(name, [own])) ?? (await findProgram(name));
}

/**
 * Returns the path of the first executable with this name; undefined if there is none. An empty entry of PATH is
 * skipped.
 */
export async function findProgram(
  name: string,
  directories = (process.env['PATH'] ?? '').split(delimiter),
): Promise<string | undefined> {
  for (const directory of directories) {
    const path = join(directory, name);
    if (directory !== '' && (await succeeds(access(path, constants.X_OK)))) return path;
  }
  return undefined;
}

/** Replaces this process with another program, which inherits its pid, output and signals. */
export function become(path: string, args: readonly string[]): never {
  if (!process.execve) throw new Error(`${process.platform} cannot replace a process`);
  return process.execve(path, [path, ...args], process.env);
}

const toolMs = 15_000;
/** Of each stream, in bytes. */
const maxOutputBytes = 64 * 1024 * 1024;
/** Not in the PATH of every service and user. */
const systemDirectories = '/usr/sbin:/sbin';

/** Checks whether this machine has a tool. */
export async function hasTool(name: string): Promise<boolean> {
  return (await findProgram(name, toolEnvironment()['PATH']?.split(delimiter))) !== undefined;
}

const toolEnvironment = (): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: `${process.env['PATH'] ?? ''}:${systemDirectories}`,
  LC_ALL: 'C',
});

/** Runs a tool of the system to its end. Only a tool that is missing or hangs is an error. */
export function runTool(
  name: string,
  args: readonly string[],
  input = '',
): Promise<{ status: number; out: string; error: string }> {
  return new Promise((resolve, reject) => {
    const child = execFile(
      name,
      args,
      { env: toolEnvironment(), timeout: toolMs, maxBuffer: maxOutputBytes },
      (thrown, out, error) => {
        const status = thrown ? thrown.code : 0;
        if (typeof status === 'number') resolve({ status, out, error });
        else
          reject(
            new PhotonError('filter_failed', status === 'ENOENT' ? `${name} is not installed` : `${name} timed out`, {
              cause: thrown,
            }),
          );
      },
    );
    child.stdin?.once('error', () => undefined);
    child.stdin?.end(input);
  });
}

export interface ProgramOptions {
  input?: string | Buffer | Readable;
  /** Added to the environment. */
  env?: NodeJS.ProcessEnv;
  /** Ends the program. */
  signal?: AbortSignal;
}

/**
 * Runs a program to its end, without a time limit, and returns its output. Throws `process_failed` with the end of its
 * error output.
 */
export function runProgram(name: string, args: readonly string[], options: ProgramOptions = {}): Promise<string> {
  const { input = '', env, signal } = options;
  const source = input instanceof Readable ? input : Readable.from([input]);
  return new Promise((resolve, reject) => {
    const settings = { env: { ...toolEnvironment(), ...env }, maxBuffer: maxOutputBytes, ...(signal && { signal }) };
    const child = execFile(name, args, settings, (thrown, out, error) => {
      source.destroy();
      if (!thrown) return resolve(out);
      if (signal?.aborted) return reject(new PhotonError('aborted', 'interrupted'));
      const lastOutput = (error.trim() || out.trim()).split(/\r?\n/).slice(-5).join('; ').slice(-2000);
      const why =
        thrown.code === 'ENOENT'
          ? `${name} is not installed`
          : lastOutput || `${name} ended with ${thrown.signal ?? thrown.code}`;
      reject(new PhotonError('process_failed', why));
    });
    if (child.stdin) source.once('error', () => child.kill()).pipe(child.stdin.on('error', () => undefined));
  });
}

/**
 * Runs a tool that reports events, until it ends or `signal` ends it. Calls `onLines` with the whole lines that it has
 * printed since the previous call, after that call is done. The tool also ends if this process is killed.
 */
export async function followTool(
  name: string,
  args: readonly string[],
  signal: AbortSignal,
  onLines: (lines: string[]) => Promise<void>,
): Promise<void> {
  const command = ['--pdeathsig', 'KILL', name, ...args];
  const child = spawn('setpriv', command, {
    env: toolEnvironment(),
    stdio: ['ignore', 'pipe', 'ignore'],
    signal,
    killSignal: 'SIGKILL',
  });
  // Its output then ends too.
  child.on('error', () => undefined);
  // A tool may write a line in pieces, as nft does.
  const splitter = new LineSplitter(0, false);
  for await (const chunk of child.stdout) await onLines(splitter.push(chunk as Buffer).map(({ text }) => text));
}

/** Sends a signal to a process, or to a process group if `pid` is negative. Never throws. */
export function tryKill(pid: number, signal: NodeJS.Signals = 'SIGKILL'): void {
  try {
    process.kill(pid, signal);
  } catch {
    // It has ended, or now belongs to another user.
  }
}
