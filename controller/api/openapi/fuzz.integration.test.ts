// Calls each route of the OpenAPI document as an admin, with input that its schemas generate. `SEED` varies it.
import assert from 'node:assert/strict';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { text as readText } from 'node:stream/consumers';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { mediaTypes, operationPath } from '#api/user-protocol.ts';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { idFields, keyOf, parseKey } from '#model/core/keys.ts';
import { kinds } from '#model/core/kinds.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { formats } from '#model/validation/formats.ts';
import { schemaOf } from '#model/validation/schema.ts';
import { allKinds } from '#ops/store/kinds.ts';
import { silentLog } from '#platform/silent-log.ts';
import { openApi } from './document.ts';
import { type ApiSchema, json, type Route } from './routes.ts';

const runs = roundsOf(50);
/**
 * Turns of the event loop, so that a busy machine gets as far. Then the test leaves a stream; the log still has a later
 * error.
 */
const followTurns = 25;

const compose = (service: string): string =>
  `services: { web: { image: "web:1", cpus: 0.1, mem_limit: 64m, ${service} } }`;
const bundleOf = (text: string) => ({
  names: ['compose.yaml'],
  directory: '/shop',
  env_files: [],
  profiles: [],
  variables: {},
  files: { '/shop/compose.yaml': { kind: 'file', text } },
});
const examples = allKinds.flatMap((kind) =>
  (schemaOf(kind).examples ?? []).map((example) => ({ kind, record: example as Record<string, unknown> })),
);
const hostile = [
  '',
  '/',
  'a/',
  'a/b/c/d',
  '..',
  '__proto__',
  'constructor',
  '(a+)+$[',
  '%',
  '\0',
  '\ud800',
  'é',
  '-1',
  'x'.repeat(300),
];

/** Values with which operations get further, by `OPERATION.FIELD` or `FIELD`. */
const likely: Record<string, readonly unknown[]> = {
  kind: ['service', 'node', 'instance', 'policy', ...allKinds],
  stack: ['shop'],
  ...Object.fromEntries(
    ['putRecord', 'writeEdit'].flatMap((name) => [
      [`${name}.kind`, ['service']],
      [`${name}.id`, ['shop-web']],
      [
        `${name}.text`,
        ['{ name: shop-web, run: { image: "web:2" }, resources: { cpu_millicores: 1, memory_bytes: 9999999 } }'],
      ],
    ]),
  ),
  id: ['shop-web', 'a1'],
  command: ['true'],
  operation: ['deployStack'],
  fingerprint_sha256: ['ab'.repeat(32)],
  ca_id: ['ab'.repeat(8), 'cd'.repeat(8)],
  not_after: ['2099-01-01T00:00:00Z', '0000-00-00T00:00:00Z'],
  name: ['shop-web', 'pin'],
  bundle: ['', 'volumes: ["./data:/data"]', 'env_file: [/etc/passwd]', 'privileged: true', 'build: .']
    .map(compose)
    .map(bundleOf),
  text: [
    ...examples
      .filter(({ kind }) => kinds[kind].operator)
      .map(({ kind, record }) => JSON.stringify({ ...record, kind })),
    '{',
    'null',
    '[[]]',
    'kind: Secret',
    '*a',
    compose(''),
  ],
  ip: ['192.0.2.1'],
  version: ['0.1.0'],
};

/** Fields that name a record of another kind than their own name. */
const kindByField: Record<string, string> = {
  job: 'service',
  run: 'job-run',
  slot: 'volume',
  machine: 'waiting-machine',
  token: 'join-token',
  node_id: 'node',
};

interface Names {
  operation: string;
  /** The ids of the records that exist. */
  byKind: ReadonlyMap<string, readonly string[]>;
}

function arbitraryOf(schema: ApiSchema, field: string, names: Names): fc.Arbitrary<unknown> {
  const single = field.replace(/s$/, '');
  const ids = names.byKind.get(kindByField[single] ?? single);
  const known = schema.items ? undefined : (likely[`${names.operation}.${field}`] ?? likely[field] ?? ids);
  const own = shapeOf(schema, field, names);
  // No name of a foreign host.
  if (field === 'registry') return fc.constantFrom('127.0.0.1:1', '', '/', '\ud800');
  return fc.oneof(
    { weight: 15, arbitrary: own },
    { weight: known && !schema.enum ? 25 : 0, arbitrary: fc.constantFrom(...(known ?? [null])) },
    { weight: 1, arbitrary: fc.jsonValue({ maxDepth: 2 }) },
  );
}

