// HTTPS for routes on three ingress nodes, with certificates of an ACME server that validates the host names over the
// network.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Explanation } from '#plan/explain/why/parts.ts';
import { revokeLease } from '#testing/records.ts';
import { first } from '#e2e/scenarios/killing.ts';
import { call, eventually } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import { type Front, servedSerial, startFront } from './https.ts';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { HostCertificate } from '#plan/explain/findings/https.ts';
import { run } from '#testing/cluster.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { processesNaming } from '#testing/scratch.ts';
import { writePrivateKey } from '#pki/x509/keys.ts';

let front: Front;
/** The CA of the certificates in the secret `wildcard`. */
let ownRoot: string;

before(async () => {
  front = await startFront({ name: 'https', firstHost: 191 });
});

after(() => front?.cluster.stop());

const plain = (at: number) => ({ host: front.cluster.agents[at]?.ip ?? '', port: 80 });
const shop = [{ host: 'shop.example' }, { host: '*.shop.example' }, { host: 'plain.example', tls: 'off' }];

async function deploy(name: string, fields: Record<string, unknown>): Promise<void> {
  const out = await front.deploy(name, fields);
  assert.equal(out.code, 0, `${out.stdout}${out.stderr}`);
}

test('each ingress node gets its own certificate, although every challenge arrives at another node', async () => {
  const { acme, cluster, passedOn } = front;
  await deploy('web', { routes: shop });
  const rows = await front.reaches('shop.example', 'valid');
  assert.deepEqual(new Set(rows.map(({ host, node_id: node }) => `${host} ${node}`)), passedOn);
  const serials = await Promise.all(cluster.agents.map(({ ip }) => servedSerial(ip, 'shop.example', acme.root)));
  assert.equal(new Set(serials).size, 3);
  assert.match((await cluster.ctl(['domain', 'list'])).stdout, /^shop\.example +node-2 +acme +valid +in 89d +Pebble /m);
  assert.equal((await call(plain(0), 'shop.example')).status, 308);
  for (const host of ['a.shop.example', 'plain.example'])
    assert.equal((await call(plain(0), host)).status, 200, `${host} stays on HTTP`);
  assert.deepEqual(new Set(acme.ordered()), new Set(['shop.example']));
});

test('a challenge that no node knows ends with 404, and reaches no app', async () => {
  const path = '/.well-known/acme-challenge/unknown';
  assert.deepEqual(await call(plain(1), 'shop.example', path), { status: 404, body: 'no such challenge\n' });
  assert.equal((await call(plain(1), 'plain.example', '/', { 'photoncloud-challenge': '1' })).status, 404);
  assert.notEqual(
    (await call(plain(1), 'plain.example', path)).body,
    'no such challenge\n',
    'no other node gets a certificate for it',
  );
});

test('the others get certificates while a node is down, and after its restart it orders only the missing one', async () => {
  const { acme, cluster } = front;
  const down = first(cluster.agents);
  const serial = await servedSerial(down.ip, 'shop.example', acme.root);
  await cluster.killNode(down.nodeId);
  await revokeLease(cluster, `liveness/${down.nodeId}`);
  const before = acme.ordered().length;
  await deploy('web', { routes: [...shop, { host: 'new.example' }] });
  assert.equal((await front.reaches('new.example', 'valid')).length, 2);
  down.start();
  await eventually(
    cluster,
    'the third certificate',
    async () => (await front.reaches('new.example', 'valid')).length === 3,
  );
  assert.equal(await servedSerial(down.ip, 'shop.example', acme.root), serial);
  assert.deepEqual(new Set(acme.ordered().slice(before)), new Set(['new.example']));
});

test('after a failed order a page replaces the app, and why has the reason of the CA and the address of the name', async () => {
  const { cluster } = front;
  await deploy('lost', { routes: [{ host: 'blocked.example' }, { host: 'localhost', tls: 'acme' }] });
  await front.reaches('localhost', 'failed');
  await front.reaches('blocked.example', 'failed');
  const { status, body } = await call(plain(0), 'blocked.example');
  assert.equal(status, 503);
  assert.match(body, /waiting for its HTTPS certificate/);
  const why = async (subject: string) =>
    (await cluster.ctlJson<Explanation>(['why', 'lost'])).blocked.find((obstacle) => obstacle.subject === subject)
      ?.message ?? '';
  assert.match(await why('localhost'), worded(/resolves to .*127\.0\.0\.1.*, not to an ingress node/));
  const reason = worded(/urn:ietf:params:acme:error:unauthorized.*503/);
  await eventually(cluster, "the CA's reason", async () => reason.test(await why('blocked.example on node-2')));
});

async function ctl(args: string[], input?: string): Promise<string> {
  const out = await front.cluster.ctl(args, input);
  assert.equal(out.code, 0, `${out.stdout}${out.stderr}`);
  return out.stdout;
}

const setSecret = (name: string, value: string) => ctl(['secret', 'set', name, '--from-file', '-'], value);

/** The serial numbers on all nodes, once each presents a certificate that `isExpected` accepts. */
function serialsOf(host: string, ca: string, isExpected = (_serial: string): boolean => true): Promise<string[]> {
  const { cluster } = front;
  return eventually(cluster, `the certificate of ${host}`, async () => {
    const serials = await Promise.all(cluster.agents.map(({ ip }) => servedSerial(ip, host, ca)));
    return serials.every(isExpected) ? serials : undefined;
  });
}

async function problemOf(host: string, expected: RegExp): Promise<void> {
  await eventually(front.cluster, `${expected.source} on all nodes`, async () => {
    const rows = (await front.cluster.ctlJson<HostCertificate[]>(['domain', 'list'])).filter(
      (row) => row.host === host,
    );
    return rows.every(({ problems }) => expected.test(String(problems[0]?.details?.['problem'])));
  });
}

