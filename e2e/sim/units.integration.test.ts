// A service with `run.unit` in the simulation, with the real agents and controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Scene } from './operations/scene.ts';
import { simulatePlay } from './play.ts';
import { clusterId, type SimulatedNode } from '#e2e/sim/world/world.ts';

const unit = 'wiki.service';
const port = 3000;
const nodeIds = ['node-3', 'node-4', 'node-5'];
const wiki: Service = {
  name: 'wiki',
  protocol: 'http',
  ports: { http: 80 },
  replicas: 2,
  placement: { constraints: [`site in (${nodeIds.join()})`] },
  run: { driver: 'process', unit, host_port: port },
};

const isActive = ({ host }: SimulatedNode): boolean => host.systemd.units.get(unit)?.isActive === true;

async function play({ history, machines, operator, world }: Scene): Promise<void> {
  const nodes = nodeIds.map((id) => world.node(id));
  const instances = () => history.instancesOf(wiki.name).map(({ record }) => record);
  /** Returns the nodes whose unit runs. */
  const settle = async (after: string, expected: number): Promise<SimulatedNode[]> => {
    await world.clock.sleep(120_000);
    const active = nodes.filter(isActive);
    const reported = instances().map(({ node_id: id, state }) => `${id} ${state}`);
    assert.deepEqual([after, active.length, reported.sort()], [after, expected, active.map(({ id }) => `${id} ready`)]);
    return active;
  };
  for (const node of nodes) {
    node.host.systemd.units.set(unit, { addr: node.appAddr, port, isActive: false });
    node.run?.life.end();
  }
  await operator.put(wiki);
  await settle('no grant', 0);
  const grant = { service: wiki.name, access: [`loopback:${port}`, `unit:${unit}`], later_revisions: true };
  await operator.write(keyOf(clusterId, 'grant', wiki.name), grant);
  const [first = assert.fail(), second = assert.fail()] = await settle('the grant', 2);
  first.host.systemd.stopAll();
  second.run?.life.end();
  await settle('a crash of a unit and of an agent', 2);
  assert.equal(second.host.gate.counts.get('systemd.start'), 1, 'the next agent adopts the unit');
  machines.powerOff(first.machine);
  await machines.powerOn(first.machine);
  await settle('a reboot', 2);
  const previous = instances().map(({ revision }) => revision);
  await operator.put({ ...wiki, restart: 1 });
  const [drained = assert.fail()] = await settle('an update', 2);
  assert.ok(instances().every(({ revision }) => !previous.includes(revision)));
  await operator.setIntent(drained.id, 'draining');
  assert.ok(!(await settle('a drain', 2)).includes(drained));
  await operator.setIntent(drained.id, 'active');
  await operator.deleteService(wiki.name);
  await operator.delete(keyOf(clusterId, 'grant', wiki.name));
  await settle('the deletion', 0);
}

test('an existing unit runs only with a grant and an instance, through crashes, a reboot, an update and a drain', () =>
  simulatePlay(play, 70));
