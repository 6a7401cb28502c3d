// Restores of single files into a directory in use, with real restic in its sandbox. Needs root.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { dirname } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { ReadIdRemap } from '#agent/core/engines.ts';
import type { Progress } from '#agent/volumes/orders/handler.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import type { IdRemap } from '#plan/volumes/id-remap.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { backupHandlers } from './index.ts';
import { mergeFiles, type Trees } from './merge-files.ts';
import { runOnPaths, type Shown } from './sandbox.ts';
import { appDirectory } from './testing/app-directory.ts';

/** An app with the directory `data`. `outside` is beside it, and must stay as it is. */
function appOn(t: TestContext, readIdRemap?: ReadIdRemap) {
  const { context, newOrder, root, sh } = appDirectory(t);
  if (readIdRemap) context.readIdRemap = readIdRemap;
  sh('mkdir ../outside; echo secret >../outside/file');

  const handlers = backupHandlers(context, context, context.copies);
  const run = async (task: 'backup' | 'restore', more: Partial<VolumeOrder> = {}): Promise<Progress> => {
    const order = newOrder(task, more);
    return (await handlers[task]?.run({ order, signal: t.signal, report: () => undefined })) ?? {};
  };
  return {
    root,
    sh,
    backUp: async (): Promise<string> => (await run('backup')).snapshot?.id ?? assert.fail('no snapshot'),
    restore: (path: string, fallbacks: string[] = [], more: Partial<VolumeOrder> = {}) =>
      run('restore', { step: 'prepare', path: { in_volume: path, fallbacks }, ...more }),
    /** Returns each file below a directory with its content, and each symlink with its target. */
    files: (directory = '.'): string[] =>
      sh(
        `cd ${directory}; find . -type l -printf '%P->%l\\n' -o -type f -printf '%P=' -exec cat {} ';' | LC_ALL=C sort`,
      )
        .split('\n')
        .filter(Boolean),
  };
}

/** Calls `after` each time that one of these functions of the file system has returned, until the test ends. */
function afterCalls(t: TestContext, names: readonly ('link' | 'lstat' | 'rename')[], after: () => unknown): void {
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  for (const name of names) {
    const original: (from: Buffer, to: never) => Promise<unknown> = fs[name];
    t.mock.method(fs, name, (from: Buffer, to: never) => original(from, to).finally(after));
  }
  syncBuiltinESMExports();
}

function preferPrograms(t: TestContext, directory: string): void {
  const programs = process.env['PATH'];
  t.after(() => (process.env['PATH'] = programs));
  process.env['PATH'] = `${directory}:${programs}`;
}

const treesIn = (root: string): Trees => ({
  restored: `${root}/restored`,
  live: `${root}/data`,
  kept: (use) => use(`${root}/kept`),
});

for (const release of ["the system's", 'the latest'])
  test(`with ${release} restic, a deleted file returns alone from the newest backup that has it, with its owners and modes`, async (t) => {
    if (release === 'the latest') preferPrograms(t, dirname(condaProgram('restic')));
    const app = appOn(t);
    const name = String.raw`[a]* ?\ ä`;
    app.sh(`mkdir -m 750 up; echo one >'up/${name}'; echo other >'up/ab c ä'; chmod 640 up/*; chown -R 33:34 up`);
    const oldest = await app.backUp();
    app.sh(`echo two >'up/${name}'`);
    const older = await app.backUp();
    app.sh('rm -r up; echo newer >new');
    await app.backUp();

    await assert.rejects(app.restore(`/up/${name}`), { code: 'not_found' });
    await assert.rejects(app.restore('/up/*', [older]), /: it is not in the backup of \S+Z or in 1 earlier one/);
    const { restored_path: result, snapshot } = await app.restore(`/up/${name}`, [older, oldest]);
    assert.deepEqual([snapshot?.id, result], [older, { has_changed: true, kept_in: [] }]);
    assert.deepEqual(app.files(), ['new=newer', `up/${name}=two`]);
    assert.equal(app.sh("stat -c '%a %u:%g' up up/*; stat -c %h up/*"), '750 33:34\n640 33:34\n1\n');
    assert.equal(app.sh('ls -A .. | grep -c -e scratch -e outdated || true'), '0\n');
  });

