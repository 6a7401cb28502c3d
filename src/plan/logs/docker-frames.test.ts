import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DockerFrames, positionOf } from './docker-frames.ts';

const frame = (stream: number, text: string): Buffer => {
  const head = Buffer.alloc(8);
  head[0] = stream;
  head.writeUInt32BE(Buffer.byteLength(text), 4);
  return Buffer.concat([head, Buffer.from(text)]);
};

const stream = Buffer.concat([
  frame(1, '2026-12-01T00:00:00.000000001Z a long '),
  frame(2, '2026-12-01T00:00:00.100000000Z error\n'),
  frame(1, '2026-12-01T00:00:00.200000000Z line\n'),
]);

test('the pieces of a long line are joined, even if stderr has a line between them', () => {
  for (const size of [1, 7, 50, stream.length]) {
    const frames = new DockerFrames();
    const lines = [];
    for (let at = 0; at < stream.length; at += size) lines.push(...frames.push(stream.subarray(at, at + size)));
    assert.deepEqual(lines, [
      { time: '2026-12-01T00:00:00.100Z', text: 'error', at: '1796083200.100000000' },
      { time: '2026-12-01T00:00:00.200Z', text: 'a long line', at: '1796083200.200000000' },
    ]);
  }
  assert.equal(positionOf(1_796_083_200_100), '1796083200.100000000');
});

test('a line with the same or an earlier time than the line before keeps its time, and gets a later position', () => {
  const seconds = ['00.999999999', '00.500000000', '00.999999999', '02.000000000'];
  const lines = new DockerFrames().push(
    Buffer.concat(seconds.map((second) => frame(1, `2026-12-01T00:00:${second}Z line\n`))),
  );
  assert.deepEqual(
    lines.map(({ at }) => at),
    ['1796083200.999999999', '1796083201.000000000', '1796083201.000000001', '1796083202.000000000'],
  );
  assert.equal(lines[1]?.time, '2026-12-01T00:00:00.500Z');
});

test('the stream of a terminal has lines without frames, and the pieces of a long line are joined', () => {
  const time = '2026-12-01T00:00:00.100000000Z';
  const frames = new DockerFrames();
  const lines = [...Buffer.from(`${time} a long ${time} line\r\n`)].flatMap((byte) => frames.push(Buffer.of(byte)));
  assert.deepEqual(lines, [{ time: '2026-12-01T00:00:00.100Z', text: 'a long line', at: '1796083200.100000000' }]);
});

test('a stream that is not multiplexed is refused instead of kept in memory', () => {
  assert.throws(() => new DockerFrames().push(Buffer.from('just some text of an app')), /no output of a container/);
});
