// Every route of a controller's API for users against every role, and the roles for a stack against a real agent's
// API.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Session, connect } from 'node:http2';
import { text } from 'node:stream/consumers';
import { after, before, test, type TestContext } from 'node:test';
import { WebSocket } from 'ws';
import { dataPath, historyPath, relayPath } from '#api/agent-protocol.ts';
import type { AgentApi } from '#agent/api/server.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { operationPath } from '#api/user-protocol.ts';
import { startAgentApi } from '#testing/agent-api.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type UserRole, userRoles, type RoleBinding } from '#plan/access/principal.ts';
import { type OperationRule, operationRules } from '#model/access/operation-rules.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

let api: TestApi;
let agent: AgentApi;
const deletions: string[] = [];
const instanceOf = (service: string): string => `${service}-0-abcdef`;
const historyOf = (series: object): string =>
  relayPath('n', historyPath({ sinceMs: 0, untilMs: 1, stepMs: 60_000, ...series }));
const archiveOf = (volume: string): string => `/v1/nodes/n/volumes/${volume}/${'a'.repeat(64)}?bytes=1`;

before(async () => {
  api = await startTestApi();
  const services = ['shop-web', 'shop-host', 'blog-web'];
  const instances = services.map((service) => ({ service, instance_id: instanceOf(service), resources: {} }));
  const series = services.map((service) => ({ stack: service.slice(0, 4), service, route: '', sums: { restarts: 1 } }));
  agent = await startAgentApi(api, {
    logs: {
      read: async ({ instanceId }) =>
        (async function* () {
          yield [{ time: timestamp(0), text: `output of ${instanceId}`, at: '1' }];
        })(),
      gone: async (name) =>
        instances
          .filter((instance) => instance.instance_id === name)
          .map((instance) => ({
            ...instance,
            stack: instance.service.slice(0, 4),
            started_at: timestamp(0),
            ended_at: timestamp(0),
          })),
    },
    usage: { load: async () => ({ resources: {}, disks: [], instances }) },
    history: { read: async ({ stepMs }) => ({ stepMs, points: [], series }) },
    addressesOf: async () => [],
    sidecarOf: () => ({ services: async () => [], countedCalls: async () => undefined }),
    images: { ...noFunctions.images, keep: async () => true },
    repositories: { ...noFunctions.repositories, admit: async () => undefined },
    archives: { ...noFunctions.archives, find: async () => undefined },
    volumes: {
      find: async (name) => (name === 'shop_new' ? undefined : { name, isOwn: true }),
      list: async () => ['shop_data', 'blog_data'].map((source) => ({ source, is_own: true })),
      remove: async (user, name) => deletions.push(`${user} ${name}`) > 0,
    },
  });
  agent.tunnels.follow({ work: [] });
  for (const name of services)
    await api.put(keyOf('demo', 'service', name), serviceOf(name, { stack: name.slice(0, 4) }));
  await api.put(keyOf('demo', 'grant', 'shop-host'), {
    service: 'shop-host',
    access: ['network'],
    later_revisions: true,
  });
});

after(async () => {
  await agent.close();
  await api.close();
});

/** The first message; the status if it is refused. */
function openSocket(path: string, options: WebSocket.ClientOptions): Promise<string | number | undefined> {
  const socket = new WebSocket(api.url().replace('https', 'wss') + path, {
    ...options,
    ca: api.authorities.root.certPem,
  });
  const first = Promise.race([
    once(socket, 'message').then(([data]) => String(data)),
    new Promise<number | undefined>((resolve) =>
      socket.once('unexpected-response', (_, { statusCode }) => resolve(statusCode)),
    ),
  ]);
  return first.finally(() => socket.on('error', () => undefined).terminate());
}

test('the relay takes a certificate, also for a websocket, and the agent learns the name of the user', async () => {
  const viewer = await api.token([{ role: 'viewer' }]);
  const operator = await api.certificate('operator', 'anna');
  const logs = await api.send(`/v1/nodes/n/logs/blog-web/${instanceOf('blog-web')}`, { headers: viewer });
  assert.match(await text(logs), /output of blog-web/);
  assert.equal(
    await openSocket(archiveOf('data'), { cert: operator.certPem, key: operator.keyPem }),
    '{"state":"done"}',
  );
  assert.equal(await openSocket(archiveOf('data'), { headers: viewer }), 403);
  assert.equal(await openSocket(archiveOf('data'), {}), 401);
  await text(await api.send('/v1/nodes/n/volumes/data', { method: 'DELETE', certificate: operator }));
  assert.deepEqual(deletions.splice(0), ['anna data']);
  assert.deepEqual((await api.call('whoAmI', {}, { certificate: operator })).body, {
    name: 'anna',
    roles: [{ role: 'operator' }],
  });
});

