// The container of a build and its image, on a real engine behind a proxy of its socket.
import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { buildSpecOf } from '#plan/images/build-container.ts';
import { archiveOf } from '#agent/images/archive.ts';
import { SavedImages } from '#agent/images/saved-images.ts';
import { dockerClient } from './client.ts';
import { DockerEngine } from './engine.ts';
import { buildsService } from '#plan/network/addresses/service-addresses.ts';

const never = new AbortController().signal;
const place = { clusterId: 'c', nodeId: 'n' };
let handle: DockerEngineHandle;
let engine: DockerEngine;
let directory: string;

before(async () => {
  handle = await startPrivateDocker();
  await ensureBenchImage(handle);
  directory = await mkdtemp(join(tmpdir(), 'photoncloud-build-'));
  const network = { appAddr: '127.0.0.1', networkPool: '10.223.0.0/16', networkPrefix: 28 };
  engine = new DockerEngine({ ...network, ...place, socketPath: handle.agentSocketPath, filesDirectory: directory });
});
after(async () => {
  await handle?.stop();
  await rm(directory, { recursive: true, force: true });
});

async function build(use: (name: string) => Promise<void>, command: string) {
  const { name } = await engine.networks.ensure(buildsService);
  const spec = buildSpecOf({ service: 'web', slot: 0, run: { image: benchImage } }, { ...place, network: name });
  return engine.oneShots.build({ ...spec, command: ['/busybox', 'sh', '-c', command] }, {}, never, use);
}

test('a built image has the settings of its base, keeps that in use, and loads again under its id', async () => {
  const { images } = engine;
  const saved = new SavedImages(images, join(directory, 'saved'));
  let id = '';
  const { code } = await build(async (name) => {
    id = await saved.open(name, never, (content) => content.id);
    await images.adopt(id, name);
  }, 'echo built >/built');
  assert.deepEqual([code, await images.listPushed(), await readdir(directory)], [0, [id], []]);
  const base = await images.configOf(benchImage);
  const own = await images.configOf(id);
  assert.deepEqual([own.Entrypoint ?? [], own.Cmd, own.OpenStdin], [base.Entrypoint ?? [], base.Cmd, false]);
  assert.deepEqual(Object.values(own.Labels ?? {}).filter(Boolean), Object.values(base.Labels ?? {}));
  assert.equal((await images.list()).find(({ names }) => names.includes(benchImage))?.usedBy, 'cluster');

  await saved.open(id, never, async (file) => {
    const { sizes } = file;
    await images.remove([await images.localName(id)]);
    assert.deepEqual(await images.listPushed(), []);
    await images.load(id, (tag) =>
      archiveOf({ id, name: id, sizes }, tag, file.read()[Symbol.asyncIterator]() as AsyncIterator<Buffer>),
    );
  });
  assert.deepEqual(await images.listPushed(), [id]);
});

test('a failed script, and a failure after it, leave neither an image nor a container', async () => {
  const docker = dockerClient({ socketPath: handle.socketPath });
  const counts = async (): Promise<number[]> => [
    (await docker.listImages({ all: true })).length,
    (await docker.listContainers({ all: true })).length,
  ];
  const before = await counts();
  const refuse = (): Promise<void> => Promise.reject(new Error('no room'));
  assert.equal((await build(refuse, 'exit 3')).code, 3);
  await assert.rejects(build(refuse, 'echo other >/built'), /no room/);
  assert.deepEqual(await counts(), before);
});
