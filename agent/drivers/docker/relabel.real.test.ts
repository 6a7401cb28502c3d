// The SELinux labels of bind mounts. A kernel without SELinux stores them too, but its engine names no label, so the
// test does.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type Docker from 'dockerode';
import type { Ceiling } from '#agent/grants/host-paths.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { ContainerMounts } from './mounts.ts';
import type { DockerVolumes } from './volumes.ts';

const shared = 'system_u:object_r:container_file_t:s0';
const own = `${shared}:c1,c2`;
const top = mkdtempSync(join(tmpdir(), 'photoncloud-labels-'));
after(() => rmSync(top, { recursive: true }));

/** `app` has symlinks to `host`, which no grant covers. */
function machine(): { app: string; host: string } {
  const base = mkdtempSync(join(top, 'case-'));
  const app = join(base, 'app');
  const host = join(base, 'host');
  for (const directory of [join(app, 'below'), host]) {
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'file'), '');
  }
  symlinkSync(host, join(app, 'directory'));
  symlinkSync(join(host, 'file'), join(app, 'link'));
  return { app, host };
}

const labelOf = (path: string): string => spawnSync('stat', ['--format=%C', path], { encoding: 'utf8' }).stdout.trim();

/** Creates a container with this mount, and returns what the agent does before its start. */
async function created(
  volume: Partial<UnitSpec['volumes'][number]>,
  MountLabel = own,
  ceiling?: Ceiling,
): Promise<() => Promise<void>> {
  const mounts = new ContainerMounts({
    owner: top,
    ceiling,
    volumes: {} as DockerVolumes,
    readIdRemap: () => Promise.resolve(undefined),
    log: silentLog,
  });
  const spec = unitSpec({ volumes: [{ source: '', target: '/data', readOnly: true, ...volume }] });
  const Labels = await mounts.forCreate(spec, ({ container }) => Promise.resolve(container?.labels));
  return () => mounts.relabel({ Config: { Labels }, MountLabel } as Docker.ContainerInspectInfo);
}

test('a directory and all below it get the label, and nothing that a symlink there leads to', async () => {
  const { app, host } = machine();
  await (await created({ source: app, relabel: 'shared' }))();
  assert.deepEqual([app, join(app, 'below/file')].map(labelOf), [shared, shared]);
  await (await created({ source: join(app, 'below/file'), relabel: 'private' }))();
  assert.deepEqual([app, join(app, 'below/file')].map(labelOf), [shared, own]);
  for (const path of [host, join(host, 'file')]) assert.doesNotMatch(labelOf(path), /container/);
});

test('without SELinux, or without relabel, no label changes', async () => {
  const { app } = machine();
  await (await created({ source: app, relabel: 'shared' }, ''))();
  await (await created({ source: app }))();
  assert.doesNotMatch(labelOf(app), /container/);
});

test('a system directory, a path that the node may only read, and one that an app has replaced by a symlink are refused', async () => {
  const { app, host } = machine();
  await assert.rejects(await created({ source: '/mnt', relabel: 'shared' }), /the machine needs the labels of \/mnt/);
  await assert.rejects(await created({ source: app, relabel: 'shared' }, own, [`read:${app}`]), {
    code: 'policy_refused',
  });
  const start = await created({ source: join(app, 'below'), relabel: 'shared' });
  rmSync(join(app, 'below'), { recursive: true });
  symlinkSync(host, join(app, 'below'));
  await assert.rejects(start, /is a symbolic link/);
  for (const path of [app, host]) assert.doesNotMatch(labelOf(path), /container/);
});
