import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, NodePolicy, Run } from '#model/core/generated.ts';
import { assignmentRefusal, policyRefusal } from './node-policy.ts';

const nothing: NodePolicy = { host_access: [] };
const upTo = (...entries: string[]): NodePolicy => ({ host_access: entries });
const process = (user: string): Run => ({ driver: 'process', command: ['/app'], user });
const mount = (source: string): Run => ({ image: 'app:1', volumes: [{ source, target: '/data', read_only: true }] });
const writing = (source: string): Run => ({ image: 'app:1', volumes: [{ source, target: '/data' }] });
const using = (source: string): Run => ({ image: 'app:1', devices: [{ source }] });
const adding = (...names: string[]): Run => ({ image: 'app:1', sandbox: { cap_add: names } });

const cases: [name: string, policy: NodePolicy, run: Run, refused?: string][] = [
  ['no policy', {}, { ...mount('/'), ...adding('SYS_ADMIN'), host_port: 80 }],
  ['a process without a user', nothing, { driver: 'process', command: ['/app'] }, 'host_access: process'],
  ['a root process', upTo('process'), process('root'), 'host_access: user:root'],
  ['a process of a listed user', upTo('process', 'user:www-data'), process('www-data')],
  ['a process with another group', upTo('process', 'user:www'), process('www:shadow'), 'host_access: user:www:shadow'],
  ['an allowed unit', upTo('unit:a.service', 'loopback:80'), { driver: 'process', unit: 'a.service', host_port: 80 }],
  ['another unit', upTo('unit:a.service'), { driver: 'process', unit: 'b.service' }, 'host_access: unit:b.service'],
  [
    'a unit with another port',
    upTo('unit', 'loopback:80'),
    { driver: 'process', unit: 'a.service', host_port: 81 },
    'host_access: loopback:81',
  ],
  [
    'a rule for devices',
    upTo('device'),
    { image: 'app:1', device_cgroup_rules: ['b 8:* rw'] },
    'host_access: device_rule:b 8:* rw',
  ],
  ['an allowed rule', upTo('device_rule:c 188:* rw'), { image: 'app:1', device_cgroup_rules: ['c 188:* rw'] }],
  [
    'a new label',
    upTo('read:/srv'),
    { image: 'app:1', volumes: [{ source: '/srv/a', target: '/a', read_only: true, relabel: 'shared' }] },
  ],
  ['root in a container', nothing, { image: 'app:1', user: 'root' }],
  ['a volume of the cluster', nothing, writing('etc')],
  [
    'another volume',
    nothing,
    { image: 'app:1', volumes: [{ source: 'etc', target: '/e', external: true }] },
    'host_access: volume:etc',
  ],
  ['a harmless file', nothing, mount('/etc/localtime')],
  ['an environment', nothing, { env_file: '/root/env' }, 'host_access: read:/root/env'],
  ['reading below a writable path', upTo('write:/srv/'), mount('/srv/web')],
  ['writing below a readable path', upTo('read:/srv'), writing('/srv/web'), 'host_access: write:/srv/web'],
  ['a path beside a listed one', upTo('write:/srv'), mount('/srv2'), 'host_access: read:/srv2'],
  ['a path above a listed one', upTo('write:/srv/web'), mount('/srv'), 'host_access: read:/srv'],
  [
    'a detour out of a listed path',
    upTo('write:/srv'),
    mount('/srv/.././/etc/../etc/ssl'),
    'host_access: read:/etc/ssl',
  ],
  ['any path', upTo('read'), mount('/')],
  ['a path below the root directory', upTo('read:/'), mount('/etc')],
  ['a default capability', nothing, adding('SETUID')],
  [
    'another capability',
    upTo('capability:NET_ADMIN'),
    adding('NET_ADMIN', 'SYS_ADMIN'),
    'host_access: capability:SYS_ADMIN',
  ],
  ['all capabilities', upTo('capability:NET_ADMIN'), adding('ALL'), 'host_access: capability:ALL'],
  ['an allowed device', upTo('device:/dev/dri'), using('/dev/dri/card0')],
  ['another device', upTo('device:/dev/dri', 'write:/dev'), using('/dev/dri/../sda'), 'host_access: device:/dev/sda'],
  ['a GPU', upTo('gpu:0'), { image: 'app:1', gpus: ['all'] }, 'host_access: gpu:all'],
  ['any GPU', upTo('gpu'), { image: 'app:1', gpus: ['0'] }],
  ['a privileged container', upTo('network', 'pid'), { image: 'app:1', privileged: true }, 'host_access: privileged'],
  [
    'a container that is not strict',
    { strict: true },
    { image: 'app:1' },
    'strict: a container without sandbox.strict',
  ],
  ['a strict container', { strict: true }, { image: 'app:1', sandbox: { strict: true } }],
  ['a process on a strict node', { strict: true }, { driver: 'process', command: ['/app'] }],
  ['an image of Docker Hub', { registries: ['docker.io'] }, { image: 'team/app:1' }],
  [
    'an image of another registry',
    { registries: ['docker.io'] },
    { image: 'ghcr.io/team/app:1' },
    'registries: ghcr.io',
  ],
  [
    'a pushed image with registries',
    { registries: ['docker.io'] },
    { image: `sha256:${'0'.repeat(64)}` },
    'registries: a pushed image',
  ],
  [
    'a pushed image with signed_by',
    { signed_by: ['/key'] },
    { image: `sha256:${'0'.repeat(64)}` },
    'signed_by: a pushed image',
  ],
  ['a process without an image', { registries: [] }, { driver: 'process', command: ['/app'] }],
  ['a low port', { low_ports: false }, { image: 'app:1', host_port: 443 }, 'low_ports: port 443'],
  ['a high port', { low_ports: false }, { image: 'app:1', host_port: 8443 }],
];

