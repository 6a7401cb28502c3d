import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ContainerCreateOptions } from 'dockerode';
import { type PodmanImage, podmanSpec } from './spec.ts';

const specOf = (body: ContainerCreateOptions, image: Partial<PodmanImage> = {}) =>
  podmanSpec('web-1', body, { Id: 'abc', ...image }, { seccompFile: '/profile.json', apparmor: 'own' }) as Record<
    string,
    unknown
  >;

test('a user other than root, also that of the image, gets only granted capabilities as its own', () => {
  const HostConfig = { CapAdd: ['SETUID', 'NET_ADMIN'] };
  const root = specOf({ HostConfig });
  const named = specOf({ HostConfig, User: '1000' });
  const ofImage = specOf({ HostConfig }, { User: 'rooted' });
  assert.deepEqual([root['cap_drop'], root['cap_add']], [['ALL'], ['SETUID', 'NET_ADMIN']]);
  for (const { cap_add: added, cap_drop: dropped } of [named, ofImage]) {
    assert.deepEqual(added, ['NET_ADMIN']);
    assert.deepEqual(
      ['SETUID', 'CHOWN', 'SYS_ADMIN'].map((name) => (dropped as string[]).includes(name)),
      [false, true, true],
    );
  }
});

test('an image with an annotation for the runtime is refused', () => {
  for (const key of ['run.oci.seccomp_bpf_data', 'org.systemd.property.DeviceAllow'])
    assert.throws(() => specOf({}, { Annotations: { [key]: 'x' } }), { code: 'process_failed' });
  assert.equal(specOf({}, { Annotations: { 'org.opencontainers.image.source': 'x' } })['image'], 'abc');
});

test("an image's variable without a value gets none, and the record's value wins", () => {
  const { env, unsetenvall } = specOf({ Env: ['A=2=3'] }, { Config: { Env: ['https_proxy', 'A=1', 'PATH=/bin'] } });
  assert.deepEqual([env, unsetenvall], [{ PATH: '/bin', A: '2=3' }, true]);
});

test('a name without a value unsets the variable of the image', () => {
  assert.deepEqual(specOf({ Env: ['A', 'PATH'] }, { Config: { Env: ['A=1', 'B='] } })['env'], { B: '' });
});

test('a rule for devices has only the numbers that it names', () => {
  assert.deepEqual(specOf({ HostConfig: { DeviceCgroupRules: ['c 188:* rw', 'b 8:0 r'] } })['device_cgroup_rule'], [
    { allow: true, type: 'c', access: 'rw', major: 188 },
    { allow: true, type: 'b', access: 'r', major: 8, minor: 0 },
  ]);
});

test("a granted capability keeps the agent's seccomp profile; only a grant for that removes it", () => {
  const hosts = [{ CapAdd: ['NET_ADMIN'] }, { Privileged: true }, { SecurityOpt: ['seccomp=unconfined'] }];
  assert.deepEqual(
    hosts.map((HostConfig) => specOf({ HostConfig })['seccomp_profile_path']),
    ['/profile.json', 'unconfined', 'unconfined'],
  );
});

test('a device whose path has a colon is refused, because the rest would be its permissions', () => {
  const Devices = [{ PathOnHost: '/dev/sda', PathInContainer: '/dev/sda:rwm', CgroupPermissions: 'r' }];
  assert.throws(() => specOf({ HostConfig: { Devices } }), /colon/);
});

test("the image's health check runs only if the record asks for it, with the record's times", () => {
  const image = { Healthcheck: { Test: ['CMD', 'check', 'a b'], Interval: 60e9, Timeout: 1e9 } };
  assert.deepEqual(specOf({}, image)['healthconfig'], { Test: ['NONE'] });
  assert.deepEqual(specOf({ Healthcheck: { Interval: 5e9 } }, image)['healthconfig'], {
    ...image.Healthcheck,
    Interval: 5e9,
    Retries: 3,
  });
});

test("the agent's seccomp profile becomes a file, and signals and unlimited values become numbers", () => {
  const HostConfig = { SecurityOpt: ['seccomp={"a":1}'], Ulimits: [{ Name: 'core', Soft: 0, Hard: -1 }] };
  const spec = specOf({ HostConfig, StopSignal: 'SIGRTMIN+3' });
  assert.deepEqual([spec['seccomp_profile_path'], spec['stop_signal']], ['/profile.json', 37]);
  assert.equal(JSON.stringify(spec['r_limits']), '[{"type":"core","soft":0,"hard":18446744073709551615}]');
});

test("a container gets the agent's AppArmor profile, unless it is privileged or unconfined", () => {
  const hosts = [
    {},
    { SecurityOpt: ['no-new-privileges'] },
    { SecurityOpt: ['apparmor=unconfined'] },
    { Privileged: true },
  ];
  const profiles = hosts.map((HostConfig) => specOf({ HostConfig })['apparmor_profile']);
  assert.deepEqual(profiles, ['own', 'own', 'unconfined', undefined]);
});

test('Podman never creates a working directory, and gets none with ..', () => {
  const image = { Config: { WorkingDir: 'app/../../../etc/y' } };
  const specs = [specOf({}), specOf({ WorkingDir: '/../../../etc/x' }, image), specOf({}, image)];
  assert.deepEqual(
    specs.map((spec) => [spec['work_dir'], spec['create_working_dir']]),
    ['/', '/etc/x', '/etc/y'].map((path) => [path, false]),
  );
});

test('no mount has the target in which Podman would look users up', () => {
  const image = { Config: { Volumes: { '//etc/.': {}, '/data': {} } } };
  const mounted = (Type: 'bind' | 'volume') =>
    specOf({ HostConfig: { Mounts: [{ Type, Source: 'own', Target: '/etc' }] } }, image);
  assert.deepEqual(specOf({ Volumes: { '/etc': {} } }, image)['volumes'], [{ Dest: '/etc/' }]);
  assert.deepEqual(specOf({}, image)['volumes'], [{ Dest: '/etc/' }]);
  assert.deepEqual(mounted('volume')['volumes'], [{ Name: 'own', Dest: '/etc/', Options: ['nocopy', 'rw'] }]);
  assert.partialDeepStrictEqual(mounted('bind'), { mounts: [{ destination: '/etc/' }] });
});
