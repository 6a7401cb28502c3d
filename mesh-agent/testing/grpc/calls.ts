// The calls of the gRPC tests: the instructions for client and server.
// There is a peer in each language (peer.go, peer.py, peer.ts), all with the same service of raw bytes:
//   peer serve PORT MAX_AGE_MS   a server; its connections end after that time, 0 for never. In Go it listens on
//     LISTEN_ON, if set
//   peer call < Order            a client; prints each distinct Outcome as a line of JSON, then how many calls it made

import { status as Status } from '@grpc/grpc-js';

export type Kind = 'unary' | 'upload' | 'download' | 'chat';

/** Instructions for the server. It returns fields that begin with `echo-`, at the beginning and in the trailers. */
export interface Task {
  /** Copies of each message to return; an upload gets a summary instead. */
  times?: number;
  /** Ends the call after this many messages, even if more follow. */
  stopAfter?: number;
  /** Answers once this many copies of the call are open. */
  together?: number;
  /** Leaves the end to the client. */
  hold?: boolean;
  waitMs?: number;
  /** Adds to the trailers which fields it received. */
  list?: boolean;
  /** The status, with its details repeated this many times. */
  error?: { code: Status; details: string; times: number };
}

export type Field = [name: string, value: string];

export const byName = ([a]: Field, [b]: Field): number => (a < b ? -1 : a > b ? 1 : 0);

export interface Call {
  name: string;
  kind: Kind;
  do: Task;
  /** Values of names that end with `-bin` in base64. */
  metadata?: Field[];
  /** Sizes. */
  messages: number[];
  /** Waits for the beginning of the response before the first message, and for an answer to each before the next. */
  turns?: boolean;
  /** Leaves the end to the server. */
  open?: boolean;
  gzip?: boolean;
  deadlineMs?: number;
  /** Cancels the call after this many answers. */
  cancelAfter?: number;
  /** Asks the server afterwards how the call ended there. */
  askEnd?: boolean;
  /** Copies that run at once. */
  parallel?: number;
  /** Before the call. */
  pauseMs?: number;
}

export interface Order {
  address: string;
  authority: string;
  /** Repeats all calls in order for this time; each is made at least once. */
  seconds: number;
  /** Parallel calls. */
  workers: number;
  pingTimeoutMs: number;
  calls: Call[];
}

export interface Outcome {
  name: string;
  code: Status;
  details: string;
  initial: Field[];
  trailing: Field[];
  /** Sizes and hash of the returned messages. */
  messages: string;
  /** How the call ended for the server. */
  ended?: string;
}

const kilobyte = 1024;
const megabyte = kilobyte * kilobyte;
/** Ends a hanging call, but not a slow one on a busy machine. */
const patienceMs = 30_000;
/** Node's servers accept 64 KB at a time, which takes long on a busy machine. */
const largePatienceMs = 150_000;

const repeated = (count: number, size: number): number[] => Array.from({ length: count }, () => size);
const base64 = (...bytes: number[]): string => Buffer.from(bytes).toString('base64');

function unary(name: string, size: number): Call {
  return { name, kind: 'unary', do: { times: 1 }, messages: [size], deadlineMs: patienceMs };
}

function echo(name: string, metadata: Field[]): Call {
  return { ...unary(`metadata, ${name}`, 1), do: { times: 1, list: true }, metadata };
}

function failure(name: string, details: string, times = 1): Call {
  return { ...unary(`error details, ${name}`, 1), do: { error: { code: Status.INVALID_ARGUMENT, details, times } } };
}

function streamed(name: string, kind: Kind, task: Task, messages: number[], rest: Partial<Call> = {}): Call {
  return { name, kind, do: task, messages, deadlineMs: patienceMs, ...rest };
}

const messages: Call[] = [
  unary('a message of 0 bytes', 0),
  unary('a message of 1 byte', 1),
  unary('a message of 64 KB', 64 * kilobyte),
  { ...unary('a message of 4 MB', 4 * megabyte), deadlineMs: largePatienceMs },
  streamed('server streaming', 'download', { times: 50 }, [1000]),
  streamed('server streaming, no message', 'download', {}, [1]),
  streamed('client streaming', 'upload', {}, [0, 1, 64 * kilobyte, 0, 300_000]),
  streamed('bidirectional, alternating', 'chat', { times: 1 }, repeated(10, 100), {
    turns: true,
    metadata: [['echo-begun', 'yes']],
  }),
  streamed('bidirectional, both at once', 'chat', { times: 1 }, repeated(40, 64 * kilobyte), {
    deadlineMs: largePatienceMs,
  }),
  { name: 'a call without a deadline', kind: 'unary', do: { times: 1 }, messages: [1] },
  { ...unary('compressed', 300_000), gzip: true },
  streamed('compressed streams', 'chat', { times: 1 }, [0, 1, 300_000], { gzip: true }),
];

