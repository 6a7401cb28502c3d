// The rules of RFC 9113 and RFC 7541 that a relay can break as a server, one row each: the frames of a client, and the
// reaction of the port. Each row has its own connection and tests stream 1. If the RFC asks for a stream error, the
// other streams of the connection must continue.
import assert from 'node:assert/strict';
import {
  ack,
  type Code,
  codes,
  continuation,
  data,
  endHeaders,
  endStream,
  frame,
  goaway,
  headers,
  kinds,
  magic,
  pad,
  padded,
  ping,
  prioritized,
  reset,
  setting,
  settings,
  uint32,
  windowUpdate,
} from './frames.ts';
import { type Field, fields, huffman, indexed, integer, literal, resized, staticTable, text } from './hpack.ts';
import { type Message, type Peer, valueOf } from './peer.ts';
import type { Echo } from './raw-app.ts';

type Pair = readonly [name: string, value: string];

/** One connection and the requests on it. */
export class Trial {
  readonly peer: Peer;
  /** No other trial uses it. */
  readonly path: string;
  /** The requests to a path that the app has received; empty if the app does not report them. */
  readonly seen: (path: string) => Message[];
  readonly #authority: string;

  constructor(peer: Peer, authority: string, path: string, seen: (path: string) => Message[] = () => []) {
    this.peer = peer;
    this.#authority = authority;
    this.path = path;
    this.seen = seen;
  }