test('with tls internal, each node gets its own certificate from the CA that tls root prints', async () => {
  const internal = ['wiki.internal', '*.wiki.internal'].map((host) => ({ host, tls: 'internal' }));
  await deploy('lost', { routes: [...internal, { host: 'plain.wiki.internal', tls: 'off' }] });
  const root = await ctl(['domain', 'root-ca']);
  for (const host of ['wiki.internal', 'a.wiki.internal']) {
    assert.equal(new Set(await serialsOf(host, root)).size, 3);
    assert.equal((await call(plain(0), host)).status, 308);
  }
  assert.equal((await call(plain(0), 'plain.wiki.internal')).status, 200);
  await front.reaches('*.wiki.internal', 'valid');
  assert.ok(
    !readFileSync(join(first(front.cluster.agents).dataDir, 'identity/bundle.pem'), 'utf8').includes(root),
    'the mesh does not trust it',
  );
});

test('after the theft of the master key, each node gets a certificate of a new internal CA', async () => {
  const previous = await ctl(['domain', 'root-ca']);
  await ctl(['secret', 'rotate-key', '--key-is-stolen']);
  const root = await ctl(['domain', 'root-ca']);
  assert.notEqual(root, previous);
  assert.equal(new Set(await serialsOf('wiki.internal', root)).size, 3);
  assert.match(await ctl(['user', 'audit', 'list', '--action', 'certificate_issued']), /host\/wiki\.internal/);
});

test('each version of a secret with a wildcard certificate takes effect without a restart', async (t) => {
  const { cluster } = front;
  const openssl = new OpensslWorkshop();
  t.after(() => openssl.close());
  const ca = openssl.certificate(undefined, {
    subject: '/CN=own',
    extensions: ['basicConstraints = critical, CA:true'],
  });
  ownRoot = ca.certPem;
  const routes = [{ host: '*.wild.example', tls: 'secret', tls_secret: 'wildcard' }];
  assert.equal((await front.deploy('lost', { routes })).code, 2, 'a missing secret is refused');
  const renew = async (): Promise<string> => {
    const { certPem, keyPem } = openssl.certificate(ca, { extensions: ['subjectAltName = DNS:*.wild.example'] });
    await setSecret('wildcard', certPem + keyPem);
    return certPem + keyPem;
  };
  const served = (pem: string) =>
    serialsOf('a.wild.example', ownRoot, (serial) => serial === new X509Certificate(pem).serialNumber);
  const caddies = () => cluster.agents.map(({ dataDir }) => processesNaming(join(dataDir, 'caddy')));
  const before = caddies();
  const firstPem = await renew();
  await deploy('lost', { routes });
  await served(firstPem);
  const pem = await renew();
  assert.notEqual(pem, firstPem);
  await served(pem);
  assert.deepEqual(caddies(), before);
  assert.equal((await cluster.ctl(['secret', 'delete', 'wildcard'])).code, 4, 'it is in use');
  const key = writePrivateKey(createPrivateKey(pem)).split('\n')[2] ?? '';
  const found = await run('grep', ['-rlF', '--devices=skip', '-f', '-', cluster.dir], {
    input: `${key}\n${pem.trim().split('\n').at(-3)}\n`,
  });
  assert.equal(found.stdout, '', 'no file has the key');
});

test('a certificate that Caddy cannot load, or that names another host, changes no other route', async (t) => {
  const { acme } = front;
  const openssl = new OpensslWorkshop();
  t.after(() => openssl.close());
  const setCertificate = (key: string, names: string) => {
    const { certPem, keyPem } = openssl.certificate(undefined, { key, extensions: [`subjectAltName = ${names}`] });
    return setSecret('wildcard', certPem + keyPem);
  };
  await setCertificate('secp256k1', 'DNS:*.wild.example');
  await problemOf('*.wild.example', /Caddy cannot load it/);
  await serialsOf('a.wild.example', ownRoot);
  await setCertificate('prime256v1', 'DNS:*.wild.example, DNS:shop.example');
  await problemOf('*.wild.example', /also names shop\.example/);
  await serialsOf('shop.example', acme.root);
});

test('an expired certificate replaces none of a route, and fails the wait for a new route', async (t) => {
  const openssl = new OpensslWorkshop();
  t.after(() => openssl.close());
  const terms = { endDate: '20210101000000Z', extensions: ['subjectAltName = DNS:*.wild.example, DNS:old.example'] };
  const { certPem, keyPem } = openssl.certificate(undefined, terms);
  const refused = await front.cluster.ctl(['secret', 'set', 'wildcard', '--from-file', '-'], certPem + keyPem);
  assert.match(refused.stderr, /it expired 2021-01-01/);

  await setSecret('expired', certPem + keyPem);
  const routes = [{ host: 'old.example', tls: 'secret', tls_secret: 'expired' }];
  await eventually(front.cluster, 'a wait that names the certificate', async () => {
    const out = await front.deploy('lost', { routes }, '5s');
    assert.notEqual(out.code, 0, out.stdout);
    return worded(/old\.example lacks its current certificate: it has expired/).test(out.stdout + out.stderr);
  });
});

test('if a second service uses the same host, apply --wait fails and the first service keeps its route', async () => {
  const out = await front.deploy('copy', { routes: [{ host: 'shop.example' }] });
  assert.equal(out.code, 1, `${out.stdout}${out.stderr}`);
  assert.match(out.stdout, worded(/services web and copy both have a route for shop\.example\/, which leads to web/));
  assert.match(out.stderr, /to fix it: .*remove the route/);
});