/** Each role for the cluster, for the stack of the requests, and for another one. */
const principals: RoleBinding[] = userRoles.flatMap((role) => [
  { role },
  { role, stack: 'shop' },
  { role, stack: 'blog' },
]);
const tokens = new Map<string, { authorization: string }>();

async function headersOf(binding: RoleBinding): Promise<{ authorization: string }> {
  const name = `${binding.role}-${binding.stack ?? 'all'}`;
  const headers = tokens.get(name) ?? (await api.token([binding], name));
  tokens.set(name, headers);
  return headers;
}

/** `stacks`: those for which the role is enough, besides the cluster. */
interface Rule {
  role: UserRole;
  stacks: readonly string[];
}

const anyStack = ['shop', 'blog'];
const ownStack = ['shop'];

/** One connection for all: a handshake for each request would take most of the time. */
function sessionOf(t: TestContext): ClientHttp2Session {
  const session = connect(api.url(), { ca: api.authorities.root.certPem });
  t.after(() => session.destroy());
  return session;
}

function allows({ role, stacks }: Rule, binding: RoleBinding): boolean {
  return (
    userRoles.indexOf(binding.role) >= userRoles.indexOf(role) &&
    (binding.stack === undefined || stacks.includes(binding.stack))
  );
}

async function checkRule(
  session: ClientHttp2Session,
  method: string,
  path: string,
  rule: Rule,
  body?: unknown,
): Promise<void> {
  const statusOf = async (headers = {}): Promise<number> => {
    const type = body === undefined ? {} : { 'content-type': 'application/json' };
    const stream = session.request(
      { ':method': method, ':path': path, ...type, ...headers },
      { endStream: body === undefined },
    );
    if (body !== undefined) stream.end(typeof body === 'string' ? body : JSON.stringify(body));
    const [{ ':status': status }] = (await once(stream, 'response')) as [{ ':status': number }];
    // This one has no end. A client that resets many streams loses its connection.
    if (path === '/v1/changes') stream.close();
    else await text(stream);
    return status;
  };
  assert.ok([401, 429].includes(await statusOf()), `anonymous: ${method} ${path}`);
  for (const user of principals) {
    const status = await statusOf(await headersOf(user));
    const found = status === 403 ? 'refused' : status === 401 || status === 429 || status >= 500 ? status : 'allowed';
    assert.equal(found, allows(rule, user) ? 'allowed' : 'refused', `${JSON.stringify(user)}: ${method} ${path}`);
  }
}

const ofUsers: Rule = { role: 'viewer', stacks: anyStack };
const web = `shop-web/${instanceOf('shop-web')}`;

