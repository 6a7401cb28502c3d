import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Backup, Service, Volume } from '#model/core/generated.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import type { SettingsTables } from './settings.ts';
import { backupSummarizer } from './summary.ts';

const monday = '2026-12-07T00:00:00Z';
const tuesday = '2026-12-08T00:00:00Z';
const wednesday = '2026-12-09T00:00:00Z';
const far = { name: 'far', storage: { type: 's3', location: 'https://s3.example/far' }, created_at: monday } as const;
const near = { name: 'near', storage: { type: 'directory', location: '/near' }, created_at: monday } as const;
const settings: SettingsTables = {
  meta: undefined,
  stacks: new Map(),
  backupTargets: new Map([far, near].map((record) => [record.name, { record }])),
};

const writerOf = (name: string, source = name, more: Partial<Service> = {}): Service =>
  serviceOf(name, { run: { image: 'app:1', volumes: [{ source, target: '/data' }] }, ...more });

const volumeOf = ({ name, run }: Service): Volume => ({
  service: name,
  slot: '0',
  node_id: 'n1',
  sources: run?.volumes?.map(({ source }) => source) ?? [],
  created_at: monday,
});

const backupOf = (service: Service, at: string, more: Partial<Backup> = {}): Backup => ({
  ...volumeOf(service),
  repository: `test/_/${service.name}/0`,
  snapshots: [{ id: '4bba301e', target: 'far', at }],
  ...more,
});

function summarize(services: Service[], backups: Backup[], tables = settings) {
  const records = { services, volumes: services.map(volumeOf), backups, settings: tables };
  return backupSummarizer(records, Date.parse(wednesday))(services);
}

const web = writerOf('web');
const db = writerOf('db');

test('an app is saved only once each volume is, and its backup is as old as the oldest part', () => {
  assert.deepEqual(summarize([web, db], [backupOf(web, tuesday)]), { state: 'pending' });
  assert.deepEqual(summarize([web, db], [backupOf(web, tuesday), backupOf(db, monday)]), {
    state: 'saved',
    at: monday,
  });
});

test('an app is not saved while the latest backup of a volume is in a directory of its own node', () => {
  const inDirectory = { id: '77aa301e', target: 'near', at: monday };
  const summarizeWith = (...snapshots: Backup['snapshots']) =>
    summarize([web, db], [backupOf(web, tuesday), backupOf(db, monday, { snapshots })]);
  assert.deepEqual(summarizeWith(inDirectory), { state: 'local', at: monday });
  assert.deepEqual(summarizeWith(...backupOf(db, tuesday).snapshots, inDirectory), { state: 'saved', at: tuesday });
});

test('a backup from before a volume was added does not count for it', () => {
  assert.deepEqual(summarize([writerOf('web', 'uploads')], [backupOf(web, tuesday)]), { state: 'pending' });
});

test('a shared volume needs the backup of only one service', () => {
  assert.deepEqual(summarize([web, writerOf('worker', 'web')], [backupOf(web, tuesday)]), {
    state: 'saved',
    at: tuesday,
  });
});

test('data without a target, or in a bind mount that no user has decided on, is unsaved', () => {
  assert.deepEqual(summarize([web], [], { ...settings, backupTargets: new Map() }), { state: 'unsaved' });
  assert.deepEqual(summarize([web, writerOf('media', '/srv/media')], [backupOf(web, tuesday)]), {
    state: 'unsaved',
    at: tuesday,
  });
});

test('an overdue backup, and one whose check has failed, count as failed', () => {
  const snapshots = [{ id: '4bba301e', target: 'far', at: monday, failed_at: tuesday }];
  for (const more of [{ due_at: tuesday }, { snapshots }])
    assert.deepEqual(summarize([web], [backupOf(web, monday, more)]), { state: 'failed', at: monday });
});

test('an app without volumes differs from one whose backups are turned off', () => {
  assert.deepEqual(summarize([serviceOf('site', { run: { image: 'site:1' } })], []), { state: 'no_data' });
  assert.deepEqual(summarize([writerOf('cache', 'cache', { backup: { enabled: false } })], []), { state: 'excluded' });
});

test('an app is not saved until the server with its database is', () => {
  const app = writerOf('web', 'web', { databases: [{ server: 'db', env: 'DATABASE_URL' }] });
  const summarizeApp = (backups: Backup[]) => {
    const records = { services: [app, db], volumes: [app, db].map(volumeOf), backups, settings };
    return backupSummarizer(records, Date.parse(wednesday))([app]);
  };
  assert.deepEqual(summarizeApp([backupOf(app, tuesday)]), { state: 'pending' });
  assert.deepEqual(summarizeApp([backupOf(app, tuesday), backupOf(db, monday)]), { state: 'saved', at: monday });
});
