import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planPackages } from './dependencies.ts';

const release = {
  version: '3.0.0',
  dependencies: [
    { tool: 'nft', deb: 'nftables', rpm: 'nftables' },
    { tool: 'ip', deb: 'iproute2', rpm: 'iproute' },
  ],
};

test('apt installs only the missing packages, and a complete machine needs no package manager', () => {
  assert.deepEqual(planPackages(release, ['apt-get', 'nft'], 'node/a'), ['iproute2']);
  assert.deepEqual(planPackages(release, ['nft', 'ip'], 'node/a'), []);
  assert.deepEqual(planPackages({ version: '2.0.0' }, [], 'node/a'), []);
});

test('a machine without apt is refused, with what to install', () => {
  assert.throws(() => planPackages(release, ['dnf', 'nft'], 'node/a'), {
    where: 'node/a',
    next: /dnf install iproute\./,
  });
  assert.throws(() => planPackages(release, [], 'node/a'), { message: /needs nft, ip,/, next: /nftables, iproute2/ });
});
