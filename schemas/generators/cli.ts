// Generates docs/reference/cli/ from the commands of photoncloud-ctl and their help; with --check it only compares.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CommandUnknownOpts as Command, Help } from '@commander-js/extra-typings';
import { commandTexts, listedIn, optionText, wordsOf } from '#cli/help/index.ts';
import { exampleLine } from '#cli/help/texts.ts';
import { programName } from '#model/core/command-table.ts';
import { describeProgram } from '#cli/program.ts';
import { shortName } from '#model/install/installation.ts';

const docs = join(import.meta.dirname, '../../docs');
const directory = join(docs, 'reference/cli');
const notice = '<!-- Made from src/cli/ by `make generate`. Do not edit. -->';

/**
 * Turns a text of the help into Markdown. Outside of backticks, options and URLs become code, and no character is
 * markup.
 */
function markdown(text: string): string {
  const literal = /(`[^`]*`|(?<![\w-])--[a-z][a-z-]*|\b(?:https|sftp|smtp):\/\/\S*[^\s.,;)])/;
  const parts = text.split(literal);
  return parts
    .map((part, at) =>
      at % 2 === 0 ? part.replaceAll(/[<*[\]]/g, '\\$&') : part.startsWith('`') ? part : `\`${part}\``,
    )
    .join('');
}

function table(head: string, rows: readonly (readonly [string, string])[]): string[] {
  const lines = rows.map(([term, text]) => `| ${term} | ${markdown(text).replaceAll('|', '\\|')} |`);
  return rows.length === 0 ? [] : [[`| ${head} | description |`, '|---|---|', ...lines].join('\n')];
}

/** Returns a table of the subcommands for each of their groups. `title` formats the name of a group. */
function lists(parent: Command, title: (name: string) => string, linkOf: (words: string) => string): string[] {
  return [...Map.groupBy(listedIn(parent), (command) => command.helpGroup().replace(/:$/, ''))].flatMap(
    ([group, commands]) => [
      ...(group === '' ? [] : [title(group)]),
      ...table(
        'command',
        commands.map((command) => [`[\`${wordsOf(command)}\`](${linkOf(wordsOf(command))})`, command.summary()]),
      ),
    ],
  );
}

function guideLink(guide: string): string {
  return `[${guide}](../../guides/${guide}.md)`;
}

/** Returns the paragraphs about a command, and those about the commands below it. */
function section(command: Command): string[] {
  const words = wordsOf(command);
  const { examples = {}, guides = [] } = commandTexts[words] ?? {};
  const help = new Help();
  const lines = Object.entries(examples).map(([purpose, line]) => `# ${purpose}\n${exampleLine(line)}`);
  const subcommands = listedIn(command);
  return [
    markdown(command.description()),
    ...(subcommands.length > 0 ? [] : [`\`\`\`text\n${help.commandUsage(command)}\n\`\`\``]),
    ...lists(
      command,
      (group) => `**${group}**`,
      (own) => `#${own.replaceAll(' ', '-')}`,
    ),
    ...table(
      'argument',
      command.registeredArguments.map((argument) => [`\`${argument.name()}\``, help.argumentDescription(argument)]),
    ),
    ...table(
      'option',
      command.options.filter((option) => !option.hidden).map((option) => [`\`${option.flags}\``, optionText(option)]),
    ),
    ...(lines.length > 0
      ? [lines.length > 1 ? 'Examples:' : 'Example:', `\`\`\`sh\n${lines.join('\n\n')}\n\`\`\``]
      : []),
    ...(guides.length > 0 ? [`${guides.length > 1 ? 'Guides' : 'Guide'}: ${guides.map(guideLink).join(', ')}.`] : []),
    ...subcommands.flatMap((subcommand) => [`## ${wordsOf(subcommand)}`, ...section(subcommand)]),
  ];
}

const program = describeProgram();
const index = [
  '# Command reference',
  notice,
  `These pages list every command of \`${programName}\` with its arguments, options and examples. \`${programName} COMMAND --help\` prints the same, and \`${shortName}\` is the short name of the program.`,
  'For the options that all commands share, output formats and exit codes, see [the command line](../cli.md). If you know Docker or kubectl, start with [their commands and ours](../../guides/verbs.md).',
  ...lists(
    program,
    (group) => `## ${group}`,
    (name) => `${name}.md`,
  ),
];
const pages = new Map([['index.md', index]]);
for (const command of listedIn(program))
  pages.set(`${command.name()}.md`, [`# ${programName} ${command.name()}`, notice, ...section(command)]);

mkdirSync(directory, { recursive: true });
for (const name of new Set([...pages.keys(), ...readdirSync(directory)])) {
  const path = join(directory, name);
  const text = pages.get(name)?.join('\n\n').concat('\n');
  if (text === (existsSync(path) ? readFileSync(path, 'utf8') : undefined)) continue;
  if (process.argv.includes('--check')) {
    process.stderr.write(`docs/reference/cli/${name} is out of date: run \`make generate\`\n`);
    process.exitCode = 1;
  } else if (text === undefined) rmSync(path);
  else writeFileSync(path, text);
}
