import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { checkRules } from '#model/validation/rules.ts';
import { validateRecord } from '#model/validation/validate.ts';

const run = { driver: 'process', unit: 'wiki.service' } as const;
const refused = (fields: Partial<Service>): string[] =>
  checkRules('service', { name: 'wiki', protocol: 'tcp', ports: {}, run, ...fields }).map(({ path }) => path);

test('a service with a unit needs no command, but the port at which the unit listens', () => {
  assert.deepEqual(refused({}), []);
  assert.deepEqual(refused({ ports: { tcp: 80 }, run: { ...run, host_port: 3000 }, replicas: 2 }), []);
  assert.deepEqual(refused({ ports: { tcp: 80 }, extra_ports: [{ port: 81 }] }), [
    '$.run.host_port',
    '$.extra_ports[0].host_port',
  ]);
});

test('a guest has an address of its own in place of a port of the machine', () => {
  const guest = { ports: { tcp: 80 }, run: { ...run, guest_address: '10.0.3.2' } };
  assert.deepEqual(refused({ ...guest, extra_ports: [{ port: 81 }] }), []);
  assert.deepEqual(refused({ ...guest, run: { ...guest.run, host_port: 3000 } }), ['$.run.host_port']);
  assert.deepEqual(refused({ ...guest, replicas: 2, mesh_mode: 'none' }), ['$.mesh_mode', '$.replicas']);
  for (const address of ['127.0.0.2', '0.0.0.0', '169.254.169.254', '100.100.100.200', '168.63.129.16', '224.0.0.1'])
    assert.deepEqual(refused({ ...guest, run: { ...run, guest_address: address } }), ['$.run.guest_address']);
  assert.deepEqual(refused({ run: { image: 'wiki', guest_address: '10.0.3.2' } }), ['$.run.guest_address']);
});

test('a unit is refused with a command of the record, in a container, for a job, and if it belongs to the cluster', () => {
  assert.deepEqual(refused({ run: { ...run, command: ['sh'], user: 'root' } }), ['$.run.command', '$.run.user']);
  assert.deepEqual(refused({ health: { type: 'command', command: ['sh'] } }), ['$.health.type']);
  assert.deepEqual(refused({ run: { unit: run.unit, image: 'wiki' } }), ['$.run.unit']);
  assert.deepEqual(refused({ kind: 'job' }), ['$.run.unit']);
  assert.deepEqual(refused({ run: { ...run, unit: 'photoncloud-agent.service' } }), ['$.run.unit']);
});

test('two instances of a unit without a port are refused unless they stay on different nodes', () => {
  assert.deepEqual(refused({ replicas: 2, update: { order: 'start-first' } }), ['$.replicas', '$.update.order']);
  assert.deepEqual(refused({ replicas: 2, placement: { max_per_node: 1 } }), []);
});

test('a unit without its ending, and a digest without its prefix, are refused in words', () => {
  const record = { name: 'wiki', protocol: 'tcp', ports: {}, run: { ...run, unit: 'wiki', digest: 'ab' } };
  const result = validateRecord('service', record, { unknownFields: 'refuse' });
  assert.deepEqual(result.ok || result.problems.map(({ message }) => message).sort(), [
    'must be sha256: followed by 64 hexadecimal digits in lower case; found "ab"',
    'must be the full name of a service of systemd, such as wiki.service; found "wiki"',
  ]);
});
