import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { defaultPath, launchOf } from './launch.ts';

/** Starts a script whose output is a socket that is read only on request, as a log file on a disk that hangs. */
function start(script: string) {
  const spec = { name: 'daemon', command: 'sh', args: ['-c', script], env: {}, hasLogRelay: true };
  const { command, args, env } = launchOf(spec, { env: { PATH: defaultPath }, marks: {} });
  const child = spawn(command, args, { env, detached: true, stdio: ['ignore', 'pipe', 'ignore', 'pipe'] });
  return { pid: child.pid ?? 0, output: child.stdout as Readable, control: child.stdio[3] as Readable & Writable };
}

test('a daemon continues while its log takes nothing, and the log then says how many lines it lacks', async () => {
  const { control, output } = start('seq -f %0200g 10000; echo >&3; while read -r _ <&3; do echo next; done');
  await once(control, 'data');
  let log = '';
  output.setEncoding('utf8').on('data', (more: string) => (log += more));
  let sent = 10_000;
  await waitFor('the log to work again', () => {
    control.write('\n');
    sent++;
    return log.includes('\nnext\n');
  });
  control.end();
  await once(output, 'end');

  const dropped = [...log.matchAll(/^dropped (\d+) log lines/gm)].reduce((sum, [, lines]) => sum + Number(lines), 0);
  assert.ok(dropped > 0);
  assert.equal(dropped + (log.match(/^(\d{200}|next)$/gm)?.length ?? 0), sent);
});

test('a daemon keeps its pid, and its last output survives the kill of its group', async () => {
  const { output, pid } = start('echo $$; printf "last output" >&2; kill -KILL 0');
  assert.equal(await text(output), `${pid}\nlast output\n`);
});

test('long lines are shortened, so that the daemon does not wait while the relay reads them', async () => {
  const { output } = start('printf "%01000000d\\n" 0; echo next');
  assert.deepEqual((await text(output)).split('\n'), ['0'.repeat(4000), 'next', '']);
});
