// Which containers of other programs keep an app from starting, and which of their files the agent reports.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import type Docker from 'dockerode';
import { ForeignDataFinder } from './foreign-data.ts';

test('once an app has run on a directory, only its predecessor or a database there prevents its start', async (t) => {
  const path = mkdtempSync('/tmp/photoncloud-writers-');
  t.after(() => rmSync(path, { recursive: true }));
  const startBeside = (service: string, used: string[]): Promise<void> => {
    const labels = { 'com.docker.compose.container-number': '1', 'com.docker.compose.service': service };
    const other = {
      Names: ['/other'],
      State: 'running',
      Labels: labels,
      Mounts: [{ Source: path, Destination: '/data', RW: true }],
    };
    const docker = { listContainers: async () => [other] } as unknown as Docker;
    return new ForeignDataFinder(docker, { clusterId: 'demo' }).refuseWriters(
      [{ source: path, path }],
      'home-media-player',
      used,
    );
  };
  await assert.rejects(startBeside('samba', []), /container other/);
  for (const service of ['samba', '']) await startBeside(service, [path]);
  await assert.rejects(startBeside('media_player', [path]), /container other/);
  writeFileSync(`${path}/PG_VERSION`, '18');
  await assert.rejects(startBeside('samba', [path]), /container other/);
});

test("the files of a container are those that exist within the node's policy; if that is unknown, all within it", async (t) => {
  const path = mkdtempSync('/tmp/photoncloud-files-');
  const { PATH } = process.env;
  t.after(() => {
    process.env['PATH'] = PATH;
    rmSync(path, { recursive: true });
  });
  writeFileSync(`${path}/compose.yaml`, '');
  const labels = {
    'container-number': '1',
    service: 'web',
    'project.working_dir': path,
    'project.config_files': 'compose.yaml,gone.yaml,.,/etc/passwd',
  };
  const Labels = Object.fromEntries(Object.entries(labels).map(([key, value]) => [`com.docker.compose.${key}`, value]));
  const inspected = { inspect: async () => ({ Config: {}, HostConfig: {}, NetworkSettings: {}, State: {} }) };
  const docker = {
    listNetworks: async () => [],
    listVolumes: async () => ({ Volumes: [] }),
    listContainers: async () => [{ Names: ['/web'], Labels }],
    getContainer: () => inspected,
    getImage: () => inspected,
  } as unknown as Docker;
  const filesWithin = async (ceiling?: string[]): Promise<string[] | undefined> =>
    (
      await new ForeignDataFinder(docker, { clusterId: 'demo', ceiling }).containers({
        directory: path,
        projects: [],
        sources: [],
      })
    )[0]?.files;
  assert.deepEqual(await filesWithin(), [`${path}/compose.yaml`, '/etc/passwd']);
  assert.deepEqual(await filesWithin([`read:${path}`]), [`${path}/compose.yaml`]);
  // As the timeout ends it.
  writeFileSync(`${path}/stat`, '#!/bin/sh\nkill $$\n', { mode: 0o755 });
  process.env['PATH'] = path;
  assert.deepEqual(await filesWithin([`read:${path}`]), [`${path}/compose.yaml`, `${path}/gone.yaml`, path]);
});

test('a path that cannot be opened may have data, and is marked as unreadable', async (t) => {
  const path = mkdtempSync('/tmp/photoncloud-paths-');
  t.after(() => rmSync(path, { recursive: true }));
  symlinkSync('loop', `${path}/loop`);
  const docker = { listVolumes: async () => ({ Volumes: [] }), listContainers: async () => [] } as unknown as Docker;

  const sources = [path, `${path}/missing`, `${path}/loop`];
  const found = await new ForeignDataFinder(docker, { clusterId: 'demo' }).find({
    directory: '/',
    projects: [],
    sources,
  });
  assert.deepEqual(found, [
    { source: path, is_empty: false, writers: [], uses: [] },
    { source: `${path}/loop`, is_empty: false, is_unreadable: true, writers: [], uses: [] },
  ]);
});

test("a container's share is reported with its device, and without its options", async () => {
  const Labels = { 'com.docker.compose.container-number': '1', 'com.docker.compose.service': 'web' };
  const Mounts = ['nas', 'plain'].map((Name) => ({ Name, Destination: `/${Name}`, RW: true }));
  const Options = { type: 'cifs', device: '//nas/films', o: 'password=hunter2' };
  const inspected = { inspect: async () => ({ Config: {}, HostConfig: {}, NetworkSettings: {}, State: {} }) };
  const docker = {
    listNetworks: async () => [],
    listVolumes: async () => ({ Volumes: [{ Name: 'nas', Options }, { Name: 'plain' }] }),
    listContainers: async () => [{ Names: ['/web'], Labels: { ...Labels, 'com.docker.compose.project': 'a' }, Mounts }],
    getContainer: () => inspected,
    getImage: () => inspected,
  } as unknown as Docker;
  const [found] = await new ForeignDataFinder(docker, { clusterId: 'demo' }).containers({
    directory: '/a',
    projects: ['a'],
    sources: [],
  });
  assert.deepEqual(found?.written, [
    { source: 'nas', target: '/nas', device: '//nas/films' },
    { source: 'plain', target: '/plain' },
  ]);
});
