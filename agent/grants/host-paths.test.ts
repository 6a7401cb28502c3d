// Paths that workloads and other users can change: which links the agent follows, and what it reads.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { readdirSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import { mayFollow } from '#plan/grants/symlinks.ts';
import { readEnvFile } from './env-file.ts';
import { type Ceiling, isRealDevice, type PathUse, withHostPath } from './host-paths.ts';

const top = realpathSync(mkdtempSync(join(tmpdir(), 'photoncloud-paths-')));
after(() => rmSync(top, { recursive: true }));

/** `app` is what a workload may write to; `host` has a secret that it must not get. */
function machine(): { app: string; host: string } {
  const own = mkdtempSync(join(top, 'case-'));
  const app = join(own, 'app');
  const host = join(own, 'host');
  for (const directory of [app, host, join(app, 'cache')]) mkdirSync(directory, { mode: 0o755 });
  writeFileSync(join(host, 'env'), 'KEY=host\n', { mode: 0o600 });
  writeFileSync(join(app, 'cache/env'), 'KEY=app\n', { mode: 0o600 });
  return { app, host };
}

const found = (path: string, ceiling?: Ceiling, kind: PathUse['kind'] = 'write') =>
  withHostPath({ kind, path, field: 'volumes' }, ceiling, (opened) => Promise.resolve(opened));

test('a link is followed only in a directory of the system, downwards, or to public files for reading', () => {
  const cases: [directory: string, target: string, isReadOnly: boolean, isFollowed: boolean][] = [
    ['/var', '/run', false, true],
    ['/', '/data', false, true],
    ['/etc', '/usr/share/zoneinfo/UTC', true, true],
    ['/srv/app', '/srv/app/releases/2', false, true],
    ['/etc/pki/tls/certs', '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem', true, true],
    ['/srv/app', '/usr/share/zoneinfo', false, false],
    ['/srv/app', '/', true, false],
    ['/srv/app', '/srv/app2', true, false],
    ['/etc/ssl/certs', '/etc/shadow', true, false],
    ['/dev/dri', '/dev/sda', false, false],
  ];
  for (const [path, target, isReadOnly, isFollowed] of cases) {
    assert.equal(mayFollow({ path, isClosed: true }, target, isReadOnly), isFollowed, `${path} → ${target}`);
    assert.equal(mayFollow({ path, isClosed: false }, target, isReadOnly), false);
  }
});

test('a link out of its directory is refused at any place in the path, and the advice names the real path', async () => {
  const { app, host } = machine();
  symlinkSync(host, join(app, 'absolute'));
  symlinkSync('../host', join(app, 'relative'));
  symlinkSync('relative', join(app, 'chain'));
  symlinkSync('../host/env', join(app, 'last'));
  for (const path of ['absolute/env', 'relative/env', 'chain/env', 'last'])
    await assert.rejects(readEnvFile(join(app, path), undefined), (error: PhotonError) => {
      assert.match(error.message, /is a symbolic link that an app or another user may have made/);
      return error.explain().includes(`name the real path in the service: ${host}/env.`);
    });
  await assert.rejects(found(`/proc/${process.pid}/root/etc`), /is a symbolic link/);
});

test('a link that stays below its directory is followed, unless other users can write there', async () => {
  const { app } = machine();
  symlinkSync('cache', join(app, 'current'));
  symlinkSync('loop', join(app, 'loop'));
  assert.deepEqual(await readEnvFile(join(app, 'current/env'), undefined), { KEY: 'app' });
  await assert.rejects(found(join(app, 'loop')), /too many symbolic links/);
  chmodSync(app, 0o1777);
  await assert.rejects(readEnvFile(join(app, 'current/env'), undefined), /is a symbolic link/);
});

test('`..` means what it means in a grant, even after a link', async () => {
  const { app, host } = machine();
  symlinkSync(join(host, 'below'), join(app, 'link'));
  assert.equal((await found(`${app}/link/../cache`)).real, join(app, 'cache'));
});

