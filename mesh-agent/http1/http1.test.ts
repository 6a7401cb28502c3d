// Parsing of HTTP/1 messages: fields, heads, bodies; compared with node:http's own parser.
import assert from 'node:assert/strict';
import { createServer, type IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import { describe, it } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { BadMessage, Fields, passedTrailers } from './headers.ts';
import { type Framing, readAnswerHead, readRequestHead } from './message-head.ts';
import { MessageReader, type MessageSink } from './parser.ts';

const lines = (...all: string[]): string => all.map((line) => `${line}\r\n`).join('');

describe('fields', () => {
  it('Connection removes the fields that it names, except addressing ones; framing fields never pass', () => {
    const text = lines(
      'Host: a',
      'Connection: x-a, host',
      'X-A: 1',
      'Content-Length: 3',
      'X-Forged_Peer: b',
      'Upgrade: x',
      'X-B: 2',
    );
    assert.equal(new Fields(text, 0).passed(new Set(['x-forged-peer'])), lines('Host: a', 'X-B: 2'));
  });

  it('trailers never frame, address or authenticate', () => {
    const text = lines('x-sum: 1', 'Content-Length: 9', 'Host: h', 'X_Peer: p');
    assert.equal(passedTrailers(new Fields(text, 0), new Set(['x-peer'])), lines('x-sum: 1'));
  });

  it('values are trimmed, and several are joined', () => {
    const fields = new Fields(lines('A:  1 \t', 'b:', 'a:2'), 0);
    assert.deepEqual(
      [fields.get('a'), fields.get('b'), fields.get('c'), fields.count('a')],
      ['1, 2', '', undefined, 2],
    );
  });

  for (const bad of ['a: \0', 'a : b', ': b', 'a', 'a: b\n c: d', 'a: b\rc: d', 'a: b\r\n folded', 'ä: b']) {
    it(`refuses ${JSON.stringify(bad)}`, () => assert.throws(() => new Fields(lines(bad), 0), BadMessage));
  }
});

describe('answers', () => {
  const framings: [string, string, Framing][] = [
    ['GET', lines('HTTP/1.1 200 OK', 'Content-Length: 5'), 5],
    ['GET', lines('HTTP/1.1 200', 'Transfer-Encoding: chunked'), 'chunked'],
    ['GET', lines('HTTP/1.0 200 OK'), 'close'],
    ['HEAD', lines('HTTP/1.1 200 OK', 'Content-Length: 5'), 0],
    ['GET', lines('HTTP/1.1 304 Not Modified', 'Content-Length: 5'), 0],
    ['GET', lines('HTTP/1.1 204 No Content', 'Transfer-Encoding: chunked'), 0],
    ['GET', lines('HTTP/1.1 103 Early Hints'), 0],
  ];
  for (const [method, text, expected] of framings) {
    it(`${method}, ${text.trim().replaceAll('\r\n', ', ')}: ${expected}`, () =>
      assert.equal(readAnswerHead(text, method).body, expected));
  }
  for (const text of [lines('HTTP/2 200 OK'), lines('HTTP/1.1 2000 OK')]) {
    it(`refuses ${text.trim().replaceAll('\r\n', ', ')}`, () =>
      assert.throws(() => readAnswerHead(text, 'GET'), BadMessage));
  }
});

/** What a parser has read from a stream of requests. */
interface Seen {
  heads: string[];
  bodies: string[];
  trailers: string[];
  refused: boolean;
}

/** Reads requests as the mesh agent does. */
function read(pieces: readonly Buffer[], payload = false): Seen {
  const seen: Seen = { heads: [], bodies: [], trailers: [], refused: false };
  let last = false;
  const sink: MessageSink = {
    head: (text) => {
      const head = readRequestHead(text);
      seen.heads.push(`${head.method} ${head.target}`);
      seen.bodies.push('');
      last = !head.keepAlive;
      return payload && head.body === 'chunked' ? 'payload' : head.body;
    },
    body: (bytes) => void seen.bodies.push((seen.bodies.pop() ?? '') + bytes.toString('latin1')),
    end: (trailers) => void seen.trailers.push(passedTrailers(trailers, new Set())),
  };
  const reader = new MessageReader(sink, 65_536, 'requests');
  try {
    for (const piece of pieces) {
      let rest: Buffer | undefined = piece;
      while (rest && rest.length > 0) {
        if (last && seen.trailers.length === seen.heads.length) return seen;
        if (seen.trailers.length === seen.heads.length) reader.next();
        rest = reader.push(rest);
      }
    }
  } catch (thrown) {
    assert.ok(thrown instanceof BadMessage, String(thrown));
    seen.refused = true;
  }
  return seen;
}

/** Splits bytes at random places. */
const cut = (text: string, at: readonly number[]): Buffer[] => {
  const bytes = Buffer.from(text, 'latin1');
  const places = [0, ...at.map((offset) => offset % (bytes.length + 1)).sort((a, b) => a - b), bytes.length];
  return places.slice(1).map((end, index) => bytes.subarray(places[index], end));
};

const places = fc.array(fc.nat(5000), { maxLength: 8 });

describe('messages', () => {
  const chunk = fc.tuple(fc.string({ minLength: 1, maxLength: 40 }), fc.constantFrom('', ';a=b', ';name="v w";x'));
  const chunked = fc.tuple(fc.array(chunk, { maxLength: 5 }), fc.constantFrom('', 'x-sum: 7\r\n', 'a: 1\r\nb: 2\r\n'));

  it('bodies arrive complete, wherever the stream is split', async () => {
    await fc.assert(
      fc.property(fc.array(chunked, { minLength: 1, maxLength: 4 }), places, fc.boolean(), (messages, at, payload) => {
        const expected: Seen = { heads: [], bodies: [], trailers: [], refused: false };
        let text = '';
        for (const [chunks, trailers] of messages) {
          const body = chunks.map(([data, extension]) => {
            const bytes = Buffer.from(data).toString('latin1');
            return { bytes, framed: `${bytes.length.toString(16)}${extension}\r\n${bytes}\r\n` };
          });
          const framed = body.map((chunk) => chunk.framed).join('');
          text += `POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n${framed}0\r\n${trailers}\r\n`;
          expected.heads.push('POST /x');
          expected.bodies.push(payload ? body.map((chunk) => chunk.bytes).join('') : `${framed}0\r\n`);
          expected.trailers.push(trailers);
        }
        assert.deepEqual(read(cut(text, at), payload), expected);
      }),
    );
  });

  const oddities = [
    '\n',
    '\r',
    '0\r\n\r\n',
    'x',
    ';',
    ' ',
    '\0',
    '-1',
    'ffffffffffffffff',
    'GET / HTTP/1.1\r\n',
    ': ',
    'Content-Length: 4\r\n',
  ];
  const request = fc.oneof(
    fc.constantFrom(
      'GET /a HTTP/1.1\r\nHost: a\r\n\r\n',
      'POST /b HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nabcd',
      'POST /c HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nabcd\r\n0\r\n\r\n',
      'PUT /d HTTP/1.0\r\nContent-Length: 1\r\n\r\nx',
    ),
  );

  for (const field of ['Content-Length: 4', 'transfer-encoding: chunked']) {
    it(`refuses a trailer field that frames the message: ${field}`, () => {
      const text = `POST /c HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n${field}\r\n\r\n`;
      assert.deepEqual(read([Buffer.from(text)], true).trailers, []);
    });
  }

  it('accepts no request that node:http refuses or reads differently', async () => {
    await fc.assert(
      fc.property(
        fc.array(request, { minLength: 1, maxLength: 3 }),
        fc.array(fc.tuple(fc.nat(400), fc.nat(3), fc.constantFrom(...oddities)), { maxLength: 2 }),
        async (requests, changes) => {
          let text = requests.join('');
          for (const [at, remove, insert] of changes) {
            const place = at % text.length;
            text = text.slice(0, place) + insert + text.slice(place + remove);
          }
          const ours = read([Buffer.from(text, 'latin1')], true);
          const theirs = await readByNode(text);
          const whole = ours.trailers.length;
          assert.deepEqual(
            theirs.slice(0, whole),
            ours.heads.slice(0, whole).map((head, at) => `${head} ${ours.bodies[at]}`),
            JSON.stringify(text),
          );
        },
      ),
      { numRuns: 3000 },
    );
  });
});

/** Requests with their bodies as node:http reads them. */
async function readByNode(text: string): Promise<string[]> {
  const seen: string[] = [];
  const server = createServer({ keepAlive: true }, (req: IncomingMessage, res) => {
    const at = seen.push('') - 1;
    let body = '';
    req.on('data', (bytes: Buffer) => {
      body += bytes.toString('latin1');
    });
    req.on('end', () => {
      seen[at] = `${req.method} ${req.url} ${body}`;
      res.end();
    });
  });
  server.on('clientError', () => undefined);
  const socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done(), allowHalfOpen: true });
  server.emit('connection', socket);
  socket.push(Buffer.from(text, 'latin1'));
  for (let turn = 0; turn < 12; turn++) await new Promise((resolve) => setImmediate(resolve));
  socket.destroy();
  return seen.filter((text) => text !== '');
}
