import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WaitingMachine } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { isMachine, machineToReplace, shownMachines } from './waiting-machines.ts';

const now = Date.UTC(2026, 11, 1);

/**
 * Machines from one address, the first one silent for the longest time. They all claim to have the address 10.0.0.1.
 */
const machines = (count: number, remote: string, change: Partial<WaitingMachine> = {}): WaitingMachine[] =>
  Array.from({ length: count }, (_, at) => ({
    machine_id: `${remote.replaceAll(/[.:]/g, '-')}-${at}`,
    hostname: `Host-${at}`,
    ip: '10.0.0.1',
    remote_ip: remote,
    key_sha256: String(at).padStart(64, 'a'),
    announced_at: timestamp(now + at),
    ...change,
  }));
/** Hosts of ten addresses that fill the list. */
const crowd = Array.from({ length: 10 }, (_, at) => machines(at === 3 ? 100 : 99, `10.6.6.${at}`)).flat();
const honest = machines(9, '10.0.0.7');

test('in a full list, a new machine replaces the longest silent one of the sender with the most machines', () => {
  assert.equal(machineToReplace(crowd, '10.0.0.7'), undefined);
  assert.equal(machineToReplace([...honest, ...crowd], '10.0.0.8')?.machine_id, '10-6-6-3-0');
});

test('a sender at its limit replaces its own machines; the addresses of an IPv6 network are one sender', () => {
  assert.equal(machineToReplace(crowd, '10.6.6.3')?.machine_id, '10-6-6-3-0');
  const network = Array.from({ length: 100 }, (_, at) =>
    machines(1, `2001:db8::${at + 1}`, { announced_at: timestamp(now + at) }),
  ).flat();
  assert.equal(machineToReplace(network, '2001:db8::ffff:1')?.remote_ip, '2001:db8::1');
  assert.equal(machineToReplace(network, '2001:db8:0:1::1'), undefined);
});

test('machines with a decision stay, and take no room', () => {
  assert.equal(
    machineToReplace([...crowd, ...machines(500, '10.6.6.6', { decision: 'rejected' })], '10.0.0.7'),
    undefined,
  );
});

test('a machine is shown before the machines of a crowd, which are counted', () => {
  const { shown, hidden } = shownMachines([...machines(1000, '10.6.6.6'), ...honest]);
  assert.deepEqual([shown[0]?.machine_id, shown[9]?.machine_id, shown.length], ['10-0-0-7-8', '10-6-6-6-999', 19]);
  assert.deepEqual(hidden, [['10.6.6.6', 990]]);
});

test('a machine is found by its id, host name, address or key', () => {
  const found = (text: string) => honest.filter((machine) => isMachine(machine, text)).length;
  assert.deepEqual(
    ['10-0-0-7-3', 'host-3', '10.0.0.1', `sha256:${'a'.repeat(63)}3`, 'nothing'].map(found),
    [1, 1, 9, 1, 0],
  );
});
