// The dashboard at its host name, through real Caddy with a certificate of pebble: its pages for deployments, nodes,
// data and users.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer, request } from 'node:https';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { operationPath } from '#api/user-protocol.ts';
import { type Browser, checkAccessible, checkFitsPhone, startBrowser } from '#testing/browser.ts';
import type { Cluster } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { type AcmeServer, startAcme } from '#testing/servers/acme.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { apply, call, eventually, nodesOf, readRecord, startScene } from '#e2e/scenarios/support.ts';
import type { Node } from '#model/core/generated.ts';
import { servedSerial } from '#e2e/scenarios/ingress/https.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let acme: AcmeServer;
let browser: Browser;
let page: Page;

const host = 'cloud.example.com';
/** node-1 is the machine of the controller. */
const address = '127.0.0.106';
const otherAddress = '127.0.0.107';
const composeFile = (more: string) => `name: shop
services:
  web:
    image: ${benchImage}
    command: [/busybox, sh, -c, '/busybox mkdir -p /bin && /busybox --install -s /bin && exec /bin/httpd -f -p 8080']
    expose: [8080]
    stop_grace_period: 1s
    environment: { GREETING: "\${GREETING}" }
    volumes: ["pages:/data"]
    ${more}
volumes: { pages: {} }
`;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  // The usual proxy of the tests denies EXEC.
  const direct = { socketPath: engine.socketPath, agentSocketPath: engine.socketPath } as DockerEngineHandle;
  ({ cluster } = await startScene(direct, {
    name: 'pages',
    nodes: 2,
    firstHost: 106,
    controllerAddress: address,
    https: true,
  }));
  acme = await startAcme(cluster.scratch, address);
  const meta = {
    ...(await readRecord(cluster, 'meta')),
    dashboard_host: host,
    acme: { directory: acme.directory, roots_pem: acme.ownRoot },
  };
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['ingress'] })), {
    kind: 'ClusterMeta',
    ...meta,
  });
  browser = await startBrowser({ host, address });
});

afterEach(() => assert.deepEqual(browser.faults.splice(0), []));

after(async () => {
  await browser?.close();
  await cluster?.stop();
  await engine?.stop();
});

const button = (name: string) => page.getByRole('button', { name, exact: true }).first();
const dialog = () => page.getByRole('dialog');
const visit = (path: string) => page.goto(`https://${host}${path}`);
const statusOf = (method: string, path: string) =>
  page.evaluate(`fetch('${path}', { method: '${method}' }).then(({ status }) => status)`);

async function confirm(label: string): Promise<void> {
  await dialog().getByRole('button', { name: label, exact: true }).click();
  await dialog().waitFor({ state: 'detached' });
}

test("the link has the host name once the controller's machine has its certificate, and no other node serves it", async () => {
  const link = await eventually(cluster, 'a link with the host name', async () => {
    const { url } = await cluster.ctlJson<{ url: string }>(['dashboard']);
    return url.startsWith(`https://${host}/`) ? url : undefined;
  });
  await servedSerial(address, host, acme.root);
  await assert.rejects(servedSerial(otherAddress, host, acme.root));
  assert.equal((await call({ host: address, port: 80 }, host, '/')).status, 308);
  page = await browser.open(link);
  await page.getByText('Live', { exact: true }).waitFor();
  assert.equal((await page.reload())?.headers()['strict-transport-security'], 'max-age=31536000');
  // A machine that joined here would seem to have the controller's address.
  assert.equal(await statusOf('POST', '/v1/join'), 404);
});

