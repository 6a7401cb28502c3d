// Hostile input for any port, one round at a time. It depends only on the seed.
// Guarantees: a round ends within seconds, whatever the other side does, and leaves no connection open.
import { connect, type Socket } from 'node:net';
import type { Random } from '#platform/ports.ts';
import {
  data,
  continuation,
  endHeaders,
  frame,
  headers,
  kinds,
  ping,
  preface,
  reset,
  settings,
  windowUpdate,
} from './frames.ts';
import { fields } from './hpack.ts';

/** A port of this machine, or the path of a socket. */
export type Door = number | string;

export interface Doors {
  mesh: number;
  control: number;
  upstream: number;
  admin: string;
  health: number;
}

export type Attack = (doors: Doors, random: Random) => Promise<void>;

const roundMs = 2000;

export function open(door: Door): Socket {
  const socket = typeof door === 'number' ? connect(door, '127.0.0.1') : connect(door);
  return socket.on('error', () => undefined);
}

/** Sends everything, reads nothing, and leaves after the other side has closed, or after a while. */
async function shout(
  door: Door,
  parts: readonly Buffer[],
  { random, staysMs }: { random: Random; staysMs: number },
): Promise<void> {
  const socket = open(door);
  if (random.next() < 0.5) socket.resume();
  for (const part of parts) {
    if (socket.destroyed) break;
    socket.write(part);
    if (random.next() < 0.2) await new Promise((resolve) => setTimeout(resolve, 1));
  }
  if (random.next() < 0.3) socket.end();
  await new Promise((resolve) => {
    const timer = setTimeout(resolve, staysMs);
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
  });
  if (random.next() < 0.5 || typeof door === 'string') socket.destroy();
  else socket.resetAndDestroy();
}

const below = (random: Random, limit: number): number => Math.floor(random.next() * limit);
const pick = <T>(random: Random, from: readonly T[]): T => from[below(random, from.length)] as T;

const requests = [
  'GET http://web/ HTTP/1.1\r\nHost: web\r\n\r\n',
  'GET / HTTP/1.1\r\nHost: web\r\nConnection: keep-alive, X-A\r\nX-A: 1\r\n\r\nGET / HTTP/1.1\r\nHost: web\r\n\r\n',
  'POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\nhello',
  'POST / HTTP/1.1\r\nHost: web\r\nTransfer-Encoding: chunked\r\nTrailer: x\r\n\r\n5;a="b"\r\nhello\r\n0\r\nx: 1\r\n\r\n',
  'GET / HTTP/1.1\r\nHost: web\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n',
  'CONNECT web:80 HTTP/1.1\r\nHost: web:80\r\n\r\nGET / HTTP/1.1\r\nHost: web\r\n\r\n',
  'HEAD / HTTP/1.0\r\n\r\n',
  'POST /reload HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n',
].map((text) => Buffer.from(text, 'latin1'));

const morsels = [
  '\r\n',
  '\n',
  '\r',
  '\0',
  ':',
  ' ',
  ',',
  '99999999999999999999',
  'ffffffffffffffff',
  '-1',
  'chunked',
  'Content-Length: 3\r\n',
  'é',
];

/** Changes, removes, duplicates or inserts a few bytes. */
function mutate(bytes: Buffer, random: Random): Buffer {
  let mutated = bytes;
  for (let edits = 1 + below(random, 5); edits > 0; edits--) {
    const at = below(random, mutated.length + 1);
    const until = Math.min(mutated.length, at + below(random, 16));
    const between = pick(random, [
      Buffer.alloc(0),
      Buffer.from([below(random, 256)]),
      Buffer.from(pick(random, morsels), 'latin1'),
      mutated.subarray(at, until),
      Buffer.from(random.hex(below(random, 64)), 'hex'),
    ]);
    mutated = Buffer.concat([mutated.subarray(0, at), between, mutated.subarray(random.next() < 0.5 ? at : until)]);
  }
  return mutated;
}