const earlyEnds: Call[] = [
  streamed('the server ends first', 'chat', { times: 1, stopAfter: 1 }, [100], { open: true }),
  streamed(
    'the server fails first',
    'chat',
    { times: 1, stopAfter: 1, error: { code: Status.FAILED_PRECONDITION, details: 'stop', times: 1 } },
    [100],
    {
      open: true,
    },
  ),
  streamed('an upload with an early response', 'upload', { stopAfter: 1 }, repeated(100, 64 * kilobyte)),
  streamed(
    'an upload with an early refusal',
    'upload',
    { stopAfter: 1, error: { code: Status.PERMISSION_DENIED, details: 'no', times: 1 } },
    repeated(100, 64 * kilobyte),
  ),
  streamed('the client ends first', 'chat', { times: 40 }, [64 * kilobyte]),
  streamed('cancelled while idle', 'download', { times: 1, hold: true }, [1], { cancelAfter: 1, askEnd: true }),
  streamed('cancelled during a large response', 'download', { times: 2000 }, [64 * kilobyte], {
    cancelAfter: 2,
    askEnd: true,
  }),
  streamed('cancelled during a conversation', 'chat', { times: 1, hold: true }, repeated(3, 10), {
    open: true,
    cancelAfter: 3,
    askEnd: true,
  }),
];

const deadlines: Call[] = [
  { ...unary('the deadline passes', 1), do: { hold: true }, deadlineMs: 1000, askEnd: true },
  streamed('the deadline passes in a stream', 'download', { times: 1, hold: true }, [1], { deadlineMs: 300 }),
];

const fields: Call[] = [
  echo('binary', [
    ['echo-all-bin', base64(...Array.from({ length: 256 }, (_, at) => at))],
    ['echo-none-bin', ''],
  ]),
  echo('empty', [
    ['echo-empty', ''],
    ['echo-other', 'x'],
  ]),
  echo('8 KB in one value', [['echo-long', '0123456789'.repeat(820)]]),
  // With a list of them, the fields would be too large for grpc-js.
  {
    ...unary('metadata, 48 KB in all', 1),
    metadata: Array.from({ length: 12 }, (_, at): Field => [`echo-part-${at}`, String(at % 10).repeat(4000)]),
  },
  echo('spaces', [
    ['echo-before', ' x'],
    ['echo-after', 'x '],
    ['echo-within', 'a  b'],
    ['echo-only', ' '],
  ]),
  echo('repeated', [
    ['echo-first', '1'],
    ['echo-first', '2'],
    ['echo-second', 'a,b'],
    ['echo-first', '1'],
    ['echo-third-bin', base64(0, 1)],
    ['echo-third-bin', base64(2)],
  ]),
];

const notFound = { code: Status.NOT_FOUND, details: 'none', times: 1 };

const errors: Call[] = [
  { ...unary('an error at once', 1), do: { error: notFound } },
  { ...unary('an error with metadata', 1), do: { error: notFound }, metadata: [['echo-reason', 'x']] },
  streamed('an error after messages', 'download', { times: 3, error: notFound }, [1]),
  failure('none', ''),
  failure('a space at the end', 'bad value: '),
  failure('spaces at both ends', '  a  b  '),
  failure('Unicode', 'größer als 5 € 漢字 🦊'),
  failure('control characters and percent signs', '50% of\n\tall %20 "x"\u0000'),
  failure('100 KB', '0123456789', 10 * kilobyte),
  failure('10,000 characters outside ASCII', 'ä', 10_000),
];

/** Calls that many clients can make at the same time. */
export const quickCalls: Call[] = [...messages, ...earlyEnds, ...deadlines, ...fields, ...errors];

export const manyStreams: Call = {
  ...streamed('1,000 streams at once', 'chat', { times: 1, together: 1000 }, [10, 10]),
  parallel: 1000,
};

export const largeCall: Call = { ...unary('a message of 64 MB', 64 * megabyte), deadlineMs: largePatienceMs };

/** For connections that end all the time: small enough to be sent again if they were not processed. */
export const smallCalls: Call[] = [
  unary('unary', 100),
  streamed('server streaming', 'download', { times: 10 }, [100]),
  streamed('client streaming', 'upload', {}, [100, 1000]),
  streamed('bidirectional', 'chat', { times: 1 }, repeated(3, 100), { turns: true, metadata: [['echo-begun', 'yes']] }),
  streamed('the server ends first', 'chat', { times: 1, stopAfter: 1 }, [100], { open: true }),
];

/** Longer than a client waits before it pings (ten seconds for grpc-go) and misses a response. */
const quietMs = 16_000;
export const pingTimeoutMs = 5000;

export const quietCalls: Call[] = [
  unary('the connection is opened', 1),
  { ...unary('the connection was idle', 1), pauseMs: quietMs },
  { ...unary('a slow response', 1), do: { times: 1, waitMs: quietMs }, deadlineMs: quietMs + patienceMs },
];
