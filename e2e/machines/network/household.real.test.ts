// A household's server with the defaults, and a laptop that is paired in the dashboard: docs/guides/sites.md and
// examples/samba.
// The tests continue one story. zbar reads the QR code, and the laptop has Debian's wg-quick and smbclient.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { type Browser, checkAccessible, startBrowser } from '#testing/browser.ts';
import type { Output } from '#testing/cluster.ts';
import { act, fillIn } from '#testing/forms.ts';
import { patienceMs } from '#testing/scratch.ts';
import { quote } from '#install/ssh/shell.ts';
import { aptPostgresImport, type AptRepository, serveApt } from '#e2e/machines/apt.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { addProgramsImage, machineProgramsImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { containerOf, directoryOf, mustCtl } from '#e2e/machines/moving.ts';
import { addPackages, copyTo } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let server: Machine;
let laptop: Machine;
let apt: AptRepository;
let browser: Browser;
let admin: Page;
let tunnels = 0;

/** The server's address in the VPN. */
const inVpn = '10.212.0.1';
const passwords = { anna: 'a "blue" $door', ben: 'seven green bottles', family: 'our-common-files' };
const wait = `--wait=${patienceMs / 1000}s`;

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const follow = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).first().click();
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

/** Sends a request to the app, through the VPN. */
const curl = (path: string, flags = '', host = inVpn): Promise<Output> =>
  laptop.run(`curl -fsS -m 5 -u family:${passwords.family} -H 'Host: files.internal' ${flags} http://${host}/${path}`);

/** Waits until the dashboard responds in the VPN, with a certificate for that address. */
const dashboardResponds = (): Promise<unknown> =>
  laptop.waitFor('the dashboard', async () =>
    (await laptop.must(`curl -fsS -m 5 --cacert /root/ca.crt https://${inVpn}:8443/`)).includes('<title>PhotonCloud'),
  );

const connects = async (from: Machine, host: string, port: number): Promise<boolean> =>
  (await from.run(`timeout 3 bash -c '</dev/tcp/${host}/${port}'`)).code === 0;

/** Runs commands of smbclient, through the VPN. */
const smb = (user: 'anna' | 'ben', share: string, commands: string): Promise<Output> =>
  laptop.run(`cd /tmp; smbclient //${inVpn}/${share} -U ${quote(`${user}%${passwords[user]}`)} -c ${quote(commands)}`);

