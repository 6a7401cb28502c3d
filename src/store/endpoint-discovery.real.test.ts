import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { startEtcd } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { systemClock } from '#platform/time/clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { systemRandom } from '#platform/random.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { StoreAccess } from './etcd/access.ts';
import { openEtcd } from './etcd/client.ts';
import { openMirror } from './mirror.ts';
import { EndpointDiscovery } from './endpoint-discovery.ts';
import { TestLog } from './testing/helpers.ts';
import { TlsPin } from './tls-pin.ts';

test('a failure to find the store is logged once, and as an error if an operator must act', async () => {
  const clock = new SimulatedClock();
  const log = new TestLog();
  let asked = 0;
  const find = (): Promise<never> =>
    Promise.reject(
      new PhotonError(++asked < 3 ? 'api_unreachable' : 'identity_revoked', `request ${asked}`, { next: 'Join again' }),
    );
  const { contact } = new EndpointDiscovery({
    endpoints: ['http://10.0.0.1:2379'],
    find,
    tls: new TlsPin(undefined, 'demo'),
    clock,
    random: seededRandom(1),
    log,
  }).connection();
  contact?.onSilence?.(undefined);
  await clock.advance(300_000);
  contact?.onClose?.();
  assert.ok(asked > 5);
  assert.deepEqual(
    log.lines.slice(1).map(({ level, message }) => [level, message.slice(-21)]),
    [
      ['info', 'request 1. Join again'],
      ['error', 'request 3. Join again'],
    ],
  );
});

test('a client of a plaintext store that now requires certificates finds the new endpoints; its lease survives, its watch misses nothing', async () => {
  const certificates = new StoreCertificates('demo');
  const { certFile, keyFile, caFile } = certificates.tls();
  const plain = `http://127.0.0.1:${await freePort()}`;
  const secure = [`https://127.0.0.1:${await freePort()}`];
  const tls = [`--cert-file=${certFile}`, `--key-file=${keyFile}`, `--trusted-ca-file=${caFile}`, '--client-cert-auth'];
  const urls = [`--listen-client-urls=${plain},${secure[0]}`, `--advertise-client-urls=${secure[0]}`];
  const etcd = await startEtcd({ args: [...urls, ...tls] });
  const access = new StoreAccess('demo', {
    endpoints: secure,
    ...certificates.write('controller', { kind: 'controller' }),
  });
  const files = certificates.write('node', { kind: 'node', name: 'a' });
  const identity = {
    ca: readFileSync(caFile, 'utf8'),
    cert: readFileSync(files.certFile, 'utf8'),
    key: readFileSync(files.keyFile, 'utf8'),
  };
  const log = new TestLog();
  const kept: string[] = [];
  let asked = 0;
  const discovery = new EndpointDiscovery({
    endpoints: [plain],
    find: async () => (++asked === 1 ? undefined : secure),
    save: async (endpoints) => void kept.push(...endpoints),
    tls: new TlsPin(undefined, 'demo'),
    clock: systemClock,
    random: systemRandom,
    log,
  });
  const store = openEtcd({ ...discovery.connection(), identity: () => identity });
  const key = keyOf('demo', 'node-report', 'a');
  const mirror = openMirror(store, [key], { clock: systemClock, random: systemRandom, log });
  const seen: string[] = [];
  mirror.onChange(({ changes }) => void seen.push(...changes.map(({ after }) => after?.value ?? '')));
  let keepAlive: NodeJS.Timeout | undefined;
  try {
    await mirror.ready;
    const lease = await store.leaseGrant(600);
    const put = (value: string) => store.transact([], [{ type: 'put', key, value, lease }]);
    await put('before');
    await access.apply(await access.plan([{ kind: 'controller' }, { kind: 'node', name: 'a' }]));
    await access.turnOn();
    // It needs no permission, so its success does not show that the store accepts other calls.
    keepAlive = setInterval(() => void store.leaseKeepAlive(lease).catch(() => undefined), 500);
    await assert.rejects(put('refused'), { code: 'store_denied' });
    assert.ok((await store.leaseKeepAlive(lease)) > 0);
    const write = () =>
      put('after').then(
        () => true,
        () => false,
      );
    await waitFor('a successful write', write);
    assert.ok((await store.leaseKeepAlive(lease)) > 0);
    await waitFor('the last change', () => seen.at(-1) === 'after');
    assert.deepEqual(seen, ['before', 'after']);
    assert.deepEqual([asked, kept], [2, secure]);
    const warned = log.lines.filter(({ level }) => level === 'warn').map(({ message }) => message);
    assert.match(
      warned.join('\n'),
      /^the store has refused all calls for 2 s.*requires a user, but none is configured.*\nthe store has moved$/s,
    );
  } finally {
    clearInterval(keepAlive);
    mirror.close();
    await store.close();
    access.close();
    await etcd.stop();
    certificates.close();
  }
});
