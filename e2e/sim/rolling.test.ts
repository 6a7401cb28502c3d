// How long a rolling update takes on the simulated clock, with the real agents and controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { History } from '#e2e/sim/world/history.ts';
import { Operator } from '#e2e/sim/world/operator.ts';
import { World } from '#e2e/sim/world/world.ts';

const replicas = 20;
const surge = 5;
const startMs = 1500;

/**
 * Simulated ms until only ready instances of the new revision exist. `isHeld`: each old instance has a connection that
 * never ends.
 */
async function update(isHeld: boolean): Promise<number> {
  const world = new World(
    7,
    [1, 2, 3].map((at) => ({ id: `node-${at}`, machine: `machine-${at}`, roles: ['worker'] })),
  );
  try {
    const history = new History(world.clock);
    const operator = new Operator(world, history);
    history.follow(world.store, (_revision, events) => {
      for (const event of events) history.apply(event);
    });
    await operator.install();
    for (const { host } of world.nodes) host.behaviour = () => ({ healthyAfterMs: startMs });
    world.startAll();
    const instances = () => history.instancesOf('rolled').map(({ record }) => record);
    const rollOut = async (version: string): Promise<void> => {
      const service: Service = {
        name: 'rolled',
        ports: { http: 8080 },
        protocol: 'http',
        replicas,
        run: { image: `example/app:${version}` },
        metadata: { version },
        health: { interval_s: 1 },
        update: { max_surge: surge },
        drain_s: 10,
      };
      await operator.put(service);
      const isDone = (): boolean =>
        instances().length === replicas &&
        instances().every((instance) => instance.state === 'ready' && instance.version === version);
      await world.clock.until(isDone, 600_000, 'the rollout');
    };
    await rollOut('1');
    await world.clock.advance(60_000);
    if (isHeld)
      for (const { instance_id: id, node_id: node } of instances())
        world.node(node).host.connections.set(`rolled/${id}`, 1);
    const beginMs = world.clock.monotonic();
    await rollOut('2');
    return world.clock.monotonic() - beginMs;
  } finally {
    world.close();
  }
}

const startsMs = (replicas / surge) * startMs;

test('if callers confirm each drain, an update takes little longer than the starts of its apps', async (t) => {
  const tookMs = await update(false);
  t.diagnostic(`${tookMs} ms`);
  assert.ok(tookMs >= startsMs && tookMs < startsMs + 2500, `${tookMs} ms`);
});

test('if connections stay open, an update waits only for the last drain', async (t) => {
  const tookMs = await update(true);
  t.diagnostic(`${tookMs} ms`);
  assert.ok(tookMs >= startsMs + 10_000 && tookMs < startsMs + 12_500, `${tookMs} ms`);
});
