// GOAWAY on connections whose bytes pass unchanged.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Stream, connect, createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { freePort } from '#testing/scratch.ts';
import {
  errors,
  flags,
  frame,
  frameTypes,
  goawayFrame,
  maxWindowBytes,
  numberFrame,
  settingsFrame,
} from '#http2/frames.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';
import { Goaway } from './goaway.ts';

const added = goawayFrame(maxWindowBytes, errors.none, '');
const frames = [
  settingsFrame([[3, 100]]),
  settingsFrame([]),
  frame(frameTypes.headers, 0, 1, 20).fill(1, 9),
  frame(frameTypes.continuation, flags.endHeaders, 1, 3).fill(2, 9),
  frame(frameTypes.data, flags.endStream, 1, 40).fill(3, 9),
];
const whole = Buffer.concat(frames);
/** Positions between two frames, but not within the header block. */
const allowed = [0, 1, 3, 4].map((last) => Buffer.concat(frames.slice(0, last + 1)).length);

/** The bytes for the client, if the server's arrive in pieces of this size and GOAWAY is due after some of them. */
function passed(bytes: Buffer, size: number, dueAfter: number): Buffer {
  const goaway = new Goaway();
  const out: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += size) {
    if (at >= dueAfter) out.push(goaway.begin() ?? Buffer.alloc(0));
    out.push(goaway.pass(bytes.subarray(at, at + size)));
  }
  out.push(goaway.begin() ?? Buffer.alloc(0));
  return Buffer.concat(out);
}

test('GOAWAY goes between two frames, at the first chance, however the bytes arrive', () => {
  for (const size of [1, 2, 8, 9, 10, 31, whole.length]) {
    for (let dueAfter = 0; dueAfter <= whole.length; dueAfter += size) {
      const due = Math.min(whole.length, dueAfter);
      const at = allowed.find((position) => position >= due) ?? whole.length;
      const expected = Buffer.concat([whole.subarray(0, at), added, whole.subarray(at)]);
      assert.deepEqual(passed(whole, size, dueAfter), expected, `pieces of ${size}, due after ${dueAfter}`);
    }
  }
});

test('nothing is added if the server closes the connection itself, or does not speak HTTP/2', () => {
  const leaving = Buffer.concat([whole, goawayFrame(1, errors.none, ''), numberFrame(frameTypes.window, 0, 1)]);
  assert.deepEqual(passed(leaving, 7, leaving.length), leaving);
  const other = Buffer.from('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n');
  assert.deepEqual(passed(other, 5, 0), other);
});

test('a busy gRPC connection ends after the handover, without a failed request', async (t) => {
  const clock = new MeshClock();
  const mesh = await Mesh.create('dev', clock);
  t.after(() => mesh.close());
  const app = createServer((request, response) => void request.pipe(response));
  await once(app.listen(0, '127.0.0.1'), 'listening');
  mesh.onClose(() => void app.close());
  const port = await freePort();
  await mesh.service('rpc', { protocol: 'grpc', ports: { grpc: 1 } });
  await mesh.instance('rpc', 'rpc-0', port);
  await mesh.placeIdentity('rpc');
  await mesh.place({
    name: 'rpc',
    protocol: 'grpc',
    instances: [{ id: 'rpc-0', app: (app.address() as AddressInfo).port, mesh: port }],
  });
  const agent = await mesh.start();
  const session = connect(`http://127.0.0.1:${port}`);
  const ended = once(session, 'close');
  const begin = (): ClientHttp2Stream => session.request({ ':method': 'POST', 'content-type': 'application/grpc' });
  const long = begin();
  long.write('begun');
  await once(long, 'data');
  const left = agent.leave(60_000);
  const goaway = once(session, 'goaway') as Promise<[code: number]>;
  for (let count = 0; !session.closed; count++) {
    const request = begin();
    request.end(String(count));
    assert.equal(Buffer.concat((await request.toArray()) as Buffer[]).toString(), String(count));
    await clock.advance(100);
  }
  assert.equal((await goaway)[0], errors.none);
  long.end(', ended');
  assert.equal(Buffer.concat((await long.toArray()) as Buffer[]).toString(), ', ended');
  await Promise.all([ended, left]);
});
