import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Docker from 'dockerode';
import type { DriverOpts } from '#model/volumes/network-volumes.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { engineError } from './api/errors.ts';
import { MountTargets, type MountTargetsOptions } from './mount-targets.ts';
import { NetworkVolumes } from './network-volumes.ts';

test('neither the options of a share nor its password can turn it into a bind mount', async () => {
  const volumes = new NetworkVolumes({} as Docker, { clusterId: 'demo', nodeId: 'a' });
  const provide = (change: Partial<DriverOpts>): Promise<void> => {
    const driverOpts: DriverOpts = { type: 'cifs', device: '/etc', ...change };
    const spec = { volumes: [{ source: 'nas', target: '/nas', readOnly: false, driverOpts }] } as UnitSpec;
    return volumes.provide(spec, { SECRET: 'x,bind' }, () => assert.fail('it has created a container'));
  };
  await assert.rejects(provide({ o: 'rw,bind' }), /must not contain bind/);
  await assert.rejects(provide({ o: 'credx=/root/file' }), /must not contain credx/);
  await assert.rejects(provide({ device: '--fstab=/srv/mine' }), /must not begin with a hyphen/);
  await assert.rejects(provide({ password_env: 'SECRET' }), /a password with a comma/);
});

test('the error of a failed mount has its cause, but not the password', () => {
  const message = 'failed to mount local volume: mount //nas/a:/x, data: user=tv,password=a: b: permission denied';
  const error = engineError({ statusCode: 500, json: { message } }, 'start it');
  assert.match(error.message, /user=tv,password=\*\*\*: permission denied$/);
  assert.equal(error.cause, undefined);
});

test('with an old runc, nothing is mounted inside a share, whose links the agent cannot read', async (t) => {
  t.mock.method(process as { getuid: () => number }, 'getuid', () => 0);
  const start = (version: string, target: string): Promise<void> => {
    const targets = new MountTargets({
      docker: {
        version: async () => ({ Components: [{ Name: 'runc', Version: version }] }),
        listContainers: async () => [],
      },
      mounts: { withLayers: (_id: string, _layers: string[], use: (root: string) => unknown) => use('/nonexistent') },
      storage: { layersOf: async () => [] },
      volumes: { directoryOf: async () => undefined },
    } as unknown as MountTargetsOptions);
    const container = {
      Id: 'a',
      Config: { Labels: {}, WorkingDir: '' },
      State: { Status: 'created' },
      HostConfig: { Tmpfs: { [target]: '' } },
      Mounts: [{ Name: 'photoncloud-share-1.slot-0', Source: '/nonexistent/_data', Destination: '/nas' }],
    };
    return targets.forStart(container as unknown as Docker.ContainerInspectInfo, () => Promise.resolve());
  };
  await assert.rejects(start('1.1.15', '/nas/cache'), /is inside the shared volume at \/nas/);
  await start('1.1.15', '/cache');
  await start('1.3.3', '/nas/cache');
});
