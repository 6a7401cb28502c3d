// The spellings of earlier releases. They keep working, and no help lists them.
// Guarantees: an alias only replaces words of a command line, so it has the output and the exit code of its command.
// Packages, and the commands that one release runs on a machine with another, use these spellings: never delete a row.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { readCommandLine, replaceWords } from '#cli/core/command-line.ts';

/**
 * From the first words of an earlier command line to those of today. The longest match counts. A last word with `*`
 * is the new form of the first argument. A key that ends with an option matches only a line that has it, at any place.
 * The row removes that option, or renames it to its own.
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
  // Activities
  'volume moves': 'activity list move',
  'volume move --cancel': 'activity cancel move',
  'rebalance --cancel': 'activity cancel rebalance',
  'db cancel': 'activity cancel database-change',
  'node reboot --cancel': 'activity cancel reboot',
  'node reboot --follow': 'activity follow reboot',
  'node update-os --cancel': 'activity cancel os-update',
  'node update-os --follow': 'activity follow os-update',
  // Moved commands
  catalog: 'app catalog',
  run: 'job exec',
  compose: 'stack',
  tls: 'domain',
  'tls root': 'domain root-ca',
  uninstall: 'node uninstall',
  pool: 'node pool',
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

/** A row of `aliases`, split into its parts. */
interface Alias {
  previous: string[];
  previousOption: string | undefined;
  current: string[];
  currentOption: string | undefined;
  argumentForm: string | undefined;
}

function parseAlias([key, value]: [string, string]): Alias {
  const previous = key.split(' ');
  const current = value.split(' ');
  const previousOption = previous.find((word) => word.startsWith('--'));
  const currentOption = previousOption && current.find((word) => word.startsWith('--'));
  const argumentForm = current.find((word) => word.includes('*'));
  return {
    previous: previous.filter((word) => word !== previousOption),
    previousOption,
    current: current.filter((word) => word !== currentOption && word !== argumentForm),
    currentOption,
    argumentForm,
  };
}

/** Returns the name in `--name=value`, and any other word unchanged. */
const optionIn = (word: string): string => word.replace(/=.*/s, '');

/** Returns the alias that the words begin with. `args`: the whole line, with its options. */
export function findAlias(words: readonly string[], args: readonly string[] = []): Alias | undefined {
  const [match] = Object.entries(aliases)
    .sort(([a], [b]) => b.split(' ').length - a.split(' ').length)
    .map(parseAlias)
    .filter(({ previous }) => previous.every((word, at) => word === words[at]))
    .filter(({ previousOption }) => previousOption === undefined || args.map(optionIn).includes(previousOption));
  return match;
}

/** Returns the arguments in the spelling of today. */
export function expandAliases(program: Command, args: readonly string[]): readonly string[] {
  const { places, words } = readCommandLine(program, args);
  const alias = findAlias(words, args);
  if (!alias) return args;

  const renamed = replaceWords(args, places.slice(0, alias.previous.length), alias.current);
  return replaceArgument(program, replaceOption(renamed, alias), alias);
}

/** Removes the alias's previous option from the arguments, or renames it if the alias has a current one. */
function replaceOption(args: readonly string[], { currentOption, previousOption }: Alias): readonly string[] {
  if (previousOption === undefined) return args;
  if (currentOption === undefined) return args.filter((word) => word !== previousOption);
  return args.map((word) => (optionIn(word) === previousOption ? word.replace(previousOption, currentOption) : word));
}

/** Rewrites the first operand by the alias's pattern, if it has one: with `stack/*`, `shop` becomes `stack/shop`. */
function replaceArgument(program: Command, typedArgs: readonly string[], { argumentForm }: Alias): readonly string[] {
  if (argumentForm === undefined) return typedArgs;

  // The new form may be an option, which must not follow `--`. No name that these commands take begins with a hyphen.
  const args = typedArgs.filter((word, at) => word !== '--' || typedArgs.slice(at + 1).some(isOption));
  // Options may stand before the argument, and only the new command knows which of them take a value.
  const [firstAt] = readCommandLine(program, args).operands;
  return args.map((word, at) => (at === firstAt ? argumentForm.replace('*', () => word) : word));
}

const isOption = (word: string): boolean => word.startsWith('-');
