// An app whose data is in a temporary directory, with what an agent needs to back that up into another one.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { BackupContext } from '#agent/backups/session.ts';
import { Copies } from '#agent/volumes/orders/copies.ts';
import { Marks } from '#agent/volumes/orders/marks.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { diskFiles } from '#platform/system/files.ts';
import { systemClock as clock } from '#platform/time/clock.ts';

/** Creates the app's directory `data` and the backup target `target` in `root`, which the end of the test deletes. */
export function appDirectory(t: TestContext) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'photoncloud-backups-')));
  t.after(() => rmSync(root, { recursive: true }));
  const source = join(root, 'data');
  const location = join(root, 'target');
  for (const directory of [source, location, join(root, 'restic-cache')]) mkdirSync(directory);

  const marks = new Marks(diskFiles, join(root, 'marks'), () => undefined);
  const usersOf = () => [];
  const access = [source, `${source}/.sqlite`, `${source}/.dump`].map((path) => `write:${path}`);
  const grantOf = () => ({ service: 'web', access });
  const copies = new Copies({ clock, named: undefined, ceiling: undefined, isRoot: true, marks, usersOf, grantOf });
  const context: Partial<BackupContext> = {
    askKeys: async () => ({ keys: { password: 'secret' }, secrets: [] }),
    clock,
    config: { data_dir: root, policy: {} } as BackupContext['config'],
    copies,
    grantOf,
    marks,
    memory: { root } as BackupContext['memory'],
    ordersOf: () => [],
    pullImage: async () => undefined,
    usersOf,
  };

  let count = 0;
  const newOrder = (task: VolumeOrder['task'], more: Partial<VolumeOrder>): VolumeOrder => ({
    node_id: 'n1',
    order_id: `order-${(count += 1)}`,
    owner: 'backup/web/0',
    task,
    volumes: [{ source, service: 'web' }],
    app: { service: 'web', slot: 0, run: { image: 'built' } },
    repository: { target: 'disk', path: 'web', storage: { type: 'directory', location } },
    ...more,
  });

  const sh = (script: string): string => execFileSync('sh', ['-ec', script], { cwd: source, encoding: 'utf8' });
  return { context: context as BackupContext, newOrder, root, sh, source };
}
