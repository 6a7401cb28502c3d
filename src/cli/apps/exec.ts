// exec SERVICE COMMAND…: runs a command in the container of an app, as `docker compose exec` does.
import { Readable } from 'node:stream';
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { flagsIn, positiveNumber } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';
import { attach, type Streams, terminalOf } from './debug.ts';

export function addExecCommand(program: Command, { env, streams }: { env: Environment; streams: Streams }): void {
  const command = program.command('exec <service> <command...>');
  commandOptions(command, env)
    .option('-d, --detach', 'start the command, and do not wait for it', false)
    .option('--index <number>', 'use this replica, from 1; default: the first', positiveNumber)
    .runOnService(async (context, subject, words, { detach, env: variables = [], index, tty, user, workdir }) => {
      const [instance] = await context.ops.findRunningInstances({ subject, index });
      const exec = {
        env: variables,
        ...(user !== undefined && { user }),
        ...(workdir !== undefined && { workdir }),
        detach,
      };
      const request = { command: words, exec, ...(tty && !detach && terminalOf(streams, env)) };
      const { stderr, stdout } = streams;
      return attach(context, instance, request, detach ? { stdin: Readable.from([]), stdout, stderr } : streams);
    });
}

/** Adds the options that `exec` and `run` share. As with Docker Compose, `-i` and `-t` change nothing. */
export function commandOptions<Arguments extends unknown[]>(command: Command<Arguments>, env: Environment) {
  const addVariable = (text: string, before: string[] | undefined): string[] => {
    if (/^(=|$)/.test(text)) throw new InvalidArgumentError('Expected NAME=VALUE, or NAME.');
    const own = Object.hasOwn(env, text) ? [`${text}=${env[text]}`] : [];
    return [...(before ?? []), ...(text.includes('=') ? [text] : own)];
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
 * Inserts `--` after the service of `exec` and `run`: as with Docker Compose, all later options belong to the command.
 */
export function separateCommand(program: Command, args: readonly string[]): readonly string[] {
  let options = program.options;
  let operands = 0;
  for (let at = 0; at < args.length && args[at] !== '--'; at++) {
    const word = args[at] ?? '';
    if (word.startsWith('-')) {
      // Of `-Te`, only the last letter can take the next word.
      const flags = flagsIn(word);
      const valued = flags.findIndex((flag) =>
        options.some(({ long, required, short }) => required && [long, short].includes(flag)),
      );
      if (valued === flags.length - 1) at++;
    } else if (operands++ === 0) {
      if (!['exec', 'run'].includes(word)) break;
      options = [...options, ...(program.commands.find((command) => command.name() === word)?.options ?? [])];
    } else if (operands === 3) return args.toSpliced(at, 0, '--');
  }
  return args;
}
