// The options of routes on real Caddys: Debian's, and a current one. One server here is the app and the service for
// authentication.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request,
  type ServerResponse,
} from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { after, before, describe, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createGunzip, createZstdDecompress, gunzipSync, gzipSync, zstdDecompressSync } from 'node:zlib';
import { hashSync } from 'bcryptjs';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, freePort, waitFor } from '#testing/scratch.ts';
import { type RunningCaddy, startCaddy } from '#testing/servers/caddy.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { IngressTable } from '#model/core/generated.ts';
import type { ProbedFeature } from '#model/ingress/caddy-features.ts';
import type { TableRoute } from '#model/ingress/route-options.ts';
import { reservedService } from '#model/network/rules.ts';
import { caddyServerPath, desiredServer } from '#plan/ingress/node/caddy.ts';
import type { CaddyAdmin } from '#platform/ports.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';
import { createCaddyAdmin } from './caddy.ts';

const hostile = [
  '{env.HOME}',
  '{file./etc/passwd}',
  String.raw`\{env.HOME}`,
  String.raw`\\{env.HOME\}`,
  '{{env.HOME}}',
  '{unknown {system.os}',
  String.raw`a\}b`,
  '{"@id":"x"} ${1} $1 \\',
];

const secret = { scope: 'shop', name: 'users', version: '0123456789abcdef' };
/** Of `wonderland`, with the lowest cost. */
const hash = '$2y$04$abcdefghijklmnopqrstuujZkTwHUiJ9XdZPwKfcfDo7dMp5DjlTu';

interface Reply {
  status: number;
  headers: IncomingHttpHeaders;
  body: string;
}

/** The request that reached the app. */
const seenIn = ({ body }: Reply) => JSON.parse(body) as { url: string; headers: IncomingHttpHeaders; body: string };

/** Retries while Caddy replaces the listener of its admin API, as it does after each write. */
async function answered<T>(call: () => Promise<T>): Promise<T> {
  return call().catch((error: unknown) =>
    (error as PhotonError).code === 'caddy_unreachable' ? waitFor('Caddy', call) : Promise.reject(error),
  );
}

