// explain [TOPIC | KIND[.FIELD…]]: shows how to do a task that has no command, or the fields of a record from its
// schema.
import { type Command, Help } from '@commander-js/extra-typings';
import { programName } from '#model/core/command-table.ts';
import { PhotonError } from '#model/core/errors.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { resolveSchema, type Schema, schemaOf } from '#model/validation/schema.ts';
import { allKinds, findKind, isOperatorKind } from '#ops/store/kinds.ts';
import type { Terminal } from '#platform/terminal.ts';
import { connectionHelp } from './connection.ts';
import { exampleLine, guidePath } from './texts.ts';
import { type Topic, topics } from './topics.ts';

/** Adds `explain`, which needs no cluster. */
export function addExplainCommand(program: Command, { out }: Terminal): void {
  program.command('explain [topic]').action((topic) => out(topic === undefined ? overview() : explain(topic)));
}

const width = 80;

/** Wraps a text, and indents each of its lines. */
const wrap = (text: string, indent = 0): string => `${indented(new Help().boxWrap(text, width - indent), indent)}\n`;
const indented = (text: string, indent: number): string => text.replaceAll(/^/gm, ' '.repeat(indent));

function overview(): string {
  const rows = Object.entries({ ...topics, connection: { summary: 'connect from a laptop or a CI pipeline' } });
  const kinds = (isWrittenByUsers: boolean): string =>
    wrap(allKinds.filter((kind) => isOperatorKind(kind) === isWrittenByUsers).join(', '), 2);
  return [
    `How to write a setting: ${programName} explain TOPIC\n${rows.map(([name, { summary }]) => `  ${name.padEnd(22)} ${summary}\n`).join('')}`,
    `The fields of a record: ${programName} explain KIND[.FIELD]\nKinds that users write:\n${kinds(true)}Other kinds, for \`get\`:\n${kinds(false)}`,
  ].join('\n');
}

/** Returns the text about a topic, a kind or a field. Throws `invalid_argument` with the nearest name. */
export function explain(subject: string): string {
  const name = subject.toLowerCase();
  if (name === 'connection') return connectionHelp;
  const [, topic] =
    Object.entries(topics).find(([topicName, { aliases = [] }]) => [topicName, ...aliases].includes(name)) ?? [];
  if (topic) return topicText(topic);
  const [first = '', ...fields] = name.replaceAll('[]', '').split('.');
  const kind = findKind(first);
  if (kind) return fieldText(kind, schemaOf(kind), fields);
  const serviceField = pathsIn(schemaOf('service'), 'service').find((path) => path.endsWith(`.${name}`));
  const suggestion =
    serviceField ??
    nearest(first, [
      ...Object.entries(topics).flatMap(([topicName, { aliases = [] }]) => [topicName, ...aliases]),
      ...allKinds,
    ]);
  throw new PhotonError(
    'invalid_argument',
    `${JSON.stringify(subject)} is no topic and no kind of record${suggestion ? `; did you mean ${suggestion}?` : ''}`,
    {
      next: `To list them: ${programName} explain`,
    },
  );
}

/** Renders a topic of `explain`: its text, examples, and where to read more. */
function topicText({
  compose,
  examples = {},
  fields = [],
  guides = [],
  manifest,
  stack = 'shop',
  text,
}: Topic): string {
  const commands = Object.entries(examples).map(([purpose, line]) => `  # ${purpose}\n  ${exampleLine(line)}\n`);
  const more = [
    ...fields.map((field) => `All fields: ${programName} explain ${field}\n`),
    ...guides.map((guide) => `Guide on each node: ${guidePath(guide)}\n`),
  ];
  return [
    wrap(text),
    ...(compose === undefined
      ? []
      : [`In compose.yaml, for \`${programName} stack deploy ${stack}\`:\n${indented(compose, 2)}\n`]),
    ...(manifest === undefined ? [] : [`In a file, for \`${programName} apply -f FILE\`:\n${indented(manifest, 2)}\n`]),
    ...commands,
    more.join(''),
  ].join('\n');
}

/** Returns the fields of an object, or of the objects of a list. */
function fieldsOf(schema: Schema): Map<string, Schema> {
  const { properties = {} } = resolveSchema(schema.items ?? schema);
  return new Map(Object.entries(properties).map(([name, field]) => [name, resolveSchema(field)]));
}

/** Returns the paths of all fields below a schema, the outer ones first. */
function pathsIn(schema: Schema, path: string): string[] {
  const fields = [...fieldsOf(schema)];
  return [
    ...fields.map(([name]) => `${path}.${name}`),
    ...fields.flatMap(([name, field]) => pathsIn(field, `${path}.${name}`)),
  ];
}

/** Returns the explanation of the field at a path in a schema, with its own fields. Throws for an unknown field. */
function fieldText(path: string, schema: Schema, [next, ...rest]: readonly string[]): string {
  const fields = fieldsOf(schema);
  if (next !== undefined) {
    const field = fields.get(next);
    if (field) return fieldText(`${path}.${next}`, field, rest);
    const near = nearest(next, fields.keys());
    throw new PhotonError(
      'invalid_argument',
      `${path} has no field ${JSON.stringify(next)}${near ? `; did you mean ${near}?` : ''}`,
      {
        next: `To list its fields: ${programName} explain ${path}`,
      },
    );
  }
  const { required = [] } = resolveSchema(schema.items ?? schema);
  const rows = [...fields].map(([name, field]) => entry(name, field, required.includes(name), 2));
  const hasDeeper = [...fields.values()].some((field) => fieldsOf(field).size > 0);
  return [
    entry(path, schema, false, 0),
    ...(rows.length > 0 ? [`Fields:\n${rows.join('')}`] : []),
    ...(hasDeeper ? [`For the fields of an object: ${programName} explain ${path}.FIELD\n`] : []),
  ].join('\n');
}

function entry(name: string, schema: Schema, isRequired: boolean, indent: number): string {
  const notes = [
    typeOf(schema),
    ...(isRequired ? ['required'] : []),
    ...(schema.default === undefined ? [] : [`default: ${JSON.stringify(schema.default)}`]),
  ];
  return (
    wrap(`${name} (${notes.join('; ')})`, indent) +
    (schema.description === undefined ? '' : wrap(schema.description, indent + 4))
  );
}

function typeOf({ enum: choices, items, properties, type = 'any' }: Schema): string {
  if (choices) return `one of ${choices.join(', ')}`;
  if (items) return `list of ${typeOf(resolveSchema(items))}`;
  return type === 'object' && !properties ? 'map' : type;
}
