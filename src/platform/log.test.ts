import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { text } from 'node:stream/consumers';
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

/** Returns the arguments of Node.js for a program that has a `log`. */
const programWith = (code: string): string[] => [
  '--input-type=module-typescript',
  '-e',
  `import { createLog } from ${JSON.stringify(new URL('./log.ts', import.meta.url).href)};
   const log = createLog({ name: 'x', format: 'json', level: 'info' });
   ${code}`,
];

test('a full disk loses log lines, and nothing throws', () => {
  const code = `log.info({}, 'one'); log.info({}, 'two');
    process.once('beforeExit', () => process.stdout.write('continued'));`;
  const full = openSync('/dev/full', 'w');
  const { stdout, status } = spawnSync(process.execPath, programWith(code), {
    stdio: ['ignore', 'pipe', full],
  });
  closeSync(full);
  assert.deepEqual([String(stdout), status], ['continued', 0]);
});

test('an output that hangs blocks no call, and the log then says how many lines it lacks', async (t) => {
  const code = `for (let at = 0; at < 10_000; at++) log.info({ text: 'x'.repeat(1000) }, 'line');
    process.stdout.write('continued');`;
  const child = spawn(process.execPath, programWith(code));
  t.after(() => child.kill('SIGKILL'));
  await once(child.stdout, 'data');

  const lines = (await text(child.stderr)).trim().split('\n');
  const { lines: dropped, msg } = JSON.parse(lines.pop() ?? '');
  assert.match(msg, /^dropped log lines/);
  assert.equal(lines.length + dropped, 10_000);
  assert.ok(lines.length < 2000, 'the buffer is limited');
});

test('lines that still wait are written at the exit', () => {
  const code = "for (const word of ['one', 'two', 'three']) log.info({}, word); process.exit(1);";
  const { stderr } = spawnSync(process.execPath, programWith(code), { encoding: 'utf8' });
  assert.deepEqual(stderr.match(/one|two|three/g)?.sort(), ['one', 'three', 'two']);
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
