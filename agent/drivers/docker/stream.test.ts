import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutHeads } from './stream.ts';

test("Docker's stream headers are removed, even if the stream is cut", () => {
  const piece = (stream: number, text: string): Buffer => {
    const head = Buffer.alloc(8);
    head[0] = stream;
    head.writeUInt32BE(text.length, 4);
    return Buffer.concat([head, Buffer.from(text)]);
  };
  const all = Buffer.concat([piece(1, 'out\n'), piece(2, 'err\n')]);
  assert.equal(withoutHeads(all).toString(), 'out\nerr\n');
  assert.equal(withoutHeads(all.subarray(0, all.length - 2)).toString(), 'out\ner');
});
