// Runs fifty idle nodes with the real agents and controllers, and checks what they write and how often.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WatchEvent } from '#platform/ports.ts';
import { parseKey } from '#model/core/keys.ts';
import { missing } from './converged.ts';
import { History } from '#e2e/sim/world/history.ts';
import { pauseSchedules } from './operations/jobs.ts';
import { Machines } from '#e2e/sim/world/machines.ts';
import { Operator } from '#e2e/sim/world/operator.ts';
import { clusterId, World } from '#e2e/sim/world/world.ts';

const count = 50;
const minutes = 10;

/** A record without its heartbeat. */
const bare = (value: string): string => value.replace(/"last_heartbeat":"[^"]*"/, '');

test('fifty idle nodes write only slow heartbeats for ten minutes', async () => {
  const world = new World(
    7,
    Array.from({ length: count }, (_, at) => ({
      id: `node-${at + 1}`,
      machine: `machine-${at + 1}`,
      roles: at === 0 ? ['worker', 'ingress'] : ['worker'],
    })),
  );
  try {
    const history = new History(world.clock);
    const operator = new Operator(world, history);
    const written: WatchEvent[] = [];
    const before = new Map<string, string>();
    const unexpected: string[] = [];
    let isIdle = false;
    history.follow(world.store, (_revision, events) => {
      for (const event of events) {
        history.apply(event);
        const { key, kv } = event;
        if (isIdle) {
          written.push(event);
          if (event.type === 'delete' || bare(kv.value) !== before.get(key))
            unexpected.push(`${event.type} ${key}: ${kv.value}`);
        }
        before.set(key, bare(kv.value));
      }
    });
    await operator.install();
    for (let at = 0; at < 5; at++) await operator.put({ ...spread, name: `spread-${at}` });
    const scene = { world, history, operator, machines: new Machines(world) };
    await pauseSchedules(scene);
    world.startAll();
    await world.clock.advance(120_000);
    assert.deepEqual(missing(scene), []);
    isIdle = true;
    await world.clock.advance(minutes * 60_000);
    assert.deepEqual(unexpected, [], 'only heartbeats change');
    const of = (kind: string): number => written.filter(({ key }) => parseKey(clusterId, key)?.kind === kind).length;
    const instances = [...history.records('instance')].length;
    assert.ok(instances > count, `${instances} instances`);
    assert.equal(of('node-report') + of('node') + of('instance'), written.length, 'all writes are heartbeats');
    // Agents report every 30 s ± 10 %; the controller copies that every 5 minutes.
    const reports = of('node-report');
    assert.ok(reports >= count * minutes && reports <= count * (minutes * 2.3 + 1), `${reports} heartbeats of agents`);
    assert.ok(of('node') <= count * (minutes / 5 + 1), `${of('node')} heartbeats of nodes`);
    assert.ok(of('instance') <= instances * (minutes / 5 + 1), `${of('instance')} heartbeats of instances`);
  } finally {
    world.close();
  }
});

const spread = {
  ports: { http: 8080 },
  protocol: 'http' as const,
  replicas: 12,
  run: { image: 'example/app:1' },
};
