import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { maintain } from './maintenance.ts';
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

test('the search for damage keeps none of the paths that a forged snapshot lacks', async (t) => {
  const scratch = await createScratch('restic-lost');
  t.after(() => scratch.close());
  const program = join(scratch.dir, 'restic');
  const script = `case "$*" in
    *version*) echo restic 0.18.0;;
    *repair*) yes '  file "/${'x'.repeat(1000)}": removed missing content' | head -n 200000;;
    *) echo '[{"id":"12345678","time":"2026-01-01T00:00:00Z","paths":[]}]';;
  esac`;
  await writeFile(program, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const repository = { target: 'local', path: 'web', storage: { type: 'directory', location: scratch.dir } } as const;
  const restic = new Restic(repository, { password: 'secret' }, { program });

  const beforeKib = process.resourceUsage().maxRSS;
  assert.deepEqual(await maintain(restic, { work: 'recheck', damaged: ['12345678'] }), { damaged: ['12345678'] });
  const grownMib = (process.resourceUsage().maxRSS - beforeKib) / 1024;
  assert.ok(grownMib < 150, `${grownMib} MiB for an output of 200 MB`);
});
