import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { readRecords } from '#ops/store/read.ts';
import { MemoryAgents, type MemoryNode } from '#ops/testing/agents.ts';
import { collect, putAs, settle, type TestOpContext } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const at = '2026-12-01T00:00:00Z';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: at });
  const target = {
    name: 'far',
    location: 'https://s3.example/bucket/',
    accessKeyId: 'id',
    secretAccessKey: 'swordfish',
  };
  const sftp = { location: 'sftp://u@nas/data', hostKey: 'nas ssh-ed25519 AAAAC3Nz' };
  const before = await context.store.list('');
  for (const wrong of [
    { location: 'https://id:swordfish@s3.example/bucket' },
    { location: '/backups/../etc' },
    {
      location: 'sftp://-oProxyCommand=x@nas/data',
      hostKey: sftp.hostKey,
      privateKey: '-----BEGIN PRIVATE KEY-----\nx',
    },
    { secretAccessKey: undefined },
    { location: sftp.location, privateKey: '-----BEGIN PRIVATE KEY-----\nswordfish' },
    { ...sftp, privateKey: '-----BEGIN OPENSSH PRIVATE KEY-----\nswordfish' },
  ])
    await assert.rejects(ops.addBackupTarget(context, { ...target, ...wrong }), (error: Error & { code: string }) => {
      return error.code === 'invalid_argument' && !`${error.message}${JSON.stringify(error)}`.includes('swordfish');
    });
  assert.deepEqual(await context.store.list(''), before);
  await ops.addBackupTarget(context, { ...target, minRetentionDays: 30 });
  await ops.addBackupTarget(context, target);
  const kept = { name: 'far', location: target.location, keepKeys: true };
  const keys = await readRecords(context, 'secret');
  await ops.addBackupTarget(context, { ...kept, region: 'eu' });
  assert.deepEqual(await readRecords(context, 'secret'), keys);
  const regionAfter = async (input: Parameters<typeof ops.addBackupTarget>[1]) => {
    await ops.addBackupTarget(context, input);
    return (await ops.listBackupTargets(context))[0]?.region;
  };
  assert.equal(await regionAfter(kept), 'eu');
  assert.equal(await regionAfter(target), 'eu');
  assert.equal(await regionAfter({ ...kept, region: '' }), undefined);
  for (const other of [{ name: 'new' }, { location: 'https://other.example/bucket' }])
    await assert.rejects(ops.addBackupTarget(context, { ...kept, ...other }), /needs its keys/);
  assert.equal((await ops.listBackupTargets(context))[0]?.min_retention_days, 30);
  assert.ok(!JSON.stringify(await context.store.list('')).includes('swordfish'));

  await putAs(context, keyOf('demo', 'service', 'db'), {
    name: 'db',
    ports: {},
    protocol: 'tcp',
    run: { image: 'db:1' },
  });
  const snapshots = [{ id: '4bba301e', target: 'far', at, verified_at: at }];
  const recordOf = (service: string) => ({
    service,
    slot: '0',
    node_id: 'lost',
    sources: ['data'],
    repository: `demo/_/${service}/0`,
    created_at: at,
    snapshots,
  });
  const damaged = [{ id: '0badbad0', target: 'far', repository: 'demo/_/db/0' }];
  await putAs(context, keyOf('demo', 'backup', 'db', '0'), { ...recordOf('db'), damaged });
  await putAs(context, keyOf('demo', 'backup', 'deleted', '0'), recordOf('deleted'));
  const [listed, ...others] = await ops.listBackups(context, { slots: 'deleted/0' });
  assert.deepEqual([listed?.snapshots, listed?.verified_backup_at, others], [snapshots, at, []]);
  const own = await ops.readBackupAccess(context, { slots: 'db' });
  const other = await ops.readBackupAccess(context, { slots: 'deleted' });
  assert.equal(own.repository, 's3:https://s3.example/bucket/demo/_/db/0');
  assert.notEqual(own.password, other.password);
  assert.ok(!JSON.stringify(await context.store.list('')).includes(own.password));

  await assert.rejects(ops.runBackup(context, { slots: 'db', task: 'verify', snapshot: '00000000' }), {
    code: 'not_found',
  });
  for (const [result, outcome] of [
    [{ snapshot: '4bba301e' }, 'done'],
    [{ problem: 'it is damaged' }, 'failed'],
  ] as const) {
    const { request } = await ops.runBackup(context, { slots: 'db', task: 'verify', snapshot: '4bba301e' });
    const waiting = collect(ops.followActivity(context, { kind: 'backup-request', name: request }));
    const key = keyOf('demo', 'backup-request', ...request.split('/'));
    await putAs(context, key, {
      ...JSON.parse((await context.store.get(key)).kv?.value ?? ''),
      results: [{ slot: '0', ...result }],
      ended_at: at,
    });
    assert.equal((await settle(context, waiting)).result.outcome, outcome);
  }

  await assert.rejects(ops.runStackBackup(context, { stack: 'none' }), { code: 'not_found' });
  await assert.rejects(ops.verifyStackBackup(context, { stack: 'none' }), /has no complete backup/);
  assert.deepEqual(await ops.listStackBackups(context, {}), []);

  await assert.rejects(ops.deleteBackups(context, { which: 'damaged' }), /this deletes 1 damaged backup of db/);
  await deleteExpired(ops, context, recordOf('db'));
  await putAs(context, keyOf('demo', 'backup', 'db', '0'), { ...recordOf('db'), damaged });
  const restoredBefore = (days: number) => {
    const time = timestamp(context.clock.now() - days * dayMs);
    const restore = { backup_at: time, restored_at: time, confirmed: true, folder: 'demo_1' };
    return putAs(context, keyOf('demo', 'cluster'), {
      cluster_id: 'demo',
      environment: 'dev',
      created_at: at,
      restore,
    });
  };
  const inherited = { slots: 'deleted', which: 'inherited' } as const;
  await restoredBefore(29);
  await assert.rejects(ops.deleteBackups(context, { ...inherited, confirm: true }), /minimum retention of 30 days/);
  // Its damaged backup is inherited.
  await assert.rejects(ops.deleteBackups(context, { slots: 'db', which: 'damaged' }), { code: 'not_found' });
  await restoredBefore(30);
  await assert.rejects(ops.deleteBackups(context, inherited), { code: 'unconfirmed' });
  const { repositories } = await ops.deleteBackups(context, { ...inherited, confirm: true });
  const deleting = collect(ops.followActivity(context, { kind: 'backup-deletion', name: repositories[0] ?? '' }));
  await ops.deleteBackups(context, { ...inherited, keepFiles: true, confirm: true });
  assert.equal((await settle(context, deleting)).result.outcome, 'done');
  assert.deepEqual((await ops.listBackups(context, { slots: 'deleted' }))[0]?.snapshots, []);
  await putAs(context, keyOf('demo', 'backup', 'deleted', '0'), recordOf('deleted'));
  const volume = { service: 'db', slot: '0', node_id: 'lost', sources: ['data'], created_at: at };
  await putAs(context, keyOf('demo', 'volume', 'db', '0'), volume);
  await assert.rejects(ops.deleteBackups(context, { which: 'inherited', confirm: true }), /no checked backup/);

  const volumes = ['/srv/media', 'cache'].map((source, index) => ({ source, target: `/${index}` }));
  const films = {
    name: 'films',
    ports: {},
    protocol: 'tcp',
    run: { image: 'films:1', volumes },
    backup: { enabled: false },
  };
  await putAs(context, keyOf('demo', 'service', 'films'), films);
  await assert.rejects(ops.includeInBackups(context, { name: '/srv', isIncluded: true }), { code: 'not_found' });
  await assert.rejects(ops.includeInBackups(context, { name: 'cache', isIncluded: true }), { code: 'conflict' });
  await putAs(context, keyOf('demo', 'service', 'films'), { ...films, backup: {} });
  assert.deepEqual(await ops.includeInBackups(context, { name: 'films', isIncluded: false }), {
    sources: ['/srv/media', 'cache'],
  });
  await ops.includeInBackups(context, { name: '/srv/media/', isIncluded: true });
  assert.deepEqual(JSON.parse((await context.store.get(keyOf('demo', 'cluster'))).kv?.value ?? '').backup, {
    include: ['/srv/media'],
    exclude: ['cache'],
  });
  assert.deepEqual((await ops.addBackupTarget(context, target)).excluded, ['cache']);
  const file = { source: '/srv/films.db', target: '/films.db', file: true };
  await putAs(context, keyOf('demo', 'service', 'films'), {
    ...films,
    backup: {},
    run: { image: 'films:1', volumes: [file] },
  });
  await assert.rejects(
    ops.includeInBackups(context, { name: 'films', isIncluded: true }),
    /films\.db is a single file/,
  );
  const withNas = {
    image: 'films:1',
    volumes: [...volumes, { source: 'nas', target: '/nas', external: true, local: false }],
  };
  await putAs(context, keyOf('demo', 'service', 'films'), { ...films, backup: {}, run: withNas });
  assert.deepEqual(await ops.includeInBackups(context, { name: 'nas', isIncluded: false }), { sources: ['nas'] });
  await assert.rejects(
    ops.includeInBackups(context, { name: 'nas', isIncluded: true }),
    /nas is on a network file system/,
  );
  assert.deepEqual(await ops.includeInBackups(context, { name: 'films', isIncluded: true }), {
    sources: ['/srv/media', 'cache'],
  });

  assert.deepEqual(
    (await ops.listBackupTargets(context)).map((target) => [target.name, target.is_default, target.backups]),
    [['far', true, 2]],
  );
  const moved = { ...target, location: 'https://other.example/bucket' };
  await assert.rejects(ops.addBackupTarget(context, moved), /has 2 backups at https:..s3\.example/);
  await ops.addBackupTarget(context, { ...moved, force: true });
  await assert.rejects(ops.removeBackupTarget(context, { name: 'far' }), { code: 'conflict' });
  await ops.removeBackupTarget(context, { name: 'far', force: true });
  await assert.rejects(ops.removeBackupTarget(context, { name: 'far' }), { code: 'not_found' });
  assert.equal((await ops.listBackups(context, {})).length, 2);

  await ops.addBackupTarget(context, { name: 'near', location: '/srv/backups' });
  for (const id of ['n1', 'n2']) await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1' });
  const has = { foreign: [{ source: '/srv/backups', is_empty: true, writers: [], uses: [] }] };
  const testOn = (nodes: Record<string, MemoryNode>) =>
    ops.testBackupTarget({ ...context, openAgents: new MemoryAgents(nodes).openAgents }, { name: 'near' });
  const { message, warnings } = await testOn({ n1: has });
  assert.match(`${message} ${warnings.join()}`, /exists on 1 node;.* could not ask node.n2/);
  await assert.rejects(testOn({ n1: has, n2: {} }), /could not find .srv.backups on n2$/);
  await assert.rejects(testOn({}), /could not ask node.n1/);
};

/** Applies the retention to ten backups of one hour, of a slot that has this record otherwise. */
async function deleteExpired(
  ops: Parameters<Tour>[0],
  context: TestOpContext,
  record: { service: string; created_at: string },
): Promise<void> {
  const input = { slots: record.service, which: 'expired' } as const;
  await assert.rejects(ops.deleteBackups(context, input), { code: 'not_found' });

  const { created_at: at, service } = record;
  const volumeKey = keyOf('demo', 'volume', service, '0');
  const snapshots = Array.from({ length: 10 }, (_, index) => ({ id: `0000000${index}`, target: 'far', at }));
  await putAs(context, volumeKey, { service, slot: '0', node_id: 'lost', sources: ['data'], created_at: at });
  await putAs(context, keyOf('demo', 'backup', service, '0'), { ...record, snapshots });
  await assert.rejects(ops.deleteBackups(context, input), /this deletes 6 of 10 backups of db\/0 in far/);

  await ops.deleteBackups(context, { ...input, confirm: true });
  const [listed] = await ops.listBackups(context, { slots: service });
  assert.equal(listed?.maintenance?.[0]?.expired?.forget.length, 6);
}
