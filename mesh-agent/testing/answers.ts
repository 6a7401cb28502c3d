// The rules of RFC 9113 for a client, one row each: the response of an app, and the reaction of the relay. Another
// request is open on the same connection, and continues if the RFC asks for a stream error. The caller never receives
// an invalid response as a valid one.
import assert from 'node:assert/strict';
import { waitFor } from '#testing/scratch.ts';
import { endOf } from './conformance.ts';
import {
  ack,
  type Code,
  continuation,
  data,
  endHeaders,
  endStream,
  frame,
  goaway,
  headers,
  kinds,
  pad,
  padded,
  ping,
  reset,
  setting,
  settings,
  uint32,
  windowUpdate,
} from './frames.ts';
import { fields, indexed, literal, resized } from './hpack.ts';
import { type Message, valueOf } from './peer.ts';
import { type Asked, ok } from './raw-app.ts';

export interface AnswerRow {
  section: string;
  about: string;
  answer: (asked: Asked) => Promise<void> | void;
  outcome: AnswerOutcome;
  /** The caller's request: complete, HEAD, with an unfinished body, or without reading the response. */
  asks: 'whole' | 'head' | 'open' | 'unread';
}

export interface AnswerOutcome {
  /** Completes the name of a test. */
  name: string;
  /** The other request continues. */
  alone: boolean;
  check: (asked: Asked, answer: Message) => Promise<void> | void;
}

/** Checks whether a response is truncated, or is an error of the mesh. */
export const isFailure = ({ fields: answer, ended, reset: code }: Message): boolean =>
  (!ended && code !== 'NO_ERROR') || valueOf(answer, 'x-photoncloud-error') !== undefined;

function connectionError(code: Code): AnswerOutcome {
  return {
    name: `connection error ${code}`,
    alone: false,
    async check({ peer }, answer) {
      await peer.hears('the end of the connection', () => peer.closed);
      assert.deepEqual([endOf(peer), isFailure(answer)], [`connection error ${code}`, true], peer.story);
    },
  };
}

function streamError(...allowed: Code[]): AnswerOutcome {
  return {
    name: `stream error ${allowed.join(' or ')}`,
    alone: true,
    async check({ peer, request }, answer) {
      const code = await peer.hears('a reset', () => request.reset);
      assert.deepEqual([allowed.includes(code), isFailure(answer)], [true, true], peer.story);
    },
  };
}

function passed(look: (answer: Message) => void = () => undefined): AnswerOutcome {
  return {
    name: 'passed on',
    alone: true,
    check({ peer }, answer) {
      assert.deepEqual([answer.ended, isFailure(answer)], [true, false], `the app was sent ${peer.story}`);
      look(answer);
    },
  };
}

const row = (
  section: string,
  about: string,
  outcome: AnswerOutcome,
  answer: AnswerRow['answer'],
  asks: AnswerRow['asks'] = 'whole',
): AnswerRow => ({ section, about, answer, outcome, asks });

/** Frames that the app sends as its response. */
const answers = (
  section: string,
  about: string,
  outcome: AnswerOutcome,
  make: (stream: number) => Buffer[],
): AnswerRow => row(section, about, outcome, ({ peer, stream }) => peer.send(...make(stream)));

const protocolError = connectionError('PROTOCOL_ERROR');
const sizeError = connectionError('FRAME_SIZE_ERROR');
const flowError = connectionError('FLOW_CONTROL_ERROR');
const compressionError = connectionError('COMPRESSION_ERROR');
const malformed = streamError('PROTOCOL_ERROR');

const bodyFollows = endHeaders;
/** The id of a stream that was never opened. */
const idle = 1_000_001;

