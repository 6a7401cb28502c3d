// Targets that accept no further byte, with real restic, rclone, sshd and S3. Needs root.
import assert from 'node:assert/strict';
import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, type TestContext, test } from 'node:test';
import { startSftp } from '#controller/backups/testing/sftp.ts';
import type { TargetKeys } from '#model/backups/backups.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { BackupStorage } from '#model/core/generated.ts';
import { shortageOf } from '#plan/volumes/disk-space.ts';
import { runProgram } from '#platform/system/exec.ts';
import { IndexStale } from '#platform/system/expired-backups.ts';
import { maintain } from '#platform/system/maintenance.ts';
import { Restic } from '#platform/system/restic.ts';
import { systemClock } from '#platform/time/clock.ts';
import { createDisk, type Disk } from '#testing/disk.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { type RunningS3, s3Keys, startS3 } from '#testing/servers/s3.ts';
import { Rclones } from './rclone.ts';
import { measureSftp } from './target-space.ts';

const megabyte = 2 ** 20;
const rclones = new Rclones(systemClock);
let scratch: Scratch;
let disk: Disk;
let s3: RunningS3;
let sftp: Awaited<ReturnType<typeof startSftp>>;

before(async () => {
  [scratch, disk, s3] = await Promise.all([createScratch('full-target'), createDisk(), startS3()]);
  sftp = await startSftp(scratch);
});
after(async () => {
  rclones.close();
  await Promise.all([scratch?.close(), disk?.remove(), s3?.stop()]);
});

function freeBytes(): number {
  const { bavail, bfree, bsize } = statfsSync(disk.path);
  assert.equal(bavail, 0);
  return bfree * bsize;
}

/** Creates a repository with three backups. Each has a file of its own, and they share another one. */
async function withBackups(storage: BackupStorage, keys: TargetKeys, program: string) {
  const repository = { target: 'far', storage, path: randomBytes(4).toString('hex') };
  const files = `${scratch.dir}/${repository.path}`;
  const direct = new Restic(repository, { ...keys, password: 'secret' }, { program });
  const restic = storage.type === 'directory' ? direct : direct.through(rclones.serverOf(repository, keys, 'full'));
  await direct.open('write');
  mkdirSync(files);
  writeFileSync(`${files}/shared`, randomBytes(megabyte));

  let content = Buffer.alloc(0);
  const backUp = async (): Promise<string> => {
    content = randomBytes(2 * megabyte);
    writeFileSync(`${files}/own`, content);
    return (await restic.backup([files])).id;
  };
  const forget = [await backUp(), await backUp()];
  const saved = await backUp();
  const savedSum = hash('sha256', content);
  return {
    restic,
    backUp,
    deleteExpired: (newest = saved) => maintain(restic, { work: 'delete_expired', expired: { saved: newest, forget } }),
    assertRestorable: async (): Promise<void> => {
      assert.deepEqual(
        (await restic.snapshots()).map(({ id }) => id),
        [saved],
      );
      assert.equal(hash('sha256', await restic.read(saved, `${files}/own`)), savedSum);
    },
  };
}

/** Fills the disk to its last block, until the test ends. */
async function fillDisk(t: TestContext): Promise<void> {
  t.after(() => rmSync(`${disk.path}/filler`, { recursive: true }));
  const script = `mkdir "$1" && cd "$1" && fallocate -l 4G large; n=0; while echo >$((n += 1)); do :; done`;
  await runProgram('sh', ['-c', script, 'sh', `${disk.path}/filler`]);
}

/** Returns the S3 server behind a quota. While that is `exceeded`, only the deletion of a pack ends it. */
async function withQuota(t: TestContext) {
  const quota = { state: 'free' as 'free' | 'fits_one_pack' | 'exceeded' | 'exceeded_by_versions' };
  const { hostname, pathname, port } = new URL(s3.location);
  const proxy = createServer((asked, response) => {
    const { headers, method, url: path = '' } = asked;
    if (method === 'DELETE' && path.includes('/data/') && quota.state === 'exceeded') quota.state = 'free';
    if (method === 'PUT' && quota.state.startsWith('exceeded')) {
      asked.resume().once('end', () => response.writeHead(403).end('<Error><Code>QuotaExceeded</Code></Error>'));
      return;
    }
    if (method === 'PUT' && path.includes('/data/') && quota.state === 'fits_one_pack')
      quota.state = 'exceeded_by_versions';
    const passed = request({ hostname, port, method, path, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    asked.pipe(passed.on('error', () => response.destroy()));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => proxy.close().closeAllConnections());
  const location = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${pathname}`;
  return { quota, storage: { type: 's3', location } as const };
}

const leadsToDeletion = (error: PhotonError): boolean => /backup delete --expired/.test(error.explain());

for (const version of ['0.14', '0.18']) {
  const program = (): string => (version === '0.14' ? '/usr/bin/restic' : condaProgram('restic'));

  for (const type of ['directory', 'sftp'] as const)
    test(`restic ${version}: expired backups free space in a full ${type} target`, async (t) => {
      const storage = type === 'sftp' ? sftp.storageAt(disk.path) : { type, location: disk.path };
      const { assertRestorable, backUp, deleteExpired, restic } = await withBackups(storage, sftp.keys, program());
      await fillDisk(t);
      await assert.rejects(backUp(), leadsToDeletion);
      await assert.rejects(deleteExpired('00000000'), /nothing was deleted/);

      const freeBefore = freeBytes();
      await deleteExpired();
      assert.ok(freeBytes() - freeBefore > 3 * megabyte, 'also the pack that was partly in use');
      await assertRestorable();
      await backUp();
      await restic.check('content');
    });

  test(`restic ${version}: expired backups make room for the index in a bucket that is over its quota`, async (t) => {
    const { quota, storage } = await withQuota(t);
    const { assertRestorable, backUp, deleteExpired, restic } = await withBackups(storage, s3Keys, program());
    quota.state = 'exceeded';
    await assert.rejects(backUp(), leadsToDeletion);

    await deleteExpired();
    assert.equal(quota.state, 'free');
    await assertRestorable();
    await restic.check('content');
  });

  test(`restic ${version}: if deletions free nothing, the last backup is restorable, and a retry finishes`, async (t) => {
    const { quota, storage } = await withQuota(t);
    const { assertRestorable, deleteExpired, restic } = await withBackups(storage, s3Keys, program());
    quota.state = 'exceeded_by_versions';
    await assert.rejects(deleteExpired(), IndexStale);
    await assert.rejects(deleteExpired(), IndexStale, 'also for a caller that has missed the first failure');
    await assertRestorable();

    quota.state = 'free';
    await deleteExpired();
    await restic.check('content');
  });
}

test('if a repack fills the target, the packs of the remaining backup stay', async (t) => {
  const { quota, storage } = await withQuota(t);
  const { assertRestorable, deleteExpired, restic } = await withBackups(storage, s3Keys, condaProgram('restic'));
  quota.state = 'fits_one_pack';
  await deleteExpired();
  assert.equal(quota.state, 'exceeded_by_versions');
  await assertRestorable();

  quota.state = 'free';
  await restic.check('content');
});

test('an SFTP server says that its disk is almost full', async (t) => {
  const shortage = async () => shortageOf(await measureSftp(sftp.storageAt(disk.path), sftp.keys));
  assert.equal(await shortage(), undefined);
  await fillDisk(t);
  assert.equal(await shortage(), 'space');
  await assert.rejects(measureSftp(sftp.storageAt(`${disk.path}/missing`), sftp.keys));
});
