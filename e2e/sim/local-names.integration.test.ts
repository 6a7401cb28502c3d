// `.local` names on three ingress nodes of one network, with the real agents and controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { localNameStates } from '#plan/explain/findings/local-names.ts';
import { History } from '#e2e/sim/world/history.ts';
import { Machines } from '#e2e/sim/world/machines.ts';
import { Operator } from '#e2e/sim/world/operator.ts';
import { clusterId, type SimulatedNode, World } from '#e2e/sim/world/world.ts';

const host = 'shop.local';
const printer = '10.0.9.9';

test('after each fault one fit node announces the name, and it does not move without a fault', async (t) => {
  const world = new World(
    5,
    [1, 2, 3].map((at) => ({ id: `node-${at}`, machine: `machine-${at}`, roles: ['ingress'] })),
  );
  t.after(() => world.close());
  const { clock, lan, nodes } = world;
  const history = new History(clock);
  history.follow(world.store, (_revision, events) => {
    for (const event of events) history.apply(event);
  });
  const operator = new Operator(world, history);
  const machines = new Machines(world);
  await operator.write(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: '2026-01-01T00:00:00Z',
  });
  for (const { appAddr, id, ip, roles } of nodes)
    await operator.write(keyOf(clusterId, 'node', id), { node_id: id, ip, app_addr: appAddr, roles });
  await operator.put({ name: 'web', protocol: 'http', ports: { http: 80 }, routes: [{ host }] });
  const why = (): string[] => {
    const alive = new Map(nodes.filter(({ id }) => !history.isAbsent(id)).map((node) => [node.id, node]));
    const { announced, problems } = localNameStates(
      [host],
      nodes.flatMap(({ id }) => history.node(id) ?? []),
      alive,
    );
    return [...announced, ...problems.map(({ reason }) => reason)];
  };
  const announcer = async (): Promise<SimulatedNode> => {
    await clock.advance(120_000);
    const node = nodes.find(({ ip }) => ip === lan.names.get(host)) ?? assert.fail(`not announced: ${why().join()}`);
    assert.deepEqual(why(), [`${host} is announced as ${node.ip} by ${node.id}`]);
    return node;
  };

  lan.names.set(host, printer);
  world.startAll();
  await clock.advance(120_000);
  assert.deepEqual([why(), lan.names.get(host)], [['local_name_taken'], printer]);
  lan.names.delete(host);

  const faults: Record<string, (node: SimulatedNode, isOn: boolean) => unknown> = {
    drain: ({ id }, isOn) => operator.setIntent(id, isOn ? 'draining' : 'active'),
    power: ({ machine }, isOn) => (isOn ? machines.powerOff(machine) : machines.powerOn(machine)),
    responder: ({ ip }, isOn) => (isOn ? lan.failing.add(ip) : lan.failing.delete(ip)),
  };
  let current = await announcer();
  for (const [name, fault] of Object.entries(faults)) {
    const previous = current;
    await fault(previous, true);
    current = await announcer();
    assert.notEqual(current.id, previous.id, name);
    await fault(previous, false);
    world.controllers.find((controller) => controller.name === history.leader())?.run?.life.end();
    assert.equal((await announcer()).id, current.id, name);
  }

  await operator.deleteService('web');
  await clock.advance(120_000);
  assert.deepEqual([[...lan.names], nodes.flatMap(({ id }) => history.node(id)?.local_names ?? [])], [[], []]);
});
