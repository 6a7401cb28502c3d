// Each way in which a program could return from TLS to plaintext, against the embedded store.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, beforeEach, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { type RunningServer, startChainfire } from '#chainfire/testing/subjects.ts';
import { runHere, untilAnswered } from '#cli/testing/run.ts';
import { saveAuthorities } from '#pki/ca/authority.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { EndpointDiscovery } from './endpoint-discovery.ts';
import { openEtcd } from './etcd/client.ts';
import { type StoreIdentity, storeOptions } from './options.ts';
import { TestLog } from './testing/helpers.ts';
import { TlsPin } from './tls-pin.ts';

const certificates = new StoreCertificates('demo');
const member = certificates.tls();
const own = certificates.write('operator', { kind: 'operator' });
const identity: StoreIdentity = {
  ca: readFileSync(own.caFile, 'utf8'),
  cert: readFileSync(own.certFile, 'utf8'),
  key: readFileSync(own.keyFile, 'utf8'),
};
after(() => certificates.close());

let dir: string;
let running: RunningServer[];
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'photoncloud-pin-'));
  running = [];
});
afterEach(async () => {
  for (const server of running) await server.stop();
  rmSync(dir, { recursive: true });
});

async function start(secure: boolean, port = 0): Promise<RunningServer> {
  const tls = { cert: member.certFile, key: member.keyFile, clientCa: member.caFile };
  const server = await startChainfire({ listen: [{ host: '127.0.0.1', port }], ...(secure && { tls }) });
  running.push(server);
  return server;
}

const asPlain = (url: string): string => url.replace('https:', 'http:');

/** Writes a key, as a program that has just started with this configuration. */
async function write(endpoint: string, configured: readonly string[] = []): Promise<void> {
  const store = openEtcd({
    ...storeOptions([endpoint], {}, new TlsPin(dir, 'demo', configured)),
    identity: () => identity,
    retryTimeoutMs: 0,
  });
  try {
    await store.transact([], [{ type: 'put', key: 'secret', value: 'x' }]);
  } finally {
    await store.close();
  }
}

/** The store's TLS server stops, and another program without TLS listens at its address. */
async function replacedByPlain(): Promise<RunningServer> {
  const secured = await start(true);
  await write(secured.url);
  await running.pop()?.stop();
  return start(false, Number(new URL(secured.url).port));
}

async function isEmpty({ url }: RunningServer): Promise<boolean> {
  const store = openEtcd({ endpoints: [url] });
  try {
    return (await store.get('secret')).kv === undefined;
  } finally {
    await store.close();
  }
}

test('a restored configuration with http: the program uses TLS', async () => {
  const { url } = await start(true);
  await assert.rejects(write(asPlain(url)), { code: 'store_unreachable' });
  await write(url);
  await write(asPlain(url));
});

test('another program answers in plaintext at the http address: it gets nothing, until an operator deletes the named file', async () => {
  const other = await replacedByPlain();
  const refusal = await write(other.url).catch((thrown: Error & { next?: string }) => thrown.next ?? '');
  const [, file = ''] = /If you have turned TLS off, delete (\S+) and restart/.exec(refusal ?? '') ?? [];
  assert.equal(await isEmpty(other), true);
  rmSync(file);
  await write(other.url);
  assert.equal(await isEmpty(other), false);
});

test('a damaged file still forbids plaintext', async () => {
  const other = await replacedByPlain();
  const [name = ''] = readdirSync(dir);
  writeFileSync(join(dir, name), '');
  await assert.rejects(write(other.url), { code: 'store_unreachable' });
  rmSync(join(dir, name));
  mkdirSync(join(dir, name));
  await assert.rejects(write(other.url), { code: 'store_unreachable' });
});

test('without a writable directory, plaintext is refused until the program ends', async () => {
  const { url } = await start(true);
  writeFileSync(join(dir, 'file'), '');
  for (const directory of [undefined, join(dir, 'file', 'below')]) {
    const pin = new TlsPin(directory, 'demo');
    const store = openEtcd({ ...storeOptions([url], {}, pin), identity: () => identity });
    assert.deepEqual(pin.secured([asPlain(url)]), [asPlain(url)]);
    await store.get('a');
    await store.close();
    assert.deepEqual(pin.secured([asPlain(url)]), [url]);
    assert.match(pin.advice() ?? '', /turned TLS off, restart this program$/);
  }
});

/** The endpoints after a controller has answered with these. */
async function learned(pin: TlsPin, endpoints: readonly string[], answer: string): Promise<readonly string[]> {
  const saved: string[] = [];
  const save = async (found: readonly string[]): Promise<void> => void saved.push(...found);
  const common = { clock: systemClock, random: systemRandom, log: new TestLog() };
  const discovery = new EndpointDiscovery({ endpoints, find: async () => [answer], save, tls: pin, ...common });
  const { contact } = discovery.connection();
  contact?.onSilence(undefined);
  await waitFor('the new endpoints', () => saved.length > 0);
  contact?.onClose?.();
  assert.deepEqual(saved, discovery.endpoints);
  return discovery.endpoints;
}

test('a controller names http endpoints: a program that has used TLS, or is configured with https, does not follow to plaintext', async () => {
  const evil = 'http://127.0.0.1:1';
  const plain = ['http://127.0.0.1:2'];
  const secure = ['https://127.0.0.1:2'];
  assert.deepEqual(await learned(new TlsPin(dir, 'demo', plain), plain, evil), [evil]);
  assert.deepEqual(await learned(new TlsPin(dir, 'demo', secure), secure, evil), ['https://127.0.0.1:1']);
  new TlsPin(dir, 'demo', plain).set();
  assert.deepEqual(await learned(new TlsPin(dir, 'demo', plain), plain, evil), ['https://127.0.0.1:1']);
});

test('photoncloud-ctl uses no plaintext after TLS, whatever its flags say, and names the file to delete', async () => {
  const { url } = await start(true);
  const ctl = (...args: string[]): Promise<{ code: number; out: string; err: string }> =>
    untilAnswered(async () => {
      const { printed, ended } = runHere(['--cluster', 'demo', '--timeout', '2s', ...args], { env: { HOME: dir } });
      return { code: await ended, ...printed };
    });
  const files = ['--ca-file', own.caFile, '--cert-file', own.certFile, '--key-file', own.keyFile];
  const get = ['get', 'node'];
  assert.match((await ctl('--endpoints', url, ...files, ...get)).err, /has no meta record/);
  assert.match((await ctl('--endpoints', asPlain(url), ...files, ...get)).err, /has no meta record/);
  await running.pop()?.stop();
  const other = await start(false, Number(new URL(url).port));
  const refused = await ctl('--endpoints', other.url, ...get);
  assert.equal(refused.code, 2);
  assert.match(refused.err, /does not use TLS.*delete \S+\/store-requires-tls-demo and restart/);
  await saveAuthorities(join(dir, 'ca'), certificates.authorities);
  // A new store of the same cluster can still get its certificates.
  const prepared = await ctl('--endpoints', other.url, 'store', 'secure', '--dry-run', '--ca-dir', join(dir, 'ca'));
  assert.match(prepared.out, /^the store at https:\S+ does not use TLS yet\n/);
});
