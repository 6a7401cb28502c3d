// Advice is a sentence, and the actions that it names. The command line, logs and alerts print the sentence. The
// dashboard replaces each action in it by a button.
//
//   advise`repair ${node}, or delete it: ${commandFor('deleteNode', { node })}`
//
// Guarantees: only `commandFor` and `commandName` create an action. No text is ever parsed, so a string from a file, a
// commit or a node cannot become one.
import {
  type CommandInput,
  type CommandName,
  commandTable,
  type Field,
  programName,
  type Spelling,
} from './command-table.ts';
import { shellWord } from './shell-word.ts';

/** Something that the user can do. */
export interface AdviceAction {
  /** The name of an operation, or of a command that has none, such as `install`. */
  name: string;
  /** The known part of its input. A value in capitals, such as `NODE`, is a placeholder. */
  input: Record<string, unknown>;
  /** The action as a command line, exactly as the text has it. */
  command: string;
}

/** A sentence, and the actions whose commands it contains. Put it into another one with `advise`. */
export interface Advice {
  readonly text: string;
  readonly actions: readonly AdviceAction[];
}

/** The input may be left out if the command requires none. */
type InputArgument<N extends CommandName> =
  object extends CommandInput<N> ? [input?: CommandInput<N>] : [input: CommandInput<N>];

/** Returns the advice to run a command. Its arguments are quoted for a shell. */
export function commandFor<N extends CommandName>(name: N, ...[input]: InputArgument<N>): Advice {
  return adviceOfAction(actionOf(name, input ?? {}));
}

/** Returns a command as text only: for a terminal, a log or a stored message, where it becomes no button. */
export function commandLine<N extends CommandName>(name: N, ...input: InputArgument<N>): string {
  return commandFor(name, ...input).text;
}

/** Names a command without its arguments, for a sentence about it. */
export function commandName(name: CommandName): Advice {
  return adviceOfAction(actionOf(name, {}));
}

function adviceOfAction(action: AdviceAction): Advice {
  return { text: action.command, actions: [action] };
}

/** Builds advice from a template. It keeps the actions of the advice in it; any other value is only text. */
export function advise(
  strings: TemplateStringsArray,
  ...values: readonly (string | number | Advice | undefined)[]
): Advice {
  const parts = values.map((value) => (typeof value === 'number' ? String(value) : value));
  return joinAdvice(
    strings.flatMap((text, index) => [text, parts[index] ?? '']),
    '',
  );
}

export function joinAdvice(parts: readonly (string | Advice)[], separator: string): Advice {
  return { text: parts.map(textOf).join(separator), actions: actionsOf(parts) };
}

export function textOf(advice: string | Advice): string {
  return typeof advice === 'string' ? advice : advice.text;
}

export function asAdvice(advice: string | Advice): Advice {
  return typeof advice === 'string' ? { text: advice, actions: [] } : advice;
}

/** Turns a phrase into a sentence: with a capital letter, or with "Run" before a command. */
export function asSentence(phrase: string | Advice): Advice {
  const { actions, text } = asAdvice(phrase);
  if (actions.some(({ command }) => text.startsWith(command))) return advise`Run ${phrase}`;
  return { text: text.charAt(0).toUpperCase() + text.slice(1), actions };
}

/** Replaces a part of the advice, with its actions. */
export function replaceAdvice(advice: Advice, part: Advice, replacement: string | Advice): Advice {
  const text = advice.text.split(part.text).join(textOf(replacement));
  const actions = actionsOf([advice, replacement]).filter(({ command }) => text.includes(command));
  return { text, actions };
}

/** Replaces the first action with this name by what `replacement` returns for it. */
export function replaceAction(
  advice: Advice,
  name: CommandName,
  replacement: (action: AdviceAction) => Advice,
): Advice {
  const found = advice.actions.find((action) => action.name === name);
  return found ? replaceAdvice(advice, adviceOfAction(found), replacement(found)) : advice;
}

function actionsOf(parts: readonly (string | Advice)[]): AdviceAction[] {
  const actions = parts.flatMap((part) => asAdvice(part).actions);
  return [...new Map(actions.map((action) => [action.command, action])).values()];
}

// ---------------------------------------------------------------- in JSON

/** The field for the actions, beside texts such as `advice`, `message`, `notes` and `warnings`. */
export interface WithActions {
  /** The actions that the texts of this object name. */
  advice_actions?: AdviceAction[];
}

