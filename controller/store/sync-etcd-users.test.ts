import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { StoreClient } from '#plan/access/access-roles.ts';
import type { StoreUserStep } from '#plan/access/user-changes.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { EtcdUserSync } from './sync-etcd-users.ts';

test('etcd users follow the nodes at once, are retried after a failure, and stay unchanged without access control', async () => {
  const clock = new SimulatedClock();
  const log = new TestLog();
  const planned: string[][] = [];
  const state = { isOn: false, failing: false, changes: 0 };
  const access = {
    isOn: async () => state.isOn,
    plan: async (clients: readonly StoreClient[]): Promise<StoreUserStep[]> => {
      planned.push(clients.flatMap((client) => (client.kind === 'node' ? [client.name] : [])));
      if (state.failing) throw new PhotonError('store_unreachable', 'no response');
      return [{ step: 'add_user', user: 'x' }];
    },
    apply: async (steps: readonly StoreUserStep[]) => void (state.changes += steps.length),
    grant: async () => undefined,
    close: () => undefined,
  };
  const users = new EtcdUserSync({ access, clock, log });
  const pass = async (nodes: string[], afterMs: number) => {
    await clock.advance(afterMs);
    users.sync(
      nodes.map((name) => ({ kind: 'node', name })),
      () => undefined,
    );
    await new Promise(setImmediate);
  };
  await pass(['a'], 0);
  assert.deepEqual(planned, []);
  state.isOn = true;
  await pass(['a'], 5000);
  await pass(['a'], 30_000);
  await pass(['b', 'a'], 0);
  assert.deepEqual(planned, [['a'], ['b', 'a']]);
  state.failing = true;
  await pass(['b'], 0);
  await pass(['b'], 5000);
  assert.equal(log.lines.filter(({ level }) => level === 'warn').length, 1, 'logged once');
  state.failing = false;
  await pass(['b'], 5000);
  assert.deepEqual([planned.length, state.changes], [5, 3]);
  await pass(['b'], 3_600_000);
  assert.equal(planned.length, 6, 'manual changes are reverted after an hour');
  await users.close();
  await pass(['c'], 5000);
  assert.equal(planned.length, 6);
});