const connections: AnswerRow[] = [
  answers('4.2', 'HEADERS longer than allowed', sizeError, (stream) => [
    headers(stream, Buffer.concat([ok, literal('x-long', 'a'.repeat(16_384))])),
  ]),
  answers('4.3', 'a field that is not in the table', compressionError, (stream) => [
    headers(stream, Buffer.concat([ok, indexed(100)])),
  ]),
  answers('4.3', 'a truncated field block', compressionError, (stream) => [headers(stream, ok.subarray(0, -1))]),
  answers('4.3', 'PING within a field block', protocolError, (stream) => [headers(stream, ok, endStream), ping()]),
  answers('5.1', 'DATA on an idle stream', protocolError, () => [data(idle, 'x')]),
  answers('5.1', 'HEADERS on an idle stream', protocolError, () => [headers(idle, ok)]),
  answers('5.1', 'HEADERS on a stream with an even number', protocolError, () => [headers(2, ok)]),
  answers('5.1', 'RST_STREAM on an idle stream', protocolError, () => [reset(idle)]),
  answers('5.1', 'WINDOW_UPDATE on an idle stream', protocolError, () => [windowUpdate(idle, 1)]),
  answers('6.1', 'DATA on stream 0', protocolError, () => [data(0, 'x')]),
  answers('6.1', 'more padding than payload', protocolError, (stream) => [
    headers(stream, ok, bodyFollows),
    frame(kinds.data, padded, stream, Buffer.from([9, 0])),
  ]),
  answers('6.4', 'RST_STREAM of 3 bytes', sizeError, (stream) => [frame(kinds.reset, 0, stream, Buffer.alloc(3))]),
  answers('6.5', 'SETTINGS on a stream', protocolError, (stream) => [frame(kinds.settings, 0, stream)]),
  answers('6.5.2', 'SETTINGS_ENABLE_PUSH of 1', protocolError, () => [settings([setting.enablePush, 1])]),
  answers('6.5.2', 'SETTINGS_INITIAL_WINDOW_SIZE of 2^31', flowError, () => [
    settings([setting.initialWindowSize, 2 ** 31]),
  ]),
  answers('6.5.2', 'SETTINGS_MAX_FRAME_SIZE of 1', protocolError, () => [settings([setting.maxFrameSize, 1])]),
  answers('6.6', 'PUSH_PROMISE', protocolError, (stream) => [
    frame(
      kinds.push,
      endHeaders,
      stream,
      Buffer.concat([uint32(2), fields([':method', 'GET'], [':scheme', 'http'], [':path', '/'])]),
    ),
  ]),
  answers('6.7', 'PING of 9 bytes', sizeError, () => [frame(kinds.ping, 0, 0, Buffer.alloc(9))]),
  answers('6.8', 'GOAWAY on a stream', protocolError, (stream) => [frame(kinds.goaway, 0, stream, Buffer.alloc(8))]),
  answers('6.9', 'an increment of 0 for the connection', protocolError, () => [windowUpdate(0, 0)]),
  answers('6.9.1', 'a window of the connection beyond 2^31-1', flowError, () => [windowUpdate(0, 2 ** 31 - 1)]),
  answers('6.10', 'CONTINUATION without HEADERS', protocolError, (stream) => [continuation(stream, ok)]),
];

/** A response whose head has these fields. */
const head = (
  section: string,
  about: string,
  outcome: AnswerOutcome,
  ...all: (readonly [string, string])[]
): AnswerRow => answers(section, about, outcome, (stream) => [headers(stream, fields(...all))]);
const refused = (section: string, name: string, value: string): AnswerRow =>
  head(
    section,
    `the field ${JSON.stringify(name)} with the value ${JSON.stringify(value)}`,
    malformed,
    [':status', '200'],
    [name, value],
  );