async function outputOf(running: Promise<Output>): Promise<string> {
  const { code, stderr, stdout } = await running;
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

async function failureOf(running: Promise<Output>): Promise<string> {
  const { code, stderr, stdout } = await running;
  assert.notEqual(code, 0, stdout);
  return stdout + stderr;
}

async function deploy(): Promise<string> {
  const { anna, ben, family } = passwords;
  return server.must(`cd /root; export ANNA_PASSWORD=${quote(anna)} BEN_PASSWORD=${quote(ben)} APP_PASSWORD=${family}
    APP_IMAGE=localhost/rclone:1 DEBIAN_IMAGE=localhost/debian:13 photoncloud-ctl stack deploy files ${wait} 2>&1`);
}

/** Opens an invitation in a new browser, and sets a password. */
async function invite(name: string, role: string): Promise<Page> {
  const [link = ''] = /\/invitation#\w+/.exec(await ctl('user', 'invite', name, '--role', role)) ?? [];
  const page = await browser.open();
  await page.goto(`https://${server.ip}:8443${link}`);
  for (const label of ['New password', 'Repeat the password'])
    await page.getByLabel(label, { exact: true }).fill('a harbour full of boats');
  await button(page, 'Save the password').click();
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  return page;
}

/** Pairs a device in the admin's dashboard, and returns what zbar reads on the screen. The dialog stays open. */
async function pair(name: string, owner: string): Promise<string> {
  await follow(admin, 'Nodes');
  await fillIn(admin, 'Pair a device', { Name: name, Owner: owner });
  await admin.getByRole('dialog').getByRole('button', { name: 'Pair a device' }).click();
  await admin.getByRole('img', { name: 'QR code for the WireGuard app' }).waitFor();
  const input = await admin.screenshot();
  return execFileSync('zbarimg', ['--quiet', '--raw', '--oneshot', '--nodbus', 'png:-'], { input, encoding: 'utf8' });
}

/** Replaces the laptop's tunnel, and waits until the app responds in it. */
async function connect(configuration: string): Promise<void> {
  if (tunnels > 0) await laptop.run(`wg-quick down home${tunnels}`);
  // Each has its own name, because wireguard-go removes its socket only a moment later.
  const name = `home${++tunnels}`;
  await laptop.write(`/etc/wireguard/${name}.conf`, configuration, 0o600);
  await laptop.must(`wg-quick up ${name} >/tmp/up 2>&1 || { cat /tmp/up; false; }`);
  await laptop.waitFor('the app', () => outputOf(curl('')));
}

before(async () => {
  cluster = await installCluster({
    name: 'household',
    machines: [{ roles: 'ingress' }, { name: 'laptop', joins: false }, { name: 'attic', joins: false }],
    system: 'debian-13',
  });
  server = cluster.first;
  laptop = cluster.machine(2);
  await addPackages(laptop, ['smbclient'], 'debian-13');

  // Without its instructions, the image of PostgreSQL is Debian with apt.
  apt = await serveApt(cluster.net.gateway);
  const { input } = await aptPostgresImport(apt);
  await server.must('docker import - localhost/debian:13', { input }).finally(() => input.destroy());
  await addProgramsImage(server, ['/usr/bin/rclone']);
  await server.must('docker build --tag localhost/rclone:1 -', {
    input: `FROM ${machineProgramsImage}\nENTRYPOINT ["rclone"]`,
  });
  await copyTo(server, join(import.meta.dirname, '../../../examples/samba/compose.yaml'), '/root/compose.yaml');

  browser = await startBrowser({ host: server.ip, address: server.ip });
  admin = await invite('mother', 'admin');
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) {
    process.stderr.write((await cluster.admin.ctl(['logs', '--stack', 'files', '--tail', '40'])).stdout);
    process.stderr.write(await admin.locator('body').innerText());
  }
  await cluster?.explainFailure(t);
  assert.deepEqual(browser.faults.splice(0), []);
});
after(async () => {
  await browser?.close();
  await apt?.stop();
  await cluster?.stop();
});

test("a node builds the example's Samba from Debian's package, and both services become ready", async (t) => {
  t.diagnostic(await deploy());
  assert.ok(apt.requests.some((name) => name.startsWith('samba_')));
});

test('`peer add` names the step that a default cluster lacks, and the dashboard takes it without a restart', async () => {
  assert.match(
    await failureOf(cluster.admin.ctl(['network', 'peer', 'add', 'early'])),
    /photoncloud-ctl network enable/,
  );
  const container = await containerOf(server, 'files-samba');

  await follow(admin, 'Nodes');
  await act(admin, 'Turn on WireGuard');
  await button(admin, 'Pair a device').waitFor();
  assert.match(await ctl('network', 'enable', wait), /already requested/);
  assert.equal(await containerOf(server, 'files-samba'), container);
});

