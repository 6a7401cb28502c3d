// Certificates that live for two minutes, renewed under load.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { servedSerial, startFront } from './https.ts';

const host = 'shop.example';
/** Between the requests of one client. */
const paceMs = 25;

test('with one node down, the others renew their certificates without a failed handshake', async (t) => {
  const front = await startFront({ name: 'https-renewal', firstHost: 176 }, 120);
  const { acme, cluster, passedOn } = front;
  t.after(() => cluster.stop());
  assert.equal((await front.deploy('web', { routes: [{ host }] })).code, 0);
  await front.reaches(host, 'valid');
  await cluster.killNode('node-1');
  passedOn.clear();
  // Without a renewal the certificate expires, and a request fails.
  const load = async ({ ip }: { ip: string }): Promise<number> => {
    const serial = await servedSerial(ip, host, acme.root);
    let requests = 0;
    for (let renewed = 0; renewed < 20; requests++) {
      if ((await servedSerial(ip, host, acme.root)) !== serial) renewed++;
      await sleep(paceMs);
    }
    return requests;
  };
  const requests = await Promise.all(cluster.agents.slice(1).map(load));
  assert.deepEqual(passedOn, new Set([`${host} node-2`, `${host} node-3`]));
  t.diagnostic(`handshakes: ${requests.join(' and ')}`);
});
