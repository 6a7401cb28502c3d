// Tests how ctl sets the range of virtual addresses, and shows them.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { ctl, ctlWith, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { init } from '#cli/install/init.ts';

test('init sets the service range and refuses an invalid one; a manifest without the range keeps it', async (t) => {
  const context = testContext();
  const out = mkdtempSync(join(tmpdir(), 'ctl-addresses-'));
  t.after(() => rmSync(out, { recursive: true, force: true }));
  const options = { caDir: join(out, 'ca'), environment: 'dev', out, insecure: false };
  await assert.rejects(
    init(context, { ...options, serviceRange: '10.9.0.1/16' }),
    /\$\.service_range must be an IPv4 network/,
  );
  assert.equal(await init(context, { ...options, serviceRange: '10.9.0.0/16' }), 0);
  const text = JSON.stringify({ kind: 'ClusterMeta', cluster_id: 'demo', environment: 'dev', epoch: 1 });
  await ctlWith(context, { input: text }, 'apply', '-f', '-');
  const meta = JSON.parse((await context.store.get(keyOf('demo', 'cluster'))).kv?.value ?? '{}') as ClusterMeta;
  assert.deepEqual([meta.epoch, meta.service_range], [1, '10.9.0.0/16']);
});

test('get addresses lists all addresses, and describe service its own', async () => {
  const context = testContext();
  const released_at = new Date(context.clock.now() - 7_200_000).toISOString();
  await putAs(context, keyOf('demo', 'service', 'db'), { name: 'db', protocol: 'tcp', ports: { tcp: 5432 } });
  await putAs(context, keyOf('demo', 'service-address', '10.211.3.17'), { address: '10.211.3.17', service: 'db' });
  await putAs(context, keyOf('demo', 'service-address', '10.211.3.18'), {
    address: '10.211.3.18',
    service: 'old',
    released_at,
  });
  await ctl(context, 'get', 'addresses');
  assert.match(context.printed.out, /ADDRESS +SERVICE +RELEASED\n10\.211\.3\.17 +db +-\n10\.211\.3\.18 +old +2h/);
  context.printed.out = '';
  await ctl(context, 'describe', 'service', 'db');
  assert.match(context.printed.out, /Address:\n.*\n +10\.211\.3\.17 +db/);
  assert.doesNotMatch(context.printed.out, /10\.211\.3\.18/);
});
