import assert from 'node:assert/strict';
import { test } from 'node:test';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { capabilitiesOf, containerOptionsOf, dockerCapabilities } from '#model/apps/run.ts';
import type { Run } from '#model/core/generated.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import type { UnitSpec } from '#plan/core/unit.ts';
import {
  containerBody,
  debugContainerBody,
  lacksLimits,
  withoutLimits,
  debugRunOf,
  type DebugSpec,
  fillContainerBody,
  healthcheckOf,
  labelNames,
  labelsOf,
} from './container-spec.ts';

const spec = unitSpec();
const bodyOf = (change: Partial<UnitSpec>) =>
  containerBody(unitSpec(change), {}, { cpus: 1, logs: undefined, readsFiles: true });

test("a service's container options become those of Docker, and its labels never replace those of the agent", () => {
  const {
    HostConfig: host,
    Labels: labels,
    WorkingDir: directory,
  } = bodyOf({
    container: {
      devices: [{ source: '/dev/a', target: '/dev/b' }],
      extra_hosts: { db: '::1' },
      gpus: ['0'],
      group_add: ['44'],
      init: true,
      labels: { 'photoncloud.node': 'other', 'traefik.enable': 'true' },
      shm_bytes: 4096,
      sysctls: { 'net.core.somaxconn': '9' },
      tmpfs: [{ path: '/a' }, { path: '/b', size_bytes: 4096 }],
      ulimits: [{ name: 'nofile', soft: 1, hard: 2 }],
      working_dir: '/srv',
    },
  });
  assert.deepEqual([labels?.['photoncloud.node'], labels?.['traefik.enable'], directory], ['n', 'true', '/srv']);
  assert.deepEqual(
    [host?.ExtraHosts, host?.GroupAdd, host?.Init, host?.ShmSize, host?.Sysctls],
    [['db:::1'], ['44'], true, 4096, { 'net.core.somaxconn': '9' }],
  );
  assert.deepEqual(
    [host?.Devices, host?.DeviceRequests],
    [
      [{ PathOnHost: '/dev/a', PathInContainer: '/dev/b', CgroupPermissions: 'rwm' }],
      [{ DeviceIDs: ['0'], Capabilities: [['gpu']] }],
    ],
  );
  assert.deepEqual(
    [host?.Tmpfs, host?.Ulimits],
    [{ '/a': '', '/b': 'size=4096' }, [{ Name: 'nofile', Soft: 1, Hard: 2 }]],
  );
});

test("NVIDIA's runtime gets only the granted GPUs, whatever the variables of image, service and env_file say", () => {
  const wish = { NVIDIA_VISIBLE_DEVICES: 'all' };
  const circumstances = { cpus: 1, logs: undefined, readsFiles: true };
  // Docker leaves out a variable of the image that the request has too.
  assert.deepEqual(bodyOf({ env: {} }).Env, ['NVIDIA_VISIBLE_DEVICES=void']);
  assert.deepEqual(bodyOf({ env: { ...wish, A: 'b' } }).Env, ['A=b', 'NVIDIA_VISIBLE_DEVICES=void']);
  assert.deepEqual(containerBody(unitSpec({ env: {} }), wish, circumstances).Env, ['NVIDIA_VISIBLE_DEVICES=void']);
  assert.deepEqual(bodyOf({ env: wish, container: { gpus: ['0', '2'] } }).Env, ['NVIDIA_VISIBLE_DEVICES=0,2']);
  assert.deepEqual(bodyOf({ env: wish, container: { privileged: true } }).Env, ['NVIDIA_VISIBLE_DEVICES=all']);
  const shell = {
    clusterId: 'c',
    nodeId: 'n',
    image: 'cuda',
    target: 'app',
    app: { Config: { User: '' }, HostConfig: {} },
  };
  assert.deepEqual(debugContainerBody(shell).Env, ['NVIDIA_VISIBLE_DEVICES=void']);
});

test('the limits of a container and of its output are in the request, and its output is bounded without them', () => {
  const hostOf = (container: NonNullable<UnitSpec['container']>) =>
    containerBody(unitSpec({ container }), {}, { cpus: 1, logs: 'json-file', readsFiles: true }).HostConfig;
  const host = hostOf({ cpu_shares: 5, memory_reservation_bytes: 8_388_608, log_file_bytes: 4096, log_files: 9 });
  assert.deepEqual([host?.CpuShares, host?.MemoryReservation], [5, 8_388_608]);
  assert.deepEqual(host?.LogConfig?.Config, { 'max-size': '4096', 'max-file': '9' });
  assert.deepEqual(hostOf({})?.LogConfig?.Config, { 'max-size': '16m', 'max-file': '2' });
});

