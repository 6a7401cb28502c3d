// The fields that frame an HTTP/1 message, in both directions: the sidecar refuses ambiguous ones and writes all others
// itself.
import assert from 'node:assert/strict';
import { connect, createServer, type Socket } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { freePort } from '#testing/scratch.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';

interface Row {
  /** Sent as they are, each followed by CR LF. */
  lines: string[];
  /** The framing fields that the receiver gets; undefined: the message is refused. */
  received?: string[];
  version?: string;
}

const sized = 'hello';
const chunked = '5\r\nhello\r\n0\r\n\r\n';
const asSized = ['content-length: 5'];
const asChunked = ['transfer-encoding: chunked'];

const rows: Row[] = [
  { lines: [], received: [] },
  { lines: ['Content-Length: 5'], received: asSized },
  { lines: ['CONTENT-LENGTH:\t005 '], received: asSized },
  { lines: ['Content-Length: 5', 'Connection: Content-Length'], received: asSized },
  { lines: ['Content-Length: 5', 'Content_Length: 9', 'Transfer_Encoding: chunked'], received: asSized },
  { lines: ['Transfer-Encoding: chunked'], received: asChunked },
  { lines: ['TRANSFER-ENCODING:\t Chunked \t'], received: asChunked },
  { lines: ['Transfer-Encoding: chunked', 'Connection: Transfer-Encoding'], received: asChunked },
  ...[
    '\xa0chunked',
    'chunked\xa0',
    '\vchunked',
    '\fchunked',
    'chunked\0',
    'xchunked',
    '"chunked"',
    'chunked;q=1',
    'identity',
    '',
  ].map((coding) => ({ lines: [`Transfer-Encoding: ${coding}`] })),
  ...['gzip, chunked', 'chunked, gzip', 'chunked, chunked', ',chunked'].map((codings) => ({
    lines: [`Transfer-Encoding: ${codings}`],
  })),
  { lines: ['Transfer-Encoding: chunked', 'Transfer-Encoding: chunked'] },
  { lines: ['Transfer-Encoding: chunked'], version: '1.0' },
  { lines: ['Transfer-Encoding: chunked', 'Content-Length: 5'] },
  { lines: ['Content-Length: 5', 'Content-Length: 6'] },
  { lines: ['Content-Length: 5, 6'] },
  ...['+5', '-5', '0x5', '5 5', '5.0', '5e0', '\xa05', '5\xa0', '9'.repeat(20), ''].map((length) => ({
    lines: [`Content-Length: ${length}`],
  })),
  { lines: ['Content-Length : 5'] },
  { lines: ['Transfer-Encoding : chunked'] },
  { lines: ['Transfer-Encoding:', ' chunked'] },
  { lines: ['X-A: b', '\tTransfer-Encoding: chunked'] },
  { lines: [' Transfer-Encoding: chunked'] },
  { lines: ['X-A: b\rTransfer-Encoding: chunked'] },
  { lines: ['Content-Length: 5\nTransfer-Encoding: chunked'] },
  { lines: ['X-A: b\n Transfer-Encoding: chunked'] },
];
const withBareLf: Row[] = [{ lines: ['X-A: b\nTransfer-Encoding: chunked'] }, { lines: ['X-A: b\n'] }];

let mesh: Mesh;
let control: number;
/** What the app has received on all connections, and what it answers. */
let received = '';
let answer = '';
/** The app answers when it has received this. */
let awaited = '';
/** If set, the app leaves its connections open, and adds each one that it responds on. */
let keptOpen: Set<Socket> | undefined;

before(async () => {
  mesh = await Mesh.create();
  control = await freePort();
  const app = await freePort();
  const meshPort = await freePort();
  const server = createServer((socket: Socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes: Buffer) => {
      received += bytes.toString('latin1');
      if (!received.endsWith(awaited) && !received.includes(' /second ')) return;
      if (keptOpen?.add(socket)) socket.write(answer, 'latin1');
      else socket.end(answer, 'latin1');
    });
  });
  await new Promise<void>((resolve) => server.listen(app, '127.0.0.1', resolve));
  mesh.onClose(() => void server.close());
  await mesh.service('web');
  await mesh.instance('web', 'web-0', meshPort);
  await mesh.policy('all', '*', '*', 'strict', true);
  for (const name of ['front', 'web']) await mesh.placeIdentity(name);
  await mesh.place({ name: 'web', instances: [{ id: 'web-0', app, mesh: meshPort }] });
  await mesh.place({ name: 'front', control });
  await mesh.start();
});

