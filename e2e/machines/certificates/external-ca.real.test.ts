// A cluster with an external CA, as docs/guides/certificates.md#use-an-external-ca-your-own-pki describes it: install, join, calls, a rotation and a
// restore.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { caExtensions, CompanyPki } from '#testing/company-pki.ts';
import type { OpensslTerms } from '#testing/openssl.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, policyOf, readyInstances, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { trustAnchors } from '#pki/verify.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let pki: CompanyPki;
let cluster: InstalledCluster;

/** Signs the request of a machine, and writes the answer to /root/signed.pem. Returns the certificate of the CA. */
async function answer(machine: Machine, terms: OpensslTerms = {}): Promise<string> {
  const chain = pki.answer(await machine.read('/root/ca.csr'), terms).map((file) => readFileSync(file, 'utf8'));
  await machine.write('/root/signed.pem', chain.toReversed().join(''));
  return chain[0] ?? '';
}

async function refuses(machine: Machine, line: string, why: RegExp): Promise<void> {
  const { code, stderr } = await machine.run(`photoncloud-ctl ${line}`);
  assert.match(stderr, why);
  assert.equal(code, 2);
}

async function prepare(first: Machine): Promise<void> {
  const request = 'photoncloud-ctl install --cluster prod --ca-csr /root/ca.csr';
  assert.match(
    await first.must(request),
    /stays on this machine.*photoncloud-ctl install --cluster prod --signed-ca FILE.*not installed yet/s,
  );
  await refuses(first, 'install --cluster prod', /a request for an external CA is open/);
  await answer(first, { extensions: ['basicConstraints = CA:FALSE'] });
  await refuses(first, 'install --cluster prod --signed-ca /root/signed.pem', /is not a CA/);
  assert.equal(await first.must('ls /etc/photoncloud'), 'ca-request\n');
  await answer(first);
  await first.must(request);
}

before(async () => {
  pki = new CompanyPki();
  const machines = [{ roles: 'ingress' }, { labels: 'app=web' }] as const;
  cluster = await installCluster({ name: 'external-ca', machines, prepare, flags: '--signed-ca /root/signed.pem' });
  const routes = [{ host: 'web.example' }, { host: 'web.internal', tls: 'internal' }];
  await cluster.admin.apply([
    { ...policyOf('*', 'web', 'strict', true), environment: 'prod' },
    serviceOf('web', { routes, placement: { constraints: ['app==web'] } }, { image: busyboxImage }),
  ]);
  await readyInstances(cluster, 'web', 1);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await cluster?.stop();
  pki.close();
});

/**
 * Waits until a client that trusts only this certificate reaches the dashboard, and through the ingress the app on the
 * other node.
 */
async function servesWith(trusted: string): Promise<void> {
  const { ip } = cluster.first;
  await cluster.machine(2).write('/root/trusted.crt', trusted);
  const curl = (args: string) => cluster.machine(2).must(`curl -fsS -m 60 --cacert /root/trusted.crt ${args}`);
  await waitFor('the dashboard', async () => /<html/.test(await curl(`https://${ip}:8443/`)));
  await waitFor(
    'the route',
    async () => (await curl(`--resolve web.internal:443:${ip} https://web.internal/healthz`)) === 'ok\n',
  );
}

test("a client that trusts only the company's root verifies the dashboard, a route and the store", async () => {
  const { first } = cluster;
  await servesWith(pki.root.certPem);
  await first.write('/root/company.crt', pki.root.certPem);
  const own = '--cert /etc/photoncloud/prod.crt --key /etc/photoncloud/prod.key';
  const get = `/opt/etcd/usr/bin/etcdctl --command-timeout 60s --endpoints ${cluster.endpoints.join()} ${own} get photoncloud/clusters/prod/meta`;
  for (const roots of ['/root/company.crt', '/etc/photoncloud/prod-ca.crt'])
    assert.match(await first.must(`${get} --cacert ${roots}`), /"prod"/);
});

