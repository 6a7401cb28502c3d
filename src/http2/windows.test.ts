// Flow control with many open streams: frames of a hostile peer cost the same as with few.
import assert from 'node:assert/strict';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Backlog } from './backlog.ts';
import { Connection } from './connection.ts';
import { flags, frameHead, FrameReader, frameTypes, numberFrame, preface, settings, settingsFrame } from './frames.ts';
import { headerBlock } from './hpack.ts';
import { defaultLimits } from './limits.ts';

const request = headerBlock({ ':method': 'GET', ':scheme': 'http', ':authority': 'a', ':path': '/' });
const answer = headerBlock({ ':status': '200' });
const initialWindow = (bytes: number): Buffer => settingsFrame([[settings.window, bytes]]);
const flagsOfRequest = flags.endHeaders | flags.endStream;

/** A server whose peer has opened streams, and accepts no data on them yet. Frames are processed during `send`. */
function serverWith(streams: number): {
  connection: Connection;
  send: (...frames: Buffer[]) => void;
  dataFrames: () => number;
} {
  const socket = new Duplex({ read: () => undefined });
  const written: Buffer[] = [];
  socket.write = (bytes: Buffer): boolean => written.push(bytes) > 0;
  const clock = new SimulatedClock();
  const connection = new Connection(
    socket,
    { ...defaultLimits, maxStreams: streams, backlog: new Backlog(Number.POSITIVE_INFINITY, clock) },
    clock,
    {
      onRequest: (stream) => {
        stream.head(answer);
        stream.data(Buffer.alloc(2000));
      },
      onClose: () => undefined,
    },
  );
  const send = (...frames: Buffer[]): void => void socket.emit('data', Buffer.concat(frames));
  const open = (id: number): Buffer =>
    Buffer.concat([frameHead(frameTypes.headers, flagsOfRequest, id, request.length), request]);
  send(preface, initialWindow(0), ...Array.from({ length: streams }, (_, at) => open(2 * at + 1)));
  assert.equal(connection.openStreams, streams);
  /** Closes the connection, so that everything is written. */
  const dataFrames = (): number => {
    connection.destroy();
    let count = 0;
    new FrameReader().read(Buffer.concat(written), (type) => (count += Number(type === frameTypes.data)));
    return count;
  };
  return { connection, send, dataFrames };
}

/** Counts how many elements of maps and sets `run` visits. */
function visited(run: () => void): number {
  let visits = 0;
  const originals = [
    [Map.prototype, 'values'],
    [Set.prototype, Symbol.iterator],
  ].map(([owner, name]) => ({
    owner,
    name,
    iterate: Reflect.get(owner as object, name as string) as () => Iterator<unknown>,
  }));
  for (const { owner, name, iterate } of originals)
    Reflect.set(owner as object, name as string, function* (this: unknown): Generator {
      const all = iterate.call(this);
      for (let next = all.next(); !next.done; next = all.next()) {
        visits++;
        yield next.value;
      }
    });
  try {
    run();
    return visits;
  } finally {
    for (const { owner, name, iterate } of originals) Reflect.set(owner as object, name as string, iterate);
  }
}

test('SETTINGS and WINDOW_UPDATE cost the same with any number of open streams', () => {
  const frames = Array.from({ length: 1000 }, (_, at) => [
    settingsFrame([[settings.headerTable, 4096]]),
    initialWindow(0),
    numberFrame(frameTypes.window, 0, 1),
    numberFrame(frameTypes.window, 2 * (at % 10) + 1, 1),
  ]).flat();
  const costWith = (streams: number): number => {
    const { connection, send } = serverWith(streams);
    const cost = visited(() => send(...frames));
    assert.equal(connection.violation, undefined);
    connection.destroy();
    return cost;
  };
  assert.equal(costWith(5000), costWith(10));
});

test('a peer that opens thousands of windows by one byte, again and again, is refused', () => {
  const streams = 1000;
  const { connection, send, dataFrames } = serverWith(streams);
  send(numberFrame(frameTypes.window, 0, 1_000_000));
  for (let bytes = 1; bytes <= 100; bytes++) send(initialWindow(bytes));
  assert.equal(connection.violation, 'too many frames without effect');
  assert.ok(dataFrames() <= defaultLimits.idleFrames.burst);
});

test('data that waits for the window of its stream is sent when a setting opens it', () => {
  const { connection, send, dataFrames } = serverWith(10);
  send(initialWindow(2000));
  assert.equal(connection.waitingBytes, 0);
  assert.equal(dataFrames(), 10);
});

test('a peer that returns the window of each frame gets long responses in large frames', async () => {
  const socket = new Duplex({ read: () => undefined });
  const written: Buffer[] = [];
  socket.write = (bytes: Buffer): boolean => written.push(bytes) > 0;
  const clock = new SimulatedClock();
  const streams = 20;
  const pieces = 60;
  const limits = { ...defaultLimits, backlog: new Backlog(Number.POSITIVE_INFINITY, clock) };
  const connection = new Connection(socket, limits, clock, {
    onRequest: (stream) => {
      stream.head(answer);
      for (let at = 0; at < pieces; at++) stream.data(Buffer.alloc(9000 + 97 * at + stream.id));
    },
    onClose: () => undefined,
  });
  const open = (id: number): Buffer =>
    Buffer.concat([frameHead(frameTypes.headers, flagsOfRequest, id, request.length), request]);
  let frames = [preface, initialWindow(65_535), ...Array.from({ length: streams }, (_, at) => open(2 * at + 1))];
  const reader = new FrameReader();
  let received = 0;
  while (frames.length > 0) {
    socket.emit('data', Buffer.concat(frames));
    await new Promise(setImmediate);
    frames = [];
    reader.read(Buffer.concat(written.splice(0)), (type, _flags, id, { length }) => {
      if (type !== frameTypes.data) return;
      received++;
      frames.push(numberFrame(frameTypes.window, 0, length), numberFrame(frameTypes.window, id, length));
    });
  }
  assert.equal(connection.violation, undefined);
  assert.ok(received >= streams * pieces * 0.5 && received < 2 * streams * pieces, `${received} frames`);
  connection.destroy();
});