/** The routes besides those of operations: requests with their rules, or why the route needs no login. */
const otherRoutes: Record<string, Record<string, Rule> | string> = {
  'GET /v1/openapi.json': 'it is the same in every cluster',
  'GET /*': 'it is the same in every cluster',
  'GET /v1/docs': 'it is the same in every cluster',
  'GET /v1/login/methods': 'it begins a login',
  'POST /v1/login/oidc': 'it begins a login',
  'POST /v1/login/device': 'it begins a login',
  'POST /v1/login/passkey/options': 'it begins a login',
  'GET /v1/login/oidc/callback': 'it is the same in every cluster',
  'POST /v1/login/oidc/session': 'it checks a proof of its own',
  'POST /v1/login/device/session': 'it checks a proof of its own',
  'POST /v1/login/link': 'it checks a proof of its own',
  'POST /v1/login/passkey': 'it checks a proof of its own',
  'POST /v1/login/password': 'it checks a proof of its own',
  'POST /v1/login/password/token': 'it checks a proof of its own',
  'POST /v1/webhooks/:stack': 'it checks a proof of its own',
  'POST /v1/logout': 'it checks a proof of its own',
  'GET /v1/account': { '/v1/account': ofUsers },
  'POST /v1/account/password': { '/v1/account/password': ofUsers },
  'POST /v1/account/passkeys/options': { '/v1/account/passkeys/options': ofUsers },
  'POST /v1/account/passkeys': { '/v1/account/passkeys': ofUsers },
  'GET /v1/controllers': { '/v1/controllers': ofUsers },
  'POST /v1/answers/:id': { '/v1/answers/1': ofUsers },
  'GET /v1/changes': { '/v1/changes': ofUsers },
  'GET /v1/nodes/:node/*': {
    [`/v1/nodes/n/logs/${web}`]: { role: 'viewer', stacks: [] },
    [`/v1/nodes/n/logs/${web}?stack=shop`]: { role: 'viewer', stacks: ownStack },
    [`/v1/nodes/n/logs/shop-web/${instanceOf('shop-web-eu')}?stack=shop`]: { role: 'viewer', stacks: [] },
    [`/v1/nodes/n/logs/blog-web/${instanceOf('shop-web')}?stack=shop`]: { role: 'viewer', stacks: [] },
    '/v1/nodes/n/logs?name=shop-web': { role: 'viewer', stacks: [] },
    '/v1/nodes/n/logs/-/agent': { role: 'operator', stacks: [] },
    '/v1/nodes/n/usage': { role: 'viewer', stacks: [] },
    [historyOf({ stack: 'shop', service: 'shop-web' })]: { role: 'viewer', stacks: ownStack },
    [historyOf({ service: 'shop-web' })]: { role: 'viewer', stacks: [] },
    [historyOf({ stack: '' })]: { role: 'viewer', stacks: [] },
    '/v1/nodes/n/usage/shop-web/calls': { role: 'viewer', stacks: ownStack },
    '/v1/nodes/n/data/shop': { role: 'deployer', stacks: ownStack },
    [relayPath('n', dataPath({ sources: ['shop_data'], projects: ['shop'], directory: '/' }))]: {
      role: 'operator',
      stacks: [],
    },
    '/v1/nodes/n/git/shop': { role: 'deployer', stacks: ownStack },
    '/v1/nodes/n/git': { role: 'deployer', stacks: [] },
    '/v1/nodes/n/builds/shop': { role: 'deployer', stacks: ownStack },
    [`/v1/nodes/n/images/sha256:${'a'.repeat(64)}?stack=shop`]: { role: 'deployer', stacks: ownStack },
    '/v1/nodes/n/external-networks': { role: 'operator', stacks: [] },
    '/v1/nodes/n/volumes': { role: 'viewer', stacks: [] },
    '/v1/nodes/n/system': { role: 'viewer', stacks: [] },
    '/v1/nodes/n/network?peers=n': { role: 'viewer', stacks: [] },
    [archiveOf('shop_data')]: { role: 'deployer', stacks: ownStack },
    '/v1/nodes/n/logs?name=-': { role: 'operator', stacks: [] },
    [`/v1/nodes/n/images/sha256:${'a'.repeat(64)}`]: { role: 'deployer', stacks: anyStack },
    [`/v1/nodes/n/tunnel/${web}`]: { role: 'operator', stacks: ownStack },
    [`/v1/nodes/n/debug/${web}`]: { role: 'operator', stacks: ownStack },
    [`/v1/nodes/n/tunnel/shop-host/${instanceOf('shop-host')}`]: { role: 'operator', stacks: [] },
    [`/v1/nodes/n/debug/shop-host/${instanceOf('shop-host')}`]: { role: 'operator', stacks: [] },
  },
  'DELETE /v1/nodes/:node/*': { '/v1/nodes/n/volumes/shop_data': { role: 'operator', stacks: ownStack } },
};

