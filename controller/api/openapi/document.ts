// The OpenAPI document of the API for users, from schemas/.
// Guarantees: it refers to no other file, and holds nothing of the cluster.
import { mediaTypes, nextCursorHeader, operationPath, sessionKeyHeader } from '#api/user-protocol.ts';
import { commandName } from '#model/core/advice.ts';
import { kinds } from '#model/core/kinds.ts';
import { operationSchemas } from '#model/validation/operation-schemas.ts';
import { openSchemas } from '#model/validation/schema.ts';
import packageJson from '#package.json' with { type: 'json' };
import { type OperationRule, operationRules } from '#model/access/operation-rules.ts';
import {
  type ApiSchema,
  body,
  count,
  failure,
  json,
  objectOf,
  otherRoutes,
  type Parameter,
  query,
  ref,
  type Route,
  text,
} from './routes.ts';

interface Described {
  title: string;
  description?: string;
  properties: { input: ApiSchema; progress?: ApiSchema; result: ApiSchema };
}

export type OpenApi = ReturnType<typeof openApi>;

const operations: Record<string, unknown> = operationSchemas.properties;
const pascal = (name: string): string => name.replaceAll(/(?:^|_)(.)/g, (_, letter: string) => letter.toUpperCase());

const description = `Each operation is a POST request with its input as JSON. An unknown field is refused.

An operation with progress answers with one JSON object on each line if the request accepts \`${mediaTypes.lines}\`. The last line has \`result\` or \`error\`, and empty lines keep the connection open.

An error has a stable \`code\`, the \`path\` of the fault, and \`advice\`. If it has \`grant_needed\`, the change needs host access: repeat the request with the \`id\` of each of its \`AccessRequest\`s in \`confirmed\`.`;

const idempotencyKey: Parameter = {
  name: 'Idempotency-Key',
  in: 'header',
  description: 'A repetition with the same key within an hour changes nothing, and gets the first result. Use a UUID.',
  schema: { type: 'string', pattern: '^[!-~]{16,200}$' },
};

const page = [
  query('limit', 'The size of a page. Default: the whole list.', { ...count, minimum: 1, maximum: 999_999 }),
  query('cursor', `The header \`${nextCursorHeader}\` of the previous page. All pages show the store at one revision.`),
];

/** Returns the OpenAPI description of an operation's route. */
function routeOf(
  name: string,
  { description = '', properties: { progress, result }, title }: Described,
  rule: OperationRule,
): Route {
  const hasPages = !rule.changes && result.type === 'array';
  const part = (suffix: string): ApiSchema => ref(pascal(name) + suffix);
  const content = {
    [json]: { schema: part('Result') },
    ...(progress && { [mediaTypes.lines]: { schema: part('Line') } }),
  };
  const headers = {
    [nextCursorHeader]: { description: 'The `cursor` of the next page; absent on the last one.', schema: text },
  };
  const scope = rule.forStacks ? 'the cluster or the stack' : 'the cluster';
  return {
    operationId: name,
    tags: [title],
    description: `${description}\n\nNeeds the role \`${rule.role}\` for ${scope}.`.trim(),
    'x-role': rule.role,
    parameters: rule.changes ? [idempotencyKey] : hasPages ? page : [],
    ...body(part('Input')),
    responses: { 200: { description: 'The result.', ...(hasPages && { headers }), content }, default: failure },
  };
}

function schemasOf(name: string, { properties: { input, progress, result } }: Described): Record<string, ApiSchema> {
  const own = pascal(name);
  const lines = { progress: `${own}Progress`, result: `${own}Result`, error: 'ApiError' };
  const anyOf = Object.entries(lines).map(([field, schema]) => objectOf({ [field]: ref(schema) }));
  return {
    [`${own}Input`]: input,
    [lines.result]: result,
    ...(progress && { [lines.progress]: progress, [`${own}Line`]: { anyOf } }),
  };
}

/** Returns the schemas of all records and operations, with references as OpenAPI needs them. */
function components(): Record<string, ApiSchema> {
  const all: Record<string, unknown> = { ...operationSchemas.$defs };
  const titleByFile: Record<string, string> = {};
  for (const { $defs, $id, $schema: _draft, examples: _examples, ...record } of openSchemas()) {
    // A file has either shared definitions, or one record, which is named by its title.
    if ($defs) for (const [name, part] of Object.entries($defs)) all[pascal(name)] = part;
    else all[(titleByFile[$id] = record.title ?? '')] = record;
  }
  const byKind = Object.entries(kinds).map(([kind, { schema }]) => [kind, ref(titleByFile[`${schema}.json`] ?? '')]);
  all['RecordByKind'] = { description: 'The record of each kind.', ...objectOf(Object.fromEntries(byKind)) };
  for (const [name, header] of Object.entries(operations)) Object.assign(all, schemasOf(name, header as Described));
  // Copies the schemas, and points each `$ref` to its component.
  return JSON.parse(JSON.stringify(all), (key, value: unknown) => {
    if (key !== '$ref' || typeof value !== 'string') return value;
    const last = value.slice(value.lastIndexOf('/') + 1);
    return ref(titleByFile[last] ?? pascal(last)).$ref;
  });
}

/** Returns the OpenAPI document of the whole API. */
export function openApi() {
  const routes = Object.entries(operationRules).map(([name, rule]): [string, Route] => [
    `POST ${operationPath(name)}`,
    routeOf(name, operations[name] as Described, rule),
  ]);
  const paths: Record<string, Record<string, Route>> = {};
  const tags = new Set<string>();
  for (const [line, route] of [...routes, ...otherRoutes]) {
    const [method = '', path = ''] = line.split(' ');
    paths[path] = { ...paths[path], [method.toLowerCase()]: route };
    tags.add(route.tags[0]);
  }
  const securitySchemes = {
    token: {
      type: 'http',
      scheme: 'bearer',
      description: `An API token of \`${commandName('createApiToken').text}\`, or a session.`,
    },
    session: {
      type: 'apiKey',
      in: 'cookie',
      name: '__Host-session-CLUSTER',
      description:
        'The cookie of a session, which counts only with its key. CLUSTER in its name is the id of the cluster.',
    },
    sessionKey: {
      type: 'apiKey',
      in: 'header',
      name: sessionKeyHeader,
      description: `The key that the login has returned, in the header ${sessionKeyHeader}.`,
    },
    certificate: { type: 'mutualTLS', description: 'A client certificate that the store lists.' },
  };
  return {
    openapi: '3.1.0',
    info: { title: 'PhotonCloud API', version: packageJson.version, description },
    servers: [{ url: '/' }],
    security: [{ token: [] }, { session: [], sessionKey: [] }, { certificate: [] }],
    tags: [...tags].map((name) => ({ name })),
    paths,
    components: { securitySchemes, schemas: components() },
  };
}
