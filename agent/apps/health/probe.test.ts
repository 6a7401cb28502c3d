import assert from 'node:assert/strict';
import { createServer as createHttpServer, type Server } from 'node:http';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { after, describe, it } from 'node:test';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { healthOf } from '#model/apps/defaults.ts';
import type { Health } from '#model/core/generated.ts';
import { probeTargetOf } from '#plan/apps/health/probing.ts';
import { assignment } from '#plan/loops/node/testing/fixtures.ts';
import type { ProbeTarget } from '#platform/ports.ts';
import { createProber } from './probe.ts';

const prober = createProber();
const closers: (() => void)[] = [];
after(() => {
  for (const close of closers) close();
});

async function listen(server: {
  listen(port: number, host: string, ready: () => void): unknown;
  address(): unknown;
  close(): unknown;
}): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  closers.push(() => server.close());
  return (server.address() as AddressInfo).port;
}

const target = (type: ProbeTarget['type'], port: number, path = '/healthz'): ProbeTarget => ({
  type,
  addr: '127.0.0.1',
  port,
  path,
  timeoutMs: patienceMs,
});

async function reason(probed: ProbeTarget): Promise<string> {
  const answer = await prober.probe(probed);
  return answer.ok ? 'ok' : answer.reason;
}

/** Counts a server's open connections. */
function counted<S extends Server | ReturnType<typeof createServer>>(server: S): { server: S; open: () => number } {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket)).on('error', () => undefined);
  });
  return { server, open: () => sockets.size };
}

describe('http probe', () => {
  it('passes 200 to 399 without following redirects, fails other codes, and reads no body', async () => {
    const asked: string[] = [];
    const { server, open } = counted(
      createHttpServer((request, response) => {
        asked.push(request.url ?? '');
        response.writeHead(Number(request.url?.slice(1)), { location: '/500' });
        if (request.url === '/206') response.write('endless');
        else response.end();
      }),
    );
    const port = await listen(server);
    assert.equal(await reason(target('http', port, '/200')), 'ok');
    assert.equal(await reason(target('http', port, '/302')), 'ok');
    assert.equal(await reason(target('http', port, '/206')), 'ok');
    assert.equal(await reason(target('http', port, '/404')), 'GET /404 answered 404');
    assert.equal(await reason(target('http', port, '/503')), 'GET /503 answered 503');
    assert.deepEqual(asked, ['/200', '/302', '/206', '/404', '/503']);
    await waitFor('connections to close', () => open() === 0);
  });

  it('without a declared check, passes every status below 500', async () => {
    let status = 0;
    const port = await listen(createHttpServer((_request, response) => response.writeHead(status).end()));
    const registered = assignment('web-0', { managed: false, app: { addr: '127.0.0.1', port, container_port: port } });
    const passed = async (health?: Health): Promise<number[]> => {
      // The controller fills in the defaults, and the agent does so again.
      const resolved = healthOf({
        protocol: 'http',
        health: healthOf({ protocol: 'http', ...(health && { health }) }),
      });
      const probe = probeTargetOf(
        { assignment: registered, unit: { known: true, value: undefined }, memory: {} },
        resolved,
      );
      assert.ok(probe);
      const found = [];
      for (status of [200, 401, 404, 499, 500])
        if ((await reason({ ...probe, timeoutMs: patienceMs })) === 'ok') found.push(status);
      return found;
    };
    for (const health of [undefined, { interval_s: 1 }]) assert.deepEqual(await passed(health), [200, 401, 404, 499]);
    for (const health of [{ type: 'http' as const }, { path: '/' }]) assert.deepEqual(await passed(health), [200]);
    assert.deepEqual(await passed({ path: '/', max_status: 401 }), [200, 401]);
  });

  it('reads the status after interim answers and across packets, and refuses other protocols and endless heads', async () => {
    for (const [parts, expected] of [
      [['HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\nHT', 'TP/1.1 503 No\r\n\r', '\n'], 'GET /x answered 503'],
      [['HTTP/1.0 200\n\n'], 'ok'],
      [['HTTP/1.1 2000 OK\r\n\r\n'], 'the response is not HTTP/1'],
      [['SSH-2.0-OpenSSH\r\n'], 'the response is not HTTP/1'],
      [['HTTP/1.1 200 OK\r\n', 'x'.repeat(20_000)], 'the head of the response is too long'],
      [['HTTP/1.1 200 OK\r\n'], 'connection reset before a response'],
    ] as const) {
      const server = createServer({ noDelay: true }, (socket) => {
        const send = (at: number): void =>
          void (at < parts.length ? socket.write(parts[at] ?? '', () => setImmediate(send, at + 1)) : socket.end());
        socket.on('error', () => undefined).once('data', () => send(0));
      });
      assert.equal(await reason(target('http', await listen(server), '/x')), expected);
    }
    assert.match(await reason(target('http', 1, '/ HTTP/1.1\r\nx: y')), /must be escaped/);
  });

  it('ends within the timeout, whatever the app does', async () => {
    const { server: silent, open } = counted(createServer((socket) => socket.resume()));
    const port = await listen(silent);
    assert.match(await reason({ ...target('http', port), timeoutMs: 50 }), /no response within 50 ms/);
    await waitFor('connections to close', () => open() === 0);
    const drip = createServer((socket) => {
      const timer = setInterval(() => socket.write('x'), 20);
      socket.on('close', () => clearInterval(timer)).on('error', () => undefined);
    });
    assert.notEqual(await reason({ ...target('http', await listen(drip)), timeoutMs: 50 }), 'ok');
    const slam = createServer((socket) => socket.destroy());
    assert.match(await reason(target('http', await listen(slam))), /reset/);
  });
});

