// Every route of a controller's API for people against every role, and the roles for a stack against a real agent's API.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { WebSocket } from 'ws';
import { type AgentApi, openAgentApi } from '#agent/api/server.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { startTestApi, type TestApi } from '#controller/api/people/testing/api.ts';
import { keyOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { serviceOf } from '#plan/cluster/testing/model-cluster.ts';

let api: TestApi;
let agent: AgentApi;
const deletions: string[] = [];
const instanceOf = (service: string): string => `${service}-0-abcdef`;
const archiveOf = (volume: string): string => `/v1/nodes/n/volumes/${volume}/${'a'.repeat(64)}?bytes=1`;

before(async () => {
  api = await startTestApi();
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256, notAfter } = selfSigned('n', { privateKey, now: Date.now(), lifetimeMs: 86_400_000 });
  const services = ['shop-web', 'shop-host', 'blog-web'];
  const instances = services.map((service) => ({ service, instance_id: instanceOf(service), resources: {} }));
  agent = await openAgentApi({
    ...api,
    ...noFunctions,
    listen: '127.0.0.1:0',
    credentials: () => Promise.resolve({ certPem, keyPem, bundlePem: '' }),
    policy: () => ({}),
    logs: {
      read: async ({ instanceId }) =>
        (async function* () {
          yield [{ time: timestamp(0), text: `output of ${instanceId}`, at: '1' }];
        })(),
      gone: async (name) => instances.filter((one) => one.instance_id === name).map((one) => ({ ...one, ended_at: timestamp(0) })),
    },
    usage: { load: async () => ({ resources: {}, disks: [], instances }) },
    images: { ...noFunctions.images, keep: async () => true },
    archives: { ...noFunctions.archives, find: async () => undefined },
    volumes: {
      has: async () => true,
      list: async () => ['shop_data', 'blog_data'].map((source) => ({ source, is_own: true })),
      remove: async (user, name) => deletions.push(`${user} ${name}`) > 0,
    },
  });
  agent.tunnels.follow({ work: [] });
  await api.put(keyOf('demo', 'node', 'n'), { node_id: 'n', ip: '127.0.0.1', api_port: agent.port });
  const binding = { subject: 'spiffe://photoncloud/demo/node/n', ca_id: '0123456789abcdef', last_rotated_at: timestamp(0) };
  await api.put(keyOf('demo', 'node-certificate', 'n'), {
    ...binding,
    expires_at: timestamp(notAfter),
    fingerprint_sha256: fingerprintSha256,
  });
  for (const name of services) await api.put(keyOf('demo', 'service', name), serviceOf(name, { stack: name.slice(0, 4) }));
  await api.put(keyOf('demo', 'grant', 'shop-host'), { service: 'shop-host', access: ['network'], later_revisions: true });
});

after(async () => {
  await agent.close();
  await api.close();
});

/** The first message; the status if it is refused. */
function openSocket(path: string, options: WebSocket.ClientOptions): Promise<string | number | undefined> {
  const socket = new WebSocket(api.url().replace('https', 'wss') + path, { ...options, ca: api.authorities.root.certPem });
  const first = Promise.race([
    once(socket, 'message').then(([data]) => String(data)),
    new Promise<number | undefined>((resolve) => socket.once('unexpected-response', (_, { statusCode }) => resolve(statusCode))),
  ]);
  return first.finally(() => socket.on('error', () => undefined).terminate());
}

test('the relay takes a certificate, also for a websocket, and the agent learns the name of the person', async () => {
  const [viewer, operator] = [await api.certificate('viewer'), await api.certificate('operator', 'anna')];
  const logs = await api.send(`/v1/nodes/n/logs/blog-web/${instanceOf('blog-web')}`, { certificate: viewer });
  assert.match(await text(logs), /output of blog-web/);
  assert.equal(await openSocket(archiveOf('data'), { cert: operator.certPem, key: operator.keyPem }), '{"state":"done"}');
  assert.equal(await openSocket(archiveOf('data'), { cert: viewer.certPem, key: viewer.keyPem }), 403);
  assert.equal(await openSocket(archiveOf('data'), {}), 401);
  await text(await api.send('/v1/nodes/n/volumes/data', { method: 'DELETE', certificate: operator }));
  assert.deepEqual(deletions.splice(0), ['anna data']);
  assert.deepEqual((await api.call('whoAmI', {}, { certificate: operator })).body, { name: 'anna', roles: [{ role: 'operator' }] });
});