  /** The pseudo-header fields of a request, with some changed or left out. */
  pseudo(changed: Record<string, string | undefined> = {}): Pair[] {
    const all = { ':method': 'POST', ':scheme': 'http', ':path': this.path, ':authority': this.#authority, ...changed };
    return Object.entries(all).flatMap(([name, value]) => (value === undefined ? [] : [[name, value] as const]));
  }

  /** The fields of a request, with extra ones. */
  ask(...more: Pair[]): Buffer {
    return fields(...this.pseudo(), ...more);
  }

  askFor(path: string): Buffer {
    return fields(...this.pseudo({ ':path': path }));
  }

  send(...parts: Buffer[]): void {
    this.peer.send(...parts);
  }

  /** Resolves to the response of `/echo`. */
  async echo(stream = 1): Promise<Echo> {
    const { fields: answer, body, ended } = await this.peer.whole(stream);
    const failure = valueOf(answer, 'x-photoncloud-error') && Buffer.concat(body).toString();
    assert.deepEqual([valueOf(answer, ':status'), ended, failure], ['200', true, undefined], this.peer.story);
    return JSON.parse(Buffer.concat(body).toString()) as Echo;
  }

  /** The end of stream 1 if the connection still serves other streams, otherwise the end of the connection. */
  async verdict(): Promise<string> {
    const { peer } = this;
    const stream = peer.next;
    this.send(headers(stream, this.askFor('/echo')));
    const other = await peer.whole(stream);
    if (!other.ended && peer.closed) return endOf(peer);
    const status = valueOf(other.fields, ':status') ?? other.reset;
    if (status !== '200') return `another stream ended with ${status} ${Buffer.concat(other.body).toString()}`.trim();
    const { reset: code, ended, fields: answer } = (stream > 1 && peer.messages.get(1)) || {};
    if (code !== undefined) return `stream error ${code}`;
    return ended ? `answer ${valueOf(answer, ':status')}` : 'ignored';
  }
}

/** Returns how the other end has closed its connection. */
export function endOf({ heard }: Peer): string {
  const last = heard.findLast(({ kind }) => kind === kinds.goaway);
  return last ? `connection error ${codes[last.payload.readUInt32BE(4)]}` : 'closed';
}

export interface Outcome {
  /** Completes the name of a test. */
  name: string;
  check: (trial: Trial) => Promise<void>;
}

function among(allowed: readonly string[], verdict: string, { story }: Peer): void {
  assert.ok(allowed.includes(verdict), `${verdict}; came: ${story}`);
}

function connectionError(...allowed: Code[]): Outcome {
  const ends = allowed.map((code) => `connection error ${code}`);
  return {
    name: ends.join(' or '),
    async check({ peer }) {
      await peer.hears('the end of the connection', () => peer.closed);
      among(ends, endOf(peer), peer);
    },
  };
}

/** Stream 1 ends in one of these ways; the other streams continue. */
function alone(name: string, ...allowed: string[]): Outcome {
  return {
    name,
    async check(trial) {
      await trial.peer.whole(1);
      among(allowed, await trial.verdict(), trial.peer);
    },
  };
}

function streamError(...allowed: Code[]): Outcome {
  const ends = allowed.map((code) => `stream error ${code}`);
  return alone(ends.join(' or '), ...ends);
}

/** The RFC leaves a choice. */
function either(...allowed: string[]): Outcome {
  return { name: allowed.join(' or '), check: async (trial) => among(allowed, await trial.verdict(), trial.peer) };
}

const ignored = either('ignored');

/** A reset or a 4xx response (§8.1.1); the app never receives the whole request. */
const malformed: Outcome = {
  name: 'malformed',
  async check(trial) {
    await alone('', 'stream error PROTOCOL_ERROR', 'answer 400', 'answer 431').check(trial);
    assert.ok(!trial.seen(trial.path).some(({ ended }) => ended), 'the app received the request');
  },
};

/** Answered by the app; `look` checks what the app received. */
function served(look: (echo: Echo, trial: Trial) => void = () => undefined): Outcome {
  return {
    name: 'served',
    async check(trial) {
      look(await trial.echo(), trial);
      among(['answer 200'], await trial.verdict(), trial.peer);
    },
  };
}

export interface Row {
  /** Of RFC 9113; of RFC 7541 if it begins with HPACK. */
  section: string;
  about: string;
  run: (trial: Trial) => Promise<void> | void;
  outcome: Outcome;
  /** `run` sends the preface too. */
  bare?: boolean;
}

const row = (section: string, about: string, run: Row['run'], outcome: Outcome): Row => ({
  section,
  about,
  run,
  outcome,
});
/** A row that sends all its frames at once. */
const sends = (section: string, about: string, outcome: Outcome, frames: (trial: Trial) => Buffer[]): Row =>
  row(section, about, (trial) => trial.send(...frames(trial)), outcome);

/** `run` opens the flow-control windows itself. */
const byHand = (section: string, about: string, run: (trial: Trial) => Promise<void>): Row =>
  row(
    section,
    about,
    async (t) => {
      t.peer.unread.add(0);
      await run(t);
      t.peer.unread.clear();
      t.send(settings([setting.initialWindowSize, 65_535]), windowUpdate(0, 1_000_000));
    },
    alone('', 'answer 200'),
  );

const protocolError = connectionError('PROTOCOL_ERROR');
const sizeError = connectionError('FRAME_SIZE_ERROR');
const compressionError = connectionError('COMPRESSION_ERROR');
const flowError = connectionError('FLOW_CONTROL_ERROR');

const maxPayload = ({ peer }: Trial): number => peer.theirs.get(setting.maxFrameSize) ?? 16_384;
const unknownKind = 0x16;
const bodyFollows = endHeaders;

const beginning: Row[] = [
  {
    ...sends('3.4', 'a preface with a wrong letter', either('closed', 'connection error PROTOCOL_ERROR'), () => [
      Buffer.from('PRI * HTTP/2.0\r\n\r\nSX\r\n\r\n', 'latin1'),
      settings(),
    ]),
    bare: true,
  },
  {
    ...sends('3.4', 'a request before the settings', protocolError, (t) => [magic, headers(1, t.ask())]),
    bare: true,
  },
  {
    ...sends('3.4', 'a request that does not wait for the settings of the port', served(), (t) => [
      magic,
      settings(),
      headers(1, t.ask()),
    ]),
    bare: true,
  },
];

const frames: Row[] = [
  sends('4.1', 'frames of an unknown kind', served(), (t) => [
    frame(unknownKind, 0xff, 0, Buffer.from('any')),
    frame(0xfa, 0, 7),
    headers(1, t.ask(), bodyFollows),
    frame(unknownKind, 0xff, 1, Buffer.from('any')),
    data(1, 'x', endStream),
  ]),
  sends('4.1', 'flags without a meaning', served(), (t) => [
    frame(kinds.ping, 0xfe, 0, Buffer.alloc(8)),
    frame(kinds.settings, 0xfe, 0),
    frame(kinds.windowUpdate, 0xff, 0, uint32(1)),
    headers(1, t.ask(), 0x10 | 0x40 | 0x80 | 0x02 | bodyFollows),
    data(1, 'x', 0xf6 | endStream),
  ]),
  sends('4.1', 'a reserved bit that is set', served(), (t) => [
    windowUpdate(2 ** 31, 2 ** 31 + 1),
    headers(2 ** 31 + 1, t.ask(), bodyFollows),
    data(2 ** 31 + 1, 'x', endStream),
  ]),
  sends(
    '4.2',
    'a frame of 16,384 bytes',
    served(({ bytes }) => assert.equal(bytes, 16_384)),
    (t) => [headers(1, t.ask(), bodyFollows), data(1, Buffer.alloc(16_384, 'a'), endStream)],
  ),
  sends(
    '4.2',
    'DATA longer than the port takes',
    either('connection error FRAME_SIZE_ERROR', 'stream error FRAME_SIZE_ERROR'),
    (t) => [headers(1, t.ask(), bodyFollows), data(1, Buffer.alloc(maxPayload(t) + 1), endStream)],
  ),
  sends('4.2', 'HEADERS longer than the port takes', sizeError, (t) => [
    headers(1, Buffer.concat([t.ask(), literal('x-long', 'a'.repeat(maxPayload(t)))])),
  ]),
  sends('4.2', 'CONTINUATION longer than the port takes', sizeError, (t) => [
    headers(1, t.ask(), endStream),
    continuation(1, literal('x-long', 'a'.repeat(maxPayload(t)))),
  ]),
  sends('4.2', 'SETTINGS longer than the port takes', sizeError, (t) => [
    frame(kinds.settings, 0, 0, Buffer.alloc(6 * Math.ceil((maxPayload(t) + 1) / 6), 0xff)),
  ]),
  sends('5.5', 'a frame of an unknown kind within a field block', protocolError, (t) => [
    headers(1, t.ask(), endStream),
    frame(unknownKind, 0, 1),
  ]),
];

/** Frames that are invalid between HEADERS without END_HEADERS and its CONTINUATION. */
const intruders: Record<string, (trial: Trial) => Buffer> = {
  DATA: () => data(1, 'x'),
  'HEADERS of another stream': (t) => headers(3, t.ask()),
  'HEADERS of the same stream': (t) => headers(1, t.ask()),
  PRIORITY: () => frame(kinds.priority, 0, 1, Buffer.alloc(5)),
  RST_STREAM: () => reset(1),
  SETTINGS: () => settings(),
  PING: () => ping(),
  GOAWAY: () => goaway(0),
  WINDOW_UPDATE: () => windowUpdate(0, 1),
  'CONTINUATION of another stream': () => continuation(3, fields(['x', 'y'])),
};

const fieldBlocks: Row[] = [
  ...Object.entries(intruders).map(([name, make]) =>
    sends('4.3', `${name} within a field block`, protocolError, (t) => [headers(1, t.ask(), endStream), make(t)]),
  ),
  sends(
    '6.10',
    'a field block in nine pieces',
    served(({ fields: sent }) => assert.equal(valueOf(sent, 'x-more'), 'more')),
    (t) => {
      const block = t.ask(['x-more', 'more']);
      return inFrames(block, Math.ceil(block.length / 9));
    },
  ),
  sends('6.10', 'a field block that begins and ends with an empty frame', served(), (t) => [
    headers(1, Buffer.alloc(0), endStream),
    continuation(1, t.ask(), 0),
    continuation(1, Buffer.alloc(0)),
  ]),
  sends('6.10', 'CONTINUATION after a whole field block', protocolError, (t) => [
    headers(1, t.askFor('/held'), bodyFollows),
    continuation(1, fields(['x', 'y'])),
  ]),
  sends('6.10', 'CONTINUATION after the last one', protocolError, (t) => [
    headers(1, t.askFor('/held'), 0),
    continuation(1, fields(['x', 'y'])),
    continuation(1, fields(['x', 'y'])),
  ]),
  sends('6.10', 'CONTINUATION after DATA', protocolError, (t) => [
    headers(1, t.askFor('/held'), bodyFollows),
    data(1, 'x'),
    continuation(1, fields(['x', 'y'])),
  ]),
  sends('6.10', 'CONTINUATION on stream 0', protocolError, (t) => [
    headers(1, t.ask(), endStream),
    continuation(0, fields(['x', 'y'])),
  ]),
  row(
    '4.3',
    'fields that a refused request has added to the table',
    async (t) => {
      t.send(headers(1, Buffer.concat([t.ask(['X-Upper', 'refused']), literal('x-kept', 'kept', 'incremental')])));
      await t.peer.whole(1);
      t.send(headers(3, Buffer.concat([t.askFor('/echo'), indexed(62)])));
      assert.equal(valueOf((await t.echo(3)).fields, 'x-kept'), 'kept');
    },
    either('stream error PROTOCOL_ERROR', 'answer 400'),
  ),
  row(
    '4.3',
    'fields that trailers of a reset stream have added to the table',
    async (t) => {
      const late = literal('x-kept', 'kept', 'incremental');
      t.send(
        headers(1, t.ask(['X-Upper', 'refused']), bodyFollows),
        headers(1, late),
        headers(3, Buffer.concat([t.askFor('/echo'), indexed(62)])),
      );
      assert.equal(valueOf((await t.echo(3)).fields, 'x-kept'), 'kept');
    },
    either('stream error PROTOCOL_ERROR', 'answer 400'),
  ),
  row(
    '4.3.1',
    'responses after the table was removed',
    async (t) => {
      for (const size of [0, 4096, 100]) {
        t.send(settings([setting.headerTableSize, size]));
        await t.peer.inStep();
        // The reader of the responses checks that the table size is announced.
        for (let count = 0; count < 2; count++) {
          const stream = t.peer.next;
          t.send(headers(stream, t.askFor('/echo')));
          await t.echo(stream);
        }
      }
    },
    either('answer 200'),
  ),
];

/** A complete request that the app never answers. */
const asked = (t: Trial): Buffer => headers(1, t.askFor('/held'));
const open = (t: Trial): Buffer => headers(1, t.askFor('/held'), bodyFollows);
/** An answered request. */
async function closed(t: Trial): Promise<void> {
  t.send(headers(1, t.ask()));
  await t.echo();
}

/** §5.1 allows to discard such frames, and both kinds of error. */
const tooLate = either('ignored', 'answer 200', 'stream error STREAM_CLOSED', 'connection error STREAM_CLOSED');

const states: Row[] = [
  sends('5.1', 'DATA on an idle stream', protocolError, () => [data(1, 'x', endStream)]),
  sends('5.1', 'RST_STREAM on an idle stream', protocolError, () => [reset(1)]),
  sends('5.1', 'WINDOW_UPDATE on an idle stream', protocolError, () => [windowUpdate(1, 100)]),
  sends('5.1', 'CONTINUATION on an idle stream', protocolError, (t) => [continuation(1, t.ask())]),
  sends('5.1', 'PRIORITY on an idle stream', served(), (t) => [
    frame(kinds.priority, 0, 9, Buffer.alloc(5)),
    headers(1, t.ask()),
  ]),
  sends('5.1', 'DATA after the end of a request', streamError('STREAM_CLOSED'), (t) => [asked(t), data(1, 'x')]),
  sends('5.1', 'HEADERS after the end of a request', streamError('STREAM_CLOSED'), (t) => [
    asked(t),
    headers(1, fields(['x', 'y'])),
  ]),
  sends('5.1', 'DATA after trailers', streamError('STREAM_CLOSED'), (t) => [
    open(t),
    headers(1, fields(['x', 'y'])),
    data(1, 'x'),
  ]),
  sends('5.1', 'WINDOW_UPDATE and PRIORITY after the end of a request', ignored, (t) => [
    asked(t),
    windowUpdate(1, 1),
    frame(kinds.priority, 0, 1, Buffer.alloc(5)),
  ]),
  sends('5.1', 'DATA after RST_STREAM', tooLate, (t) => [open(t), reset(1), data(1, 'x')]),
  sends('5.1', 'HEADERS after RST_STREAM', tooLate, (t) => [open(t), reset(1), headers(1, fields(['x', 'y']))]),
  row('5.1', 'DATA on a closed stream', async (t) => closed(t).then(() => t.send(data(1, 'x'))), tooLate),
  row(
    '5.1',
    'HEADERS on a closed stream',
    async (t) => closed(t).then(() => t.send(headers(1, t.ask()))),
    either(
      'answer 200',
      'stream error STREAM_CLOSED',
      'connection error STREAM_CLOSED',
      'connection error PROTOCOL_ERROR',
    ),
  ),
  row(
    '5.1',
    'WINDOW_UPDATE, RST_STREAM and PRIORITY on a closed stream',
    async (t) =>
      closed(t).then(() => t.send(windowUpdate(1, 1), frame(kinds.priority, 0, 1, Buffer.alloc(5)), reset(1))),
    either('answer 200'),
  ),
  row(
    '5.1',
    'an empty body that ends in the same packet as its head, on a connection in use',
    async (t) => {
      await closed(t);
      t.send(headers(3, t.askFor('/echo'), bodyFollows), data(3, '', endStream));
      await t.echo(3);
    },
    either('answer 200'),
  ),
  row(
    '5.1',
    'a request that is reset in the same packet, on a connection in use: the app sees the reset',
    async (t) => {
      await closed(t);
      const path = `${t.path}/reset`;
      t.send(headers(3, t.askFor(path), bodyFollows), reset(3));
      t.send(headers(5, t.askFor('/echo')));
      await t.echo(5);
      assert.deepEqual(
        t.seen(path).filter(({ reset: code }) => code === undefined),
        [],
      );
    },
    either('answer 200'),
  ),
  sends('5.1', 'everything that was on its way when the port refused a request', malformed, (t) => [
    headers(1, t.ask(['X-Upper', 'refused']), bodyFollows),
    data(1, 'x'),
    windowUpdate(1, 1),
    headers(1, fields(['x', 'y'])),
  ]),
  sends('5.1.1', 'a stream with an even number', protocolError, (t) => [headers(2, t.ask())]),
  // A lower stream counts as closed (§5.1).
  sends(
    '5.1.1',
    'a stream with a lower number than the one before',
    either(
      'ignored',
      'stream error STREAM_CLOSED',
      'connection error STREAM_CLOSED',
      'connection error PROTOCOL_ERROR',
    ),
    (t) => [headers(5, t.ask()), headers(1, t.ask())],
  ),
  row(
    '5.1.1',
    'the last possible stream',
    async (t) => {
      t.send(headers(2 ** 31 - 1, t.ask()));
      await t.echo(2 ** 31 - 1);
    },
    { name: 'served', check: () => Promise.resolve() },
  ),
  row(
    '5.1.2',
    'one stream more than the port accepts',
    async (t) => {
      const most = t.peer.theirs.get(setting.maxConcurrentStreams) ?? assert.fail('there is no limit');
      t.send(...Array.from({ length: most }, (_, at) => headers(2 * at + 1, t.askFor('/held'))));
      const extra = 2 * most + 1;
      t.send(headers(extra, t.askFor('/held')));
      const { reset: code } = await t.peer.whole(extra);
      assert.ok(code === 'REFUSED_STREAM' || code === 'PROTOCOL_ERROR', `${code}; came: ${t.peer.story.slice(-500)}`);
      t.send(reset(1));
    },
    ignored,
  ),
  sends('5.3.1', 'a stream that depends on itself', either('answer 200', 'stream error PROTOCOL_ERROR'), (t) => [
    headers(1, Buffer.concat([uint32(1), Buffer.from([0]), t.ask()]), endStream | endHeaders | prioritized),
  ]),
];

const payloads: Row[] = [
  sends('6.1', 'DATA on stream 0', protocolError, () => [data(0, 'x')]),
  sends(
    '6.1',
    'padded DATA',
    served(({ body }) => assert.equal(body, 'bodies')),
    (t) => [
      headers(1, t.ask(), bodyFollows),
      frame(kinds.data, padded, 1, pad('bod', 255)),
      frame(kinds.data, padded, 1, pad('', 9)),
      frame(kinds.data, padded | endStream, 1, pad('ies', 0)),
    ],
  ),
  row(
    '6.1',
    'padding is given back to the window',
    async (t) => {
      t.send(headers(1, t.ask(), bodyFollows));
      const padding = frame(kinds.data, padded, 1, pad('x', 255));
      for (let left = 2 * t.peer.credit.left(1); left > 0; left -= 257) {
        await t.peer.hears('room for padding', () => t.peer.credit.left(1) >= 257);
        t.send(padding);
      }
      t.send(data(1, '', endStream));
    },
    served(),
  ),
  ...[5, 200].map((length) =>
    sends('6.1', `${length} bytes of padding in a payload of 5`, protocolError, (t) => [
      open(t),
      frame(kinds.data, padded, 1, Buffer.from([length, 0, 0, 0, 0])),
    ]),
  ),
  sends(
    '6.1',
    'padding without its length',
    either('connection error FRAME_SIZE_ERROR', 'connection error PROTOCOL_ERROR'),
    (t) => [open(t), frame(kinds.data, padded, 1)],
  ),
  sends('6.2', 'HEADERS on stream 0', protocolError, (t) => [headers(0, t.ask())]),
  sends('6.2', 'HEADERS with padding and priority', served(), (t) => [
    headers(
      1,
      pad(Buffer.concat([uint32(0), Buffer.from([16]), t.ask()]), 7),
      endStream | endHeaders | padded | prioritized,
    ),
  ]),
  sends('6.2', 'HEADERS with more padding than payload', protocolError, (t) => [
    headers(1, Buffer.concat([Buffer.from([255]), t.ask()]).subarray(0, 200), endStream | endHeaders | padded),
  ]),
  sends(
    '6.2',
    'HEADERS too short for its priority',
    either('connection error FRAME_SIZE_ERROR', 'connection error PROTOCOL_ERROR'),
    () => [headers(1, Buffer.alloc(4), endStream | endHeaders | prioritized)],
  ),
  sends('6.3', 'PRIORITY on stream 0', protocolError, () => [frame(kinds.priority, 0, 0, Buffer.alloc(5))]),
  sends('6.3', 'PRIORITY of 4 bytes', streamError('FRAME_SIZE_ERROR'), (t) => [
    asked(t),
    frame(kinds.priority, 0, 1, Buffer.alloc(4)),
  ]),
  sends('6.4', 'RST_STREAM on stream 0', protocolError, () => [reset(0)]),
  ...[3, 5].map((length) =>
    sends('6.4', `RST_STREAM of ${length} bytes`, sizeError, (t) => [
      asked(t),
      frame(kinds.reset, 0, 1, Buffer.alloc(length)),
    ]),
  ),
  row(
    '6.4',
    'RST_STREAM is not responded',
    async (t) => {
      t.send(asked(t), reset(1));
      await t.peer.inStep();
      await t.peer.inStep();
    },
    ignored,
  ),
  sends('7', 'RST_STREAM with an unknown code', ignored, (t) => [asked(t), frame(kinds.reset, 0, 1, uint32(0xfedc))]),
];

const settled: Row[] = [
  sends('6.5', 'an acknowledgement with a payload', sizeError, () => [frame(kinds.settings, ack, 0, Buffer.alloc(6))]),
  sends('6.5', 'SETTINGS on a stream', protocolError, (t) => [asked(t), frame(kinds.settings, 0, 1)]),
  sends('6.5', 'SETTINGS of 5 bytes', sizeError, () => [frame(kinds.settings, 0, 0, Buffer.alloc(5))]),
  sends('6.5.2', 'an unknown setting', served(), (t) => [settings([0xfe, 1], [0, 5]), headers(1, t.ask())]),
  sends('6.5.2', 'SETTINGS_ENABLE_PUSH of 2', protocolError, () => [settings([setting.enablePush, 2])]),
  sends('6.5.2', 'SETTINGS_INITIAL_WINDOW_SIZE of 2^31', flowError, () => [
    settings([setting.initialWindowSize, 2 ** 31]),
  ]),
  ...[16_383, 2 ** 24].map((size) =>
    sends('6.5.2', `SETTINGS_MAX_FRAME_SIZE of ${size}`, protocolError, () => [settings([setting.maxFrameSize, size])]),
  ),
  sends('6.5.2', 'the greatest values that are allowed', served(), (t) => [
    settings(
      [setting.headerTableSize, 2 ** 32 - 1],
      [setting.enablePush, 1],
      [setting.maxConcurrentStreams, 2 ** 32 - 1],
      [setting.initialWindowSize, 2 ** 31 - 1],
      [setting.maxFrameSize, 2 ** 24 - 1],
      [setting.maxHeaderListSize, 2 ** 32 - 1],
    ),
    headers(1, t.ask()),
  ]),
  sends('6.5.2', 'the smallest values that are allowed', served(), (t) => [
    settings(
      [setting.headerTableSize, 0],
      [setting.enablePush, 0],
      [setting.maxConcurrentStreams, 0],
      [setting.maxFrameSize, 16_384],
    ),
    headers(1, t.ask()),
  ]),
  byHand('6.5.3', 'each SETTINGS is acknowledged, and the last of its values is used', async (t) => {
    const before = acknowledged(t.peer);
    t.send(settings([setting.initialWindowSize, 100], [setting.initialWindowSize, 1]), settings(), settings());
    await t.peer.hears('three acknowledgements', () => acknowledged(t.peer) === before + 3);
    t.send(headers(1, t.askFor('/bytes/3')));
    await bodyOf(t, 1);
  }),
  sends('6.6', 'PUSH_PROMISE from a client', protocolError, (t) => [
    open(t),
    frame(kinds.push, endHeaders, 1, Buffer.concat([uint32(2), t.ask()])),
  ]),
  row(
    '6.7',
    'PING is answered with its payload, and its acknowledgement is not',
    async ({ peer }) => {
      peer.send(ping('question'), ping('answered', ack));
      await peer.inStep();
      const answers = peer.heard
        .filter(({ kind }) => kind === kinds.ping)
        .map(({ flags, payload }) => [flags, payload.toString('latin1', 0, 4)]);
      assert.deepEqual(answers.slice(0, 2), [
        [ack, 'ques'],
        [ack, 'step'],
      ]);
    },
    ignored,
  ),
  sends('6.7', 'PING on a stream', protocolError, (t) => [asked(t), frame(kinds.ping, 0, 1, Buffer.alloc(8))]),
  sends('6.7', 'PING of 6 bytes', sizeError, () => [frame(kinds.ping, 0, 0, Buffer.alloc(6))]),
  sends('6.8', 'GOAWAY on a stream', protocolError, (t) => [asked(t), frame(kinds.goaway, 0, 1, Buffer.alloc(8))]),
  sends('6.8', 'GOAWAY of 7 bytes', sizeError, () => [frame(kinds.goaway, 0, 0, Buffer.alloc(7))]),
  row(
    '6.8',
    'a request that was open when the client sent GOAWAY is answered',
    async (t) => {
      t.send(headers(1, t.ask(), bodyFollows), goaway(0));
      await t.peer.inStep();
      t.send(data(1, 'x', endStream));
      await t.echo();
    },
    { name: '', check: () => Promise.resolve() },
  ),
];

const acknowledged = ({ heard }: Peer): number =>
  heard.filter(({ kind, flags }) => kind === kinds.settings && flags === ack).length;

const lengthOf = ({ messages }: Peer, stream: number): number =>
  messages.get(stream)?.body.reduce((sum, part) => sum + part.length, 0) ?? 0;

/** Waits until the response on stream 1 has this many bytes; fails if it has more. */
async function bodyOf({ peer }: Trial, bytes: number): Promise<void> {
  await peer.hears(`${bytes} bytes`, () => lengthOf(peer, 1) >= bytes);
  await peer.inStep();
  assert.equal(lengthOf(peer, 1), bytes);
}

const greatest = 2 ** 31 - 1;

const windows: Row[] = [
  sends('6.9', 'an increment of 0 for the connection', protocolError, () => [windowUpdate(0, 0)]),
  sends('6.9', 'an increment of 0 for a stream', streamError('PROTOCOL_ERROR'), (t) => [asked(t), windowUpdate(1, 0)]),
  ...[3, 5].map((length) =>
    sends('6.9', `WINDOW_UPDATE of ${length} bytes`, sizeError, () => [
      frame(kinds.windowUpdate, 0, 0, Buffer.alloc(length, 1)),
    ]),
  ),
  sends('6.9.1', 'a window of the connection beyond 2^31-1', flowError, () => [windowUpdate(0, greatest)]),
  sends('6.9.1', 'a window of a stream beyond 2^31-1', streamError('FLOW_CONTROL_ERROR'), (t) => [
    asked(t),
    windowUpdate(1, greatest),
  ]),
  sends('6.9.1', 'windows of 2^31-1', ignored, (t) => [
    asked(t),
    windowUpdate(0, greatest - 65_535),
    windowUpdate(1, greatest - 65_535),
  ]),
  sends('6.9.2', 'a window beyond 2^31-1 by a setting', flowError, (t) => [
    asked(t),
    windowUpdate(1, greatest - 65_535),
    settings([setting.initialWindowSize, 65_536]),
  ]),
  byHand('6.9.1', 'a response waits for the window of its stream', async (t) => {
    t.send(settings([setting.initialWindowSize, 0]), headers(1, t.askFor('/bytes/10')));
    await t.peer.hears('the head of the response', () => t.peer.messages.get(1)?.fields);
    await bodyOf(t, 0);
    t.send(windowUpdate(1, 1));
    await bodyOf(t, 1);
    t.send(windowUpdate(1, 4));
    await bodyOf(t, 5);
  }),
  byHand('6.9.1', 'the end of a response needs no window', async (t) => {
    t.send(settings([setting.initialWindowSize, 0]), headers(1, t.askFor('/empty')));
    await t.peer.whole(1);
  }),
  byHand('6.9.1', 'responses wait for the window of the connection', async (t) => {
    const streams = [1, 3, 5];
    t.send(...streams.map((stream) => headers(stream, t.askFor('/bytes/40000'))));
    const length = (): number => streams.reduce((sum, stream) => sum + lengthOf(t.peer, stream), 0);
    await t.peer.hears('a whole window', () => length() === 65_535);
    t.send(windowUpdate(0, 200_000));
    for (const stream of streams) await t.peer.whole(stream);
  }),
  byHand('6.9.2', 'a window that becomes negative', async (t) => {
    t.send(windowUpdate(0, 1_000_000), headers(1, t.askFor('/bytes/70000')));
    await bodyOf(t, 65_535);
    t.send(settings([setting.initialWindowSize, 10]), windowUpdate(1, 65_525));
    await bodyOf(t, 65_535);
    t.send(windowUpdate(1, 5));
    await bodyOf(t, 65_540);
  }),
  byHand('6.9.2', 'a window that becomes negative while its response waits for that of the connection', async (t) => {
    t.send(settings([setting.initialWindowSize, 100_000]), headers(1, t.askFor('/bytes/150000')));
    await bodyOf(t, 65_535);
    t.send(settings([setting.initialWindowSize, 60_000]), windowUpdate(0, 1_000_000));
    await bodyOf(t, 65_535);
    t.send(windowUpdate(1, 10_000));
    await bodyOf(t, 70_000);
  }),
  row(
    '6.9.1',
    'more than the window of a stream',
    (t) => {
      // The port extends the window by what the app has read.
      const beyond = t.peer.credit.left(1) + 1_048_576;
      t.send(headers(1, t.askFor('/stuck'), bodyFollows));
      for (let sent = 0; sent < beyond; sent += 16_384) t.send(data(1, Buffer.alloc(16_384)));
    },
    either('stream error FLOW_CONTROL_ERROR', 'connection error FLOW_CONTROL_ERROR'),
  ),
  row(
    '6.9',
    'data of refused requests is returned to the window of the connection',
    (t) => uploads(t, t.ask(['X-Upper', 'refused'])),
    alone('refused', 'stream error PROTOCOL_ERROR', 'answer 400'),
  ),
  row(
    '8.1',
    'data that requests still send after their response is returned to the window of the connection',
    (t) => uploads(t, t.askFor('/early')),
    alone('served', 'answer 200', 'stream error NO_ERROR'),
  ),
];

/** Uploads that are sent before the port can react: in total twice the connection's window, up to 8 MB. */
async function uploads({ peer }: Trial, block: Buffer): Promise<void> {
  const connection = Math.min(peer.credit.left(0), 4_194_304);
  const body = Math.min(connection, peer.credit.left(1));
  for (let sent = 0; sent < 2 * connection; sent += body) {
    await peer.hears('room on the connection', () => peer.credit.left(0) >= body);
    const stream = peer.next;
    const parts = Array.from({ length: Math.floor(body / 16_384) }, () => data(stream, Buffer.alloc(16_384)));
    peer.send(headers(stream, block, bodyFollows), ...parts, data(stream, Buffer.alloc(body % 16_384), endStream));
  }
}

/** A request with exactly these fields. */
const requests = (section: string, about: string, outcome: Outcome, of: (trial: Trial) => Pair[]): Row =>
  sends(section, about, outcome, (t) => [headers(1, fields(...of(t)))]);
/** A request with a field that is not allowed. */
const refused = (section: string, name: string, value: string): Row =>
  requests(section, `the field ${JSON.stringify(name)} with the value ${JSON.stringify(value)}`, malformed, (t) => [
    ...t.pseudo(),
    [name, value],
  ]);
/** A request with fields that reach the app unchanged. */
const passed = (section: string, about: string, ...pairs: Pair[]): Row =>
  requests(
    section,
    about,
    served(({ fields: sent }) => {
      for (const [name, value] of pairs) assert.equal(valueOf(sent, name), value, name);
    }),
    (t) => [...t.pseudo(), ...pairs],
  );

const messages: Row[] = [
  sends(
    '8.1',
    'trailers',
    served(({ body, trailers }) => assert.deepEqual([body, valueOf(trailers, 'x-sum')], ['body', '4'])),
    (t) => [headers(1, t.ask(), bodyFollows), data(1, 'body'), headers(1, fields(['x-sum', '4']))],
  ),
  sends('8.1', 'trailers that do not end the stream', malformed, (t) => [
    headers(1, t.ask(), bodyFollows),
    headers(1, fields(['x', 'y']), endHeaders),
    data(1, '', endStream),
  ]),
  ...[':path', ':status'].map((name) =>
    sends('8.1', `trailers with ${name}`, malformed, (t) => [
      headers(1, t.ask(), bodyFollows),
      headers(1, fields([name, '200'])),
    ]),
  ),
  sends('8.2', 'trailers with a name in upper case', malformed, (t) => [
    headers(1, t.ask(), bodyFollows),
    headers(1, fields(['X-Sum', '4'])),
  ]),
  sends('8.2.2', 'trailers with the field connection', malformed, (t) => [
    headers(1, t.ask(), bodyFollows),
    headers(1, fields(['connection', 'x-sum'])),
  ]),
  ...(
    [
      ['shorter', '5', ['four']],
      ['longer', '3', ['four']],
      ['longer in two frames', '7', ['four', 'four']],
      ['missing', '4', []],
      ['longer than nothing', '0', ['four']],
    ] as const
  ).map(([about, length, bodies]) =>
    sends('8.1.1', `a body ${about} than its content-length`, malformed, (t) => [
      headers(1, t.ask(['content-length', length]), bodies.length === 0 ? endStream | endHeaders : bodyFollows),
      ...bodies.map((body, at) => data(1, body, at === bodies.length - 1 ? endStream : 0)),
    ]),
  ),
  sends('8.1.1', 'a body shorter than its content-length, with trailers', malformed, (t) => [
    headers(1, t.ask(['content-length', '5']), bodyFollows),
    data(1, 'four'),
    headers(1, fields(['x', 'y'])),
  ]),
  sends(
    '8.1.1',
    'a body as long as its content-length, with padding',
    served(({ body, fields: sent }) => assert.deepEqual([body, valueOf(sent, 'content-length')], ['body', '4'])),
    (t) => [
      headers(1, t.ask(['content-length', '4']), bodyFollows),
      frame(kinds.data, padded | endStream, 1, pad('body', 9)),
    ],
  ),
  ...['-1', '+4', '4x', ''].map((length) => refused('8.1.1', 'content-length', length)),
  requests('8.1.1', 'two values of content-length', malformed, (t) => [
    ...t.pseudo(),
    ['content-length', '0'],
    ['content-length', '1'],
  ]),
];

const names: Row[] = [
  ...['X-Upper', 'x y', 'x\ty', 'x\0', 'x\x7f', 'x\x80', 'x:y', 'x\ny', ''].map((name) => refused('8.2.1', name, 'z')),
  ...['a\0b', 'a\rb', 'a\nb', 'a\r\nx-b: c', 'a\x0bb', 'a\x1fb', 'a\x7fb'].map((value) => refused('8.2.1', 'x', value)),
  passed('8.2.1', 'all characters of a name', ["x!#$%&'*+-.^`|~09", 'z']),
  passed(
    '8.2.1',
    'a value with characters beyond ASCII, and an empty one',
    ['x-far', 'gr\xfc\xdfe \xff\t!'],
    ['x-empty', ''],
  ),
  // Deliberately against §8.2.1: gRPC servers send messages with a space at the end.
  passed('8.2.1', 'a space at either end of a value', ['x-spaces', ' value ']),
  ...['connection', 'proxy-connection', 'keep-alive', 'transfer-encoding', 'upgrade'].map((name) =>
    refused('8.2.2', name, 'x'),
  ),
  refused('8.2.2', 'te', 'gzip'),
  refused('8.2.2', 'te', 'trailers, deflate'),
  passed('8.2.2', 'the field te with the value trailers', ['te', 'trailers']),
  requests(
    '8.2.3',
    'a cookie in crumbs',
    served(({ fields: sent }) =>
      assert.equal(sent.flatMap(({ name, value }) => (name === 'cookie' ? [value] : [])).join('; '), 'a=b; c=d; e=f'),
    ),
    (t) => [...t.pseudo(), ['cookie', 'a=b'], ['cookie', 'c=d'], ['x', 'y'], ['cookie', 'e=f']],
  ),
  requests(
    '8.2',
    'several fields of one name keep their order',
    served(({ fields: sent }) =>
      assert.deepEqual(
        sent.flatMap(({ name, value }) => (name === 'x' ? value.split(', ') : [])),
        ['2', '1', '3'],
      ),
    ),
    (t) => [...t.pseudo(), ['x', '2'], ['x', '1'], ['y', '0'], ['x', '3']],
  ),
];

const control: Row[] = [
  refused('8.3', ':unknown', 'x'),
  refused('8.3', ':status', '200'),
  requests('8.3', 'a pseudo-header field after another field', malformed, (t) => {
    const [first, ...rest] = t.pseudo();
    return [...rest, ['x', 'y'], ...(first ? [first] : [])];
  }),
  ...[':method', ':scheme', ':path', ':authority'].map((name) =>
    requests('8.3', `${name} twice`, malformed, (t) =>
      t.pseudo().flatMap((pair) => (pair[0] === name ? [pair, pair] : [pair])),
    ),
  ),
  ...[':method', ':scheme', ':path'].map((name) =>
    requests('8.3.1', `no ${name}`, malformed, (t) => t.pseudo({ [name]: undefined })),
  ),
  ...(
    [
      [':path', ''],
      [':path', 'echo'],
      [':path', '/a b'],
      [':path', '/a\r\nx: y'],
      [':method', ''],
      [':method', 'GET /'],
      [':scheme', ''],
      [':scheme', 'http://elsewhere/?'],
      [':authority', 'a\0b'],
      [':authority', 'a b'],
      [':authority', 'web@elsewhere'],
      [':authority', 'web/x'],
    ] as const
  ).map(([name, value]) =>
    requests('8.3.1', `${name} with the value ${JSON.stringify(value)}`, malformed, (t) => t.pseudo({ [name]: value })),
  ),
  requests(
    '8.3.1',
    'a host instead of :authority',
    served(({ fields: sent }) => assert.ok(valueOf(sent, ':authority') ?? valueOf(sent, 'host'))),
    (t) => {
      const authority = t.pseudo().find(([name]) => name === ':authority')?.[1] ?? '';
      return [...t.pseudo({ ':authority': undefined }), ['host', authority]];
    },
  ),
  requests('8.3.1', 'an invalid host instead of :authority', malformed, (t) => [
    ...t.pseudo({ ':authority': undefined }),
    ['host', 'a b'],
  ]),
  requests(
    '8.3.1',
    'a host that is not :authority never reaches the app',
    {
      name: '',
      async check(trial) {
        await trial.peer.whole(1);
        among(['answer 200', 'answer 400', 'stream error PROTOCOL_ERROR'], await trial.verdict(), trial.peer);
        assert.ok(!trial.seen(trial.path).some(({ fields: sent }) => valueOf(sent, 'host') === 'elsewhere'));
      },
    },
    (t) => [...t.pseudo(), ['host', 'elsewhere']],
  ),
  requests('8.5', 'CONNECT with a path', malformed, (t) => t.pseudo({ ':method': 'CONNECT' })),
  sends(
    '10.5.1',
    'a field section larger than the port takes',
    alone(
      'refused',
      'answer 431',
      'stream error PROTOCOL_ERROR',
      'stream error ENHANCE_YOUR_CALM',
      'stream error REFUSED_STREAM',
    ),
    (t) => {
      const most = t.peer.theirs.get(setting.maxHeaderListSize) ?? assert.fail('there is no limit');
      // Each of these bytes counts as 60 (§6.5.2).
      return inFrames(Buffer.concat([t.ask(), Buffer.alloc(Math.ceil(most / 60), indexed(16))]));
    },
  ),
];

/** A request in as many frames as it takes. */
function inFrames(block: Buffer, payload = 16_384): Buffer[] {
  const count = Math.ceil(block.length / payload);
  return Array.from({ length: count }, (_, at) => {
    const part = block.subarray(at * payload, (at + 1) * payload);
    const last = at === count - 1 ? endHeaders : 0;
    return at === 0 ? headers(1, part, endStream | last) : continuation(1, part, last);
  });
}

/** Entries of the static table that a relay forwards with any value. */
const plainNames = staticTable.flatMap(({ name }, at) =>
  at >= 14 && !/^(host|content-length|transfer-encoding|expect|proxy-.*)$/.test(name) ? [[at + 1, name] as const] : [],
);

/** A field whose entry in the table has this size. */
const entry = (name: string, bytes: number): Buffer =>
  literal(name, 'v'.repeat(bytes - 32 - name.length), 'incremental');
const block = (t: Trial, ...parts: Buffer[]): Buffer => Buffer.concat([t.ask(), ...parts]);
/** Requests on streams 1, 3, 5 and so on. */
const inTurn = (...blocks: Buffer[]): Buffer[] => blocks.map((block, at) => headers(2 * at + 1, block));

const writtenAs = (name: string, written: Field['written']) =>
  served(({ fields: sent }) => {
    const field = sent.find((field) => field.name === name);
    assert.deepEqual([field?.value, field?.written], ['secret', written]);
  });

const compression: Row[] = [
  sends(
    'HPACK 2.3.1',
    'each name of the static table',
    served(({ fields: sent }) => {
      for (const [index, name] of plainNames) assert.equal(valueOf(sent, name), `v${index}`);
    }),
    (t) => [headers(1, block(t, ...plainNames.map(([index]) => literal(index, `v${index}`))))],
  ),
  sends(
    'HPACK 2.3.1',
    'fields of the static table',
    served(({ fields: sent }) => {
      assert.deepEqual([valueOf(sent, ':method'), valueOf(sent, 'accept-encoding')], ['POST', 'gzip, deflate']);
    }),
    (t) => {
      const rest = t.pseudo({ ':method': undefined, ':scheme': undefined });
      return [headers(1, Buffer.concat([indexed(3), indexed(6), fields(...rest), indexed(16)]))];
    },
  ),
  sends('HPACK 2.3.3', 'the index of a field that is not in the table', compressionError, (t) => [
    headers(1, block(t, indexed(62))),
  ]),
  sends('HPACK 2.3.3', 'the index of a name that is not in the table', compressionError, (t) => [
    headers(1, block(t, literal(70, 'x'))),
  ]),
  sends('HPACK 6.1', 'the index 0', compressionError, (t) => [headers(1, block(t, indexed(0)))]),
  row(
    'HPACK 4.1',
    'two entries that fill the table',
    async (t) => {
      t.send(...inTurn(block(t, entry('x-a', 2048)), block(t, entry('x-b', 2048)), block(t, indexed(63), indexed(62))));
      const { fields: sent } = await t.echo(5);
      assert.deepEqual([valueOf(sent, 'x-a')?.length, valueOf(sent, 'x-b')?.length], [2013, 2013]);
    },
    served(),
  ),
  sends('HPACK 4.4', 'the index of an entry that was evicted', compressionError, (t) =>
    inTurn(block(t, entry('x-a', 2048)), block(t, entry('x-b', 2049)), block(t, indexed(63))),
  ),
  sends('HPACK 4.4', 'an entry larger than the table leaves it empty', compressionError, (t) =>
    inTurn(block(t, entry('x-a', 100)), block(t, entry('x-b', 4097)), block(t, indexed(62))),
  ),
  row(
    'HPACK 4.4',
    'an entry that takes its name from the evicted entry',
    async (t) => {
      t.send(
        ...inTurn(
          block(t, entry('x-a', 4000)),
          block(t, literal(62, 'v'.repeat(4000), 'incremental')),
          block(t, indexed(62)),
        ),
      );
      assert.equal(valueOf((await t.echo(5)).fields, 'x-a')?.length, 4000);
    },
    served(),
  ),
  sends('HPACK 4.2', 'a table of 0 bytes and then of 4096', served(), (t) => [
    headers(1, Buffer.concat([resized(0), resized(4096), t.ask()])),
  ]),
  sends('HPACK 4.2', 'a size of the table after a field', compressionError, (t) => [
    headers(1, block(t, resized(100))),
  ]),
  sends('HPACK 4.3', 'the index of an entry from before the table was emptied', compressionError, (t) =>
    inTurn(block(t, entry('x-a', 100)), Buffer.concat([resized(0), resized(4096), t.ask(), indexed(62)])),
  ),
  sends('HPACK 6.3', 'a table larger than the port allows', compressionError, (t) => {
    const most = t.peer.theirs.get(setting.headerTableSize) ?? 4096;
    return [headers(1, Buffer.concat([resized(most + 1), t.ask()]))];
  }),
  sends('HPACK 5.1', 'an integer that is too large', compressionError, (t) => [
    headers(1, block(t, Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]))),
  ]),
  sends('HPACK 5.1', 'an integer without end', compressionError, (t) => [
    headers(1, block(t, Buffer.from([0xff, ...Array<number>(40).fill(0x80)]))),
  ]),
  sends('HPACK 5.1', 'a truncated integer', compressionError, (t) => [headers(1, block(t, Buffer.from([0xff, 0x80])))]),
  sends('HPACK 5.2', 'a text longer than its block', compressionError, (t) => [
    headers(1, block(t, Buffer.from([0]), text('x'), integer(100, 7), Buffer.from('short'))),
  ]),
  sends('HPACK 5.2', 'a field without its value', compressionError, (t) => [
    headers(1, block(t, Buffer.from([0]), text('x'))),
  ]),
  sends(
    'HPACK 5.2',
    "Huffman's code of all characters",
    served(({ fields: sent }) => assert.equal(valueOf(sent, 'x-all'), allCharacters)),
    (t) => [headers(1, block(t, Buffer.from([0]), huffman('x-all'), huffman(allCharacters)))],
  ),
  ...(
    [
      ['more than 7 bits of padding', '1'.repeat(11)],
      ['padding that is not all ones', '110'],
      ['an end of the text within it', '1'.repeat(35)],
    ] as const
  ).map(([about, padding]) =>
    // The letter a takes five bits.
    sends('HPACK 5.2', `Huffman's code with ${about}`, compressionError, (t) => [
      headers(1, block(t, Buffer.from([0]), text('x'), huffman('a', padding))),
    ]),
  ),
  sends('HPACK 6.2.3', 'a field that must never be indexed stays so', writtenAs('x-token', 'never'), (t) => [
    headers(1, block(t, literal('x-token', 'secret', 'never'))),
  ]),
  sends(
    'HPACK 6.2.3',
    'a field of the static table that must never be indexed stays so',
    writtenAs('authorization', 'never'),
    (t) => [headers(1, block(t, literal(23, 'secret', 'never')))],
  ),
];

const allCharacters = `a${Array.from({ length: 256 }, (_, at) => String.fromCodePoint(at))
  .filter((character) => /[\t\x20-\x7e\x80-\xff]/.test(character))
  .join('')}z`;

export const rows: readonly Row[] = [
  ...beginning,
  ...frames,
  ...fieldBlocks,
  ...states,
  ...payloads,
  ...settled,
  ...windows,
  ...messages,
  ...names,
  ...control,
  ...compression,
];