after(() => mesh.close());

/** Sends text to the control port, and returns everything until the connection ends. */
async function ask(text: string): Promise<string> {
  received = '';
  const socket = connect(control, '127.0.0.1');
  socket.write(text, 'latin1');
  return Buffer.concat((await socket.toArray()) as Buffer[]).toString('latin1');
}

const bodyOf = (lines: readonly string[]): string => {
  if (lines.length === 0) return '';
  return lines.some((line) => /transfer-encoding/i.test(line)) ? chunked : sized;
};
const framingOf = (message: string): string[] =>
  (message.split('\r\n\r\n')[0] ?? '')
    .split('\r\n')
    .filter((line) => /^(?:content.length|transfer.encoding)/i.test(line));
const nameOf = ({ lines, version }: Row): string =>
  `${version === undefined ? '' : `HTTP/${version} `}${JSON.stringify(lines)}`;

describe('fields that frame a request', () => {
  for (const row of [...rows, ...withBareLf]) {
    const { lines, received: expected, version = '1.1' } = row;
    it(`${nameOf(row)}: ${expected ? `the app receives ${JSON.stringify(expected)}` : '400, and the connection closes'}`, async () => {
      awaited = bodyOf(lines);
      answer = 'HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\nok';
      const request = [`POST / HTTP/${version}`, 'Host: web', ...lines, '', bodyOf(lines)].join('\r\n');
      // A second request shows whether the first one ends where the sidecar says.
      const got = await ask(`${request}GET /second HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n`);
      if (expected) return assert.deepEqual([framingOf(received), received.split(' /second ').length], [expected, 2]);
      assert.match(got, /^HTTP\/1\.1 400 /);
      assert.deepEqual([got.split('HTTP/1.1 ').length, received], [2, '']);
    });
  }
});

describe('fields that frame a response', () => {
  for (const row of rows) {
    const { lines, received: expected, version = '1.1' } = row;
    it(`${nameOf(row)}: ${expected ? `the caller receives ${JSON.stringify(expected)}` : '502'}`, async () => {
      awaited = '\r\n\r\n';
      answer = [`HTTP/${version} 200 OK`, 'Connection: close', ...lines, '', bodyOf(lines)].join('\r\n');
      const got = await ask('GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n');
      if (expected)
        return assert.deepEqual([framingOf(got), got.endsWith(`\r\n\r\n${bodyOf(lines)}`)], [expected, true]);
      assert.match(got, /^HTTP\/1\.1 502 .*x-photoncloud-error: upstream_failed/s);
      assert.ok(!got.includes('200 OK'));
    });
  }
});

describe('a response whose lines end with a bare LF', () => {
  const heads = {
    'all lines': 'HTTP/1.1 400 Bad\nX-A: b\nContent-Length: 4\n\n',
    'the fields, as in CGI': 'HTTP/1.1 400 Bad\r\nX-A: b\nContent-Length: 4\n\n',
    'the empty line, as from gunicorn': 'HTTP/1.1 400 Bad\r\nX-A: b\r\nContent-Length: 4\r\n\n',
    'only a line of a 1xx response': 'HTTP/1.1 103 Hints\n\r\nHTTP/1.1 400 Bad\r\nX-A: b\r\nContent-Length: 4\r\n\r\n',
  };
  for (const [name, head] of Object.entries(heads)) {
    it(`${name}: the caller receives CR LF, and the connection gets no other request`, async (t) => {
      const sockets = (keptOpen = new Set());
      t.after(() => (keptOpen = undefined));
      awaited = '\r\n\r\n';
      answer = `${head}\r\n\r\n`;
      for (let call = 0; call < 2; call++) {
        const got = await ask('GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n');
        assert.match(got, /HTTP\/1\.1 400 Bad\r\nX-A: b\r\ncontent-length: 4\r\n.*\r\n\r\n\r\n\r\n$/s);
        assert.doesNotMatch(got, /(?<!\r)\n/);
      }
      assert.equal(sockets.size, 2);
    });
  }
});
