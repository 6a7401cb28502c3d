import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lostPoolOf, unionMountsIn } from './unions.ts';

function mountOf(device: string, root: string, point: string, name = 'photoncloud-pool-bulk') {
  return unionMountsIn(`90 30 ${device} ${root} ${point} rw,nosuid shared:5 - fuse.mergerfs ${name} rw,user_id=0\n`);
}

const union = mountOf('0:50', '/', '/mnt/photoncloud/bulk');
const volume = mountOf('0:50', '/photos/_data', '/data');

test('a container has lost its pool once that is unmounted, even if it is mounted again', () => {
  const ofDocker = mountOf('0:50', '/photos/_data', '/var/lib/docker/volumes/photos/_data');
  const remounted = mountOf('0:51', '/', '/mnt/photoncloud/bulk');
  assert.equal(lostPoolOf(volume, [...union, ...ofDocker], ['/data']), undefined);
  assert.equal(lostPoolOf(volume, ofDocker, ['/data']), 'bulk');
  assert.equal(lostPoolOf(volume, [...remounted, ...ofDocker], ['/data']), 'bulk');
  assert.equal(lostPoolOf(mountOf('0:50', '/', '/my\\040films'), [], ['/my films/']), 'bulk');
});

test('a pool below a volume, and any other union, stops no container', () => {
  assert.equal(lostPoolOf(mountOf('0:50', '/', '/host/mnt/photoncloud/bulk'), [], ['/host']), undefined);
  assert.equal(lostPoolOf(mountOf('0:50', '/films', '/data', 'disk1:disk2'), [], ['/data']), undefined);
});

test("a container that mounts / keeps running, although it sees Docker's mounts of other apps' volumes", () => {
  const ofDocker = mountOf('0:50', '/photos/_data', '/host/var/lib/docker/volumes/photos/_data');
  assert.equal(lostPoolOf(ofDocker, [], ['/host']), undefined);
  assert.equal(lostPoolOf([...ofDocker, ...volume], [], ['/host', '/data']), 'bulk');
});

test('a volume loses its pool even if it is inside another volume, or its target is a symlink', () => {
  assert.equal(lostPoolOf(mountOf('0:50', '/films', '/data/films'), [], ['/data', '/data/films']), 'bulk');
  assert.equal(lostPoolOf(volume, [], ['/link']), 'bulk');
});