for (const release of ["the system's", 'the latest'])
  test(`with ${release} restic and userns-remap, a file gets the right owner from a backup with any kind of ids`, async (t) => {
    if (release === 'the latest') preferPrograms(t, dirname(condaProgram('restic')));
    const remap = { uid: 100_000, gid: 100_000 };
    let current: IdRemap | undefined;
    const app = appOn(t, async () => current);

    const cases = [
      { backup: 'of a machine without userns-remap', savedWith: undefined, saved: 70, restored: 100_070 },
      { backup: 'that 2.0.0 has made here', savedWith: undefined, saved: 100_070, restored: 100_070 },
      { backup: 'of a file of a container', savedWith: remap, saved: 100_070, restored: 100_070 },
      { backup: 'of a file of the machine', savedWith: remap, saved: 1000, restored: 1000 },
    ];
    for (const { backup, restored, saved, savedWith } of cases) {
      current = savedWith;
      app.sh(`echo saved >file; chown ${saved}:${saved} . file`);
      await app.backUp();

      current = remap;
      app.sh('rm file');
      await app.restore('/file');
      assert.equal(app.sh('stat -c %u:%g file'), `${restored}:${restored}\n`, `the backup ${backup}`);
    }
  });

test('if no backup is early enough, the advice has no --to, which --path excludes', async (t) => {
  const app = appOn(t);
  app.sh('echo saved >file');
  await app.backUp();

  await assert.rejects(app.restore('/file', [], { at: '2001-01-01T00:00:00Z' }), (error: PhotonError) => {
    assert.match(error.explain(), /has no backup of 2001.* or earlier\. See: photoncloud-ctl backup list$/);
    return true;
  });
});

test('a directory is merged: newer files stay, and replaced ones are kept outside the volume', async (t) => {
  const app = appOn(t);
  app.sh(`mkdir -p up/sub up/gone; for name in same sub/changed gone/file typed ../top; do echo saved >up/$name; done
    echo saved >up/"$(printf '\\377')"`);
  await app.backUp();
  app.sh(`cd up; rm -r gone typed "$(printf '\\377')"; mkdir typed
    for name in new sub/changed typed/file ../top; do echo later >$name; done`);

  const { kept_in: [kept = '', other] = [] } = (await app.restore('/up')).restored_path ?? {};
  const restored = ['gone/file', 'same', 'sub/changed', 'typed', '\ufffd'].map((name) => `up/${name}=saved`);
  assert.deepEqual(app.files(), ['top=later', 'up/new=later', ...restored].sort());
  assert.deepEqual([app.files(kept), other], [['up/sub/changed=later', 'up/typed/file=later'], undefined]);
  assert.equal(app.sh(`stat -c %a ${kept}`), '700\n');
  assert.deepEqual((await app.restore('/up')).restored_path, { has_changed: false, kept_in: [] });
});

test('no symlink of the volume or of the backup, and no path, leads a restore out of the volume', async (t) => {
  const app = appOn(t);
  const outside = `${app.root}/outside`;
  app.sh(`mkdir dir; echo saved >dir/file; echo saved >file; echo saved >pipe; ln -s ${outside} link`);
  await app.backUp();
  app.sh(`rm -r dir file link pipe; ln -s ${outside} dir; ln -s ${outside}/file file; mkdir link; mkfifo pipe`);

  await assert.rejects(app.restore('/dir/file'), /"dir" on the way to it is now a symlink/);
  for (const path of ['/link/file', '/../outside/file']) await assert.rejects(app.restore(path), { code: 'not_found' });
  const [kept] = (await app.restore('/')).restored_path?.kept_in ?? [];
  assert.deepEqual(app.files(), ['dir/file=saved', 'file=saved', `link->${outside}`, 'pipe=saved']);
  assert.deepEqual(app.files(kept), [`dir->${outside}`, `file->${outside}/file`]);
  assert.deepEqual(app.files(outside), ['file=secret']);
});

