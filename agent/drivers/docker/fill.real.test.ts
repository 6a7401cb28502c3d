import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import Docker from 'dockerode';
import { Archives } from '#agent/volumes/archives.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { checkLink } from '#plan/stacks/git-tree.ts';
import { fillContainerBody } from './container-spec.ts';
import { VolumeFills } from './fill.ts';
import { DockerVolumes } from './volumes.ts';

test('a failed or interrupted fill leaves nothing and is repeated, but never into a volume that an app may have', async (t) => {
  const top = mkdtempSync(join(tmpdir(), 'photoncloud-fill-'));
  t.after(() => rmSync(top, { recursive: true }));
  const handle = await startPrivateDocker();
  t.after(() => handle.stop());
  await ensureBenchImage(handle);
  const docker = new Docker({ socketPath: handle.socketPath });
  const archives = new Archives(join(top, 'archives'));
  const { cluster: clusterId, node: nodeId } = unitSpec({}).labels;
  const fills = new VolumeFills(
    docker,
    new DockerVolumes(docker, { clusterId, nodeId, forFiles: docker, host: () => Promise.resolve(hostname()) }),
    archives,
  );
  const fill = async (bytes: Buffer, isSent = true): Promise<void> => {
    const content = sha256Hex(bytes);
    const sentFor = { stack: 'shop', slot: 'shop-db/0' };
    if (isSent) await archives.add({ volume: 'sent', sha256: content, bytes: bytes.length }, Readable.from([bytes]));
    const volumes = [{ source: 'sent', target: '/data', readOnly: false, content, sentFor }];
    await fills.fromArchives(unitSpec({ image: benchImage, volumes }));
  };
  const left = async () => [
    await docker.listContainers({ all: true }),
    (await docker.listVolumes()).Volumes.map(({ Name }) => Name),
  ];
  mkdirSync(join(top, 'data'));
  writeFileSync(join(top, 'data/file'), Buffer.alloc(100_000));
  const archive = execFileSync('tar', ['-cC', top, 'data']);

  await assert.rejects(fill(archive, false), {
    next: /stack deploy shop\. .* without the data that the app wrote, .* release shop-db\/0$/,
  });
  await assert.rejects(fill(archive.subarray(0, 50_000)), /fill the volume sent/);
  assert.deepEqual(await left(), [[], []]);
  // `checkLink` must refuse exactly the symlinks that Docker refuses.
  const link = join(top, 'linked/data/link');
  mkdirSync(dirname(link), { recursive: true });
  const linked = (target: string): Promise<void> => {
    rmSync(link, { force: true });
    symlinkSync(target, link);
    return fill(execFileSync('tar', ['-cC', join(top, 'linked'), 'data']));
  };
  await assert.rejects(linked('../../file'), /invalid symlink/);
  assert.throws(() => checkLink('/mounted/link', '../../file', '/mounted'), /more than one level/);
  await linked('../file');
  checkLink('/mounted/link', '../file', '/mounted');
  await docker.getVolume('sent').remove();
  await fill(archive);
  assert.deepEqual(await left(), [[], ['sent']]);

  // Docker may end the creation of a container long after the agent's timeout, and an app may have the volume by then.
  const name = `photoncloud-fill-${sha256Hex('sent').slice(0, 24)}`;
  const file = join((await docker.getVolume('sent').inspect()).Mountpoint, 'file');
  writeFileSync(file, 'of the app');
  await docker.createContainer({
    name,
    ...fillContainerBody(unitSpec({ image: benchImage }), { source: 'sent', target: '/a/data' }),
  });
  await fill(archive);
  assert.deepEqual([await left(), readFileSync(file, 'utf8')], [[[], ['sent']], 'of the app']);

  // As after a crash of the agent during a fill.
  await docker.createVolume({ Name: `${name}.slot-0` });
  await fill(archive);
  assert.deepEqual([await left(), readFileSync(file).length], [[[], ['sent']], 100_000]);

  // The answer is lost, and Docker creates the volume only after the agent has cleaned up.
  await docker.getVolume('sent').remove();
  const lost = t.mock.method(docker, 'createContainer', () => Promise.reject(new Error('socket hang up')));
  await assert.rejects(fill(archive), /fill the volume sent/);
  lost.mock.restore();
  await docker.createContainer(lost.mock.calls[0]?.arguments[0] as Docker.ContainerCreateOptions);
  await fill(archive);
  assert.deepEqual([await left(), readFileSync(file).length], [[[], ['sent']], 100_000]);

  // A user has created a volume with that name since the crash.
  await docker.getVolume('sent').remove();
  for (const Name of ['sent', `${name}.slot-0`]) await docker.createVolume({ Name });
  writeFileSync(file, 'of a user');
  await fill(archive);
  assert.deepEqual([await left(), readFileSync(file, 'utf8')], [[[], ['sent']], 'of a user']);

  // A running container writes to an empty volume while Docker copies the files of the image.
  await docker.createVolume({ Name: 'used' });
  const used = (await docker.getVolume('used').inspect()).Mountpoint;
  const create = docker.createContainer.bind(docker);
  t.mock.method(docker, 'createContainer', (options: Docker.ContainerCreateOptions) => {
    writeFileSync(join(used, 'hosts'), 'of the app');
    return create(options);
  });
  await fills.fromImage(
    unitSpec({ image: benchImage, volumes: [{ source: 'used', target: '/etc', readOnly: false }] }),
  );
  assert.deepEqual([readdirSync(used), readFileSync(join(used, 'hosts'), 'utf8')], [['hosts'], 'of the app']);
});
