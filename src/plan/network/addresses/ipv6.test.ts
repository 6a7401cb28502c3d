// Docker can't add IPv6 to a network that containers use, so containers with `run.ipv6` have a network of their own.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import { planNode } from '#plan/loops/node/node.ts';
import type { NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import {
  applied,
  assignment,
  ipv6Network,
  later,
  network,
  nodeState,
  unit,
} from '#plan/loops/node/testing/fixtures.ts';

const withIpv6 = (id: string): Assignment => assignment(id, { run: { image: 'app:1', ipv6: true } });

/** All actions until the plan is empty. */
function settle(start: NodeSnapshot): { actions: NodeAction[]; state: NodeSnapshot } {
  const done: NodeAction[] = [];
  let state = later(start, 0);
  for (let pass = 0; pass < 10; pass++) {
    const { actions } = planNode(state);
    done.push(...actions);
    state = later(actions.reduce(applied, state), 100);
  }
  assert.deepEqual(planNode(state).actions, []);
  return { actions: done, state };
}

test('a container with IPv6 gets a second network, while those of the previous revision stay on the first', () => {
  const docker = { known: true, value: [unit('old', { address: '10.210.0.9' })] } as const;
  const before = nodeState({
    assignments: [assignment('old'), withIpv6('new')],
    engines: { docker, process: { known: true, value: [] } },
    networks: { known: true, value: [network()] },
  });
  const { actions, state } = settle(before);
  assert.deepEqual(state.networks, { known: true, value: [network(), ipv6Network()] });
  assert.ok(actions.every((action) => action.key !== 'instance/web/old'));
  const spec = actions.find((action) => action.kind === 'create_unit')?.spec;
  assert.equal(spec?.network, ipv6Network().name);
  assert.match(spec?.address ?? '', /^10\.210\.1\.\d+$/);
  assert.equal(
    spec?.env['PHOTONCLOUD_MESH'],
    `http://${network().gateway}:19000`,
    'the sidecar listens on the first bridge',
  );
  assert.deepEqual(state.mesh.files.get('web')?.config?.service.control_allow, [
    network().subnet,
    ipv6Network().subnet,
  ]);
});

test('both networks are created for a new service, and removed after its last container', () => {
  const { state } = settle(nodeState({ assignments: [withIpv6('a')] }));
  assert.deepEqual(state.networks, { known: true, value: [network(), ipv6Network()] });
  const { state: after } = settle({ ...state, assignments: [{ ...withIpv6('a'), desired: 'draining', drain_s: 0 }] });
  assert.deepEqual(after.networks, { known: true, value: [] });
});
