import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chooseLan, type MachineInterface } from './local-names-interface.ts';

const card = { isEthernet: true, hasCard: true, hasDefaultRoute: false };
const others: MachineInterface[] = [
  { ...card, name: 'wg0', cidrs: ['10.9.0.1/16'], isEthernet: false, hasCard: false, hasDefaultRoute: true },
  { ...card, name: 'docker0', cidrs: ['172.17.0.1/16'], hasCard: false },
  { ...card, name: 'eth0', cidrs: ['10.1.0.5/16', '203.0.113.5/24'], hasDefaultRoute: true },
];

test('names are announced on no tunnel, bridge of containers or public interface, and only where Caddy listens', () => {
  const all = [...others, { ...card, name: 'eth1', cidrs: ['192.168.1.5/24'] }];
  assert.equal(chooseLan(others, '10.9.0.1', [':80']), undefined);
  assert.deepEqual(chooseLan(all, '10.9.0.1', [':80']), {
    name: 'eth1',
    address: '192.168.1.5',
    subnet: '192.168.1.0/24',
  });
  assert.equal(chooseLan(all, '10.9.0.1', ['10.9.0.1:80']), undefined);
});
