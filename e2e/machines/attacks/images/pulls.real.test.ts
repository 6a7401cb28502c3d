// A deployer tries to make the controller and Docker send requests to local ports, with the name of an image and a
// registry of its own.
// A listener on the machine records every connection to these ports.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import { Client } from '#chainfire/testing/client.ts';
import { Done, PutRequest } from '#chainfire/wire/etcd.ts';
import { key, readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { instances, type Manifest, readyInstances, serviceOf, type Status } from '#e2e/scenarios/support.ts';
import type { Grant } from '#model/core/generated.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';

const port = 7000;
const targets = [
  `127.0.0.1:${port}`,
  `0.0.0.0:${port}`,
  `[::1]:${port}`,
  `inward.example:${port}`,
  '169.254.169.254:80',
];
const loopbackRegistry = '127.0.0.1:5000';
/** Debian gives a machine's own name the address 127.0.1.1. */
const ownName = 'node-1.example';
const secret = 'text-of-the-answer';
const listener = `for (const port of [80, 443, ${port}])
  require('http').createServer((_, answer) => answer.end('{"token":"${secret}"}'))
    .on('connection', () => require('fs').appendFileSync('/root/arrived', port + '\\n')).listen(port);`;

let cluster: InstalledCluster;
let deployer: ApiUser;
let server: Server;
/** `HOST:PORT` of the deployer's registry. */
let hostile: string;
/** Answers that the deployer's registry holds back. */
const held: (() => void)[] = [];

/** The repository chooses the attack: `redirect-N` and `late-N` lead to the target with this number. */
function answerAsDeployer({ headers, url = '' }: IncomingMessage, response: ServerResponse): void {
  const isDocker = headers['user-agent']?.startsWith('docker/') === true;
  const [, attack, number] = /^\/v2\/([a-z]+)-(\d)\//.exec(url) ?? [];
  // The controller follows only addresses with TLS.
  const target = `${isDocker ? 'http' : 'https'}://${targets[Number(number ?? 0)]}/private`;
  const redirect = (): void => void response.writeHead(307, { location: target }).end();
  // Docker takes the realm from the first answer, which names no repository.
  if (headers.host?.startsWith('realm.'))
    response.writeHead(401, { 'www-authenticate': `Bearer realm="${target}"` }).end();
  else if (attack === 'redirect') redirect();
  else if (attack === 'late' && isDocker) held.push(redirect);
  else if (attack === 'quote') response.writeHead(400).end(secret);
  else response.writeHead(attack ? 404 : 200).end();
}

before(async () => {
  cluster = await installCluster({ name: 'pulls' });
  const { first, net } = cluster;
  const { issuing, root } = createAuthorities({ clusterId: 'public', now: Date.now() });
  const { privateKey, privateKeyPem } = generateKey();
  const names = { dns: ['realm.example'], ips: [net.gateway, first.ip], publicKey: privateKey, now: Date.now() };
  const cert = issueServerCertificate(issuing, names).certPem + issuing.certPem;
  server = createServer({ key: privateKeyPem, cert }, answerAsDeployer);
  await once(server.listen(0, net.gateway), 'listening');
  hostile = `${net.gateway}:${(server.address() as AddressInfo).port}`;
  const files = {
    'ca.crt': root.certPem,
    'tls.crt': cert,
    'tls.key': privateKeyPem,
    'listener.cjs': listener,
    arrived: '',
  };
  for (const [name, text] of Object.entries(files)) await first.write(`/root/${name}`, text);
  await first.write('/usr/local/bin/docker-registry', readFileSync('/usr/bin/docker-registry'), 0o755);
  const tls = { certificate: '/root/tls.crt', key: '/root/tls.key' };
  for (const [name, http] of Object.entries({ plain: { addr: loopbackRegistry }, tls: { addr: ':5443', tls } })) {
    await first.write(
      `/root/${name}.yml`,
      JSON.stringify({ version: '0.1', storage: { filesystem: { rootdirectory: '/srv/images' } }, http }),
    );
    await first.must(`systemd-run docker-registry serve /root/${name}.yml`);
  }
  await first.must(`for host in ${hostile} ${realmRegistry()} ${first.ip}:5443; do
      install -D /root/ca.crt /etc/docker/certs.d/$host/ca.crt
    done
    printf '127.0.0.1 inward.example\\n127.0.1.1 ${ownName}\\n${net.gateway} realm.example\\n' >>/etc/hosts
    ip address add 169.254.169.254/32 dev lo
    systemd-run /usr/local/bin/node /root/listener.cjs`);
  await waitFor('the servers', () =>
    first.must(
      `curl -fs http://${loopbackRegistry}/v2/; curl -fsk https://${first.ip}:5443/v2/; curl -fs http://127.0.0.1:${port}`,
    ),
  );
  assert.notEqual(await arrived(), '');
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  server?.closeAllConnections();
  server?.close();
  await cluster?.stop();
});

const realmRegistry = (): string => hostile.replace(/.*:/, 'realm.example:');
const appOf = (name: string, image: string): Manifest => serviceOf(name, { mesh_mode: 'none' }, { image });
/** The ports of the connections since the last call. */
const arrived = (): Promise<string> => cluster.first.must('cat /root/arrived; : >/root/arrived');
const hasRules = async (): Promise<boolean> =>
  (await cluster.first.must('nft list tables')).includes('photoncloud-pulls');

async function remove(...names: string[]): Promise<void> {
  for (const name of names) assert.equal((await deployer.ctl(['delete', 'service', name])).code, 0);
  for (const name of names)
    await waitFor(`the end of ${name}`, async () => (await instances(cluster, name)).length === 0);
}

/**
 * Deploys the images until their pulls have failed, and deletes them. Returns what the controller and the agent say
 * about each.
 */
async function failToPull(prefix: string, images: readonly string[]): Promise<string[]> {
  const names = images.map((_, at) => `${prefix}-${at}`);
  await deployer.apply(images.map((image, at) => appOf(`${prefix}-${at}`, image)));
  const problems: string[] = [];
  for (const name of names) {
    const failed = await waitFor(`the pull of ${name} to fail`, async () =>
      (await instances(cluster, name)).find(({ reason_code: code }) => code === 'image_missing'),
    );
    problems.push(
      [...(await readStore(cluster, `revisions/${name}/`)).records.values(), JSON.stringify(failed)].join(),
    );
  }
  await remove(...names);
  await waitFor('the rules to go', async () => !(await hasRules()));
  return problems;
}

/** Nothing arrives for a deployer. The same pulls by root, outside of the agent, do arrive. */
async function assertRefused(prefix: string, images: readonly string[]): Promise<void> {
  const problems = await failToPull(prefix, images);
  assert.equal(await arrived(), '');
  for (const problem of problems)
    assert.match(problem, /leads to a loopback or link-local address.*connection refused/);
  for (const image of images) {
    await cluster.first.run(`docker pull ${image}`);
    assert.notEqual(await arrived(), '', image);
  }
}

/** Pushes a new image that the machine then lacks. Returns its digest. */
async function push(path: string, version = '1'): Promise<string> {
  const tagged = `${loopbackRegistry}/${path}:1`;
  await waitFor('the rules to go', async () => !(await hasRules()));
  const output =
    await cluster.first.must(`docker commit --change 'LABEL is=${path}-${version}' "$(docker create ${busyboxImage})" ${tagged}
    docker push ${tagged}; docker rmi ${tagged}`);
  return /digest: (\S+)/.exec(output)?.[1] ?? assert.fail(output);
}

test("a deployer's image on a loopback port needs a grant, in any spelling, and no request arrives there", async () => {
  const client = new Client(cluster.endpoints[0] ?? '', cluster.admin.identity);
  try {
    for (const [at, host] of ['127.0.0.1', 'localhost', '[::1]', '0.0.0.0', '127.1'].entries()) {
      const service = appOf(`direct-${at}`, `${host}:${port}/app:1`);
      const request = {
        key: Buffer.from(key(cluster, `services/direct-${at}`)),
        value: Buffer.from(JSON.stringify(service)),
      };
      await client.call('KV/Put', PutRequest, Done, request);
      await waitFor(`${host} to wait for a grant`, async () =>
        (await readRecord<Status>(cluster, `status/services/direct-${at}`))?.blocked.some(
          ({ reason }) => reason === 'grant_missing',
        ),
      );
    }
  } finally {
    client.close();
  }
  const refused = await deployer.tryApply([appOf('direct', `localhost:${port}/app:1`)], '--allow-host-access');
  assert.equal(refused.code, 2);
  assert.match(refused.stderr, /port 7000 on the machine's loopback address/);
  for (const problem of await failToPull('portless', ['localhost/app:1', '127.0.0.1/app:1']))
    assert.match(problem, /without a port/);
  assert.equal(await arrived(), '');
});

test('an image whose registry resolves to loopback, or is link-local, causes no request there', () =>
  assertRefused('name', [`inward.example:${port}/app:1`, `${ownName}:${port}/app:1`, '169.254.169.254/app:1']));

test("a redirect of a deployer's registry reaches no loopback or link-local port", () =>
  assertRefused(
    'redirect',
    targets.map((_, at) => `${hostile}/redirect-${at}/app:1`),
  ));

test("the realm of a deployer's registry reaches no loopback port", () =>
  assertRefused('realm', [`${realmRegistry()}/app:1`]));

test('the error of a pull has the status of an answer if Docker names it, but never its text', async () => {
  const image = `${hostile}/quote-0/app:1`;
  const [problem = ''] = await failToPull('quote', [image]);
  assert.ok(!`${problem}${await cluster.first.must('journalctl -u photoncloud-agent')}`.includes(secret));
  // With containerd's image store, Docker does not ask for the text.
  const quoted = (await cluster.first.must('docker info')).includes('io.containerd.snapshotter')
    ? 'from HEAD request'
    : secret;
  const { stderr } = await cluster.first.run(`docker pull ${image}`);
  assert.match(stderr, new RegExp(quoted));
  assert.match(
    problem,
    / 400 /.test(stderr) ? /could not pull .*status 400/ : /could not pull \S+ the registry refused/,
  );
});

test("a name that is a path in Docker's API reaches no loopback port", async () => {
  const image = `../../127.0.0.1:${port}/private?a=b&`;
  // photoncloud-ctl refuses this name, but the store takes it.
  const client = new Client(cluster.endpoints[0] ?? '', cluster.admin.identity);
  const request = {
    key: Buffer.from(key(cluster, 'services/path')),
    value: Buffer.from(JSON.stringify(appOf('path', image))),
  };
  await client.call('KV/Put', PutRequest, Done, request).finally(() => client.close());
  await waitFor('the refusal', async () =>
    (await instances(cluster, 'path')).some(({ reason }) => reason?.includes('is not the name of an image')),
  );
  assert.equal(await arrived(), '');
  await deployer.ctl(['delete', 'service', 'path']);
});

test('a redirect that comes after the agent was killed reaches no loopback port, and the next agent removes the rules', async () => {
  const { first } = cluster;
  await deployer.apply([appOf('late', `${hostile}/late-0/app:1`)]);
  await waitFor("Docker's request", () => held.length > 0);
  await first.must('systemctl restart nftables');
  await waitFor('the rules after a flush', hasRules);
  assert.equal(held.length, 1, 'the rules are back before the next pull');
  await first.must('systemctl kill --kill-who=main --signal=KILL photoncloud-agent; systemctl stop photoncloud-agent');
  assert.equal((await deployer.ctl(['delete', 'service', 'late'])).code, 0);
  await first.must('systemctl start photoncloud-agent');
  await waitFor('the end of the instance', async () => (await instances(cluster, 'late')).length === 0);
  assert.ok(await hasRules());
  await waitFor('the rules to go', async () => {
    for (const redirect of held.splice(0)) redirect();
    return !(await hasRules());
  });
  assert.equal(await arrived(), '');
});

test("images are still pulled from an honest registry, and from Docker's mirror on loopback", async () => {
  const { first } = cluster;
  const images = { honest: `${first.ip}:5443/team/honest:1`, mirrored: 'team/mirrored:1' };
  const digest = await push('team/honest');
  await push('team/mirrored');
  const configure = async (mirrors: string[]): Promise<void> => {
    await first.write('/etc/docker/daemon.json', JSON.stringify({ 'live-restore': true, 'registry-mirrors': mirrors }));
    await first.must('systemctl reload docker');
    await waitFor(
      'the mirrors',
      async () => (await first.must('docker info')).includes(loopbackRegistry) === mirrors.length > 0,
    );
  };
  await configure([`http://${loopbackRegistry}`]);
  await deployer.apply(Object.entries(images).map(([name, image]) => appOf(name, image)));
  for (const name of Object.keys(images)) await readyInstances(cluster, name, 1);
  assert.ok([...(await readStore(cluster, 'revisions/honest/')).records.values()].join().includes(`@${digest}`));
  await configure([]);
});

test('with a grant, an image is pulled from a loopback registry, and a deployer that moves its tag still runs the granted digest', async () => {
  const granted = `${loopbackRegistry}/team/granted@${await push('team/granted')}`;
  await cluster.admin.apply([appOf('granted', `${loopbackRegistry}/team/granted:1`)], '--allow-host-access');
  const [previous] = await readyInstances(cluster, 'granted', 1);
  const grant = await readRecord<Grant>(cluster, 'grants/granted');
  assert.deepEqual([grant?.access, grant?.image], [['loopback:5000'], granted]);
  assert.ok(!granted.endsWith(await push('team/granted', '2')));
  const restart = await deployer.ctl(['rollout', 'restart', 'granted', '--wait=300s']);
  assert.equal(restart.code, 0, restart.stderr);
  const [next] = await readyInstances(cluster, 'granted', 1);
  assert.notEqual(next?.instance_id, previous?.instance_id);
  const running = await cluster.first.must(
    "docker inspect --format '{{.Config.Image}}' $(docker ps --quiet --filter label=photoncloud.service=granted)",
  );
  assert.equal(running.trim(), granted);
});
