import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { Driver } from '#agent/core/driver.ts';
import { LogFiles } from '#agent/processes/log-file.ts';
import { timestamp } from '#model/core/time.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { continueAfterRemoval, NodeLogs } from './sources.ts';

async function* lines(positions: string[], code?: ErrorCode): AsyncGenerator<LogItem[]> {
  for (const at of positions) yield [{ time: '', text: at, at }];
  if (code) throw new PhotonError(code, 'interrupted');
}

async function read(current: AsyncGenerator<LogItem[]>, query: LogQuery, kept?: string[]): Promise<string> {
  const readKept = async ({ after = '', tail }: LogQuery) =>
    kept && lines(kept.filter((at) => at > after).slice(-(tail ?? 0)));
  let text = '';
  for await (const items of continueAfterRemoval(current, query, readKept))
    for (const item of items) if ('text' in item) text += item.text;
  return text;
}

test('if a container is removed while it is read, the archive gives the remaining lines', async () => {
  const kept = ['a', 'b', 'c', 'd'];
  for (const follow of [true, false]) {
    assert.equal(await read(lines([], 'not_found'), { follow, tail: 2 }, kept), 'cd');
    assert.equal(await read(lines(['b'], 'not_found'), { follow, tail: 1 }, kept), 'bcd');
  }
});

test('without an archive, only a follower succeeds; the archive hides no other failure', async () => {
  assert.equal(await read(lines(['a'], 'not_found'), { follow: true }), 'a');
  await assert.rejects(read(lines(['a'], 'not_found'), { follow: false }), { code: 'not_found' });
  await assert.rejects(read(lines(['a'], 'engine_failed'), { follow: true }, ['a', 'b']), { code: 'engine_failed' });
});

test('if an instance got a new container, as after a boot, its output has the lines of both, each once', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-sources-'));
  const clock = new SimulatedClock();
  let container: { ms: number; text: string }[] = [];
  async function* output({ after = '', sinceMs = 0, tail }: LogQuery): AsyncGenerator<LogItem[]> {
    const all = container
      .filter(({ ms }) => ms >= sinceMs)
      .map(({ ms, text }) => ({ time: timestamp(ms), text, at: `${ms}.000000000` }));
    yield all.filter(({ at }) => at > after).slice(tail === undefined ? 0 : Math.max(0, all.length - tail));
  }
  const driver: Pick<Driver, 'readLogs'> = { readLogs: async (_id, query) => output(query) };
  const config = { data_dir: dir, logs: { keep_h: 1, keep_mb: 1 } } as AgentConfig;
  const logs = new NodeLogs(config, [driver as Driver], new LogFiles(dir, clock), { clock, log: silentLog });
  t.after(() => (logs.close(), rmSync(dir, { recursive: true })));
  const textOf = async (query: Partial<LogQuery>): Promise<string> => {
    const found = await logs.read(
      { service: 'web', instanceId: 'web-0', query: { follow: false, ...query } },
      t.signal,
    );
    let text = '';
    for await (const items of found ?? []) for (const item of items) text += 'text' in item ? item.text : '?';
    return text;
  };
  const nowMs = clock.now();
  container = ['a', 'b'].map((text, at) => ({ ms: nowMs - 2 + at, text }));
  await logs.keep({ service: 'web', instanceId: 'web-0', stack: 'shop' });
  assert.equal(await textOf({}), 'ab');
  container = ['c', 'd'].map((text, at) => ({ ms: nowMs + 1 + at, text }));
  const after = (ms: number) => ({ after: `${nowMs + ms}.000000000` });
  const queries = [{}, { tail: 1 }, { tail: 3 }, { sinceMs: nowMs - 1 }, after(-2), after(-1), after(1)];
  assert.deepEqual(await Promise.all(queries.map(textOf)), ['abcd', 'd', 'bcd', 'bcd', 'bcd', 'cd', 'd']);
  const limited: Partial<LogQuery>[] = [
    { stack: 'shop' },
    { stack: 'blog' },
    { stack: 'shop', archived: true },
    { stack: 'blog', archived: true },
  ];
  assert.deepEqual(await Promise.all(limited.map(textOf)), ['abcd', 'cd', 'ab', '']);
  container = [{ ms: nowMs - 7_200_000, text: 'e' }];
  assert.equal(await textOf({}), 'abe', 'the clock was set back');
  const archive = pathsOf(dir).logs;
  for (const name of readdirSync(archive)) truncateSync(join(archive, name), 20);
  assert.equal(await textOf({}), '?e', 'the archive is damaged');
});
