// The freezer on real cgroups, of each version that this machine has. A process replaces the container.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempDisposableSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Unit } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';
import { CgroupFreezer } from './freezer.ts';

const root = '/sys/fs/cgroup';
const unified = existsSync(`${root}/unified`) ? `${root}/unified` : root;
const hierarchies = {
  2: [unified],
  ...(existsSync(`${root}/freezer`) && { 1: [unified, `${root}/freezer`] }),
};

/** Maps its file for writing, and then repeats its input. */
const program = `
import mmap, sys
file = open(sys.argv[1], 'r+b')
mapping = mmap.mmap(file.fileno(), 0)
for line in sys.stdin: print(line, flush=True)`;

async function startUnit(t: TestContext, roots: readonly string[], fileName: string) {
  const id = randomBytes(32).toString('hex');
  const directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-freezer-'));
  const file = join(directory.path, fileName);
  writeFileSync(file, 'content');

  const child = spawn('python3', ['-c', program, file]);
  const groups = roots.map((hierarchy) => join(hierarchy, id));
  for (const group of groups) mkdirSync(group);
  for (const group of groups) writeFileSync(`${group}/cgroup.procs`, String(child.pid));
  const ask = (): Promise<unknown> => {
    child.stdin.write('?\n');
    return once(child.stdout, 'data');
  };

  const labels = { cluster: 'c', node: 'n', service: 'web', instance: 'web-0', revision: '1' };
  const unit: Unit = { id, labels, state: 'running', pid: child.pid ?? 0, startedAt: 1 };
  const units = [unit];
  const freezer = new CgroupFreezer({ clock: systemClock, list: async () => units });
  const group = await freezer.groupOf(['web-0']);
  t.after(async () => {
    group.thaw();
    child.kill('SIGKILL');
    await once(child, 'exit');
    for (const path of groups) rmdirSync(path);
    directory.remove();
  });

  await ask();
  return { ask, device: statSync(file).dev, freezer, group, unit, units };
}

for (const [version, roots] of Object.entries(hierarchies)) {
  test(`with version ${version}, a frozen process responds after a thaw by the command or by the agent`, async (t) => {
    const { ask, freezer, group } = await startUnit(t, roots, 'data');
    const [file = '', ...args] = group.thawCommand;
    assert.match(args.join(' '), version === '1' ? /freezer\.state/ : /cgroup\.freeze/);
    assert.equal(freezer.wasFrozenSince('web/web-0', 0), false);

    for (const thaw of [() => execFileSync(file, args), () => group.thaw()]) {
      await group.freeze();
      const response = ask();
      assert.deepEqual([group.countFrozen(), freezer.wasFrozenSince('web/web-0', Date.now())], [1, true]);
      thaw();
      await response;
      assert.equal(group.countFrozen(), 0);
    }
    assert.equal(freezer.wasFrozenSince('web/web-0', 0), true);
    assert.equal(freezer.wasFrozenSince('web/web-0', Date.now() + 1), false);
  });
}

test("a writable mapping counts only on the given devices, and not if it is SQLite's index", async (t) => {
  const { device, group } = await startUnit(t, hierarchies[2], 'data');
  const sqlite = await startUnit(t, hierarchies[2], 'app.db-shm');
  await group.freeze();

  assert.equal(await group.mapsFilesOn([device]), true);
  assert.equal(await group.mapsFilesOn([device + 1]), false);
  assert.equal(await sqlite.group.mapsFilesOn([device]), false);
});

test('a restart of a unit is a change of its group', async (t) => {
  const { group, unit, units } = await startUnit(t, hierarchies[2], 'data');
  assert.equal(await group.hasChanged(), false);

  units[0] = { ...unit, startedAt: 2 };
  assert.equal(await group.hasChanged(), true);
});
