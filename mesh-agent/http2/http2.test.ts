// Plaintext HTTP/2 calls through two mesh agents in this process, on real sockets: control port → mTLS → inbound → app.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  connect,
  constants,
  createServer,
  type Http2Session,
  type Http2Server,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { connect as connectTcp, createServer as createTcpServer, type Socket } from 'node:net';
import { after, afterEach, before, describe, it } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Service } from '#model/core/generated.ts';
import { defaultLimits } from '#mesh-agent/io/limits.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';
import { headers, preface } from '#mesh-agent/testing/frames.ts';
import { fields } from '#mesh-agent/testing/hpack.ts';
import { Peer, valueOf } from '#mesh-agent/testing/peer.ts';

type Handler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

const clock = new MeshClock();
let mesh: Mesh;
let control: number;
let appPort: number;
let app: Http2Server;
const appSockets = new Set<Socket>();
const cutApp = (): void => {
  for (const socket of appSockets) socket.resetAndDestroy();
};
let handler: Handler = (stream) => stream.respond({ ':status': 200 }, { endStream: true });
let client: ClientHttp2Session | undefined;
/** Runs when a part of a body has reached the client. */
let onBody: (() => void) | undefined;

before(async () => {
  mesh = await Mesh.create('dev', clock);
  appPort = await freePort();
  control = await freePort();
  app = createServer({ maxSendHeaderBlockLength: 1_000_000, maxSessionMemory: 1000 });
  app.on('connection', (socket: Socket) => {
    appSockets.add(socket);
    socket.on('close', () => appSockets.delete(socket));
  });
  app.on('sessionError', () => undefined);
  app.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined);
    if (headers[':path'] === '/barrier') stream.respond({ ':status': 200 }, { endStream: true });
    else handler(stream, headers);
  });
  await new Promise<void>((resolve) => app.listen(appPort, '127.0.0.1', resolve));
  mesh.onClose(() => {
    client?.destroy();
    cutApp();
    app.close();
  });
  for (const [name, protocol, traffic] of [
    ['plaingrpc', 'grpc', {}],
    ['askinggrpc', 'grpc', { peer_id: true }],
    ['registered', 'grpc', { peer_id: false }],
    ['web', 'http', {}],
  ] as const) {
    const port = await freePort();
    await mesh.service(name, { protocol, ports: { [protocol]: 8080 }, traffic });
    await mesh.instance(name, `${name}-0`, port);
    await mesh.placeIdentity(name);
    await mesh.place({
      name,
      protocol,
      instances: [{ id: `${name}-0`, app: appPort, mesh: port, sendsPeer: name === 'registered' }],
    });
  }
  await mesh.policy('all', '*', '*', 'strict', true);
  await mesh.placeIdentity('apigateway');
  await mesh.place({ name: 'apigateway', control });
  await mesh.start();
});

after(() => mesh.close());

afterEach(() => {
  client?.destroy();
  client = undefined;
  onBody = undefined;
});

interface Answer {
  headers: IncomingHttpHeaders;
  trailers: IncomingHttpHeaders;
  body: string;
  /** Code of the reset, if there was one. */
  code: number;
}

function call(
  service: string,
  own: OutgoingHttpHeaders = {},
  body: readonly (string | Buffer)[] = [],
  trailers?: OutgoingHttpHeaders,
): Promise<Answer> {
  client ??= connect(`http://127.0.0.1:${control}`).on('error', () => undefined);
  const stream = client.request(
    { ':method': 'POST', ':path': '/v1', ':authority': service, ...own },
    { waitForTrailers: trailers !== undefined },
  );
  if (trailers) stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  for (const part of body) stream.write(part);
  stream.end();
  const answer: Answer = { headers: {}, trailers: {}, body: '', code: 0 };
  return new Promise((resolve) => {
    stream.on('response', (headers) => Object.assign(answer.headers, headers));
    stream.on('trailers', (headers) => Object.assign(answer.trailers, headers));
    stream.on('data', (bytes: Buffer) => {
      answer.body += bytes.toString('latin1');
      onBody?.();
    });
    stream.on('error', () => undefined);
    stream.on('close', () => resolve({ ...answer, code: stream.rstCode ?? 0 }));
  });
}