const malformedAnswers: AnswerRow[] = [
  answers('6.9', 'an increment of 0 for a stream', malformed, (stream) => [windowUpdate(stream, 0)]),
  answers('6.9.1', 'a window of a stream beyond 2^31-1', streamError('FLOW_CONTROL_ERROR'), (stream) => [
    windowUpdate(stream, 2 ** 31 - 1),
  ]),
  answers('8.1', 'DATA before HEADERS', malformed, (stream) => [data(stream, 'x', endStream)]),
  answers('8.1', 'a second head', malformed, (stream) => [
    headers(stream, ok, bodyFollows),
    headers(stream, ok, bodyFollows),
  ]),
  answers('8.1', 'trailers with :status', malformed, (stream) => [
    headers(stream, ok, bodyFollows),
    headers(stream, ok),
  ]),
  answers('8.1', 'trailers that do not end the stream', malformed, (stream) => [
    headers(stream, ok, bodyFollows),
    headers(stream, fields(['x', 'y']), endHeaders),
    data(stream, '', endStream),
  ]),
  head('8.1', 'an informational response that ends the stream', malformed, [':status', '103']),
  ...(
    [
      ['longer', '3'],
      ['shorter', '5'],
    ] as const
  ).map(([about, length]) =>
    answers('8.1.1', `a body ${about} than its content-length`, malformed, (stream) => [
      headers(stream, fields([':status', '200'], ['content-length', length]), bodyFollows),
      data(stream, 'four', endStream),
    ]),
  ),
  head('8.1.1', 'no body for a content-length', malformed, [':status', '200'], ['content-length', '5']),
  ...['X-Upper', 'x y', 'x:y', ''].map((name) => refused('8.2.1', name, 'z')),
  ...['a\0b', 'a\rb', 'a\nb', 'a\x0bb', 'a\x7fb'].map((value) => refused('8.2.1', 'x', value)),
  ...['connection', 'keep-alive', 'transfer-encoding', 'upgrade'].map((name) => refused('8.2.2', name, 'x')),
  refused('8.3', ':path', '/'),
  refused('8.3', ':unknown', 'x'),
  refused('8.3', ':status', '200'),
  head('8.3', ':status after another field', malformed, ['x', 'y'], [':status', '200']),
  head('8.3.2', 'no :status', malformed, ['x', 'y']),
  ...['', '20', '2000', 'abc', '099'].map((status) =>
    head('8.3.2', `the status ${JSON.stringify(status)}`, malformed, [':status', status]),
  ),
  head('8.6', 'the status 101', malformed, [':status', '101']),
  row(
    '6.9.1',
    'more than the window of a stream',
    streamError('FLOW_CONTROL_ERROR'),
    ({ peer, stream }) => {
      const beyond = peer.credit.left(stream) + 1_048_576;
      peer.send(headers(stream, ok, bodyFollows));
      for (let sent = 0; sent < beyond; sent += 16_384) peer.send(data(stream, Buffer.alloc(16_384)));
    },
    'unread',
  ),
];
const valuesOf = ({ fields: answer }: Message, ...desired: string[]): (string | undefined)[] =>
  desired.map((name) => valueOf(answer, name));
const bodyIs = (body: string): AnswerOutcome =>
  passed((answer) => assert.equal(Buffer.concat(answer.body).toString(), body));

/** The app refuses the first attempt unprocessed and answers the next one. */
function onlyOnce(refuse: (asked: Asked) => void): AnswerRow['answer'] {
  let isRefused = false;
  return (asked) => {
    if (isRefused) return asked.peer.send(headers(asked.stream, ok));
    isRefused = true;
    refuse(asked);
  };
}

