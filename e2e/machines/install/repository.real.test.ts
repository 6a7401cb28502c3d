// The install script and the apt repository of a release, on an empty server. A local web server has the site, and
// plays an attacker who can change its files but lacks the key. The tests build on each other.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createReadStream, mkdirSync, statSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { after, afterEach, before, test } from 'node:test';
import { formatVersion } from '#model/store/format.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version } from '#platform/version.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { createSigningKey, signRelease } from '#testing/signed-release.ts';
import { emptyServer, trust } from '#e2e/machines/internet.ts';
import { bootMachines, type Machine, type Site } from '#e2e/machines/machine.ts';
import { buildVariant, ownDeb, unpackBase } from '#e2e/machines/packages.ts';

const next = '91.0.0';
const user = 'anna';
const indexes = 'apt/dists/stable';

let site: Site<['server']>;
let scratch: Scratch;
let server: Machine;
let address: string;
let key: string;
let otherKey: string;
/** The directory that the web server serves now, and that of the genuine release. */
let served: string;
let genuine: string;

const shellIn = (dir: string, script: string, ...args: string[]): Promise<string> =>
  runProgram('env', ['-C', dir, 'sh', '-ec', script, ...args]);

/** Serves `served` below a path, with a certificate that the machine trusts. Returns its URL. */
async function startWebServer(ip: string): Promise<string> {
  const openssl = new OpensslWorkshop();
  scratch.onClose(() => openssl.close());
  const ca = openssl.certificate(undefined, {
    subject: '/CN=web',
    extensions: ['basicConstraints = critical, CA:true'],
  });
  const { certPem, keyPem } = openssl.certificate(ca, { extensions: [`subjectAltName = IP:${ip}`] });
  await trust(server, ca.certPem);

  const web = createServer({ cert: certPem, key: keyPem }, ({ url = '' }, response) => {
    const file = join(served, url.replace(/^\/\w+/, ''));
    const found = statSync(file, { throwIfNoEntry: false });
    if (!found?.isFile()) return void response.writeHead(404, { 'content-length': 0 }).end();
    pipeline(createReadStream(file), response.writeHead(200, { 'content-length': found.size }), () => undefined);
  });
  await once(web.listen(0, ip), 'listening');
  scratch.onClose(() => web.close().closeAllConnections());
  return `https://${ip}:${(web.address() as AddressInfo).port}/downloads`;
}

/** Signs a release with one .deb, and returns the directory of its unpacked site. */
async function createSite(name: string, deb: string, signingKey: string): Promise<string> {
  const dir = join(scratch.dir, name);
  mkdirSync(join(dir, 'site'), { recursive: true });
  await shellIn(
    dir,
    'cp "$0" "$(dpkg-deb --show --showformat \'${Package}_${Version}_${Architecture}.deb\' "$0")"',
    deb,
  );
  await signRelease(dir, address, signingKey);
  await shellIn(dir, 'mkdir site; tar -xf site.tar -C site; rm site.tar *.deb');
  return join(dir, 'site');
}

/** Serves a copy of the genuine site, which a script has changed. */
async function serveChanged(script: string): Promise<void> {
  served = join(scratch.dir, 'changed');
  await shellIn(scratch.dir, `rm -rf changed; cp -r "$0" changed; cd changed; ${script}`, genuine);
}

/** Runs the command of install.md, and returns its exit code and all that it has printed. */
async function runScript(): Promise<{ code: number; output: string }> {
  const running = server.start(`set -o pipefail; curl -fsSL ${address}/install.sh | sudo sh`, { user });
  return { code: (await running.ended).code, output: running.output() };
}

async function assertRefused(why: RegExp): Promise<void> {
  const { code, output } = await runScript();
  assert.equal(code, 1, output);
  assert.match(output, why);
  assert.equal((await server.run('command -v photoncloud-ctl')).stdout, '');
}

async function assertUnverified(why: RegExp): Promise<void> {
  const filesOfApt = (): Promise<string> => server.must('find /etc/apt /var/lib/apt -type f -exec cksum {} + | sort');
  const previous = await filesOfApt();
  await assertRefused(new RegExp(`(?:${why.source})[^]*could not verify .*Nothing was changed`));
  assert.equal(await filesOfApt(), previous);
}

before(async () => {
  scratch = await createScratch('repository');
  site = await bootMachines('repository', ['server']);
  [server] = site.machines;
  await emptyServer(server);
  await server.must(`useradd --create-home ${user}`);
  await server.write(`/etc/sudoers.d/${user}`, `${user} ALL=(ALL) NOPASSWD: ALL\n`, 0o440);

  address = await startWebServer(site.net.gateway);
  key = await createSigningKey();
  otherKey = await createSigningKey();
  genuine = await createSite('genuine', await ownDeb(), key);
  served = genuine;
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(`${await server.journal(20)}\n`);
});
after(async () => {
  await site?.stop();
  await scratch?.close();
});

