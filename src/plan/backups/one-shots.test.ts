import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run } from '#model/core/generated.ts';
import { orderAppOf, loadOf } from './dumps.ts';
import { kindOfImage } from '#plan/volumes/database-detection.ts';
import {
  appSpecOf,
  specBesideApp,
  configuredFilesOf,
  specForLoad,
  loadedFilesOf,
  snapshotPathOf,
} from './one-shots.ts';

function parts(run: Run) {
  const app = orderAppOf({ service: 'db', run });
  const spec = appSpecOf(app, { clusterId: 'c', nodeId: 'n', orderId: 'o', secretsDirectory: '/run/x' });
  return { app, spec, described: { volumes: spec.volumes, command: ['entrypoint', 'server'] } };
}

const volumes = [
  { source: 'data', target: '/var/lib/postgresql' },
  { source: '/srv/uploads', target: '/uploads' },
  { source: '/etc/db.conf', target: '/etc/db.conf', read_only: true },
  { source: '/srv/init', target: '/docker-entrypoint-initdb.d/', read_only: true },
];

test('only official images are known by their name, in any registry', () => {
  const has = (image: string): boolean => kindOfImage({ image }) !== undefined;
  const official = [
    'postgres:17',
    'mirror.example/hub/library/mariadb',
    'localhost/mysql:8',
    'mongo',
    'redis@sha256:0',
    'valkey/valkey',
  ];
  assert.deepEqual(official.filter(has), official);
  assert.deepEqual(['bitnami/redis', 'linuxserver/mariadb', 'postgres-exporter', 'constructor'].filter(has), []);
});

test('an own dump does not get the default load, whose format may differ', () => {
  const run = { image: 'postgres' };
  assert.equal(
    loadOf(orderAppOf({ service: 'db', run, backup: { dump: ['pg_dump', '-Fc'] } }), 'postgres', true),
    undefined,
  );
  const load = loadOf(
    orderAppOf({ service: 'db', run, backup: { dump: ['pg_dump', '-Fc'], load: ['pg_restore', "-d it's"] } }),
    'postgres',
    true,
  );
  assert.ok(load && 'script' in load && load.script.includes(`'pg_restore' '-d it'\\''s'`));
});

test("a hook of a privileged app has the app's network and volumes, and no other access to the machine", () => {
  const access: Run = {
    privileged: true,
    pid: 'host',
    ipc: 'host',
    devices: [{ source: '/dev/sda' }],
    publish: [{ port: 80 }],
  };
  const sandbox: Run['sandbox'] = { strict: true, cap_add: ['SYS_ADMIN', 'CHOWN'], unconfined: ['seccomp'] };
  const { app, described, spec } = parts({ image: 'app', volumes, sandbox, ...access });
  const hook = specBesideApp(spec, { command: ['flush'] }, app, described, {
    id: 'abc',
    labels: spec.labels,
    state: 'running',
  });
  assert.deepEqual(hook.container, { network: 'none', attached: true, join: { service: 'db', network: true } });
  assert.deepEqual(
    [hook.joined, hook.sandbox.capAdd, hook.sandbox.unconfined, hook.publications],
    ['abc', ['CHOWN'], undefined, undefined],
  );
  assert.deepEqual(hook.volumes, spec.volumes);
});

test('a load has no network and no init scripts, and writes only to scratch volumes', () => {
  const { app, described, spec } = parts({ image: 'postgres', volumes, network: 'host' });
  const load = specForLoad(
    spec,
    loadOf(app, 'postgres', false) ?? assert.fail(),
    described,
    new Map([['data', 'scratch']]),
  );
  assert.deepEqual(load.volumes.map(({ readOnly, source }) => `${source} ${readOnly}`).sort(), [
    '/etc/db.conf true',
    'scratch false',
  ]);
  assert.deepEqual([load.container?.network, load.joined, load.args], ['none', undefined, ['entrypoint', 'server']]);
});

test('a backup with a dump leaves out only what the load creates again', () => {
  assert.deepEqual(loadedFilesOf({ kind: 'postgres', source: '/srv/uploads', below: '/p*g' }), [
    '/volumes/%2fsrv%2fuploads/p\\*g/*',
  ]);
  const ofRedis = (run: Run): string[] | undefined => {
    const { app, described } = parts({ volumes, ...run });
    const files = configuredFilesOf('redis', app, described);
    return files && loadedFilesOf(files);
  };
  assert.equal(ofRedis({ args: ['--dir', '/var/lib/postgresql/a/'] })?.[0], '/volumes/data/a/*.rdb');
  assert.equal(ofRedis({}), undefined);
});

test('the name of a volume in a snapshot is one short name without a pattern', () => {
  for (const source of ['/a/../*', `/${'x'.repeat(1000)}`, '/é [1]'])
    assert.match(snapshotPathOf(source), /^\/volumes\/[\w%][\w%.-]{0,254}$/);
});
