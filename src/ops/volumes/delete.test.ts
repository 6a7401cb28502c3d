import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AuditRecord, Service, Volume } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { measured_at, putVolumes } from '#ops/testing/volumes.ts';
import { deleteVolume } from './delete.ts';
import { showVolume } from './read.ts';

async function cluster() {
  const context = opContext();
  const agents = await putVolumes(context);
  return { agents, context: { ...context, openAgents: agents.openAgents } };
}

test('delete refuses a volume in use, a directory, a volume of another program, a silent node, and a missing confirmation', async () => {
  const { agents, context } = await cluster();
  for (const [name, confirm, message] of [
    ['db-data', true, /^backup, db use it$/],
    ['/srv/app', true, /bind mount, whose directory PhotonCloud never deletes/],
    ['legacy', true, /PhotonCloud did not create it/],
    ['mails', true, /^nothing was deleted, because the node can't be asked: no response$/],
    ['old', false, /^this deletes 2 KiB on n2 permanently$/],
  ] as const)
    await assert.rejects(deleteVolume(context, { name, confirm }), {
      code: confirm ? 'unsupported' : 'unconfirmed',
      message,
    });
  assert.deepEqual(agents.deleted, []);
  assert.ok((await context.store.get(keyOf('demo', 'volume', 'mail', '0'))).kv);
});

test('a volume that only a silent node may have is unknown, not absent', async () => {
  const { context } = await cluster();
  const unknown = { code: 'api_unreachable', message: /^could not ask n3 for the volume / };
  await assert.rejects(collect(showVolume(context, { name: 'other' })), unknown);
  await assert.rejects(deleteVolume(context, { name: 'other', confirm: true }), unknown);
  await assert.rejects(deleteVolume(context, { name: 'old', node: 'n3', confirm: true }), unknown);
});

test('delete removes the data, then the volume from the records, with an audit record; it can be repeated', async () => {
  const { agents, context } = await cluster();
  const sources = async (): Promise<string[] | undefined> => {
    const { kv } = await context.store.get(keyOf('demo', 'volume', 'app', '0'));
    return kv && (JSON.parse(kv.value) as Volume).sources;
  };
  assert.deepEqual(await deleteVolume(context, { name: 'old', confirm: true }), [
    { volume: 'old', node_id: 'n2', action: 'deleted' },
  ]);
  assert.deepEqual([agents.deleted, await sources()], [['old on n2'], ['/srv/app']]);
  const { kvs } = await context.store.list(prefixOf('demo', 'audit-record'));
  assert.deepEqual(
    kvs.map(({ value }) => JSON.parse(value) as AuditRecord).map(({ action, subject }) => [action, subject]),
    [['record_updated', 'volume/app/0']],
  );
  // The data is gone, and the record was not changed in time.
  await putAs(context, keyOf('demo', 'volume', 'app', '0'), {
    service: 'app',
    slot: '0',
    node_id: 'n2',
    sources: ['gone'],
    created_at: measured_at,
  });
  assert.deepEqual(await deleteVolume(context, { name: 'gone', confirm: true }), [
    { volume: 'gone', node_id: 'n2', action: 'deleted' },
  ]);
  assert.equal(await sources(), undefined);
});

test('delete refuses while a service with `local: false` uses the volume, or while a record that may name it is invalid', async () => {
  const nas = { source: 'old', target: '/old', local: false };
  const films: Service = {
    name: 'films',
    protocol: 'tcp',
    ports: { tcp: 1 },
    replicas: 0,
    run: { image: 'x', volumes: [nas] },
  };
  for (const [record, message] of [
    [films, /^films uses it$/],
    [{ ...films, replicas: 'many' }, /^nothing was deleted, because service\/films is invalid and may use it$/],
  ] as const) {
    const { agents, context } = await cluster();
    await putAs(context, keyOf('demo', 'service', 'films'), record);
    await assert.rejects(deleteVolume(context, { name: 'old', confirm: true }), { code: 'unsupported', message });
    assert.deepEqual(agents.deleted, []);
  }
});

test('a frozen service protects only the volumes that it uses', async () => {
  const { agents, context } = await cluster();
  const putFrozen = async (source: string): Promise<void> => {
    const key = keyOf('demo', 'service', 'films');
    const run = { image: 'x', volumes: [{ source, target: '/data' }] };
    await putAs(context, key, { name: 'films', protocol: 'tcp', ports: { tcp: 1 }, run });
    const frozen = { reason: 'record_frozen', key, message: 'is frozen', details: { problem: 'is slow' } };
    await putAs(context, keyOf('demo', 'service-status', 'films'), {
      desired: 1,
      ready: 0,
      updated: 0,
      blocked: [],
      observed_mod_revision: (await context.store.get(key)).kv?.modRevision,
      conditions: [{ type: 'invalid_record', since: measured_at, ...frozen }],
    });
    assert.ok((await readSnapshot(context)).snapshot.tables.invalid.has(key));
  };

  await putFrozen('old');
  await assert.rejects(deleteVolume(context, { name: 'old', confirm: true }), { message: /^films uses it$/ });
  await putFrozen('films');
  await deleteVolume(context, { name: 'old', confirm: true });
  assert.deepEqual(agents.deleted, ['old on n2']);
});

test('delete refuses a service that was applied while the agents answered', async () => {
  const { agents, context } = await cluster();
  const volumes = agents.volumes.bind(agents);
  agents.volumes = async (node) => {
    const run = { image: 'x', volumes: [{ source: 'old', target: '/old' }] };
    await putAs(context, keyOf('demo', 'service', 'late'), { name: 'late', protocol: 'tcp', ports: { tcp: 1 }, run });
    return volumes(node);
  };
  await assert.rejects(deleteVolume(context, { name: 'old', confirm: true }), {
    code: 'unsupported',
    message: /^late uses it$/,
  });
  assert.deepEqual(agents.deleted, []);
});

test('delete refuses while a rollout may return to a revision that uses the volume', async () => {
  const { agents, context } = await cluster();
  const created_at = '2026-11-01T00:00:00Z';
  const from_revision = '0000000000000001';
  const revision = '0000000000000002';
  const spec = {
    ports: { tcp: 1 },
    protocol: 'tcp',
    run: { image: 'x', volumes: [{ source: 'old', target: '/old' }] },
  };
  await putAs(context, keyOf('demo', 'revision', 'db', from_revision), {
    service: 'db',
    revision: from_revision,
    spec,
    created_at,
  });
  const rollout = { state: 'progressing', revision, from_revision, since: created_at };
  await putAs(context, keyOf('demo', 'service-status', 'db'), {
    observed_mod_revision: 1,
    desired: 1,
    ready: 0,
    updated: 0,
    blocked: [],
    conditions: [],
    revision,
    rollout,
  });
  await assert.rejects(deleteVolume(context, { name: 'old', confirm: true }), {
    code: 'unsupported',
    message: /^db uses it$/,
  });
  assert.deepEqual(agents.deleted, []);
});

test('delete refuses the volume of another node on the same machine while a service uses it', async () => {
  const { agents, context } = await cluster();
  for (const node_id of ['n1', 'n2'])
    await putAs(context, keyOf('demo', 'node', node_id), { node_id, ip: '10.0.0.1', machine_id: 'm' });
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'service', 'backup') }]);
  // The agent of n2 has created it first.
  agents.nodes['n1'] = { volumes: [{ source: 'db-data', is_own: false }] };
  agents.nodes['n2'] = { volumes: [{ source: 'db-data', is_own: true }] };
  await assert.rejects(deleteVolume(context, { name: 'db-data', confirm: true, node: 'n2' }), {
    code: 'unsupported',
    message: /^db uses it$/,
  });
  assert.deepEqual(agents.deleted, []);
});
