// The rescue page, from the upgrade that brings it to the uninstall that removes it. The tests build on each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { inNet } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { installPorts } from '#model/install/installation.ts';
import { formatVersion } from '#model/store/format.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { buildVariant, unpackBase } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let server: Machine;
let visitor: string;

const agentFile = '/etc/photoncloud/node-agent.toml';
const controllerFile = '/etc/photoncloud/controller.toml';
const secret = 'hunter2-of-the-operator';

const curl = (...args: string[]): Promise<string> => inNet(visitor, 'curl', '-sS', '--noproxy', '*', ...args);
const readPage = (): Promise<string> => curl('--include', `http://${server.ip}:${installPorts.rescue}/`);
const callRoute = (): Promise<string> => curl('--fail', '-H', 'Host: web.example', `http://${server.ip}/healthz`);
const pageWith = (text: RegExp): Promise<string> =>
  waitFor(`a page with ${text}`, async () => {
    const page = await readPage();
    assert.match(page, text);
    return page;
  });
const property = async (unit: string, name: string): Promise<string> =>
  (await server.must(`systemctl show --value --property=${name} photoncloud-${unit}`)).trim();

/** Adds an invalid value, which the daemon quotes in its log. */
async function breakSettings(daemon: string, file: string): Promise<void> {
  await server.must(`cp -p ${file} ${file}.good; sed -i 's/^cluster_id = .*/cluster_id = "${secret}!"/' ${file}`);
  assert.notEqual((await server.run(`systemctl restart photoncloud-${daemon}`)).code, 0);
}

async function assertNoPage(): Promise<void> {
  await assert.rejects(readPage(), /Failed to connect/);
}

before(async () => {
  cluster = await installCluster({ name: 'rescue', machines: [{ roles: 'ingress' }] });
  server = cluster.first;
  visitor = (await cluster.net.addHost('visitor', 2)).netns;
  const web = serviceOf('web', { routes: [{ host: 'web.example' }] }, { image: busyboxImage });
  await cluster.admin.apply([web], '--wait');
  await waitFor('the route', callRoute);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('an upgrade brings the page to a machine whose units lack it, and a working machine serves none', async () => {
  await server.must(`cd /etc/systemd/system; rm photoncloud-rescue.service
    sed -i /photoncloud-rescue/d photoncloud-agent.service photoncloud-controller.service; systemctl daemon-reload`);
  await unpackBase(server);
  await buildVariant(server, '91.0.0', formatVersion);
  await server.must('dpkg --install /srv/91.0.0.deb');

  assert.equal(await property('rescue', 'LoadState'), 'loaded');
  assert.equal(await property('rescue', 'ActiveState'), 'inactive');
  await assertNoPage();
});

test('a program that has the port keeps it, and the page follows when the port is free', async () => {
  await server.must(`mkdir /srv/other; echo other >/srv/other/index.html
    systemd-run --unit=other --service-type=exec busybox httpd -f -p ${installPorts.rescue} -h /srv/other`);
  await pageWith(/other/);
  await breakSettings('agent', agentFile);
  await server.waitFor('the refusal', () => server.must('journalctl -u photoncloud-rescue | grep EADDRINUSE'));
  assert.match(await readPage(), /\r\n\r\nother\n$/);

  await server.must('systemctl stop other');
  await pageWith(/The agent keeps crashing/);
});

test('with a broken configuration, the page says what to do, shows nothing of the log, and routes continue', async () => {
  const page = await pageWith(/Its configuration is invalid/);
  assert.match(page, /^HTTP\/1.1 503/);
  assert.match(page, /journalctl -u photoncloud-agent.*\n.*node-agent\.toml/);
  assert.doesNotMatch(page, /The controller/);

  assert.match(await server.must('journalctl -u photoncloud-agent'), new RegExp(secret));
  assert.doesNotMatch(page, new RegExp(`${secret}|cluster_id|${server.name}|91\\.0`));
  assert.match(await server.read(`/proc/${await property('rescue', 'MainPID')}/status`), /^Uid:(\s65534){4}$/m);
  assert.equal(await callRoute(), 'ok\n');
});

test('the page names the controller too, and not after its repair and restart', async () => {
  await breakSettings('controller', controllerFile);
  await pageWith(/The controller keeps crashing[^]*configuration is invalid[^]*controller\.toml[^]*The agent keeps/);

  await server.must(`mv ${controllerFile}.good ${controllerFile}; systemctl restart photoncloud-controller`);
  await pageWith(/<\/h1>\n<h2>The agent/);
});

test('once the file is fixed, the agent starts and the page goes away, without any command', async () => {
  await server.must(`mv ${agentFile}.good ${agentFile}`);
  await pageWith(/It has just started again/);
  await server.waitFor('the end of the page', async () => (await property('rescue', 'ActiveState')) === 'inactive');

  await assertNoPage();
  await server.must(`curl -fsS 127.0.0.1:${installPorts.agentHealth}/readyz`);
  assert.equal(await callRoute(), 'ok\n');
});

test('the only controller gets a page after a reboot, and uninstall removes it', async () => {
  await breakSettings('controller', controllerFile);
  await server.cutPower();
  await server.boot();
  await pageWith(/The controller keeps crashing/);

  await server.must('photoncloud-ctl uninstall --yes');
  await assertNoPage();
  assert.equal(await property('rescue', 'LoadState'), 'not-found');
});