const good: AnswerRow[] = [
  answers(
    '4.1',
    'frames of an unknown kind, padding, and a head in two frames',
    passed((answer) =>
      assert.deepEqual([...valuesOf(answer, 'x-late'), Buffer.concat(answer.body).toString()], ['late', 'body']),
    ),
    (stream) => [
      frame(0x16, 0xff, stream, Buffer.alloc(9)),
      headers(stream, pad(ok, 9), padded),
      continuation(stream, fields(['x-late', 'late'])),
      data(stream),
      frame(kinds.data, padded | endStream, stream, pad('body', 200)),
    ],
  ),
  answers(
    '4.3',
    'a head of 100 KB',
    passed((answer) => assert.equal(valuesOf(answer, 'x-long')[0]?.length, 100_000)),
    (stream) => {
      const block = Buffer.concat([ok, literal('x-long', 'a'.repeat(100_000))]);
      const parts = Array.from({ length: Math.ceil(block.length / 16_384) }, (_, at) =>
        block.subarray(at * 16_384, (at + 1) * 16_384),
      );
      return parts.map((part, at) => {
        const last = at === parts.length - 1 ? endHeaders : 0;
        return at === 0 ? headers(stream, part, endStream | last) : continuation(stream, part, last);
      });
    },
  ),
  answers(
    '4.3.1',
    'fields from the table, after a change of its size',
    passed((answer) =>
      assert.deepEqual([...valuesOf(answer, 'x-a'), valueOf(answer.trailers, 'x-a')], ['kept', 'kept']),
    ),
    (stream) => [
      headers(
        stream,
        Buffer.concat([resized(0), resized(4096), ok, literal('x-a', 'kept', 'incremental')]),
        bodyFollows,
      ),
      headers(stream, indexed(62)),
    ],
  ),
  row('6.7', 'PING and SETTINGS before the response', passed(), async ({ peer, stream }) => {
    peer.send(settings());
    await peer.inStep();
    peer.send(frame(kinds.ping, ack, 0, Buffer.from('unasked!')), headers(stream, ok));
  }),
  row('6.8', 'GOAWAY before the response', passed(), ({ peer, stream }) =>
    peer.send(goaway(stream), headers(stream, ok)),
  ),
  row(
    '6.8',
    'GOAWAY that excludes the request: it is sent again',
    passed(),
    onlyOnce(({ peer, stream }) => peer.send(goaway(stream - 2))),
  ),
  row(
    '8.7',
    'REFUSED_STREAM: it is sent again',
    passed(),
    onlyOnce(({ peer, stream }) => peer.send(reset(stream, 'REFUSED_STREAM'))),
  ),
  answers(
    '8.1',
    'informational responses',
    passed(({ interim }) =>
      assert.deepEqual(
        interim.map((fields) => valueOf(fields, ':status')),
        ['100', '103'],
      ),
    ),
    (stream) => [
      headers(stream, fields([':status', '100']), endHeaders),
      headers(stream, fields([':status', '103'], ['link', 'x']), endHeaders),
      headers(stream, ok),
    ],
  ),
  answers(
    '8.1',
    'trailers after a body',
    passed(({ trailers }) => assert.equal(valueOf(trailers, 'grpc-status'), '0')),
    (stream) => [headers(stream, ok, bodyFollows), data(stream, 'body'), headers(stream, fields(['grpc-status', '0']))],
  ),
  row(
    '8.1',
    'a response that ends before its request',
    bodyIs('early'),
    ({ peer, stream }) => peer.send(headers(stream, ok, bodyFollows), data(stream, 'early', endStream)),
    'open',
  ),
  row(
    '8.1',
    'a response that ends before its request, and RST_STREAM with NO_ERROR',
    bodyIs('early'),
    ({ peer, stream }) =>
      peer.send(headers(stream, ok, bodyFollows), data(stream, 'early', endStream), reset(stream, 'NO_ERROR')),
    'open',
  ),
  ...['204', '304'].map((status) =>
    head('8.1.1', `${status} with a content-length`, passed(), [':status', status], ['content-length', '5']),
  ),
  row(
    '8.1.1',
    'a response to HEAD, with a content-length',
    passed(),
    ({ peer, stream }) => peer.send(headers(stream, fields([':status', '200'], ['content-length', '5']))),
    'head',
  ),
  // Deliberately against §8.2.1: gRPC servers send messages with a space at the end.
  head(
    '8.2.1',
    'a space at either end of a value',
    passed((answer) => assert.deepEqual(valuesOf(answer, 'grpc-message'), [' bad value: '])),
    [':status', '200'],
    ['grpc-message', ' bad value: '],
  ),
  answers(
    'HPACK 6.2.3',
    'a field that must never be indexed',
    passed(({ fields: answer }) => assert.equal(answer?.find(({ name }) => name === 'x-token')?.written, 'never')),
    (stream) => [headers(stream, Buffer.concat([ok, literal('x-token', 'secret', 'never')]))],
  ),
];

