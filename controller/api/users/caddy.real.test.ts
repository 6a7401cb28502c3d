// The API behind a real Caddy, with the route and the key that an agent gives it.
import assert from 'node:assert/strict';
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { loginPaths, operationPath } from '#api/user-protocol.ts';
import { paths } from '#api/protocol.ts';
import { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { startCaddy } from '#testing/servers/caddy.ts';
import { keyOf } from '#model/core/keys.ts';
import { proxyKey, secretKey } from '#model/secrets/secrets.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { dashboardRoutes } from '#plan/ingress/node/dashboard.ts';
import { planRouteSecrets } from '#plan/ingress/node/route-secrets.ts';
import { startTestApi } from './testing/api.ts';

const host = 'cloud.example';

test("behind Caddy, a client counts with its own address and the dashboard's origin, whatever headers it sends", async (t) => {
  const [api, caddy, port] = await Promise.all([startTestApi(), startCaddy(), freePort()]);
  t.after(() => Promise.all([caddy.stop(), api.close()]));
  const { issuing, root } = api.authorities;
  const { address, secrets } = api.apis[0] ?? assert.fail();
  const table = {
    revision: 1,
    listen: [':443'],
    routes: [],
    secrets: [{ ...proxyKey, version: '0'.repeat(16) }],
    dashboard: { host, ip: '127.0.0.1', port: address.port, peers: [] },
  };

  const [action] = planRouteSecrets({
    caddy: { mode: 'external', table },
    nowMs: Date.now(),
    secrets: { cached: [] },
  } as unknown as NodeSnapshot);
  assert.ok(action?.kind === 'fetch_route_secret');
  for (const kind of ['node', 'liveness'] as const) await api.put(keyOf('demo', kind, 'n'), {});
  await api.put(keyOf('demo', 'ingress', 'n'), { ...table, dashboard: undefined });
  await assert.rejects(secrets.ofRoute('n', action.secret), /does not serve the dashboard/);
  await api.put(keyOf('demo', 'ingress', 'n'), table);
  const key = atob((await secrets.ofRoute('n', action.secret)).value);
  const routes = dashboardRoutes(table, { rootsPem: root.certPem, secrets: new Map([[secretKey(action.id), key]]) });
  // An agent that has started again does not have it yet.
  assert.deepEqual(
    dashboardRoutes(table, { rootsPem: root.certPem, running: { known: true, value: { routes } } }),
    routes,
  );

  const { privateKey, privateKeyPem } = generateKey();
  const { certPem } = issueServerCertificate(issuing, { dns: [host], ips: [], publicKey: privateKey, now: Date.now() });
  const server = {
    listen: [`127.0.0.1:${port}`],
    automatic_https: { disable: true },
    tls_connection_policies: [{}],
    routes,
  };
  const tls = { certificates: { load_pem: [{ certificate: certPem + issuing.certPem, key: privateKeyPem }] } };
  const config = JSON.stringify({ http: { servers: { server } }, tls });
  const headers = { 'content-type': 'application/json', origin: caddy.admin };
  const loaded = await fetch(`${caddy.admin}/config/apps`, { method: 'PUT', headers, body: config });
  assert.equal(loaded.status, 200, await loaded.text());
  async function post(path: string, sent: OutgoingHttpHeaders) {
    const target = {
      host: '127.0.0.1',
      port,
      path,
      method: 'POST',
      servername: host,
      ca: root.certPem,
      localAddress: '127.0.0.9',
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ ...target, agent: false, headers: { host, 'content-type': 'application/json', ...sent } }, resolve)
        .on('error', reject)
        .end('{}');
    });
    return { status: response.statusCode, body: await text(response) };
  }

  const admin = await api.token([{ role: 'admin' }]);
  const link = await waitFor('Caddy', () =>
    post(operationPath('createLoginLink'), { ...admin, 'x-forwarded-host': 'evil.example' }),
  );
  assert.match(link.body, /"url":"https:\/\/cloud\.example\/login#/);
  const noted = t.mock.method(Refusals.prototype, 'note', () => undefined);
  const attacks = [
    { 'x-forwarded-for': '192.0.2.1' },
    { 'x-forwarded-for': '192.0.2.1', 'proxy-authorization': 'wrong' },
    { connection: 'x-forwarded-for, proxy-authorization' },
  ];
  for (const sent of attacks) await post(operationPath('whoAmI'), { ...sent, authorization: 'Bearer wrong' });
  assert.deepEqual(
    noted.mock.calls.map(({ arguments: [refused] }) => refused?.subject),
    attacks.map(() => '127.0.0.9'),
  );
  const logOut = async (origin: string) =>
    (await post(loginPaths.logout, { origin, 'x-forwarded-host': 'evil.example' })).status;
  assert.deepEqual([await logOut(`https://${host}`), await logOut('https://evil.example')], [204, 403]);
  assert.equal((await post(paths.join, { connection: 'x-forwarded-host' })).status, 404);
});
