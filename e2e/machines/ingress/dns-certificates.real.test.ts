// A wildcard certificate on two ingress nodes: lego updates BIND by RFC 2136, and pebble checks the record there. Only
// `www` has an address, so no other host can pass an HTTP challenge.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { globSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { type ApiUser, type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addProgramsImage, busyboxImage, machineProgramsImage } from '#e2e/machines/images.ts';
import { onAll } from '#e2e/machines/machine.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import { findBackports } from '#e2e/machines/systems.ts';
import { certificateJobName, certificateSecret, certificateStack } from '#model/ingress/dns-certificates.ts';
import { defaultLegoImage } from '#plan/ingress/dns-certificates/job.ts';
import type { HostNet } from '#testing/net.ts';
import { readRecord } from '#testing/records.ts';
import { createScratch, patienceMs, type Scratch, waitFor } from '#testing/scratch.ts';
import { startAcme } from '#testing/servers/acme.ts';
import { type NameServer, startNameServer } from '#testing/servers/name-server.ts';

const zone = 'office.test';
const wildcard = `*.${zone}`;
const job = certificateJobName(wildcard);
/** The cluster renews after two thirds of it. */
const lifetimeS = 120;
const wait = `--wait=${patienceMs / 1000}s`;

let scratch: Scratch;
let cluster: InstalledCluster;
let names: NameServer;
let nameHost: HostNet;

async function must(user: ApiUser, args: string[], input?: string): Promise<string> {
  const { code, stdout, stderr } = await user.ctl(args, input);
  assert.equal(code, 0, `${stdout}${stderr}`);
  return stdout;
}

function addCertificate(user: ApiUser, secret: string) {
  const variables = [
    `RFC2136_NAMESERVER=${nameHost.ip}`,
    `RFC2136_TSIG_KEY=${names.key.name}`,
    `RFC2136_TSIG_SECRET=${secret}`,
    'RFC2136_TSIG_ALGORITHM=hmac-sha256.',
    'RFC2136_SEQUENCE_INTERVAL=1',
  ];
  const flags = ['--dns', 'rfc2136', '--credentials', '-', '--image', machineProgramsImage, wait];
  return user.ctl(['domain', 'cert', 'add', wildcard, zone, ...flags], variables.join('\n'));
}

const serveZone = () => startNameServer(scratch, nameHost, zone, { www: cluster.first.ip });

/** Calls a host on each node with a client that trusts only pebble, and returns the public keys that it has seen. */
function keysOf(host: string): Promise<string[]> {
  const call = async ({ ip }: { ip: string }): Promise<string> => {
    const flags = `--cacert /tmp/root.pem --resolve ${host}:443:${ip} --output /dev/null --write-out '%{certs}'`;
    const chain = await cluster.first.must(`curl -fsS ${flags} https://${host}/healthz`);
    return new X509Certificate(chain).publicKey.export({ type: 'spki', format: 'der' }).toString('base64');
  };
  return Promise.all(cluster.machines.map(call));
}

const problems = async (): Promise<string> => (await cluster.admin.ctl(['problems'])).stdout;

before(async () => {
  scratch = await createScratch('dns-certificates');
  cluster = await installCluster({ name: 'dns-certificates', machines: [{ roles: 'ingress' }, { roles: 'ingress' }] });
  nameHost = await cluster.net.addHost('names', 2);
  names = await serveZone();
  const acme = await startAcme(scratch, cluster.first.ip, lifetimeS, cluster.net.gateway, `${nameHost.ip}:53`);

  const [deb = ''] = globSync(`${await findBackports()}/**/lego_*.deb`);
  await onAll(cluster.machines, async (machine) => {
    await machine.write('/etc/resolv.conf', `nameserver ${nameHost.ip}\n`);
    await machine.write('/tmp/root.pem', acme.root);
    await copyTo(machine, deb, '/tmp/lego.deb');
    // Where lego's own image has it.
    await machine.must('dpkg-deb --extract /tmp/lego.deb /tmp/lego && mv /tmp/lego/usr/bin/lego /lego');
    await addProgramsImage(machine, ['/lego']);
  });
  const server = { directory: acme.directory, roots_pem: acme.ownRoot };
  const meta = { ...(await readRecord(cluster, 'meta')), acme: server };
  await must(cluster.admin, ['apply', 'cluster', '-f', '-'], JSON.stringify(meta));
  await cluster.admin.apply([serviceOf('shop', {}, { image: busyboxImage })], wait);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await scratch?.close();
  await cluster?.stop();
});

test('these tests run the version of the default image', async () => {
  const [, version] = /version (\S+)/.exec(await cluster.first.must('/lego --version')) ?? [];
  assert.equal(defaultLegoImage, `goacme/lego:v${version}`);
});