/** The caller sees that the response is incomplete. */
const cut: AnswerOutcome = {
  name: 'truncated for the caller too',
  alone: true,
  check: (_asked, answer) => assert.ok(isFailure(answer), `it ended: ${answer.ended}, with ${answer.reset}`),
};

const cutOff: AnswerRow[] = [
  ...(['CANCEL', 'NO_ERROR', 'INTERNAL_ERROR'] as const).map((code) =>
    answers('8.1', `RST_STREAM with ${code} within a body`, cut, (stream) => [
      headers(stream, ok, bodyFollows),
      data(stream, 'some'),
      reset(stream, code),
    ]),
  ),
  row(
    '8.1',
    'a response that ends before its request, and RST_STREAM with an error',
    {
      name: 'the error is passed on',
      alone: true,
      async check(_asked, answer) {
        await waitFor('the reset', () => answer.reset === 'INTERNAL_ERROR');
      },
    },
    ({ peer, stream }) =>
      peer.send(headers(stream, ok, bodyFollows), data(stream, 'half', endStream), reset(stream, 'INTERNAL_ERROR')),
    'open',
  ),
  row(
    '8.1',
    'RST_STREAM while the caller reads nothing',
    cut,
    async ({ peer, stream }) => {
      peer.send(headers(stream, ok, bodyFollows));
      await peer.sendBody(stream, Buffer.alloc(70_000), 0);
      peer.send(reset(stream));
    },
    'unread',
  ),
  row(
    '8.1',
    'RST_STREAM after more than a window of data',
    {
      name: 'all data before it is passed on',
      alone: true,
      async check(asked, answer) {
        await cut.check(asked, answer);
        assert.equal(Buffer.concat(answer.body).length, 100_000);
      },
    },
    async ({ peer, stream }) => {
      peer.send(headers(stream, ok, bodyFollows));
      await peer.sendBody(stream, Buffer.alloc(100_000), 0);
      peer.send(reset(stream));
    },
  ),
  answers('7', 'RST_STREAM with an unknown code', cut, (stream) => [frame(kinds.reset, 0, stream, uint32(0xfedc))]),
  row('5.4.3', 'a connection that ends within a body', { ...cut, alone: false }, async ({ peer, stream }) => {
    peer.send(headers(stream, ok, bodyFollows), data(stream, 'some'));
    await peer.inStep();
    peer.close();
  }),
];

/** Valid first settings of an app, which the relay must respect. */
export const limits: Record<string, Buffer> = {
  'one stream at a time': settings([setting.maxConcurrentStreams, 1]),
  'no stream at first, then ten': Buffer.concat([
    settings([setting.maxConcurrentStreams, 0]),
    settings([setting.maxConcurrentStreams, 10]),
  ]),
  'windows of 1000 bytes': settings([setting.initialWindowSize, 1000]),
  'no table for fields': settings([setting.headerTableSize, 0]),
  'all possible limits': settings(
    [setting.headerTableSize, 2 ** 32 - 1],
    [setting.maxConcurrentStreams, 2 ** 32 - 1],
    [setting.initialWindowSize, 2 ** 31 - 1],
    [setting.maxFrameSize, 2 ** 24 - 1],
  ),
};

/** First bytes of a server after which no request can be sent (§3.4). */
export const uselessGreetings: Record<string, Buffer> = {
  'GOAWAY after the settings': Buffer.concat([settings(), goaway(0)]),
  'PING before SETTINGS': Buffer.concat([ping(), settings()]),
  'SETTINGS_ENABLE_PUSH of 1': settings([setting.enablePush, 1]),
  'HTTP/1': Buffer.from('HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n'),
};

export const answerRows: readonly AnswerRow[] = [...connections, ...malformedAnswers, ...good, ...cutOff];
