// Commands beside the processes of apps, for users: with the app's user and environment, except `env_file`.
// Guarantees: has the same limits as the app, but of its own. Everything that a command starts ends with it, or when
// the next agent starts.
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { commandFor } from '#model/core/advice.ts';
import type { LocalStarter } from '#agent/processes/supervisor.ts';
import { PhotonError } from '#model/core/errors.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import { type DebugRequest, outputStreams, type TerminalSize } from '#api/debug-protocol.ts';
import type { ObservedProcess } from '#platform/ports.ts';
import { findProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { readSecretEnv } from '#agent/grants/env-file.ts';
import { terminalOf } from '#platform/system/procfs.ts';
import { commandLine } from '#agent/processes/command-line.ts';
import { copyCommand } from '#agent/apps/debug/copy-command.ts';
import type { DebugRun, DebugTarget } from '#agent/core/driver.ts';

const resizeTimeoutMs = 15_000;
const shell = ['/bin/sh', '-c', 'command -v bash >/dev/null && exec bash; exec sh'];

/** Finds the running process of an instance; undefined if there is none. */
export async function findProcess(
  starter: LocalStarter,
  service: string,
  instanceId: string,
): Promise<DebugTarget | undefined> {
  const app = (await starter.list()).find(
    ({ name, state }) => name === appProcessPrefix + instanceId && state === 'running',
  );
  return app?.spec.labels?.['service'] === service
    ? { start: (request) => startBeside(starter, app, request) }
    : undefined;
}

/**
 * Runs a user's shell or command as a process with the settings of an app. Throws for options that need a container.
 */
async function startBeside(starter: LocalStarter, app: ObservedProcess, request: DebugRequest): Promise<DebugRun> {
  const { copy, command = copy ? copyCommand(copy, '') : shell, exec = {}, image, terminal } = request;
  if (exec.detach || exec.env?.length || exec.user !== undefined || exec.workdir !== undefined)
    throw new PhotonError(
      'invalid_argument',
      'the instance runs as a process, and -d, -e, -u and -w are only for containers',
      {
        next: 'Leave them out',
      },
    );
  if (image !== undefined)
    throw new PhotonError('invalid_argument', 'the instance runs as a process, and an image is only for containers', {
      next: 'Leave out --image',
    });
  const [program = '', ...args] = terminal ? await inTerminal(command, terminal) : command;
  const { keepExit: _exit, labels: _labels, ...spec } = app.spec;
  const secrets =
    spec.secretVariables &&
    (await readSecretEnv({ secrets: { variables: spec.secretVariables, mounts: [] } }, diskFiles));
  const env = { ...spec.env, ...secrets, ...(terminal && { SHELL: '/bin/sh', TERM: terminal.type }) };
  const name = `debug-${randomBytes(4).toString('hex')}`;
  const cwd = `/proc/${app.pid}/cwd`;
  const beside = { ...(await userOf(app.pid)), ...spec };
  const { child, end, exited } = await starter.attach({ ...beside, name, command: program, args, env, cwd });
  child.stdin.on('error', () => undefined);
  return {
    input: child.stdin,
    output: async (send) => {
      const pass = async (stream: number, source: Readable): Promise<void> => {
        for await (const bytes of source as AsyncIterable<Buffer>) await send(stream, bytes);
      };
      await Promise.all([pass(outputStreams.stdout, child.stdout), pass(outputStreams.stderr, child.stderr)]);
    },
    resize: async (size) => {
      const path = terminal && terminalOf(child.pid ?? 0);
      if (path !== undefined)
        await starter
          .check(beside, ['stty', '-F', path, ...sizeArguments(size)], resizeTimeoutMs)
          .catch(() => undefined);
    },
    exitCode: () => exited,
    remove: end,
  };
}

/** Wraps a command in `script` to give it a terminal, which Node.js cannot create. */
async function inTerminal(command: readonly string[], size: TerminalSize): Promise<string[]> {
  const [script, stty] = await Promise.all([findProgram('script'), findProgram('stty')]);
  if (script === undefined || stty === undefined)
    throw new PhotonError(
      'process_failed',
      `the node has no program ${script === undefined ? 'script' : 'stty'}, which terminals need`,
      {
        next: `Install it there (Debian has script in bsdutils), or use no terminal: ${commandFor('debug', { instance: 'INSTANCE', command: ['COMMAND'] }).text} | cat`,
      },
    );
  return [script, '-qefc', `${commandLine([stty, ...sizeArguments(size)])}; exec ${commandLine(command)}`, '/dev/null'];
}

function sizeArguments({ columns, rows }: TerminalSize): string[] {
  return ['rows', String(rows), 'cols', String(columns)];
}

/** Reads the user of a process from the kernel, because the app's state file may be damaged. */
async function userOf(pid: number): Promise<{ uid: number; gid: number }> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  const effective = (name: string): number => Number(new RegExp(`^${name}:\\s+\\d+\\s+(\\d+)`, 'm').exec(status)?.[1]);
  return { uid: effective('Uid'), gid: effective('Gid') };
}