function pieces(bytes: Buffer, random: Random): Buffer[] {
  const at = below(random, bytes.length);
  return random.next() < 0.5 ? [bytes] : [bytes.subarray(0, at), bytes.subarray(at)];
}

const getHeaders = fields([':method', 'GET'], [':scheme', 'http'], [':path', '/'], [':authority', 'web']);

function randomFrame(random: Random): Buffer {
  const payload = random.next() < 0.3 ? mutate(getHeaders, random) : Buffer.from(random.hex(below(random, 80)), 'hex');
  const made = frame(below(random, 12), below(random, 256), below(random, 12), payload);
  return random.next() < 0.1 ? mutate(made, random) : made;
}

const many = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));

/** Repeats the same frames over several connections that do not read. */
function flood(make: (at: number) => Buffer): Attack {
  return async ({ control, mesh, upstream }, random) => {
    const bytes = Buffer.concat([preface, ...many(20_000, make)]);
    await Promise.all([control, mesh, upstream].map((door) => shout(door, [bytes], { random, staysMs: roundMs / 4 })));
  };
}

/** Stream ids are odd and never reused. */
const streamOf = (at: number): number => at * 2 + 1;

export const attacks: Record<string, Attack> = {
  'fuzzed heads': async (doors, random) => {
    const attack = (door: Door) => () =>
      shout(door, pieces(mutate(pick(random, requests), random), random), { random, staysMs: 50 });
    await Promise.all(Object.values(doors).flatMap((door: Door) => many(20, attack(door))));
  },
  'fuzzed frames': async ({ control, mesh, upstream }, random) => {
    const attack = (door: Door) => () => {
      const start = random.next() < 0.9 ? preface : mutate(preface, random);
      return shout(door, [start, ...many(1 + below(random, 30), () => randomFrame(random))], { random, staysMs: 50 });
    };
    await Promise.all([control, mesh, upstream].flatMap((door) => many(20, attack(door))));
  },
  'fuzzed TLS': async ({ mesh }, random) => {
    const record = (): Buffer => Buffer.from(`160301${random.hex(2)}01${random.hex(below(random, 600))}`, 'hex');
    await Promise.all(many(40, () => shout(mesh, pieces(record(), random), { random, staysMs: 50 })));
  },
  'endless header sections': async (doors, random) => {
    const head = Buffer.from(
      `GET / HTTP/1.1\r\nHost: web\r\n${many(100_000, (at) => `x-${at}: 1\r\n`).join('')}`,
      'latin1',
    );
    await Promise.all(Object.values(doors).map((door: Door) => shout(door, [head], { random, staysMs: roundMs / 4 })));
  },
  slowloris: async (doors) => {
    const sockets = Object.values(doors).flatMap((door: Door) => many(100, () => open(door)));
    for (const letter of 'GET / HT') {
      for (const socket of sockets) if (socket.writable) socket.write(letter);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    for (const socket of sockets) socket.destroy();
  },
  'rapid reset': flood((at) => Buffer.concat([headers(streamOf(at), getHeaders), reset(streamOf(at), 'NO_ERROR')])),
  'endless streams': flood((at) => headers(streamOf(at), getHeaders, endHeaders)),
  'SETTINGS flood': flood(() => settings()),
  'PING flood': flood(() => ping()),
  'PRIORITY flood': flood((at) => frame(kinds.priority, 0, streamOf(at), Buffer.alloc(5))),
  'WINDOW_UPDATE flood': flood(() => windowUpdate(0, 1)),
  'CONTINUATION flood': flood((at) =>
    at === 0 ? headers(1, getHeaders, 0) : continuation(1, fields([`x-${at}`, 'y']), 0),
  ),
  'empty DATA flood': flood((at) => (at === 0 ? headers(1, getHeaders, endHeaders) : data(1))),
};
