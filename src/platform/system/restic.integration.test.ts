import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch } from '#e2e/harness/scratch.ts';
import { Restic } from './restic.ts';

test('a list of snapshots with huge forged tags is not parsed', async (t) => {
  const scratch = await createScratch('restic-list');
  t.after(() => scratch.close());
  const program = join(scratch.dir, 'restic');
  const listing = `printf '[{"id":"a","time":"","paths":[],"tags":["'; head -c 40M /dev/zero | tr '\\0' x; echo '"]}]'`;
  await writeFile(program, `#!/bin/sh\n${listing}\n`, { mode: 0o755 });
  const repository = { target: 'local', path: 'web', storage: { type: 'directory', location: scratch.dir } } as const;
  const restic = new Restic(repository, { password: 'secret' }, { program });
  await assert.rejects(restic.snapshots(), /its response is too large/);
});
