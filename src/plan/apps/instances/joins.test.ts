import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, Grant, Run } from '#model/core/generated.ts';
import { workloadOfAssignment } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { imageKey } from '#plan/core/node/images-view.ts';
import { planInstance } from './next-step.ts';
import { localInstancesOf } from './local-instances.ts';
import type { Steps } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignment, later, network, nodeState, shortestDay, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { Unit } from '#plan/core/unit.ts';

function inStack(service: string, run: Run = {}, change: Partial<Assignment> = {}): Assignment {
  const { protocol: _protocol, ...rest } = assignment(service, {
    service,
    stack: 's',
    mesh: { mode: 'none' },
    health: { type: 'none' },
  });
  return { ...rest, run: { image: 'app:1', ...run }, ...change };
}

const join = { service: 's-vpn', network: true, pid: true };
const vpn = inStack('s-vpn');
const app = inStack('s-app', { join });
const vpnUnit = (change: Partial<Unit> = {}): Unit => unit('s-vpn', change, 's-vpn');
const appUnit = (change: Partial<Unit> = {}): Unit =>
  unit('s-app', { joined: 'u-s-vpn', startedAt: 2, ...change }, 's-app');

function nodeOf(assignments: Assignment[], units: Unit[], change: Partial<NodeSnapshot> = {}): NodeSnapshot {
  return nodeState({
    assignments,
    engines: { docker: { known: true, value: units } },
    networks: { known: true, value: assignments.map(({ service }) => network(service)) },
    images: new Set([imageKey('app:1', 's')]),
    ...change,
  });
}

function stepsOf(snapshot: NodeSnapshot): Steps {
  const settled = later(later(later(snapshot, 0), 0), 600_000);
  return planInstance(settled, localInstancesOf(settled).find(({ name }) => name === 's-app/s-app') ?? assert.fail());
}

function nextOf(snapshot: NodeSnapshot): string {
  const { actions, blocked } = stepsOf(snapshot);
  return [...actions.map(({ kind }) => kind), ...blocked.map(({ message }) => message)].join();
}

function grantOf(assignment: Assignment, joined: string[] = []): Grant {
  const { access, spec = '' } = workloadOfAssignment(assignment, { ...nothingReserved, joined });
  return { service: assignment.service, access, spec_sha256: spec };
}

test('a joiner is created in the running container of its target, with its resolv.conf and without a network or name of its own', () => {
  assert.match(
    nextOf(nodeOf([vpn, app], [vpnUnit({ state: 'created' })])),
    /^waits to join s-vpn: it has no running container/,
  );
  const [create] = stepsOf(nodeOf([vpn, app], [vpnUnit({ resolvConf: '/resolv.conf' })])).actions;
  const { container, joined, network: own, resolvConf } = create?.kind === 'create_unit' ? create.spec : assert.fail();
  assert.deepEqual([container, joined, own, resolvConf], [{ join }, 'u-s-vpn', undefined, '/resolv.conf']);
});

test('a joiner stops when the container of its target ends, and starts again in the next one', () => {
  const next = (...units: Unit[]): string => nextOf(nodeOf([vpn, app], units));
  assert.equal(next(vpnUnit(), appUnit()), '');
  for (const change of [{ state: 'exited' }, { startedAt: 3 }, { id: 'other' }] as const)
    assert.equal(next(vpnUnit(change), appUnit()), 'stop_unit');
  assert.equal(next(vpnUnit({ startedAt: 3 }), appUnit({ state: 'exited' })), 'start_unit');
  assert.equal(next(vpnUnit({ id: 'other' }), appUnit({ state: 'exited' })), 'remove_unit');
  assert.equal(next(vpnUnit({ startedAt: 2 * shortestDay }), appUnit()), '', 'the clock was set back');
});

test('a joiner that has ended for good runs again in new namespaces', () => {
  const once = inStack('s-app', { join, restart_policy: 'never' });
  const next = (target: Unit): string =>
    nextOf(nodeOf([vpn, once], [target, appUnit({ state: 'exited', exitCode: 0 })], { ended: { 's-app/s-app': 0 } }));
  assert.deepEqual([next(vpnUnit()), next(vpnUnit({ startedAt: 3 }))], ['', 'start_unit']);
});

test('the agent joins no target of another stack, of the machine, with its own network files, or that is leaving', () => {
  const targets: [Assignment, RegExp][] = [
    [inStack('s-vpn', {}, { stack: 'other' }), /another stack/],
    [inStack('s-vpn', { network: 'host' }), /the host network/],
    [inStack('s-vpn', { pid: 'host' }), /the machine's processes/],
    [
      inStack('s-vpn', { volumes: [{ source: '/etc/localtime', target: '/etc/x/../hosts', read_only: true }] }),
      /its own \/etc\/hosts/,
    ],
    [inStack('s-vpn', {}, { desired: 'draining' }), /no running container/],
    [inStack('s-vpn', { privileged: true }), /no grant covers it/],
  ];
  const grants = [{ service: 's-vpn', access: ['network', 'pid'], later_revisions: true }];
  for (const [target, expected] of targets)
    assert.match(nextOf(nodeOf([target, app], [vpnUnit()], { grants })), expected);
});

test('if one of the two has a grant, the agent starts the joiner only if both have one', () => {
  const strongVpn = inStack('s-vpn', { privileged: true });
  const strongApp = inStack('s-app', { join, privileged: true });
  const next = (assignments: Assignment[], grants: Grant[]): string =>
    nextOf(nodeOf(assignments, [vpnUnit(), appUnit({ state: 'exited' })], { grants }));
  assert.match(next([strongVpn, app], [grantOf(strongVpn)]), /namespaces:s-vpn/);
  assert.match(next([vpn, strongApp], [grantOf(strongApp)]), /no grant covers it/);
  for (const both of [[strongVpn, app] as const, [vpn, strongApp] as const])
    assert.equal(
      next(
        [...both],
        both.map((assignment) => grantOf(assignment, ['s-vpn'])),
      ),
      'start_unit',
    );
});

test('a granted joiner waits until a joiner without a grant has stopped', () => {
  const strongApp = inStack('s-app', { join, privileged: true });
  const spy = inStack('s-spy', { join }, { desired: 'draining' });
  const grants = [vpn, strongApp].map((assignment) => grantOf(assignment, ['s-vpn']));
  const units = [vpnUnit(), unit('s-spy', { joined: 'u-s-vpn', startedAt: 2 }, 's-spy')];
  assert.match(nextOf(nodeOf([vpn, strongApp, spy], units, { grants })), /s-spy must stop first/);
});
