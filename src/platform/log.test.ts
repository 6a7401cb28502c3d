import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { createLog, type LogFormat } from './log.ts';
import { jittered } from './random.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';

function capture(format: LogFormat = 'json') {
  const lines: string[] = [];
  const destination = { write: (line: string) => void lines.push(line) };
  return { lines, log: createLog({ name: 'x', format, level: 'info', fields: { node: 'n' }, destination }) };
}

test('one JSON object per line, with level, time, name and fields', () => {
  const { lines, log } = capture();
  log.child({ service: 's' }).warn({ err: new PhotonError('timeout', 'late', { cause: new Error('why') }) }, 'hm');
  log.debug({}, 'not shown');
  assert.equal(lines.length, 1);
  const { level, name, node, service, err, msg, time } = JSON.parse(lines[0] ?? '');
  assert.deepEqual(
    { level, name, node, service, err, msg },
    {
      level: 'warn',
      name: 'x',
      node: 'n',
      service: 's',
      err: { code: 'timeout', message: 'late', cause: 'why' },
      msg: 'hm',
    },
  );
  assert.match(time, /^\d{4}-.*Z$/);
});

test('fields that hold secrets are masked', () => {
  const { lines, log } = capture();
  log.info({ password: 'hunter2', spec: { env: { A: 'hunter2' } }, call: { authorization: 'Bearer hunter2' } }, 'x');
  assert.doesNotMatch(lines.join(''), /hunter2/);
});

test('a full disk loses log lines, and nothing throws', () => {
  const code = `
    import { createLog } from ${JSON.stringify(new URL('./log.ts', import.meta.url).href)};
    const log = createLog({ name: 'x', format: 'json', level: 'info' });
    log.info({}, 'one'); log.info({}, 'two');
    process.once('beforeExit', () => process.stdout.write('continued'));`;
  const full = openSync('/dev/full', 'w');
  const { stdout, status } = spawnSync(process.execPath, ['--input-type=module-typescript', '-e', code], {
    stdio: ['ignore', 'pipe', full],
  });
  closeSync(full);
  assert.deepEqual([String(stdout), status], ['continued', 0]);
});

test('a seed repeats its numbers, within the range', () => {
  const draw = (seed: number): number[] => {
    const random = seededRandom(seed);
    return Array.from({ length: 1000 }, () => random.next());
  };
  assert.deepEqual(draw(5), draw(5));
  assert.notDeepEqual(draw(5), draw(6));
  assert.ok(draw(5).every((value) => value >= 0 && value < 1));
  const mean = draw(5).reduce((sum, value) => sum + value, 0) / 1000;
  assert.ok(mean > 0.45 && mean < 0.55, `mean ${mean}`);
  assert.match(seededRandom(1).hex(8), /^[0-9a-f]{16}$/);
  const random = seededRandom(2);
  for (let at = 0; at < 100; at++) {
    const value = jittered(random, 100, 0.1);
    assert.ok(value >= 90 && value <= 110);
  }
});
