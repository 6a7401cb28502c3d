// --wait also waits for the routes of a service.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textOf } from '#model/core/advice.ts';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import { maxUnusableRoutes } from '#model/ingress/route-options.ts';
import { parseManifests } from '#ops/write/manifest.ts';
import { type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { showWait } from './wait.ts';
import { waitServices } from '#ops/apps/wait/services.ts';
import { stackUrls } from '#ops/stacks/urls.ts';
import { waitStack } from '#ops/stacks/wait.ts';
import { planChanges } from '#ops/write/write.ts';

const service = (name: string, host = 'shop.example', options: object = {}) => ({
  name,
  ...(name.startsWith('shop-') && { stack: 'shop' }),
  protocol: 'http',
  ports: { http: 80 },
  run: { image: 'x' },
  routes: [{ host, ...options }],
});

async function ready(context: TestContext, name: string, host?: string, options?: object): Promise<number> {
  const written = await putAs(context, keyOf('demo', 'service', name), service(name, host, options));
  const status = { observed_mod_revision: written, desired: 1, ready: 1, updated: 1, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', name), status);
  return written;
}

/** A live ingress node. Its table has the route, and its Caddy runs revision `applied` of the table. */
async function serve(context: TestContext, applied: number, more: object = {}, options: object = {}): Promise<void> {
  const route = {
    id: 'r',
    host: 'shop.example',
    path: '/',
    service: 'a',
    upstream_addr: '10.0.0.1:1',
    created_revision: 1,
  };
  const liveness = {
    session: '0123456789abcdef',
    agent_uid: '0123456789abcdef',
    machine_id: 'm',
    boot_id: 'b',
    version: '1',
  };
  const lease = await context.store.leaseGrant(3600);
  await context.store.transact(
    [],
    [{ type: 'put', key: keyOf('demo', 'liveness', 'n1'), value: JSON.stringify(liveness), lease }],
  );
  await putAs(context, keyOf('demo', 'ingress', 'n1'), { revision: 2, listen: [], routes: [{ ...route, ...options }] });
  await putAs(context, keyOf('demo', 'node', 'n1'), {
    node_id: 'n1',
    ip: '10.0.0.1',
    roles: ['ingress'],
    ingress_revision: applied,
    ...more,
  });
}

function wait(context: TestContext, name: string, modRevision: number): Promise<number> {
  return settle(
    context,
    showWait(context, waitServices(context, { targets: [{ service: name, modRevision }], timeoutMs: 10_000 }), 10_000),
  );
}

test('if two services have one host, the wait fails for the service without the route, and names both and the fix', async () => {
  const context = testContext();
  await ready(context, 'a');
  const written = await ready(context, 'b');
  await serve(context, 2);
  assert.equal(await wait(context, 'b', written), 1);
  assert.equal(
    context.printed.out,
    'b  has no route: services a and b both have a route for shop.example/, which leads to a\n',
  );
  assert.match(
    context.printed.err,
    /^to fix it: remove the route from one of the services: photoncloud-ctl edit service b$/m,
  );
  assert.equal(await wait(context, 'a', written - 2), 0);
});

test('the wait for a deployment accepts that a service which is deleted afterwards still has the route', async () => {
  const context = testContext();
  await ready(context, 'a');
  await ready(context, 'shop-b');
  await serve(context, 2);
  const codeWith = (leaving: string[]) =>
    settle(
      context,
      showWait(
        context,
        waitStack(context, { stack: 'shop', services: ['shop-b'], leaving, timeoutMs: 10_000 }),
        10_000,
      ),
    );
  assert.deepEqual([await codeWith(['a']), await codeWith(['c'])], [0, 1]);
});

test('the routes of a rehearsal are not awaited, and have no URL', async () => {
  const context = testContext();
  const written = await ready(context, 'shop-b');
  await serve(context, 2);
  assert.equal(await wait(context, 'shop-b', written), 3);
  assert.equal((await stackUrls(context, { stack: 'shop' })).length, 1);

  await putAs(context, keyOf('demo', 'stack', 'shop'), { stack: 'shop', clone: { of: 'other', is_disposable: true } });
  assert.equal(await wait(context, 'shop-b', written), 0);
  assert.deepEqual(await stackUrls(context, { stack: 'shop' }), []);
});

test('apply and diff report a route that another service already has', async () => {
  const context = testContext();
  await ready(context, 'a');
  const text = JSON.stringify({ kind: 'Service', ...service('b') });
  const [change] = await planChanges(context, parseManifests([{ file: 'f', text }], { clusterId: 'demo' }));
  assert.match(
    change?.notes.map(textOf).join() ?? '',
    /\$\.routes\[0\]: services a and b both have a route for shop\.example\/, which leads to a; remove/,
  );
});

test('a ready service is done only after Caddy serves its route', async () => {
  const context = testContext();
  const written = await ready(context, 'a');
  const waiting = wait(context, 'a', written);
  await serve(context, 1);
  await context.clock.advance(1000);
  assert.match(context.printed.out, /node n1 does not serve shop\.example\/ yet\n$/);
  await serve(context, 2);
  assert.equal(await waiting, 0);
});

test('a wait for a route fails at once if no node has the role ingress, and names the next step', async () => {
  const context = testContext();
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', roles: ['worker'] });
  const written = await ready(context, 'a');
  const began = context.clock.monotonic();
  assert.equal(await wait(context, 'a', written), 1);
  assert.ok(context.clock.monotonic() - began < 2000);
  assert.equal(context.printed.out, 'a  1/1 ready, 1 updated: no node serves shop.example/\n');
  assert.match(context.printed.err, /^to fix it: start a node with Caddy and the role ingress/m);
});

test('a wait for a route that no node serves times out and shows the reason', async () => {
  const context = testContext();
  const written = await ready(context, 'a');
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', roles: ['ingress'] });
  assert.equal(await wait(context, 'a', written), 3, 'the node may start');
  assert.match(context.printed.out, /no node serves shop\.example\/$/m);
  await serve(context, 1, {
    conditions: [
      { type: 'caddy_off', reason: 'caddy_off', message: 'caddy.mode is off', since: '2026-12-01T00:00:00Z' },
    ],
  });
  assert.equal(await wait(context, 'a', written), 3);
  assert.match(context.printed.out, /does not serve shop\.example\/ yet: caddy\.mode is off$/m);
  assert.match(context.printed.err, /^to fix it: set caddy\.mode/m);
  const portInUse = {
    type: 'sidecar_problem',
    reason: 'port_taken',
    message: 'another process listens',
    since: '2026-12-01T00:00:00Z',
  };
  await serve(context, 2, { conditions: [portInUse] });
  assert.equal(await wait(context, 'a', written), 3, 'Caddy answers 503');
});

test('if the routes of a service do not fit, the wait fails', async () => {
  const context = testContext();
  const written = await ready(context, 'a');
  const { details, message, reason } = explain('routes_too_large', { service: 'a', bytes: 2048, most: 1024 });
  const conditions = [{ type: 'route_conflict', details, message, reason, since: '2026-01-01T00:00:00.000Z' }];
  const status = { observed_mod_revision: written, desired: 1, ready: 1, updated: 1, blocked: [], conditions };
  await putAs(context, keyOf('demo', 'service-status', 'a'), status);
  assert.equal(await wait(context, 'a', written), 1);
  assert.match(context.printed.out, /a gets no new or changed routes: its routes take 2 KiB/);
});

test('a route whose accounts are unusable is not done, and why names it, even if the node names another route first', async () => {
  const context = testContext();
  const options = { basic_auth: 'users' };
  const written = await ready(context, 'a', undefined, options);
  const report = (host: string, others: string[]) => {
    const reason = explain('accounts_unusable', {
      host,
      path: '/',
      secret: 'secret/users',
      problem: 'it has no user',
      others,
    });
    return serve(
      context,
      2,
      { conditions: [{ type: reason.reason, ...reason, since: '2026-12-01T00:00:00Z' }] },
      options,
    );
  };
  const faults = async () =>
    (await context.ops.explainSubject({ subject: 'a' })).blocked.filter(
      (obstacle) => obstacle.reason === 'accounts_unusable',
    );
  for (const [host, others] of [
    ['shop.example', []],
    ['other.example', ['r']],
  ] as const) {
    await report(host, [...others]);
    assert.equal(await wait(context, 'a', written), 3);
    assert.match((await faults())[0]?.message ?? '', /^shop\.example\/ answers 503.*it has no user$/);
  }
  assert.match(context.printed.err, /^to fix it: .*--basic-auth USER/m);
  await report('other.example', []);
  assert.deepEqual([await wait(context, 'a', written), await faults()], [0, []]);
});

test('a route whose own certificate is unusable is not done, and that of another host does not count', async () => {
  const context = testContext();
  const written = await ready(context, 'a');
  const report = (host: string) =>
    serve(context, 2, {
      caddy: { listen: [':443'], features: [], unusable_certificates: [{ host, problem: 'it has no key' }] },
    });
  await report('shop.example');
  assert.equal(await wait(context, 'a', written), 3);
  assert.match(context.printed.out, /shop\.example lacks its current certificate: it has no key$/m);
  await report('other.example');
  assert.equal(await wait(context, 'a', written), 0);
});

test('a route is not done if the node reports it without a cause, or has too many unusable routes to report it', async () => {
  const others = Array.from({ length: maxUnusableRoutes }, (_, at) => `other-${at}`);
  for (const [ids, options, code] of [
    [['r'], { basic_auth: 'users' }, 3],
    [others, { basic_auth: 'users' }, 3],
    [others.slice(1), { basic_auth: 'users' }, 0],
    [others, {}, 0],
  ] as const) {
    const context = testContext();
    const written = await ready(context, 'a', undefined, options);
    await serve(context, 2, { caddy: { listen: [':443'], features: [], unusable_routes: ids } }, options);
    assert.equal(await wait(context, 'a', written), code);
    assert.equal(context.printed.out.includes('shop.example/ may lack its passwords'), code === 3);
  }
});

test("why names a fault of the Caddy that has the service's route", async () => {
  const context = testContext();
  await ready(context, 'a');
  await ready(context, 'b', 'other.example');
  await serve(context, 1, {
    conditions: [{ type: 'caddy_off', ...explain('caddy_off'), since: '2026-12-01T00:00:00Z' }],
  });
  const isNamed = async (subject: string) =>
    (await context.ops.explainSubject({ subject })).blocked.some((obstacle) => obstacle.reason === 'caddy_off');
  assert.deepEqual([await isNamed('a'), await isNamed('b')], [true, false]);
});
