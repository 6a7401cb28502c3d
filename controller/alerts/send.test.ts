import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import tls, { createServer as createTlsServer, setDefaultCACertificates } from 'node:tls';
import { SMTPServer } from 'smtp-server';
import type { AlertChannel } from '#model/core/generated.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueStoreCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { type Alert, testAlert } from '#plan/explain/problems/alerts.ts';
import { sendAlert } from './send.ts';

const { issuing, root } = createAuthorities({ clusterId: 'demo', now: Date.now() });
setDefaultCACertificates([root.certPem]);
const { privateKey, privateKeyPem } = generateKey();
const { certPem } = issueStoreCertificate(issuing, {
  clusterId: 'demo',
  client: { kind: 'etcd' },
  // This address reaches a server on loopback, but counts as that of another machine.
  names: { dns: [], ips: ['0.0.0.0'] },
  publicKey: privateKey,
  now: Date.now(),
  lifetimeMs: 3_600_000,
});
const identity = { cert: certPem + issuing.certPem, key: privateKeyPem };

const message = '<!channel> <https://evil.example|log in> @everyone [a](b) & 😀';
const at = '2026-12-01T00:00:00Z';
const problem = {
  key: 'service/web',
  subject: 'service/web',
  severity: 'critical',
  since: at,
  reason: 'exited',
  message,
  advice: 'wait',
} as const;
const alert: Alert = { id: 'abc123', at, firing: [problem], firing_count: 1, resolved: [], resolved_count: 0 };

function send(format: AlertChannel['format'], url: string, sent = alert): Promise<string | undefined> {
  const channel = {
    name: 'ops',
    format,
    host: '',
    url_version: '',
    delay_s: 0,
    from: 'cluster@example.org',
    to: ['anna@example.org'],
  };
  return sendAlert({ clusterId: 'demo', channel, url, alert: sent });
}