describe('tcp probe', () => {
  it('passes if the app accepts the connection, fails if it refuses', async () => {
    const { server, open } = counted(createServer((socket) => socket.resume()));
    const port = await listen(server);
    assert.equal(await reason(target('tcp', port)), 'ok');
    await waitFor('connections to close', () => open() === 0);
    server.close();
    for (const type of ['tcp', 'http', 'grpc'] as const)
      assert.equal(await reason(target(type, port)), 'connection refused');
  });
});

describe('tcp probe of a container', () => {
  it("fails if the engine's proxy accepts but the app does not", async (context) => {
    const proxy = await listen(createServer((socket) => socket.end()));
    // The probe passes if the proxy is slow to close the connection: no time passes meanwhile.
    context.mock.timers.enable({ apis: ['setTimeout'] });
    assert.match(await reason({ ...target('tcp', proxy), container: 'published' }), /closed before a response/);
    context.mock.timers.reset();
    const { server, open } = counted(createServer((socket) => socket.resume()));
    const app = await listen(server);
    for (const container of ['published', 'own'] as const)
      assert.equal(await reason({ ...target('tcp', app), container }), 'ok');
    await waitFor('connections to close', () => open() === 0);
  });
});

describe('grpc probe', () => {
  it('checks the service in health.path, or the whole server without one', async () => {
    const asked: string[] = [];
    const server = createHttp2Server();
    server.on('stream', (stream: ServerHttp2Stream) => {
      void stream.toArray().then((parts) => asked.push(Buffer.concat(parts as Buffer[]).toString('latin1')));
      stream.respond({ ':status': 200, 'grpc-status': '0' }, { endStream: true });
    });
    const port = await listen(server);
    for (const path of ['/', 'billing.v1', 'b'.repeat(200)]) await reason(target('grpc', port, path));
    assert.deepEqual(asked, ['\0\0\0\0\0', '\0\0\0\0\x0c\n\nbilling.v1', `\0\0\0\0\xcb\n\xc8\x01${'b'.repeat(200)}`]);
  });

  it('passes only on SERVING', async () => {
    let body = Buffer.from([0, 0, 0, 0, 2, 8, 1]);
    let status = '0';
    let httpStatus = 200;
    const server = createHttp2Server();
    server.on('stream', (stream: ServerHttp2Stream, headers) => {
      stream.on('error', () => undefined);
      if (headers[':path'] !== '/grpc.health.v1.Health/Check')
        return stream.respond({ ':status': 404 }, { endStream: true });
      if (httpStatus !== 200) return stream.respond({ ':status': httpStatus }, { endStream: true });
      if (status === 'trailers-only')
        return stream.respond(
          { ':status': 200, 'grpc-status': '12', 'grpc-message': 'no health' },
          { endStream: true },
        );
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status }));
      stream.end(body);
    });
    const port = await listen(server);
    assert.equal(await reason(target('grpc', port)), 'ok');
    body = Buffer.from([0, 0, 0, 0, 2, 8, 2]);
    assert.equal(await reason(target('grpc', port)), 'the app reports NOT_SERVING');
    body = Buffer.from([0, 0, 0, 0, 0]);
    assert.equal(await reason(target('grpc', port)), 'the app reports UNKNOWN');
    body = Buffer.from([0, 0, 0, 0, 9, 8, 1]);
    assert.match(await reason(target('grpc', port)), /not one gRPC message/);
    status = '14';
    assert.match(await reason(target('grpc', port)), /status 14$/);
    status = '5';
    assert.match(await reason(target('grpc', port)), /status 5; set health\.path to a service/);
    const remedy = 'set health: {type: tcp}, or serve grpc.health.v1 in the app';
    status = 'trailers-only';
    assert.equal(
      await reason(target('grpc', port)),
      `the gRPC health check failed with status 12 (no health); ${remedy}`,
    );
    httpStatus = 404;
    assert.equal(await reason(target('grpc', port)), `the gRPC health check answered HTTP 404; ${remedy}`);
    httpStatus = 500;
    assert.match(await reason(target('grpc', port)), /HTTP 500$/);
  });

  it('fails in time if the app is not a gRPC server', async () => {
    const http = createHttpServer((_request, response) => response.end('hello'));
    assert.notEqual(await reason(target('grpc', await listen(http))), 'ok');
    const { server: silent, open } = counted(createServer((socket) => socket.resume()));
    assert.match(await reason({ ...target('grpc', await listen(silent)), timeoutMs: 50 }), /no response within 50 ms/);
    await waitFor('connections to close', () => open() === 0);
  });
});

describe('after the end of an app', () => {
  it('a request without a connection is not sent, and one with a connection keeps its answer', async () => {
    const late = new AbortController();
    const server = createHttpServer((_, response) => {
      late.abort();
      response.end();
    });
    const port = await listen(server);
    const early = new AbortController();
    const answers = [
      prober.call(target('http', port), early.signal),
      ...(['http', 'grpc'] as const).map((type) => prober.probe(target(type, port), early.signal)),
    ];
    early.abort();
    for (const answer of await Promise.all(answers))
      assert.deepEqual(answer, { ok: false, reason: 'the app has exited' });
    assert.equal(late.signal.aborted, false, 'no request has arrived');
    assert.deepEqual(await prober.call(target('http', port), late.signal), { ok: true, status: 200 });
  });
});
