// The values of compose files, each with the place where it is written.

export interface Source {
  /** For messages. */
  file: string;
  /** Relative paths start here. */
  directory: string;
}

export type Fields = ReadonlyMap<string, Part>;

export interface Part {
  readonly value: string | number | boolean | null | readonly Part[] | Fields;
  readonly source: Source;
  readonly line: number;
  /** `!reset` and `!override` decide how a value changes that of a previous file. */
  readonly tag?: string;
  /** Of a text: the names of the variables in it, before they were replaced. */
  readonly variables?: readonly string[];
}

const noFields: Fields = new Map();

export function fieldsOf(part: Part | undefined): Fields {
  return part?.value instanceof Map ? (part.value as Fields) : noFields;
}

export function isList(part: Part | undefined): part is Omit<Part, 'value'> & { value: readonly Part[] } {
  return Array.isArray(part?.value);
}

/** Returns the entries of a list. A single value counts as a list of one. */
export function itemsOf(part: Part | undefined): readonly Part[] {
  if (part === undefined || part.value === null) return [];
  return isList(part) ? part.value : [part];
}

/** Returns a scalar as text; '' for a list, a map or an absent value. */
export function textOf(part: Part | undefined): string {
  const value = part?.value ?? '';
  return typeof value === 'object' ? '' : String(value);
}

/** Checks whether a value is true. Like Compose, accepts text such as `yes`, because variables have no other type. */
export function isOn(part: Part | undefined): boolean {
  return /^(true|yes|y|on|1)$/i.test(textOf(part));
}

export function plainOf({ value }: Part): unknown {
  if (Array.isArray(value)) return (value as readonly Part[]).map(plainOf);
  return value instanceof Map
    ? Object.fromEntries([...(value as Fields)].map(([name, part]) => [name, plainOf(part)]))
    : value;
}

export function withFields(part: Part, fields: Iterable<readonly [string, Part]>): Part {
  return { ...part, value: new Map(fields) };
}

export function without(part: Part, ...names: readonly string[]): Part {
  return withFields(
    part,
    [...fieldsOf(part)].filter(([name]) => !names.includes(name)),
  );
}
