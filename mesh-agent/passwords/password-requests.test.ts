import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '#testing/scratch.ts';
import { reservedService } from '#model/network/rules.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';

/** Of `wonderland`, with the lowest cost. */
const account = 'alice:$2y$04$abcdefghijklmnopqrstuujZkTwHUiJ9XdZPwKfcfDo7dMp5DjlTu';

test('a connection that Caddy has left unused at first serves checks, also for an app without instances', async (t) => {
  const mesh = await Mesh.create();
  t.after(() => mesh.close());
  const port = await freePort();
  await mesh.service('web', { protocol: 'tcp', ports: { tcp: 8080 } });
  await mesh.placeIdentity(reservedService);
  await mesh.place({ name: reservedService, upstreams: [{ service: 'web', port }] });
  await mesh.start({ detectMs: 10 });

  const socket = connect(port, '127.0.0.1').setEncoding('latin1');
  t.after(() => socket.destroy());
  const check = async (authorization: string): Promise<string | undefined> => {
    const fields = `host: web\r\nx-photoncloud-accounts: ${account}\r\nauthorization: ${authorization}`;
    socket.write(`GET /?photoncloud-password HTTP/1.1\r\n${fields}\r\n\r\n`);
    const [response] = (await once(socket, 'data')) as [string];
    return /^X-Photoncloud-Password: (\w+)/m.exec(response)?.[1];
  };
  await sleep(200);

  assert.equal(await check(`Basic ${btoa('alice:wonderland')}`), 'right');
  for (const wrong of [`Basic ${btoa('alice:')}`, `Basic ${btoa('alice')}`, `Bearer ${btoa('alice:wonderland')}`, ''])
    assert.equal(await check(wrong), 'wrong', wrong);
});
