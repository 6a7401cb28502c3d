// What is wrong with a record: the JSON path of the field, and a message for the operator.

/** One thing that is wrong with a record. */
export interface Problem {
  /** JSON path: `$.routes[0].host`. */
  path: string;
  /** The value at the path as JSON, truncated; 'nothing' if it is missing. */
  found: string;
  /** The broken rule: a JSON Schema keyword or a rule of this project. */
  rule: string;
  /** For users; does not repeat the path. */
  message: string;
  /** The most similar name or value that is allowed. */
  nearest?: string;
}

/** Notes a broken rule. */
export type Refuse = (path: string, found: unknown, rule: string, message: string) => void;

/** A field that is not in the schema. */
export interface UnknownField {
  path: string;
  nearest?: string;
}

const plainName = /^[A-Za-z_][A-Za-z0-9_]*$/;

/** Returns the JSON path of a field or an array element below `parent`. */
export function childPath(parent: string, name: string | number): string {
  if (typeof name === 'number') return `${parent}[${name}]`;
  return plainName.test(name) ? `${parent}.${name}` : `${parent}[${JSON.stringify(name)}]`;
}

/** Formats a value as JSON, truncated to fit in a message. */
export function show(value: unknown): string {
  if (value === undefined) return 'nothing';
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch {
    return 'a value too deep to show';
  }
  if (text === undefined) return typeof value;
  return text.length > 80 ? `${text.slice(0, 77)}…` : text;
}

const maxPartDepth = 4;

/** Returns the path of the part that makes up more than half of a value's text, at most `maxPartDepth` levels deep. */
export function maxPartBytes(value: unknown, path = '$', depth = 0): string {
  if (value === null || typeof value !== 'object' || depth === maxPartDepth) return path;
  const isList = Array.isArray(value);
  const half = JSON.stringify(value).length / 2;
  const found = Object.entries(value).find(([, part]) => (JSON.stringify(part)?.length ?? 0) > half);
  return found ? maxPartBytes(found[1], childPath(path, isList ? Number(found[0]) : found[0]), depth + 1) : path;
}

/** Formats a problem as one line: the path, then the message. */
export function describeProblem(problem: Problem): string {
  const hint =
    problem.nearest !== undefined && problem.rule !== 'unknown_field' ? `; did you mean ${problem.nearest}?` : '';
  return `${problem.path} ${problem.message}${hint}`;
}

/** Refuses each entry that has the same name as an earlier one. */
export function refuseDuplicates<T extends { path: string }>(
  entries: readonly T[],
  nameOf: (entry: T) => string,
  refuse: Refuse,
  what: string,
): void {
  const seen = new Map<string, string>();
  for (const entry of entries) {
    const name = nameOf(entry);
    const first = seen.get(name);
    if (first === undefined) seen.set(name, entry.path);
    else refuse(entry.path, name, 'unique', `${what} as ${first}: ${name}`);
  }
}