function shapeOf(schema: ApiSchema, field: string, names: Names): fc.Arbitrary<unknown> {
  const {
    $ref,
    additionalProperties: values,
    anyOf,
    enum: choices,
    items,
    maximum = 9,
    minimum = 0,
    properties,
    required = [],
    type,
  } = schema;
  const inner = (schema: ApiSchema, name = field): fc.Arbitrary<unknown> => arbitraryOf(schema, name, names);
  const existing = ['service', 'node', 'instance', 'job-run'].flatMap(
    (kind) => names.byKind.get(kind)?.flatMap((id) => [id, `${kind}/${id}`]) ?? [],
  );
  const name = fc.oneof(
    { weight: 2, arbitrary: fc.constantFrom(...existing) },
    { weight: 1, arbitrary: fc.constantFrom(...hostile) },
  );
  if ($ref) return shapeOf(document.components.schemas[$ref.split('/').at(-1) ?? ''] ?? {}, field, names);
  if (anyOf) return fc.oneof(...anyOf.map((schema) => inner(schema)));
  if (choices) return fc.constantFrom(...choices);
  if (items) return fc.array(inner(items), { maxLength: 2 });
  if (type === 'boolean') return fc.boolean();
  if (type === 'string') return name;
  if (type === 'number' || type === 'integer')
    return fc.constantFrom(minimum, 1, 1, 2, 80, 60_000, 0.5, -1, maximum, maximum + 2);
  if (typeof values === 'object') return fc.dictionary(name, inner(values), { maxKeys: 2 });
  if (!properties)
    return fc.oneof(
      fc.constantFrom(...examples.map(({ record }) => record)),
      fc.dictionary(name, fc.jsonValue({ maxDepth: 1 })),
    );
  return fc.record(Object.fromEntries(Object.entries(properties).map(([key, schema]) => [key, inner(schema, key)])), {
    requiredKeys: required,
  });
}

const document = openApi();

/**
 * Adds the example of each kind that the cluster lacks. Returns the ids of all records, and a function that restores
 * them.
 */
async function fill(api: TestApi): Promise<Pick<Names, 'byKind'> & { restore: () => Promise<void> }> {
  const certificate = await api.certificate('admin', 'setup');
  const stored = async () => (await api.store.list('')).kvs.map((kv) => ({ ...kv, ...parseKey('demo', kv.key) }));
  const present = new Set((await stored()).map(({ kind }) => kind));
  for (const { kind, record } of examples) {
    if (present.has(kind) || /^(audit|secret|oidc|alert|stack$)/.test(kind)) continue;
    const local = JSON.parse(JSON.stringify(record).replaceAll(/\d+\.\d+\.\d+\.\d+/g, '127.0.0.1'));
    await api.put(keyOf('demo', kind, ...idFields(kind).map((field) => String(record[field]))), local);
  }
  await api.put(keyOf('demo', 'service', 'broken'), 'no record');
  const deployed = await api.call('deployStack', { stack: 'shop', bundle: bundleOf(compose('')) }, { certificate });
  const secret = await api.call('setSecret', { stack: 'shop', name: 'pin', value: '4711' }, { certificate });
  assert.deepEqual([deployed.status, secret.status], [200, 200], JSON.stringify([deployed.body, secret.body]));
  const own = async () =>
    (await stored()).filter(({ kind, lease }) => lease === '0' && !(kind ?? 'audit').startsWith('audit'));
  const first = await own();
  const groups = Map.groupBy(first, ({ kind = '' }) => kind);
  return {
    byKind: new Map([...groups].map(([kind, all]) => [kind, all.map(({ ids = {} }) => Object.values(ids).join('/'))])),
    async restore() {
      const now = new Map((await own()).map(({ key, value }) => [key, value]));
      for (const { key, value } of first)
        if (now.get(key) !== value) await api.store.transact([], [{ type: 'put', key, value }]);
      for (const key of now.keys())
        if (!first.some((entry) => entry.key === key)) await api.store.transact([], [{ type: 'delete', key }]);
    },
  };
}

interface Input {
  parameters: Record<string, unknown>;
  body?: unknown;
}

