// What users type out of habit from Docker, Docker Compose, Swarm and kubectl.
// Guarantees: a habit only replaces words of a command line, and hides none of our commands. A habit that would stop or
// delete a service only names our command, whose meaning may differ.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { programName } from '#model/core/command-table.ts';
import { PhotonError } from '#model/core/errors.ts';
import { commandOf, readCommandLine, replaceWords, subcommand } from '#cli/core/command-line.ts';
import { expandAliases, findAlias } from './aliases.ts';

/**
 * `runs`: our words, which replace the habit's; a `*` in them is the habit's last word. `ignores`: options that would
 * change nothing. `use`: the commands to name instead.
 */
export type Habit = { runs: string; ignores?: readonly string[] } | { use: readonly string[] };

const use = (...commands: string[]): Habit => ({ use: commands });
const instances: Habit = { runs: 'get instances', ignores: ['-a', '--all', '-A', '--all-namespaces'] };
const deploy = use('stack deploy STACK');
const remove = use('stack delete STACK', 'delete service SERVICE');
const update = use('stack deploy STACK', 'env set SERVICE NAME', 'scale SERVICE=NUMBER', 'rollout restart SERVICE');
const pods = 'pod|pods|po|container|containers';
const deployments = 'deployment|deployments|deploy|statefulset|statefulsets|daemonset|daemonsets';

