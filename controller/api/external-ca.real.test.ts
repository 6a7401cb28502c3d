// The API of a cluster with an external CA: which clients can verify it, and which certificates of the PKI the cluster
// accepts.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect, createServer } from 'node:tls';
import { callApi } from '#api/client.ts';
import { findRoot, presentedRoot } from '#api/find-root.ts';
import { paths } from '#api/protocol.ts';
import { caExtensions, CompanyPki, inDays } from '#testing/company-pki.ts';
import { waitFor } from '#testing/scratch.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { type Authorities, createAuthorities, generationOf, saveAuthorities } from '#pki/ca/authority.ts';
import { firstRecord } from '#pki/ca/authority-record.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { externalGeneration } from '#pki/ca/external.ts';
import {
  issueAnchor,
  issueLeaf,
  issueServerCertificate,
  issueStoreCertificate,
  requestAuthority,
} from '#pki/ca/issue.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { runProgram } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { addMasterKey } from '#store/testing/master-key.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Api, createApi } from './server.ts';

const clusterId = 'demo';
const store = new MemoryStore(systemClock).client('controller');
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
const { privateKey: publicKey, privateKeyPem: key } = generateKey();
let pki: CompanyPki;
let ca: Authorities;
let authorities: CaDirectory;
let api: Api;
let url: string;

const put = (at: string, record: unknown) =>
  store.transact([], [{ type: 'put', key: at, value: JSON.stringify(record) }]);

before(async () => {
  pki = new CompanyPki();
  const caDir = join(pki.dir, 'ca');
  const now = Date.now();
  const caKey = generateKey().privateKey;
  // These constraints forbid `localhost`, which the API would otherwise name.
  const extensions = [
    ...caExtensions(0),
    'extendedKeyUsage = serverAuth',
    'nameConstraints = critical, permitted;DNS:corp.example',
  ];
  const answer = pki
    .answer(requestAuthority(clusterId, caKey), { extensions })
    .map((file) => new X509Certificate(readFileSync(file)));
  ca = await externalGeneration(answer, { clusterId, key: caKey, names: ['127.0.0.1'], now });
  // The controller must start beside a previous CA that has expired.
  for (const authorities of [createAuthorities({ clusterId, now: now - 4000 * dayMs }), ca])
    await saveAuthorities(caDir, authorities);
  await addMasterKey(store, clusterId, caDir);
  await put(keyOf(clusterId, 'cluster'), { cluster_id: clusterId, environment: 'test', created_at: timestamp(now) });
  await put(keyOf(clusterId, 'ca'), firstRecord([ca], undefined, now));
  authorities = await CaDirectory.open({ ...ports, caDir });
  const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
  api = await createApi({
    ...ports,
    authorities,
    audit,
    listen: '127.0.0.1:0',
    endpoints: () => ['http://127.0.0.1:1'],
  });
  await waitFor('the controller', async () => (await store.list(prefixOf(clusterId, 'controller'))).kvs.length > 0);
  url = `https://127.0.0.1:${api.address.port}`;
});

after(async () => {
  await api?.close();
  authorities?.close();
  await store.close();
  pki.close();
});

/** Returns why a client with these roots refuses a server with this chain; undefined if it accepts it. */
async function refusalOf(
  chain: { cert: string; key: string },
  roots: string,
  servername?: string,
): Promise<string | undefined> {
  const server = createServer(chain, (socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, ca: roots, servername });
  try {
    return await once(socket, 'secureConnect').then(() => undefined, String);
  } finally {
    socket.destroy();
    server.close();
  }
}

test("curl verifies the API with only the PKI's root, and with only the cluster's", async () => {
  const fetchWith = (roots: string) =>
    runProgram('curl', ['-fsS', '--noproxy', '*', '--cacert', pki.write(roots), url + paths.ca]);
  for (const roots of [pki.root.certPem, ca.root.certPem])
    assert.deepEqual(JSON.parse(await fetchWith(roots)), { bundle_pem: ca.root.certPem });
  await assert.rejects(fetchWith(createAuthorities({ clusterId, now: Date.now() }).root.certPem), /failed to verify/);
});

test("a machine that joins, and a user who logs in, pin the cluster's root and never the PKI's", async () => {
  const fingerprint = fingerprintSha256(ca.root.certPem);
  const found = await findRoot(url, [fingerprint]);
  assert.deepEqual([found.rootPem, found.clusterId], [ca.root.certPem, clusterId]);
  assert.equal((await presentedRoot(url, 60_000)).fingerprint, fingerprint);
  await assert.rejects(findRoot(url, [fingerprintSha256(pki.root.certPem)]), { code: 'certificate_invalid' });
});

