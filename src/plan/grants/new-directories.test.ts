import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isScratch, mayCreate, mountPointOfUnit, mountPointsIn, unmountedAbove } from './new-directories.ts';

test('no directory takes the place of a socket, a device, or a file that needs no grant', () => {
  for (const path of ['/etc/timezone', '/var/run/docker.sock', '/dev/ttyUSB0', '/sys/fs/cgroup/x'])
    assert.deepEqual([mayCreate(path, '/srv/a'), mayCreate('/srv/a', path)], [false, false], path);
  for (const path of ['/srv/app', '/dev/shm/app', '/devel']) assert.ok(mayCreate(path, path), path);
});

test('a path below a mount point of fstab is found only while that is not mounted', () => {
  const expected = mountPointsIn(`# /dev/sdc /old ext4
UUID=1 / ext4 defaults 0 1
/swapfile none swap sw
  nas:/films\t/mnt/my\\040films/ nfs noauto`);
  assert.deepEqual(expected, ['/', '/mnt/my films']);
  assert.equal(unmountedAbove(['/srv/a', '/mnt/my films/new'], expected, []), '/mnt/my films');
  assert.equal(unmountedAbove(['/mnt/my films/new'], expected, ['/mnt/my films']), undefined);
  assert.equal(unmountedAbove(['/mnt/my films2'], expected, []), undefined);
});

test('a mount unit names its mount point, and a masked one has none', () => {
  assert.equal(mountPointOfUnit('[Mount]\nWhat=nas:/films\n#Where=/old\nWhere = /mnt/my films/\n'), '/mnt/my films');
  assert.equal(mountPointOfUnit(''), undefined);
});

test('a directory below /tmp or /run is scratch, unless it is on a disk that a boot only unmounts', () => {
  const mounted = ['/', '/tmp', '/run', '/run/lock', '/dev/shm', '/tmp/disk', '/run/user/1000'];
  for (const path of ['/tmp/cache', '/tmp/disk2', '/run/app/sockets', '/run/lock/app', '/dev/shm/app'])
    assert.ok(isScratch(path, mounted), path);
  for (const path of [
    '/srv/tmp/a',
    '/tmpfiles/a',
    '/var/tmp/a',
    '/tmp/disk',
    '/tmp/disk/a',
    '/run/user/1000/a',
    '/run/media/anna/disk',
  ])
    assert.ok(!isScratch(path, mounted), path);
});
