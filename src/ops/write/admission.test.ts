import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import * as ops from '#ops/index.ts';
import { opContext, putAs } from '#ops/testing/context.ts';

const run = { image: 'app:1', files: [{ path: '/a', content: 'a'.repeat(250_000) }] };
const large = (name: string, replicas: number) => ({
  name,
  stack: 'shop',
  protocol: 'http',
  ports: { http: 80 },
  run,
  replicas,
});
const sourcesOf = (...services: object[]) => ({
  sources: [{ file: 'a.json', text: JSON.stringify(services.map((service) => ({ kind: 'Service', ...service }))) }],
});

test('apply, diff and scale refuse an excessive size × replicas of a service or a stack, and accept less than before', async () => {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'test',
    created_at: '2026-12-01T00:00:00Z',
  });
  const refused = (message: RegExp) => ({ code: 'invalid_argument', message });
  for (const operation of [ops.applyDocuments, ops.diffDocuments])
    await assert.rejects(
      operation(context, sourcesOf(large('shop-a', 10_000))),
      refused(/service shop-a .* 10000 instances .* 32 MiB/),
    );
  const three = ['shop-a', 'shop-b', 'shop-c'].map((name) => large(name, 100));
  await assert.rejects(
    ops.applyDocuments(context, sourcesOf(...three)),
    refused(/stack shop .* 300 instances .* 64 MiB/),
  );
  assert.deepEqual((await context.store.list(prefixOf('demo', 'service'))).kvs, []);
  await putAs(context, keyOf('demo', 'service', 'shop-a'), large('shop-a', 500));
  await assert.rejects(ops.scaleServices(context, { replicas: { 'shop-a': 501 } }), refused(/service shop-a/));
  await ops.scaleServices(context, { replicas: { 'shop-a': 499 } });
});

test('services without replicas count once, and upstreams count for each instance', async () => {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'test',
    created_at: '2026-12-01T00:00:00Z',
  });
  await putAs(context, keyOf('demo', 'service', 'shop-a'), large('shop-a', 268));
  await assert.rejects(
    ops.applyDocuments(context, sourcesOf(large('shop-b', 0))),
    /stack shop .* 269 instances .* 64 MiB/,
  );
  const upstreams = Array.from({ length: 64 }, (_, at) => ({ service: `${'a'.repeat(60)}${at}` }));
  const calling = { ...large('shop-a', 10_000), run: { image: 'app:1' }, upstreams };
  await assert.rejects(ops.applyDocuments(context, sourcesOf(calling)), /service shop-a .* 10000 instances .* 32 MiB/);
});

test('apply refuses run.build with host access or with update.follow', async () => {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'test',
    created_at: '2026-12-01T00:00:00Z',
  });
  const built = { ...large('shop-a', 1), run: { image: 'app:1', build: { script: 'true' } } };
  const privileged = { ...built, run: { ...built.run, privileged: true } };
  await assert.rejects(ops.applyDocuments(context, sourcesOf(privileged)), {
    code: 'invalid_argument',
    message: /needs host access/,
  });
  await assert.rejects(
    ops.applyDocuments(context, sourcesOf({ ...built, update: { follow: { schedule: '@daily' } } })),
    /does not work with run\.build/,
  );
  assert.deepEqual((await context.store.list(prefixOf('demo', 'service'))).kvs, []);
});
