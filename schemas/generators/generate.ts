// Generates the types of records from their schemas, and the schemas of operations from their types; with --check it
// only compares.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { compile } from 'json-schema-to-typescript';
import { describeOperations } from '#schemas/generators/api/describe.ts';

const root = `${import.meta.dirname}/../..`;
const names = readdirSync(`${root}/schemas`)
  .filter((f) => f.endsWith('.json') && f !== 'common.json')
  .sort();

const { $defs: shared } = JSON.parse(readFileSync(`${root}/schemas/common.json`, 'utf8'));
const definitions: Record<string, unknown> = { ...shared };
const properties: Record<string, unknown> = {};
const files: Record<string, string> = {};
for (const name of names) {
  const schema = JSON.parse(readFileSync(`${root}/schemas/${name}`, 'utf8'));
  const { $schema: _s, $id: _i, examples: _e, ...rest } = schema;
  definitions[rest.title] = rest;
  files[rest.title] = name;
  properties[rest.title] = { $ref: `#/$defs/${rest.title}` };
}
const local = JSON.parse(JSON.stringify(definitions).replaceAll('common.json#/', '#/'));
const source = await compile(
  {
    title: 'Records',
    type: 'object',
    additionalProperties: false,
    properties: JSON.parse(JSON.stringify(properties)),
    $defs: local,
  },
  'Records',
  {
    bannerComment: '// Generated from schemas/ by `make generate`. Do not edit.',
    style: { singleQuote: true, printWidth: 120 },
    ignoreMinAndMaxItems: true,
    strictIndexSignatures: false,
    unreachableDefinitions: true,
  },
);
emit('src/model/core/generated.ts', source);
const operations = describeOperations(files, Object.keys(shared));
emit('schemas/api/operations.json', operations.schemas);
emit('schemas/api/rules.json', operations.rules);

function emit(file: string, text: string): void {
  const path = `${root}/${file}`;
  if (!process.argv.includes('--check')) return writeFileSync(path, text);
  if (readFileSync(path, 'utf8') === text) return;
  process.stderr.write(`${file} is out of date: run \`make generate\`\n`);
  process.exitCode = 1;
}
