// Finds what can continue an incomplete command line, from the definitions of the commands.
import type { Argument, CommandUnknownOpts as Command, Option } from '@commander-js/extra-typings';
import { activityKinds, cancellableKinds } from '#model/activities/activity.ts';
import type { Kind } from '#model/core/kinds.ts';
import { allKinds, findKind, isJobName } from '#ops/store/kinds.ts';
import { topics } from '#cli/help/topics.ts';

/** Records whose ids can be offered. `job`: only services that are jobs. `stack`: the stacks of services. */
export type Records = Kind | 'job' | 'stack';

export interface Word {
  text: string;
  help?: string;
}

export interface Continuation {
  /** The part of the current word before the value: `--output=`, `service/`. */
  start: string;
  words: readonly Word[];
  idsOf?: readonly Records[];
  paths?: 'files' | 'directories';
}

/** Values that name records: ids of `plain`, and KIND/ID of the kinds in `prefixed`. */
interface Reference {
  plain?: readonly Records[];
  prefixed: readonly Kind[];
  words?: readonly string[];
}

const only = (plain: Records, kind = findKind(plain)): Reference => ({ plain: [plain], prefixed: kind ? [kind] : [] });
const holder: Reference = { prefixed: ['service', 'node'], words: ['service/', 'node/'] };

/** By the name of the value in the definition of the command, such as `<service>`. */
const references: Readonly<Record<string, Reference>> = {
  service: only('service'),
  'service|stack': { plain: ['service', 'stack'], prefixed: ['service', 'stack'] },
  source: only('service'),
  target: only('service'),
  grant: only('grant'),
  secret: only('secret'),
  job: only('job'),
  stack: only('stack'),
  run: only('job-run'),
  slots: only('volume'),
  node: only('node'),
  machine: only('waiting-machine'),
  token: only('join-token'),
  holder,
  certificate: holder,
  subject: {
    plain: ['service', 'stack'],
    prefixed: ['service', 'stack', 'instance', 'node', 'job-run'],
    words: ['instance/', 'node/', 'job-run/'],
  },
  topic: { prefixed: [], words: [...Object.keys(topics), 'connection', ...allKinds] },
  kind: { prefixed: allKinds, words: allKinds },
};

const paths: Readonly<Record<string, 'files' | 'directories'>> = { file: 'files', path: 'files', dir: 'directories' };

/**
 * Returns what can continue `line`: the words after the program's name, the last one incomplete. Sets the line's
 * options on `program`.
 */
export function continuationOf(program: Command, line: readonly string[]): Continuation {
  const before = line.slice(0, -1);
  const word = (line.at(-1) ?? '').replace(/^["']/, '');
  const last = before.at(-1) ?? '';
  // After an option that takes a value, the word is that value.
  const option = last.startsWith('-') ? optionOf(parse(program, before.slice(0, -1)).command, last) : undefined;
  if (option && takesValue(option)) return valueOf(valueName(option), option.argChoices, word);

  const { command, operands } = parse(program, before);
  if (word.startsWith('-')) {
    // The word is an option's name, or `--name=` with the start of its value.
    const [start = '', name = ''] = /^(--[^=]+)=/.exec(word) ?? [];
    const assigned = optionOf(command, name);
    if (!assigned) return { start: '', words: optionsOf(command) };
    const value = valueOf(valueName(assigned), assigned.argChoices, word.slice(start.length));
    return { ...value, start: start + value.start };
  }
  if (command.commands.length > 0) return { start: '', words: operands.length === 0 ? commandsOf(command) : [] };
  const argument = argumentAt(command, operands.length);
  if (!argument) return { start: '', words: [] };
  if (/^ids?$/.test(argument.name())) return referenceTo(referenceToKind(operands[0]), word);
  const isActivityKind = command.parent?.name() === 'activity' && argument.name() === 'kind';
  const kinds = command.name() === 'cancel' ? cancellableKinds : activityKinds;
  return valueOf(argument.name(), isActivityKind ? kinds : argument.argChoices, word);
}

/** Parses the words as commander does, and returns the deepest subcommand that they name, with its operands. */
function parse(program: Command, words: readonly string[]): { command: Command; operands: string[] } {
  let command = program;
  let { operands, unknown } = program.parseOptions([...words]);
  for (;;) {
    const next = command.commands.find((command) => command.name() === operands[0]);
    if (!next) return { command, operands };
    command = next;
    const parsed = command.parseOptions(unknown);
    operands = [...operands.slice(1), ...parsed.operands];
    ({ unknown } = parsed);
  }
}

function argumentAt({ registeredArguments }: Command, at: number): Argument | undefined {
  const last = registeredArguments.at(-1);
  return registeredArguments[at] ?? (last?.variadic ? last : undefined);
}

function withParents(command: Command): Command[] {
  return command.parent ? [command, ...withParents(command.parent)] : [command];
}

function optionOf(command: Command, name: string): Option | undefined {
  return withParents(command)
    .flatMap(({ options }) => options)
    .find(({ short, long }) => name !== '' && [short, long].includes(name));
}

const takesValue = (option: Option): boolean => option.required || option.optional;

/** Returns the name of an option's value: `file` for `-f, --file <file>`. */
const valueName = ({ flags }: Option): string => /[<[](\w+)/.exec(flags)?.[1] ?? '';

function optionsOf(command: Command): Word[] {
  // Help hides the program's options for the connection only to be short.
  const visible = withParents(command).flatMap((parent) =>
    (parent.parent ? [] : parent.options).concat(parent.createHelp().visibleOptions(parent)),
  );
  const byText = new Map(visible.map(({ long, short, description }) => [long ?? short ?? '', description]));
  return [...byText].map(([text, help]) => ({ text, help }));
}

function commandsOf(command: Command): Word[] {
  return command
    .createHelp()
    .visibleCommands(command)
    .map((command) => ({ text: command.name(), help: command.summary() }));
}

/** Returns the completions for the value of an option or argument: its choices, or by its name paths or records. */
function valueOf(name: string, choices: readonly string[] | undefined, word: string): Continuation {
  if (choices) return { start: '', words: choices.map((text) => ({ text })) };
  const found = paths[name];
  return found ? { start: '', words: [], paths: found } : referenceTo(references[name], word);
}

const referenceToKind = (name = ''): Reference | undefined => {
  const kind = findKind(name);
  return kind && only(isJobName(name) ? 'job' : kind, kind);
};

/** Returns which record ids can complete `word`: those of KIND after an allowed `KIND/`, else those of `plain`. */
function referenceTo(reference: Reference | undefined, word: string): Continuation {
  const { plain = [], prefixed, words = [] } = reference ?? { prefixed: [] };
  const [start = '', name = ''] = /^([^/]+)\//.exec(word) ?? [];
  const kind = findKind(name);
  if (kind && prefixed.includes(kind)) return { start, words: [], idsOf: [isJobName(name) ? 'job' : kind] };
  return { start: '', words: words.map((text) => ({ text })), idsOf: plain };
}
