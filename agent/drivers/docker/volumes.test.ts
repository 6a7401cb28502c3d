// Which volumes count as written, with real directories, and how long a deletion may take.
import assert from 'node:assert/strict';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type Docker from 'dockerode';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { volumeLabelsOf } from './container-spec.ts';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { DockerEngine } from './engine.ts';
import { DockerVolumes } from './volumes.ts';

const name = volumeAt('shop_db', '/data');

/** A new volume with a file of its image. */
async function filledVolume(t: TestContext) {
  const top = mkdtempSync(join(tmpdir(), 'photoncloud-volumes-'));
  t.after(() => rmSync(top, { recursive: true }));
  const path = join(top, '_data');
  const listVolumes = () =>
    Promise.resolve({ Volumes: existsSync(path) ? [{ Name: name, Mountpoint: path, Labels: {} }] : [] });
  const docker = { listVolumes } as unknown as Docker;
  const volumes = new DockerVolumes(docker, {
    clusterId: 'demo',
    nodeId: 'a',
    forFiles: docker,
    host: () => Promise.resolve(hostname()),
  });
  const written = (): Promise<string[]> => volumes.withData(() => true);
  const mounts = [{ source: name, target: '/data', readOnly: false }];
  const meanwhile = await volumes.marking(mounts, () => {
    mkdirSync(path);
    writeFileSync(join(path, 'file'), 'of the image');
    return written();
  });
  return { meanwhile, path, written, createAgain: () => volumes.marking(mounts, () => Promise.resolve()) };
}

test('a volume with the files of its image is unwritten, also during its creation and with another mode', async (t) => {
  const { meanwhile, path, written } = await filledVolume(t);
  chmodSync(path, 0o700);
  assert.deepEqual([meanwhile, await written()], [[], []]);
});

test('a deleted, changed or new file counts, even after the clock was set back and in the next container', async (t) => {
  const changes = [
    (path: string) => rmSync(join(path, 'file')),
    (path: string) => appendFileSync(join(path, 'file'), 'more'),
    (path: string) => writeFileSync(join(path, 'new'), ''),
  ];
  for (const change of changes) {
    const { createAgain, path, written } = await filledVolume(t);
    const future = new Date('2100-01-01');
    utimesSync(join(path, '../photoncloud-unwritten'), future, future);
    change(path);
    await createAgain();
    assert.deepEqual(await written(), [name]);
  }
});

test('the deletion of a volume may take longer than other changes', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'photoncloud-volumes-'));
  const socketPath = join(directory, 'docker.sock');
  const timeoutMs = 500;
  const volume = JSON.stringify({ Name: name, Labels: volumeLabelsOf({ cluster: 'demo', node: 'a' }) });
  const server = createEngineServer(({ method }, response) => {
    if (method === 'DELETE') setTimeout(() => response.writeHead(204).end(), 9 * timeoutMs);
    else response.writeHead(200, { 'content-type': 'application/json' }).end(volume);
  });
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  t.after(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  const network = { appAddr: '127.0.0.1', networkPool: '10.1.0.0/16', networkPrefix: 28 };
  const engine = new DockerEngine({
    socketPath,
    timeoutMs,
    clusterId: 'demo',
    nodeId: 'a',
    filesDirectory: directory,
    ...network,
  });
  assert.equal(await engine.volumes.remove(name), true);
});