/** Undefined if a stream was left. */
function send(url: string, method: string, route: Route, { body, parameters }: Input, agent: Agent) {
  const encoded = (name: string): string => encodeURIComponent(JSON.stringify(parameters[name]).replaceAll('"', ''));
  const given = (place: string): [string, string][] =>
    (route.parameters ?? [])
      .filter((parameter) => parameter.in === place && parameter.name in parameters)
      .map(({ name }) => [name, encoded(name)]);
  const search = given('query').map((pair) => pair.join('='));
  const type = body === undefined ? {} : { 'content-type': json };
  const headers = {
    accept: route.responses[200]?.content?.[mediaTypes.lines] ? mediaTypes.lines : json,
    ...type,
    ...Object.fromEntries(given('header')),
  };
  const isStream = Object.keys(route.responses[200]?.content ?? {}).some((key) => /ndjson|event-stream/.test(key));
  return new Promise<{ response: IncomingMessage; text: string } | undefined>((resolve, reject) => {
    const asked = request(`${url.replaceAll(/\{(\w+)\}/g, (_, name: string) => encoded(name))}?${search.join('&')}`, {
      agent,
      headers,
      method,
    });
    let timer: NodeJS.Timeout | undefined;
    const follow = (turns: number): void => {
      if (turns > 0) return void (timer = setTimeout(follow, 1, turns - 1));
      resolve(undefined);
      asked.destroy();
    };
    if (isStream) asked.once('finish', () => follow(followTurns));
    asked.on('error', reject).on('response', (response) => {
      readText(response).then((text) => {
        clearTimeout(timer);
        resolve({ response, text });
      }, reject);
    });
    asked.end(JSON.stringify(body));
  });
}

test('no input makes the controller fail, and each answer fits the document', async (t) => {
  const failures: unknown[] = [];
  const log = {
    ...silentLog,
    child: () => log,
    error: (fields: { err?: Error }) => void failures.push(fields.err?.cause ?? fields),
  };
  const api = await startTestApi(1, log);
  const { certPem: cert, keyPem: key } = await api.certificate('admin');
  const agent = new Agent({ ca: api.authorities.root.certPem, cert, key, keepAlive: true });
  t.after(() => {
    agent.destroy();
    return api.close();
  });
  const { byKind, restore } = await fill(api);
  const ajv = new Ajv2020({
    formats,
    strict: false,
    inlineRefs: false,
    validateSchema: false,
    code: { optimize: false },
  });
  ajv.addSchema(document, 'api');
  const fits = ({ $ref }: ApiSchema, value: unknown): boolean =>
    $ref === undefined || ajv.validate(`api${$ref}`, value);
  const succeeded = new Set<string>();

  // A rotation continues in the background and deletes the previous key from disk, which restoring the records does not
  // undo.
  const isFinal = (path: string): boolean => path === operationPath('rotateKey');
  const paths = Object.entries(document.paths).toSorted(
    ([accepted], [other]) => Number(isFinal(accepted)) - Number(isFinal(other)),
  );
  assert.ok(isFinal(paths.at(-1)?.[0] ?? ''));

  for (const [path, methods] of paths)
    for (const [method, route] of Object.entries(methods))
      await t.test(route.operationId, async () => {
        const names = { byKind, operation: route.operationId };
        const schema = route.requestBody?.content[json]?.schema;
        const each = (route.parameters ?? []).map(
          ({ name, schema }) => [name, arbitraryOf(schema, name, names)] as const,
        );
        const requiredKeys = (route.parameters ?? []).filter((parameter) => parameter.required).map(({ name }) => name);
        const parameters = fc.record(Object.fromEntries(each), { requiredKeys });
        const inputs = fc.record({
          parameters: route['x-role']
            ? fc.oneof({ weight: 9, arbitrary: fc.constant({}) }, { weight: 1, arbitrary: parameters })
            : parameters,
          body: schema ? shapeOf(schema, '', names) : fc.constant(undefined),
        });
        const check = async (input: Input): Promise<void> => {
          const answer = await send(api.url() + path, method.toUpperCase(), route, input, agent);
          if (!isFinal(path)) await restore();
          if (failures.length > 0) throw new Error(`the controller logged an error: ${inspect(failures.splice(0)[0])}`);
          if (!answer) return;
          const { statusCode: status = 0, headers } = answer.response;
          assert.notEqual(status, 500);
          assert.doesNotMatch(answer.text, /"code":"internal"/);
          if (!route['x-role']) return;
          if (schema && !fits(schema, input.body)) assert.equal(status, 400);
          if (status === 200) succeeded.add(route.operationId);
          const content = route.responses[status === 200 ? 200 : 'default']?.content ?? {};
          const type = headers['content-type']?.split(';')[0] ?? '';
          assert.ok(content[type], `the document has no ${type} for the status ${status}`);
          for (const line of answer.text.split('\n').filter(Boolean))
            assert.ok(fits(content[type].schema, JSON.parse(line)), `${ajv.errorsText()}: ${line}`);
        };
        const hasInput =
          Object.keys(document.components.schemas[schema?.$ref?.split('/').at(-1) ?? '']?.properties ?? [0]).length > 0;
        await fc.assert(fc.property(inputs, check), {
          numRuns: hasInput ? runs : 3,
          endOnFailure: true,
          plugins: [fc.unbiased()],
        });
      });
  assert.ok(succeeded.size >= 40, `only ${succeeded.size} operations got input that works`);
});
