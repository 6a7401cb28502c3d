// The options of routes that need the controller or the sidecars, on two ingress nodes with Debian's Caddy.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import type { Finding } from '#plan/core/finding.ts';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import {
  apply,
  eventually,
  type Manifest,
  nodesActive,
  nodesOf,
  readRecord,
  rollOut,
  serviceOf,
  statusOf,
} from '#e2e/scenarios/support.ts';

let cluster: Cluster;

/** Answers with its instance and the headers. At /verify it admits the user alice. */
const app = `require('node:http').createServer(({ headers, url }, response) => {
  if (url === '/verify') return response.writeHead(headers['x-token'] === 'good' ? 200 : 401, { 'remote-user': 'alice' }).end();
  response.end(JSON.stringify({ instance: process.env.PHOTONCLOUD_INSTANCE, headers }));
}).listen(process.env.PORT, process.env.HOST);`;

const service = (name: string, fields: Manifest): Manifest => ({
  ...serviceOf(name, fields),
  run: { driver: 'process', command: [process.execPath, '-e', app] },
});

const shop = { host: 'shop.example', sticky: true, unavailable_page: '<p>Back soon</p>' };
const meta = (ingress: Manifest): Manifest => ({
  kind: 'Cluster',
  cluster_id: cluster.clusterId,
  environment: 'dev',
  mesh_access: 'deny',
  ingress,
});

before(async () => {
  cluster = await startCluster({ name: 'front-door', nodes: 2, firstHost: 195 });
  await apply(
    cluster,
    meta({ trusted_proxies: ['127.0.0.9'] }),
    ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker', 'ingress'] })),
  );
  await nodesActive(cluster);
  await rollOut(cluster, service('web', { replicas: 2, routes: [shop] }), service('login', {}));
});

after(() => cluster?.stop());

async function ask(node: number, host: string, headers: Record<string, string> = {}, localAddress = '127.0.0.1') {
  const { ip, ingressPort: port } = cluster.agents[node] ?? assert.fail();
  const sent = get({ host: ip, port, localAddress, agent: false, headers: { host, ...headers } });
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const body = await text(response);
  const seen = (response.statusCode === 200 ? JSON.parse(body) : {}) as {
    instance?: string;
    headers?: Record<string, string>;
  };
  return { status: response.statusCode, body, cookie: response.headers['set-cookie']?.[0], ...seen };
}

async function doctor(): Promise<{ code: number | null; results: string[] }> {
  const { code, stdout } = await cluster.ctl(['doctor', 'ingress', '-o', 'json']);
  // The Caddy of the tests may be an old version.
  const findings = (JSON.parse(stdout) as Finding[]).filter(({ check }) => check !== 'caddy');
  return { code, results: findings.map(({ result }) => result) };
}

/** A cookie for each instance of web. */
const cookies = new Map<string, string>();

test('the forwarded headers of a trusted proxy pass Caddy and both sidecars', async () => {
  const sent = { 'x-forwarded-proto': 'https', 'x-forwarded-for': '203.0.113.7', 'x-forwarded-host': 'www.example' };
  const { cookie, headers } = await ask(0, shop.host, sent, '127.0.0.9');
  assert.partialDeepStrictEqual(headers, { ...sent, 'x-forwarded-for': '203.0.113.7, 127.0.0.9' });
  assert.equal(headers?.['x-photoncloud-sticky'], undefined);
  assert.match(cookie ?? '', /; Secure$/);
  assert.equal((await ask(0, shop.host, sent)).headers?.['x-forwarded-proto'], 'http');
});

test('a cookie keeps a client at its instance, through each ingress node', async () => {
  for (const node of [0, 1]) {
    cookies.clear();
    await eventually(cluster, 'a session at each instance', async () => {
      const { cookie, instance } = await ask(node, shop.host);
      if (instance && cookie) cookies.set(instance, cookie.split(';')[0] ?? '');
      return cookies.size === 2;
    });
  }
  for (const [instance, cookie] of cookies)
    for (let count = 0; count < 20; count++)
      assert.partialDeepStrictEqual(await ask(count % 2, shop.host, { cookie: `a=b; ${cookie}` }), {
        instance,
        cookie: undefined,
      });
});

test('doctor ingress passes for each node', async () => {
  assert.deepEqual(await doctor(), { code: 0, results: ['pass', 'pass'] });
});

test('the PROXY protocol is refused, because this Caddy lacks it', async () => {
  const out = await cluster.ctl(
    ['apply', '-f', '-'],
    JSON.stringify(meta({ trusted_proxies: ['127.0.0.9'], proxy_protocol: true })),
  );
  assert.equal(out.code, 2, out.stderr);
  assert.deepEqual((await readRecord(cluster, 'meta'))?.['ingress'], { trusted_proxies: ['127.0.0.9'] });
});

