// Needs root.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { after, before, test, type TestContext } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { confined, type OpenVolume } from './sandbox.ts';

let dir: string;
before(async () => void (dir = await ownDirectory('run', 'sandbox')));
after(() => rmSync(dir, { recursive: true }));

function opened(t: TestContext, name: string, path: string, isReadOnly = false): OpenVolume {
  const real = `${dir}/${name}`;
  mkdirSync(real, { recursive: true });
  const descriptor = openSync(real, 'r');
  t.after(() => closeSync(descriptor));
  return { path, real, held: `/proc/${process.pid}/fd/${descriptor}`, isReadOnly };
}

function run(volumes: readonly OpenVolume[], script: string): string {
  const [program = '', ...args] = confined(volumes, '/bin/sh', ['/bin/sh', '-c', script]);
  const { stderr, stdout } = spawnSync(program, args, { encoding: 'utf8' });
  return stdout + stderr;
}

test('a program sees its volumes and the programs of the machine, and reaches no other file and no device', (t) => {
  const volumes = [opened(t, 'inner', '/a b/below', true), opened(t, 'outer', '/a b')];
  mkdirSync(`${dir}/outer/below`);
  writeFileSync(`${dir}/inner/file`, 'inner\n');
  spawnSync('mknod', [`${dir}/outer/zero`, 'c', '1', '5']);
  const attempts = [
    ...[dir, '/etc/shadow', '/opt', '/usr/local/bin', '/proc/self', '/run'].map((path) => `test -e ${path}`),
    'touch below/new',
    'touch /usr/new',
    'head -c 1 zero',
    'mknod null c 1 3',
    'chroot / true',
    'mount -t tmpfs tmpfs /tmp',
  ];
  const script = `cd '/a b'; cat below/file; echo outer >new; ${attempts.map((attempt) => `${attempt} 2>/dev/null && echo '${attempt}';`).join(' ')}`;
  assert.equal(run(volumes, script), 'inner\n');
  assert.equal(readFileSync(`${dir}/outer/new`, 'utf8'), 'outer\n');
});

test('a program does not start if a volume, or its place in another volume, was swapped for a link', (t) => {
  const swapped = opened(t, 'swapped', '/data');
  renameSync(swapped.real, `${dir}/moved`);
  symlinkSync('/etc', swapped.real);
  assert.equal(run([swapped], 'echo started'), '/data was replaced during the start\n');
  const volumes = [opened(t, 'first', '/data'), opened(t, 'second', '/data/below')];
  symlinkSync('/sys/usr', `${dir}/first/below`);
  assert.equal(run(volumes, 'echo started'), '/data/below is a link inside of another directory\n');
});

test('a symlink above the place of a nested volume does not put that volume over the programs of the machine', (t) => {
  const volumes = [opened(t, 'above', '/data'), opened(t, 'planted', '/data/link/bin')];
  symlinkSync('../usr', `${dir}/above/link`);
  assert.equal(run(volumes, 'echo started'), '/data/link/bin is a link inside of another directory\n');
});
