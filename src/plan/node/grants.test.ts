// Tests that an agent checks the grant itself, whatever the controller has assigned.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, Grant } from '#model/generated.ts';
import { workloadOfAssignment } from '#plan/access/grants.ts';
import type { Unit } from '#plan/shared/unit.ts';
import { localInstancesOf } from './local-instances.ts';
import { type DesiredState, desiredStateAfter } from './memory.ts';
import { planNode } from './node.ts';
import { assignment, nodeState, unit } from './testing/fixtures.ts';
import { nothingReserved } from '#plan/access/reserved.ts';

const app = assignment('web-0', { run: { driver: 'process', command: ['app'], user: 'www-data' }, mesh: { mode: 'none' } });
const grant: Grant = { service: 'web', access: ['user:www-data'], spec_sha256: workloadOfAssignment(app, nothingReserved).spec ?? '' };

function stepsOf(one: Assignment, grants: Grant[], units: Unit[] = []): string[] {
  const empty = nodeState();
  const engines = { ...empty.engines, process: { known: true, value: units } } as const;
  const { actions, blocked } = planNode({ ...empty, mesh: { ...empty.mesh, enabled: false }, engines, assignments: [one], grants });
  return [...actions.map(({ kind }) => kind), ...blocked.map(({ reason }) => reason)].filter((step) => /_unit$|^grant/.test(step));
}

test('an agent creates nothing that the grant does not cover', () => {
  assert.deepEqual(stepsOf(app, [grant]), ['create_unit', 'start_unit']);
  assert.deepEqual(stepsOf(app, []), ['grant_missing']);
  assert.deepEqual(stepsOf(app, [{ ...grant, service: 'other' }]), ['grant_missing']);
  assert.deepEqual(stepsOf({ ...app, run: { ...app.run, command: ['evil'] } }, [grant]), ['grant_missing']);
});

test('an agent checks the grant again at each start, and leaves the stop to the controller', () => {
  for (const state of ['created', 'exited'] as const) {
    assert.deepEqual(stepsOf(app, [grant], [unit('web-0', { state })]), ['start_unit']);
    assert.deepEqual(stepsOf(app, [], [unit('web-0', { state })]), ['grant_missing']);
  }
  assert.deepEqual(stepsOf(app, [], [unit('web-0')]), []);
});

function read(before: DesiredState | undefined, one: Assignment, found?: Grant | 'broken'): DesiredState {
  const grants = new Map(found && [['web', found] as const]);
  const records = { environment: 'dev', appAddr: '127.0.0.1', assignments: [one], broken: [], grants, table: undefined };
  return desiredStateAfter(before, records, new Set(['process']));
}

test('an unreadable grant keeps its last valid version, and a deleted one does not', () => {
  const before = read(undefined, app, grant);
  assert.deepEqual(read(before, app, 'broken').grants, [grant]);
  assert.equal(read(before, app).grants, undefined);
});

test('an agent serves an instance that is registered at a loopback port only with a grant for that port', () => {
  const { run: _run, ...registered } = assignment('web-0', { managed: false, app: { addr: '127.0.0.1', port: 80, container_port: 80 } });
  const appWith = (access: string): unknown =>
    localInstancesOf(nodeState({ assignments: [registered], grants: [{ service: 'web', access: [access] }] }))[0]?.assignment.app;
  assert.deepEqual([appWith('loopback:80'), appWith('loopback:81')], [registered.app, undefined]);
});

test("an agent starts no confined app on the volume of another service's grant", () => {
  const confined = { ...app, run: { driver: 'process' as const, command: ['app'], volumes: [{ source: 'data', target: '/data' }] } };
  const other = { service: 'other', access: ['data:data', 'pid'] };
  assert.deepEqual([stepsOf(confined, []), stepsOf(confined, [other])], [['create_unit', 'start_unit'], ['grant_missing']]);
});
