// volume list, show and delete, with agents that answer or not.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/errors.ts';
import type { AuditRecord, Service, Volume } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import { type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { deleteVolume } from './delete.ts';
import { list, show } from './index.ts';

const measured_at = '2026-11-30T23:58:00Z';

/** The agents of n1 and n2; that of n3 is down. */
class FakeAgents {
  readonly found = new Map<string, NodeVolume[]>([
    ['n1', [{ source: 'db-data', is_own: true, size_bytes: 3 * 2 ** 30, measured_at }]],
    [
      'n2',
      [
        { source: 'old', is_own: true, size_bytes: 2048, measured_at },
        { source: 'legacy', is_own: false, size_bytes: 1, measured_at },
        // No record of the cluster names it.
        { source: 'private', is_own: false },
      ],
    ],
  ]);
  readonly deleted: string[] = [];

  volumes(node: string): Promise<NodeVolume[]> {
    const found = this.found.get(node);
    return found ? Promise.resolve(found) : Promise.reject(new PhotonError('api_unreachable', 'no answer'));
  }

  deleteVolume(node: string, name: string): Promise<void> {
    if (!this.found.get(node)?.some(({ source }) => source === name)) return Promise.reject(new PhotonError('not_found', 'no such volume'));
    this.deleted.push(`${name} on ${node}`);
    return Promise.resolve();
  }
}

async function cluster(): Promise<TestContext> {
  const context = testContext();
  const created_at = '2026-11-01T00:00:00Z';
  const key = (kind: Parameters<typeof keyOf>[1], ...ids: string[]): string => keyOf('demo', kind, ...ids);
  await putAs(context, key('cluster'), { cluster_id: 'demo', environment: 'dev', created_at, uid: 'uid00000' });
  for (const [at, node_id] of ['n1', 'n2', 'n3'].entries()) await putAs(context, key('node', node_id), { node_id, ip: `10.0.0.${at + 1}` });
  const service = (name: string, ...sources: string[]): Service => ({
    name,
    protocol: 'tcp',
    ports: { tcp: 1 },
    run: { image: 'x', volumes: sources.map((source) => ({ source, target: `/${source}`.replace('//', '/') })) },
  });
  const volume = (name: string, node_id: string, ...sources: string[]): Volume => ({
    service: name,
    slot: '0',
    node_id,
    sources,
    created_at,
  });
  await putAs(context, key('service', 'db'), service('db', 'db-data'));
  await putAs(context, key('service', 'backup'), service('backup', 'db-data'));
  await putAs(context, key('volume', 'db', '0'), volume('db', 'n1', 'db-data'));
  // Their services are deleted.
  await putAs(context, key('volume', 'app', '0'), volume('app', 'n2', 'old', '/srv/app'));
  await putAs(context, key('volume', 'wiki', '0'), volume('wiki', 'n2', 'legacy'));
  await putAs(context, key('volume', 'mail', '0'), volume('mail', 'n3', 'mails'));
  return context;
}

test('list shows all volumes with size and services; a node that does not answer is named', async () => {
  const context = await cluster();
  assert.equal(await list(context, new FakeAgents()), 1);
  assert.deepEqual(
    context.printed.out.split('\n').map((line) => line.split(/\s{2,}/).join('|')),
    [
      'VOLUME|NODE|SIZE|SERVICES|IN USE',
      '/srv/app|n2|-|-|no',
      'db-data|n1|3 GiB|backup,db|no',
      'legacy|n2|1 B|-|no',
      'mails|n3|-|-|no',
      'old|n2|2 KiB|-|no',
      '',
    ],
  );
  assert.match(context.printed.err, /^the sizes on n3 are unknown: no answer\n$/);
});

test('list names the services of directories that each machine has for itself', async () => {
  const context = await cluster();
  const run = { image: 'x', volumes: [{ source: '/tmp/notes', target: '/notes' }] };
  await putAs(context, keyOf('demo', 'service', 'notes'), { name: 'notes', protocol: 'tcp', ports: { tcp: 1 }, run });
  const volume = { service: 'notes', slot: '0', node_id: 'n1', sources: ['/tmp/notes'], created_at: measured_at };
  await putAs(context, keyOf('demo', 'volume', 'notes', '0'), volume);
  await list(context, new FakeAgents());
  assert.match(context.printed.out, /^\/tmp\/notes +n1 +- +notes +no$/m);
});

test('show names the services, the data and the creator', async () => {
  const context = await cluster();
  await show(context, new FakeAgents(), 'db-data');
  assert.match(
    context.printed.out,
    /^Node: +n1\nSize: +3 GiB, measured 2m ago\nServices: +backup, db; no instance.*\nData of: +db\/0\nCreated by: +PhotonCloud\n$/,
  );
  await assert.rejects(show(context, new FakeAgents(), 'nothing'), { code: 'not_found' });
});

test('delete refuses a volume in use, a directory, a volume of another program, a silent node, and a missing confirmation', async () => {
  const context = await cluster();
  const agents = new FakeAgents();
  for (const [name, force, message] of [
    ['db-data', true, /^backup, db use it$/],
    ['/srv/app', true, /directory of the machine, which PhotonCloud never deletes/],
    ['legacy', true, /PhotonCloud did not create it/],
    ['mails', true, /^nothing was deleted, because the node can't be asked: no answer$/],
    ['old', false, /^this deletes 2 KiB on n2 for good$/],
  ] as const)
    await assert.rejects(deleteVolume(context, agents, name, { force }), { code: 'unsupported', message });
  assert.deepEqual(agents.deleted, []);
  assert.ok((await context.store.get(keyOf('demo', 'volume', 'mail', '0'))).kv);
});

test('delete removes the data, then the volume from the records, with an audit record; it can be repeated', async () => {
  const context = await cluster();
  const agents = new FakeAgents();
  const sources = async (): Promise<string[] | undefined> => {
    const { kv } = await context.store.get(keyOf('demo', 'volume', 'app', '0'));
    return kv && (JSON.parse(kv.value) as Volume).sources;
  };
  assert.equal(await deleteVolume(context, agents, 'old', { force: true }), 0);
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
  assert.equal(await deleteVolume(context, agents, 'gone', { force: true }), 0);
  assert.equal(await sources(), undefined);
});

test('delete refuses while a service with `local: false` uses the volume, or while a record that may name it is invalid', async () => {
  const nas = { source: 'old', target: '/old', local: false };
  const films: Service = { name: 'films', protocol: 'tcp', ports: { tcp: 1 }, replicas: 0, run: { image: 'x', volumes: [nas] } };
  for (const [record, message] of [
    [films, /^films uses it$/],
    [{ ...films, replicas: 'many' }, /^nothing was deleted, because service\/films is invalid and may use it$/],
  ] as const) {
    const context = await cluster();
    const agents = new FakeAgents();
    await putAs(context, keyOf('demo', 'service', 'films'), record);
    await assert.rejects(deleteVolume(context, agents, 'old', { force: true }), { code: 'unsupported', message });
    assert.deepEqual(agents.deleted, []);
  }
});

test('delete refuses a service that was applied while the agents answered', async () => {
  const context = await cluster();
  const agents = new FakeAgents();
  const volumes = agents.volumes.bind(agents);
  agents.volumes = async (node) => {
    const run = { image: 'x', volumes: [{ source: 'old', target: '/old' }] };
    await putAs(context, keyOf('demo', 'service', 'late'), { name: 'late', protocol: 'tcp', ports: { tcp: 1 }, run });
    return volumes(node);
  };
  await assert.rejects(deleteVolume(context, agents, 'old', { force: true }), { code: 'unsupported', message: /^late uses it$/ });
  assert.deepEqual(agents.deleted, []);
});

test('delete refuses while a rollout may return to a revision that uses the volume', async () => {
  const context = await cluster();
  const agents = new FakeAgents();
  const created_at = '2026-11-01T00:00:00Z';
  const [from_revision, revision] = ['0000000000000001', '0000000000000002'];
  const spec = { ports: { tcp: 1 }, protocol: 'tcp', run: { image: 'x', volumes: [{ source: 'old', target: '/old' }] } };
  await putAs(context, keyOf('demo', 'revision', 'db', from_revision), { service: 'db', revision: from_revision, spec, created_at });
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
  await assert.rejects(deleteVolume(context, agents, 'old', { force: true }), { code: 'unsupported', message: /^db uses it$/ });
  assert.deepEqual(agents.deleted, []);
});

test('delete refuses the volume of another node on the same machine while a service uses it', async () => {
  const context = await cluster();
  const agents = new FakeAgents();
  for (const node_id of ['n1', 'n2']) await putAs(context, keyOf('demo', 'node', node_id), { node_id, ip: '10.0.0.1', machine_id: 'm' });
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'service', 'backup') }]);
  // The agent of n2 has created it first.
  agents.found.set('n1', [{ source: 'db-data', is_own: false }]);
  agents.found.set('n2', [{ source: 'db-data', is_own: true }]);
  await assert.rejects(deleteVolume(context, agents, 'db-data', { force: true, node: 'n2' }), {
    code: 'unsupported',
    message: /^db uses it$/,
  });
  assert.deepEqual(agents.deleted, []);
});