test('a shell beside an app can write neither the resolv.conf of all containers, nor a file of the machine at /etc/hosts', () => {
  const volumes = [{ source: '/etc/timezone', target: '/etc//hosts', readOnly: true }];
  const app = { Config: { User: '' }, HostConfig: bodyOf({ resolvConf: '/resolv.conf', volumes }).HostConfig ?? {} };
  const { HostConfig: host } = debugContainerBody({ clusterId: 'c', nodeId: 'n', image: 'shell', target: 'id', app });
  assert.deepEqual(host?.Mounts, [
    { Type: 'bind', Source: '/etc/timezone', Target: '/etc//hosts', ReadOnly: true },
    { Type: 'bind', Source: '/resolv.conf', Target: '/etc/resolv.conf', ReadOnly: true },
  ]);
});

test("the volume through which a used one is filled is not the cluster's, so that no service can mount it", () => {
  const labelsFor = (source: string) =>
    fillContainerBody(spec, { source, target: '/a' }).HostConfig?.Mounts?.[0]?.VolumeOptions?.Labels;
  assert.deepEqual(labelsFor(''), {});
  assert.equal(labelsFor('data')?.[labelNames.cluster], spec.labels.cluster);
});

test('each published port of an app has its own binding', () => {
  const publish = { addr: '127.0.0.1', port: 20_001, containerPort: 80 };
  const extra = { addr: '127.0.0.1', port: 8443, containerPort: 443 };
  const { ExposedPorts: exposed, HostConfig: host } = bodyOf({ publish, publishExtra: [extra] });
  assert.deepEqual(exposed, { '80/tcp': {}, '443/tcp': {} });
  const at = (port: string) => [{ HostIp: '127.0.0.1', HostPort: port }];
  assert.deepEqual(host?.PortBindings, { '80/tcp': at('20001'), '443/tcp': at('8443') });
});

test('a declared port is exposed, but not published', () => {
  const { ExposedPorts: exposed, HostConfig: host } = bodyOf({ exposed: [8080] });
  assert.ok(exposed?.['8080/tcp']);
  assert.equal(host?.PortBindings?.['8080/tcp'], undefined);
});

test('a read-only container has a writable /tmp, and keeps its own', () => {
  const sandbox = { ...spec.sandbox, readOnlyRoot: true };
  const tmpfsOf = (change: Partial<UnitSpec>) => bodyOf({ sandbox, ...change }).HostConfig?.Tmpfs;
  assert.deepEqual(Object.keys(tmpfsOf({}) ?? {}), ['/tmp']);
  assert.deepEqual(tmpfsOf({ container: { tmpfs: [{ path: '/tmp', size_bytes: 4096 }] } }), { '/tmp': 'size=4096' });
  assert.deepEqual(tmpfsOf({ volumes: [{ source: 'data', target: '/tmp', readOnly: false }] }), {});
});

const s = 1_000_000_000;
const times = { intervalMs: 5000, timeoutMs: 30_000, startPeriodMs: 20_000, startIntervalMs: 1000, retries: 3 };

test('every engine gets the interval and the retries of the service; only the start may be faster', () => {
  const check = { command: ['/check', '-v'], ...times, intervalMs: 60_000 };
  const body = { Test: ['CMD', '/check', '-v'], Interval: 60 * s, Timeout: 30 * s, Retries: 3, StartPeriod: 20 * s };
  assert.deepEqual(healthcheckOf(check, undefined, true), { ...body, StartInterval: s });
  assert.deepEqual(healthcheckOf(check, undefined, false), body);
});

test("an image's own times count", () => {
  const Test = ['CMD', '/own'];
  assert.deepEqual(healthcheckOf(times, { Test }, true), { StartPeriod: 20 * s, StartInterval: s });
  assert.deepEqual(healthcheckOf(times, { Test }, false), { StartPeriod: 20 * s });
  const own = { Test, StartPeriod: 300 * s, StartInterval: 2 * s, Interval: 60 * s };
  assert.deepEqual(healthcheckOf(times, own, true), { StartPeriod: 300 * s, StartInterval: 2 * s });
  assert.deepEqual(healthcheckOf(times, own, false), { StartPeriod: 300 * s });
  assert.equal(healthcheckOf(times, undefined, true), undefined);
});

test("an image's check is off if the service has another kind of check, or none", () => {
  assert.deepEqual(healthcheckOf(undefined, { Test: ['CMD', '/own'] }, true), { Test: ['NONE'] });
  assert.equal(healthcheckOf(undefined, undefined, true), undefined);
});