/** A whole call through both mesh agents: after it, they have read what was sent to them before. */
async function barrier(): Promise<void> {
  assert.equal((await call('web', { ':path': '/barrier' })).headers[':status'], 200);
}

/** Waits until a count of bytes stays the same during a whole call. */
async function stalled(what: string, bytes: () => number): Promise<void> {
  await waitFor(what, async () => {
    const before = bytes();
    await barrier();
    return bytes() === before;
  });
}

/** Another service behind the same mesh agents. */
async function serve(name: string, port: number, bind: number, traffic: Service['traffic'] = {}): Promise<void> {
  await mesh.service(name, { protocol: 'http', traffic });
  await mesh.placeIdentity(name);
  await mesh.place({ name, protocol: 'http', instances: [{ id: `${name}-0`, app: port, mesh: bind }] });
  await mesh.instance(name, `${name}-0`, bind);
  await mesh.agent.reload();
}

const grpc = { 'content-type': 'application/grpc', te: 'trailers' };
const peer = 'spiffe://photoncloud/demo/service/apigateway';

describe('HTTP/2 through the mesh', () => {
  it('fields, body and trailers pass both ways; the identity only if requested, and never a forged one', async () => {
    handler = (stream, headers) => {
      let body = '';
      let sent: IncomingHttpHeaders = {};
      stream.on('trailers', (trailers) => {
        sent = trailers;
      });
      stream.on('data', (bytes: Buffer) => {
        body += bytes.toString();
      });
      stream.on('end', () => {
        stream.respond(
          { ':status': 200, 'x-path': headers[':path'], 'x-seen': headers['x-photoncloud-peer'] ?? 'none' },
          { waitForTrailers: true },
        );
        stream.on('wantTrailers', () =>
          stream.sendTrailers({
            'x-sum': String(body.length),
            'x-check': sent['x-check'] ?? 'none',
            'x-late': sent['x-photoncloud-peer'] ?? 'none',
          }),
        );
        stream.end(body);
      });
    };
    for (const [service, seen] of [
      ['plaingrpc', 'none'],
      ['askinggrpc', peer],
      ['registered', peer],
      ['web', peer],
    ] as const) {
      const answer = await call(service, { 'x-photoncloud-peer': 'spiffe://evil' }, ['one ', 'two'], {
        'x-check': '7',
        'x-photoncloud-peer': 'spiffe://evil',
      });
      assert.deepEqual(
        [
          answer.headers[':status'],
          answer.headers['x-path'],
          answer.headers['x-seen'],
          answer.body,
          answer.trailers['x-sum'],
          answer.trailers['x-check'],
          answer.trailers['x-late'],
        ],
        [200, '/v1', seen, 'one two', '7', '7', 'none'],
        service,
      );
    }
  });

  it('a response with trailers only', async () => {
    handler = (stream) =>
      stream.respond({ ':status': 200, ...grpc, te: undefined, 'grpc-status': '5' }, { endStream: true });
    const answer = await call('askinggrpc', grpc);
    assert.deepEqual([answer.headers['grpc-status'], answer.body, answer.code], ['5', '', 0]);
  });

  it('both sides stream at once', async () => {
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.on('data', (bytes: Buffer) => stream.write(bytes.toString().toUpperCase()));
      stream.on('end', () => stream.end());
    };
    client = connect(`http://127.0.0.1:${control}`);
    const stream = client.request({ ':method': 'POST', ':authority': 'askinggrpc', ...grpc });
    let got = '';
    stream.on('data', (bytes: Buffer) => {
      got += bytes.toString();
    });
    for (const word of ['a', 'b', 'c']) {
      stream.write(word);
      await waitFor(`the response to ${word}`, () => got.endsWith(word.toUpperCase()));
    }
    stream.end();
    await waitFor('the end', () => stream.closed);
    assert.deepEqual([got, stream.rstCode], ['ABC', 0]);
  });

  it("an error of the mesh has the form of the caller's protocol", async () => {
    const answer = await call('nosuch');
    assert.deepEqual([answer.headers[':status'], answer.headers['x-photoncloud-error']], [404, 'unknown_service']);
    assert.match(answer.body, /^the service nosuch does not exist[^\n]*\n$/);
    const head = await call('nosuch', { ':method': 'HEAD' });
    assert.deepEqual([head.headers[':status'], head.body, head.code], [404, '', 0]);
    const over = await call('nosuch', grpc);
    assert.deepEqual(
      [over.headers[':status'], over.headers['grpc-status'], over.headers['x-photoncloud-error']],
      [200, '14', 'unknown_service'],
    );
    assert.match(String(over.headers['grpc-message']), /the service nosuch does not exist/);
  });

  for (const service of ['plaingrpc', 'askinggrpc', 'web']) {
    it(`${service}: a truncated response never looks complete; gRPC reports unavailable`, async () => {
      handler = (stream) => {
        stream.respond({ ':status': 200 });
        stream.write('some of it');
      };
      onBody = cutApp;
      const plain = await call(service);
      assert.notEqual(plain.code, 0);
      // gRPC-Web has its own trailers in the body.
      const web = await call(service, { 'content-type': 'application/grpc-web+proto' });
      assert.notEqual(web.code, 0);
      const over = await call(service, grpc);
      assert.deepEqual([over.code !== 0 || over.trailers['grpc-status']], ['14'], JSON.stringify(over));
    });
  }

  it('a truncated gRPC response ends its upload too', async () => {
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.write('some of it');
    };
    client = connect(`http://127.0.0.1:${control}`);
    const upload = client.request({ ':method': 'POST', ':authority': 'askinggrpc', ...grpc });
    const trailers = once(upload, 'trailers') as Promise<[IncomingHttpHeaders]>;
    upload.on('data', cutApp);
    assert.equal((await trailers)[0]['grpc-status'], '14');
    await waitFor('the upload to end', () => upload.closed);
  });

  it('a call with a large body that an app refuses unprocessed is refused in the same way', async () => {
    handler = (stream) => {
      let bytes = 0;
      stream.on('data', (part: Buffer) => {
        bytes += part.length;
        if (bytes === 200_000) stream.close(constants.NGHTTP2_REFUSED_STREAM);
      });
    };
    const answer = await call('askinggrpc', grpc, [Buffer.alloc(200_000)]);
    assert.deepEqual([answer.headers[':status'], answer.code], [undefined, constants.NGHTTP2_REFUSED_STREAM]);
  });

  it('waits for an app that is too busy to answer HTTP/2 within the connection timeout', async () => {
    const busy = createTcpServer();
    const port = await freePort();
    const bind = await freePort();
    await once(busy.listen(port, '127.0.0.1'), 'listening');
    mesh.onClose(() => void busy.close());
    await serve('busy', port, bind);
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.end('at last');
    };
    const answer = call('busy');
    const [socket] = (await once(busy, 'connection')) as [Socket];
    await once(socket, 'readable');
    await clock.advance(defaultLimits.connectMs + 500);
    app.emit('connection', socket);
    assert.equal((await answer).body, 'at last');
  });

  it('an instance that is unreachable within try_timeout_ms fails no call', async () => {
    const silent = createTcpServer();
    const port = await freePort();
    const bind = await freePort();
    await once(silent.listen(port, '127.0.0.1'), 'listening');
    mesh.onClose(() => void silent.close());
    await mesh.service('pair', { traffic: { try_timeout_ms: 300 } });
    await mesh.instance('pair', 'pair-1', port);
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.end('ok');
    };
    const answer = call('pair');
    await once(silent, 'connection');
    await serve('pair', appPort, bind, { try_timeout_ms: 300 });
    await waitFor('the second instance', () => mesh.agent.endpoints('pair').endpoints.length === 2);
    await clock.advance(300);
    assert.equal((await answer).body, 'ok');
  });

  it("cancelled calls of one caller do not use up the app's limit for the next", async () => {
    const resets = new Map<Http2Session | undefined, number>();
    handler = (stream) => {
      const { session } = stream;
      stream.on('close', () => {
        const count = (resets.get(session) ?? 0) + (stream.rstCode === constants.NGHTTP2_CANCEL ? 1 : 0);
        resets.set(session, count);
      });
      stream.respond({ ':status': 200 });
    };
    for (const [caller, count] of [190, 20].entries()) {
      client = connect(`http://127.0.0.1:${control}`);
      for (let at = 0; at < count; at++) {
        const stream = client
          .request({ ':authority': 'askinggrpc', ':path': `/${caller}` })
          .on('error', () => undefined);
        await once(stream, 'response');
        stream.close(constants.NGHTTP2_CANCEL);
      }
      client.destroy();
      await waitFor(
        'all resets to reach the app',
        () => [...resets.values()].reduce((sum, reset) => sum + reset, 0) >= (caller === 0 ? 190 : 210),
      );
    }
    assert.deepEqual(
      [...resets.values()].filter((reset) => reset > 0),
      [190, 20],
    );
    client = undefined;
  });

  it('waits for an upload that pauses, although the app was slow before', async () => {
    const timeoutMs = 500;
    await serve('pausing', appPort, await freePort(), { timeout_ms: timeoutMs });
    const arrived = Promise.withResolvers<ServerHttp2Stream>();
    handler = arrived.resolve;
    client = connect(`http://127.0.0.1:${control}`);
    const stream = client.request({ ':method': 'POST', ':authority': 'pausing' });
    stream.write(Buffer.alloc(600_000));
    const atApp = await arrived.promise;
    await barrier();
    await clock.advance(timeoutMs - 1);
    let got = 0;
    atApp.on('data', (bytes: Buffer) => (got += bytes.length));
    await waitFor('the first part to be read', () => got === 600_000);
    await clock.advance(3 * timeoutMs);
    atApp.on('end', () => {
      atApp.respond({ ':status': 200 });
      atApp.end('all of it');
    });
    stream.end('x');
    assert.equal(Buffer.concat((await stream.toArray()) as Buffer[]).toString(), 'all of it');
  });

  it('an upload that the app reads slowly may last longer than timeout_ms', async () => {
    const timeoutMs = 800;
    await serve('steady', appPort, await freePort(), { timeout_ms: timeoutMs });
    const begunAt = clock.monotonic();
    handler = (stream) => {
      let got = 0;
      stream.on('data', (bytes: Buffer) => {
        got += bytes.length;
        // More than a window, so that the caller's mesh agent sees progress.
        if (got < 400_000) return;
        got = 0;
        stream.pause();
        void barrier()
          .then(() => clock.advance(0.4 * timeoutMs))
          .then(() => stream.resume());
      });
      stream.on('end', () => {
        stream.respond({ ':status': 200 });
        stream.end('all of it');
      });
    };
    const answer = await call('steady', {}, [Buffer.alloc(1_800_000)]);
    assert.deepEqual([answer.headers[':status'], answer.body], [200, 'all of it']);
    assert.ok(clock.monotonic() - begunAt > timeoutMs);
  });

  it('150 errors with details of 90 KB reach a caller that reads late', async () => {
    let answered = 0;
    handler = (stream) => {
      answered++;
      stream.respond(
        {
          ':status': 200,
          ...grpc,
          te: undefined,
          'grpc-status': '3',
          'x-a': 'a'.repeat(45_000),
          'x-b': 'b'.repeat(45_000),
        },
        { endStream: true },
      );
    };
    const socket = connectTcp({ port: control, host: '127.0.0.1' });
    const peer = new Peer(socket, 'client');
    peer.send(preface);
    await peer.hears('settings', () => peer.heard.length > 0);
    socket.pause();
    const asked = Array.from({ length: 150 }, (_, at) => 2 * at + 1);
    const block = fields(
      [':method', 'POST'],
      [':scheme', 'http'],
      [':path', '/'],
      [':authority', 'askinggrpc'],
      ['content-type', 'application/grpc'],
    );
    peer.send(...asked.map((stream) => headers(stream, block)));
    await waitFor('the app to answer', () => answered === asked.length);
    await stalled('the errors to wait for the caller', () => mesh.agent.clients.of('apigateway').backlog.bytes);
    await clock.advance(500);
    socket.resume();
    const answers = await Promise.all(asked.map((stream) => peer.whole(stream)));
    assert.deepEqual([...new Set(answers.map(({ fields: head }) => valueOf(head, 'grpc-status')))], ['3']);
    peer.close();
  });

  it('an HTTP/1 call to an app that speaks HTTP/2 gets the reason', async () => {
    for (const service of ['plaingrpc', 'web']) {
      const answer = await fetch(`http://127.0.0.1:${control}/`, { headers: { 'x-photoncloud-service': service } });
      assert.equal(answer.status, 502);
      assert.match(await answer.text(), /speaks HTTP\/2 but was called over HTTP\/1/);
    }
  });

  it("a client's reset reaches the app, and an app's reset the client", async () => {
    const codes: number[] = [];
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.write('begun');
      stream.on('close', () => codes.push(stream.rstCode ?? 0));
    };
    client = connect(`http://127.0.0.1:${control}`);
    const stream = client.request({ ':method': 'POST', ':authority': 'askinggrpc' });
    stream.on('error', () => undefined);
    stream.on('data', () => stream.close(constants.NGHTTP2_CANCEL));
    await waitFor('the reset at the app', () => codes.length > 0);
    assert.deepEqual(codes, [constants.NGHTTP2_CANCEL]);
    handler = (stream) => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    const answer = await call('askinggrpc');
    assert.deepEqual([answer.headers[':status'], answer.code], [undefined, constants.NGHTTP2_ENHANCE_YOUR_CALM]);
  });

  it('GOAWAY after 97 requests: open ones finish, new ones use a new session', async () => {
    const served = new Map<Http2Session | undefined, number>();
    const open: ServerHttp2Stream[] = [];
    let arrived = Promise.withResolvers<void>();
    handler = (stream) => {
      const { session } = stream;
      const count = (served.get(session) ?? 0) + 1;
      served.set(session, count);
      stream.respond({ ':status': 200 });
      if (open.push(stream) > 20) open.shift()?.end('done');
      if (count === 97) session?.close();
      arrived.resolve();
    };
    const calls: Promise<Answer>[] = [];
    for (let at = 0; at < 400; at++) {
      arrived = Promise.withResolvers();
      const answer = call(at % 2 ? 'plaingrpc' : 'askinggrpc', {}, ['x']);
      calls.push(answer);
      await Promise.race([arrived.promise, answer]);
    }
    for (const stream of open) stream.end('done');
    const answers = await Promise.all(calls);
    assert.deepEqual(
      [...new Set(answers.map(({ headers, body, code }) => [headers[':status'], body, code].join(' ')))],
      ['200 done 0'],
    );
    assert.equal([...served.values()].filter((count) => count >= 97).length, 4);
  });

  it('a preface that arrives as one letter, a pause, and the rest byte by byte', async () => {
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.end('understood');
    };
    const socket = connectTcp({ port: control, host: '127.0.0.1', noDelay: true });
    const field = (name: string, value: string): number[] => [
      0,
      name.length,
      ...Buffer.from(name),
      value.length,
      ...Buffer.from(value),
    ];
    const fields = [
      [':method', 'GET'],
      [':scheme', 'http'],
      [':path', '/'],
      [':authority', 'web'],
    ].flatMap(([name = '', value = '']) => field(name, value));
    const settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    const headers = [0, 0, fields.length, 1, 5, 0, 0, 0, 1, ...fields];
    const bytes = Buffer.from([...Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), ...settings, ...headers]);
    for (const [at, byte] of bytes.entries()) {
      socket.write(Buffer.from([byte]));
      if (at === 0) await barrier();
      await clock.advance(at === 0 ? 100 : 1);
    }
    let heard = '';
    socket.on('data', (part: Buffer) => {
      heard += part.toString('latin1');
    });
    await waitFor('the response', () => heard.includes('understood'));
    socket.destroy();
  });

  it('everything that an app sends before it closes arrives, however slow the reader', async () => {
    // More than the buffers of one connection, and less than those of all.
    const whole = Buffer.alloc(450_000, 'all of it ');
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      stream.end(whole);
      stream.on('close', () => appSockets.forEach((socket) => socket.destroy()));
    };
    client = connect(`http://127.0.0.1:${control}`);
    const stream = client.request({ ':authority': 'askinggrpc' });
    await waitFor('the request to reach the app', () => appSockets.size > 0);
    await waitFor('the app to close', () => appSockets.size === 0);
    const parts = (await stream.toArray()) as Buffer[];
    assert.deepEqual([Buffer.concat(parts).equals(whole), stream.rstCode], [true, 0]);
  });

  it('a large body for a slow reader is not buffered on its way', async () => {
    const size = 64 * 1024 * 1024;
    let sent = 0;
    handler = (stream) => {
      stream.respond({ ':status': 200 });
      const more = (): void => {
        while (sent < size) {
          sent += 65_536;
          if (!stream.write(Buffer.alloc(65_536, 7))) return void stream.once('drain', more);
        }
        stream.end();
      };
      more();
    };
    client = connect(`http://127.0.0.1:${control}`);
    const stream = client.request({ ':authority': 'askinggrpc' });
    await new Promise((resolve) => stream.once('response', resolve));
    await stalled('the app to be blocked', () => sent);
    assert.ok(sent < 32 * 1024 * 1024, `the app could send ${sent} bytes`);
    let got = 0;
    stream.on('data', (bytes: Buffer) => {
      got += bytes.length;
    });
    await waitFor('all of it', () => got === size);
  });

  it('hundreds of stopped readers do not block other callers', async () => {
    const large = Buffer.alloc(150_000, 'large ');
    // An app that buffers much for slow readers.
    const patient = createServer(
      { maxSessionMemory: 1000 },
      (req, res) => void res.end(req.url === '/large' ? large : 'small'),
    );
    const port = await freePort();
    const bind = await freePort();
    await once(patient.listen(port, '127.0.0.1'), 'listening');
    mesh.onClose(() => void patient.close());
    await serve('patient', port, bind);
    const stopped = connect(`http://127.0.0.1:${control}`);
    stopped.setMaxListeners(0);
    const streams = Array.from({ length: 400 }, () => stopped.request({ ':authority': 'patient', ':path': '/large' }));
    await Promise.all(streams.map((stream) => once(stream, 'response')));
    for (let count = 0; count < 50; count++) assert.equal((await call('patient')).body, 'small');
    const bodies = await Promise.all(
      streams.map(async (stream) => Buffer.concat((await stream.toArray()) as Buffer[])),
    );
    assert.ok(bodies.every((body) => body.equals(large)));
    stopped.destroy();
  });
});

it('the sidecar counts faults of the server as failed calls, and forgets them after five minutes', async () => {
  const counted = (service: string): unknown[] => {
    const { calls, failed } = mesh.agent.connections(service, `${service}-0`) ?? {};
    return [calls, failed];
  };
  await clock.advance(300_000);
  assert.deepEqual(counted('web'), [0, 0]);
  handler = (stream, { ':path': path = '' }) =>
    stream.respond({ ':status': Number(path.slice(1)) }, { endStream: true });
  for (const status of [200, 404, 503]) await call('web', { ':path': `/${status}` });
  handler = (stream, { ':path': path = '' }) =>
    stream.respond({ ':status': 200, 'grpc-status': path.slice(1) }, { endStream: true });
  for (const status of [0, 5, 13, 14])
    await call('askinggrpc', { ':path': `/${status}`, 'content-type': 'application/grpc' });
  await waitFor('the last count', () => counted('askinggrpc')[0] === 4);
  assert.deepEqual(
    [counted('web'), counted('askinggrpc')],
    [
      [3, 1],
      [4, 2],
    ],
  );
});
