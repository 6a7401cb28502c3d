// A server with a certificate of a company's CA, which the machine begins to trust while the programs run.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { callApi } from '#api/client.ts';
import { presentedRoot } from '#api/find-root.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { exchange } from '#platform/net/http-request.ts';
import { outsideRequestTo } from '#registry/client.ts';
import { patienceMs } from '#testing/scratch.ts';
import { Connection } from './connection.ts';

const now = Date.now();
const company = createAuthorities({ clusterId: 'company', now });
const cluster = createAuthorities({ clusterId: 'demo', now });

/** Starts the server. `trust` replaces the machine's bundle, as update-ca-certificates does. */
async function start(t: TestContext): Promise<{ url: string; trust: (pem: string) => void }> {
  const { privateKey: publicKey, privateKeyPem: key } = generateKey();
  const { certPem } = issueServerCertificate(company.issuing, { dns: [], ips: ['127.0.0.1'], publicKey, now });
  const server = createServer({ key, cert: certPem + company.issuing.certPem }, (_, response) => response.end('{}'));
  await once(server.listen(0, '127.0.0.1'), 'listening');

  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-cas-'));
  const bundle = join(dir, 'bundle.crt');
  const trust = (pem: string): void => {
    writeFileSync(`${bundle}.new`, pem);
    renameSync(`${bundle}.new`, bundle);
  };
  trust('');
  const previous = process.env['SSL_CERT_FILE'];
  process.env['SSL_CERT_FILE'] = bundle;
  t.after(() => {
    if (previous === undefined) delete process.env['SSL_CERT_FILE'];
    else process.env['SSL_CERT_FILE'] = previous;
    rmSync(dir, { recursive: true });
    server.close();
  });
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, trust };
}

/** Sends a request as the CLI does after a login. */
async function callAsCli(login: ConstructorParameters<typeof Connection>[0]): Promise<unknown> {
  const connection = new Connection(login, patienceMs);
  const { signal } = new AbortController();
  try {
    return await connection.withServer(signal, (server) => connection.json(server, { path: '/', signal }));
  } finally {
    connection.close();
  }
}

test('a call to an outside server follows each change of the CAs, even behind an invalid certificate', async (t) => {
  const { trust, url } = await start(t);
  const call = () => exchange(outsideRequestTo(new URL(url)), { timeoutMs: patienceMs, maxAnswerBytes: 100 });
  const untrusted = { code: 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY' };
  await assert.rejects(call(), untrusted);
  trust(`-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n${company.root.certPem}`);
  assert.equal((await call()).status, 200);
  trust('');
  await assert.rejects(call(), untrusted);
});

test("the CLI logs in to a host with a certificate of the machine's CA", async (t) => {
  const { trust, url } = await start(t);
  assert.equal((await presentedRoot(url, patienceMs)).isPublic, false);
  trust(company.root.certPem);
  assert.equal((await presentedRoot(url, patienceMs)).isPublic, true);
  assert.deepEqual(await callAsCli({ urls: [url] }), {});
});

test("a client that knows the cluster's roots refuses a certificate of the machine's CA", async (t) => {
  const { trust, url } = await start(t);
  trust(company.root.certPem);
  const roots = cluster.root.certPem;
  await assert.rejects(callAsCli({ urls: [url], ca_pem: roots }), /certificate/);
  await assert.rejects(callAsCli({ urls: [url], controllers: [url], roots_pem: roots }), /certificate/);
  await assert.rejects(callApi(url, { method: 'GET', path: '/', roots }), /certificate/);
});
