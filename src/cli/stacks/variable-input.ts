// Reads the values of variables from a prompt, a pipe or a file.
// Guarantees: a value never comes from the arguments, and no error has one.
import { Option } from '@commander-js/extra-typings';
import { importEnvFile } from '#compose/file/env-file.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isVariableName } from '#model/stacks/rules.ts';
import type { Context } from '#cli/core/context.ts';
import { readSource } from '#cli/core/sources.ts';
import type { StackHost } from './redeploy.ts';

export const fromFileFlag = () =>
  new Option('--from-file <file>', 'read the value from a file, or from stdin with -, and keep its final line break');

function refusal(problem: string, usage: string): PhotonError {
  return new PhotonError('invalid_argument', problem, { next: `Use: ${usage}, and type or pipe the value` });
}

/** Throws `invalid_argument` for an invalid name, or a value among the arguments. `usage`: the correct command. */
export function checkName(name: string, furtherArguments: readonly string[], usage: string): void {
  if (furtherArguments.length > 0 || name.includes('='))
    throw refusal('the value must not be an argument, which other users can see', usage);
  if (!isVariableName(name)) throw refusal('the name of a variable has only letters, digits, _, . and -', usage);
}

interface ValueSource extends Pick<StackHost, 'stdin'> {
  name: string;
  file: string | undefined;
  usage: string;
}

/** Reads the value of a variable from a file, a prompt or stdin. Throws `invalid_argument` if it is empty. */
export async function readValue(context: Context, source: ValueSource): Promise<string> {
  const value = await readText(context, source);
  // The usual cause is a failed command before a pipe.
  if (value === '') throw refusal('the value is empty', source.usage);
  return value;
}

async function readText({ terminal }: Context, { file, name, stdin }: ValueSource): Promise<string> {
  if (file !== undefined) return readSource(file, stdin);
  if (terminal.ask) return terminal.ask(`Value of ${name}: `, true);

  // The line break of `echo` is no part of a value. Several lines are a file, such as a key, which may need its last one.
  const text = await readSource('-', stdin);
  const line = text.replace(/\r?\n$/, '');
  return line.includes('\n') ? text : line;
}

/** Reads the variables of a `.env` file, or of stdin for `-`. Throws `invalid_argument` if it is invalid or has none. */
export async function readEnvFile(file: string, stdin: StackHost['stdin']): Promise<Record<string, string>> {
  const variables = importEnvFile(await readSource(file, stdin));
  if (Object.keys(variables).length > 0) return variables;
  throw new PhotonError('invalid_argument', 'has no variable; nothing was written', {
    where: file === '-' ? 'stdin' : file,
    expected: 'lines NAME=VALUE',
  });
}