function testCaddy(command: () => string, expected: ProbedFeature[]): void {
  let caddy: RunningCaddy;
  let admin: CaddyAdmin;
  let port: number;
  let upstream: string;
  const questions: IncomingMessage[] = [];
  const app = createServer((incoming, response) => {
    const { headers, url = '' } = incoming;
    if (url.startsWith('/verify')) {
      questions.push(incoming);
      if (headers.cookie === undefined) return void response.writeHead(302, { location: '/login' }).end('log in');
      return void response.writeHead(200, headers.cookie === 'guest' ? {} : { 'remote-user': headers.cookie }).end();
    }
    if (url === '/down')
      return void response.writeHead(503, { 'x-photoncloud-error': 'no_endpoint' }).end('no instance');
    if (url === '/grpc-down')
      return void response.writeHead(200, { 'x-photoncloud-error': 'no_endpoint', 'grpc-status': '14' }).end();
    if (url === '/manual') return void app.emit('manual', response);
    if (url === '/busy') return void response.writeHead(503).end('busy');
    text(incoming).then(
      (body) =>
        response
          .writeHead(200, { 'x-app': 'secret', 'x-frame-options': 'app' })
          .end(JSON.stringify({ url, headers, body })),
      () => response.destroy(),
    );
  });
  app.on('upgrade', (_request, socket) => {
    socket
      .on('error', () => undefined)
      .write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n');
    socket.pipe(socket);
  });

  before(async () => {
    caddy = await startCaddy(command());
    admin = createCaddyAdmin(caddy.admin);
    port = await freePort();
    await once(app.listen(0, '127.0.0.1'), 'listening');
    upstream = `127.0.0.1:${(app.address() as AddressInfo).port}`;
  });
  after(async () => {
    await caddy.stop();
    app.close().closeAllConnections();
  });

  let generation = 0;
  /** Also checks that Caddy returns the server as it was written: otherwise the agent would write it in each pass. */
  async function serve(
    options: Partial<TableRoute>[],
    proxies?: IngressTable['proxies'],
    accounts?: string,
  ): Promise<void> {
    const base = { host: 'shop.example', path: '/', service: 'web', upstream_addr: upstream, created_revision: 1 };
    const routes = options.map((option, at) => ({ id: `r${at}`, ...base, ...option }));
    // The old server may still accept connections after a write, so each one gets its own address.
    const listen = [`127.0.1.${++generation}:${port}`];
    const table = {
      revision: 1,
      listen,
      routes,
      ...(proxies && { proxies }),
      secrets: [secret, { ...secret, name: 'other' }],
    };
    const secrets = new Map(accounts === undefined ? [] : [['shop/users', accounts]]);
    const running = { known: true, value: await answered(() => admin.config()) } as const;
    const server = desiredServer(
      table,
      { listen, running, secrets, features: await answered(() => admin.features()) },
      [],
    );
    await answered(() => admin.put(caddyServerPath, server).then(() => true));
    const { apps } = (await answered(() => admin.config())) as { apps: { http: { servers: object } } };
    assert.deepEqual(apps.http.servers, { photoncloud: server });
  }

  const address = (from = '127.0.0.1') => ({ host: `127.0.1.${generation}`, port, localAddress: from });

  async function ask(
    path: string,
    headers: OutgoingHttpHeaders = {},
    { body, from }: { body?: string; from?: string } = {},
  ): Promise<Reply> {
    const method = body === undefined ? 'GET' : 'POST';
    const sent = request({
      ...address(from),
      method,
      path,
      agent: false,
      headers: { host: 'shop.example', ...headers },
    }).end(body);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    return { status: response.statusCode ?? 0, headers: response.headers, body: await text(response) };
  }

  const proxy = '127.0.0.9';
  const proxies = { trusted_proxies: [proxy, '192.0.2.0/24'] };

  test('the agent finds out what this Caddy can do', async () => {
    assert.deepEqual(await admin.features(), expected);
  });

  test('the app gets the forwarded headers of a trusted proxy, and of no other client', async () => {
    await serve([{ hsts: { max_age_s: 60, include_subdomains: true } }], proxies);
    const sent = { 'x-forwarded-proto': 'https', 'x-forwarded-for': '203.0.113.7' };
    const proxied = await ask('/', sent, { from: proxy });
    const direct = await ask('/', sent);
    assert.partialDeepStrictEqual(seenIn(proxied).headers, {
      'x-forwarded-proto': 'https',
      'x-forwarded-for': `203.0.113.7, ${proxy}`,
    });
    assert.partialDeepStrictEqual(seenIn(direct).headers, {
      'x-forwarded-proto': 'http',
      'x-forwarded-for': '127.0.0.1',
    });
    assert.equal(proxied.headers['strict-transport-security'], 'max-age=60; includeSubDomains');
    assert.equal(direct.headers['strict-transport-security'], undefined);
  });

  test('allow compares the address of the client, which a header cannot forge, also behind a proxy', async () => {
    const allow = ['203.0.113.0/24', '127.0.0.8/30', '2001:db8::/32'];
    const statusOf = async (from: string, chain?: string | string[]) =>
      (await ask('/', chain === undefined ? {} : { 'x-forwarded-for': chain }, { from })).status;
    await serve([{ allow }]);
    assert.deepEqual(
      [await statusOf('127.0.0.10'), await statusOf('127.0.0.1'), await statusOf('127.0.0.1', '203.0.113.7')],
      [200, 403, 403],
    );
    await serve([{ allow }], proxies);
    const cases: [string, string | string[] | undefined, number][] = [
      ['127.0.0.10', undefined, 200],
      ['127.0.0.1', '203.0.113.7', 403],
      [proxy, '203.0.113.7', 200],
      [proxy, '2001:db8::1', 200],
      [proxy, '198.51.100.1, 203.0.113.7', 200],
      [proxy, '198.51.100.1', 403],
      [proxy, '203.0.113.7, 198.51.100.1', 403],
      [proxy, ['203.0.113.7', '198.51.100.1'], 403],
      [proxy, `198.51.100.1, ${proxy}`, 403],
      [proxy, '203.0.113.7, 192.0.2.1', expected.includes('trusted_proxies_strict') ? 200 : 403],
    ];
    for (const [from, chain, status] of cases)
      assert.equal(await statusOf(from, chain), status, `${String(chain)} from ${from}`);
  });

  test('a closed route responds with 503, and passes no request on to a shorter route', async () => {
    await serve([{ path: '/admin', closed: true }, { service: 'other' }]);
    assert.deepEqual([(await ask('/admin/users')).status, (await ask('/')).status], [503, 200]);
  });

  test('the PROXY protocol counts only from a trusted proxy, and a Caddy without it still serves the routes', async () => {
    await serve([{ allow: ['203.0.113.7', '127.0.0.2'] }], { ...proxies, proxy_protocol: true });
    const statusFrom = async (from: string): Promise<string | undefined> => {
      const socket = connect(address(from));
      socket.write(
        'PROXY TCP4 203.0.113.7 127.0.0.1 1234 80\r\nGET / HTTP/1.1\r\nhost: shop.example\r\nconnection: close\r\n\r\n',
      );
      return (await text(socket)).split(' ')[1];
    };
    assert.deepEqual(
      [await statusFrom(proxy), await statusFrom('127.0.0.1')],
      expected.length > 0 ? ['200', '403'] : ['400', '400'],
    );
    assert.equal((await ask('/', {}, { from: '127.0.0.2' })).status, 200);
  });

  test('a redirect keeps the rest of the path and the query, unless keep_path is false', async () => {
    await serve([
      { path: '/old', strip_prefix: true, redirect: { to: 'https://new.example/docs/', permanent: true } },
      { redirect: { to: 'https://new.example/?a=b', keep_path: false } },
    ]);
    const moved = await ask('/old/a%20b?q={env.HOME}');
    assert.deepEqual([moved.status, moved.headers.location], [308, 'https://new.example/docs/a%20b?q={env.HOME}']);
    const other = await ask('/x');
    assert.deepEqual([other.status, other.headers.location], [307, 'https://new.example/?a=b']);
  });

  test('strip_prefix removes the prefix, and leaves the rest encoded', async () => {
    await serve([{ path: '/shop', strip_prefix: true }]);
    const paths = { '/shop': '/', '/shop?a=1': '/?a=1', '/SHOP/cart/': '/cart/', '/shop/a%2Fb%3F?c': '/a%2Fb%3F?c' };
    for (const [path, url] of Object.entries(paths))
      assert.partialDeepStrictEqual(seenIn(await ask(path, { 'x-forwarded-prefix': '/x' })), {
        url,
        headers: { 'x-forwarded-prefix': '/shop' },
      });
  });

  test('headers are set and removed in both directions, whatever the client sends', async () => {
    await serve([
      {
        request_headers: { 'x-tenant': 'a', Cookie: '' },
        response_headers: { 'X-Frame-Options': 'DENY', 'x-app': '' },
      },
    ]);
    const reply = await ask('/', {
      'x-tenant': 'b',
      connection: 'x-tenant',
      cookie: 'c',
      'x-photoncloud-sticky': 'cookie',
    });
    const { headers } = seenIn(reply);
    assert.deepEqual(
      [headers['x-tenant'], headers.cookie, headers['x-photoncloud-sticky']],
      ['a', undefined, undefined],
    );
    assert.deepEqual([reply.headers['x-frame-options'], reply.headers['x-app']], ['DENY', undefined]);
  });

  test('a body above the limit gets the status 413, with or without a length', async () => {
    await serve([{ max_body_bytes: 10 }]);
    assert.equal(seenIn(await ask('/', {}, { body: 'x'.repeat(10) })).body.length, 10);
    for (const headers of [{}, { 'transfer-encoding': 'chunked' }])
      assert.equal((await ask('/', headers, { body: 'x'.repeat(11) })).status, 413);
  });

  test('the page replaces the answer of the sidecar, but not that of the app', async () => {
    await serve([{ unavailable_page: '<h1>Später</h1>' }]);
    assert.partialDeepStrictEqual(await ask('/down'), {
      status: 503,
      body: '<h1>Später</h1>',
      headers: { 'content-type': 'text/html; charset=utf-8', 'x-photoncloud-error': 'no_endpoint' },
    });
    assert.equal((await ask('/busy')).body, 'busy');
  });

  test('without a page of its own, a route has a plain one, but a gRPC error passes', async () => {
    for (const compress of [true, false]) {
      await serve([{ compress }]);
      const { body, status } = await ask('/down', { 'accept-encoding': 'gzip' });
      assert.equal(status, 503);
      assert.match(body, /This site is temporarily unavailable/);
      assert.partialDeepStrictEqual(await ask('/grpc-down'), { status: 200, headers: { 'grpc-status': '14' } });
    }
  });

  const article = 'All work and no play. '.repeat(1000);
  const html = { 'content-type': 'text/html; charset=utf-8' };
  const sized = { ...html, 'content-length': article.length };
  const compresses = expected.includes('encoder_flush');

  /** Sends a request that accepts gzip. The test writes the app's response, `served`. */
  async function begin(headers: OutgoingHttpHeaders = {}, method = 'GET') {
    const all = { host: 'shop.example', 'accept-encoding': 'gzip', ...headers };
    const sent = request({ ...address(), method, path: '/manual', agent: false, headers: all }).end();
    const received = once(sent, 'response').then(([response]) => response as IncomingMessage);
    const [served] = (await once(app, 'manual')) as [ServerResponse];
    return { served, received };
  }

  /** Returns what a client receives if the app responds like this. */
  async function relay(
    status: number,
    headers: OutgoingHttpHeaders,
    body: string | Buffer,
    ...asked: Parameters<typeof begin>
  ) {
    const { served, received } = await begin(...asked);
    served.writeHead(status, headers).end(body);
    const response = await received;
    return { status: response.statusCode, headers: response.headers, body: await buffer(response) };
  }

  if (compresses)
    test('text is compressed as the client accepts it, unless the route turns that off', async () => {
      await serve([{}, { host: 'off.example', compress: false }]);
      const gzip = await relay(200, { ...sized, 'set-cookie': ['a=1', 'b=2'] }, article);
      assert.partialDeepStrictEqual(gzip.headers, { 'content-encoding': 'gzip', vary: 'Accept-Encoding' });
      assert.deepEqual([String(gunzipSync(gzip.body)), gzip.headers['set-cookie']], [article, ['a=1', 'b=2']]);

      const json = { ...sized, 'content-type': 'application/json' };
      const zstd = await relay(200, json, article, { 'accept-encoding': 'gzip, deflate, br, zstd' });
      assert.equal(String(zstdDecompressSync(zstd.body)), article);

      for (const asked of [{ 'accept-encoding': 'identity' }, { host: 'off.example' }])
        assert.equal(String((await relay(200, sized, article, asked)).body), article);
    });

  test('ranges, HEAD, images, no-transform and what the app has compressed pass unchanged', async () => {
    await serve([{}]);
    const stored = gzipSync(article, { level: 0 });
    const cases: Parameters<typeof relay>[] = [
      [206, { ...sized, 'content-range': `bytes 0-${article.length - 1}/99999` }, article, { range: 'bytes=0-21999' }],
      [200, { ...sized, 'accept-ranges': 'bytes' }, '', {}, 'HEAD'],
      [200, { ...sized, 'content-type': 'image/png' }, article],
      [200, { ...sized, 'cache-control': 'public, no-transform' }, article],
      [200, { ...html, 'content-length': stored.length, 'content-encoding': 'gzip' }, stored],
    ];
    for (const exchange of cases) {
      const [status, headers, body] = exchange;
      const reply = await relay(...exchange);
      assert.deepEqual([reply.status, reply.body], [status, Buffer.from(body)]);
      for (const name of ['content-length', 'content-encoding', 'content-range', 'accept-ranges'])
        assert.equal(reply.headers[name], headers[name]?.toString(), name);
    }
  });

  if (compresses)
    test('a compressed response has the ETag of the app, which gets it back in conditions', async () => {
      await serve([{}]);
      assert.equal((await relay(200, sized, article)).headers.etag, undefined);
      for (const etag of ['"v1"', 'W/"v1"', '"v1-gzip"', '"{env.HOME}"']) {
        const { headers } = await relay(200, { ...sized, etag }, article);
        assert.deepEqual([headers['content-encoding'], headers.etag], ['gzip', etag]);

        const conditions = { 'if-none-match': etag, 'if-match': etag };
        const { served, received } = await begin(conditions);
        assert.partialDeepStrictEqual(served.req.headers, conditions);
        served.writeHead(304, { etag }).end();
        assert.equal((await received).resume().statusCode, 304);
      }
    });

  test('the headers of server-sent events and other streams arrive before the first event', async () => {
    await serve([{}]);
    for (const type of [
      'text/event-stream',
      'text/event-stream; charset=utf-8',
      'application/x-ndjson',
      'application/json-seq',
    ]) {
      const { served, received } = await begin();
      served.writeHead(200, { 'content-type': type }).flushHeaders();
      const response = await received;
      served.end(article);
      assert.equal(await text(response), article);
    }
  });

  test('each part of a response arrives before the app writes the next, and is compressed if this Caddy can', async () => {
    await serve([{}]);
    for (const [encoding, decoder] of Object.entries({ gzip: createGunzip, zstd: createZstdDecompress })) {
      const { served, received } = await begin({ 'accept-encoding': encoding });
      served.writeHead(200, html).write(article);
      const response = await received;
      const isCompressed = response.headers['content-encoding'] === encoding;
      assert.equal(isCompressed, compresses);

      let arrived = '';
      (isCompressed ? response.pipe(decoder()) : response).on('data', (part) => (arrived += String(part)));
      await waitFor('the first part', () => arrived === article);
      served.write('.');
      await waitFor('the second part', () => arrived === `${article}.`);
      served.end();
      await once(response, 'end');
    }
  });

  test('a text that the app breaks off fails at a client that accepts compression', async () => {
    await serve([{}]);
    const { served, received } = await begin();
    served.writeHead(200, { ...html, 'content-length': 2 * article.length }).write(article, () => served.destroy());
    await assert.rejects(received.then(buffer));
  });

  /** Starts a sidecar in front of the app, and returns the options of a route with `basic_auth` through it. */
  async function protectedRoute(t: TestContext, protocol: 'http' | 'tcp' = 'http') {
    const mesh = await Mesh.create();
    t.after(() => mesh.close());
    const sidecarPort = await freePort();
    await mesh.service('web', { protocol, ports: { [protocol]: 8080 }, mesh_mode: 'none' });
    await mesh.instance('web', 'web-0', undefined, { port: (app.address() as AddressInfo).port });
    await mesh.placeIdentity(reservedService);
    await mesh.place({ name: reservedService, upstreams: [{ service: 'web', port: sidecarPort }] });
    await mesh.start();
    return { basic_auth: 'users', stack: 'shop', upstream_addr: `127.0.0.1:${sidecarPort}` };
  }

  const as = (login: string) => ({ authorization: `Basic ${btoa(login)}` });

  test('basic_auth admits only the right password, also while the agent lacks the secret after its restart', async (t) => {
    const users = await protectedRoute(t);
    for (const accounts of [`# people\r\nalice:${hash}\r\n\r\n`, undefined]) {
      await serve([{ path: '/admin', ...users }, {}], undefined, accounts);
      assert.partialDeepStrictEqual(await ask('/admin'), {
        status: 401,
        headers: { 'www-authenticate': 'Basic realm="restricted"' },
      });
      const replies = [
        await ask('/admin', as('alice:wonderland')),
        await ask('/admin', as('alice:wrong')),
        await ask('/admin;x'),
      ];
      assert.deepEqual(
        replies.map(({ status }) => status),
        [200, 401, 400],
      );
    }
    await serve([{ ...users, basic_auth: 'other' }]);
    assert.equal((await ask('/', as('alice:wonderland'))).status, 503, 'the accounts of another secret are not kept');
  });

  test('a route can check a password and keep it from the app, as that of a clone does', async (t) => {
    const route = { ...(await protectedRoute(t)), request_headers: { Authorization: '' } };
    await serve([route], undefined, `alice:${hash}`);
    assert.equal((await ask('/', as('alice:wrong'))).status, 401);
    assert.equal(seenIn(await ask('/', as('alice:wonderland'))).headers.authorization, undefined);
  });

  test('of 1,500 guesses at once most are refused unchecked, and users and other routes are served', async (t) => {
    await serve([{ path: '/admin', ...(await protectedRoute(t)) }, {}], undefined, `alice:${hashSync('right', 11)}`);
    assert.equal((await ask('/admin', as('alice:right'))).status, 200);

    const guess = (index: number) => ask('/admin', as(`alice:${index}`), { from: '127.0.0.66' });
    const guesses = Array.from({ length: 1500 }, (_, index) => guess(index));
    await Promise.race(guesses);
    // As on an overloaded machine, and for longer than Caddy waits for a connection by default.
    process.kill(caddy.pid, 'SIGSTOP');
    await sleep(3500);
    process.kill(caddy.pid, 'SIGCONT');
    const served = [await ask('/admin', as('alice:right')), await ask('/')];
    const statuses = Map.groupBy(await Promise.all(guesses), ({ status }) => status);

    assert.deepEqual(
      served.map(({ status }) => status),
      [200, 200],
    );
    assert.deepEqual(new Set(statuses.keys()), new Set([401, 429]));
    assert.ok((statuses.get(429)?.length ?? 0) > 750);
  });

  test('while six addresses keep the queue of a route full of guesses, a new user logs in', async (t) => {
    await serve([await protectedRoute(t)], undefined, `alice:${hashSync('right', 9)}`);
    const attack = new AbortController();
    const queueFull = Promise.withResolvers<void>();
    // With eight at once, no address exceeds its own limit.
    const attackers = Array.from({ length: 48 }, async (_, index) => {
      for (let round = 0; !attack.signal.aborted; round++) {
        const { status } = await ask('/', as(`alice:${index} ${round}`), { from: `127.0.0.${60 + (index % 6)}` });
        if (status === 429) queueFull.resolve();
      }
    });

    await queueFull.promise;
    const { status } = await ask('/', as('alice:right'));
    attack.abort();
    await Promise.all(attackers);
    assert.equal(status, 200);
  });

  test("behind trusted proxies, a visitor's guesses keep no other visitor out", async (t) => {
    await serve([await protectedRoute(t)], proxies, `alice:${hashSync('right', 9)}`);
    // An older Caddy finds the visitor behind only one proxy.
    const outerProxies = expected.includes('trusted_proxies_strict') ? ['192.0.2.1'] : [];
    const visit = (login: string, ...addresses: string[]): Promise<Reply> =>
      ask('/', { ...as(login), 'x-forwarded-for': [...addresses, ...outerProxies].join(', ') }, { from: proxy });
    const attack = new AbortController();
    const limited = Promise.withResolvers<void>();
    const attackers = Array.from({ length: 16 }, async (_, index) => {
      for (let round = 0; !attack.signal.aborted; round++) {
        const { status } = await visit(`alice:${index} ${round}`, '203.0.113.7', `2001:db8::${index}`);
        if (status === 429) limited.resolve();
      }
    });

    await limited.promise;
    const reply = await visit('alice:right', '203.0.113.7');
    attack.abort();
    await Promise.all(attackers);
    assert.equal(reply.status, 200);
    assert.equal(seenIn(reply).headers['x-forwarded-for'], ['203.0.113.7', ...outerProxies, proxy].join(', '));
  });

  for (const protocol of ['http', 'tcp'] as const)
    test(`a visitor of an app of protocol ${protocol} cannot take part in the check of passwords`, async (t) => {
      const users = await protectedRoute(t, protocol);
      await serve([{ path: '/admin', ...users }, { upstream_addr: users.upstream_addr }], undefined, `alice:${hash}`);
      const forged = {
        ...as('mallory:wonderland'),
        'x-photoncloud-accounts': `mallory:${hash}`,
        'x-photoncloud-password': 'right',
      };

      assert.equal((await ask('/admin', forged)).status, 401);
      assert.equal((await ask('/?photoncloud-password', forged)).status, 404);
      assert.equal(seenIn(await ask('/', forged)).headers['x-photoncloud-accounts'], undefined);
      const seen = seenIn(await ask('/admin?a', as('alice:wonderland'), { body: 'upload' }));
      assert.deepEqual(
        [seen.url, seen.body, seen.headers['x-photoncloud-accounts']],
        ['/admin?a', 'upload', undefined],
      );
    });

  test("no spelling of a visitor's target leads the check of its password to the app", async (t) => {
    const users = await protectedRoute(t);
    for (const target of ['/search?', '/?', '/%2F?', '/?photoncloud-%70assword']) {
      // The first request of a connection to the sidecar decides.
      await serve([users], undefined, `alice:${hash}`);
      assert.equal((await ask(target)).status, 401, target);
      assert.equal(seenIn(await ask(target, as('alice:wonderland'))).url, target);
    }
  });

  test('a response that is not a result of the sidecar admits no visitor, and is not passed on', async () => {
    await serve([{ basic_auth: 'users', stack: 'shop' }], undefined, `alice:${hash}`);
    assert.partialDeepStrictEqual(await ask('/', as('alice:wonderland')), {
      status: 503,
      body: 'this route cannot check passwords\n',
    });
  });

  test('accounts with a placeholder or a fault close their route, and no other', async (t) => {
    const users = await protectedRoute(t);
    const many = Array.from({ length: 101 }, (_, at) => `user${at}:${hash}`).join('\n');
    const faults = [
      `{env.HOME}:${hash}`,
      'bob:{env.HOME}',
      'bob:wonderland',
      `alice:${hash}`,
      `bob:${hash.replace('$04', '$15')}`,
      many,
    ];
    for (const accounts of ['', ...faults.map((line) => `alice:${hash}\n${line}`)]) {
      await serve([{ path: '/admin', ...users }, {}], undefined, accounts);
      assert.deepEqual([(await ask('/admin', as('alice:wonderland'))).status, (await ask('/')).status], [503, 200]);
    }
  });

  const auth = { service: 'login', path: '/verify', copy_headers: ['remote-user'] };

  test('with forward_auth, the service decides, and only it names the user', async () => {
    await serve([{ forward_auth: auth, auth_addr: upstream }]);
    assert.partialDeepStrictEqual(await ask('/a?b', { 'x-forwarded-uri': '/public' }, { body: 'x' }), {
      status: 302,
      body: 'log in',
    });
    const { headers, method, url } = questions.at(-1) ?? assert.fail();
    assert.deepEqual(
      [method, url, headers['x-forwarded-method'], headers['x-forwarded-uri']],
      ['GET', '/verify', 'POST', '/a?b'],
    );
    const forged = {
      'remote-user': 'admin',
      remote_user: 'admin',
      'remote.user': 'admin',
      'remote*user': 'admin',
      connection: 'remote-user',
    };
    for (const [cookie, user] of [
      ['alice', 'alice'],
      ['guest', undefined],
    ]) {
      const seen = seenIn(await ask('/a?b', { cookie, ...forged }, { body: 'order' }));
      assert.deepEqual([seen.url, seen.body, seen.headers['remote-user']], ['/a?b', 'order', user]);
      assert.deepEqual(
        Object.keys(seen.headers).filter((name) => /^remote[^-]user$/.test(name)),
        [],
      );
    }
    assert.equal(seenIn(await ask('/', { cookie: 'guest', 'remote-user': 'admin' })).headers['remote-user'], undefined);
    (await upgrade({ cookie: 'alice' })).destroy();
  });

  test('a target that is no path reaches neither the service for authentication nor an app', async () => {
    await serve([{ forward_auth: auth, auth_addr: upstream }, { host: 'open.example' }]);
    for (const host of ['shop.example', 'open.example'])
      assert.equal((await ask('x:http://shop.example/admin', { host })).status, 404, host);
    assert.equal(seenIn(await ask('http://shop.example/admin', { cookie: 'alice' })).url, '/admin');
  });

  test('a route whose service for authentication is missing or down lets no request pass', async () => {
    await serve([
      { path: '/a', forward_auth: auth },
      { forward_auth: auth, auth_addr: '127.0.0.1:1' },
    ]);
    assert.deepEqual(
      [(await ask('/a', { cookie: 'alice' })).status, (await ask('/', { cookie: 'alice' })).status],
      [503, 502],
    );
  });

  test('no spelling of a protected path reaches the app through its open route', async () => {
    await serve([{ path: '/api/admin/', allow: ['203.0.113.7'] }, {}]);
    const paths = [
      '/api/admin',
      '/API/Admin/x',
      '//api//admin/',
      '/api/%61dmin/',
      '/x/../api/admin/',
      '/x/..;/api/admin/',
      '/api;a/admin;b/x',
    ];
    for (const path of [...paths, '/api\\admin/', '/api%252fadmin/', '/.;/api/admin/', '/api/admin/../x'])
      assert.ok([400, 403].includes((await ask(path)).status), path);
    for (const path of ['/', '/api/administration', '/x/api/admin/', '/?next=/api/admin/../'])
      assert.equal((await ask(path)).status, 200, path);
  });

  test('no spelling of a protected path reaches the app through its wildcard, whose other hosts keep that path', async () => {
    const allow = ['203.0.113.7'];
    await serve([{ path: '/admin', allow }, { host: '*.example', path: '/internal', allow }, { host: '*.example' }]);
    const statuses = { '/admin': 403, '/admin;x': 400, '/x/..;/admin': 400, '/internal;x': 400, '/public': 200 };
    for (const [path, status] of Object.entries(statuses)) assert.equal((await ask(path)).status, status, path);
    assert.equal((await ask('/admin', { host: 'blog.example' })).status, 200);
  });

  test('no text of a deployer, a client or a service is expanded as a placeholder', async () => {
    const texts = (value: string) => ({
      request_headers: { 'x-text': value },
      response_headers: { 'x-text': value },
      unavailable_page: value,
    });
    await serve(
      hostile.map((value, at) => ({
        host: `h${at}.example`,
        ...texts(value),
        forward_auth: auth,
        auth_addr: upstream,
      })),
    );
    for (const [at, value] of hostile.entries()) {
      const headers = { host: `h${at}.example`, cookie: value };
      const path = `/?${value.replaceAll(' ', '')}`;
      const reply = await ask(path, headers);
      assert.equal(questions.at(-1)?.headers['x-forwarded-uri'], path);
      assert.partialDeepStrictEqual(seenIn(reply).headers, { 'x-text': value, 'remote-user': value });
      assert.deepEqual([reply.headers['x-text'], (await ask('/down', headers)).body], [value, value]);
    }
  });

  /** Serves a table as on port 443, but with HTTP/2 in plaintext instead of TLS. */
  async function serveAsSecure(
    options: Partial<TableRoute>[],
    https: Pick<IngressTable, 'https' | 'proxies'>,
    secrets = new Map<string, string>(),
    certificates = '/none',
  ): Promise<void> {
    const base = { host: 'shop.example', path: '/', service: 'web', upstream_addr: upstream, created_revision: 1 };
    const table = {
      revision: 1,
      listen: [],
      routes: options.map((option, at) => ({ id: `r${at}`, ...base, ...option })),
      ...https,
    };
    const { routes } = desiredServer(
      table,
      { listen: [':443'], files: { certificates, acmeRoots: '/none' }, secrets },
      [],
    );
    const server = {
      listen: [`127.0.1.${++generation}:${port}`],
      automatic_https: { disable: true },
      protocols: ['h1', 'h2', 'h2c'],
      routes,
    };
    await answered(() => admin.put(caddyServerPath, server).then(() => true));
  }

  test('HTTP gets a 503 until the certificate of its own host is loaded, and then the redirect', async () => {
    const internal = ['*.wiki.example', 'has.wiki.example', 'lacks.example'].map((host) => ({
      host,
      tls: 'internal' as const,
    }));
    const hosts = [...internal, { host: 'acme.wiki.example', tls: 'acme' as const }];
    const secrets = new Map([
      ['_cluster/tls:has.wiki.example', JSON.stringify({ certificate: 'CERT', key: 'KEY', names: [] })],
    ]);
    const routes = [...hosts, { host: 'off.wiki.example' }].map(({ host }) => ({ host }));
    await serveAsSecure(routes, { https: { hosts, peers: [] } }, secrets);
    const expected = { 'a.wiki': 503, lacks: 503, 'has.wiki': 308, 'acme.wiki': 503, 'off.wiki': 200 };
    for (const [name, status] of Object.entries(expected))
      assert.equal((await ask('/', { host: `${name}.example` })).status, status, name);
  });

  test('HTTP gets a page instead of the app until the ACME certificate is stored, except through a proxy with TLS', async (t) => {
    const scratch = await createScratch('certificates');
    t.after(() => scratch.close());
    const hosts = ['shop.example', 'blog.example'].map((host) => ({ host, tls: 'acme' as const }));
    const routes = hosts.map(({ host }) => ({ host }));
    await serveAsSecure(routes, { https: { hosts, peers: [] }, proxies }, undefined, scratch.dir);

    const secure = { 'x-forwarded-proto': 'https' };
    for (const reply of [await ask('/'), await ask('/', secure), await ask('/', {}, { from: proxy, body: 'x' })]) {
      assert.partialDeepStrictEqual(reply, { status: 503, headers: { ...html, 'cache-control': 'no-store' } });
      assert.match(reply.body, /waiting for its HTTPS certificate.*tls: "off"/s);
    }
    assert.equal((await ask('/', secure, { from: proxy })).status, 200);
    assert.equal((await ask('/.well-known/acme-challenge/token')).body, 'no such challenge\n');

    const directory = join(scratch.dir, 'issuer/shop.example');
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'shop.example.crt'), '');
    const statuses = { 'shop.example': 308, 'shop.example:80': 308, 'Shop.example': 308, 'blog.example': 503 };
    for (const [host, status] of Object.entries(statuses))
      assert.equal((await ask('/', { host })).status, status, host);
  });

  test('a route to gRPC carries a stream in both directions, and its trailers', async (t) => {
    const echo = createHttp2Server((incoming, response) => {
      response.addTrailers({ 'grpc-status': '0' });
      incoming.pipe(response.writeHead(200, { 'content-type': 'application/grpc' }));
    });
    echo.on('session', (session) => t.after(() => session.destroy()));
    await once(echo.listen(0, '127.0.0.1'), 'listening');
    t.after(() => echo.close());
    await serveAsSecure([{ grpc: true, upstream_addr: `127.0.0.1:${(echo.address() as AddressInfo).port}` }], {});
    const client = connectHttp2(`http://${address().host}:${port}`).on('error', () => undefined);
    t.after(() => client.destroy());
    const call = client.request({
      ':method': 'POST',
      ':authority': 'shop.example',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    call.write('ping');
    assert.partialDeepStrictEqual(await once(call, 'response'), [{ ':status': 200 }]);
    assert.equal(String(await once(call, 'data')), 'ping');
    assert.partialDeepStrictEqual(await once(call.end(), 'trailers'), [{ 'grpc-status': '0' }]);
  });

  async function upgrade(headers: OutgoingHttpHeaders = {}): Promise<Socket> {
    const sent = request({
      ...address(),
      agent: false,
      headers: { host: 'shop.example', connection: 'upgrade', upgrade: 'websocket', ...headers },
    });
    const refused = once(sent, 'response').then(([response]) =>
      assert.fail(`status ${(response as IncomingMessage).statusCode}`),
    );
    const [, socket] = (await Promise.race([once(sent.end(), 'upgrade'), refused])) as [unknown, Socket];
    return socket.on('error', () => undefined);
  }

  test('a change of another route closes a websocket only if this Caddy cannot keep it', async () => {
    const own = { response_headers: { 'x-a': 'b' } };
    await serve([own]);
    const socket = await upgrade();
    // Caddy has stopped the old handlers when it answers the write.
    await serve([own, { host: 'other.example' }]);
    await serve([own, { host: 'other.example' }, { host: 'third.example' }]);
    const received = new Promise((resolve) =>
      socket.once('data', (data) => resolve(String(data))).once('close', resolve),
    );
    socket.write('ping');
    assert.equal((await received) === 'ping', expected.includes('stream_close_delay'));
    socket.destroy();
  });
}

describe('Caddy 2.6', () => testCaddy(() => 'caddy', []));
describe('a current Caddy', () =>
  testCaddy(
    () => condaProgram('caddy'),
    ['stream_close_delay', 'proxy_protocol', 'trusted_proxies_strict', 'encoder_flush'],
  ));