export function actionsField(...parts: readonly (string | Advice)[]): WithActions {
  const actions = actionsOf(parts);
  return actions.length > 0 ? { advice_actions: actions } : {};
}

/** Returns the fields by which a result or a record carries advice. */
export function adviceFields(advice: string | Advice): { advice: string } & WithActions;
export function adviceFields(advice: string | Advice | undefined): { advice?: string } & WithActions;
export function adviceFields(advice: string | Advice | undefined): { advice?: string } & WithActions {
  return advice === undefined ? {} : { advice: textOf(advice), ...actionsField(advice) };
}

/** Reads what `adviceFields` wrote. */
export function adviceIn(fields: { advice: string } & WithActions): Advice;
export function adviceIn(fields: ({ advice?: string | undefined } & WithActions) | undefined): Advice | undefined;
export function adviceIn(fields: ({ advice?: string | undefined } & WithActions) | undefined): Advice | undefined {
  return fields?.advice === undefined ? undefined : { text: fields.advice, actions: fields.advice_actions ?? [] };
}

/** Returns the fields of a note or a warning that an operation yields. */
export function messageFields(message: string | Advice): { message: string } & WithActions {
  return { message: textOf(message), ...actionsField(message) };
}

/** Returns the fields by which a result carries notes; none without notes. */
export function noteFields(notes: readonly (string | Advice)[]): { notes?: string[] } & WithActions {
  return notes.length > 0 ? { notes: notes.map(textOf), ...actionsField(...notes) } : {};
}

/** Returns the fields by which a result carries warnings. */
export function warningFields(warnings: readonly (string | Advice)[]): { warnings: string[] } & WithActions {
  return { warnings: warnings.map(textOf), ...actionsField(...warnings) };
}

/** Reads what `warningFields` wrote. */
export function warningsIn({ advice_actions: actions = [], warnings }: { warnings: string[] } & WithActions): Advice[] {
  return warnings.map((text) => ({ text, actions }));
}

// ---------------------------------------------------------------- as a command line

/**
 * Returns the action for a command: the fields of `given` that the command has, and its command line, quoted for a
 * shell.
 */
export function actionOf(name: CommandName, given: Readonly<Record<string, unknown>>): AdviceAction {
  const [spelling, fields = {}]: Spelling = commandTable[name];
  const present = Object.entries(fields).filter(([key]) => isSet(given[key]));
  const input = Object.fromEntries(present.map(([key]) => [key, given[key]]));

  const words = spelling.split(' ');
  const verbs = words.filter((word) => !isFlag(word));
  const values = present.flatMap(([key, field]) => (field.flag === undefined ? wordsOf(field, given[key]) : []));
  const options = present.flatMap(([key, field]) => (field.flag === undefined ? [] : wordsOf(field, given[key])));
  const flags = [...words.filter(isFlag), ...options];

  const takesCommand = Object.values(fields).some((field) => field.isCommand);
  const line = [programName, ...verbs, ...inOrder(values, flags, takesCommand)];
  return { name, input, command: line.map(shellWord).join(' ') };
}

/** Orders the words of a command so that its parser takes no value for a flag, and no flag for a value. */
function inOrder(values: readonly string[], flags: readonly string[], takesCommand: boolean): string[] {
  // Whatever follows the first value belongs to the other program.
  if (takesCommand && !isFlag(values[0] ?? '')) return [...flags, ...values];

  const at = values.findIndex(isFlag);
  return at < 0 ? [...values, ...flags] : [...values.slice(0, at), ...flags, '--', ...values.slice(at)];
}

function isFlag(word: string): boolean {
  return /^-./.test(word);
}

/** A switch that is off, and an empty field of a form, have no words. */
function isSet(value: unknown): boolean {
  return Array.isArray(value) ? value.length > 0 : value !== undefined && value !== false && value !== '';
}

/**
 * Returns the command line words for one field's value: its flag alone for a switch, or each value with its flag or
 * prefix.
 */
function wordsOf(field: Field, value: unknown): string[] {
  const { flag, prefix = '', separator, type } = field;
  if (type === 'switch') return flag === undefined ? [] : [flag];

  const items = type === 'pairs' ? Object.entries(value as object).map((pair) => pair.join('=')) : [value].flat();
  const texts = separator === undefined ? items.map(String) : [items.join(separator)];
  return texts.flatMap((text) => (flag === undefined ? [prefix + text] : [flag, text]));
}