test('no other certificate of the PKI is a node, a controller or a server of the cluster', async () => {
  const rules = { anchors: trustAnchors(ca.root.certPem), clusterId, now: Date.now(), revoked: new Set<string>() };
  const request = { clusterId, publicKey, now: Date.now(), lifetimeMs: dayMs };
  const node =
    issueLeaf(ca.issuing, { ...request, identity: { clusterId, kind: 'node', name: 'node-1' } }).certPem +
    ca.issuing.certPem;
  assert.equal(verifyPeer(readCertificates(node), rules).ok, true);
  const askForKey = async (certPem: string, keyPem: string): Promise<number> => {
    const body = { id: (await authorities.masterKeys.ids())[0] };
    return (
      await callApi(url, {
        method: 'POST',
        path: paths.keyOfPeer,
        roots: ca.root.certPem,
        own: { certPem, keyPem },
        body,
      })
    ).status;
  };
  const controller =
    issueStoreCertificate(ca.issuing, { ...request, client: { kind: 'controller' } }).certPem + ca.issuing.certPem;
  assert.equal(await askForKey(controller, key), 200);
  for (const impostor of pki.impostors(clusterId)) {
    assert.equal(await refusalOf(impostor, pki.root.certPem), undefined, 'the PKI has really issued it');
    assert.match((await refusalOf(impostor, ca.root.certPem)) ?? '', /certificate/);
    assert.equal(verifyPeer(readCertificates(impostor.cert), rules).ok, false);
    assert.ok([401, 403].includes(await askForKey(impostor.cert, impostor.key)));
  }
});

/** Returns what an ingress node gets for a route with `tls: internal`. */
async function routeOf(host: string): Promise<{ cert: string; key: string }> {
  const https = { hosts: [{ host, tls: 'internal' }], peers: [] };
  await put(keyOf(clusterId, 'ingress', 'edge'), { revision: 1, listen: [], routes: [], https });
  for (const kind of ['node', 'liveness'] as const) await put(keyOf(clusterId, kind, 'edge'), {});
  return { key, cert: atob((await api.secrets.ofRoute('edge', { host, csr_pem: createCsr(publicKey) })).value) };
}

test("the PKI's clients accept the certificate of a route, and the cluster's programs do not", async () => {
  const inside = 'shop.corp.example';
  const outside = 'wiki.internal';
  assert.equal(await refusalOf(await routeOf(inside), pki.root.certPem, inside), undefined);
  assert.match((await refusalOf(await routeOf(inside), ca.root.certPem, inside)) ?? '', /excluded subtree/);
  const { certPem } = issueServerCertificate(ca.issuing, { dns: [inside], ips: [], publicKey, now: Date.now() });
  assert.equal(await refusalOf({ cert: certPem + ca.issuing.certPem, key }, ca.root.certPem, inside), undefined);
  // A name outside the constraints gets its certificate from the CA of the routes.
  const principal = { name: 'anna', roles: [{ role: 'admin' }] } as const;
  const { value: roots = '' } = await api.secrets.answer(principal, { action: 'root', scope: '_', name: 'tls-ca' });
  for (const host of [inside, outside]) assert.equal(await refusalOf(await routeOf(host), roots, host), undefined);
});

test("the PKI's clients accept no route as the API, the dashboard or the store", async () => {
  const ofApi = 'api.a.corp.example';
  const ofDashboard = 'dashboard.b.corp.example';
  const ofStore = 'etcd.c.corp.example';
  const urls = { api: [`https://${ofApi}:8443`], endpoints: [`https://${ofStore}:2379`] };
  const other = { controller_id: 'other', ...urls, master_key_ids: [], node_addresses: [], ca_ids: [], version: '1' };
  await put(keyOf(clusterId, 'controller', 'other'), other);
  const meta = {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(Date.now()),
    dashboard_host: ofDashboard,
  };
  await put(keyOf(clusterId, 'cluster'), meta);
  for (const host of [ofApi, ofDashboard, ofStore])
    for (const name of [host, host.replace(/^\w+/, '*')])
      assert.match(
        (await refusalOf(await routeOf(name), pki.root.certPem, host)) ?? 'accepted',
        /unable to verify/,
        name,
      );
  assert.equal(await refusalOf(await routeOf('*.d.corp.example'), pki.root.certPem, 'shop.d.corp.example'), undefined);
});

test("after the PKI's certificate has expired, only its own clients refuse the cluster", async () => {
  const caKey = generateKey().privateKey;
  const now = Date.now();
  const files = pki.answer(requestAuthority(clusterId, caKey), { endDate: inDays(-1) });
  const answer = files.map((file) => new X509Certificate(readFileSync(file)));
  // OpenSSL checks an answer by the real time, so the generation is built without that check.
  const anchor = issueAnchor(answer[0]?.raw ?? assert.fail(), { clusterId, key: caKey, now: now - 400 * dayMs });
  const { issuing } = generationOf(anchor, answer.join(''), caKey);
  const cert =
    issueServerCertificate(issuing, { dns: [], ips: ['127.0.0.1'], publicKey, now }).certPem + issuing.certPem + anchor;
  assert.match((await refusalOf({ cert, key }, pki.root.certPem)) ?? '', /expired|self-signed/);
  assert.equal(await refusalOf({ cert, key }, anchor), undefined);
  const node =
    issueLeaf(issuing, { identity: { clusterId, kind: 'node', name: 'node-1' }, publicKey, now }).certPem +
    issuing.certPem;
  assert.equal(
    verifyPeer(readCertificates(node), { anchors: trustAnchors(anchor), clusterId, now, revoked: new Set() }).ok,
    true,
  );
});
