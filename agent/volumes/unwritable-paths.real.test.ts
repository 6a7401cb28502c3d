// Needs root, and the programs of acl.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { basename } from 'node:path';
import { test } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { noteTarget } from './low-disks.ts';
import { findUnwritablePaths } from './unwritable-paths.ts';

test('a path is unwritable only if its owner, its mode and its ACL let no user of the containers write', async (t) => {
  const own = await ownDirectory('run', 'unwritable');
  t.after(() => rmSync(own, { recursive: true }));
  const dir = `${own}/paths`;
  mkdirSync(dir);
  const script = `for name in root user group given open shared acl acl-read; do mkdir -m 755 $name; touch $name/old; done
    mkdir empty; touch file; mkfifo fifo
    chown 1000 user; chmod 775 group shared; chown 200033 given; chmod 777 open; chgrp 300100 shared
    setfacl -m u:201000:rwx acl; setfacl -m u:201000:rx,u:1000:rwx acl-read`;
  execFileSync('sh', ['-ec', script], { cwd: dir });
  const sources = [...readdirSync(dir).sort(), 'missing'].map((name) => `${dir}/${name}`);

  const found = await findUnwritablePaths(
    sources,
    async () => ({ uid: 200_000, gid: 300_000 }),
    undefined,
    `${own}/agent`,
    [],
  );
  assert.deepEqual(
    found?.map(({ path }) => basename(path)),
    ['acl-read', 'file', 'group', 'root', 'user'],
  );
  assert.deepEqual(await findUnwritablePaths(sources, async () => undefined, undefined, `${own}/agent`, []), []);
  assert.equal(
    await findUnwritablePaths(sources, () => Promise.reject(new Error('no Docker')), undefined, `${own}/agent`, []),
    undefined,
  );
});

test('a path keeps its owner if it has volumes or backups, or if an app could replace a directory above it', async (t) => {
  const dir = await ownDirectory('run', 'unwritable');
  t.after(() => rmSync(dir, { recursive: true }));
  const names = ['plain/a/etc', 'given/a/etc', 'acl/a/etc', 'pool', 'pool/media', 'data', 'data/backups'];
  const script = `umask 022; for name; do mkdir -p $name; touch $name/old; done
    chown 200000 given; setfacl -m u:201000:rwx acl; ln -s data/backups link`;
  execFileSync('sh', ['-ec', script, 'sh', ...names], { cwd: dir });
  const dataDir = `${dir}/agent`;
  await noteTarget(dataDir, { target: 'near', storage: { type: 'directory', location: `${dir}/link` }, path: 'db/0' });

  const sources = names.map((name) => `${dir}/${name}`);
  const remap = { uid: 200_000, gid: 300_000 };
  const found = await findUnwritablePaths(sources, async () => remap, undefined, dataDir, [`${dir}/pool/`]);
  assert.deepEqual(
    found?.map(({ keepsOwner }) => keepsOwner),
    [false, true, true, true, false, true, true],
  );
});
