import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dockerProxy } from '#model/install/installation.ts';
import type { HardeningFacts } from './facts.ts';
import { planHardening } from './hardening.ts';

const empty = { isRemapped: false, data: [] };
const fresh: HardeningFacts = {
  docker: { state: empty },
  hasApt: true,
  hasHaproxy: false,
  isProxyRunning: false,
  isLxc: false,
};

function plan(facts: Partial<HardeningFacts>) {
  const { changes, troubles } = planHardening({ ...fresh, ...facts });
  return {
    changes: changes.map(({ change }) => change),
    said: troubles.map(({ message, result }) => `${result} ${message}`).join('\n'),
  };
}

test('an empty machine gets everything, and a hardened one nothing', () => {
  assert.deepEqual(plan({}), { changes: ['remap_users', 'install_haproxy', 'start_proxy'], said: '' });
  const hardened = {
    docker: { settings: '{"userns-remap":"default"}', state: { isRemapped: true, data: ['images'] } },
    agent: { usesDocker: true, socket: dockerProxy.socket },
  };
  assert.deepEqual(plan({ ...hardened, hasHaproxy: true, isProxyRunning: true }), { changes: [], said: '' });
});

test("data, the owner's settings and LXC keep userns-remap off, with the reason, and the proxy still comes", () => {
  const cases: [Partial<HardeningFacts>, RegExp][] = [
    [{ docker: { state: { isRemapped: false, data: ['images', 'volumes'] } } }, /hide the images, volumes/],
    [{ docker: { state: empty, settings: '{"userns-remap":""}' } }, /its own value/],
    [{ docker: { state: empty, settings: '{"features":{"containerd-snapshotter":true}}' } }, /image store/],
    [{ isLxc: true }, /LXC/],
  ];
  for (const [facts, reason] of cases) {
    assert.deepEqual(plan(facts).changes, ['install_haproxy', 'start_proxy']);
    assert.match(plan(facts).said, reason);
  }
});

test('an agent changes to the proxy, unless it has another one', () => {
  assert.ok(plan({ agent: { usesDocker: true } }).changes.includes('use_proxy'));
  assert.deepEqual(plan({ agent: { usesDocker: true, socket: '/run/own.sock' } }), {
    changes: ['remap_users'],
    said: 'warn the socket proxy is not set up: the agent uses /run/own.sock',
  });
});

test('without Docker nothing changes, and without a way to get HAProxy the check fails', () => {
  assert.deepEqual(plan({ docker: undefined }).changes, []);
  assert.match(plan({ agent: { usesDocker: false } }).said, /^warn .* neither/);
  assert.match(plan({ hasApt: false }).said, /^fail haproxy/);
});
