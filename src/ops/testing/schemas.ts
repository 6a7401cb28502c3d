// Checks what operations take and give against their schemas.
import assert from 'node:assert/strict';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { formats } from '#model/validation/formats.ts';
import { operationSchemas } from '#model/validation/operation-schemas.ts';
import { openSchemas } from '#model/validation/schema.ts';

const schemas = [operationSchemas, ...openSchemas()];
const ajv = new Ajv2020({
  schemas,
  formats,
  strict: false,
  inlineRefs: false,
  validateSchema: false,
  code: { optimize: false },
});
const ofName = operationSchemas.properties as Record<string, { properties: Record<string, object> }>;

/** Throws if the JSON of a value does not fit the schema. */
export function assertSchema(name: string, part: 'input' | 'progress' | 'result', value: unknown): void {
  assert.ok(ofName[name]?.properties[part], `${name} has no schema of its ${part}: run \`make generate\``);
  const text = JSON.stringify(value ?? null);
  // Not by a pointer to the part: Ajv then finds no other file from a part that is only a reference to a record.
  const isValid = ajv.validate(`${operationSchemas.$id}#/properties/${name}`, { [part]: JSON.parse(text) });
  assert.ok(isValid, `${name}: ${ajv.errorsText(ajv.errors, { dataVar: '' })}: ${text.slice(0, 500)}`);
}
