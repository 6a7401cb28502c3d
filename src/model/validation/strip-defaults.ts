// Removes explicit defaults from records, so that records with the same meaning can be compared.
// Guarantees: two records that differ only in explicit or omitted defaults give the same value; required fields stay.
import { canonicalJson } from '#model/core/digest.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { resolveSchema, type Schema, schemaOf } from './schema.ts';

/** Empty is not absent in these: `backup: {}` turns backups on, and its `dump: []` turns the default dump off. */
const literalFields: ReadonlySet<string> = new Set(['backup']);

/** Returns the record without optional fields that have their default value or are an empty list or object. */
export function withoutDefaults(kind: Kind, record: AnyRecord): unknown {
  return strip(schemaOf(kind), record);
}

/** Returns a value without the optional fields that equal their default in the schema, at any depth. */
function strip(reference: Schema, value: unknown): unknown {
  const schema = resolveSchema(reference);
  if (Array.isArray(value)) return value.map((item) => strip(schema.items ?? {}, item));
  if (value === null || typeof value !== 'object') return value;
  const kept: [string, unknown][] = [];
  for (const [name, fieldValue] of Object.entries(value)) {
    const fieldSchema =
      schema.properties && Object.hasOwn(schema.properties, name) ? schema.properties[name] : undefined;
    const isKeptAsWritten = literalFields.has(name);
    const stripped = isKeptAsWritten ? fieldValue : strip(fieldSchema ?? {}, fieldValue);
    if (
      fieldSchema &&
      !isKeptAsWritten &&
      schema.required?.includes(name) !== true &&
      isDefault(resolveSchema(fieldSchema), stripped)
    )
      continue;
    kept.push([name, stripped]);
  }
  return Object.fromEntries(kept);
}

/** Checks whether a value equals the default in its schema, or is an empty list or object. */
function isDefault(schema: Schema, value: unknown): boolean {
  if (typeof value === 'object' && value !== null && Object.keys(value).length === 0) return true;
  return schema.default !== undefined && canonicalJson(schema.default) === canonicalJson(value);
}
