import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isRuncFixed, runcVersionOf } from './runc.ts';
import { etcCopyProblem, targetProblem, userFileProblem } from './mount-targets.ts';

/**
 * A target with `!` is granted. `links`: by `TARGET:PATH`, or `:PATH` in the container's own files. `shared`: targets.
 */
function problemOf(
  targets: string[],
  links: Record<string, string> = {},
  shared: string[] = [],
  paths: string[] = [],
): Promise<string | undefined> {
  const mounts = targets.map((target) => ({ target: target.replace('!', ''), isGranted: target.startsWith('!') }));
  return targetProblem(
    mounts,
    {
      linkAt: (mount, path) => Promise.resolve(links[`${mount?.target ?? ''}:${path}`]),
      isShared: ({ target }) => shared.includes(target),
    },
    paths,
  );
}

test('ordinary targets and links are accepted', async () => {
  assert.equal(
    await problemOf(['/app', '/app/modules', 'data', '/device', '/dev/shm', '/dev/shm/a', '!/dev/dri', '!/sys']),
    undefined,
  );
  assert.equal(await problemOf(['/run', '/var/run/a', '/x'], { ':var/run': '../run', ':x': '/dev/shm' }), undefined);
  // The volume hides the link of the image.
  assert.equal(await problemOf(['/a/b', '/a'], { ':a/b': '/dev' }), undefined);
});

test('each way to /dev, /proc, /sys or over the whole container is refused', async () => {
  const cases: [string[], Record<string, string>, RegExp][] = [
    [['/dev'], {}, /into \/dev$/],
    [['dev'], {}, /into \/dev$/],
    [['/dev/pts'], {}, /into \/dev\/pts$/],
    [['/x'], { ':x': '/' }, /into \/$/],
    [['!/x'], { ':x': 'dev' }, /into \/dev$/],
    [['/x'], { ':x': '/dev/shm/..' }, /into \/dev$/],
    [['/x'], { ':x': '/proc/self/root/tmp' }, /into \/proc$/],
    [['/x/sys'], { ':x': 'y/z/..', ':y/z': '../../../tmp' }, /into \/sys$/],
    [['/a/b', '/a'], { '/a:b': '/dev' }, /into \/dev$/],
    [['/x', '/a/b'], { ':x': '/a', '/x:b': '/dev' }, /into \/dev$/],
    [['/dev/shm', '/dev/shm/a'], { '/dev/shm:a': '..' }, /into \/dev$/],
    // A later mount hides the link only after runc has followed it.
    [['/a/c', '/a/d/e'], { ':a/c': '/dev', ':a/d/e': '/a' }, /at \/a\/c leads into \/dev$/],
    [['/x', '/a'], { ':x': '/a/b', '/a:b': '/dev' }, /into each other/],
    [['/a', '/x'], { ':x': '/a/b', '/a:b': '/dev' }, /into each other/],
    [['/etc/hosts', '/a/b/c'], { ':a/b/c': '/etc/hosts/x' }, /inside the file \/etc\/hosts/],
    [['/a/../b'], {}, /has \.\./],
    [['/x'], { ':x': 'x' }, /too many symlinks/],
    [['/a'], { ':dev': '/a' }, /\/dev is a link/],
  ];
  for (const [targets, links, expected] of cases)
    assert.match((await problemOf(targets, links)) ?? '', expected, targets.join());
});

test('a working directory may lie in a shared volume, but must not lead into /proc or /dev', async () => {
  const links = { ':top': '/', ':fd': '/proc/self/fd/7', '/own:fd': '/dev/fd/7' };
  const problemIn = (path: string) => problemOf(['/own', '/shared'], links, ['/shared'], [path]);
  for (const path of ['', '/', '/top', '/../app', '/shared/app', '/dev/shm'])
    assert.equal(await problemIn(path), undefined, path);
  assert.equal(await problemIn('/proc/self/fd/7'), '/proc/self/fd/7 leads into /proc');
  assert.equal(await problemIn('/fd/x'), '/fd/x leads into /proc');
  assert.equal(await problemIn('/own/fd'), '/own/fd leads into /dev/fd');
});

test('a target is refused if its way leads through a shared volume', async () => {
  assert.match((await problemOf(['/a', '/a/b/c'], {}, ['/a'])) ?? '', /inside the shared volume at \/a,/);
  assert.match((await problemOf(['/a', '/x/y'], { ':x': '/a' }, ['/a'])) ?? '', /inside the shared volume at \/a,/);
  assert.equal(await problemOf(['/a', '/a/b/c'], {}, ['/a/b/c']), undefined);
});

test('only versions of runc with the fixes count as current', () => {
  const fixed = ['1.2.8', '1.2.10', '1.3.3-0ubuntu1~24.04.2', '1.4.0-rc.3', '1.4.0', '1.4.1', '1.5.0-rc.1', '2.0.0'];
  const old = ['1.0.0~rc93+ds1', '1.1.5+ds1', '1.1.15', '1.2.7', '1.3.2', '1.4.0-rc.2', runcVersionOf({})];
  assert.deepEqual([...fixed, ...old].filter(isRuncFixed), fixed);
});

test('a copy of /etc is refused if it could hide another mount, or would not cover /etc', async () => {
  const problem = (links: Record<string, string>, target: string): Promise<string | undefined> =>
    etcCopyProblem(
      ['/etc', target].map((path) => ({ target: path, isGranted: false })),
      (path) => Promise.resolve(links[path]),
    );
  assert.equal(await problem({ config: 'etc/app' }, '/config/'), '/config is a symlink to /etc/app');
  assert.equal(await problem({ etc: '/other' }, '/data'), '/etc is a symlink');
  // Docker mounts deeper targets later.
  assert.equal(await problem({ config: 'etc/app' }, '/config/sites'), undefined);
  assert.equal(await problem({ 'etc/app': '/config' }, '/config'), undefined);
});

test('the files of users are refused if they, or the ends of their links, are not regular files', async () => {
  const problem = (links: Record<string, string>, special: string): Promise<string | undefined> =>
    userFileProblem(
      (path) => Promise.resolve(links[path]),
      (path) => Promise.resolve(path !== special),
    );
  assert.equal(await problem({ 'etc/passwd': '../nix/passwd' }, '/etc/passwd'), undefined);
  assert.match((await problem({}, '/etc/group')) ?? '', /^\/etc\/group is not a regular file/);
  assert.match(
    (await problem({ etc: '/a', 'a/passwd': '../../fifo' }, '/fifo')) ?? '',
    /^\/etc\/passwd is not a regular file/,
  );
  assert.equal(await problem({ 'etc/passwd': '/dev/disk' }, ''), '/etc/passwd leads into /dev/disk');
  for (const link of ['/dev/shm/a/b', '/dev/shm/a/../../../b'])
    assert.equal(await problem({ 'etc/passwd': link }, ''), '/etc/passwd leads into /dev');
});