test('a swap after the check changes nothing', async () => {
  const { app, host } = machine();
  const path = join(app, 'cache');
  const seen = await withHostPath({ kind: 'write', path, field: 'volumes' }, undefined, ({ held }) => {
    renameSync(path, join(app, 'old'));
    symlinkSync(host, path);
    return Promise.resolve([path, held].map((directory) => readFileSync(join(directory, 'env'), 'utf8')));
  });
  assert.deepEqual(seen, ['KEY=host\n', 'KEY=app\n']);
});

test('only a path whose directories all belong to the system is fixed', async () => {
  const paths = ['/', '/etc', '/etc/passwd', '/dev/null', machine().app];
  assert.deepEqual(await Promise.all(paths.map(async (path) => (await found(path)).isFixed)), [
    true,
    true,
    true,
    true,
    false,
  ]);
});

test('the ceiling holds behind links, and may name a link itself', async () => {
  const { app } = machine();
  const named = join(app, 'current');
  const real = join(app, 'cache');
  mkdirSync(named, { mode: 0o755 });
  symlinkSync('cache', join(app, 'link'));
  await assert.rejects(found(join(app, 'link'), [`write:${named}`]), {
    facts: { rule: 'host_access', value: `write:${real}` },
  });
  await assert.rejects(found(join(app, 'link'), [`read:${app}/link`]), { code: 'policy_refused' });
  await assert.rejects(readEnvFile(join(real, 'env'), []), { code: 'policy_refused' });
  for (const allowed of [app, real, join(app, 'link')])
    assert.equal((await found(join(app, 'link'), [`write:${allowed}`])).real, real);
});

test('env_file is no FIFO, no endless file, and no hard link in a directory of other users', async () => {
  const { app, host } = machine();
  execFileSync('mkfifo', ['-m', '600', join(app, 'fifo')]);
  await assert.rejects(readEnvFile(join(app, 'fifo'), undefined), /not a regular file/);
  truncateSync(join(app, 'cache/env'), 2 ** 36);
  await assert.rejects(readEnvFile(join(app, 'cache/env'), undefined), /larger than 2 MiB/);
  chmodSync(app, 0o777);
  linkSync(join(host, 'env'), join(app, 'env'));
  await assert.rejects(readEnvFile(join(app, 'env'), undefined), /hard link/);
  await assert.rejects(
    readEnvFile(join(app, 'missing'), undefined),
    /env_file: \S+missing does not exist on this node/,
  );
});

test('a device counts only under the name that the kernel gives it', async () => {
  const stats = statSync('/dev/null');
  const names = ['/dev/null', '/dev/dri/card0', '/dev/net/tun', '/srv/app/null'];
  assert.deepEqual(await Promise.all(names.map((real) => isRealDevice({ real, stats }))), [true, false, false, false]);
});

test('a missing directory is created with its parents, but not behind an untrusted link or beyond the ceiling', async () => {
  const { app, host } = machine();
  const create = (path: string, ceiling?: Ceiling, kind: PathUse['kind'] = 'write') =>
    withHostPath({ kind, path, field: 'volumes', creates: true }, ceiling, ({ stats }) =>
      Promise.resolve(stats.isDirectory()),
    );
  symlinkSync(host, join(app, 'link'));
  symlinkSync(join(host, 'new'), join(app, 'dangling'));
  await assert.rejects(create(join(app, 'link/new')), /is a symbolic link/);
  await assert.rejects(create(join(app, 'dangling')), /is a symbolic link/);
  await assert.rejects(create(join(host, 'new/below'), [`write:${app}`]), { code: 'policy_refused' });
  await assert.rejects(create(join(host, 'new'), [`read:${host}`], 'read'), { code: 'policy_refused' });
  await assert.rejects(create(join(host, 'new/app.sock')), /does not exist/);
  await assert.rejects(found(join(host, 'new')), /does not exist/);
  assert.deepEqual(readdirSync(host), ['env']);
  assert.equal(await create(join(app, 'new/below'), [`write:${app}/new/below`]), true);
});
