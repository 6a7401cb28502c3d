import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import type { Unit } from '#plan/core/unit.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { assignment, network, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';

const stateless: Partial<Assignment> = { mesh: { mode: 'none' }, slot: 0 };
const withVolume = { ...stateless, run: { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] } };

/** Returns whether the instance `new` starts beside the unit `old`, and why not. */
function planBeside(old: Unit, fields: Partial<Assignment>, leaving: Assignment[] = []) {
  const { actions, blocked } = planNode(
    nodeState({
      assignments: [assignment('new', fields)],
      leaving,
      networks: { known: true, value: [network()] },
      engines: { docker: { known: true, value: [old] }, process: { known: true, value: [] } },
    }),
  );
  const isOwn = ({ key }: { key: string }): boolean => key === 'instance/web/new';
  return actions.filter(isOwn).some(({ kind }) => kind === 'start_unit') ? 'starts' : blocked.find(isOwn)?.reason;
}

test('an instance with data starts only after a container that the store has forgotten has exited', () => {
  assert.equal(planBeside(unit('old'), withVolume), 'previous_writer');
  assert.equal(planBeside(unit('old'), withVolume, [assignment('old', withVolume)]), 'previous_writer');
  assert.equal(planBeside(unit('old', { imageVolumes: ['web.at.data'] }), stateless), 'previous_writer');
  assert.equal(planBeside(unit('old', { state: 'exited' }), withVolume), 'starts');
});

test('an instance waits for no container without data, of another slot or of another service', () => {
  assert.equal(planBeside(unit('old'), stateless), 'starts');
  assert.equal(planBeside(unit('old'), withVolume, [assignment('old', { ...withVolume, slot: 1 })]), 'starts');
  assert.equal(planBeside(unit('old', {}, 'other'), withVolume), 'starts');
});
