import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BackupSettings, ClusterMeta, Run, Service, Volume } from '#model/core/generated.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import type { SettingsTables } from './settings.ts';
import { sourcesOf } from './slot-data.ts';
import { unsavedData } from './unsaved.ts';

const at = '2026-12-01T00:00:00Z';
const volumes: NonNullable<Run['volumes']> = [
  { source: 'shop_cache', target: '/cache' },
  { source: '/opt/shop/data', target: '/data', origin: 'shop:./data' },
  { source: '/srv/media', target: '/media' },
  { source: '/srv/fonts', target: '/fonts', read_only: true },
  { source: '/var/run/docker.sock', target: '/docker.sock' },
];

const appOf = (name: string, more: Partial<Service> = {}): Service =>
  serviceOf(name, { stack: 'shop', run: { image: 'app:1', volumes }, ...more });
const recordOf = (service: string, node = 'n1'): Volume => ({
  service,
  slot: '0',
  node_id: node,
  sources: volumes.map(({ source }) => source),
  created_at: at,
});

function tablesOf(backup: BackupSettings = {}): SettingsTables {
  const record: ClusterMeta = { cluster_id: 'test', environment: 'prod', created_at: at, backup };
  return {
    meta: { record },
    stacks: new Map(),
    backupTargets: new Map([
      ['far', { record: { name: 'far', storage: { type: 'directory', location: '/far' }, created_at: at } }],
    ]),
  };
}

const reported = (...args: Parameters<typeof unsavedData>): string[] =>
  [...unsavedData(...args)].flatMap(([name, all]) =>
    all.map(({ details, reason }) => `${name} ${String(details?.['source'] ?? reason)}`),
  );

/** What the backups of one service contain, and what is reported. */
function outcome(backup?: BackupSettings, tables = tablesOf()): [string[], string[]] {
  const service = appOf('web', backup && { backup });
  const volume = recordOf('web');
  return [sourcesOf(tables, { service, volume }), reported([service], [volume], tables)];
}

test("by default, volumes and the stack's directories are backed up, and other writable bind mounts are reported", () => {
  assert.deepEqual(outcome(), [['shop_cache', '/opt/shop/data'], ['web /srv/media']]);
});

test("a service's lists take the names of its compose file, those of the cluster only full names, and include wins", () => {
  assert.deepEqual(outcome({ exclude: ['cache', './data'] }, tablesOf({ include: ['shop_cache'] }))[0], ['shop_cache']);
  assert.deepEqual(
    outcome({ exclude: ['cache', './data'], include: ['/srv/media'] }, tablesOf({ exclude: ['/srv/media'] })),
    [['/srv/media'], []],
  );
  assert.deepEqual(outcome({ exclude: ['other'] }, tablesOf({ exclude: ['cache', './data', '/srv/media'] })), [
    ['shop_cache', '/opt/shop/data'],
    [],
  ]);
});

test('without a target, data is reported until a user opts out', () => {
  const problems = (backup?: BackupSettings, ofCluster?: BackupSettings) =>
    outcome(backup, { ...tablesOf(ofCluster), backupTargets: new Map() })[1];
  assert.deepEqual(
    [problems(), problems({ exclude: ['cache'] })],
    [['web no_backup_target'], ['web no_backup_target']],
  );
  assert.deepEqual(
    [
      problems({ enabled: false }),
      problems(undefined, { enabled: false }),
      problems({ exclude: ['cache', './data', '/srv/media'] }),
    ],
    [[], [], []],
  );
});

test('data that another service backs up on the same node is not reported', () => {
  const services = [
    appOf('web', { backup: { include: ['/srv/media'] } }),
    appOf('near'),
    appOf('far'),
    appOf('task', { kind: 'job' }),
  ];
  assert.deepEqual(reported(services, [recordOf('web'), recordOf('near'), recordOf('far', 'n2')], tablesOf()), [
    'far /srv/media',
  ]);
});

test('the data that only a job writes is reported', () => {
  assert.deepEqual(reported([appOf('task', { kind: 'job' })], [], tablesOf()), [
    'task shop_cache',
    'task /opt/shop/data',
    'task /srv/media',
  ]);
});

test('a single file is reported, even if a list includes it', () => {
  const file = { source: '/opt/shop/data', target: '/data', origin: 'shop:./data', file: true };
  const service = appOf('web', { run: { image: 'app:1', volumes: [file] }, backup: { include: ['./data'] } });
  const volume = recordOf('web');
  assert.deepEqual(sourcesOf(tablesOf(), { service, volume }), []);
  assert.equal(unsavedData([service], [volume], tablesOf()).get('web')?.[0]?.reason, 'file_no_backup');
});

test('a backup contains no file of the machine, which no restore would write', () => {
  assert.deepEqual(outcome({ include: ['/var/run/docker.sock'] })[0], ['shop_cache', '/opt/shop/data']);
});

test('a writable volume on a network file system is reported until a list excludes it', () => {
  const mounts = ['shop_nas', 'films'].map((source) => ({
    source,
    target: `/${source}`,
    local: false,
    read_only: source === 'films',
  }));
  const service = appOf('web', { run: { image: 'app:1', volumes: mounts } });
  const reasons = (backup?: BackupSettings) =>
    (unsavedData([service], [], tablesOf(backup)).get('web') ?? []).map(({ reason }) => reason);
  assert.deepEqual(
    [reasons(), reasons({ include: ['shop_nas'] })],
    [['network_volume_no_backup'], ['network_volume_no_backup']],
  );
  assert.deepEqual(reasons({ exclude: ['shop_nas'] }), []);
});

test('a volume for which recover would fail is reported before a loss', () => {
  const blocks = (
    sources: string[],
    own: string[],
    { copy = '1', ofCluster = [] as string[], isShared = false } = {},
  ): string => {
    const run = { image: 'app:1', volumes: sources.map((source, index) => ({ source, target: `/${index}` })) };
    const services = [
      appOf('db', { run, recover: { max_age_s: 60 }, backup: { exclude: own } }),
      appOf('cron', { run }),
    ];
    const records = (isShared ? ['db', 'cron'] : ['db']).map((name) => ({
      ...recordOf(name),
      sources,
      copies: { cache: copy },
    }));
    return (unsavedData(services, records, tablesOf({ exclude: ofCluster })).get('db') ?? [])
      .map(({ message }) => message)
      .join('\n');
  };
  const both = ['data', 'cache'];
  assert.match(
    blocks(both, [], { ofCluster: ['cache'] }),
    /^recover cannot succeed: cache .* not in backup.exclude of db$/,
  );
  assert.match(blocks(both, ['cache'], { copy: '1.db' }), /^recover cannot succeed: cache .* has held a database.*$/);
  assert.match(blocks(both, ['cache'], { ofCluster: ['cache'], isShared: true }), /backup.exclude of cron$/);
  assert.match(blocks(['cache'], ['cache']), /no other data to restore$/);
  assert.match(blocks(['data', '/srv/a'], ['/srv/a']), /\/srv\/a is a bind mount/);
  assert.deepEqual(
    [
      blocks([...both, '/run/docker.sock'], []),
      blocks(both, ['cache']),
      blocks(both, ['cache'], { copy: '1.db', isShared: true }),
    ],
    ['', '', ''],
  );
});
