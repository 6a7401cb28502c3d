// Generates docs/reference/records.md from the schemas in this directory, and docs/reference/metrics.md from the programs; with --check it only compares.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { abilitiesOf, driverFields, driverNames } from '#model/core/drivers.ts';
import type { DriverName } from '#model/core/generated.ts';
import { rootOf } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { resolveSchema, type Schema, schemaOf } from '#model/validation/schema.ts';
import { metricsPage } from './metrics.ts';

const docs = `${import.meta.dirname}/../../docs`;

const formats: Record<string, string> = {
  'date-time': 'date and time of RFC 3339',
  ip: 'IPv4 or IPv6 address',
  'ip-range': 'IP address or network',
};

/** A readable type: `text`, `list of objects`, `one of a, b`. */
function typeOf(schema: Schema): string {
  if (schema.format !== undefined) return formats[schema.format] ?? schema.format;
  if (schema.enum) return `one of ${schema.enum.map((value) => `\`${String(value)}\``).join(', ')}`;
  if (schema.type === 'array') return `list of ${typeOf(resolveSchema(schema.items ?? {}))}`;
  if (schema.type === 'object') return schema.properties ? 'object' : 'object of text by name';
  const words: Record<string, string> = { string: 'text', integer: 'whole number', number: 'number', boolean: 'true or false' };
  return words[schema.type ?? ''] ?? 'any';
}

function limitsOf(schema: Schema): string {
  if (schema.format !== undefined) return '';
  const limits: string[] = [];
  const values = schema.type === 'object' ? (schema.additionalProperties as Schema | undefined) : undefined;
  const number = (value: number): string =>
    value === Number.MAX_SAFE_INTEGER ? '2^53 − 1' : value.toLocaleString('en').replaceAll(',', ' ');
  if (schema.minimum !== undefined || schema.maximum !== undefined)
    limits.push(`${number(schema.minimum ?? 0)} to ${number(schema.maximum ?? Infinity)}`);
  if (schema.maxLength !== undefined) limits.push(`at most ${number(schema.maxLength)} characters`);
  if (schema.maxItems !== undefined) limits.push(`at most ${number(schema.maxItems)} entries`);
  if (schema.maxProperties !== undefined) limits.push(`at most ${number(schema.maxProperties)} entries`);
  if (schema.propertyNames?.pattern) limits.push(`names \`${schema.propertyNames.pattern}\``);
  if (schema.pattern) limits.push(`\`${schema.pattern}\``);
  if (values?.maxLength !== undefined) limits.push(`each at most ${number(values.maxLength)} characters`);
  return limits.join('; ').replaceAll('|', '\\|');
}

function rowsOf(schema: Schema, prefix: string): string[] {
  const required = new Set(schema.required ?? []);
  return Object.entries(schema.properties ?? {}).flatMap(([name, raw]) => {
    const field = resolveSchema(raw);
    const items = field.items && resolveSchema(field.items);
    const path = `${prefix}${name}${field.type === 'array' && items?.type === 'object' ? '[]' : ''}`;
    const standard = field.default === undefined ? '' : `\`${JSON.stringify(field.default)}\``;
    const limits = items && items.type !== 'object' ? [limitsOf(field), limitsOf(items)].filter(Boolean).join('; each ') : limitsOf(field);
    const description = (field.description ?? '').replaceAll('|', '\\|');
    const row = `| \`${path}\` | ${typeOf(field)} | ${required.has(name) ? 'yes' : ''} | ${standard} | ${limits} | ${description} |`;
    return [row, ...rowsOf(items ?? field, `${path}.`)];
  });
}

function section(kind: Kind): string {
  const info = kinds[kind];
  const schema = schemaOf(kind);
  const names = [kind, ...info.aliases].map((name) => `\`${name}\``).join(', ');
  const lines = [
    `## ${info.title}${info.title === 'CertificateBinding' ? ` (${kind})` : ''}`,
    '',
    schema.description ?? '',
    '',
    `Key: \`${rootOf(kind)}/{cluster_id}/${kind === 'job-output' ? 'reports/{node_id}/' : ''}${info.path}\`${kind === 'event' ? ', for agents below `reports/{node_id}/`' : ''}. On the command line: ${names}. ${info.operator ? 'Operators write it.' : 'Programs write it.'}`,
    '',
    '| field | type | required | default | limits | meaning |',
    '|---|---|---|---|---|---|',
    ...rowsOf(schema, ''),
  ];
  for (const example of schema.examples ?? []) lines.push('', '```json', JSON.stringify(example, null, 2), '```');
  return lines.join('\n');
}

