import assert from 'node:assert/strict';
import { test } from 'node:test';
import { idFields, keyOf } from '#model/core/keys.ts';
import { allKinds } from '#ops/store/kinds.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { oidcSource } from '#plan/access/credentials.ts';
import { Credentials } from '#store/access/credentials.ts';
import { readForEdit, writeEdit } from './edit.ts';

test('each kind of which a cluster has one record is edited without an id', async () => {
  const context = opContext();
  for (const kind of allKinds.filter((name) => idFields(name).length === 0)) {
    await putAs(context, keyOf('demo', kind), { of: kind });
    assert.partialDeepStrictEqual(await readForEdit(context, { kind, force: true }), { document: { of: kind } });
  }
});

test('an edit of the OIDC settings that restores a role revives no session, and other sessions stay', async () => {
  const context = opContext();
  const credentials = new Credentials(context);
  const [admins, staff] = [
    { group: 'admins', role: 'admin' },
    { group: 'staff', role: 'viewer' },
  ] as const;
  const settings = { issuer: 'https://id.example', client_id: 'cluster', roles: [admins, staff] };
  await putAs(context, keyOf('demo', 'oidc'), settings);
  const sources = [oidcSource((await credentials.oidc()) ?? assert.fail())];
  for (const { group, role } of [admins, staff])
    await credentials.create({ type: 'session', user: `oidc/${group}`, roles: [{ role }], groups: [group], sources });

  for (const roles of [[staff], [admins, staff]]) {
    const { base } = await readForEdit(context, { kind: 'oidc' });
    const source = { file: 'oidc.yaml', text: JSON.stringify({ ...settings, roles }) };
    assert.equal((await writeEdit(context, { kind: 'oidc', base, source })).changed, true);
  }
  assert.deepEqual(
    (await credentials.list()).map(({ record }) => record.user),
    ['oidc/staff'],
  );
});
