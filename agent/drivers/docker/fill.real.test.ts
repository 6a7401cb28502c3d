import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import Docker from 'dockerode';
import { Archives } from '#agent/state/archives.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { benchImage, ensureBenchImage } from '#e2e/harness/images.ts';
import { startPrivateDocker } from '#e2e/harness/servers/dockerd.ts';
import { sha256Hex } from '#model/digest.ts';
import { fillVolumes } from './fill.ts';

test('a missing or refused archive leaves no container and no volume, and the next one fills the volume', async (t) => {
  const top = mkdtempSync(join(tmpdir(), 'photoncloud-fill-'));
  t.after(() => rmSync(top, { recursive: true }));
  const handle = await startPrivateDocker();
  t.after(() => handle.stop());
  await ensureBenchImage(handle);
  const [docker, archives] = [new Docker({ socketPath: handle.socketPath }), new Archives(join(top, 'archives'))];
  const fill = async (bytes: Buffer, isSent = true): Promise<void> => {
    const [content, sentFor] = [sha256Hex(bytes), { stack: 'shop', slot: 'shop-db/0' }];
    if (isSent) await archives.add({ volume: 'sent', sha256: content, bytes: bytes.length }, Readable.from([bytes]));
    const volumes = [{ source: 'sent', target: '/data', readOnly: false, content, sentFor }];
    await fillVolumes(docker, archives, unitSpec({ image: benchImage, volumes }));
  };
  const left = async () => [await docker.listContainers({ all: true }), (await docker.listVolumes()).Volumes.map(({ Name }) => Name)];
  mkdirSync(join(top, 'data'));
  writeFileSync(join(top, 'data/file'), Buffer.alloc(100_000));
  const archive = execFileSync('tar', ['-cC', top, 'data']);

  await assert.rejects(fill(archive, false), {
    next: /stack deploy shop\. .* without the data that the app wrote, .* release shop-db\/0$/,
  });
  await assert.rejects(fill(archive.subarray(0, 50_000)), /fill the volume sent/);
  assert.deepEqual(await left(), [[], []]);
  await fill(archive);
  assert.deepEqual(await left(), [[], ['sent']]);
});