test('the QR code connects a laptop to the app, and its private key stays in the browser', async () => {
  await ctl('user', 'invite', 'anna', '--role', 'viewer');
  const requests: string[] = [];
  admin.on('request', (request) => requests.push(request.url() + request.postData()));
  const configuration = await pair('anna-laptop', 'anna');
  await checkAccessible(admin);

  const [download] = await Promise.all([admin.waitForEvent('download'), button(admin, 'Download as a file').click()]);
  assert.equal(download.suggestedFilename(), 'photoncloud.conf');
  assert.equal(await readFile(await download.path(), 'utf8'), configuration);
  await button(admin, 'Close').click();
  await admin.getByRole('row', { name: 'anna-laptop' }).getByText('device of anna').waitFor();

  await connect(configuration);

  const [, privateKey = assert.fail(configuration)] = /^PrivateKey = (\S+)$/m.exec(configuration) ?? [];
  const publicKey = (await laptop.must('wg pubkey', { input: privateKey })).trim();
  const isSent = (key: string): boolean => requests.some((request) => request.includes(key));
  const isOnServer = async (key: string): Promise<boolean> =>
    (await server.run(`(journalctl; grep -rahF ${key} /var/lib/photoncloud*) | grep -caF ${key}`)).code === 0;
  assert.deepEqual([isSent(publicKey), await isOnServer(publicKey)], [true, true]);
  assert.deepEqual([isSent(privateKey), await isOnServer(privateKey)], [false, false]);
});

test('the laptop reaches the dashboard, and no other port or address of the server', async () => {
  await laptop.write('/root/ca.crt', await ctl('cluster', 'cert', 'root'));
  await dashboardResponds();

  const gateway = (
    await server.must('docker network inspect bridge --format "{{(index .IPAM.Config 0).Gateway}}"')
  ).trim();
  await server.must('systemd-run --unit private busybox httpd -f -p 8099');
  await laptop.waitFor('the private port', () => connects(laptop, server.ip, 8099));
  for (const port of [8099, 2379]) assert.equal(await connects(laptop, inVpn, port), false, String(port));

  // The owner of a device can send any address into the tunnel.
  const tunnel = `home${tunnels}`;
  await laptop.must(`wg set ${tunnel} peer $(wg show ${tunnel} peers) allowed-ips 0.0.0.0/0
    ip route add ${gateway} dev ${tunnel}; ip route add ${server.ip} dev ${tunnel} table 7
    ip rule add ipproto tcp to ${server.ip} table 7`);
  for (const host of [server.ip, gateway])
    for (const port of [80, 2379, 8099]) assert.equal(await connects(laptop, host, port), false, `${host}:${port}`);
  await laptop.must('ip rule delete table 7');
  await outputOf(curl(''));
});

test("a user reads their own folder, and not another's, even by a symlink in the common one", async () => {
  await laptop.write('/tmp/diary.txt', 'dear diary\n');
  await outputOf(smb('anna', 'anna', 'put diary.txt'));
  assert.match(await outputOf(smb('anna', 'anna', 'get diary.txt -')), /^dear diary$/m);

  assert.match(await failureOf(smb('ben', 'anna', 'get diary.txt -')), /NT_STATUS_ACCESS_DENIED/);
  assert.doesNotMatch(await outputOf(smb('ben', 'ben', 'ls')), /diary/);
  await server.must(`ln -s /personal/anna ${directoryOf('files_common')}/link`);
  assert.match(await failureOf(smb('ben', 'common', 'get link/diary.txt -')), /NT_STATUS_OBJECT_PATH_NOT_FOUND/);
  await server.must(`rm ${directoryOf('files_common')}/link`);

  assert.match(await failureOf(laptop.run(`smbclient //${inVpn}/common -N -c ls`)), /NT_STATUS_ACCESS_DENIED/);
  assert.match(await failureOf(laptop.run(`smbclient //${inVpn}/anna -U anna%guess -c ls`)), /LOGON_FAILURE/);
  const shares = await laptop.must(`smbclient -g -L ${inVpn} -U ${quote(`ben%${passwords.ben}`)}`);
  assert.deepEqual(shares.match(/(?<=^Disk\|)[^|]+/gm), ['common', 'ben']);
});

