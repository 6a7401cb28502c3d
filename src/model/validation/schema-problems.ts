// Turns the errors of a schema's validator into problems with a message for the operator and the JSON path of the
// field.
import type { ErrorObject } from 'ajv';
import { childPath, type Problem, show, type UnknownField } from '#model/core/problem.ts';
import { nearest } from './did-you-mean.ts';
import { fieldsByForeignName, suggestion } from './foreign-spelling.ts';
import { resolveSchema, type Schema } from './schema.ts';

/** Turns a JSON pointer into a JSON path. The value shows whether a part is an array index or a field name. */
function pathOf(pointer: string, root: unknown): string {
  let path = '$';
  let value: unknown = root;
  for (const part of pointer.split('/').slice(1)) {
    const name = part.replaceAll('~1', '/').replaceAll('~0', '~');
    path = childPath(path, Array.isArray(value) ? Number(name) : name);
    value = value !== null && typeof value === 'object' ? (value as Record<string, unknown>)[name] : undefined;
  }
  return path;
}

const typeNames: Record<string, string> = {
  string: 'a string',
  integer: 'a whole number',
  number: 'a number',
  boolean: 'true or false',
  array: 'a list',
  object: 'an object',
};

function typeName(type: unknown): string {
  return typeNames[String(type)] ?? String(type);
}

function foundType(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'number') return `the number ${show(value)}`;
  if (typeof value === 'string') return `the string ${show(value)}`;
  return typeof value === 'object' ? 'an object' : show(value);
}

function range(schema: Schema): string {
  if (schema.minimum !== undefined && schema.maximum !== undefined)
    return `must be between ${schema.minimum} and ${schema.maximum}`;
  return schema.minimum === undefined ? `must be at most ${schema.maximum}` : `must be at least ${schema.minimum}`;
}

function oneOf(schema: Schema): string {
  return `must be one of ${(schema.enum ?? []).map((value) => (typeof value === 'string' ? value : show(value))).join(', ')}`;
}

const formats: Record<string, string> = {
  ip: 'must be an IPv4 or IPv6 address, without port or zone',
  'ip-range': 'must be an IP address, or a network such as 10.0.0.0/8',
  'date-time': 'must be a date and time of RFC 3339 with zone, such as 2026-12-01T08:30:00Z',
};

/** Patterns that users often miss, by how the pattern ends. */
const patternRules: Record<string, string> = {
  '\\.service$': 'must be the full name of a service of systemd, such as wiki.service',
  '[1-9]?[0-9])){3}$': 'must be an IPv4 address, such as 10.0.3.2',
  '^sha256:[0-9a-f]{64}$': 'must be sha256: followed by 64 hexadecimal digits in lower case',
};

function patternRule({ format, pattern = '' }: Schema): string | undefined {
  return formatRule(format) ?? Object.entries(patternRules).find(([end]) => pattern.endsWith(end))?.[1];
}

function formatRule(format: string | undefined): string | undefined {
  return format === undefined ? undefined : formats[format];
}

/** For each broken rule what it demands, and what was found; `schema` is the schema that contains the rule. */
const sentences: Record<string, (error: ErrorObject, schema: Schema) => [demand: string, found?: string | number]> = {
  type: (error) => [`must be ${typeName(error.params['type'])}`, foundType(error.data)],
  enum: (error, schema) => [oneOf(schema), show(error.data)],
  minimum: (error, schema) => [range(schema), show(error.data)],
  maximum: (error, schema) => [range(schema), show(error.data)],
  minLength: (error) => [`must have at least ${error.params['limit']} characters`, show(error.data)],
  maxLength: (error) => [`must have at most ${error.params['limit']} characters`, String(error.data).length],
  minItems: (error) => [`must have at least ${error.params['limit']} entries`, (error.data as unknown[]).length],
  maxItems: (error) => [`must have at most ${error.params['limit']} entries`, (error.data as unknown[]).length],
  maxProperties: (error) => [
    `must have at most ${error.params['limit']} entries`,
    Object.keys(error.data as object).length,
  ],
  uniqueItems: (error) => [
    `must not list anything twice; entries ${error.params['j']} and ${error.params['i']} are equal`,
  ],
  format: (error) => [formatRule(String(error.params['format'])) ?? 'has the wrong format', show(error.data)],
  pattern: (error, schema) => [
    patternRule(schema) ??
      `must match ${schema.pattern}${schema.description ? ` (${firstSentence(schema.description)})` : ''}`,
    show(error.data),
  ],
};

