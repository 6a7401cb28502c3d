import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { readRecords } from '#ops/store/read.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { setSecret } from '#ops/index.ts';
import { GrantRecords } from './grant-records.ts';

test("a secret from a previous user or token with the caller's name is not the caller's own", async () => {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'test', created_at: timestamp(0) });
  await setSecret(context, { name: 'key', value: btoa('x') });
  const version = (await readRecords(context, 'secret'))[0]?.versions[0]?.version ?? '';
  const service = {
    name: 'web',
    ports: {},
    protocol: 'http' as const,
    run: { image: 'web:1', secrets: [{ name: 'key', version }] },
  };
  const countSince = async (ms: number) => {
    const operatorSince = () => Promise.resolve(timestamp(context.clock.now() + ms));
    return (await new GrantRecords({ ...context, operatorSince }).othersSecrets(service, undefined, [])).length;
  };
  assert.deepEqual([await countSince(0), await countSince(1000)], [0, 1]);
});
