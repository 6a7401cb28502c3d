import assert from 'node:assert/strict';
import { test } from 'node:test';
import { specIdOf } from '#model/apps/revision.ts';
import { keyOf } from '#model/core/keys.ts';
import { schemaOf } from '#model/validation/schema.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { findUsers } from '#store/secrets/uses.ts';
import { listKind } from './read.ts';
import { recordIn } from '#plan/core/entries.ts';

test('operations see the run spec of an assignment, and so does the check for secrets in use', async () => {
  const context = opContext();
  const version = '1'.repeat(16);
  const run = { image: 'web:1', secrets: [{ name: 'token', version }] };
  const spec = { node_id: 'a', service: 'shop-web', spec_id: specIdOf(run) };
  const [example] = schemaOf('assignment').examples as object[];
  // It has left the stack, whose secret its instance still has.
  await putAs(context, keyOf('demo', 'service', 'shop-web'), {
    name: 'shop-web',
    protocol: 'http',
    ports: { http: 80 },
  });
  await putAs(context, keyOf('demo', 'run-spec', 'a', 'shop-web', spec.spec_id), { ...spec, run });
  const assignment = { ...example, ...spec, stack: 'shop', instance_id: 'web-0', run: undefined };
  await putAs(context, keyOf('demo', 'assignment', 'a', 'shop-web', 'web-0'), assignment);
  for (const ids of [[], ['a'], ['a', 'shop-web'], ['a', 'shop-web', 'web-0']]) {
    const runs = (await listKind(context, 'assignment', ids)).map((found) => recordIn(found)?.run);
    assert.deepEqual(runs, [run], ids.join('/'));
  }
  assert.deepEqual(await listKind(context, 'assignment', ['a', 'other']), []);
  assert.deepEqual(await findUsers(context, 'shop', ['token']), [
    { name: 'token', kind: 'assignment', service: 'shop-web', version },
  ]);
});