/** Words what a broken schema rule demands, and what was found unless `hidesValue`. */
function sentenceOf(error: ErrorObject, schema: Schema, hidesValue: boolean): string {
  const [demand, found] = sentences[error.keyword]?.(error, schema) ?? [
    error.message ?? 'is not allowed',
    show(error.data),
  ];
  return found === undefined || hidesValue ? demand : `${demand}; found ${found}`;
}

function firstSentence(description: string): string {
  return description.replace(/[.:](\s.*)?$/s, '');
}

/** Turns an error of ajv into a problem; undefined if the error only repeats another one (propertyNames). */
export function schemaProblemOf(error: ErrorObject, root: unknown, { hidesValue = false } = {}): Problem | undefined {
  const fieldPath = pathOf(error.instancePath, root);
  const schema = (error.parentSchema ?? {}) as Schema;
  if (error.keyword === 'propertyNames') return undefined;
  if (error.keyword === 'required') return missing(error, fieldPath, schema);
  // The error is about the name of a field, not about its value.
  if (error.propertyName !== undefined) {
    const path = childPath(fieldPath, error.propertyName);
    const rule = sentenceOf({ ...error, data: error.propertyName }, schema, hidesValue);
    return { path, found: show(error.propertyName), rule: 'propertyNames', message: `the name ${rule}` };
  }
  const message =
    sentenceOf(error, schema, hidesValue) +
    (error.keyword === 'type' && !hidesValue ? notationHint(fieldPath, error, root) : '');
  const similarValue =
    error.keyword === 'enum' && typeof error.data === 'string'
      ? nearest(error.data, (schema.enum ?? []).map(String))
      : undefined;
  return {
    path: fieldPath,
    found: show(error.data),
    rule: error.keyword,
    message,
    ...(similarValue !== undefined && { nearest: similarValue }),
  };
}

function notationHint(path: string, error: ErrorObject, root: unknown): string {
  const protocol = (root as { protocol?: unknown } | null)?.protocol;
  return suggestion(path, error.data, String(error.params['type']), typeof protocol === 'string' ? protocol : 'http');
}

/** Converts the validator's error about a required field into a problem that says what the field must be. */
function missing(error: ErrorObject, at: string, schema: Schema): Problem {
  const name = String(error.params['missingProperty']);
  const field = schema.properties?.[name];
  const resolved = field && resolveSchema(field);
  const expected = resolved?.enum ? oneOf(resolved).replace('must be ', '') : typeName(resolved?.type ?? 'object');
  return {
    path: childPath(at, name),
    found: 'nothing',
    rule: 'required',
    message: `is missing; it must be ${expected}`,
  };
}

/**
 * Returns an unknown field with the one that was probably meant: a similar name beside it, or the same name elsewhere
 * in the record.
 */
export function unknownFieldOf(error: ErrorObject, root: unknown, record: Schema): UnknownField {
  const name = String(error.params['additionalProperty']);
  const siblings = Object.keys(((error.parentSchema ?? {}) as Schema).properties ?? {});
  const near =
    nearest(name, siblings) ??
    findNestedField(name, record, '') ??
    (record.title === 'Service' ? fieldsByForeignName[name] : undefined);
  return { path: childPath(pathOf(error.instancePath, root), name), ...(near !== undefined && { nearest: near }) };
}

/** Returns the dotted path of the first nested field with this name in a schema; top-level fields do not count. */
function findNestedField(name: string, schema: Schema, path: string): string | undefined {
  const properties = resolveSchema(schema).properties ?? {};
  if (path !== '' && Object.hasOwn(properties, name)) return `${path}${name}`;
  for (const [field, inner] of Object.entries(properties)) {
    const found = findNestedField(name, inner, `${path}${field}.`);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Converts an unknown field to a problem, for callers that refuse unknown fields. */
export function unknownFieldProblem(field: UnknownField, known: string): Problem {
  const hint = field.nearest === undefined ? '' : `; did you mean ${field.nearest}?`;
  return { ...field, found: 'an unknown field', rule: 'unknown_field', message: `is not a field of ${known}${hint}` };
}
