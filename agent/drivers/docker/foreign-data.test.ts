// Which containers of other programs keep an app from starting.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import type Docker from 'dockerode';
import { ForeignDataFinder } from './foreign-data.ts';

test('once an app has run on a directory, only its predecessor or a database there prevents its start', async (t) => {
  const path = mkdtempSync('/tmp/photoncloud-writers-');
  t.after(() => rmSync(path, { recursive: true }));
  const startBeside = (service: string, used: string[]): Promise<void> => {
    const labels = { 'com.docker.compose.container-number': '1', 'com.docker.compose.service': service };
    const other = { Names: ['/other'], State: 'running', Labels: labels, Mounts: [{ Source: path, Destination: '/data', RW: true }] };
    const docker = { listContainers: async () => [other] } as unknown as Docker;
    return new ForeignDataFinder(docker, { clusterId: 'demo' }).refuseWriters([{ source: path, path }], 'home-media-player', used);
  };
  await assert.rejects(startBeside('samba', []), /container other/);
  for (const service of ['samba', '']) await startBeside(service, [path]);
  await assert.rejects(startBeside('media_player', [path]), /container other/);
  writeFileSync(`${path}/PG_VERSION`, '18');
  await assert.rejects(startBeside('samba', [path]), /container other/);
});
