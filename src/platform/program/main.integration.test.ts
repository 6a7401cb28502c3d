// `runMain` ends its process, so each case starts its own.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';

const main = JSON.stringify(new URL('./main.ts', import.meta.url).href);
const errors = JSON.stringify(import.meta.resolve('#model/core/errors.ts'));
const containing = JSON.stringify(import.meta.resolve('#platform/exceptions.ts'));
const logs = JSON.stringify(import.meta.resolve('#platform/log.ts'));

function program(run: string) {
  const code = `
    import { runMain } from ${main}; import { PhotonError } from ${errors};
    import { contain, continueAfterExceptions } from ${containing}; import { createLog } from ${logs};
    const log = createLog({ name: 'prog', format: 'json', level: 'info' });
    const forMs = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
    await runMain({ name: 'prog', graceMs: 300, run: ${run} });`;
  const child = spawn(process.execPath, ['--input-type=module-typescript', '-e', code], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const ready = once(child.stdout, 'data');
  const ended = once(child, 'close').then(([status]) => ({ status: status as number, stderr }));
  return { child, ready, ended };
}

test('exit codes and the final error message', async () => {
  const table: [string, number, RegExp][] = [
    ['async () => undefined', 0, /^$/],
    ['async () => 3', 3, /^$/],
    [
      "async () => { throw new PhotonError('invalid_config', 'bad', { where: 'x.toml' }) }",
      2,
      /^prog: x\.toml: bad\n$/,
    ],
    ["async () => { throw new PhotonError('identity_taken', 'two agents') }", 4, /^prog: two agents\n$/],
    ["async () => { throw new PhotonError('timeout', 'late') }", 3, /^prog: late\n$/],
    ["async () => { process.emitWarning('old', 'DeprecationWarning'); await new Promise(setImmediate) }", 0, /^$/],
    ["async () => { throw new TypeError('oops') }", 1, /^prog: oops\nTypeError: oops\n/],
    [
      "async () => { void Promise.reject(new PhotonError('conflict', 'lost')); await new Promise((r) => setTimeout(r, 60000)) }",
      4,
      /^prog: lost\n$/,
    ],
    [
      "async () => { setTimeout(() => { throw new TypeError('oops') }); await forMs(60000) }",
      1,
      /^prog: oops\nTypeError: oops\n/,
    ],
    [
      "async () => { contain('x', undefined, () => { throw new TypeError('oops') })(); await forMs(60000) }",
      1,
      /^prog: oops\n/,
    ],
  ];
  await Promise.all(
    table.map(async ([run, status, words]) => {
      const found = await program(run).ended;
      assert.equal(found.status, status, run);
      assert.match(found.stderr, words);
    }),
  );
});

test('a program that serves others continues after an exception, and ends if exceptions recur or memory is exhausted', async () => {
  const throwing = "setTimeout(() => { throw new TypeError('oops') })";
  const table: [string, number, number][] = [
    [
      `async () => { continueAfterExceptions(log); ${throwing}; void Promise.reject(new Error('oops')); await forMs(100); return 3 }`,
      3,
      2,
    ],
    [
      `async () => { continueAfterExceptions(log); for (let at = 0; at < 11; at++) ${throwing}; await forMs(60000) }`,
      1,
      5,
    ],
    [
      `async () => { continueAfterExceptions(log); setTimeout(() => { throw new RangeError('Array buffer allocation failed') }); await forMs(60000) }`,
      1,
      1,
    ],
  ];
  await Promise.all(
    table.map(async ([run, status, logged]) => {
      const found = await program(run).ended;
      assert.equal(found.status, status, found.stderr);
      assert.equal(
        found.stderr.match(/"what":"program","count":\d+,"msg":"caught an unexpected exception"/g)?.length,
        logged,
      );
    }),
  );
});

const say = "process.stdout.write('up');";

test('the first signal asks the program to end, which is a success', async () => {
  const { child, ready, ended } = program(
    `async (signal) => { ${say} await new Promise((r) => signal.addEventListener('abort', r)); setTimeout(() => {}, 60000) }`,
  );
  await ready;
  child.kill('SIGTERM');
  assert.deepEqual(await ended, { status: 0, stderr: '' });
});

test('a run that the signal aborted while waiting is a success', async () => {
  const { child, ready, ended } = program(
    `async (signal) => { ${say} await new Promise((_, j) => signal.addEventListener('abort', () => j(new PhotonError('aborted', 'x')))) }`,
  );
  await ready;
  child.kill('SIGINT');
  assert.deepEqual(await ended, { status: 0, stderr: '' });
});

test('a run that exceeds the grace period is ended', async () => {
  const { child, ready, ended } = program(`async () => { ${say} await new Promise((r) => setTimeout(r, 60000)) }`);
  await ready;
  child.kill('SIGTERM');
  const { status, stderr } = await ended;
  assert.equal(status, 1);
  assert.match(stderr, /still running after SIGTERM/);
});