test('the store refuses the other certificates of the PKI', async () => {
  const answerTo = async (cert: string, key: string) =>
    (await testHandshake(cluster.endpoints.join(), { cert, key })).answer;
  assert.equal(await answerTo(String(cluster.identity?.cert), String(cluster.identity?.key)), 'accepted');
  for (const { cert, key } of pki.impostors('prod')) assert.equal(await answerTo(cert, key), 'refused');
});

test('install can be repeated, and neither it nor a plain rotation replaces the CA', async () => {
  const { first } = cluster;
  await first.must('test ! -e /etc/photoncloud/ca-request');
  assert.match(
    await first.must('photoncloud-ctl install --signed-ca /root/signed.pem --dry-run'),
    /no changes are needed/,
  );
  await refuses(first, 'install --ca-csr /root/other.csr', /would have no effect.*rotate-ca/s);
  await refuses(first, 'cert rotate-ca', /--self-signed/);
});

const updateStore = (): Promise<string> =>
  cluster.first.must(`set -e; cd /root; photoncloud-ctl store secure
    install -o photoncloud-store -m 600 etcd-tls/${cluster.first.ip}/* /var/lib/photoncloud-store/tls/
    systemctl restart photoncloud-chainfire`);

/** Starts a rotation with these flags, and continues until the next CA signs and the store has its certificate. */
async function rotate(flags: string): Promise<void> {
  const { first } = cluster;
  await first.must(`photoncloud-ctl cluster cert rotate-ca ${flags}`);
  await updateStore();
  await waitFor('the next CA to sign', async () =>
    /step 2 of 2/.test(await first.must('photoncloud-ctl cluster cert rotate-ca --status')),
  );
  await updateStore();
}

test('rotations to the next external CA and back to a self-signed one fail no call, and the routes follow them', async () => {
  const { first } = cluster;
  const ingress = { host: first.ip, port: 80 };
  await waitFor('the route', async () => (await call(ingress, 'web.example', '/healthz')).status === 200);
  const calls = steadyCalls(ingress, 'web.example', '/healthz');
  await first.must('photoncloud-ctl cluster cert rotate-ca --ca-csr /root/ca.csr');
  const next = await answer(first, {
    extensions: [...caExtensions(0), 'nameConstraints = critical, permitted;DNS:internal'],
  });
  await rotate('--signed-ca /root/signed.pem');
  await servesWith(next);
  await servesWith(pki.root.certPem);
  // Otherwise the agents take up to an hour.
  const holders = JSON.parse(await first.must('photoncloud-ctl cluster cert list -o json')) as { holder: string }[];
  for (const holder of new Set(holders.map((holder) => holder.holder)))
    if (/^(node|service)\//.test(holder)) await first.must(`photoncloud-ctl cluster cert renew ${holder}`);
  await waitFor('the end', async () =>
    /no rotation/.test((await first.run('sleep 5; photoncloud-ctl cert rotate-ca --finish')).stdout),
  );
  await updateStore();
  await rotate('--self-signed');
  const roots = await first.must('photoncloud-ctl cluster cert root; photoncloud-ctl domain root-ca');
  const own = trustAnchors(roots).filter(({ subject }) => subject.startsWith('O=prod\n'));
  await servesWith(own.join(''));
  await calls.more(20);
  assert.deepEqual(failures(await calls.stop(), 200), []);
});

test('a restore has each external CA with its chain', async () => {
  const { first } = cluster;
  const listing = 'cat /etc/photoncloud/ca/*/*.crt';
  const certificates = await first.must(listing);
  await first.must(`set -e; photoncloud-ctl cluster recovery-key >/root/key; photoncloud-ctl cluster backup /root/backup.age
    systemctl stop photoncloud-controller photoncloud-chainfire; rm -r /var/lib/photoncloud-store /etc/photoncloud/ca
    photoncloud-ctl install --restore /root/backup.age --recovery-key-file /root/key`);
  assert.equal(await first.must(listing), certificates);
});
