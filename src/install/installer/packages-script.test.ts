import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { findRepositoryScript, findToolsScript, packagesScript } from '#plan/install/node-add.ts';

/** Notes the last argument of each call, and lacks the package `$ABSENT`. */
const apt = `#!/bin/sh
for last; do :; done
echo "$last" >>"$0.calls"
[ "$last" != "$ABSENT" ] || { echo "E: Unable to locate package $last" >&2; exit 100; }`;

function install(missing: string[], absent: string) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-apt-'));
  writeFileSync(join(directory.path, 'apt-get'), apt, { mode: 0o755 });

  const env = { PATH: `${directory.path}:/usr/bin:/bin`, ABSENT: absent };
  const script = packagesScript({ isProxmox: false, missing });
  const { status, stdout } = spawnSync('sh', ['-c', script], { env, encoding: 'utf8' });
  const calls = readFileSync(join(directory.path, 'apt-get.calls'), 'utf8').trim().split('\n');
  return { status, stdout, calls };
}

test('an optional package that fails is a warning, and the others are still installed', () => {
  const { calls, status, stdout } = install(['nftables', 'keepalived', 'rsync'], 'keepalived');
  assert.equal(status, 0);
  assert.match(stdout, /^WARN could not install keepalived, which .+: E: Unable to locate package keepalived\n$/);
  assert.deepEqual(calls.toSorted(), ['keepalived', 'nftables', 'rsync', 'update']);
});

test('a needed package that fails ends the script with an error', () => {
  assert.equal(install(['nftables', 'rsync'], 'nftables').status, 100);
});

test('a library for 32-bit programs does not count as installed', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-ldconfig-'));
  const cache = [
    'libatomic.so.1 (libc6) => /lib/i386-linux-gnu/libatomic.so.1',
    'libz.so.1 (libc6,x86-64) => /lib/x86_64-linux-gnu/libz.so.1',
    'libm.so.6 (libc6,AArch64) => /lib/aarch64-linux-gnu/libm.so.6',
  ];
  writeFileSync(join(directory.path, 'ldconfig'), `#!/bin/sh\nprintf '\\t%s\\n' '${cache.join("' '")}'`, {
    mode: 0o755,
  });

  const script = findToolsScript(['libatomic.so.1', 'libz.so.1', 'libm.so.6', 'sh']);
  const env = { PATH: `${directory.path}:/usr/bin:/bin` };
  const { stdout } = spawnSync('sh', ['-c', script], { env, encoding: 'utf8' });
  assert.equal(stdout, 'libz.so.1=yes\nlibm.so.6=yes\nsh=yes\n');
});

test('the apt repository is missing until a source has it, even if an interrupted command has left its key', () => {
  const isMissingWith = (...files: string[]): boolean => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-apt-'));
    const at = (name: string): string => join(directory.path, name);
    mkdirSync(at('sources.list.d'));
    writeFileSync(at('apt-get'), apt, { mode: 0o755 });
    for (const file of files) writeFileSync(at(file), `Signed-By: ${at('key.asc')}\n`);

    const script = findRepositoryScript(at('key.asc'), at('sources.list.d/own.sources'));
    const env = { PATH: `${directory.path}:/usr/bin:/bin` };
    return spawnSync('sh', ['-ec', script], { env, encoding: 'utf8' }).stdout === 'missing\n';
  };

  assert.equal(isMissingWith(), true);
  assert.equal(isMissingWith('key.asc', 'sources.list.d/own.sources~'), true);
  for (const source of ['sources.list.d/own.sources', 'sources.list.d/mirror.sources', 'sources.list'])
    assert.equal(isMissingWith('key.asc', source), false, source);
});
