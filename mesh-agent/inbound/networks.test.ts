// Services on a common network call each other without a policy, through real sockets.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { after, before, beforeEach, test } from 'node:test';
import { freePort, patienceMs, waitFor } from '#testing/scratch.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { defaultLimits } from '#mesh-agent/io/limits.ts';
import { apps, seen } from '#mesh-agent/testing/apps.ts';
import { clients, type Ending } from '#mesh-agent/testing/clients.ts';
import { clusterId, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

const addresses = { 'shop-db': '10.211.0.2', 'shop-web': '10.211.0.3', 'shop-new': '10.211.0.4' };
const clock = new MeshClock();
let mesh: Mesh;
/** Of each caller, for `shop-db`. */
const ports = new Map<string, number>();

const join = (name: keyof typeof addresses, fields: Partial<ServiceAddress> = {}): Promise<void> =>
  mesh.address(addresses[name], name, { stack: 'shop', ...fields });
const call = (source: string): Promise<Ending> =>
  clients.tcp({ port: ports.get(source) ?? 0, service: 'shop-db', framing: 'sized', deadlineMs: patienceMs });
const ruleFor = (source: string): string | undefined =>
  mesh.agent.policies('shop-db').pairs.find((pair) => pair.side === 'inbound' && pair.source === source)?.access_rule;
const isIdentified = (source: string): boolean => mesh.agent.live(source).some(({ side }) => side === 'inbound');

before(async () => {
  mesh = await Mesh.create('prod', clock);
  await mesh.cluster({ mesh_access: 'deny' });
  const app = await apps.tcp();
  const port = await freePort();
  mesh.onClose(app.close);
  await mesh.service('shop-db', { stack: 'shop', protocol: 'tcp', ports: { tcp: 8080 } });
  await mesh.instance('shop-db', 'shop-db-0', port);
  await mesh.placeIdentity('shop-db');
  await mesh.place({ name: 'shop-db', protocol: 'tcp', instances: [{ id: 'shop-db-0', app: app.port, mesh: port }] });
  for (const name of ['shop-web', 'shop-new', 'outsider']) {
    const upstream = await freePort();
    ports.set(name, upstream);
    await mesh.placeIdentity(name);
    await mesh.place({ name, upstreams: [{ service: 'shop-db', port: upstream }] });
  }
  await mesh.start();
  await waitFor('the sidecar', () => mesh.agent.unready() === undefined);
});

after(() => mesh.close());

beforeEach(async () => {
  await Promise.all([join('shop-db'), join('shop-web')]);
  await waitFor('the common network', () => ruleFor('shop-web') === 'the network shop_default');
});

const changes: Record<string, () => Promise<void>> = {
  'its caller leaves the network': () => join('shop-web', { networks: ['proxy'] }),
  'its target leaves the network': () => join('shop-db', { networks: ['proxy'] }),
  'the address of its caller is released': () => join('shop-web', { released_at: '2026-12-01T00:00:00Z' }),
  'the address of its caller is deleted': () => mesh.remove(keyOf(clusterId, 'service-address', addresses['shop-web'])),
};
for (const [what, change] of Object.entries(changes))
  test(`an open call ends when ${what}`, async () => {
    const begun = once(seen, 'tcp begun');
    const socket = connect({ host: '127.0.0.1', port: ports.get('shop-web') ?? 0 });
    const reset = assert.rejects(once(socket, 'close'), { code: 'ECONNRESET' });
    socket.resume().write('request');
    await begun;
    await change();
    await reset;
  });

test('a caller on another network is refused without a wait', async () => {
  await join('shop-web', { networks: ['proxy'] });
  await waitFor('the change', () => ruleFor('shop-web') === undefined);
  assert.equal(await call('shop-web'), 'ECONNRESET');
});

test('the first call of a new service waits for its networks, even if its name has an address already', async () => {
  await mesh.address(addresses['shop-new'], 'shop-new');
  const first = call('shop-new');
  await waitFor('the handshake', () => isIdentified('shop-new'));
  await join('shop-new');
  assert.equal(await first, 'whole');
});

test('a caller outside of all stacks is refused after one wait, and then at once', async () => {
  const first = call('outsider');
  await waitFor('the handshake', () => isIdentified('outsider'));
  await clock.advance(defaultLimits.discoveryMs);
  assert.equal(await first, 'ECONNRESET');
  assert.equal(await call('outsider'), 'ECONNRESET');
  assert.ok(mesh.logLines.some(({ msg }) => String(msg).includes('outsider may not call shop-db: mesh_access deny')));
});
