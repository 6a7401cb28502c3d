// HTTPS for routes on three ingress nodes, with certificates of an ACME server that validates the host names over the network.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Explanation } from '#plan/why/parts.ts';
import { revokeLease } from '#e2e/harness/records.ts';
import { first } from '#e2e/scenarios/killing.ts';
import { call, eventually } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import { type Front, servedSerial, startFront } from './https.ts';

let front: Front;

before(async () => {
  front = await startFront('https', 191);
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
  assert.match((await cluster.ctl(['tls', 'list'])).stdout, /^shop\.example +node-2 +acme +valid +in 89d/m);
  assert.equal((await call(plain(0), 'shop.example')).status, 308);
  for (const host of ['a.shop.example', 'plain.example']) assert.equal((await call(plain(0), host)).status, 200, `${host} stays on HTTP`);
  assert.deepEqual(new Set(acme.ordered()), new Set(['shop.example']));
});

test('a challenge that no node knows ends with 404, and reaches no app', async () => {
  const path = '/.well-known/acme-challenge/unknown';
  assert.deepEqual(await call(plain(1), 'shop.example', path), { status: 404, body: 'no such challenge\n' });
  assert.equal((await call(plain(1), 'plain.example', '/', { 'photoncloud-challenge': '1' })).status, 404);
  assert.notEqual((await call(plain(1), 'plain.example', path)).body, 'no such challenge\n', 'no other node gets a certificate for it');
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
  await eventually(cluster, 'the third certificate', async () => (await front.reaches('new.example', 'valid')).length === 3);
  assert.equal(await servedSerial(down.ip, 'shop.example', acme.root), serial);
  assert.deepEqual(new Set(acme.ordered().slice(before)), new Set(['new.example']));
});

test('after a failed order the host stays on HTTP, and why has the reason of the CA and the address of the name', async () => {
  const { cluster } = front;
  await deploy('lost', { routes: [{ host: 'blocked.example' }, { host: 'localhost', tls: 'acme' }] });
  await front.reaches('localhost', 'failed');
  await front.reaches('blocked.example', 'failed');
  assert.equal((await call(plain(0), 'blocked.example')).status, 200);
  const why = async (subject: string) =>
    (await cluster.ctlJson<Explanation>(['why', 'lost'])).blocked.find((one) => one.subject === subject)?.message ?? '';
  assert.match(await why('localhost'), worded(/resolves to .*127\.0\.0\.1.*, not to an ingress node/));
  const reason = worded(/urn:ietf:params:acme:error:unauthorized.*503/);
  await eventually(cluster, "the CA's reason", async () => reason.test(await why('blocked.example on node-2')));
});

test('if a second service uses the same host, apply --wait fails and the first service keeps its route', async () => {
  const out = await front.deploy('copy', { routes: [{ host: 'shop.example' }] });
  assert.equal(out.code, 1, `${out.stdout}${out.stderr}`);
  assert.match(out.stdout, worded(/services web and copy both have a route for shop\.example\/, which leads to web/));
  assert.match(out.stderr, /to fix it: .*remove the route/);
});