test("a debug shell does not run its image's check", () => {
  const app = { Config: { User: '' }, HostConfig: {} };
  const body = debugContainerBody({ clusterId: 'c', nodeId: 'n', image: 'tools', target: 'id', app });
  assert.deepEqual(body.Healthcheck, { Test: ['NONE'] });
});

test('a container beside an app has no labels of an app, whatever its image has', () => {
  const { Labels: labels = {} } = debugContainerBody({
    clusterId: 'c',
    nodeId: 'n',
    image: 'app-copy',
    target: 'id',
    app: { Config: { User: '' }, HostConfig: {} },
  });
  // The engine adds each label of the image that the container does not set.
  const merged = { ...Object.fromEntries(Object.values(labelNames).map((name) => [name, 'of the image'])), ...labels };
  assert.deepEqual(labelsOf(merged), { cluster: 'c', node: '', service: '', instance: '', revision: '' });
});

test('Docker is asked for privileges, GPUs, any device and capability, and namespaces of the machine only if the service names them', () => {
  const asked = (run: Run) => {
    const sandbox = { ...spec.sandbox, capAdd: capabilitiesOf(run) };
    const { HostConfig: host = {} } = bodyOf({ container: containerOptionsOf(run), sandbox });
    const added = (host.CapAdd as string[]).filter((name) => !dockerCapabilities.includes(name));
    return [
      host.Privileged,
      host.NetworkMode,
      host.PidMode,
      host.DeviceRequests,
      host.Devices?.map((device: { PathOnHost: string }) => device.PathOnHost),
      added,
    ];
  };
  assert.deepEqual(asked({ privileged: false }), [undefined, undefined, undefined, [], [], []]);
  const all: Run = { privileged: true, network: 'host', pid: 'host', gpus: ['all'], devices: [{ source: '/dev/sda' }] };
  const gpus = [{ DeviceIDs: ['all'], Capabilities: [['gpu']] }];
  assert.deepEqual(asked({ ...all, sandbox: { cap_add: ['SYS_ADMIN'] } }), [
    true,
    'host',
    'host',
    gpus,
    ['/dev/sda'],
    ['SYS_ADMIN'],
  ]);
});

test("a node's policy refuses a shell beside an app whose access it no longer allows", () => {
  const refusedAccessOf = (HostConfig: DebugSpec['app']['HostConfig']) =>
    policyRefusal(
      { host_access: [], strict: true },
      { run: debugRunOf('busybox', { Config: { User: '' }, HostConfig }) },
    )?.value;
  assert.equal(refusedAccessOf({ NetworkMode: 'bridge', CapAdd: ['CAP_KILL', 'CHOWN'] }), undefined);
  const apps = [{ PidMode: 'host' }, { NetworkMode: 'host' }, { Privileged: true }, { CapAdd: ['SYS_ADMIN'] }];
  assert.deepEqual([{ IpcMode: 'host' }, { SecurityOpt: ['label=disable'] }].map(refusedAccessOf), [
    'ipc',
    'unconfined:selinux',
  ]);
  assert.deepEqual(apps.map(refusedAccessOf), ['pid', 'network', 'privileged', 'capability:SYS_ADMIN']);
});

test('the mounts below a read-only directory are read-only too, or left out', () => {
  const volumes = [true, false].map((readOnly) => ({ source: '/srv', target: `/${readOnly}`, readOnly }));
  const optionsOf = (protectsSubmounts: boolean) => {
    const { HostConfig: host } = containerBody(
      { ...spec, volumes },
      {},
      { cpus: 1, logs: undefined, readsFiles: true, protectsSubmounts },
    );
    return host?.Mounts?.map(({ BindOptions }) => BindOptions);
  };
  assert.deepEqual(optionsOf(true), [{ ReadOnlyForceRecursive: true }, undefined]);
  assert.deepEqual(optionsOf(false), [{ NonRecursive: true }, undefined]);
});

test('a container is created without the limits that its machine lacks, and is replaced when the machine has one of them', () => {
  const body = { HostConfig: { Memory: 2 ** 26, MemorySwap: 2 ** 26, PidsLimit: 64 } };
  const { HostConfig: host, Labels: labels = {} } = withoutLimits(body, ['memory', 'CPU']);
  assert.deepEqual(host, { PidsLimit: 64 });
  assert.deepEqual(
    [['memory', 'CPU'], ['memory'], ['CPU'], []].map((missing) => lacksLimits(labels, missing)),
    [false, false, true, true],
  );
  // The image may have the label, from a container of another machine.
  const whole = withoutLimits(body, ['CPU']);
  assert.deepEqual([whole.HostConfig, lacksLimits({ ...labels, ...whole.Labels }, [])], [body.HostConfig, false]);
});