/** By their first words. `|` separates the alternatives of a word, and `*` is any word. The longest match counts. */
export const habits: Readonly<Record<string, Habit>> = {
  // Guesses from our own commands
  'status *': { runs: 'stack status *' },
  'events *': { runs: 'events --for=*' },
  history: use('rollout history STACK', 'rollout history SERVICE'),
  'stack|rollout cancel|abort': use('rollout status STACK', 'rollout undo STACK'),
  maintenance: use('cluster maintenance --help', 'node drain NODE'),
  'vpn|wireguard': use('network peer --help'),
  'user enable': use('user invite NAME --reset'),
  // Docker and Docker Compose
  ps: instances,
  'container ls|list|ps': instances,
  'ls|list': { runs: 'stack list', ignores: ['-a', '--all'] },
  restart: { runs: 'rollout restart --keep-image' },
  inspect: { runs: 'describe service' },
  stats: { runs: 'top', ignores: ['--no-stream'] },
  'info|cluster-info': { runs: 'status' },
  version: { runs: '--version' },
  whoami: { runs: 'user whoami' },
  'up|deploy': deploy,
  create: use('stack deploy STACK', 'apply -f FILE'),
  'down|rm|remove': remove,
  'stop|kill|pause': use('stack stop STACK [SERVICE]', 'scale SERVICE=0'),
  'start|unpause': use('stack start STACK [SERVICE]', 'scale SERVICE=1'),
  update,
  'rollback|undo': use('rollout undo STACK', 'rollout undo SERVICE'),
  restore: use('backup restore STACK', 'backup restore SERVICE', 'db restore SERVER --at TIME'),
  clone: use('stack clone STACK NAME'),
  rehearse: use('stack deploy STACK --rehearse'),
  'preview|previews': use('stack previews STACK on'),
  import: use('exec -T SERVICE COMMAND < DUMP', 'cp PATH SERVICE:PATH'),
  pull: use('stack pull STACK [SERVICE]'),
  push: use('cluster image push IMAGE'),
  build: use('stack deploy STACK --build'),
  attach: use('logs SERVICE --follow', 'exec SERVICE sh'),
  port: use('stack status STACK', 'network port-forward SERVICE PORT'),
  config: use('stack convert', 'user context list', 'edit cluster'),
  images: { runs: 'get services' },
  'image ls|list': { runs: 'get services' },
  'compose ls': { runs: 'stack list' },
  'compose config': { runs: 'stack convert' },
  'compose up|build': deploy,
  'compose down|rm': use('stack delete STACK'),
  'compose ps': use('stack status STACK'),
  'compose logs': use('logs --stack STACK [SERVICE]'),
  'compose restart': use('rollout restart STACK [SERVICE]'),
  ...Object.fromEntries(
    ['pull', 'start', 'stop'].map((verb) => [`compose ${verb}`, use(`stack ${verb} STACK [SERVICE]`)]),
  ),
  'compose pause|kill': use('stack stop STACK [SERVICE]'),
  'compose|container cp': { runs: 'cp' },
  'compose|container exec': { runs: 'exec' },
  'compose|container run': { runs: 'job exec' },
  container: use('get instances', 'logs SERVICE', 'exec SERVICE COMMAND', 'stack --help'),
  'volume create': use('explain volumes'),
  'volume prune': use('volume list', 'volume delete VOLUME'),
  'network ls|list|create|inspect': use('explain service-discovery', 'get addresses'),
  'env get|show': use('env list SERVICE'),
  'app ls|list': use('stack list', 'app search'),
  'app rm|remove|delete|uninstall': use('stack delete STACK'),
  'db rm|remove|delete': use('delete service SERVER', 'db detach SERVICE'),
  // Swarm
  'service|services ls|list': { runs: 'get services' },
  'service ps': instances,
  'service logs': { runs: 'logs' },
  'service scale': { runs: 'scale' },
  'service inspect': { runs: 'describe service', ignores: ['--pretty'] },
  'service restart': { runs: 'rollout restart --keep-image' },
  'service create': deploy,
  'service update': update,
  'service rollback': use('rollout undo SERVICE'),
  'service rm|remove|delete': use('delete service SERVICE'),
  'service|services': use('get services', 'logs SERVICE', 'scale SERVICE=NUMBER', 'rollout --help', 'stack --help'),
  'stack ps|services': { runs: 'stack status' },
  'stack up': deploy,
  'stack down': use('stack delete STACK'),
  'stack config': use('stack convert', 'stack export STACK'),
  'node inspect': { runs: 'describe node', ignores: ['--pretty'] },
  'node ps': use('describe node NODE'),
  'node update': use('node drain NODE', 'node uncordon NODE', 'node label NODE NAME=VALUE'),
  'node promote|demote': use('cluster control-plane add NODE', 'cluster control-plane delete NODE'),
  'node rm|remove': use('node leave NODE', 'node delete NODE'),
  'secret create * *': use('secret create NAME --from-file FILE'),
  'secret update|edit': use('secret set NAME'),
  'secret inspect': { runs: 'secret history' },
  'volume inspect': { runs: 'volume show' },
  swarm: use('install', 'node add HOST', 'node token create'),
  // kubectl
  [`get ${pods}`]: instances,
  [`get ${deployments}`]: { runs: 'get services', ignores: ['-A', '--all-namespaces'] },
  'get all': { runs: 'status' },
  'get cronjob|cronjobs': { runs: 'job list' },
  'get pv|pvc': { runs: 'volume list' },
  'get ns|namespace|namespaces': { runs: 'stack list' },
  [`describe ${pods}`]: { runs: 'describe instance' },
  [`describe ${deployments}`]: { runs: 'describe service' },
  [`edit ${deployments}`]: use('stack edit STACK', 'edit service SERVICE'),
  [`delete ${pods}`]: use('rollout restart SERVICE --keep-image'),
  [`delete ${deployments}`]: remove,
  [`scale ${deployments} *`]: use('scale SERVICE=NUMBER'),
  ...Object.fromEntries(
    ['history', 'restart', 'status', 'undo'].map((verb) => [
      `rollout ${verb} ${deployments} *`,
      use(`rollout ${verb} SERVICE`),
    ]),
  ),
  [`top ${pods}`]: { runs: 'top instances' },
  'top node': { runs: 'top nodes' },
  cordon: { runs: 'node cordon' },
  uncordon: { runs: 'node uncordon' },
  drain: use('node drain NODE --wait'),
  label: use('node label NODE NAME=VALUE'),
  expose: use('domain add SERVICE HOST', 'explain ports'),
  'set|patch': update,
  'api-resources': { runs: 'explain' },
  'config get-contexts|current-context': { runs: 'user context list' },
  'config use-context': { runs: 'user context use' },
};

/** A group has one of these verbs: it deletes records, revokes credentials, or logs out. */
const removals = ['rm', 'remove', 'delete', 'revoke', 'end', 'logout'];

/** Returns the habit of the table that the words begin with, and the number of its words. */
function listedHabitOf(words: readonly string[]): [length: number, Habit] | undefined {
  const [listed] = Object.entries(habits)
    .map(([pattern, habit]) => ({ parts: pattern.split(' '), habit }))
    .filter(({ parts }) =>
      parts.every((part, at) => at < words.length && (part === '*' || part.split('|').includes(words[at] ?? ''))),
    )
    .sort((a, b) => b.parts.length - a.parts.length);
  return listed && [listed.parts.length, listed.habit];
}

