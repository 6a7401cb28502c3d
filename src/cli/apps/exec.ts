// exec SERVICE COMMAND…: runs a command in the container of an app, as `docker compose exec` does, or beside it.
import { Readable } from 'node:stream';
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import type { DebugRequest } from '#api/debug-protocol.ts';
import { positiveNumber } from '#cli/core/command.ts';
import { readCommandLine } from '#cli/core/command-line.ts';
import type { Environment } from '#cli/core/options.ts';
import { attach, type Streams, terminalOf } from './debug.ts';

/** Adds `exec`, which runs a command in an instance, or with `--debug` beside it. */
export function addExecCommand(program: Command, { env, streams }: { env: Environment; streams: Streams }): void {
  commandOptions(program.command('exec <service> [command...]'), env)
    .option('-d, --detach', 'start the command, and do not wait for it', false)
    .option('--index <number>', 'use this replica, from 1; default: the first', positiveNumber)
    .addOption(
      new Option(
        '--debug',
        "run the command, by default a shell, in a container with tools beside the app's",
      ).conflicts(['detach', 'env', 'user', 'workdir']),
    )
    .addOption(
      new Option('--image <image>', 'with --debug: image of that container; default: docker.debug_image of the agent'),
    )
    .hook('preAction', (command) => {
      const { debug, image } = command.opts();
      if (debug) return;
      if (image !== undefined) command.error('error: --image needs --debug');
      if (command.args.length < 2) command.error("error: missing required argument 'command'");
    })
    .runOnService(async (context, subject, words, { debug, image, index, tty, ...options }) => {
      const { detach, env: variables = [], user, workdir } = options;
      const request: DebugRequest = tty && !detach ? terminalOf(streams, env) : {};
      if (words.length > 0) request.command = words;
      if (image !== undefined) request.image = image;
      if (!debug)
        request.exec = {
          env: variables,
          ...(user !== undefined && { user }),
          ...(workdir !== undefined && { workdir }),
          detach,
        };

      // A user debugs one certain instance, so the first of several is not chosen silently.
      const [instance] =
        debug && index === undefined
          ? [await context.ops.findDebugInstance({ subject })]
          : await context.ops.findRunningInstances({ subject, index });
      const { stderr, stdout } = streams;
      return attach(context, instance, request, detach ? { stdin: Readable.from([]), stdout, stderr } : streams);
    });
}

/** Adds the options that `exec` and `job exec` share. As with Docker Compose, `-i` and `-t` change nothing. */
export function commandOptions<Arguments extends unknown[]>(command: Command<Arguments>, env: Environment) {
  const addVariable = (text: string, before: string[] | undefined): string[] => {
    if (/^(=|$)/.test(text)) throw new InvalidArgumentError('Expected NAME=VALUE, or NAME.');
    const fromLocalEnvironment = Object.hasOwn(env, text) ? [`${text}=${env[text]}`] : [];
    return [...(before ?? []), ...(text.includes('=') ? [text] : fromLocalEnvironment)];
  };
  return command
    .option(
      '-e, --env <variable>',
      'set an environment variable: NAME=VALUE, or NAME for its value here; may be given more than once',
      addVariable,
    )
    .option('-u, --user <user>', 'run as this user or uid[:gid]')
    .option('-w, --workdir <directory>', 'run in this directory')
    .option('-T, --no-tty', 'allocate no terminal (TTY)')
    .addOption(new Option('-i, --interactive').hideHelp())
    .addOption(new Option('-t').hideHelp());
}

/**
 * Inserts `--` after the service of `exec` and `job exec`: as with Docker Compose, all later options belong to the
 * command. With `--debug` they stay ours, and the user writes `--`.
 */
export function separateCommand(program: Command, args: readonly string[]): readonly string[] {
  const { command, operands } = readCommandLine(program, args);
  const [, commandAt] = operands;
  if (command.name() !== 'exec' || commandAt === undefined || args.slice(0, commandAt).includes('--debug')) return args;
  return args.toSpliced(commandAt, 0, '--');
}
