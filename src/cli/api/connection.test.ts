// Requests to a controller that resets each connection when it is used again, as after the end of its idle time.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { loginPaths, mediaTypes, operationPath } from '#api/user-protocol.ts';
import { testContext } from '#cli/testing/context.ts';
import { patienceMs } from '#testing/scratch.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { ApiClient } from './client.ts';
import { Connection, NoAnswer } from './connection.ts';
import { logInByDevice } from './device-login.ts';

/** Starts the controller. `resets` gets the path of each request that it does not respond. */
async function connect(
  t: TestContext,
  respond: (path: string, response: ServerResponse) => void,
  resets: string[] = [],
): Promise<Connection> {
  const now = Date.now();
  const key = generateKey();
  const used = new WeakSet<object>();
  const { issuing, root } = createAuthorities({ clusterId: 'demo', now });
  const { certPem } = issueServerCertificate(issuing, { dns: [], ips: ['127.0.0.1'], publicKey: key.privateKey, now });
  const server = createServer(
    { key: key.privateKeyPem, cert: certPem + issuing.certPem },
    ({ socket, url = '' }, response) => {
      if (used.has(socket)) {
        resets.push(url);
        socket.destroy();
      } else respond(url, response);
      used.add(socket);
    },
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const connection = new Connection(
    { urls: [`https://127.0.0.1:${(server.address() as AddressInfo).port}`], ca_pem: root.certPem },
    patienceMs,
  );
  t.after(() => {
    connection.close();
    server.close();
  });
  return connection;
}

test('the answer to a question is sent again after a reset, and its operation continues', async (t) => {
  const resets: string[] = [];
  let operation = undefined as ServerResponse | undefined;
  let questions = 0;
  const respond = (path: string, response: ServerResponse): void => {
    if (path === operationPath('listDatabases')) operation = response;
    else response.writeHead(204).end();
    const question = { id: `q${questions++}`, question: { what: 'is_missing', previous_path: '/data' } };
    if (resets.length === 0) operation?.write(`${JSON.stringify(question)}\n`);
    else operation?.end('{"result":[]}\n');
  };
  const client = new ApiClient(await connect(t, respond, resets), testContext());
  assert.deepEqual([await client.ops.listDatabases(), resets.length], [[], 1]);
});

test('a login by device reuses no connection, because its requests are not safe to repeat', async (t) => {
  const answers: Record<string, object> = {
    [loginPaths.methods]: { oidc: true },
    [loginPaths.device]: {
      device_code: 'device',
      user_code: 'ABCD',
      url: 'https://id.example',
      expires_in_s: 600,
      interval_s: 1,
    },
    [loginPaths.deviceSession]: { token: 'session' },
  };
  const resets: string[] = [];
  const connection = await connect(t, (path, response) => response.end(JSON.stringify(answers[path])), resets);
  const token = await logInByDevice(connection, { ...testContext(), env: {}, stdin: () => assert.fail() });
  assert.deepEqual([token, resets], ['session', []]);
});

test('the advice to log in again has the address of the login', async (t) => {
  const refusal = JSON.stringify({
    code: 'api_denied',
    detail: 'expired',
    advice: 'Log in: photoncloud-ctl login URL. Or not',
    advice_actions: [{ name: 'login', input: { url: 'URL' }, command: 'photoncloud-ctl login URL' }],
  });
  const connection = await connect(t, (_, response) =>
    response.writeHead(401, { 'content-type': mediaTypes.error }).end(refusal),
  );
  const [server = assert.fail()] = connection.servers;
  await assert.rejects(connection.json(server, { path: '/', signal: t.signal }), {
    next: `Log in: photoncloud-ctl login ${server.url}. Or not`,
  });
});

test('a controller that does not respond leads to the topic on recovery', () => {
  for (const code of ['ECONNREFUSED', 'EHOSTUNREACH', undefined])
    assert.match(
      new NoAnswer('https://10.0.0.1:8443', Object.assign(new Error('failed'), { code })).next ?? '',
      /explain recovery$/,
    );
});

/** Responds as release 2.0.0 does to an operation that it lacks. */
function refuseAsRelease2(_path: string, response: ServerResponse): void {
  const error = { status: 404, code: 'not_found', detail: 'the API has no such path for POST' };
  response.writeHead(404, { 'content-type': mediaTypes.error }).end(JSON.stringify(error));
}

test('an operation that no controller has fails with advice on the release', async (t) => {
  const client = new ApiClient(await connect(t, refuseAsRelease2), testContext());
  await assert.rejects(client.ops.followActivity({ kind: 'drain', name: 'n1' }).next(), {
    code: 'not_found',
    where: '/v1/operations/follow-activity',
    next: /same release as the controllers.*continues/,
  });
});

test('during an upgrade, an operation goes to the controller that has it', async (t) => {
  const connection = await connect(t, refuseAsRelease2);
  const [upgraded] = (await connect(t, (_path, response) => response.end('{"result":{"changed":true}}\n'))).servers;
  const [earlier] = connection.servers;
  assert.ok(earlier?.ca && upgraded?.ca);
  connection.learn({ urls: [earlier.url, upgraded.url], ca_pem: earlier.ca + upgraded.ca });

  const client = new ApiClient(connection, testContext());
  assert.deepEqual(await client.ops.cancelActivity({ kind: 'rebalance' }), { changed: true });
});
