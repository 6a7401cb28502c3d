// Our connections against node:http2, as client and as server.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type IncomingHttpHeaders } from 'node:http2';
import { connect as connectTcp, createServer as createTcpServer, type AddressInfo, type Server } from 'node:net';
import { after, describe, it } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Backlog } from './backlog.ts';
import { Connection, type ConnectionUser } from './connection.ts';
import { Field, valueOf } from './field.ts';
import { errors } from './frames.ts';
import { defaultLimits } from './limits.ts';
import type { Reset, StreamUser } from './stream.ts';

const servers: Server[] = [];
after(() => {
  for (const server of servers) server.close();
});

async function listening(server: Server): Promise<number> {
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

const large = Buffer.alloc(3_000_000, 'large ');
const fieldsOf = (fields: Record<string, string>): Field[] =>
  Object.entries(fields).map(([name, value]) => new Field(name, value, 'indexed'));

/** Answers with the request's body, and its path as a trailer. */
const echo: ConnectionUser = {
  onRequest: (stream, fields) => {
    const path = valueOf(fields, ':path') ?? '';
    stream.user = {
      onData: (bytes, isEnd) => {
        stream.data(bytes);
        if (isEnd) stream.trailers(fieldsOf({ 'x-path': path }));
      },
      onTrailers: () => stream.trailers(fieldsOf({ 'x-path': path })),
      onSent: (bytes) => stream.consumed(bytes),
      onReset: () => undefined,
    };
    stream.head(fieldsOf({ ':status': '200', 'x-long': 'x'.repeat(40_000) }));
  },
  onClose: () => undefined,
};

/** Collects a response. */
class Answer implements StreamUser {
  head: readonly Field[] = [];
  trailers: readonly Field[] = [];
  readonly parts: Buffer[] = [];
  readonly ended = Promise.withResolvers<Reset | undefined>();
  consume: (bytes: number) => void = () => undefined;

  onHead(fields: readonly Field[], isEnd: boolean): void {
    this.head = fields;
    if (isEnd) this.ended.resolve(undefined);
  }

  onData(bytes: Buffer, isEnd: boolean): void {
    this.parts.push(bytes);
    this.consume(bytes.length);
    if (isEnd) this.ended.resolve(undefined);
  }

  onTrailers(fields: readonly Field[]): void {
    this.trailers = fields;
    this.ended.resolve(undefined);
  }

  onReset(reset: Reset): void {
    this.ended.resolve(reset);
  }
}

const clock = new SimulatedClock();
const limits = { ...defaultLimits, backlog: new Backlog(Number.POSITIVE_INFINITY, clock) };

async function clientTo(port: number): Promise<Connection> {
  const socket = connectTcp(port, '127.0.0.1');
  const ready = Promise.withResolvers<void>();
  const client = new Connection(socket, limits, clock, {
    onReady: ready.resolve,
    onClose: () => ready.reject(new Error('closed')),
  });
  await ready.promise;
  return client;
}

describe('an HTTP/2 connection', () => {
  it('serves a node:http2 client', async () => {
    const port = await listening(createTcpServer((socket) => void new Connection(socket, limits, clock, echo)));
    const session = connect(`http://127.0.0.1:${port}`);
    for (let at = 0; at < 50; at++) {
      const stream = session.request({
        ':method': 'POST',
        ':path': `/${at}`,
        'x-repeated': 'again',
        'x-new': String(at),
      });
      const trailers = once(stream, 'trailers') as Promise<[IncomingHttpHeaders]>;
      stream.end(large.subarray(0, at * 60_000));
      const body = Buffer.concat((await stream.toArray()) as Buffer[]);
      assert.equal(body.length, at * 60_000);
      assert.equal((await trailers)[0]['x-path'], `/${at}`);
    }
    session.close();
    await once(session, 'close');
  });

  it('calls a node:http2 server', async () => {
    const server = createServer((request, response) => {
      response.setHeader('x-path', request.url);
      request.pipe(response);
    });
    const client = await clientTo(await listening(server));
    const answers = await Promise.all(
      Array.from({ length: 30 }, async (_, at) => {
        const answer = new Answer();
        const head = fieldsOf({
          ':method': 'POST',
          ':scheme': 'http',
          ':authority': 'a',
          ':path': `/${at}`,
          'x-new': String(at % 7),
        });
        const stream = client.request(head, false, answer);
        answer.consume = (bytes) => stream.consumed(bytes);
        stream.data(large.subarray(0, at * 60_000), true);
        assert.equal(await answer.ended.promise, undefined);
        return answer;
      }),
    );
    for (const [at, answer] of answers.entries()) {
      assert.equal(valueOf(answer.head, 'x-path'), `/${at}`);
      assert.equal(Buffer.concat(answer.parts).length, at * 60_000);
    }
    client.leave();
    await once(client.socket, 'close');
  });

  for (const place of ['head', 'trailers']) {
    it(`counts the ${place} of open requests, and ends the connection over the limit`, async () => {
      const backlog = new Backlog(1_000_000, clock);
      const closed = Promise.withResolvers<void>();
      const server: ConnectionUser = { onRequest: () => undefined, onClose: closed.resolve };
      const port = await listening(
        createTcpServer((socket) => void new Connection(socket, { ...limits, backlog }, clock, server)),
      );
      const client = await clientTo(port);
      const head = fieldsOf({ ':method': 'GET', ':scheme': 'http', ':authority': 'a', ':path': '/' });
      const long = fieldsOf({ 'x-long': 'x'.repeat(100_000) });
      const ended = Array.from({ length: 12 }, () => {
        const answer = new Answer();
        if (place === 'head') client.request([...head, ...long], true, answer);
        else client.request(head, false, answer).trailers(long);
        return answer.ended.promise;
      });
      assert.match((await ended[0])?.message ?? '', /the connection closed/);
      await closed.promise;
    });
  }

  for (const [answer, message] of [
    ['HTTP/1.1 400 Bad Request\r\n\r\n', /^the server responds in HTTP\/1, not in HTTP\/2$/],
    ['<!DOCTYPE html>', /^the server does not speak HTTP\/2: /],
  ] as const) {
    it(`reports why a server's first bytes are not HTTP/2: ${answer.trim()}`, async () => {
      const port = await listening(
        createTcpServer(
          (socket) =>
            void socket
              .on('error', () => undefined)
              .resume()
              .write(answer),
        ),
      );
      const closed = Promise.withResolvers<void>();
      const client = new Connection(connectTcp(port, '127.0.0.1'), limits, clock, { onClose: closed.resolve });
      await closed.promise;
      assert.match(client.violation ?? '', message);
    });
  }

  it('releases an upload whose response came before its end', async () => {
    let connection: Connection | undefined;
    const refusing: ConnectionUser = {
      onRequest: (stream) => {
        stream.user = { onData: () => undefined, onTrailers: () => undefined, onReset: () => undefined };
        stream.head(fieldsOf({ ':status': '404' }), true);
        stream.stopAfterEnd();
      },
      onClose: () => undefined,
    };
    const port = await listening(
      createTcpServer((socket) => void (connection = new Connection(socket, limits, clock, refusing))),
    );
    const client = await clientTo(port);
    for (let count = 0; count < 3; count++) {
      const answer = new Answer();
      const stream = client.request(
        fieldsOf({ ':method': 'POST', ':scheme': 'http', ':authority': 'a', ':path': '/' }),
        false,
        answer,
      );
      stream.data(large.subarray(0, 10_000), true);
      await answer.ended.promise;
    }
    assert.equal(connection?.unconsumedBytes, 0);
    client.leave();
  });

  it('releases data for a user that cancelled, even after the stream ended', async () => {
    const server = createServer((_, response) => void response.end(large.subarray(0, 60_000)));
    const client = await clientTo(await listening(server));
    const head = fieldsOf({ ':method': 'GET', ':scheme': 'http', ':authority': 'a', ':path': '/' });
    for (let count = 0; count < 4; count++) {
      const answer = new Answer();
      const stream = client.request(head, true, answer);
      await answer.ended.promise;
      assert.equal(client.unconsumedBytes, 60_000);
      stream.reset(errors.cancel);
      assert.equal(client.unconsumedBytes, 0);
    }
    client.leave();
    await once(client.socket, 'close');
  });
});
