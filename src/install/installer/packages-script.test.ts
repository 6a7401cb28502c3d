import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { findToolsScript, packagesScript } from '#plan/install/node-add.ts';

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