test('an app that swaps a directory for a symlink after any check gets nothing written or moved outside', async (t) => {
  let afterCheck = (): unknown => undefined;
  afterCalls(t, ['lstat'], () => afterCheck());

  for (const swapAt of [1, 2, 3, 4]) {
    const { files, root, sh } = appOn(t);
    sh('mkdir -p dir ../restored/dir ../kept; echo later >dir/file; echo saved >../restored/dir/file');
    let checks = 0;
    afterCheck = () => (checks += 1) === swapAt && sh('mv dir moved; ln -s ../outside dir');

    await mergeFiles(treesIn(root), [Buffer.from('dir'), Buffer.from('file')], t.signal).catch(() => undefined);
    assert.ok(checks >= swapAt);
    assert.deepEqual(files('../outside'), ['file=secret']);
  }
});

test('a file that is replaced is never absent, even if it is now a directory', async (t) => {
  const { files, root, sh } = appOn(t);
  sh(`mkdir typed ../restored ../kept; echo later | tee file typed/inner
    echo saved | tee ../restored/file ../restored/typed`);
  const absent: string[] = [];
  afterCalls(t, ['link', 'rename'], () =>
    absent.push(...['file', 'typed'].filter((name) => !existsSync(`${root}/data/${name}`))),
  );

  await mergeFiles(treesIn(root), [], t.signal);
  assert.deepEqual(absent, []);
  assert.deepEqual(files(), ['file=saved', 'typed=saved']);
  assert.deepEqual(files('../kept'), ['file=later', 'typed/inner=later']);
});

test('a file that the app saves by a rename after any step of its replacement is not lost', async (t) => {
  let afterStep = (): unknown => undefined;
  afterCalls(t, ['link', 'lstat', 'rename'], () => afterStep());

  for (const saveAt of [1, 2, 3]) {
    const { files, root, sh } = appOn(t);
    sh('mkdir ../restored ../kept; echo later >file; echo saved >../restored/file');
    let steps = 0;
    afterStep = () => (steps += 1) === saveAt && sh('echo newest >new; mv new file');

    await mergeFiles(treesIn(root), [], t.signal);
    assert.deepEqual([files(), files('../kept')], [['file=saved'], ['file=newest']]);
  }
});

test('if the exchange of two files fails, the present one is still replaced and kept', async (t) => {
  const { files, root, sh } = appOn(t);
  sh('mkdir ../restored ../kept ../bin; ln -s /bin/false ../bin/perl; echo later >file; echo saved >../restored/file');
  preferPrograms(t, `${root}/bin`);

  await mergeFiles(treesIn(root), [], t.signal);
  assert.deepEqual([files(), files('../kept')], [['file=saved'], ['file=later']]);
});

test('if the program that exchanges two files is killed afterwards, they are not exchanged back', async (t) => {
  const { files, root, sh } = appOn(t);
  sh(`mkdir ../bin ../restored ../kept; echo later >file; echo saved >../restored/file
    printf '%s\\n' '#!/bin/sh' '/usr/bin/perl "$@"; kill $$' >../bin/perl; chmod +x ../bin/perl`);
  preferPrograms(t, `${root}/bin`);

  await mergeFiles(treesIn(root), [], t.signal);
  assert.deepEqual([files(), files('../kept')], [['file=saved'], ['file=later']]);
});

test('a file of a database is refused, and a directory returns without its databases and says so', async (t) => {
  const app = appOn(t);
  app.sh(`mkdir -p pg/global; echo 17 >pg/PG_VERSION; echo saved >pg/global/pg_control; echo saved >note
    for name in app deleted; do sqlite3 $name.db 'CREATE TABLE rows (n)'; done; echo saved >app.db-wal`);
  await app.backUp();
  app.sh(
    `rm note deleted.db app.db-wal; echo later >pg/global/pg_control; sqlite3 app.db 'INSERT INTO rows VALUES (1)'`,
  );

  for (const path of ['/app.db', '/app.db-wal', '/deleted.db', '/pg', '/pg/global/pg_control'])
    await assert.rejects(app.restore(path), /belongs to a database/, path);
  assert.equal((await app.restore('/')).problem, 'it leaves out 3 databases: /pg, /app.db, /deleted.db');
  assert.equal(app.sh("ls; cat pg/global/*; sqlite3 app.db 'SELECT n FROM rows'"), 'app.db\nnote\npg\nlater\n1\n');
});

