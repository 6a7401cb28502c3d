import assert from 'node:assert/strict';
import { test } from 'node:test';
import { trialMs, trialService } from '#model/network/trial.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { nodeState } from '#plan/loops/node/testing/fixtures.ts';

test("the container and the network of doctor's trial stay for a while, and are then removed", () => {
  const removals = (ageMs: number): string[] => {
    const { clusterId: cluster, nodeId: node, nowMs } = nodeState({});
    const service = trialService('app', nowMs - ageMs);
    const unit = {
      id: 'c1',
      state: 'exited',
      labels: { cluster, node, service, instance: service, revision: '' },
    } as const;
    const network = { name: 'n', service, subnet: '10.210.0.0/26', gateway: '10.210.0.1' };
    const memory = new Map([[`${service}/${service}`, { drainingSinceMs: Number.NEGATIVE_INFINITY }]]);
    return [[unit], []].flatMap((units) =>
      planNode(
        nodeState({
          engines: { docker: { known: true, value: units } },
          networks: { known: true, value: [network] },
          memory,
        }),
      )
        .actions.map(({ kind }) => kind)
        .filter((kind) => kind.startsWith('remove')),
    );
  };
  assert.deepEqual(removals(trialMs - 1), []);
  assert.deepEqual(removals(trialMs), ['remove_unit', 'remove_network']);
});
