import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pushProblem } from './pushes.ts';
import {
  cachesToRemove,
  hasFilledDisk,
  checkBuild,
  describeLimits,
  diskShortage,
  isRegistryOutage,
  registryHostsIn,
  registryWordsOf,
  stackBuildLimits,
} from './stack-builds.ts';

const gibibyte = 1024 ** 3;
const check = (...args: string[]) => checkBuild({ image: 'app', args: ['--tag=app', ...args, '/repository/web'] });

test('the usual keys of a build pass, and its paths are kept apart from its flags', () => {
  const flags = ['--target=last', '--no-cache', '--network=none', '--build-context=base=docker-image://base'];
  const secrets = ['--secret=id=key,env=KEY', '--secret=id=file,src=/repository/a,src=/etc/shadow'];
  const others = ['--build-arg=A=b=c', '--file=/repository/web/../Dockerfile', '--build-context=lib=/repository/lib'];
  assert.deepEqual(check(...flags, ...secrets, ...others, '--network=default', '--cache-to=type=local,dest=/run'), {
    image: 'app',
    flags: ['--tag=app', ...flags],
    args: [['A', 'b=c']],
    context: '/repository/web',
    dockerfile: '/repository/Dockerfile',
    inline: '',
    contexts: [['lib', '/repository/lib']],
    secrets: [
      { id: 'key', from: 'env', name: 'KEY' },
      { id: 'file', from: 'src', name: '/repository/a,src=/etc/shadow' },
    ],
    ignored: ['--cache-to'],
  });
});

test('a build gets no network of the machine, no entitlement, and no path outside its repository', () => {
  for (const arg of [
    '--network=host',
    '--allow=security.insecure',
    '--ssh=default',
    '--output=type=local,dest=/run',
    '--label',
    '/run',
    '--file=/repository/../run/script',
    '--file=Dockerfile',
    '--build-context=home=/run/home',
    '--build-context=home=oci-layout:///cache',
    '--build-context=a=/run=/repository',
    '--secret=id=a,src=/repository-other/key',
    '--secret=id=a,type=file,env=A',
    '--secret=id=a\n,env=A',
    '--build-arg=A=\0',
  ])
    assert.throws(
      () => check(arg),
      { code: 'invalid_argument', message: /^could not build app: a builder does not allow / },
      arg,
    );
  for (const context of ['/', '.', 'https://git.example/app.git'])
    assert.throws(() => checkBuild({ image: 'app', args: [context] }), /a context outside the repository/);
});

test('a build cannot make the agent read hundreds of secrets', () => {
  const secrets = Array.from({ length: 33 }, (_, at) => `--secret=id=s${at},src=/repository/large`);
  assert.throws(() => check(...secrets), /more than 32 secrets/);
});

test('the registries of a build are found in its Dockerfile and its arguments, but not in its commands or secrets', () => {
  const dockerfile =
    '# syntax=a.example/front\nARG B\nFROM \\\n ${B:-b.example}/app\nCOPY --from=c.example:5000/lib / /\nRUN get x.example';
  const words = registryWordsOf(
    dockerfile,
    check('--build-arg=B=d.example/team', '--build-arg=KEY=secret.example/A+b'),
  );
  assert.deepEqual(words, ['docker.io', 'a.example', 'b.example', 'c.example:5000', 'd.example']);
});

test('a build gets half of its machine, and its log says which limit the machine lacks', () => {
  const limits = stackBuildLimits({ disk_mb: 20_480 }, { cpuMillicores: 8000, memoryBytes: 16 * gibibyte });
  assert.equal(
    describeLimits(limits, []),
    'limits: CPUs 4, memory 8 GiB, processes 2048, disk 20 GiB, time 30 minutes',
  );
  assert.match(describeLimits(limits, ['CPU']), /CPUs unlimited \(no cgroup controller\), memory 8 GiB/);
  const small = stackBuildLimits({ disk_mb: 1024, memory_mb: 1024 }, { cpuMillicores: 1000, memoryBytes: gibibyte });
  assert.deepEqual([small.cpuMillicores, small.memoryBytes], [1000, gibibyte]);
});

test('a build leaves space and inodes for apps, and the least recently used caches go first', () => {
  const free = { bytes: 2.5 * gibibyte, inodes: 0.5 };
  const running = { firstBytes: 4 * gibibyte, limitBytes: 20 * gibibyte };
  assert.deepEqual(
    [diskShortage(free, running), diskShortage(free)],
    [undefined, 'the disk of the builder has less than 3 GiB free'],
  );
  assert.match(diskShortage({ ...free, bytes: gibibyte }, running) ?? '', /less than 2 GiB/);
  assert.match(diskShortage({ ...free, inodes: 0.01 }, running) ?? '', /inodes/);
  assert.match(diskShortage(free, { ...running, limitBytes: gibibyte }) ?? '', /limit of 1 GiB/);
  const image = {
    sizes: [1000],
    arriving: [],
    present: 0,
    disk: { path: '/', free_bytes: 2 * gibibyte, used_bytes: 0 },
  };
  assert.deepEqual([pushProblem(image), pushProblem({ ...image, ofStack: 0 })?.code], [undefined, 'disk_full']);
  const caches = Object.entries({ old: 4, used: 4, new: 4, huge: 11 }).map(([stack, bytes], usedAtMs) => ({
    stack,
    bytes,
    usedAtMs,
  }));
  assert.deepEqual(cachesToRemove(caches, 10), ['huge', 'old']);
});

test('a registry that is down is no fault of the commit, but a missing base image or a failed step is', () => {
  const ofBase = (cause: string): boolean =>
    isRegistryOutage(
      `ERROR: failed to solve: base: failed to resolve source metadata for registry.example:5000/base:503: ${cause}`,
    );
  const passing = [
    '429 Too Many Requests',
    '503 Service Unavailable',
    'dial tcp: lookup registry.example: no such host',
  ];
  assert.deepEqual([...passing, 'not found', '401 Unauthorized'].filter(ofBase), passing);
  assert.equal(
    isRegistryOutage('ERROR: failed to solve: process "echo dial tcp" did not complete successfully: exit code: 1'),
    false,
  );
});

test('a full disk counts against a build only if its files are known to have used half of its room', () => {
  const start = { cacheBytes: 30, roomBytes: 100 };
  const verdicts = [81, 80, undefined].map((ownBytes) => hasFilledDisk(start, ownBytes));
  assert.deepEqual([...verdicts, hasFilledDisk({ ...start, cacheBytes: undefined }, 200)], [true, false, false, false]);
});

test('a build gets the names of /etc/hosts with their first address, but no local address and no service', () => {
  const lines = [
    '127.0.1.1 own.example',
    '0.0.0.0 blocked.example',
    '169.254.169.254 metadata',
    '# 10.0.0.1 old.example',
    'fd00::5 registry.example',
    ' 10.0.0.5\tregistry.example registry # mirror',
    '10.0.0.6 registry.example a:b shop-db.mesh',
    'nonsense name',
  ];
  assert.deepEqual(registryHostsIn(lines.join('\n')), { 'registry.example': '10.0.0.5', registry: '10.0.0.5' });
});
