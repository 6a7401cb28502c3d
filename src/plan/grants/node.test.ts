// Tests that an agent checks the grant itself, whatever the controller has assigned.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, Grant } from '#model/core/generated.ts';
import { workloadOfAssignment } from './grants.ts';
import type { Unit } from '#plan/core/unit.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { type DesiredState, desiredStateAfter } from '#plan/apps/instances/remembered.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { applied, assignment, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import { nothingReserved } from './reserved.ts';

const app = assignment('web-0', {
  run: { driver: 'process', command: ['app'], user: 'www-data' },
  mesh: { mode: 'none' },
});
const grant: Grant = {
  service: 'web',
  access: ['process', 'user:www-data'],
  spec_sha256: workloadOfAssignment(app, nothingReserved).spec ?? '',
};

function stepsOf(assignment: Assignment, grants: Grant[], units: Unit[] = []): string[] {
  const empty = nodeState();
  const engines = { ...empty.engines, process: { known: true, value: units } } as const;
  const { actions, blocked } = planNode({
    ...empty,
    mesh: { ...empty.mesh, enabled: false },
    engines,
    assignments: [assignment],
    grants,
  });
  return [...actions.map(({ kind }) => kind), ...blocked.map(({ reason }) => reason)].filter((step) =>
    /_unit$|^grant/.test(step),
  );
}

test('an agent creates nothing that the grant does not cover', () => {
  assert.deepEqual(stepsOf(app, [grant]), ['create_unit', 'start_unit']);
  assert.deepEqual(stepsOf(app, []), ['grant_missing']);
  assert.deepEqual(stepsOf(app, [{ ...grant, service: 'other' }]), ['grant_missing']);
  assert.deepEqual(stepsOf({ ...app, run: { ...app.run, command: ['evil'] } }, [grant]), ['grant_missing']);
});

test("an agent refuses to start a deployer's container unless its policy names the stack", () => {
  const assignments = [assignment('web-0', { stack: 'shop', run: { image: 'app:1', by_deployer: true } })];
  const refusalWith = (deployers: string[]): string | undefined =>
    localInstancesOf(nodeState({ assignments, policy: { deployers } }))[0]?.refusal?.code;
  assert.deepEqual([[], ['blog'], ['shop'], ['*']].map(refusalWith), [
    'policy_refused',
    'policy_refused',
    undefined,
    undefined,
  ]);
});

test('an agent checks the grant again at each start, and leaves the stop to the controller', () => {
  for (const state of ['created', 'exited'] as const) {
    assert.deepEqual(stepsOf(app, [grant], [unit('web-0', { state })]), ['start_unit']);
    assert.deepEqual(stepsOf(app, [], [unit('web-0', { state })]), ['grant_missing']);
  }
  assert.deepEqual(stepsOf(app, [], [unit('web-0')]), []);
});

function read(before: DesiredState | undefined, assignment: Assignment, found?: Grant | 'broken'): DesiredState {
  const grants = new Map(found && [['web', found] as const]);
  const records = {
    environment: 'dev',
    appAddr: '127.0.0.1',
    assignments: [assignment],
    broken: [],
    grants,
    table: undefined,
  };
  return desiredStateAfter(before, records, new Set(['process']));
}

test('an unreadable grant keeps its last valid version, and a deleted one does not', () => {
  const before = read(undefined, app, grant);
  assert.deepEqual(read(before, app, 'broken').grants, [grant]);
  assert.equal(read(before, app).grants, undefined);
});

test('an instance that a deployer starts beside a registered one does not choose the protocol of their sidecar', () => {
  const { run: _run, ...registered } = assignment('z', { managed: false, protocol: 'http' });
  let state = nodeState({
    assignments: [assignment('a', { run: { driver: 'process', command: ['app'] }, protocol: 'tcp' }), registered],
  });
  for (let round = 0; round < 3; round++) for (const action of planNode(state).actions) state = applied(state, action);
  assert.equal(state.mesh.files.get('web')?.config?.service.protocol, 'http');
});

test('a registered gRPC app gets the identity of its callers, whatever a deployer makes of its service', () => {
  const { run: _run, ...registered } = assignment('z', { managed: false, protocol: 'grpc' });
  let state = nodeState({ assignments: [registered] });
  for (let round = 0; round < 3; round++) for (const action of planNode(state).actions) state = applied(state, action);
  assert.equal(state.mesh.files.get('web')?.config?.instance?.[0]?.peer_id, true);
});

test('an agent serves a registered instance at its own port, and beyond that only with a grant', () => {
  const { run: _run, ...registered } = assignment('web-0', {
    managed: false,
    app: { addr: '127.0.0.1', port: 80, container_port: 80 },
  });
  const upstreams = [{ service: 'db', bind: 5432 }];
  const more = { ...registered, host_access: ['loopback:5432'], mesh: { ...registered.mesh, upstreams } };
  const served = (instance: typeof registered, ...access: string[]): unknown[] => {
    const [found] = localInstancesOf(nodeState({ assignments: [instance], grants: [{ service: 'web', access }] }));
    return [found?.assignment.app, found?.assignment.mesh.upstreams ?? []];
  };
  assert.deepEqual(served(registered), [registered.app, []]);
  assert.deepEqual(served(more, 'loopback:5432'), [registered.app, upstreams]);
  assert.deepEqual(served(more, 'loopback:80'), [undefined, []]);
});

test("an agent starts no app on the volume of another service's grant", () => {
  const sharing = {
    ...app,
    run: { driver: 'process' as const, command: ['app'], volumes: [{ source: 'data', target: '/data' }] },
  };
  const own = { service: 'web', access: ['process'], later_revisions: true };
  const other = { service: 'other', access: ['data:data', 'pid'] };
  assert.deepEqual(
    [stepsOf(sharing, [own]), stepsOf(sharing, [own, other])],
    [['create_unit', 'start_unit'], ['grant_missing']],
  );
});
