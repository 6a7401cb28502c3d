// Commands beside the process of an app, with a real `script` and `stty`.
import assert from 'node:assert/strict';
import { mkdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';
import type { DebugRequest } from '#api/debug-protocol.ts';
import { silentLog } from '#platform/silent-log.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { findProcess } from './debug.ts';
import type { DebugRun } from '#agent/core/driver.ts';

let dir: string;
let starter: LocalStarter;
const files = new StateFiles(diskFiles, silentLog, () => 0);

before(async () => {
  dir = await ownDirectory('run', 'debug');
  mkdirSync(join(dir, 'app'));
  starter = new LocalStarter({ dataDir: dir, files });
  const labels = { service: 'web', instance: 'web-0' };
  const app = {
    name: 'app-web-0',
    command: process.execPath,
    args: ['-e', 'setInterval(() => undefined, 1000)'],
    cwd: join(dir, 'app'),
  };
  await starter.start({ ...app, env: { COLOUR: 'blue' }, labels, isApp: true }, { PASSWORD: 'secret' });
});

after(() => starter.stop('app-web-0', 'SIGKILL', 0));

/** Starts a command beside the app; `printed` grows. */
async function start(request: DebugRequest): Promise<{ run: DebugRun; printed: string[]; ended: Promise<number> }> {
  const target = (await findProcess(starter, 'web', 'web-0')) ?? assert.fail('the app does not run');
  const run = await target.start(request, new AbortController().signal);
  const printed = ['', ''];
  const output = run.output((stream, bytes) => Promise.resolve(void (printed[stream - 1] += bytes.toString())));
  return { run, printed, ended: output.then(() => run.exitCode()) };
}

test('a command has the directory and the environment of the app, without its secrets, and ends with all that it started', async () => {
  const script = 'pwd; echo $COLOUR$PASSWORD; cat; echo error >&2; sleep 1000 & exit 5';
  const { ended, printed, run } = await start({ command: ['sh', '-c', script] });
  run.input.end('input');
  assert.equal(await ended, 5);
  assert.deepEqual(printed, [`${realpathSync(join(dir, 'app'))}\nblue\ninput`, 'error\n']);
  assert.deepEqual(
    (await starter.list()).map(({ name }) => name),
    ['app-web-0'],
  );
  await assert.rejects(start({ image: 'busybox' }), /an image is only for containers/);
  await assert.rejects(start({ command: ['no-such-program'] }), /no executable program no-such-program/);
  assert.equal(await findProcess(starter, 'other', 'web-0'), undefined);
});

test('a command and its children end even if they have replaced their environment', async () => {
  const script = 'env -i /bin/sh -c "echo started; /bin/sleep 100; echo left" & read -r _';
  const commands = { exit: ['sh', '-c', script], removal: ['env', '-i', '/bin/sh', '-c', `${script}; wait`] };
  for (const [cause, command] of Object.entries(commands)) {
    const { ended, printed, run } = await start({ command });
    await waitFor('its child', () => printed[0] !== '');
    run.input.end();
    if (cause === 'removal') await run.remove();
    await ended;
    assert.equal(printed[0], 'started\n', cause);
  }
});

test('a terminal has the size of the client, follows it, and passes the exit code', async () => {
  const { ended, printed, run } = await start({ command: ['sh'], terminal: { columns: 77, rows: 31, type: 'vt100' } });
  run.input.write('stty size; echo $TERM\n');
  await waitFor('the first size', () => /31 77\r\nvt100\r\n/.test(printed[0] ?? ''));
  await run.resize({ columns: 99, rows: 40 });
  run.input.write('stty size; exit 3\n');
  assert.equal(await ended, 3);
  assert.match(printed[0] ?? '', /40 99\r\n/);
});

test('the next agent ends a command that the previous one has left', async () => {
  const { ended } = await start({ command: ['sleep', '1000'] });
  const [left, ...others] = await new LocalStarter({ dataDir: dir, files }).endForgotten();
  assert.match(left ?? '', /^debug-/);
  assert.deepEqual(others, []);
  assert.equal(await ended, 143);
});