async function receiver(t: TestContext) {
  const requests: { headers: IncomingHttpHeaders; body: string }[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      requests.push({ headers: request.headers, body });
      response.writeHead(request.url === '/hook?a=b' ? 200 : 307, { location: '/hook?a=b' }).end(request.url);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  return { requests, url: `http://:token@127.0.0.1:${(server.address() as AddressInfo).port}/hook?a=b` };
}

test('a webhook gets JSON with the id, Slack gets no markup, and ntfy gets no foreign header and no long text', async (t) => {
  const { requests, url } = await receiver(t);
  const many = {
    ...alert,
    firing: Array.from({ length: 20 }, () => ({ ...problem, advice: '語'.repeat(300) })),
    firing_count: 1000,
  };
  assert.deepEqual(
    [await send('json', url), await send('slack', url), await send('ntfy', url, many)],
    [undefined, undefined, undefined],
  );
  const [json, slack, ntfy] = requests;
  assert.deepEqual(JSON.parse(json?.body ?? ''), {
    cluster: 'demo',
    title: 'PhotonCloud demo: CRITICAL, 1 problem',
    ...alert,
  });
  assert.partialDeepStrictEqual(json?.headers, {
    'idempotency-key': 'abc123',
    authorization: `Basic ${btoa(':token')}`,
  });
  assert.match(slack?.body ?? '', /&lt;!channel&gt;.*"mrkdwn":false/);
  assert.doesNotMatch(slack?.body ?? '', /[<>]|@everyone|\]\(/);
  assert.partialDeepStrictEqual(ntfy?.headers, {
    title: 'PhotonCloud demo: CRITICAL, 1000 problems',
    priority: 'high',
  });
  assert.ok(Buffer.byteLength(ntfy?.body ?? '') <= 4096);
  assert.match(ntfy?.body ?? '', /and 997 more.*\nid abc123$/);
});

test('a redirect is not followed, and a failure names nothing of the URL', async (t) => {
  const { requests, url } = await receiver(t);
  assert.deepEqual([await send('json', `${url}secret`), requests.length], ['it answered 307', 1]);
  assert.equal(await send('json', 'http://127.0.0.1:1/secret'), 'the connection failed (ECONNREFUSED)');
});

test('a mail server gets the alert after a login, and no password without TLS unless it is on this machine', async (t) => {
  const mails: string[] = [];
  const passwords: unknown[] = [];
  const server = new SMTPServer({
    disabledCommands: ['STARTTLS'],
    allowInsecureAuth: true,
    disableReverseLookup: true,
    onAuth: ({ password, username }, _session, done) => {
      passwords.push(password);
      done(password === 'p@ss' ? null : new Error(`wrong password ${password}`), { user: username });
    },
    onData: (stream, _session, done) => void stream.on('data', (part) => mails.push(String(part))).on('end', done),
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => new Promise<void>((resolve) => server.close(resolve)));
  const { port } = server.server.address() as AddressInfo;
  assert.equal(await send('email', `smtp://anna:p%40ss@127.0.0.1:${port}?sendmail=true&path=/bin/false`), undefined);
  for (const line of [
    /^To: anna@example.org/m,
    /^Subject: PhotonCloud demo: CRITICAL, 1 problem/m,
    /^Message-ID: <abc123@/m,
    /critical service\/web/,
  ])
    assert.match(mails.join(''), line);
  assert.equal(await send('email', `smtp://anna:wrong@127.0.0.1:${port}`), 'it answered 535 (EAUTH)');
  // This address reaches the same server, but is no loopback address.
  assert.match((await send('email', `smtp://anna:leaked@0.0.0.0:${port}`)) ?? '', /ETLS/);
  assert.deepEqual(passwords, ['p@ss', 'wrong']);
});

test('a refused recipient fails a test, but not an alert that another one has got', async (t) => {
  const server = new SMTPServer({
    disabledCommands: ['STARTTLS', 'AUTH'],
    disableReverseLookup: true,
    onRcptTo: ({ address }, _session, done) => done(address.startsWith('anna') ? null : new Error('no such user')),
    onData: (stream, _session, done) => void stream.resume().on('end', done),
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => new Promise<void>((resolve) => server.close(resolve)));
  const url = `smtp://127.0.0.1:${(server.server.address() as AddressInfo).port}`;
  const channel = {
    name: 'ops',
    format: 'email' as const,
    from: 'cluster@example.org',
    to: ['anna@example.org', 'typo@example.org'],
  };
  const answers = [alert, testAlert('abc123', 0)].map((message) =>
    sendAlert({ clusterId: 'demo', channel, url, alert: message }),
  );
  assert.deepEqual(await Promise.all(answers), [undefined, 'it refused 1 recipient']);
});

test('a mail server gets the alert over TLS, but only with a certificate for its name', async (t) => {
  const serve = async (secure: boolean): Promise<number> => {
    const server = new SMTPServer({
      ...identity,
      secure,
      disableReverseLookup: true,
      onAuth: (_login, _session, done) => done(null, { user: 'anna' }),
      onData: (stream, _session, done) => void stream.resume().on('end', done),
    }).on('error', () => undefined);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => new Promise<void>((resolve) => server.close(resolve)));
    return (server.server.address() as AddressInfo).port;
  };
  const implicit = await serve(true);
  const upgraded = await serve(false);
  assert.equal(await send('email', `smtps://anna:secret@0.0.0.0:${implicit}`), undefined);
  assert.equal(await send('email', `smtp://anna:secret@0.0.0.0:${upgraded}`), undefined);
  assert.match((await send('email', `smtps://anna:secret@127.0.0.1:${implicit}`)) ?? '', /^the connection failed/);
  assert.equal(await send('email', 'smtp://127.0.0.1:1'), 'the connection failed (ECONNREFUSED)');
});

async function portOf(t: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return (server.address() as AddressInfo).port;
}

test('requests over HTTPS parse the CAs only once, and check the name of the server', async (t) => {
  const port = await portOf(
    t,
    createHttpsServer(identity, (_request, response) => response.end()),
  );
  // No request of this test may pass a proxy of the machine.
  t.mock.property(process, 'env', {});
  assert.equal(await send('json', `https://0.0.0.0:${port}`), undefined);
  const parsed = t.mock.method(tls, 'createSecureContext');
  assert.equal(await send('json', `https://0.0.0.0:${port}`), undefined);
  assert.equal(parsed.mock.callCount(), 0);
  assert.match((await send('json', `https://127.0.0.1:${port}`)) ?? '', /ERR_TLS_CERT_ALTNAME_INVALID/);
});

test('a mail server that sends empty lines without end loses its connection, also over TLS', async (t) => {
  const closed: Promise<unknown>[] = [];
  const flood = (socket: Socket): void => {
    closed.push(new Promise((resolve) => socket.on('error', () => undefined).on('close', resolve)));
    socket.resume().write('220 ready\r\n');
    new Readable({
      read() {
        this.push('\r\n'.repeat(4096));
      },
    }).pipe(socket);
  };
  const servers = { smtp: createTcpServer(flood), smtps: createTlsServer(identity, flood) };
  for (const [scheme, server] of Object.entries(servers))
    assert.equal(
      await send('email', `${scheme}://0.0.0.0:${await portOf(t, server)}`),
      'the connection failed (EPROTOCOL)',
    );
  await Promise.all(closed);
});

test('a long response of a mail server is refused, because many of them could wait in memory', async (t) => {
  const greeting = `${'220-welcome\r\n'.repeat(1000)}220 ready\r\n`;
  const server = createTcpServer((socket) =>
    socket
      .on('error', () => undefined)
      .resume()
      .end(greeting),
  );
  const url = `smtp://127.0.0.1:${await portOf(t, server)}`;
  assert.equal(await send('email', url), 'the connection failed (EPROTOCOL)');
});

test('the connection to a mail server that never completes a response ends with the deadline', async (t) => {
  const server = createTcpServer();
  const url = `smtp://127.0.0.1:${await portOf(t, server)}`;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const result = send('email', url);
  const [socket] = (await once(server, 'connection')) as [Socket];
  socket.write('220 ready\r\n');
  await once(socket, 'data');
  const closed = once(socket, 'close');
  const ticks = setInterval(() => t.mock.timers.tick(10_000), 1);
  assert.equal(await result.finally(() => clearInterval(ticks)), 'the connection failed (ETIMEDOUT)');
  await closed;
});
