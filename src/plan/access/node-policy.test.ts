import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodePolicy, Run } from '#model/generated.ts';
import { policyRefusal, rootCapabilities } from './node-policy.ts';

const standard: NodePolicy = {
  root_processes: false,
  protected_paths: ['/etc', '/root', '/run/docker.sock', '/var/lib/photoncloud'],
  capabilities: ['CHOWN', 'SETUID'],
  low_ports: true,
  devices: ['/dev/dri'],
  gpus: false,
};
const process = (user: string): Run => ({ driver: 'process', command: ['/app'], user });
const mount = (source: string): Run => ({ image: 'app:1', volumes: [{ source, target: '/data', read_only: true }] });
const using = (source: string): Run => ({ image: 'app:1', devices: [{ source }] });
const adding = (...names: string[]): Run => ({ image: 'app:1', sandbox: { cap_add: names } });

const cases: [name: string, policy: NodePolicy, run: Run, refused?: string][] = [
  ['no policy', {}, { ...mount('/'), ...adding('SYS_ADMIN'), host_port: 80 }],
  ['a process without a user', standard, { driver: 'process', command: ['/app'] }],
  ['a process of another user', standard, process('www-data:1000')],
  ['a root process', standard, process('root'), 'root_processes: user root'],
  ['a process with uid 0', standard, process('00'), 'root_processes: user 00'],
  ['a process with the group root', standard, process('1000:0'), 'root_processes: user 1000:0'],
  ['an allowed root process', { root_processes: true }, process('root')],
  ['root in a container', standard, { image: 'app:1', user: 'root' }],
  ['a mount beside the protected paths', standard, mount('/etcetera')],
  ['a mount of a volume', standard, mount('etc')],
  ['a protected path', standard, mount('/etc/'), 'protected_paths: /etc'],
  ['a path below a protected one', standard, mount('/root/.ssh'), 'protected_paths: /root/.ssh'],
  ['a path above a protected one', standard, mount('/var/lib'), 'protected_paths: /var/lib'],
  ['the root directory', standard, mount('/'), 'protected_paths: /'],
  ['a detour to a protected path', standard, mount('/srv/.././/etc/../etc/ssl'), 'protected_paths: /etc/ssl'],
  ['a way out of the root directory', standard, mount('/../../root'), 'protected_paths: /root'],
  ['a protected secret', standard, { secret_files: [{ source: '/etc/shadow', target: '/s' }] }, 'protected_paths: /etc/shadow'],
  ['a protected environment', standard, { env_file: '/root/env' }, 'protected_paths: /root/env'],
  ['no protected path', { protected_paths: [] }, mount('/')],
  ['a listed path', { mounts: ['/srv/'] }, mount('/srv/web')],
  ['a path that is not listed', { mounts: ['/srv'] }, mount('/srv2'), 'mounts: /srv2'],
  ['a path above a listed one', { mounts: ['/srv/web'] }, mount('/srv'), 'mounts: /srv'],
  ['a protected path below a listed one', { ...standard, mounts: ['/'] }, mount('/etc'), 'protected_paths: /etc'],
  ['a link to a refused path', { links: ['/srv//link'] }, mount('/srv/link'), 'links: /srv/link'],
  ['a directory with such a link', { links: ['/srv/link'] }, mount('/srv')],
  ['standard capabilities', standard, adding('SETUID', 'CAP_CHOWN')],
  ['another capability', standard, adding('CHOWN', 'SYS_ADMIN'), 'capabilities: SYS_ADMIN'],
  ['all capabilities', standard, adding('ALL'), 'capabilities: ALL'],
  ['an allowed device', standard, using('/dev/dri/card0')],
  ['another device', standard, using('/dev/dri/../sda'), 'devices: /dev/sda'],
  ['a link to a refused device', { links: ['/dev/serial/stick'] }, using('/dev/serial/stick'), 'links: /dev/serial/stick'],
  ['a GPU', standard, { image: 'app:1', gpus: ['all'] }, 'gpus: GPU all'],
  ['an allowed GPU', { gpus: true }, { image: 'app:1', gpus: ['0'] }],
  ['an image of Docker Hub', { registries: ['docker.io'] }, { image: 'team/app:1' }],
  ['an image of another registry', { registries: ['docker.io'] }, { image: 'ghcr.io/team/app:1' }, 'registries: ghcr.io'],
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
  const [policy, run] = [{ registries: ['docker.io'] }, { image: 'app:1' }];
  assert.equal(policyRefusal(policy, { run, image_digest: `evil.example/app@sha256:${'0'.repeat(64)}` })?.value, 'evil.example');
  assert.equal(policyRefusal(policy, { run, image_digest: `sha256:${'0'.repeat(64)}` }), undefined);
  assert.equal(policyRefusal(policy, {}), undefined);
});

test('a container that starts as root has the standard capabilities, unless it is strict or the policy leaves them out', () => {
  assert.deepEqual(rootCapabilities({}, {}), ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'SETGID', 'SETUID']);
  assert.deepEqual(rootCapabilities(standard, { sandbox: {} }), ['CHOWN', 'SETUID']);
  assert.deepEqual(rootCapabilities({}, { sandbox: { strict: true } }), []);
});
