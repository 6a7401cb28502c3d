import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { Unit } from '#plan/core/unit.ts';
import { workloadOfAssignment } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { assignment, later, network, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';

const stateless: Partial<Assignment> = { mesh: { mode: 'none' }, slot: 0 };
const mounting = (source: string, options = {}): Partial<Assignment> => ({
  ...stateless,
  run: { image: 'app:1', volumes: [{ source, target: '/data', ...options }] },
});
const withVolume = mounting('data');
const writer = unit('old', { written: ['data'] });

/** Returns a node with the instance `new`, and these containers. */
function nodeWith(units: Unit[], fields: Partial<Assignment>, change: Partial<NodeSnapshot> = {}): NodeSnapshot {
  const own = assignment('new', fields);
  const { access, spec = '' } = workloadOfAssignment(own, nothingReserved);
  return nodeState({
    assignments: [own],
    grants: access.length > 0 ? [{ service: 'web', access, spec_sha256: spec }] : [],
    networks: { known: true, value: [network()] },
    engines: { docker: { known: true, value: [unit('new', { state: 'created' }), ...units] } },
    ...change,
  });
}

/** Returns whether the instance `new` starts. If it waits for a writer that stays, returns why that one stays. */
function outcomeOn(snapshot: NodeSnapshot) {
  const { actions, blocked } = planNode(snapshot);
  const isOwn = ({ key }: { key: string }): boolean => key === 'instance/web/new';
  if (actions.filter(isOwn).some(({ kind }) => kind === 'start_unit')) return 'starts';

  const { details, reason } = blocked.find(isOwn) ?? assert.fail();
  assert.equal(reason, 'previous_writer');
  return details?.['obstacle'] ?? 'waits';
}

const outcomeOf = (...node: Parameters<typeof nodeWith>) => outcomeOn(nodeWith(...node));

test('an instance with data starts only after a container that the store has forgotten has exited', () => {
  assert.equal(outcomeOf([writer], withVolume), 'waits');
  assert.equal(outcomeOf([writer], withVolume, { leaving: [assignment('old', withVolume)] }), 'waits');
  assert.equal(outcomeOf([{ ...writer, state: 'exited' }], withVolume), 'starts');
});

test("an image's volume delays only the slot that it belongs to", () => {
  const declared = { ...stateless, run: { image: 'app:1', image_volumes: 'web' } };
  assert.equal(outcomeOf([unit('old', { written: ['web.at.data'] })], declared), 'waits');
  assert.equal(outcomeOf([unit('old', { written: ['web.at.data.slot-1'] })], declared), 'starts');
});

test('a forgotten container of an unknown slot delays only the slot whose volume it has', () => {
  const perSlot = mounting('data', { per_slot: true });
  const ofSecond = unit('old', { written: ['data.slot-1'] });
  assert.equal(outcomeOf([ofSecond], perSlot), 'starts');
  assert.equal(outcomeOf([ofSecond], { ...perSlot, slot: 1 }), 'waits');
});

test('a container of another service on the same volume delays a start only if it is forgotten', () => {
  const other = unit('old', { written: ['data'] }, 'other');
  const assignments = [assignment('new', withVolume), assignment('old', { ...withVolume, service: 'other' })];
  assert.equal(outcomeOf([other], withVolume), 'waits');
  assert.equal(outcomeOf([other], withVolume, { assignments }), 'starts');
});

test('a forgotten container delays a start on a directory above or below its own', () => {
  const outcomeBeside = (path: string) => outcomeOf([unit('old', { written: [path] }, 'other')], mounting('/srv/db'));
  assert.deepEqual(['/srv', '/srv/db/wal', '/srv/db2'].map(outcomeBeside), ['waits', 'waits', 'starts']);
});

test('an instance does not wait unless both write to the same data', () => {
  assert.equal(outcomeOf([writer], stateless), 'starts');
  assert.equal(outcomeOf([writer], mounting('data', { read_only: true })), 'starts');
  assert.equal(outcomeOf([unit('old', { written: [] })], withVolume), 'starts');
  assert.equal(outcomeOf([unit('old', { written: ['/run/app.sock'] })], mounting('/run/app.sock')), 'starts');
});

test('a forgotten instance whose start is in flight delays a start, even before its container is listed', () => {
  const declared = { ...stateless, run: { image: 'app:1', image_volumes: 'web' } };
  const busy = new Set(['instance/web/old']);
  assert.equal(outcomeOf([{ ...writer, state: 'created' }], withVolume, { busy }), 'waits');
  for (const fields of [withVolume, declared])
    assert.equal(outcomeOf([], fields, { busy, leaving: [assignment('old', fields)] }), 'waits');
});

test('the agent keeps a forgotten instance without a container until its action has finished', () => {
  const leaving = [assignment('old', withVolume)];
  const starting = later(nodeWith([], withVolume, { busy: new Set(['instance/web/old']), leaving }), 1000);
  assert.deepEqual(starting.leaving, leaving);
  assert.deepEqual(later({ ...starting, busy: new Set() }, 1000).leaving, []);
});

test('a forgotten process without an assignment delays each instance of its service that has data', () => {
  const engines = (service: string): NodeSnapshot['engines'] => ({
    ...nodeWith([], withVolume).engines,
    process: { known: true, value: [unit('old', {}, service)] },
  });
  assert.equal(outcomeOf([], withVolume, { engines: engines('web') }), 'waits');
  assert.equal(outcomeOf([], stateless, { engines: engines('web') }), 'starts');
  assert.equal(outcomeOf([], withVolume, { engines: engines('other') }), 'starts');
});

test('a forgotten instance delays a start while its engine does not respond, but not if its driver is off', () => {
  const onPath = mounting('/srv/db');
  const leaving = [assignment('old', { ...onPath, run: { ...onPath.run, driver: 'process' } })];
  const node = nodeWith([], onPath, { leaving });
  const engines = { ...node.engines, process: { known: false as const, reason: 'timed out' } };
  assert.equal(outcomeOn({ ...node, engines }), 'engine');
  assert.equal(outcomeOn(node), 'starts');
});

test('while the store is not trusted, the reason says that the agent does not stop the forgotten container', () => {
  assert.equal(outcomeOf([writer], withVolume, { trustLevel: 'frozen' }), 'store');
});

test('a container with an invalid record delays its own slot, but no instance that shares its volume', () => {
  const broken = new Set(['web/old', 'other/old']);
  const outcomeBeside = (old: Assignment) =>
    outcomeOf([unit('old', { written: ['data'] }, old.service)], withVolume, { broken, leaving: [old] });
  assert.equal(outcomeBeside(assignment('old', withVolume)), 'record');
  assert.equal(outcomeBeside(assignment('old', { ...withVolume, slot: 1 })), 'starts');
  assert.equal(outcomeBeside(assignment('old', { ...withVolume, service: 'other' })), 'starts');
});

test('a container whose record was never valid delays the instances of its service on the same volume', () => {
  const broken = new Set(['web/old']);
  assert.equal(outcomeOf([writer], withVolume, { broken }), 'record');
  assert.equal(outcomeOf([writer], mounting('another'), { broken }), 'starts');
});
