import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: timestamp(context.clock.now()) };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  const put = (name: string, fields: object) =>
    putAs(context, keyOf('demo', 'service', name), { name, protocol: 'http', ports: { http: 80 }, ...fields });
  const suggest = async (service: string) => (await ops.suggestDomain(context, { service })).host;
  await put('shop-web', { stack: 'shop' });
  await put('shop-admin', { stack: 'shop' });
  await put('blog', {});
  await assert.rejects(suggest('blog'), /no base domain/);

  for (const domain of ['*.example.org', 'https://example.org', '10.0.0.1', 'apps.local', `${'a.'.repeat(95)}org`])
    await assert.rejects(ops.setBaseDomain(context, { domain }), { code: 'invalid_argument' }, domain);
  await put('tenants', { routes: [{ host: '*.example.net' }] });
  await assert.rejects(ops.setBaseDomain(context, { domain: 'example.net' }), /in use by service\/tenants/);
  assert.deepEqual(await ops.showBaseDomain(context), {});

  await ops.setBaseDomain(context, { domain: 'example.org' });
  assert.deepEqual(await ops.showBaseDomain(context), { domain: 'example.org' });
  assert.equal(await suggest('blog'), 'blog.example.org');
  assert.equal(await suggest('shop-admin'), 'shop.example.org');
  await put('shop-web', { stack: 'shop', routes: [{ host: 'shop.example.org' }] });
  assert.equal(await suggest('shop-web'), 'shop.example.org');
  assert.equal(await suggest('shop-admin'), 'shop-admin.example.org');

  assert.deepEqual(await ops.unsetBaseDomain(context), { changed: true });
  assert.deepEqual(await ops.showBaseDomain(context), {});
};