/**
 * Returns the habit (a command of Docker or kubectl) that the words begin with, and the number of its words. Beyond the
 * table, `ls` in any group runs its `list`, and a verb such as `rm` suggests the group's own verb for removal.
 */
function habitOf(program: Command, words: readonly string[]): [length: number, Habit] | undefined {
  const listed = listedHabitOf(words);
  if (listed) return listed;
  const { command, depth } = commandOf(program, words);
  const groupName = words.slice(0, depth).join(' ');
  const word = words[depth] ?? '';
  if (word === 'ls' && subcommand(command, 'list')) return [depth + 1, { runs: `${groupName} list` }];
  const removal =
    depth > 0 && removals.includes(word)
      ? command.commands.find((command) => removals.includes(command.name()))
      : undefined;
  return (
    removal && [
      depth + 1,
      use(
        [
          groupName,
          removal.name(),
          ...removal.registeredArguments.map((argument) => argument.name().toUpperCase()),
        ].join(' '),
      ),
    ]
  );
}

/**
 * Translates `deployment/web` and `pod/ID` of kubectl. Returns undefined for other words, and in commands in which they
 * may be paths.
 */
function subjectOf(command: string, word: string): string | undefined {
  const [, kind = '', name] = /^([a-z]+)\/(\S+)$/.exec(word) ?? [];
  const ours = deployments.split('|').includes(kind)
    ? 'service'
    : pods.split('|').includes(kind)
      ? 'instance'
      : undefined;
  if (ours === undefined) return undefined;
  if (['get', 'describe', 'why'].includes(command)) return `${ours}/${name}`;
  return /^(logs|exec|network port-forward|rollout \w+)$/.test(command) ? name : undefined;
}

/**
 * Throws `invalid_argument` if a group has no such command. With `--help`, commander would print the group's help, and
 * succeed.
 */
function refuseUnknown(group: Command, own: readonly string[], word: string | undefined): void {
  if (word === undefined || group.commands.length === 0 || group.registeredArguments.length > 0) return;
  throw new PhotonError('invalid_argument', `there is no command ${[...own, word].join(' ')}`, {
    next: `To list the commands: ${[programName, ...own, '--help'].join(' ')}`,
  });
}

/**
 * Rewrites a command line into our commands: aliases, `help X`, kubectl's `pod/ID`, and habits from Docker and kubectl.
 * Throws `invalid_argument` with the right command for a habit that is only suggested and not run.
 */
export function translateHabits(program: Command, typedArgs: readonly string[]): readonly string[] {
  // A habit such as `image ls` may begin with the word of an alias.
  const isHabit = listedHabitOf(readCommandLine(program, typedArgs).words) !== undefined;
  const args = isHabit ? typedArgs : expandAliases(program, typedArgs);
  const { command, depth, places, words } = readCommandLine(program, args);
  if (words[depth] === 'help' && command.commands.length > 0) {
    const at = places[depth] ?? 0;
    const asked = words.slice(1);
    const isCommand = subcommand(program, asked[0]) ?? findAlias(asked) ?? habitOf(program, asked);
    if (depth === 0 && asked.length > 0 && !isCommand) return args.with(at, 'explain');
    // Only the command's own words stay: after further ones, `--help` could be a value, or an argument of the program
    // that `exec` runs.
    const ours = translateHabits(program, words.toSpliced(depth, 1));
    return [...ours.slice(0, commandOf(program, ours).depth), '--help'];
  }
  const subject = subjectOf(words.slice(0, depth).join(' '), words[depth] ?? '');
  if (subject !== undefined) return args.with(places[depth] ?? 0, subject);
  const [length = 0, habit] = habitOf(program, words) ?? [];
  if (!habit) {
    if (args.includes('--help') || args.includes('-h')) refuseUnknown(command, words.slice(0, depth), words[depth]);
    return args;
  }
  if ('use' in habit) {
    // Only the words of the table are quoted: a further one may be a password.
    const typed = words.slice(0, Math.min(length, 2)).join(' ');
    const problem = length > 2 ? `${typed} takes other arguments here` : `there is no command ${typed}`;
    const lines = habit.use.map((usage) => `${habit.use.length > 1 ? '\n  ' : ' '}${programName} ${usage}`);
    throw new PhotonError('invalid_argument', problem, {
      next: `Use${habit.use.length > 1 ? ' one of:' : ':'}${lines.join('')}`,
    });
  }
  const ours = habit.runs.split(' ').map((word) => word.replace('*', () => words[length - 1] ?? ''));
  // The later option would replace ours silently. Unchanged, the parser refuses the line.
  const givenOptions = args.filter((word) => word.startsWith('--')).map(withoutValue);
  if (ours.some((word) => word.includes('=') && givenOptions.includes(withoutValue(word)))) return args;

  return replaceWords(args, places.slice(0, length), ours).filter((word) => !habit.ignores?.includes(word));
}

