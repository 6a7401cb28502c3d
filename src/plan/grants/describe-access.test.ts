import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listAccess } from '#model/grants/access-names.ts';
import { describeHostAccess } from './describe-access.ts';

test('access that leads to root is called full control, even if it is read-only', () => {
  const paths = [
    '/',
    '/run',
    '/run/dbus',
    '/var',
    '/var/run/docker.sock',
    '/srv/podman.sock',
    '/etc',
    '/proc',
    '/dev',
    '/var/lib/docker',
  ];
  const all = [
    ...[...paths, '/var/lib/photoncloud-store'].flatMap((path) => [`read:${path}`, `write:${path}`]),
    ...['/usr/local/bin', '/etc/cron.d', '/home/anna', '/home/anna/.config', '/root/bin'].map(
      (path) => `write:${path}`,
    ),
    ...['/opt', '/opt/photoncloud/current', '/opt/vendor/bin', '/root/shop/.git'].map((path) => `write:${path}`),
    ...['/root', '/root/.ssh', '/root/shop/app.sock'].map((path) => `read:${path}`),
    ...['/root/.bashrc', '/home/anna/.ssh', '/usr/src/zfs-2.3'].map((path) => `write:${path}`),
    'device:/dev/sda',
    'device:/dev/mem',
    'capability:SYS_ADMIN',
    'capability:DAC_READ_SEARCH',
    'user:root',
    'user:00',
    'user:app:docker',
    'privileged',
  ];
  for (const access of all) assert.match(describeHostAccess(access), /full control of the machine$/, access);
  assert.equal(
    describeHostAccess('write:/run/docker.sock'),
    'the Docker socket /run/docker.sock: full control of the machine',
  );
});

test('limited access says what it permits', () => {
  for (const access of [
    'read:/srv/films',
    'write:/srv/app',
    'write:/running',
    'write:/root/data',
    'read:/root/shop/nginx.conf',
    'read:/root/shop/.env',
    'write:/home/anna/shop/data',
    'write:/opt/shop/data',
    'device:/dev/dri',
    'gpu:all',
    'loopback:5432',
    'user:app',
  ])
    assert.doesNotMatch(describeHostAccess(access), /full control/, access);
});

test('the pattern for anonymous volumes is shown in words', () => {
  assert.match(describeHostAccess('data:media_app.at.*'), /^the anonymous volumes of media_app, [^*]+$/);
  assert.equal(listAccess(['data:media_app.at.*', 'data:films']), 'the anonymous volumes of media_app, data:films');
});

test('a hostile value can neither move the cursor nor reorder the text', () => {
  assert.match(
    describeHostAccess('read:/srv/a\r\u001b[2K\n\u202e'),
    /^\/srv\/a\\u000d\\u001b\[2K\\u000a\\u202e, read-only: /,
  );
});