test('a stopped server is left out even beside a running one', async (t) => {
  const app = appOn(t);
  app.sh(`for version in 17 18; do
    mkdir -p $version/global; echo $version >$version/PG_VERSION; echo saved >$version/global/pg_control
  done; touch 18/postmaster.pid`);
  await app.backUp();
  app.sh('echo later | tee */global/pg_control');

  assert.equal((await app.restore('/')).problem, 'it leaves out 2 databases: /18, /17');
  assert.equal(app.sh('cat */global/pg_control'), 'later\nlater\n');
});

test('the files of LevelDB, RocksDB and Bolt count as databases, and files with similar names do not', async (t) => {
  const app = appOn(t);
  const boltHeader = String.raw`\0\0\0\0\0\0\0\0\4\0\0\0\0\0\0\0\355\332\14\355\2\0\0\0`;
  app.sh(`mkdir level plain; echo MANIFEST-000002 >level/CURRENT; printf '${boltHeader}' >bolt; truncate -s 16K bolt
    echo saved | tee level/000003.log plain/CURRENT plain/other.db`);
  await app.backUp();
  app.sh('echo later | tee level/000003.log plain/*; truncate -s 32K bolt');

  for (const path of ['/bolt', '/level', '/level/000003.log'])
    await assert.rejects(app.restore(path), /belongs to a database/, path);
  assert.equal((await app.restore('/')).problem, 'it leaves out 2 databases: /bolt, /level');
  assert.equal(app.sh('cat level/*.log plain/*; stat -c %s bolt'), 'later\nsaved\nsaved\n32768\n');
});

test('a directory returns from a snapshot of release 2.0.0, without its database', async (t) => {
  const app = appOn(t);
  // The paths, flags and tags of that release. They must not follow the code.
  const volume = `/volumes/${`${app.root}/data`.replaceAll('/', '%2f')}`;
  const script = `export RESTIC_PASSWORD=secret RESTIC_REPOSITORY=/target/web TMPDIR=/target
    restic init --no-cache
    restic backup --no-cache --host=photoncloud --force --tag=order=b1 --tag=sqlite -- ${volume} /sqlite`;
  app.sh(`mkdir -p up ../copies${volume}/up; echo saved | tee up/changed up/deleted
    sqlite3 up/app.db 'CREATE TABLE rows (n)'; cp up/app.db ../copies${volume}/up`);
  const shown = Object.entries({ data: volume, copies: '/sqlite', target: '/target' }).map(([name, path]): Shown => {
    const directory = `${app.root}/${name}`;
    return { path, open: (use) => use({ held: directory, real: directory }) };
  });
  await runOnPaths(['sh', '-ec', script], [], { shown, signal: t.signal });
  app.sh('rm up/deleted up/app.db; echo later >up/changed');

  const { problem, snapshot } = await app.restore('/up');
  assert.deepEqual([snapshot?.content, problem], ['sqlite', 'it leaves out 1 database: /up/app.db']);
  assert.deepEqual(app.files(), ['up/changed=saved', 'up/deleted=saved']);
});

test('a symlink of the backup does not replace a directory that now has a database', async (t) => {
  const app = appOn(t);
  app.sh('mkdir up; ln -s elsewhere up/state');
  await app.backUp();
  app.sh("rm up/state; mkdir -p up/state/sub; sqlite3 up/state/sub/app.db 'CREATE TABLE rows (n)'");

  for (const path of ['/', '/up/state'])
    await assert.rejects(app.restore(path), /would replace the directory of the database \/up\/state\/sub\/app\.db/);
  assert.equal(app.sh('ls up/state/sub'), 'app.db\n');
});
