// The JSON schemas of schemas/ and the validators that ajv generated from them.
// Guarantees: returns all errors of ajv, with their schemas; unknown fields are listed separately from other errors.
import type { ErrorObject, ValidateFunction } from 'ajv';
import common from '#schemas/common.json' with { type: 'json' };
import { type Kind, kinds } from '#model/core/kinds.ts';
import * as schemaFiles from './schema-files.ts';
import * as validators from './validators.ts';

/** The keywords of JSON Schema that this code reads. */
export interface Schema {
  $ref?: string;
  title?: string;
  description?: string;
  type?: string;
  properties?: Record<string, Schema>;
  additionalProperties?: boolean | Schema;
  propertyNames?: Schema;
  items?: Schema;
  required?: string[];
  enum?: unknown[];
  pattern?: string;
  format?: string;
  minimum?: number;
  maximum?: number;
  minLength?: number;
  maxLength?: number;
  maxItems?: number;
  minItems?: number;
  maxProperties?: number;
  default?: unknown;
  examples?: unknown[];
  $defs?: Record<string, Schema>;
}

const files: Readonly<Record<string, unknown>> = schemaFiles;

/**
 * The name of a kind's schema and validator: that of the schema file, with underscores because JavaScript names have no
 * dashes.
 */
const exportNames = new Map(Object.entries(kinds).map(([kind, { schema }]) => [kind, schema.replaceAll('-', '_')]));

/** Returns the schema of a kind. */
export function schemaOf(kind: Kind): Schema {
  return files[exportNames.get(kind) ?? ''] as Schema;
}

const shared = common as unknown as Schema;

/**
 * Returns the schemas of all records and their shared parts, changed to allow unknown fields, which a stored record may
 * have.
 */
export function openSchemas(): (Schema & { $id: string; $schema: string })[] {
  const text = JSON.stringify([shared, ...Object.values(files)]);
  return JSON.parse(text, (name, value: unknown) =>
    name === 'additionalProperties' && value === false ? undefined : value,
  );
}

/** Resolves the `$ref` of a schema, if it has one. Keywords next to the `$ref` take precedence. */
export function resolveSchema(schema: Schema): Schema {
  if (!schema.$ref) return schema;
  const target = shared.$defs?.[schema.$ref.slice(schema.$ref.lastIndexOf('/') + 1)];
  const { $ref: _ref, ...siblings } = schema;
  return target ? { ...resolveSchema(target), ...siblings } : siblings;
}

const byName: Readonly<Record<string, ValidateFunction>> = validators;

/** Validates a value against the schema of its kind. Returns unknown fields separately from other errors. */
export function checkSchema(kind: Kind, value: unknown): { faults: ErrorObject[]; unknown: ErrorObject[] } {
  const validator = byName[exportNames.get(kind) ?? ''];
  if (!validator) throw new TypeError(`no validator was generated for ${kind}`);
  if (validator(value)) return { faults: [], unknown: [] };
  const faults: ErrorObject[] = [];
  const unknown: ErrorObject[] = [];
  for (const error of validator.errors ?? []) (error.keyword === 'additionalProperties' ? unknown : faults).push(error);
  return { faults, unknown };
}
