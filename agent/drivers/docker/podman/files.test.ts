import assert from 'node:assert/strict';
import { appendFile, mkdir, mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { DockerFrames } from '#plan/logs/docker-frames.ts';
import { type LogsQuery, openLogFile } from './logs.ts';
import { resolveIn } from './root.ts';

async function scratch(t: TestContext): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'podman-'));
  t.after(() => rm(directory, { recursive: true }));
  return directory;
}

const line = (second: number, text: string, kind = 'F'): string =>
  `2026-01-01T02:00:0${second}.000000100+02:00 stdout ${kind} ${text}\n`;

test('a line of the log has the same position for each reader, also among lines with one time', async (t) => {
  const file = join(await scratch(t), 'ctr.log');
  await writeFile(file, `${line(1, 'a', 'P')}${line(2, 'ä')}broken\n\0\0${line(3, 'b')}${line(3, 'c')}${line(3, 'd')}`);
  const read = async (query: Partial<LogsQuery>) =>
    new DockerFrames().push(await buffer(openLogFile(file, false, { follow: false, timestamps: true, ...query })));
  const all = await read({});
  assert.deepEqual(
    all.map(({ text }) => text),
    ['aä', 'b', 'c', 'd'],
  );
  assert.equal(all.at(-1)?.at, '1767225603.000000102');
  assert.deepEqual(await read({ tail: 1 }), all.slice(-1));
  assert.deepEqual(await read({ since: '1767225603.000000101' }), all.slice(-2));
});

test('a follower continues in the next file, and ends when the container is removed', async (t) => {
  const file = join(await scratch(t), 'ctr.log');
  await writeFile(file, line(1, 'a'));
  let text = '';
  for await (const chunk of openLogFile(file, true, { follow: true })) {
    text += String(chunk);
    if (text === 'a\n') {
      await appendFile(file, line(2, 'b'));
      await writeFile(`${file}.tmp`, line(3, 'c'));
      await rename(`${file}.tmp`, file);
    }
    if (text.endsWith('c\n')) await rm(file);
  }
  assert.equal(text, 'a\nb\nc\n');
});

test('no link of an image leads out of its root', async (t) => {
  const root = await scratch(t);
  await mkdir(join(root, 'etc'));
  for (const [name, target] of Object.entries({ absolute: '/etc', above: '../../../etc', other: '/usr', loop: 'loop' }))
    await symlink(target, join(root, name));
  const found = await Promise.all(['/absolute', '/above', '/other', '/loop'].map((path) => resolveIn(root, path)));
  assert.deepEqual(found, ['/etc', '/etc', '/usr', undefined]);
});
