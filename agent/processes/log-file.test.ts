// The files with the output of processes: as followers read them while they are written, shortened and removed.
import assert from 'node:assert/strict';
import { appendFileSync, chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, statSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { LogFiles } from './log-file.ts';

const dir = mkdtempSync(join(tmpdir(), 'photoncloud-logs-'));
const files = new LogFiles(dir, systemClock);
const signal = new AbortController().signal;
after(() => rmSync(dir, { recursive: true }));

const write = (name: string, text: string): void => appendFileSync(join(dir, `${name}.log`), text);

async function read(name: string, query: Partial<LogQuery> = {}): Promise<LogItem[]> {
  const found: LogItem[] = [];
  for await (const items of (await files.read(name, { follow: false, ...query }, signal)) ?? assert.fail('no output'))
    found.push(...items);
  return found;
}

const textOf = (items: readonly LogItem[]): string[] =>
  items.map((item) => ('text' in item ? item.text : Object.keys(item).join()));

test('a reader continues after any line, and gets the last lines or those since a time', async () => {
  const lines = Array.from({ length: 30_000 }, (_, at) => `line ${at}`);
  write('one', `${lines.slice(0, 20_000).join('\n')}\n`);
  utimesSync(join(dir, 'one.log'), 1, 1);
  await files.look('one');
  write('one', `${lines.slice(20_000).join('\n')}\nno newline`);
  await files.look('one');
  const all = await read('one');
  assert.deepEqual(textOf(all), [...lines, 'no newline']);
  for (const at of [0, 9, 19_999, 29_998]) {
    const item = all[at];
    assert.ok(item && 'at' in item);
    assert.deepEqual(textOf((await read('one', { after: item.at })).slice(0, 1)), [lines[at + 1]]);
  }
  assert.deepEqual(textOf(await read('one', { sinceMs: 2000 })), [...lines.slice(20_000), 'no newline']);
  for (const tail of [1, 2, 25_000])
    assert.deepEqual(textOf(await read('one', { tail })), [...lines, 'no newline'].slice(-tail));
  assert.equal(await files.read('none', { follow: false }, signal), undefined);
});

test('the copy of a long file does not get the mode that its process has set', async () => {
  write('setuid', 'x'.repeat(17 * 2 ** 20));
  chmodSync(join(dir, 'setuid.log'), 0o6755);
  await files.look('setuid');
  const { mode, size } = statSync(join(dir, 'setuid.log.1'));
  assert.deepEqual([mode & 0o7777, size], [0o600, 17 * 2 ** 20]);
});

test('a reader since a time learns that lines of that time were deleted, and one since a later time does not', async () => {
  for (const second of [10, 20]) {
    write('flood', `${'x'.repeat(2 ** 15)}\n`.repeat(520));
    utimesSync(join(dir, 'flood.log'), second, second);
    await files.look('flood');
  }
  write('flood', 'last\n');
  assert.equal(textOf(await read('flood', { sinceMs: 5000 }))[0], 'dropped');
  assert.deepEqual(textOf(await read('flood', { sinceMs: 25_000 })), ['last']);
});

test('an empty first line does not confuse a reader that continues after it', async () => {
  write('empty', '\n\nthree\n');
  const [first, second] = await read('empty');
  assert.ok(first && 'at' in first && second && 'at' in second);
  assert.deepEqual(textOf(await read('empty', { after: first.at })), ['', 'three']);
  assert.deepEqual(textOf(await read('empty', { after: second.at })), ['three']);
  assert.deepEqual(textOf(await read('empty', { tail: 2 })), ['', 'three']);
});

test('followers get every line of a file that is shortened and removed; a reader that stopped learns what is missing', async () => {
  write('long', 'first\n');
  const follow = async (onItem: (item: LogItem) => unknown): Promise<void> => {
    for await (const items of (await files.read('long', { follow: true }, signal)) ?? assert.fail('no output'))
      for (const item of items) await onItem(item);
  };
  const found: string[] = [];
  const following = follow((item) => 'text' in item && found.push(item.text));
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const late: string[] = [];
  const stopped = follow((item) => {
    late.push(...textOf([item]));
    return released;
  });
  const expected = ['first'];
  for (let part = 0; part < 4; part++) {
    const lines = Array.from({ length: 10_000 }, (_, at) => `part ${part} line ${at} ${'x'.repeat(900)}`);
    for (let at = 0; at < lines.length; at += 1000) write('long', `${lines.slice(at, at + 1000).join('\n')}\n`);
    expected.push(...lines);
    await waitFor('the lines', () => found.length >= expected.length && late.length > 0);
    await files.look('long');
  }
  assert.ok(existsSync(join(dir, 'long.log.1')) && statSync(join(dir, 'long.log')).size < 2 ** 24);
  write('long', 'the end');
  rmSync(join(dir, 'long.log'));
  await following;
  assert.deepEqual(found, [...expected, 'the end']);
  release();
  await stopped;
  const gap = late.indexOf('dropped');
  assert.ok(gap > 0, 'it learns that lines are missing');
  assert.deepEqual(late.slice(0, gap), expected.slice(0, gap));
  assert.deepEqual(late.slice(gap + 1), [...expected, 'the end'].slice(gap + 1 - late.length));
});

test('a directory in the place of a temporary file of times is replaced', async () => {
  mkdirSync(join(dir, 'damaged.times.tmp/inside'), { recursive: true });
  write('damaged', 'line\n');
  await files.look('damaged');
  assert.ok(existsSync(join(dir, 'damaged.times')));
});
