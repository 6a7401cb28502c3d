// The spellings of earlier releases. They keep working, and no help lists them.
// Guarantees: an alias only replaces words of a command line, so it has the output and the exit code of its command.
// Packages, and the commands that one release runs on a machine with another, use these spellings: never delete a row.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { readCommandLine, replaceWords } from '#cli/core/command-line.ts';

/**
 * From the first words of an earlier command line to those of today. The longest match counts. A last word with `*`
 * is the new form of the first argument. A key that ends with an option renames that option.
 */
export const aliases: Readonly<Record<string, string>> = {
  // Merged commands
  'stack env': 'env list stack/*',
  'stack set-env': 'env set stack/*',
  'stack unset-env': 'env unset stack/*',
  'stack history': 'rollout history stack/*',
  'stack rollback': 'rollout undo stack/*',
  'stack restart': 'rollout restart stack/*',
  'rollout undo --to-revision': 'rollout undo --to',
  'stack logs': 'logs --stack=*',
  'job logs': 'logs --run=*',
  debug: 'exec --debug',
  put: 'apply',
  diff: 'apply --diff',
  watch: 'get --watch',
  // Moved commands
  catalog: 'app catalog',
  run: 'job exec',
  compose: 'stack',
  tls: 'domain',
  'tls root': 'domain root-ca',
  uninstall: 'node uninstall',
  mesh: 'network mesh',
  peer: 'network peer',
  policy: 'network policy',
  'port-forward': 'network port-forward',
  audit: 'user audit',
  auth: 'user',
  completion: 'user completion',
  context: 'user context',
  logout: 'user logout',
  passkey: 'user passkey',
  session: 'user session',
  token: 'user token',
  alert: 'cluster alert',
  cert: 'cluster cert',
  'control-plane': 'cluster control-plane',
  dashboard: 'cluster dashboard',
  dev: 'cluster dev',
  grant: 'cluster grant',
  image: 'cluster image',
  init: 'cluster init',
  'log-forwarding': 'cluster log-forwarding',
  rebalance: 'cluster rebalance',
  registry: 'cluster registry',
  store: 'cluster store',
  upgrade: 'cluster upgrade',
  // Other verbs
  'backup target remove': 'backup target delete',
  'catalog remove': 'app catalog delete',
  'control-plane remove': 'cluster control-plane delete',
  'domain remove': 'domain delete',
  'session end': 'user session revoke',
};

/** Returns the alias that the words begin with, as its words and those of today. */
export function findAlias(words: readonly string[]): { previous: string[]; current: string[] } | undefined {
  return Object.entries(aliases)
    .map(([previous, current]) => ({ previous: previous.split(' '), current: current.split(' ') }))
    .filter(({ previous }) => previous.every((word, at) => word === words[at]))
    .sort((a, b) => b.previous.length - a.previous.length)[0];
}

/** Returns the arguments in the spelling of today. */
export function expandAliases(program: Command, args: readonly string[]): readonly string[] {
  return renameOptions(program, renameCommand(program, args));
}

/** Replaces a previous name of a command in the arguments with its current one. */
function renameCommand(program: Command, args: readonly string[]): readonly string[] {
  const { places, words } = readCommandLine(program, args);
  const alias = findAlias(words);
  if (!alias) return args;

  const argumentForm = alias.current.find((word) => word.includes('*'));
  const commandWords = alias.current.filter((word) => word !== argumentForm);
  const renamed = replaceWords(args, places.slice(0, alias.previous.length), commandWords);
  if (argumentForm === undefined) return renamed;

  // Options may stand before the argument, and only the new command knows which of them take a value.
  const [firstAt] = readCommandLine(program, renamed).operands;
  return renamed.map((word, at) => (at === firstAt ? argumentForm.replace('*', () => word) : word));
}

function renameOptions(program: Command, args: readonly string[]): readonly string[] {
  const { depth, words } = readCommandLine(program, args);
  const commandWords = words.slice(0, depth).join(' ');
  return args.map((word) =>
    word.replace(/^--[^=]+/, (option) => aliases[`${commandWords} ${option}`]?.split(' ').at(-1) ?? option),
  );
}
