import assert from 'node:assert/strict';
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type Docker from 'dockerode';
import type { Apis } from './requests.ts';
import { prepareWorkingDirectory, resolveWorkingDirectory } from './working-directory.ts';

/** Creates a machine with the directory `outside`, and the root of a container whose `link` names that directory. */
async function setUp(t: TestContext) {
  const machine = await mkdtemp(join(tmpdir(), 'podman-'));
  t.after(() => rm(machine, { recursive: true }));
  const root = join(machine, 'root');
  const outside = join(machine, 'outside');
  for (const directory of [root, outside, join(root, 'data')]) await mkdir(directory);
  const links = { link: outside, above: '../outside', loop: 'loop', volume: '/data', 'data/hidden': '/elsewhere' };
  for (const [name, target] of Object.entries(links)) await symlink(target, join(root, name));
  await writeFile(join(root, 'file'), '');
  const apis = { libpod: () => Promise.resolve(root) } as object as Apis;
  return { apis, outside, root };
}

function containerIn(path: string): Docker.ContainerInspectInfo {
  const mounts = [
    { Type: 'volume', Destination: '/data' },
    // Podman compares neither of these with the working directory.
    { Type: 'volume', Destination: 'above' },
    { Type: 'tmpfs', Destination: '/link' },
  ];
  return { Id: 'abc', Config: { WorkingDir: path }, Mounts: mounts } as Docker.ContainerInspectInfo;
}

test('a working directory is resolved inside the container, up to a volume', async (t) => {
  const { apis, outside } = await setUp(t);
  const expected = {
    '/link/x': `${outside}/x`,
    '/above/x': '/outside/x',
    '/data/../../outside/x': '/outside/x',
    '/data/hidden': '/data/hidden',
    '/volume/hidden': '/data/hidden',
    '/loop': undefined,
  };
  for (const [path, resolved] of Object.entries(expected))
    assert.equal(await resolveWorkingDirectory(apis, containerIn(path)), resolved, path);
});

test('a container whose working directory has a symlink or .. is replaced, and nothing is created', async (t) => {
  const { apis, outside } = await setUp(t);
  for (const path of ['/link/x', '/above/x', '/../outside/x', '/data/../../outside/x'])
    await assert.rejects(prepareWorkingDirectory(apis, containerIn(path)), { code: 'unit_broken' }, path);
  assert.deepEqual(await readdir(outside), []);
});

test('a missing working directory is created, and an impossible one is explained', async (t) => {
  const { apis, root } = await setUp(t);
  await prepareWorkingDirectory(apis, containerIn('/new/app'));
  assert.deepEqual(await readdir(join(root, 'new')), ['app']);
  await assert.rejects(prepareWorkingDirectory(apis, containerIn('/file/app')), /a part of it is no directory/);
  await assert.rejects(prepareWorkingDirectory(apis, containerIn('/loop')), /too many symlinks/);
});
