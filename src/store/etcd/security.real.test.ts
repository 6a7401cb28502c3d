// TLS, client certificates, users and permissions, against a real etcd. Certificates are made with openssl.
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { waitFor } from '#testing/scratch.ts';
import { startEtcd } from '#testing/etcd.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { systemClock } from '#platform/time/clock.ts';
import { systemRandom } from '#platform/random.ts';
import { PhotonError } from '#model/core/errors.ts';
import { openEtcd, type StoreOptions } from './client.ts';
import { openMirror } from '#store/mirror.ts';
import { TestLog } from '#store/testing/helpers.ts';

const code = (expected: string) => (error: unknown) => error instanceof PhotonError && error.code === expected;

describe('etcd with security', { concurrency: 2 }, () => {
  let dir = '';
  const file = (name: string): string => join(dir, name);
  before(() => {
    dir = mkdtempSync(join(tmpdir(), 'photoncloud-store-'));
    const openssl = (...args: string[]): void => void execFileSync('openssl', args, { cwd: dir, stdio: 'ignore' });
    const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
    for (const ca of ['ca', 'other-ca'])
      openssl('req', '-x509', ...key, '-keyout', `${ca}.key`, '-out', `${ca}.crt`, '-subj', `/CN=${ca}`, '-days', '2');
    writeFileSync(file('san'), 'subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth\n');
    openssl('req', ...key, '-keyout', 'leaf.key', '-out', 'leaf.csr', '-subj', '/CN=leaf');
    openssl(
      'x509',
      '-req',
      '-in',
      'leaf.csr',
      '-CA',
      'ca.crt',
      '-CAkey',
      'ca.key',
      '-CAcreateserial',
      '-out',
      'leaf.crt',
      '-days',
      '2',
      '-extfile',
      'san',
    );
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  test("TLS: without a CA file, the machine's CAs are trusted", async () => {
    const identity = { certFile: file('leaf.crt'), keyFile: file('leaf.key') };
    const etcd = await startEtcd({ tls: { ...identity, caFile: file('ca.crt'), clientCertificates: true } });
    // In a process of its own, as the other tests need a machine that does not trust this CA.
    const script = `import { openEtcd } from '${import.meta.resolve('./client.ts')}';
      const store = openEtcd(${JSON.stringify({ endpoints: etcd.endpoints, ...identity })});
      await store.get('a');
      await store.close();`;
    try {
      const env = { ...process.env, SSL_CERT_FILE: file('ca.crt') };
      await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], { env });
    } finally {
      await etcd.stop();
    }
  });

  test('TLS: needs the right CA, and a client certificate if etcd requires one', async () => {
    const tls = {
      certFile: file('leaf.crt'),
      keyFile: file('leaf.key'),
      caFile: file('ca.crt'),
      clientCertificates: true,
    };
    const etcd = await startEtcd({ tls });
    const open = async (options: Partial<StoreOptions>): Promise<unknown> => {
      const store = openEtcd({ endpoints: etcd.endpoints, ...options });
      try {
        return await store.get('a');
      } finally {
        await store.close();
      }
    };
    try {
      const identity = { certFile: tls.certFile, keyFile: tls.keyFile };
      await open({ caFile: tls.caFile, ...identity });
      const untrusted =
        /^https:\S+: get: could not reach the store \(unable to verify the first certificate\)\. etcd's certificate was not issued by/;
      const refusals: [Partial<StoreOptions>, RegExp][] = [
        [{ caFile: file('other-ca.crt'), ...identity }, untrusted],
        [identity, untrusted],
        [
          { caFile: tls.caFile },
          /\(ssl\/tls alert bad certificate\)\. etcd refuses the client certificate, or requires one: check cert_file/,
        ],
        [
          { endpoints: etcd.endpoints.map((endpoint) => endpoint.replace('https', 'http')) },
          /scheme \(http or https\) are right$/,
        ],
      ];
      await Promise.all(
        refusals.map(([options, words]) =>
          assert.rejects(open(options), (error) => {
            assert.ok(error instanceof PhotonError && error.code === 'store_unreachable', String(error));
            assert.match(error.explain(), words);
            assert.doesNotMatch(error.explain(), /Resolution note|Node\.js/);
            return true;
          }),
        ),
      );
    } finally {
      await etcd.stop();
    }
  });

  test('TLS: the certificate must name the IP address of the endpoint, also for the login with a password', async (t) => {
    const tls = { certFile: file('leaf.crt'), keyFile: file('leaf.key'), caFile: file('ca.crt') };
    const etcd = await startEtcd({ tls: { ...tls, clientCertificates: true } });
    t.after(() => etcd.stop());
    const port = Number(new URL(etcd.endpoints[0] ?? '').port);
    const relay = createServer((client) => pipeline(client, connect(port, '127.0.0.1'), client, () => undefined));
    t.after(() => void relay.close());
    await once(relay.listen(0, '127.0.0.2'), 'listening');
    const elsewhere = [`https://127.0.0.2:${(relay.address() as AddressInfo).port}`];
    const explainFailure = async (options: StoreOptions): Promise<string> => {
      const store = openEtcd({ ...tls, retryTimeoutMs: 0, ...options });
      const failure = await store.get('a').then(
        () => 'none',
        (error: PhotonError) => error.explain(),
      );
      await store.close();
      return failure;
    };

    const login = { username: 'anna', password: 'secret' };
    assert.match(await explainFailure({ endpoints: elsewhere }), /127\.0\.0\.2 is not in the cert's list/);
    assert.match(await explainFailure({ endpoints: elsewhere, ...login }), /127\.0\.0\.2 is not in the cert's list/);
    // Only etcd itself knows this.
    assert.match(await explainFailure({ endpoints: etcd.endpoints, ...login }), /not enabled/);
  });

  test('a client certificate is replaced, also by an unusable one: new connections use the latest one, and a watch misses no change', async () => {
    const certificates = new StoreCertificates('demo');
    const etcd = await startEtcd({ tls: certificates.tls() });
    const renew = (lifetimeMs?: number) => certificates.write('agent', { kind: 'node', name: 'a' }, lifetimeMs);
    const store = openEtcd({ endpoints: etcd.endpoints, ...renew(), retryTimeoutMs: 0 });
    const writer = openEtcd({ endpoints: etcd.endpoints, ...certificates.write('writer', { kind: 'controller' }) });
    const mirror = openMirror(store, ['a'], { clock: systemClock, random: systemRandom, log: new TestLog() });
    const seen: string[] = [];
    mirror.onChange(({ changes }) => void seen.push(...changes.map(({ after }) => after?.value ?? '')));
    const put = (value: string) => writer.transact([], [{ type: 'put', key: 'a', value }]);
    const refused = (words: RegExp) =>
      waitFor('the refusal', async () => {
        await assert.rejects(store.get('a'), (error) => error instanceof PhotonError && words.test(error.explain()));
        return true;
      });
    try {
      await mirror.ready;
      await put('first');
      await waitFor('the first change', () => seen.length === 1);
      const { validToDate } = new X509Certificate(readFileSync(renew(1000).certFile));
      // A connection that is opened before would outlive the certificate.
      await waitFor('the certificate to expire', () => Date.now() > validToDate.getTime() + 1000);
      await refused(/could not reach the store .*The client certificate expired at 2\S+: renew it$/);
      await put('expired');
      await waitFor('the change on the previous connection', () => seen.length === 2);
      await etcd.restart();
      await waitFor('etcd', () => writer.get('a'));
      await put('restarted');
      writeFileSync(join(certificates.dir, 'agent/client.key'), 'half');
      await refused(/The renewed credentials are unusable: .*client\.key: key_file contains no private key/);
      renew();
      await waitFor('an answer', () => store.get('a'));
      await put('renewed');
      await waitFor('the last change', () => seen.at(-1) === 'renewed');
      assert.deepEqual(seen, ['first', 'expired', 'restarted', 'renewed']);
    } finally {
      mirror.close();
      await Promise.all([store.close(), writer.close()]);
      await etcd.stop();
      certificates.close();
    }
  });

  test('users: wrong passwords and missing permissions are reported; sessions are renewed after a restart of etcd', async () => {
    const etcd = await startEtcd();
    try {
      await etcd.etcdctl('user', 'add', 'root:secret');
      await etcd.etcdctl('user', 'grant-role', 'root', 'root').catch(async () => {
        await etcd.etcdctl('role', 'add', 'root');
        await etcd.etcdctl('user', 'grant-role', 'root', 'root');
      });
      await etcd.etcdctl('user', 'add', 'agent:word');
      await etcd.etcdctl('role', 'add', 'agent');
      await etcd.etcdctl('role', 'grant-permission', 'agent', '--prefix=true', 'readwrite', 'own/');
      await etcd.etcdctl('user', 'grant-role', 'agent', 'agent');
      await etcd.etcdctl('auth', 'enable');
      writeFileSync(file('password'), 'word\n', { mode: 0o600 });
      const agent = openEtcd({ endpoints: etcd.endpoints, username: 'agent', passwordFile: file('password') });
      await agent.transact([], [{ type: 'put', key: 'own/a', value: '1' }]);
      await assert.rejects(agent.get('others/a'), code('store_denied'));
      await assert.rejects(agent.transact([], [{ type: 'put', key: 'others/a', value: '1' }]), code('store_denied'));
      const ends: string[] = [];
      agent.watch('others/', 1, { onEvents: () => {}, onEnd: (end) => ends.push(end.reason) });
      await waitFor('the end of the watch', () => ends.length === 1);
      assert.deepEqual(ends, ['denied']);
      for (const user of [{ username: 'agent', password: 'wrong' }, {}]) {
        const store = openEtcd({ endpoints: etcd.endpoints, ...user });
        await assert.rejects(store.get('own/a'), code('store_denied'));
        await store.close();
      }
      const mirror = openMirror(agent, ['own/'], { clock: systemClock, random: systemRandom, log: new TestLog() });
      await mirror.ready;
      await etcd.restart();
      let revision = 0;
      await waitFor('a write after the restart', async () => {
        const made = await agent.transact([], [{ type: 'put', key: 'own/a', value: '2' }]).catch(() => undefined);
        revision = made?.revision ?? 0;
        return revision > 0;
      });
      await waitFor('the change after the restart', () => mirror.get('own/a')?.modRevision === revision);
      mirror.close();
      await agent.close();
    } finally {
      await etcd.stop();
    }
  });

  test('refuses an impossible configuration before any connection', () => {
    const endpoints = ['http://127.0.0.1:2379'];
    const wrong: StoreOptions[] = [
      { endpoints: [] },
      { endpoints: ['127.0.0.1:2379'] },
      { endpoints: ['http://127.0.0.1:2379/v3'] },
      { endpoints: ['http://a:1', 'https://b:1'] },
      { endpoints, username: 'x' },
      { endpoints, password: 'x' },
      { endpoints, username: 'x', passwordFile: '/missing/file' },
      { endpoints: ['https://127.0.0.1:2379'], certFile: file('leaf.crt') },
      { endpoints: ['https://127.0.0.1:2379'], caFile: '/missing/file' },
      { endpoints: ['https://127.0.0.1:2379'], caFile: file('ca.key') },
      { endpoints: ['https://127.0.0.1:2379'], certFile: file('san'), keyFile: file('leaf.key') },
      { endpoints, caFile: file('ca.crt') },
    ];
    for (const options of wrong)
      assert.throws(() => openEtcd(options), code('invalid_config'), JSON.stringify(options));
    const tls = { endpoints: ['https://127.0.0.1:2379'] };
    const named: [StoreOptions, RegExp][] = [
      [{ ...tls, caFile: '/missing/file' }, /^\/missing\/file: could not read ca_file \(ENOENT\)/],
      [{ ...tls, caFile: file('ca.key') }, /ca\.key: ca_file contains no certificate; expected a certificate in PEM$/],
      [
        { ...tls, certFile: file('leaf.crt'), keyFile: file('leaf.crt') },
        /leaf\.crt: key_file contains no private key/,
      ],
      [
        { ...tls, certFile: file('leaf.crt'), keyFile: file('ca.key') },
        /ca\.key: key_file does not match the certificate in cert_file, .*leaf\.crt$/,
      ],
      [{ endpoints, username: 'x', passwordFile: '/missing/file' }, /^\/missing\/file: could not read password_file/],
    ];
    for (const [options, words] of named) {
      assert.throws(
        () => openEtcd(options),
        (error) => error instanceof PhotonError && words.test(error.explain()),
        String(words),
      );
    }
  });
});