const head = `# Records

<!-- Made from schemas/ by \`make generate\`. Do not edit. -->

Every record is one JSON object under one key of the store. The schemas in \`schemas/\` are the source of the types, of the checks in \`photoncloud-ctl\` and the programs, and of this page.

Besides the schema, these rules apply:

- The ids in a record match its key, and the record has at most 1.4 MiB.
- A Service has the port of its protocol. If nothing calls it, it has \`ports: {}\` and \`protocol: tcp\`, which \`apply\` adds if a document has neither, and no field that needs a port. Driver ${driverNames.map(needsOf).join('; driver ')}.
- \`update\` allows at least one instance to be replaced. Each placement constraint has one of its forms, and an expression is valid CEL.
- Routes, upstreams, binds and mounts are unique. A Service cannot be named \`ingress\`. \`port_range.from\` is not above \`port_range.to\`.

\`photoncloud-ctl\` also refuses a Service that could never start: one with a null byte; a variable of more than 131,071 bytes with its name; a \`run\` of more than 1 MiB; an image, a capability, a mount or a memory limit that Docker refuses; or an HTTP path with a space.

\`photoncloud-ctl\` refuses unknown fields; the programs keep and report them.

## Manifests

\`photoncloud-ctl apply\` and \`diff\` read YAML or JSON, with one document or many (in YAML separated by \`---\`, or as a list). A document is the record itself with one more field, its kind:

\`\`\`yaml
kind: Service
name: hello
protocol: http
ports: { http: 8080 }
run: { driver: docker, image: "example/hello:1" }
\`\`\`

\`get -o json\` and \`get -o yaml\` print such documents: the fields of the record, \`kind\`, and \`mod_revision\`, the store revision of the record's last change. \`apply\` refuses a document with \`mod_revision\` (exit code 4) if the operator's fields have changed since. For a single record with its full id, \`get\` prints one object, else a list. An invalid record is printed as \`{kind, key, invalid: true, problems, text, mod_revision}\`.

\`apply\` never changes fields that the controller or an agent writes: a node's \`state\`, \`last_heartbeat\`, \`machine_id\`, \`drivers\` and \`conditions\`; an instance's \`desired\`, \`slot\`, \`revision\`, \`pinned\`, \`granted_for\`, \`mesh_port\`, \`local_ports\` and everything that its agent observes; and the cluster's \`uid\`. These change only if the document names them: a service's \`restart\` and \`update.paused\`; a node's \`intent\`, \`capacity\` and \`hostname\`; the cluster's \`timings\`, \`service_range\`, \`ingress\`, \`epoch\` and \`created_at\`; and an instance's \`registered_at\`.
`;

const kindsInOrder = (Object.keys(kinds) as Kind[]).sort((a, b) => Number(kinds[b].operator) - Number(kinds[a].operator));
const pages = {
  'reference/records.md': `${[head.trimEnd(), ...kindsInOrder.map(section)].join('\n\n')}\n`,
  'reference/metrics.md': metricsPage,
};

/** A missing file is as outdated as a different one. */
function read(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}

mkdirSync(docs, { recursive: true });
for (const [name, page] of Object.entries(pages)) {
  const path = `${docs}/${name}`;
  if (!process.argv.includes('--check')) writeFileSync(path, page);
  else if (read(path) !== page) {
    process.stderr.write(`docs/${name} is out of date: run \`make generate\`\n`);
    process.exitCode = 1;
  }
}

function needsOf(driver: DriverName): string {
  const { fields, hasImage, isModule } = abilitiesOf({ driver });
  if (isModule) return `${driver} runs only [jobs without a network](../guides/webassembly.md), and needs a command and a digest`;
  const refused = driverFields.filter((field) => !fields.includes(field)).map((field) => `\`${field}\``);
  return `${driver} needs ${hasImage ? 'an image' : 'a command'}${refused.length > 0 ? ` and allows none of ${refused.join(', ')}` : ''}`;
}
