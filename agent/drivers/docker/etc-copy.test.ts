// e2e/machines/attacks/grants/user-files.real.test.ts has the containers themselves.
import assert from 'node:assert/strict';
import {
  chmod,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import type Docker from 'dockerode';
import { replaceDirectories, replaceLinkedUserFiles } from './etc-copy.ts';

async function scratch(t: TestContext): Promise<string> {
  const directory = await mkdtemp(`${tmpdir()}/etc-copy-`);
  t.after(() => rm(directory, { recursive: true }));
  return directory;
}

test('after its directories are replaced, a copy of /etc has its files, and an open directory is no part of it', async (t) => {
  const volume = await scratch(t);
  const copy = `${volume}/_data`;
  const oddName = Buffer.from(`${copy}/\xff`, 'latin1');
  await mkdir(`${copy}/app`, { recursive: true });
  await chmod(`${copy}/app`, 0o1770);
  await writeFile(`${copy}/app/settings`, 'changed by the app');
  await writeFile(oddName, 'odd');
  await symlink(volume, `${copy}/outside`);
  await mkdir(`${copy}.next/of-an-interrupted-start`, { recursive: true });
  await using top = await open(copy);
  await using inner = await open(`${copy}/app`);

  await replaceDirectories(copy);

  for (const { fd } of [top, inner]) await assert.rejects(symlink('/proc', `/proc/self/fd/${fd}/target`));
  assert.equal(await readFile(`${copy}/app/settings`, 'utf8'), 'changed by the app');
  assert.equal(await readFile(oddName, 'utf8'), 'odd');
  assert.equal(await readlink(`${copy}/outside`), volume);
  assert.equal((await stat(`${copy}/app`)).mode & 0o7777, 0o1770);
  assert.equal((await readdir(copy)).length, 3);
  assert.deepEqual(await readdir(volume), ['_data']);
});

test("a symlink as a container's /etc makes the agent write no file of the machine", async (t) => {
  const layer = await scratch(t);
  const ofMachine = await scratch(t);
  await symlink(ofMachine, `${layer}/etc`);
  await mkdir(layer + ofMachine, { recursive: true });
  await writeFile(`${layer}${ofMachine}/passwd`, 'app::0:0::/:/bin/sh');
  const found = {
    Config: { User: 'app', Healthcheck: { Test: ['CMD', 'true'] } },
    HostConfig: { Tmpfs: { '/etc': '' } },
    Mounts: [],
  } as unknown as Docker.ContainerInspectInfo;
  const linkAt = (path: string): Promise<string | undefined> => readlink(`${layer}/${path}`).catch(() => undefined);

  const outcome = await replaceLinkedUserFiles(found, { root: layer, upper: layer }, linkAt).catch(String);

  assert.deepEqual(await readdir(ofMachine), []);
  assert.match(String(outcome), /\/etc is a symlink/);
});