test("the app and the share see, change and delete each other's files", async () => {
  await laptop.must('cd /tmp; for name in anna ben app; do echo "from $name" >$name.txt; done');
  await outputOf(smb('anna', 'common', 'mkdir lists; put anna.txt lists/shopping.txt'));
  assert.equal(await outputOf(curl('lists/shopping.txt')), 'from anna\n');
  await outputOf(curl('lists/shopping.txt', '-T /tmp/app.txt'));
  assert.match(await outputOf(smb('ben', 'common', 'get lists/shopping.txt -')), /^from app$/m);

  await outputOf(curl('photos', '-X MKCOL'));
  await outputOf(curl('photos/note.txt', '-T /tmp/app.txt'));
  await outputOf(smb('ben', 'common', 'put ben.txt photos/note.txt'));
  assert.equal(await outputOf(curl('photos/note.txt')), 'from ben\n');

  await outputOf(smb('anna', 'common', 'deltree photos'));
  await outputOf(curl('lists', '-X DELETE'));
  assert.equal(await server.must(`ls -A ${directoryOf('files_common')}`), '');
  assert.match(await failureOf(laptop.run(`curl -fsS -H 'Host: files.internal' http://${inVpn}/`)), /401/);
});

test('after a crash of Samba, and after a new password, the folder has its files', async () => {
  const readsDiary = (): Promise<unknown> =>
    laptop.waitFor('the diary', async () =>
      (await outputOf(smb('anna', 'anna', 'get diary.txt -'))).includes('dear diary'),
    );
  await server.must(`docker kill ${await containerOf(server, 'files-samba')}`);
  await readsDiary();

  const previous = quote(`anna%${passwords.anna}`);
  passwords.anna = 'a red door';
  await deploy();
  await readsDiary();
  assert.match(await failureOf(laptop.run(`smbclient //${inVpn}/anna -U ${previous} -c ls`)), /LOGON_FAILURE/);
});

test('when `user disable` returns, the device of that user reaches nothing', async (t) => {
  await outputOf(curl(''));
  const output = await server.must('photoncloud-ctl user disable anna 2>&1');
  t.diagnostic(output);
  assert.match(output, /deleted its VPN devices: anna-laptop/);
  assert.equal(await server.must('wg show photoncloud0 peers'), '');
  assert.match(await failureOf(curl('')), /\(28\)/);
});

test('a user with a role for one stack pairs nothing, and deletes their own lost device', async () => {
  const ben = await invite('ben', 'viewer:files');
  await connect(await pair('ben-phone', 'ben'));
  await button(admin, 'Close').click();

  await ben.goto(`https://${server.ip}:8443/account`);
  await ben.getByRole('row', { name: 'ben-phone' }).waitFor();
  await checkAccessible(ben);
  assert.equal(await button(ben, 'Pair a device').count(), 0);

  const enforced = ben.waitForResponse(/wait-enforced/);
  await act(ben, 'Delete');
  await (await enforced).finished();
  assert.equal(await server.must('wg show photoncloud0 peers'), '');
  assert.match(await failureOf(curl('')), /\(28\)/);
  assert.equal(await ben.getByText('may still work').count(), 0);
});

test('a device without an owner outlasts the users, as one of version 2.0.0 does', async () => {
  const add = 'photoncloud-ctl network peer add television --out /root/photoncloud.conf';
  assert.doesNotMatch(await server.must(`${add} 2>&1`), /PrivateKey/);
  assert.match(await failureOf(server.run(add)), /the file exists already/);
  await connect(await server.read('/root/photoncloud.conf'));
  await ctl('user', 'disable', 'ben');
  await ctl('user', 'delete', 'ben');
  await outputOf(curl(''));
});

test('a device reaches the routes of a second node, which gets no way to the ports for devices', async () => {
  const attic = cluster.machine(3);
  await attic.must(await joinCommand(cluster.admin, '--roles=ingress'));
  await laptop.waitFor('the app at the second node', () => outputOf(curl('', '', '10.212.0.2')));

  await attic.must(`ping -c 1 -w ${patienceMs / 1000} ${inVpn}`);
  for (const port of [80, 445, 8443]) assert.equal(await connects(attic, inVpn, port), false, String(port));
});

test('after a reboot of the server, the device connects as before', async () => {
  await server.reboot();
  await laptop.waitFor('the app', () => outputOf(curl('')));
  await dashboardResponds();
});
