// The reference of the API, from its OpenAPI document: a page for each group of operations, and one with the types that
// they share.
import { operationPath } from '#api/user-protocol.ts';
import { openApi } from '#controller/api/openapi/document.ts';
import { type ApiSchema, json, type Route } from '#controller/api/openapi/routes.ts';
import { kinds } from '#model/core/kinds.ts';
import { allKinds } from '#ops/store/kinds.ts';
import { slug } from 'github-slugger';
import { code, type Field, fieldsOf, fieldTable, pageOf, type Pages, tableOf, typeOf } from './fields.ts';
import { placeOfKind } from './records.ts';

const folder = 'docs/reference/api';
const document = openApi();
const { schemas } = document.components;

const routes = Object.entries(document.paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, route]) => ({ line: `${method.toUpperCase()} ${path}`, route })),
);
const pageOfGroup = (group: string): string => `${folder}/${slug(group)}.md`;
const titleOf = ({ operationId }: Route): string => operationPath(operationId).replace(/.*\//, '');
const placeOf = (route: Route): string => `${pageOfGroup(route.tags[0])}#${titleOf(route)}`;
const byId = new Map(routes.map(({ route }) => [route.operationId, route]));

const nameIn = ({ $ref }: ApiSchema): string => $ref?.slice($ref.lastIndexOf('/') + 1) ?? '';
const kindOf = (schema: ApiSchema) => allKinds.find((kind) => kinds[kind].title === nameIn(schema));
const hasFields = (schema?: ApiSchema): boolean =>
  schema?.properties !== undefined || (schema?.anyOf?.some(hasFields) ?? false);

/** The types that the pages have linked to so far. */
const shared = new Set<string>();

function link(schema: ApiSchema): string | undefined {
  const name = nameIn(schema);
  const target = schemas[name];
  if (!target) return undefined;
  const kind = kindOf(schema);
  if (kind) return `[${name}](${placeOfKind(kind)})`;
  if (!hasFields(target)) return typeOf(target, link);
  shared.add(name);
  return `[${name}](${folder}/types.md#${slug(name)})`;
}

/** Such as ", and as `deployStack` and `planPulls`" after "Throws". */
const delegations = /(,|,? and|(?<=[Tt]hrows)) as (`[a-z]+[A-Z]\w+`(?:(?:,|,? and) `[a-z]+[A-Z]\w+`)*)/g;

/**
 * Words a docstring for clients, which get errors instead of exceptions, and know no function that is not an operation.
 */
function proseOf(text = ''): string {
  const operationsIn = (list: string): string[] =>
    list.match(/`\w+`/g)?.filter((name) => byId.has(name.slice(1, -1))) ?? [];
  return text
    .replaceAll('`GrantNeeded`', '`grant_needed`')
    .replace(/^Yields/, 'Streams')
    .replaceAll('the signal fires', 'the client disconnects')
    .replaceAll(delegations, (_all, before: string, list: string) => {
      const known = operationsIn(list);
      return known.length > 0 ? `${before} as ${known.join(' and ')}` : '';
    })
    .replaceAll(/ Throws nothing\.|(?<=\.) [^.]*[Tt]hrows\./g, '')
    .replaceAll(/(?<=[Tt]hrows)(?:,? and|,)?( only)?(?= `| the errors)/g, '$1 with')
    .replaceAll('Throws', 'Fails')
    .replaceAll('throws', 'fails')
    .replaceAll(/`([a-z]+[A-Z]\w+)`/g, (all, id: string) => {
      const route = byId.get(id);
      return route ? `[${code(titleOf(route))}](${placeOf(route)})` : all;
    });
}

/** Returns the fields of an object, and those of the objects in it that have no name. */
function flatFields(schema: ApiSchema, prefix = ''): Field[] {
  if (schema.items) return flatFields(schema.items, prefix && `${prefix.slice(0, -1)}[].`);
  if (typeof schema.additionalProperties === 'object' && !schema.properties)
    return flatFields(schema.additionalProperties, `${prefix}*.`);
  if (schema.anyOf)
    return schema.anyOf.flatMap((schema) =>
      flatFields(schema, prefix).map((field) => ({ ...field, isRequired: false })),
    );
  return fieldsOf(schema).flatMap(({ name, schema: own, isRequired }) => {
    const target = schemas[nameIn(own)];
    const { enum: choices, ...rest } = target && !hasFields(target) ? { ...target, ...own } : own;
    // A longer list is that of all kinds or all reasons.
    const shown = {
      ...rest,
      ...(choices && choices.length <= 16 && { enum: choices }),
      description: proseOf(rest.description),
    };
    return [{ name: prefix + name, schema: shown, isRequired }, ...flatFields(own, `${prefix}${name}.`)];
  });
}

/** Returns a type with its fields. Alternatives that are objects each get a table. */
function shapeOf(schema: ApiSchema): string[] {
  const forms = schema.anyOf?.filter((schema) => schema.properties) ?? [];
  return (forms.length > 1 ? forms : [schema]).flatMap((form, at) => [
    forms.length > 1 ? `Form ${at + 1} of ${forms.length}:` : '',
    fieldTable('Field', flatFields(form), link),
  ]);
}

/** The meaning of the fields that many inputs have, for those without a description of their own. */
const commonInputs: Record<string, string> = {
  stack: 'Name of the stack.',
  service: 'Name of the service.',
  job: 'Name of the job.',
  node: 'Id of the node.',
  server: 'Name of the database server.',
  kind: 'The [kind of record](docs/reference/records/index.md), such as `service`.',
  bundle: 'The compose files, with the files and environment variables that they use.',
  dryRun: 'Write nothing, and send a preview of the change as progress.',
  timeoutMs: 'Timeout, in milliseconds.',
  maxBytesPerS: 'Limit of the bandwidth for moving data, in bytes per second.',
};

function withCommonInputs(input: ApiSchema): ApiSchema {
  const fields = fieldsOf(input).map(({ name, schema }) => [
    name,
    { description: commonInputs[name] ?? '', ...schema },
  ]);
  return { ...input, properties: Object.fromEntries(fields) };
}

/** Returns the input, the result or the progress of an operation. */
function partOf(label: string, given: ApiSchema, note = ''): string[] {
  const schema = /(Input|Result|Progress)$/.test(nameIn(given)) ? (schemas[nameIn(given)] ?? given) : given;
  const isEmpty = schema.type === 'object' && schema.additionalProperties === false && fieldsOf(schema).length === 0;
  return [
    `**${label}:** ${isEmpty ? '`{}`' : typeOf(schema, link)}. ${note}`.trim(),
    ...shapeOf(label === 'Input' ? withCommonInputs(schema) : schema),
  ];
}

function sectionOf(line: string, route: Route): string[] {
  const { description, parameters = [], requestBody, responses, security } = route;
  const isOperation = route['x-role'] !== undefined;
  const input = requestBody?.content[json]?.schema;
  const progress = schemas[nameIn(responses[200]?.content?.[json]?.schema ?? {}).replace(/Result$/, 'Progress')];
  const results = Object.entries(responses).flatMap(([status, { content = {}, description: note }]) => {
    const schema = Object.values(content)[0]?.schema;
    if (status === 'default') return [];
    if (isOperation) return partOf('Result', schema ?? {});
    return schema ? partOf(`Status ${status}`, schema, note) : [`**Status ${status}:** ${note}`];
  });
  const given = parameters.map(({ name, required, schema, description: text, in: place }) => ({
    name,
    isRequired: required === true,
    schema: { ...schema, description: `In the ${place}. ${text}` },
  }));
  return [
    `## ${titleOf(route)}`,
    proseOf(description),
    `${code(line)}${security ? ' needs no login.' : ''}`,
    // The introduction explains those of operations, which are the same for all.
    isOperation ? '' : fieldTable('Parameter', given),
    ...(input ? partOf('Input', input) : []),
    ...results,
    ...(isOperation && progress ? partOf('Progress', progress) : []),
  ];
}

const howToCall = '[Use the API](docs/reference/api.md) explains how to log in, send a request and read an error.';

export function apiPages(): Pages {
  const groups = document.tags.map(({ name }) => ({
    name,
    members: routes.filter(({ route }) => route.tags[0] === name),
  }));
  groups.sort((group, other) => group.name.localeCompare(other.name, 'en'));
  const pages = groups.map(({ name, members }) =>
    pageOf(pageOfGroup(name), `API: ${name}`, [
      `This page describes each request about this subject, with its input and its result. ${howToCall}`,
      ...members.flatMap(({ line, route }) => sectionOf(line, route)),
    ]),
  );
  link({ $ref: 'ApiError' });
  const types = new Map<string, string[]>();
  // A type can add further ones to the set.
  for (const name of shared)
    types.set(name, [`## ${name}`, ...partOf('Type', schemas[name] ?? {}, proseOf(schemas[name]?.description))]);
  const list = groups.map(({ name, members }) => [
    `[${name}](${pageOfGroup(name)})`,
    members.map(({ route }) => `[${titleOf(route)}](${placeOf(route)})`).join(', '),
  ]);
  return Object.assign(
    {},
    ...pages,
    pageOf(`${folder}/types.md`, 'API: Types', [
      `Several [operations](${folder}/index.md) share these types. [Records](docs/reference/records/index.md) have pages of their own.`,
      ...[...types.keys()].sort().flatMap((name) => types.get(name) ?? []),
    ]),
    pageOf(`${folder}/index.md`, 'API operations', [
      `These pages describe each operation of the API, with the role that it needs, its input and its result. [Types](${folder}/types.md) has the objects that several of them share. ${howToCall}`,
      tableOf(['Group', 'Operations'], list),
    ]),
  );
}
