import assert from 'node:assert/strict';
import { test } from 'node:test';
import { idRemapOf, swappedIdMap } from './id-remap.ts';

test('only a Docker whose containers have a range of ids of their own counts as remapped', () => {
  const remapOf = (DockerRootDir: string, ...SecurityOptions: string[]) =>
    idRemapOf({ DockerRootDir, SecurityOptions });
  assert.deepEqual(remapOf('/var/lib/docker/100000.165536', 'name=userns'), { uid: 100_000, gid: 165_536 });
  assert.equal(remapOf('/srv/100000.100000', 'name=seccomp'), undefined);
  assert.equal(remapOf('/var/lib/docker/1000.1000', 'name=userns'), undefined);
});

test('a swapped map has each id once, and no empty range, which the kernel refuses', () => {
  assert.equal(
    swappedIdMap(100_000, 200_000),
    '0 100000 65536\n65536 65536 34464\n100000 0 65536\n165536 165536 34464\n',
  );
  assert.equal(swappedIdMap(65_536, 131_072), '0 65536 65536\n65536 0 65536\n');
});