test('the audit log has the address of a client behind Caddy, not the one that it states', async () => {
  const headers = { host, authorization: 'Bearer wrong', 'x-forwarded-for': '192.0.2.1' };
  const target = {
    host: address,
    servername: host,
    ca: acme.root,
    localAddress: '127.0.0.9',
    path: operationPath('whoAmI'),
  };
  const [response] = await once(request({ ...target, method: 'POST', headers, agent: false }).end(), 'response');
  assert.equal((response as IncomingMessage).resume().statusCode, 401);
  await eventually(cluster, 'the audit record', async () => {
    const { stdout } = await cluster.ctl(['user', 'audit', 'list', '--action', 'login_refused']);
    return stdout.includes('127.0.0.9') || undefined;
  });
});

test('a pasted compose file shows its findings and its host access, and deploys with its further files', async () => {
  await page.getByRole('link', { name: 'Deploy', exact: true }).click();
  await page.getByRole('link', { name: 'From a file' }).click();
  await page.getByLabel('Compose file', { exact: true }).waitFor();
  await checkAccessible(page);
  await page.getByLabel('Compose file').fill(composeFile('no_such_key: 1'));
  await page.getByRole('list', { name: 'Findings' }).getByText('web.no_such_key').waitFor();
  await checkAccessible(page);
  const dataTransfer = await page.evaluateHandle(
    `{ const data = new DataTransfer(); data.items.add(new File(['GREETING=hello'], '.env')); data }`,
  );
  await page.getByLabel('Compose file').dispatchEvent('drop', { dataTransfer });
  await button('.env').waitFor();
  await page.getByLabel('Compose file').fill(composeFile('cap_add: [NET_ADMIN]'));
  await page.getByText('shop-web needs a grant').waitFor();
  await checkAccessible(page);
  await button('Deploy').click();
  await page.getByLabel('Grant this host access').check();
  await checkAccessible(page);
  assert.equal(await readRecord(cluster, 'services/shop-web'), undefined);
  await confirm('Deploy');
  await page.locator('.page-head').getByText('Ready', { exact: true }).waitFor();
  await checkAccessible(page);
});

test('a terminal runs commands in the container of a service', async () => {
  await visit('/services/shop-web');
  await page.getByRole('link', { name: 'Terminal' }).click();
  await page.getByLabel('Shell').selectOption('true');
  await button('Open a terminal').click();
  const rows = page.locator('.xterm-rows');
  await rows.getByText('#').waitFor();
  await page.keyboard.type(String.raw`echo -e "\e[38;2;255;200;0m$(strings /proc/1/environ | grep GREET)\e[0m"`);
  await page.keyboard.press('Enter');
  await rows.getByText('GREETING=hello').waitFor();
  assert.equal(
    await page.evaluate(`getComputedStyle(document.querySelector('.xterm-rows [style*=color]')).color`),
    'rgb(255, 200, 0)',
  );
  await checkAccessible(page);
  await page.keyboard.type('exit 3\n');
  await page.getByText('exited with code 3').waitFor();
});

test('a node shows its usage, and is drained only after the confirmation', async () => {
  const { node_id: used } = (await cluster.ctlJson<{ node_id: string }[]>(['volume', 'list']))[0] ?? assert.fail();
  await visit('/nodes');
  await page.getByRole('meter', { name: `Memory of ${used}` }).waitFor();
  await checkAccessible(page);
  await page.getByRole('link', { name: used }).click();
  await button('Drain').click();
  await dialog().getByText(`photoncloud-ctl node drain ${used}`).waitFor();
  assert.equal((await readRecord<Node>(cluster, `nodes/${used}`))?.intent, undefined);
  await confirm('Drain');
  await page.locator('.notice').getByText('Draining', { exact: true }).waitFor();
  await page.getByRole('meter', { name: 'Memory' }).waitFor();
  await checkAccessible(page);
  await button('Uncordon').click();
  await confirm('Uncordon');
  await page.locator('.page-head').getByText('Active').waitFor();
});

