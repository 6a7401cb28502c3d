import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { readProgress } from './pull-progress.ts';

const line = (id: string, status: string, current?: number, total?: number): string =>
  `${JSON.stringify({ id, status, progressDetail: { current, total } })}\r\n`;

test('the progress of a pull is the sum of its downloads, without extractions and implausible sizes', async () => {
  const split = line('b', 'Downloading', 5, 50);
  const chunks = [
    line('a', 'Downloading', 10, 100),
    split.slice(0, 20),
    split.slice(20),
    line('a', 'Download complete'),
    line('a', 'Extracting', 1, 100) + line('c', 'Downloading', 1, 2 ** 60),
    '{"errorDetail":{"message":"unexpected EOF"}}',
  ];
  const seen: string[] = [];
  const failure = await readProgress(Readable.from(chunks), (sum) => seen.push(`${sum.bytes}/${sum.total_bytes}`));
  assert.deepEqual(seen, ['10/100', '10/100', '15/150', '105/150', '105/150', '105/150']);
  assert.equal(failure, 'unexpected EOF');
});