test('every route admits exactly the roles of its rule, and a route without a rule fails', async (t) => {
  const session = sessionOf(t);
  const operations = Object.entries<OperationRule>(operationRules).map(([name, { forStacks, role }]) => {
    const path = operationPath(name);
    return [`POST ${path}`, { [path]: { role, stacks: forStacks ? anyStack : [] } }] as const;
  });
  const rules = new Map<string, Record<string, Rule> | string>([...operations, ...Object.entries(otherRoutes)]);
  assert.deepEqual(api.apis[0]?.routes.toSorted(), [...rules.keys()].sort());
  for (const [route, requests] of rules) {
    const [method = ''] = route.split(' ');
    // A body that is no JSON is refused after the role, and runs nothing.
    for (const [path, rule] of typeof requests === 'string' ? [] : Object.entries(requests))
      await checkRule(session, method, path, rule, method === 'POST' ? '{' : undefined);
  }
  assert.deepEqual(
    deletions.splice(0),
    ['operator-all', 'operator-shop', 'admin-all', 'admin-shop'].map((user) => `${user} shop_data`),
  );
});

test('secrets and registry logins need the role for their own stack, and the audit log has the user', async (t) => {
  const session = sessionOf(t);
  const secret = { name: 'key', stack: 'shop' };
  const call = (name: string, rule: Rule, input: object) =>
    checkRule(session, 'POST', operationPath(name), rule, input);
  await call('setSecret', { role: 'deployer', stacks: ownStack }, { ...secret, value: 'eA==' });
  await call('showSecret', { role: 'deployer', stacks: ownStack }, secret);
  await call('setSecret', { role: 'deployer', stacks: [] }, { name: 'key', value: 'eA==' });
  const login = { registry: '127.0.0.1:1', username: 'a', password: 'c' };
  await call('loginRegistry', { role: 'deployer', stacks: ownStack }, { ...login, stack: 'shop' });
  await call('loginRegistry', { role: 'operator', stacks: [] }, login);
  const audit = await api.call(
    'listAudit',
    { action: 'secret_read' },
    { headers: await headersOf({ role: 'viewer', stack: 'shop' }) },
  );
  const readers = ['deployer', 'operator', 'admin'].flatMap((role) => [`${role}-all`, `${role}-shop`]);
  assert.deepEqual(new Set((audit.body as { actor: string }[]).map(({ actor }) => actor)), new Set(readers));
});

test("only an operator of the cluster sends versions of a volume's files, and a node that can't update them refuses", async () => {
  const send = async (volume: string, user: Parameters<typeof headersOf>[0]) =>
    openSocket(`${archiveOf(volume)}&version=previous`, { headers: await headersOf(user) });
  assert.equal(await send('shop_new', { role: 'deployer' }), 403);
  assert.equal(await send('shop_new', { role: 'operator', stack: 'shop' }), 403);
  assert.equal(await send('shop_new', { role: 'operator' }), '{"state":"done"}');
  assert.equal(await send('shop_data', { role: 'operator' }), 403);
});

test('a token for a stack opens websockets only to that stack, and gets only its usage, volumes, output and changes', async () => {
  const headers = await headersOf({ role: 'deployer', stack: 'shop' });
  assert.equal(await openSocket(archiveOf('shop_data'), { headers }), '{"state":"done"}');
  assert.equal(await openSocket(archiveOf('blog_data'), { headers }), 403);
  const answerOf = async (name: string, input: object): Promise<string> =>
    text(
      await api.send(operationPath(name), {
        method: 'POST',
        body: input,
        headers: { ...headers, accept: 'application/x-ndjson' },
      }),
    );
  for (const [name, input] of [
    ['listUsage', { subject: 'instances' }],
    ['usageHistory', { subject: 'services' }],
    ['listVolumes', {}],
    ['listStacks', {}],
    ['summarizeApps', {}],
  ] as const) {
    const answer = await answerOf(name, input);
    assert.match(answer, /shop/, name);
    assert.doesNotMatch(answer, /blog/, name);
  }
  assert.doesNotMatch(await answerOf('usageHistory', { subject: 'services', stack: 'blog' }), /restarts/);
  const outputOf = (service: string) => answerOf('readLogs', { subjects: [instanceOf(service)] });
  assert.match(await outputOf('shop-web'), /output of shop-web/);
  assert.doesNotMatch(await outputOf('blog-web'), /output of blog-web/);
  const stream = await api.send('/v1/changes', { headers });
  for (const stack of ['blog', 'shop'])
    await api.put(keyOf('demo', 'service', `${stack}-new`), serviceOf(`${stack}-new`, { stack }));
  let seen = '';
  for await (const part of stream) if ((seen += String(part)).includes('shop-new')) break;
  assert.match(seen, /shop-new/);
  assert.doesNotMatch(seen, /blog/);
});