test('the peers of a WireGuard mesh are listed with the nodes, and a device can be deleted', async () => {
  const device = {
    kind: 'Peer',
    address: '10.212.255.254',
    type: 'device',
    name: 'laptop',
    public_key: `${'b'.repeat(42)}A=`,
  };
  await apply(cluster, { ...device, via: '10.212.0.1' });
  await visit('/nodes');
  await page.getByText('dials 10.212.0.1').waitFor();
  await checkAccessible(page);
  await page.getByRole('row', { name: 'laptop' }).getByRole('button', { name: 'Delete' }).click();
  await confirm('Delete');
  assert.equal(await readRecord(cluster, `peers/${device.address}`), undefined);
});

test('a job runs, and shows its output as text', async () => {
  await apply(cluster, {
    kind: 'Job',
    name: 'report',
    run: { image: benchImage, command: ['/busybox', 'echo', '<b>12 orders</b>'] },
  });
  await visit('/jobs');
  await page.getByRole('link', { name: 'report' }).click();
  await button('Run').click();
  await confirm('Run');
  await page.getByRole('group', { name: 'Output of task 0' }).getByText('<b>12 orders</b>').waitFor();
  await page.getByRole('table').getByText('Succeeded').waitFor();
  await checkAccessible(page);
});

test('the value of a secret appears only after a confirmation, and the audit log has the read', async () => {
  await visit('/secrets');
  await button('Create a secret').click();
  await page.getByLabel('Name').fill('password');
  await page.getByLabel('Value').fill('sésame');
  await checkAccessible(page);
  await confirm('Create a secret');
  await page.getByRole('link', { name: 'password' }).click();
  await button('Show').click();
  assert.doesNotMatch(await page.content(), /sésame/);
  await dialog().getByRole('button', { name: 'Show' }).click();
  await dialog().getByText('sésame').waitFor();
  await confirm('Close');
  await checkAccessible(page);
  await visit('/audit');
  await page.getByLabel('Action').fill('secret_read');
  await page.keyboard.press('Enter');
  await page.waitForURL(/action=secret_read/);
  await page.getByText('Secret read').waitFor();
  await button('Verify the signatures').click();
  await page.getByText('The audit log is intact').waitFor();
  await checkAccessible(page);
});

test('an operator creates and revokes a token', async () => {
  await visit('/users');
  await button('Create a token').click();
  await page.getByLabel('Stacks').fill('shop');
  await checkAccessible(page);
  await dialog().getByRole('button', { name: 'Create a token' }).click();
  await dialog().getByText('shown only once').waitFor();
  await confirm('Close');
  await page.getByRole('table', { name: 'tokens' }).getByText('deployer of shop').waitFor();
  await checkAccessible(page);
  await button('Revoke').click();
  await confirm('Revoke');
  await page.getByText('No tokens yet').waitFor();
});

test('the pages fit a phone, and a volume without a service can be deleted', async () => {
  for (const path of '/deploy /nodes /nodes/node-1 /jobs /jobs/report /secrets /users /account /audit /volumes'.split(
    ' ',
  )) {
    await visit(path);
    await checkFitsPhone(page);
  }
  await page.getByRole('table', { name: 'volumes' }).waitFor();
  assert.equal(await button('Delete').count(), 0);
  assert.equal((await cluster.ctl(['stack', 'delete', 'shop', '--yes'])).code, 0);
  await button('Delete').click();
  await confirm('Delete');
  await page.getByText('No volumes yet').waitFor();
});

test("Caddy sends no session to another program at the controller's port", async (t) => {
  const [controller = assert.fail()] = cluster.controllers;
  await controller.kill();
  const openssl = new OpensslWorkshop();
  t.after(() => openssl.close());
  const { certPem: cert, keyPem: key } = openssl.certificate(undefined, {
    extensions: [`subjectAltName = IP:${address}`],
  });
  const impostor = createServer({ cert, key }, (_request, response) => response.end());
  t.after(() => impostor.close().closeAllConnections());
  await once(impostor.listen(Number(new URL(controller.apiUrl).port), address), 'listening');
  assert.equal(await statusOf('GET', '/'), 502);
});
