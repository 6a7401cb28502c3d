import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resolveRun } from '#model/apps/run.ts';
import type { Run } from '#model/core/generated.ts';
import { encodeVariables } from '#model/secrets/secrets.ts';
import { hasRoom, secretFilesOf, unitSecretsOf, variablesOf } from './files-and-variables.ts';

const mountsOf = (run: Run): string[] =>
  unitSecretsOf(resolveRun({ image: 'app:1', ...run }), '/m').mounts.map(({ source, target }) => `${source} ${target}`);

test('a container mounts the directory only for files that change, and if it has no other mount there', () => {
  const secrets = [{ name: 'a' }, { name: 'b', target: '/run/secrets/tls/b', on_change: 'signal' as const }];
  assert.deepEqual(mountsOf({ secrets: [{ name: 'a' }, { name: 'v', env: 'V' }] }), ['/m/file-1 /run/secrets/a']);
  assert.deepEqual(mountsOf({ secrets }), ['/m/files /run/secrets']);
  const volumes = [{ source: 'data', target: '/var/run/secrets/data' }];
  assert.deepEqual(mountsOf({ secrets, volumes }), ['/m/file-0 /run/secrets/tls/b', '/m/file-1 /run/secrets/a']);
});

test('no target leads out of the directory of its instance', () => {
  for (const target of ['../../etc/cron.d/a', '/run/secrets/../a', '.', 'a/..', '/run/secrets2/a'])
    for (const run of [{ image: 'app:1' }, { driver: 'process' as const }])
      assert.equal(
        secretFilesOf(resolveRun({ ...run, secrets: [{ name: 'a', target, on_change: 'none' }] }))[0]?.path,
        'file-0',
        target,
      );
});

test('a secret with variables is no file, and sets only those that the record lists', () => {
  const use = { name: 'a', variables: { A: '0'.repeat(16) } };
  assert.deepEqual(mountsOf({ secrets: [use] }), []);
  assert.deepEqual(variablesOf([{ use, value: encodeVariables({ A: 'two\nlines', LD_PRELOAD: '/evil.so' }) }]), {
    A: 'two\nlines',
  });
  for (const value of [Buffer.from('swordfish'), encodeVariables({ B: 'b' }), encodeVariables({ A: 'a\0b' })])
    assert.throws(() => variablesOf([{ use, value }]), { message: 'the secret a has no variable A' });
});

test('secrets leave a tenth of the space and of the inodes to the machine', () => {
  const stats = { bsize: 4096, blocks: 100, bavail: 11, files: 100, ffree: 10 };
  assert.deepEqual(
    [hasRoom(stats, 4096), hasRoom(stats, 4097), hasRoom({ ...stats, ffree: 9 }, 1)],
    [true, false, false],
  );
  assert.ok(hasRoom({ ...stats, files: 0, ffree: 0 }, 1), 'a tmpfs without a limit');
});