test('a base domain publishes nothing, until a service asks for its name', async () => {
  await must(cluster.admin, ['domain', 'base', 'set', zone]);
  assert.doesNotMatch(await must(cluster.admin, ['get', 'service', 'shop', '-o', 'json']), /office/);

  await must(cluster.admin, ['domain', 'add', 'shop', wait]);
  const page = await cluster.first.must(`curl -sS -H 'Host: shop.${zone}' 127.0.0.1`);
  assert.match(page, /waiting for its HTTPS certificate/);
});

test("with a wrong key, the command fails with the name server's reason", async () => {
  const { code, stdout, stderr } = await addCertificate(cluster.admin, 'd3Jvbmcta2V5');
  assert.equal(code, 1, `${stdout}${stderr}`);
  assert.match(stdout, /DNS update failed: .*bad authentication/);
  assert.match(await problems(), /could not get the certificate for \*\.office\.test: .*DNS update failed/);
});

test('one command gets the certificate, and both nodes serve it for the routes that it covers', async () => {
  const { code, stdout, stderr } = await addCertificate(cluster.admin, names.key.secret);
  assert.equal(code, 0, `${stdout}${stderr}`);
  assert.match(stdout, /served by node-1, node-2/);
  const [first, second] = await keysOf(`shop.${zone}`);
  assert.equal(first, second);
  assert.match(await must(cluster.admin, ['domain', 'list']), /^shop\.office\.test +node-2 +dns +valid /m);
  assert.doesNotMatch(await problems(), /certificate|photoncloud-tls/);
});

test('a deployer gets HTTPS for a new route, but neither the credentials nor the key', async () => {
  const deployer = await cluster.addUser('deployer');
  await deployer.apply(
    [serviceOf('blog', { routes: [{ host: zone }, { host: `www.${zone}` }] }, { image: busyboxImage })],
    wait,
  );
  await waitFor('the new route', () => keysOf(zone));

  const thief = {
    kind: 'Job',
    name: `${certificateStack}-thief`,
    stack: certificateStack,
    run: { image: busyboxImage },
  };
  const attempts = [
    await deployer.ctl(['secret', 'show', job, '--stack', certificateStack]),
    await deployer.ctl(['job', 'run', job]),
    await deployer.ctl(['delete', 'job', job]),
    await deployer.tryApply([thief]),
    await addCertificate(deployer, names.key.secret),
  ];
  for (const { stdout, stderr } of attempts) assert.match(stdout + stderr, /operator/);
  assert.deepEqual(
    attempts.filter(({ code }) => code === 0),
    [],
  );
  assert.notEqual((await deployer.ctl(['secret', 'show', `_cluster/${certificateSecret(job).name}`])).code, 0);

  const readable = [
    await must(deployer, ['logs', '--run', job]),
    await must(deployer, ['get', 'job', job, '-o', 'json']),
    await must(deployer, ['get', 'cluster', '-o', 'json']),
  ].join('');
  assert.ok(!readable.includes(names.key.secret) && !readable.includes('PRIVATE KEY'));
});

test('the cluster renews it by itself, with a new key, on both nodes', async () => {
  const previous = await waitFor('the certificate', () => keysOf(`shop.${zone}`));
  await waitFor('the next certificate', async () =>
    (await keysOf(`shop.${zone}`)).every((key) => !previous.includes(key)),
  );
});

test('a renewal that fails is a problem with its cause', async () => {
  await names.program.stop();
  names = await serveZone();
  const cause = /could not renew the certificate for \*\.office\.test, which is valid until .*: .*DNS update failed/;
  await waitFor('the problem', async () => cause.test(await problems()));
  assert.match(
    await must(cluster.admin, ['domain', 'cert', 'list']),
    /^\*\.office\.test,office\.test +rfc2136 .*DNS update failed/m,
  );
});

test('after the expiry, a public name gets its own certificate, until new credentials renew the wildcard', async () => {
  const own = /^www\.office\.test +node-1 +acme +valid /m;
  await waitFor('its own certificate', async () => own.test(await must(cluster.admin, ['domain', 'list'])));
  const resolve = `--resolve www.${zone}:443:${cluster.first.ip}`;
  await cluster.first.must(`curl -fsS --cacert /tmp/root.pem ${resolve} https://www.${zone}/healthz`);

  const { code, stdout, stderr } = await addCertificate(cluster.admin, names.key.secret);
  assert.equal(code, 0, `${stdout}${stderr}`);
  assert.match(await must(cluster.admin, ['domain', 'list']), /^www\.office\.test +node-1 +dns +valid /m);
  await keysOf(`shop.${zone}`);
});

test('its deletion leaves no secret, and returns the routes to their default', async () => {
  await must(cluster.admin, ['domain', 'cert', 'delete', wildcard]);
  await waitFor('the routes', async () => !/ dns /.test(await must(cluster.admin, ['domain', 'list'])));
  await waitFor('the secrets', async () => !/dns_|photoncloud-tls/.test(await must(cluster.admin, ['get', 'secret'])));
});
