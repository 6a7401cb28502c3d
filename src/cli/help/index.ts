// Gives the commands their texts, their groups and the form of their help.
import { type CommandUnknownOpts as Command, Help, type Option } from '@commander-js/extra-typings';
import { programName } from '#model/core/command-table.ts';
import { shortName } from '#model/install/installation.ts';
import { accessTexts } from './commands/access.ts';
import { appTexts } from './commands/apps.ts';
import { clusterTexts } from './commands/cluster.ts';
import { dataTexts } from './commands/data.ts';
import { machineTexts } from './commands/machines.ts';
import { networkTexts } from './commands/network.ts';
import { observeTexts } from './commands/observe.ts';
import { recordTexts } from './commands/records.ts';
import { stackTexts } from './commands/stacks.ts';
import { type CommandTexts, commonArguments } from './commands/text.ts';
import { nameHint, optionHint } from './habits.ts';
import { layouts } from './layout.ts';
import { docsDirectory } from '#model/install/installation.ts';
import { exampleLine, guidePath } from './texts.ts';

export const commandTexts: CommandTexts = {
  ...stackTexts,
  ...appTexts,
  ...observeTexts,
  ...networkTexts,
  ...dataTexts,
  ...accessTexts,
  ...machineTexts,
  ...clusterTexts,
  ...recordTexts,
};

const start = `Run apps on your own Linux machines. ${shortName} is the short name of this program.

Start here:
  ${programName} install                   make this machine a cluster
  ${programName} login URL                 or use one from your laptop
  ${programName} stack deploy shop         run compose.yaml as "shop"
  ${programName} domain add shop-web HOST  publish its service "web"`;

const end = `More help:
  ${programName} COMMAND --help      options and examples of a command
  ${programName} explain             health checks, resource limits, bind
                                      mounts, cron jobs, backup schedules, SSO
  ${programName} explain connection  connection options, and CI pipelines
  ${programName} user completion     complete commands and names with Tab

Habits from Docker and kubectl, such as ps, restart and service ls, work or name the right command.

Exit codes: 0 success, 1 failure (apply --diff: there is a difference), 2 invalid input, 3 timed out while waiting, 4 conflict

Documentation on each node: ${docsDirectory}/index.md`;

/** Returns the words that name a command, such as `stack deploy`; empty for the program itself. */
export function wordsOf(command: Command): string {
  return command.parent ? `${wordsOf(command.parent)} ${command.name()}`.trim() : '';
}

/** Returns the subcommands that help lists, in its order. */
export function listedIn(parent: Command): Command[] {
  return parent.commands.filter((command) => command.summary() !== '');
}

/** Returns the guides of a command, or else those of its group. */
export function guidesOf(command: Command): readonly string[] {
  return commandTexts[wordsOf(command)]?.guides ?? (command.parent ? guidesOf(command.parent) : []);
}

/** Describes the value of an option. Unlike commander, it omits that a switch is off, and the preset of `--wait`. */
export function optionText(option: Option): string {
  const plain = { defaultValue: option.defaultValue === false ? undefined : option.defaultValue, presetArg: undefined };
  const text = new Help().optionDescription(Object.create(option, Object.getOwnPropertyDescriptors(plain)) as Option);
  return option.mandatory ? `${text} (required)` : text;
}

/** Moves the list of options to the end, so that the daily commands are on the first screen. */
function withOptionsLast(help: string): string {
  const sections = help.trimEnd().split('\n\n');
  const options = sections.filter((section) => section.startsWith('Options:'));
  return `${[...sections.filter((section) => !options.includes(section)), ...options].join('\n\n')}\n`;
}

/** Returns the help of a command: commander's text, then examples and guides. */
function formatHelp(command: Command, help: Help): string {
  const wrap = (text: string): string => help.boxWrap(text, help.helpWidth ?? 80);
  const standard = Help.prototype.formatHelp.call(help, command, help);
  if (!command.parent) return `${withOptionsLast(standard)}\n${wrap(end)}\n`;
  // A wrapped line could not be copied.
  const examples = Object.entries(commandTexts[wordsOf(command)]?.examples ?? {}).map(
    ([purpose, line]) => `  # ${purpose}\n  ${exampleLine(line)}\n`,
  );
  const notes = [
    ...(command.commands.length > 0
      ? [`Each command has examples: ${programName} ${wordsOf(command)} COMMAND --help`]
      : []),
    ...guidesOf(command).map((guide) => `Guide on each node: ${guidePath(guide)}`),
    `For global options, such as -o json: ${programName} --help`,
  ];
  return [
    standard,
    ...(examples.length > 0 ? [`Examples:\n${examples.join('\n')}`] : []),
    `${notes.join('\n')}\n`,
  ].join('\n');
}

const form: Partial<Help> = {
  formatHelp,
  optionDescription: optionText,
  subcommandTerm: (command) => command.name(),
  commandDescription: (command) => (command.parent ? command.description() : start),
};

/** Describes a command and all below it. Call it after they are defined. */
export function addHelp(command: Command): void {
  const words = wordsOf(command);
  const own = commandTexts[words];
  if (own) {
    const { summary, text = `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.` } = own;
    command.summary(summary).description(text.replaceAll('\n', '\n\n'));
  }
  for (const argument of command.registeredArguments)
    argument.description ||= own?.args?.[argument.name()] ?? commonArguments[argument.name()] ?? '';
  command
    .configureHelp(form)
    .configureOutput({
      outputError: (text, write) => write(text + optionHint(command, words, text) + nameHint(command, words, text)),
    })
    .showHelpAfterError(`(for usage and examples: ${[programName, words, '--help'].filter(Boolean).join(' ')})`);
  if (command.commands.length === 0) return;
  command.helpCommand(false);
  arrange(command, words);
  for (const subcommand of command.commands) addHelp(subcommand);
}

/** Sorts the subcommands, and puts them into their groups: commander lists them in the order of their definition. */
function arrange(parent: Command, words: string): void {
  const groups = Object.entries(layouts[words] ?? {});
  const places = groups.flatMap(([heading, names]) => names.split(' ').map((name) => ({ heading, name })));
  const order = groups.length > 0 ? places.map(({ name }) => `${words} ${name}`.trim()) : Object.keys(commandTexts);
  const rank = (command: Command): number =>
    order.includes(wordsOf(command)) ? order.indexOf(wordsOf(command)) : order.length;
  const ranks = new Map(parent.commands.map((command) => [command, rank(command)]));
  (parent.commands as Command[]).sort((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0));
  for (const { heading, name } of places)
    parent.commands.find((command) => command.name() === name)?.helpGroup(`${heading}:`);
}