for (const [name, policy, run, refused] of cases) {
  test(`${name}: ${refused === undefined ? 'allowed' : 'refused'}`, () => {
    const refusal = policyRefusal(policy, { run });
    assert.equal(refusal && `${refusal.rule}: ${refusal.value}`, refused);
  });
}

test('the registry of a recorded digest is checked too; an image id has none', () => {
  const policy = { registries: ['docker.io'] };
  const run = { image: 'app:1' };
  assert.equal(
    policyRefusal(policy, { run, image_digest: `evil.example/app@sha256:${'0'.repeat(64)}` })?.value,
    'evil.example',
  );
  assert.equal(policyRefusal(policy, { run, image_digest: `sha256:${'0'.repeat(64)}` }), undefined);
  assert.equal(policyRefusal(policy, {}), undefined);
});

test('an instance that is registered at loopback counts, with each of its ports', () => {
  const registered = (addr: string): Assignment => ({
    instance_id: 'db-0',
    service: 'db',
    node_id: 'a',
    managed: false,
    desired: 'running',
    health: { type: 'none' },
    mesh: { mode: 'agent' },
    app: { addr, port: 5432, container_port: 5432 },
    extra_ports: [{ port: 9187, protocol: 'http', app_port: 9187 }],
  });
  assert.deepEqual(assignmentRefusal(upTo('loopback:5432'), registered('127.0.0.1')), {
    rule: 'host_access',
    value: 'loopback:9187',
  });
  assert.equal(assignmentRefusal(upTo('loopback'), registered('127.0.0.1')), undefined);
  const binding = { ...registered('127.0.0.1'), host_access: ['loopback:3306'] };
  assert.equal(assignmentRefusal(upTo('loopback:5432', 'loopback:9187'), binding)?.value, 'loopback:3306');
  assert.equal(assignmentRefusal({}, registered('127.0.0.1')), undefined);
  assert.deepEqual(assignmentRefusal(nothing, registered('10.0.0.1')), { rule: 'host_access', value: 'loopback:9187' });
  assert.equal(assignmentRefusal(nothing, { ...registered('10.0.0.1'), extra_ports: [] }), undefined);
});