test('a script that is cut off runs no command, and the whole one asks for root', async () => {
  await server.must(`curl -fsS -o /tmp/install.sh ${address}/install.sh`);
  // The last byte is a line break. With -x, the shell prints each command that it runs.
  const traces = await server.must(
    `last=$(($(wc -c </tmp/install.sh) - 2))
    for bytes in $(seq 1 17 $last) $(seq $((last - 9)) $last); do head -c $bytes /tmp/install.sh | sh -x 2>&1 || true; done`,
  );
  assert.match(traces, /Syntax error/);
  assert.doesNotMatch(traces, /^\+/m);

  const { code, stderr } = await server.run('sh -x </tmp/install.sh', { user });
  assert.match(stderr, /^\+ set -eu$[^]*^installing a package needs root/m);
  assert.equal(code, 2);
});

test('a repository with another key is refused, even if the machine trusts that key and waives signatures', async () => {
  served = await createSite('forged', await ownDeb(), otherKey);
  await shellIn(served, 'cp "$0/install.sh" .', genuine);
  await server.must(`curl -fsS -o /etc/apt/trusted.gpg.d/other.asc ${address}/photoncloud.asc`);
  const waiver = 'Acquire::AllowInsecureRepositories true; APT::Get::AllowUnauthenticated true;\n';
  await server.write('/etc/apt/apt.conf.d/waiver', waiver);

  await assertUnverified(/Missing key|NO_PUBKEY/);
});

test('a repository without a signature is refused, even on that machine', async (t) => {
  t.after(() => server.must('rm /etc/apt/trusted.gpg.d/other.asc /etc/apt/apt.conf.d/waiver'));
  await serveChanged(`cd ${indexes}; sed '1,/^$/d; /^-----BEGIN/,$d' InRelease >Release; rm InRelease`);
  await assertUnverified(/is not signed/);
});

test('a changed index is refused, with and without its new checksum in the signed file', async () => {
  const changeIndex = `cd ${indexes}; index=$(grep -l photoncloud main/*/Packages); cp $index previous
    sed -i 's/^Section: admin/Section: games/' $index`;
  await serveChanged(changeIndex);
  await assertUnverified(/Hash Sum mismatch/);

  await serveChanged(`${changeIndex}
    for sum in md5sum sha1sum sha256sum sha512sum; do
      sed -i "s/$($sum <previous | cut -d' ' -f1)/$($sum <$index | cut -d' ' -f1)/" InRelease
    done`);
  await assertUnverified(/Message has been manipulated|BADSIG/);
});

test('a changed package is not installed', async () => {
  await serveChanged('printf changed | dd of="$(echo apt/pool/*.deb)" bs=1 seek=1000000 conv=notrunc');
  await assertRefused(/Hash Sum mismatch[^]*could not install PhotonCloud/);
});

test('the script installs the package with Docker and Caddy, although another source is broken', async () => {
  served = genuine;
  await server.write('/etc/apt/sources.list.d/broken.list', `deb ${address}/missing stable main\n`);
  const { code, output } = await runScript();
  await server.must('rm /etc/apt/sources.list.d/broken.list');

  assert.equal(code, 0, output);
  assert.ok(output.includes(`\nPhotonCloud ${version} is installed.\nTo create a cluster`), output);
  assert.match(await server.must('sudo photoncloud-ctl install', { user }), /The cluster \S+ is ready/);
});

test('apt trusts the key for no other repository', async (t) => {
  const elsewhere = address.replace(/downloads$/, 'elsewhere');
  await server.write('/etc/apt/sources.list.d/elsewhere.list', `deb ${elsewhere}/apt stable main\n`);
  t.after(() => server.must('rm /etc/apt/sources.list.d/elsewhere.list'));
  await assert.rejects(server.must('apt-get update'), /elsewhere.* is not signed/);
});

test('apt upgrades the running cluster to the next release, but only with the same key', async () => {
  await unpackBase(server);
  await buildVariant(server, next, formatVersion);
  const deb = join(scratch.dir, 'next.deb');
  await shellIn(scratch.dir, '"$@" >"$0"', deb, ...server.commandLine(['cat', `/srv/${next}.deb`]));

  served = await createSite('next-forged', deb, otherKey);
  const { stderr } = await server.run('apt-get update; apt-get upgrade --yes');
  assert.match(stderr, /Missing key|NO_PUBKEY/);
  assert.equal(await server.must('photoncloud-ctl --version'), `${version}\n`);

  served = await createSite('next', deb, key);
  assert.match(await server.must('apt-get update; apt-get upgrade --yes'), /PhotonCloud 91\.0\.0 is ready/);
  assert.equal(await server.must('photoncloud-ctl --version'), `${next}\n`);
  assert.match(await server.must('photoncloud-ctl status', { user }), /1 active of 1, 1 agent alive/);
});

test('a second run of the script restarts nothing', async () => {
  const agentPid = (): Promise<string> => server.must('systemctl show --property MainPID photoncloud-agent');
  const previous = await agentPid();
  const { code, output } = await runScript();

  assert.equal(code, 0, output);
  assert.ok(output.endsWith(`\nPhotonCloud ${next} is installed.\n`), output);
  assert.equal(await agentPid(), previous);
});
