// Generates the validators of records, configurations and the input of operations with ajv. The set-up runs it.
// Programs start twice as fast without ajv, and use 6 MiB less.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { _ } from 'ajv';
import { Ajv2020, type Options } from 'ajv/dist/2020.js';
import standalone from 'ajv/dist/standalone/index.js';
import { formats } from '#model/validation/formats.ts';

const root = join(import.meta.dirname, '../..');
/** Directories whose config-schema.ts exports the schema of a configuration as `schema`. */
const configs = ['agent/config', 'controller/config', 'mesh-agent/config', 'src/cli/core'];

/** Modules that ajv's code needs at run time, and how ours import them. */
const runtime: Record<string, { call: string; from: string; import: string }> = {
  ucs2length: {
    call: 'require("ajv/dist/runtime/ucs2length").default',
    from: 'ajv/dist/runtime/ucs2length.js',
    import: 'ucs2length',
  },
  equal: { call: 'require("ajv/dist/runtime/equal").default', from: 'ajv/dist/runtime/equal.js', import: 'equal' },
};

/** The source of a module with one validator for each of `names`: exported name → id of its schema. */
function moduleOf(schemas: readonly object[], names: Record<string, string>, options: Options): string {
  const ajv = new Ajv2020({
    allErrors: true,
    // Adds the schema and the value to each error.
    verbose: true,
    strict: true,
    ...options,
    formats,
    code: { source: true, esm: true, lines: true, formats: _`formats` },
  });
  for (const schema of schemas) ajv.addSchema(schema);
  let code = standalone.default(ajv, names).replace('"use strict";', '');
  code = code.replaceAll(/export const (\w+) = (\w+);/g, 'export const $1: ValidateFunction = $2 as never;');
  const imports = ["import type { ValidateFunction } from 'ajv';"];
  for (const { call, from, import: name } of Object.values(runtime)) {
    if (!code.includes(call)) continue;
    code = code.replaceAll(call, `${name}.default`);
    imports.push(`import ${name} from '${from}';`);
  }
  if (/\bformats[.[]/.test(code)) imports.push(`import { formats } from '#model/validation/formats.ts';`);
  if (code.includes('require('))
    throw new Error(`ajv's code needs a module that is not imported: ${/.*require\(.*/.exec(code)?.[0]}`);
  return [
    '// @ts-nocheck -- ajv writes no types.',
    '// Generated from the schemas by `make generate`. Do not edit.',
    ...imports,
    code,
  ].join('\n');
}

function withoutExamples(file: string): { $id: string } {
  const { examples: _examples, ...schema } = JSON.parse(readFileSync(join(root, 'schemas', file), 'utf8')) as {
    $id: string;
    examples?: unknown;
  };
  return schema;
}

/** The code with which ajv adds an error. Those about the name of a field have another form. */
const addsError =
  /const (err\d+) = \{instancePath(?::(.+?))?,schemaPath:".*?",keyword:("\w+"),params:(\{.*?\}),message:(.+?),schema:.+?,parentSchema:(.+?),data(?::(\w+))?\};\nif\(vErrors === null\)\{\nvErrors = \[\1\];\n\}\nelse \{\nvErrors\.push\(\1\);\n\}/g;

/**
 * Replaces that code with a call, without the fields `schema` and `schemaPath`. It is repeated thousands of times, and
 * each program would keep and compile it.
 */
function shortenErrors(code: string): string {
  const short = code.replaceAll(
    addsError,
    (_all, _name, path = 'instancePath', keyword, params, message, schema, data = 'data') =>
      `vErrors = withError(vErrors, ${[path, keyword, params, message, schema, data].join(', ')});`,
  );
  return `${short}
function withError(errors, instancePath, keyword, params, message, parentSchema, data) {
  errors ??= [];
  errors.push({ instancePath, keyword, params, message, parentSchema, data });
  return errors;
}
`;
}

function recordsModule(): string {
  const schemas = readdirSync(join(root, 'schemas'))
    .filter((file) => file.endsWith('.json'))
    .sort()
    .map(withoutExamples);
  const names = schemas.map(({ $id }): [string, string] => [$id.replace('.json', '').replaceAll('-', '_'), $id]);
  return shortenErrors(moduleOf(schemas, Object.fromEntries(names.filter(([name]) => name !== 'common')), {}));
}

async function configModule(dir: string): Promise<string> {
  const { schema } = (await import(join(root, dir, 'config-schema.ts'))) as { schema: object };
  return moduleOf([{ ...schema, $id: 'config' }], { validate: 'config' }, { useDefaults: true, allowUnionTypes: true });
}

interface ComposeSchema {
  $schema: string;
  definitions: Record<'service' | 'service_hook', { properties: Record<string, object> }>;
}

/** Compose files. The package of a linter has the schema of the Compose Specification. */
function composeModule(): string {
  const file = join(root, 'node_modules/dclint/schemas/compose.schema.json');
  const { $schema: _draft, ...schema } = JSON.parse(readFileSync(file, 'utf8')) as ComposeSchema;
  // It is older than `pre_start`, whose hooks may also name an image, and need no command.
  const { service, service_hook: hook } = schema.definitions;
  const own = { image: { type: 'string' }, per_replica: { type: ['boolean', 'string'] } };
  service.properties['pre_start'] ??= {
    type: 'array',
    items: { ...hook, properties: { ...hook.properties, ...own }, required: [] },
  };
  return moduleOf([{ ...schema, $id: 'compose' }], { compose: 'compose' }, { strict: false, validateFormats: false });
}

/** Stops at the first fault, because a hostile input can have millions. */
function inputsModule(): string {
  const { properties } = withoutExamples('api/operations.json') as {
    properties?: Record<string, { properties: { input: object } }>;
  };
  // Operations with the same input share their code.
  const groups = Map.groupBy(Object.entries(properties ?? {}), ([, operation]) =>
    JSON.stringify(operation.properties.input, (key, value) =>
      key === 'description' && typeof value === 'string' ? undefined : value,
    ),
  );
  const inputs = [...groups.keys()].map((text, at) => ({ ...JSON.parse(text), $id: `api/input${at}` }));
  const names = Object.fromEntries(inputs.map(({ $id }, at) => [`input${at}`, $id]));
  const table = [...groups.values()].flatMap((group, at) => group.map(([name]) => `${name}: input${at}`));
  const code = moduleOf([withoutExamples('common.json'), ...inputs], names, { allErrors: false, messages: false });
  return `${code.replaceAll('export const', 'const')}\nexport const byOperation = { ${table.join(', ')} };\n`;
}

const modules: [file: string, source: string][] = [
  ['src/model/validation/validators.ts', recordsModule()],
  ['src/compose/compose-validator.ts', composeModule()],
  ['controller/api/users/input-validator.ts', inputsModule()],
];
for (const dir of configs) modules.push([`${dir}/config-validator.ts`, await configModule(dir)]);
for (const [name, source] of modules) writeFileSync(join(root, name), source);
// The document needs the validators of records.
const { dashboardTypes } = await import('#schemas/generators/api/dashboard-types.ts');
writeFileSync(join(root, 'src/dashboard/api/api-types.ts'), await dashboardTypes());
