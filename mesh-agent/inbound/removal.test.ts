import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import { defaultConfigDir, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

const removals: Record<string, (mesh: Mesh, instance: { id: string; app: number; mesh: number }) => Promise<void>> = {
  instance: (mesh) => mesh.place({ name: 'back', instances: [] }),
  'instance from a replaced service': async (mesh, instance) => {
    await mesh.place({ name: 'back', protocol: 'tcp', instances: [instance] });
    await mesh.agent.reload();
    await mesh.place({ name: 'back', protocol: 'tcp', instances: [] });
  },
  service: (mesh) => rm(join(mesh.dir, defaultConfigDir, 'back.toml')),
};

for (const [what, remove] of Object.entries(removals))
  test(`a request that ends after the removal of its ${what} reaches no program at the app's port`, async (t) => {
    const mesh = await Mesh.create('dev', new MeshClock());
    t.after(() => mesh.close());
    const instance = { id: 'back-0', app: await freePort(), mesh: await freePort() };
    const program = createServer((_request, response) => response.end()).listen(instance.app, '127.0.0.1');
    mesh.onClose(() => void program.close());
    await once(program, 'listening');
    await mesh.service('back');
    await mesh.placeIdentity('back');
    await mesh.place({ name: 'back', instances: [instance] });
    await mesh.start();
    await waitFor('the sidecar', () => mesh.agent.unready() === undefined);
    const begin = () => {
      const socket = connect(instance.mesh, '127.0.0.1');
      socket.write('POST / HTTP/1.1\r\nHost: back\r\nConnection: close\r\nContent-Length: 0\r\n');
      // The sidecar may reset the connection before the request ends.
      const response = text(socket).catch(String);
      return () => {
        socket.write('\r\n');
        return response;
      };
    };

    const late = begin();
    assert.match(await begin()(), /^HTTP\/1.1 200/);
    await remove(mesh, instance);
    await mesh.agent.reload();
    assert.doesNotMatch(await late(), /^HTTP\/1.1 200/);
  });
