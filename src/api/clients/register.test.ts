import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { prefixOf } from '#model/core/keys.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { ListedClients } from './listed.ts';
import { registerClient } from './register.ts';

test('agents accept the certificate of a program that runs for a year, such as a controller', async () => {
  const store = new MemoryStore(systemClock).client('test');
  const ports = { store, clock: systemClock, random: systemRandom, log: silentLog };
  const own = await registerClient({ ...ports, clusterId: 'demo', user: 'anna' });
  const clock = { ...systemClock, now: () => Date.now() + 366 * 86_400_000 };
  const found = await new ListedClients({ store, clock, clusterId: 'demo' }).find(fingerprintSha256(own.certPem));
  assert.equal(found?.user, 'anna');
  await own.close();
});

test('a certificate is listed again after its lease was lost, even if the store fails once', async (context) => {
  const clock = new SimulatedClock();
  const store = new MemoryStore(clock).client('test');
  const registered = registerClient({
    store,
    clock,
    random: systemRandom,
    log: silentLog,
    clusterId: 'demo',
    user: 'anna',
  });
  await clock.advance(100);
  const own = await registered;
  const listed = async () => (await store.list(prefixOf('demo', 'client-certificate'))).kvs;
  const [first] = await listed();
  await store.leaseRevoke(first?.lease ?? '');
  assert.equal((await listed()).length, 0);
  context.mock.method(store, 'transact', () => Promise.reject(new PhotonError('store_timeout', 'a new leader')), {
    times: 1,
  });
  await clock.advance(60_000);
  assert.equal((await listed()).length, 1);
  await own.close();
});
