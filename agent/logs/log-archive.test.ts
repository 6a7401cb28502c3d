import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { timestamp } from '#model/core/time.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { LogArchive } from './log-archive.ts';

const dir = mkdtempSync(join(tmpdir(), 'photoncloud-archive-'));
const clock = new SimulatedClock(Date.UTC(2026, 11, 1));
const archive = new LogArchive({ dir, keepMs: 3_600_000, keepBytes: 1_000_000, clock, log: silentLog });
const signal = new AbortController().signal;
const web = (instanceId: string) => ({ service: 'web', instanceId });
after(() => rmSync(dir, { recursive: true }));

async function* lines(from: number, to: number): AsyncGenerator<LogItem[]> {
  for (let at = from; at < to; at++) yield [{ time: timestamp(at * 1000), text: `line ${at}`, at: `7-${at}` }];
}

async function read(query: Partial<LogQuery> = {}): Promise<string[]> {
  const found = (await archive.read(web('web-0'), { follow: false, ...query }, signal)) ?? assert.fail('no output');
  const texts: string[] = [];
  for await (const items of found) for (const item of items) if ('text' in item) texts.push(item.text);
  return texts;
}

test('the output of an instance that was created twice is one text, and a follower continues after its last line', async () => {
  await archive.keep(web('web-0'), () => Promise.resolve(lines(0, 500)));
  await clock.advance(1000);
  await archive.keep(web('web-0'), () => Promise.resolve(lines(500, 1000)));
  const all = Array.from({ length: 1000 }, (_, at) => `line ${at}`);
  assert.deepEqual(await read(), all);
  assert.deepEqual(await read({ after: '7-499' }), all.slice(500));
  assert.deepEqual(await read({ after: '7-999' }), []);
  assert.deepEqual(await read({ tail: 3 }), all.slice(-3));
  assert.deepEqual(await read({ sinceMs: 990_000 }), all.slice(990));
  assert.deepEqual(await archive.list(['db', 'web']), [
    { service: 'web', instance_id: 'web-0', started_at: timestamp(0), ended_at: timestamp(clock.now()) },
  ]);
  assert.equal(await archive.read(web('web-1'), { follow: false }, signal), undefined);
});

test('output that can not be read is lost without an error; old and incomplete files are deleted', async () => {
  await archive.keep(web('web-2'), () => Promise.reject(new Error('the engine does not respond')));
  await archive.keep(web('web-3'), () => Promise.resolve(undefined));
  assert.deepEqual(await archive.list(['web-2']), []);
  writeFileSync(join(dir, `old~old-0~${clock.now()}.gz.tmp`), 'half');
  writeFileSync(join(dir, `old~old-1~~0~${clock.now()}.gz`), 'whole');
  await archive.prune();
  assert.equal(readdirSync(dir).length, 4);
  await clock.advance(4_000_000);
  await archive.prune();
  assert.deepEqual(await archive.list(['web']), []);
  assert.deepEqual(readdirSync(dir), []);
});

test('a reader with a position between two lines of a container continues with the later line', async () => {
  async function* output(): AsyncGenerator<LogItem[]> {
    yield [1, 2, 3].map((second) => ({
      time: timestamp(second * 1000),
      text: `line ${second}`,
      at: `${second}.000000000`,
    }));
  }
  await archive.keep(web('web-0'), () => Promise.resolve(output()));
  assert.deepEqual(await read({ after: '2.500000000' }), ['line 3']);
  assert.equal((await read({ after: '7-1' })).length, 3, 'the position of a process is not comparable');
});
