import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run } from '#model/core/generated.ts';
import { unwritableMountsOf } from './unwritable-mounts.ts';

function reportFor(path: string, run: Run = {}, isReadOnly = false, keepsOwner = false) {
  const volumes = [{ source: path, target: '/data', read_only: isReadOnly }];
  const found = { source: path, path, owner: { uid: 1000, gid: 100 }, remap: { uid: 200_000, gid: 300_000 } };
  return unwritableMountsOf({ service: 'web', run: { image: 'app', volumes, ...run } }, [], [{ ...found, keepsOwner }]);
}

test("the new owner is the present one as containers see it, or the service's user", () => {
  assert.deepEqual(reportFor('/srv/media'), [{ path: '/srv/media', uid: 1000, new_owner: '201000:300100' }]);
  assert.equal(reportFor('/srv/media', { user: '33:33' })?.[0]?.new_owner, '200033:300100');
  assert.equal(reportFor('/root/shop/config', { user: 'www' })?.[0]?.new_owner, '201000:300100');
});

test('a path of the system or of other apps gets no new owner', () => {
  const ofServices = ['/var/lib', '/var/lib/mysql', '/var/log', '/var/log/nginx', '/var/backups'];
  for (const path of ['/etc', '/home/anna', '/usr/local/bin', '/mnt', '/srv', ...ofServices])
    assert.deepEqual(reportFor(path), [{ path, uid: 1000 }]);
  assert.deepEqual(reportFor('/mnt/big', {}, false, true), [{ path: '/mnt/big', uid: 1000 }]);

  for (const path of ['/mnt/big', '/var/www/shop', '/various']) assert.ok(reportFor(path)?.[0]?.new_owner, path);
});

test('a read-only mount, a process, a socket and the time zone are not reported', () => {
  assert.deepEqual(reportFor('/srv/media', {}, true), []);
  assert.deepEqual(reportFor('/srv/media', { driver: 'process' }), []);
  assert.deepEqual(reportFor('/var/run/docker.sock'), []);
  assert.deepEqual(reportFor('/etc/localtime'), []);
});

test('a path above the bind mount of another service gets no new owner', () => {
  const appWith = (service: string, source: string) => ({
    service,
    run: { image: 'app', volumes: [{ source, target: '/data' }] },
  });
  const web = appWith('web', '/data');
  const ids = { owner: { uid: 0, gid: 0 }, remap: { uid: 200_000, gid: 300_000 } };
  const found = { source: '/data', path: '/mnt/big', keepsOwner: false, ...ids };
  const newOwnerBeside = (service: string, source: string) =>
    unwritableMountsOf(web, [web, appWith(service, source)], [found])?.[0]?.new_owner;

  for (const source of ['/data/db', '/mnt/big/db']) assert.equal(newOwnerBeside('db', source), undefined, source);
  for (const source of ['/data/', '/database', 'data']) assert.equal(newOwnerBeside('db', source), '200000:300000');
  assert.equal(newOwnerBeside('web', '/data/cache'), '200000:300000');
});