function withoutValue(option: string): string {
  return option.replace(/=.*/s, '');
}

const noNamespaces = 'There are no namespaces: the service web of the stack shop is named shop-web.';

/** By the command, or `*` for all, and an option that it lacks. */
const optionHints: Readonly<Record<string, string>> = {
  '* -n|--namespace|-A|--all-namespaces': noNamespaces,
  // The parser suggests only options that the help lists.
  '* --endpoint': 'Did you mean --endpoints?',
  'stack deploy -d': 'Use --detach.',
  'stack deploy --remove-orphans': 'Use --prune.',
  'stack deploy --with-registry-auth': `Log the cluster in once: ${programName} cluster registry login HOST --user NAME`,
  'stack delete -v|--volumes': `Volumes always stay. To delete one afterwards: ${programName} volume delete VOLUME`,
  'scale --replicas': `Use: ${programName} scale SERVICE=NUMBER`,
  'job exec -d|--detach|-p|--publish|-v|--volume|--name|--image': `To start an app, write a compose file, and run: ${programName} stack deploy STACK`,
  'delete -f|--file': `Name the records: ${programName} delete KIND ID`,
  'logs -p': 'Use --previous.',
  'user audit list --user': 'Use --actor.',
};

/** By a command that lists all it knows, and so takes no name: how to see the part of one stack or service. */
const nameHints: Readonly<Record<string, string>> = {
  top: `It takes no name. For the services of the stack shop: ${programName} top | grep shop-`,
  problems: `For one stack or service: ${programName} why NAME`,
  'volume list': `For one stack or service: ${programName} get volumes NAME`,
};

/** Returns a line of advice if the parser has refused an argument that may be a stack's name; otherwise nothing. */
export function nameHint(command: Command, words: string, error: string): string {
  if (!/^error: (too many arguments|command-argument value)/.test(error)) return '';
  const hasStackOption = command.options.some(({ long }) => long === '--stack');
  const hint = nameHints[words] ?? (hasStackOption ? 'To name a stack, use --stack NAME.' : undefined);
  return hint === undefined ? '' : `${hint}\n`;
}

/**
 * Returns a line of advice if an error of the parser is about an option that users know from elsewhere; otherwise
 * nothing.
 */
export function optionHint(command: Command, words: string, error: string): string {
  const flag = /^error: unknown option '([^'=]+)/.exec(error)?.[1];
  if (flag === undefined || command.commands.length > 0) return '';
  if (words === 'exec' && command.getOptionValue('debug'))
    return `If COMMAND has options, write -- before it: ${programName} exec --debug INSTANCE -- ls -l\n`;
  if (['-y', '--yes'].includes(flag)) {
    const grants = command.options.some(({ long }) => long === '--allow-host-access');
    return grants
      ? 'This command asks only before it grants host access: see --allow-host-access.\n'
      : 'Omit it: this command needs no --yes.\n';
  }
  if (['-f', '--force'].includes(flag) && command.options.some(({ long }) => long === '--yes'))
    return 'To confirm, use --yes.\n';
  const [, hint] =
    Object.entries(optionHints).find(([key]) => {
      const lastSpace = key.lastIndexOf(' ');
      const hintCommand = key.slice(0, lastSpace);
      const hintFlags = key.slice(lastSpace + 1).split('|');
      return ['*', words].includes(hintCommand) && hintFlags.includes(flag);
    }) ?? [];
  return hint === undefined ? '' : `${hint}\n`;
}
