// Replaces variables in texts of compose files and env files, by the rules of the Compose Specification.
import { commandLine } from '#model/core/advice.ts';
import { defaultIn, inheritedName } from '#model/stacks/defaults.ts';
import { isVariableName, serviceVariable } from '#model/stacks/rules.ts';

export const adviceOnUnsetVariable = `set it in .env, or with ${commandLine('setStackVariable', { stack: 'STACK', name: 'NAME' })}`;

/** Variables can't be listed, so that a caller sees which of them the files use. */
export interface Variables {
  get: (name: string) => string | undefined;
}

/** Combines two sets of variables; those of `first` have precedence. */
export function overlay(first: Variables, second: Variables): Variables {
  return { get: (name) => first.get(name) ?? second.get(name) };
}

/** The variables that are set in the cluster. Notes which of them the files use. */
export class ClusterVariables implements Variables {
  readonly used = new Set<string>();
  /** Those that the stack inherits. They count only if nothing else has a value for the name. */
  readonly defaults: Variables = {
    get: (name) => (this.#values.has(name) ? undefined : this.get(inheritedName(name))),
  };
  readonly #values: ReadonlyMap<string, string>;

  constructor(values: Readonly<Record<string, string>> = {}) {
    this.#values = new Map(Object.entries(values));
  }

  /** Returns a value. An empty one gets the default, as in the project's `.env`. */
  get(name: string): string | undefined {
    const value = this.#values.get(name);
    if (value !== undefined) this.used.add(name);
    return value === '' ? (this.get(inheritedName(name)) ?? value) : value;
  }

  /** Returns the stack's own ones that are for all services. */
  all(): [string, string][] {
    return [...this.#values.keys()].filter(isVariableName).map((name) => [name, this.get(name) ?? '']);
  }

  /** Returns the names of the inherited defaults. */
  defaultNames(): string[] {
    return [...this.#values.keys()].flatMap((name) => defaultIn(name) ?? []);
  }

  /** Returns those that are only for the service with this record, by the names that it gets. */
  ofService(record: string): [string, string][] {
    const prefix = serviceVariable(record, '');
    return [...this.#values.keys()]
      .filter((name) => name.startsWith(prefix))
      .map((name) => [name.slice(prefix.length), this.get(name) ?? '']);
  }
}

export interface Interpolation {
  variables: Variables;
  /** For names that neither `variables` nor an earlier line of an env file has. */
  defaults?: Variables | undefined;
  refuse: (why: string) => void;
  /** Called for a variable without a value and without a default, which becomes ''. */
  missing: (name: string) => void;
}

const maxNested = 20;
/** Variables that contain others can grow fast. */
const maxLength = 1_000_000;

/** Replaces `$NAME`, `${…}` and `$$` in a text, as Docker Compose does. */
export function interpolate(text: string, context: Interpolation, depth = 0): string {
  const dollarOrName = /\$|[A-Za-z_]\w*/y;
  let result = '';
  let at = 0;
  for (let dollarAt = text.indexOf('$'); dollarAt >= 0; dollarAt = text.indexOf('$', at)) {
    if (result.length > maxLength) {
      context.refuse('it is too long with the values of its variables');
      return '';
    }
    result += text.slice(at, dollarAt);
    if (text[dollarAt + 1] === '{') {
      const end = closingBrace(text, dollarAt);
      if (end < 0) {
        // The rest may be a password.
        context.refuse('"${" has no closing brace');
        return result;
      }
      result += expand(text.slice(dollarAt + 2, end), context, depth);
      at = end + 1;
      continue;
    }
    dollarOrName.lastIndex = dollarAt + 1;
    const [name = ''] = dollarOrName.exec(text) ?? [];
    result += name === '$' || name === '' ? '$' : valueOf(name, context);
    at = dollarAt + 1 + name.length;
  }
  return result + text.slice(at);
}

/** Returns the names of the variables in a text, also those in defaults. */
export function variablesIn(text: string): string[] {
  return [...text.matchAll(/\$(?:\$|\{?([A-Za-z_]\w*))/g)].flatMap(([, name]) => name ?? []);
}

/**
 * Returns the position of the brace that closes the variable at `start`: the matching one, or else the last; -1 if
 * there is none.
 */
function closingBrace(text: string, start: number): number {
  let open = 0;
  for (let at = start; at < text.length; at++) {
    if (text[at] === '{') open++;
    else if (text[at] === '}' && --open === 0) return at;
  }
  const last = text.lastIndexOf('}');
  return last > start ? last : -1;
}

/** Expands the text between braces: `NAME`, `NAME:-default` and the like. */
function expand(inner: string, context: Interpolation, depth: number): string {
  const [, name, operator = '', word = ''] = /^([A-Za-z_]\w*)(?:(:?[-?+])([^]*))?$/.exec(inner) ?? [];
  if (name === undefined || depth > maxNested) {
    context.refuse(`${shorten(`\${${inner}}`)} is not a variable; write $$ for a dollar sign`);
    return '';
  }
  if (operator === '') return valueOf(name, context);
  const value = lookUp(name, context);
  const isSet = value !== undefined && !(operator.startsWith(':') && value === '');
  const replaced = (): string => interpolate(word, context, depth + 1);
  if (operator.endsWith('+')) return isSet ? replaced() : '';
  if (isSet) return value;
  if (operator.endsWith('-')) return replaced();
  context.refuse(`the variable ${name} is required: ${replaced() || adviceOnUnsetVariable}`);
  return '';
}

function lookUp(name: string, { defaults, variables }: Interpolation): string | undefined {
  return variables.get(name) ?? defaults?.get(name);
}

function valueOf(name: string, context: Interpolation): string {
  const value = lookUp(name, context);
  if (value === undefined) context.missing(name);
  return value ?? '';
}

function shorten(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
}