test('forward_auth answers 503 until a policy lets the service call its target, which needs no route', async () => {
  const admin = {
    host: 'admin.example',
    forward_auth: { service: 'login', path: '/verify', copy_headers: ['Remote-User'] },
  };
  await apply(cluster, service('web', { replicas: 2, routes: [shop, admin] }));
  const good = { 'x-token': 'good' };
  // Caddy may reset a connection while it loads the route.
  await eventually(cluster, 'the closed route', async () => (await ask(0, admin.host, good)).status === 503);
  await eventually(
    cluster,
    'the reason',
    async () => (await statusOf(cluster, 'web'))?.conditions[0]?.reason === 'auth_refused',
  );
  const policy = {
    policy_id: 'login',
    environment: 'dev',
    source_service: 'web',
    target_service: 'login',
    access: 'allow',
  };
  await apply(cluster, { kind: 'MTLSPolicy', ...policy });
  for (const node of [0, 1]) {
    await eventually(
      cluster,
      'the user',
      async () => (await ask(node, admin.host, good)).headers?.['remote-user'] === 'alice',
    );
    await eventually(cluster, 'the refusal', async () => (await ask(node, admin.host)).status === 401);
  }
});

test('basic_auth follows the versions of its secret, whose hashes are in no record and no log', async () => {
  const wonderland = 'jZkTwHUiJ9XdZPwKfcfDo7dMp5DjlTu';
  const second = '0m4FNu/b0Ul0dVXpD5yXn5kdSneXCgS';
  const store = async (hash: string): Promise<void> => {
    const args = ['secret', 'set', 'users', '--stack', 'wiki', '--from-file', '-'];
    const out = await cluster.ctl(args, `alice:$2b$04$abcdefghijklmnopqrstuu${hash}\n`);
    assert.equal(out.code, 0, out.stderr);
  };
  const statusWith = async (password: string, node = 0) =>
    (await ask(node, 'wiki.example', { authorization: `Basic ${btoa(`alice:${password}`)}` })).status;
  await store(wonderland);
  await rollOut(
    cluster,
    service('wiki-web', { stack: 'wiki', routes: [{ host: 'wiki.example', basic_auth: 'users' }] }),
  );
  for (const node of [0, 1])
    await eventually(cluster, 'the login', async () => (await statusWith('wonderland', node)) === 200);
  await store(second);
  await eventually(cluster, 'the new password', async () => (await statusWith('second')) === 200);
  await eventually(cluster, 'the end of the old one', async () => (await statusWith('wonderland')) === 401);
  await store(`${second}x`);
  const reported = await eventually(cluster, 'the condition', async () => {
    const node = await readRecord<Node>(cluster, 'nodes/node-1');
    return node?.conditions?.find(
      ({ details, type }) => type === 'accounts_unusable' && String(details?.['problem']).includes('line 1'),
    );
  });
  assert.equal(reported.details?.['host'], 'wiki.example');
  assert.match((await cluster.ctl(['why', 'wiki-web'])).stdout, /answers\s+503,\s+because\s+basic_auth/);
  const { stdout: records } = await cluster.etcdctl(['get', '--prefix', '']);
  assert.ok(records.includes('wiki.example'));
  const everything = [
    records,
    ...[...cluster.agents, ...cluster.controllers].map(({ program }) => program.log()),
  ].join();
  assert.ok(!everything.includes(wonderland) && !everything.includes(second));
  await rollOut(cluster, service('wiki-web', { stack: 'wiki', replicas: 0 }));
  await eventually(
    cluster,
    'the end of the route',
    async () => !JSON.stringify(await readRecord(cluster, 'ingress/node-2')).includes('wiki'),
  );
});

test('a client whose instance has ended gets a cookie for another one', async () => {
  await rollOut(cluster, service('web', { replicas: 1, routes: [shop] }));
  await eventually(cluster, 'one session to move', async () => {
    const replies = await Promise.all([...cookies.values()].map((cookie) => ask(0, shop.host, { cookie })));
    const [moved, ...others] = replies.filter(({ cookie }) => cookie !== undefined);
    return others.length === 0 && moved?.cookie?.startsWith(`${cookies.get(moved.instance ?? '')};`);
  });
});

test('without a ready instance, clients get the page, and doctor ingress fails', async () => {
  await rollOut(cluster, service('web', { replicas: 0, routes: [shop] }));
  for (const node of [0, 1])
    await eventually(cluster, 'the page', async () => (await ask(node, shop.host)).body === shop.unavailable_page);
  assert.deepEqual(await doctor(), { code: 1, results: ['fail', 'fail'] });
});
