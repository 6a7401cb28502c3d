import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import type { Assignment } from '#model/core/generated.ts';
import { begunAfter } from '#plan/apps/instances/task.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { instanceKey, type NodeAction, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { applied, assignment, later, network, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { Unit, UnitNetwork, UnitSpec } from '#plan/core/unit.ts';
import { appEndpoint, containerAddresses } from './container-addresses.ts';

const certificate = {
  fingerprint: 'f1',
  state: 'good',
  notAfter: 2e12,
  certFile: '/cert.pem',
  keyFile: '/key.pem',
} as const;

/** A node with a bridge and a certificate for `web`, as the agent sees it in its next pass. */
function stateOf(assignments: Assignment[], units: Unit[] = [], change: Partial<NodeSnapshot> = {}): NodeSnapshot {
  const base = nodeState();
  return later(
    nodeState({
      assignments,
      images: new Set(['app:1']),
      engines: { docker: { known: true, value: units }, process: { known: true, value: [] } },
      networks: { known: true, value: [network()] },
      mesh: { ...base.mesh, certificates: new Map([['web', certificate]]) },
      ...change,
    }),
    0,
  );
}

const addressOf = (state: NodeSnapshot, id: string): string | undefined => state.memory.get(`web/${id}`)?.address;

function specIn(actions: readonly NodeAction[]): UnitSpec {
  const found = actions.find((action) => action.kind === 'create_unit');
  return found?.spec ?? assert.fail('no container is created');
}

/** The state after the engine has refused an address. */
function refused(state: NodeSnapshot, id: string, address: string): NodeSnapshot {
  const wait = {
    remainingMs: 0,
    code: 'unit_broken',
    message: 'Address already in use',
    failures: 1,
    facts: { address },
  };
  return { ...state, waits: new Map([[instanceKey(`web/${id}`), wait]]) };
}

test('a container gets a fixed address and no published port; the sidecar learns the address before the container exists', () => {
  const state = stateOf([assignment('a')]);
  const address = addressOf(state, 'a');
  assert.match(address ?? '', /^10\.210\.0\.\d+$/);
  const { actions } = planNode(state);
  const spec = specIn(actions);
  assert.deepEqual([spec.address, spec.publish, spec.dns], [address, undefined, undefined]);
  const written = actions.find((action) => action.kind === 'write_mesh_config');
  assert.equal(written?.config.instance?.[0]?.app_addr, `${address}:80`);
  const named = planNode({ ...state, names: { dns: '10.211.0.1', range: '10.211.0.0/16' } });
  assert.deepEqual(specIn(named.actions).dns, ['10.211.0.1']);
});

test('a container without a sidecar uses the DNS servers of the machine, because the sidecar answers only services that it knows', () => {
  const state = stateOf([{ ...assignment('a'), mesh: { mode: 'none' } }]);
  assert.equal(
    specIn(planNode({ ...state, names: { dns: '10.211.0.1', range: '10.211.0.0/16' } }).actions).dns,
    undefined,
  );
});

test('a port is published for a fixed port, without a sidecar, and if this machine does not have the bridge', () => {
  const assigned = assignment('a');
  const { addr, port } = assigned.app ?? assert.fail('it has a port');
  const { bridge: _, ...remote } = network();
  const spec = (changed: Assignment, networks: UnitNetwork[] = [network()]): UnitSpec =>
    specIn(planNode(stateOf([changed], [], { networks: { known: true, value: networks } })).actions);
  const published = { addr, port, containerPort: 80 };
  assert.deepEqual(spec({ ...assigned, run: { image: 'app:1', host_port: port } }).publish, published);
  assert.deepEqual(spec({ ...assigned, mesh: { mode: 'none' } }).publish, published);
  const elsewhere = spec(assigned, [remote]);
  assert.deepEqual([elsewhere.publish, elsewhere.address], [published, undefined]);
});

test('each extra port is reached at the address of the container, and published if it is fixed', () => {
  const extra = [
    { port: 9443, protocol: 'http', app_port: 8443, host_port: 8443, mesh_port: 25_001 },
    { port: 5432, protocol: 'tcp', app_port: 20_009, mesh_port: 25_002 },
  ] as const;
  const state = stateOf([assignment('a', { extra_ports: [...extra] })]);
  const { actions } = planNode(state);
  const { env, publish, publishExtra } = specIn(actions);
  assert.deepEqual([publish, publishExtra], [undefined, [{ addr: '127.0.0.11', port: 8443, containerPort: 9443 }]]);
  assert.equal(env['PORT_9443'], undefined);
  assert.deepEqual(specIn(actions).exposed, [80, 9443, 5432]);
  const config = actions.find((action) => action.kind === 'write_mesh_config')?.config;
  const address = addressOf(state, 'a');
  assert.deepEqual(config?.instance?.[0]?.extra_port, [
    { port: 9443, protocol: 'http', app_addr: `${address}:9443`, mesh_bind_addr: '10.0.0.1:25001' },
    { port: 5432, protocol: 'tcp', app_addr: `${address}:5432`, mesh_bind_addr: '10.0.0.1:25002' },
  ]);
});

test('a process gets its extra ports in variables, and they are checked before it starts', () => {
  const extra = [{ port: 9443, protocol: 'http', app_port: 20_443, mesh_port: 25_001 } as const];
  const assigned = assignment('a', { run: { driver: 'process', command: ['/app'] }, extra_ports: extra });
  const { env, publish, publishExtra } = specIn(planNode(stateOf([assigned])).actions);
  assert.deepEqual([env['PORT'], env['PORT_9443']], [String(publish?.port), '20443']);
  assert.deepEqual(publishExtra, [{ addr: '127.0.0.11', port: 20_443, containerPort: 9443 }]);
});

test('an address is free, stays over passes, and does not depend on the order of the assignments', async () => {
  const ids = fc.uniqueArray(
    fc.nat(15).map((id) => `i${id}`),
    { minLength: 1, maxLength: 12 },
  );
  await fc.assert(
    fc.property(ids, ids, fc.boolean(), (planned, existing, tiny) => {
      const bridge = { ...network(), ...(tiny && { subnet: '10.210.0.0/28' }) };
      const units = existing.map((id, at) =>
        unit(`old-${id}`, { state: at % 2 === 0 ? 'running' : 'exited', address: `10.210.0.${at + 2}` }),
      );
      const change = { networks: { known: true, value: [bridge] } } as const;
      const state = stateOf(
        planned.map((id) => assignment(id)),
        units,
        change,
      );
      const chosen = planned.map((id) => addressOf(state, id));
      const known = chosen.filter((address) => address !== undefined);
      const all = [bridge.gateway, ...units.map(({ address }) => address), ...known];
      assert.equal(new Set(all).size, all.length);
      assert.equal(
        known.length,
        Math.min(planned.length, (tiny ? 13 : 61) - units.length),
        'an address is missing only if none is free',
      );
      const next = later(state, 1000);
      assert.deepEqual(
        planned.map((id) => addressOf(next, id)),
        chosen,
      );
      const reversed = stateOf(
        [...planned].reverse().map((id) => assignment(id)),
        units,
        change,
      );
      assert.deepEqual(
        planned.map((id) => addressOf(reversed, id)),
        chosen,
      );
    }),
  );
});

test('a restarted agent finds the addresses of its containers, also of stopped ones', () => {
  const units = [
    unit('a', { state: 'exited', address: '10.210.0.9' }),
    unit('b', { state: 'created', address: '10.210.0.8' }),
  ];
  const state = stateOf([assignment('a'), assignment('b')], units);
  assert.deepEqual([addressOf(state, 'a'), addressOf(state, 'b')], ['10.210.0.9', '10.210.0.8']);
});

test('while the engine does not respond, an address stays; a restarted agent reads it from the configuration of the sidecar', () => {
  const before = stateOf([assignment('a')]);
  const { actions } = planNode(before);
  const written = actions.filter((action) => action.kind === 'write_mesh_config').reduce(applied, before);
  const silent = { known: false, reason: 'it does not respond' } as const;
  const down = { ...written, engines: { ...written.engines, docker: silent }, networks: silent };
  const address = addressOf(before, 'a');
  assert.equal(addressOf(later(down, 1000), 'a'), address);
  const restarted = later({ ...down, memory: new Map() }, 1000);
  assert.equal(addressOf(restarted, 'a'), address);
  assert.deepEqual(
    planNode(restarted).actions.filter(({ key }) => key === 'mesh/web'),
    [],
  );
  const damaged = {
    ...down,
    memory: new Map(),
    mesh: { ...down.mesh, files: new Map([['web', { digest: 'd', config: undefined, isIntact: false }]]) },
  };
  assert.equal(addressOf(later(damaged, 1000), 'a'), undefined);
  assert.deepEqual(
    planNode(later(damaged, 1000)).actions.filter(({ kind }) => kind === 'write_mesh_config'),
    [],
  );
});

test('if the engine refuses an address as in use, the container is replaced by one with another address', () => {
  const first = stateOf([assignment('a')]);
  const address = addressOf(first, 'a') ?? assert.fail('it has an address');
  const created = planNode(first)
    .actions.filter(({ kind }) => kind === 'create_unit')
    .reduce(applied, first);
  const failed = later(refused(created, 'a', address), 1000);
  const removal = planNode(failed).actions.filter(({ key }) => key === 'instance/web/a');
  assert.deepEqual(
    removal.map(({ kind }) => kind),
    ['remove_unit'],
  );
  // A success ends the backoff, and with it the memory of the failure.
  const removed = later({ ...removal.reduce(applied, failed), waits: new Map() }, 1000);
  const next = addressOf(removed, 'a') ?? assert.fail('it has another address');
  assert.notEqual(next, address);
  assert.equal(specIn(planNode(removed).actions).address, next);
  // The old failure does not affect the next container, and a second refusal does not lead back to the first address.
  assert.equal(addressOf(later(removed, 1000), 'a'), next);
  assert.ok(![address, next].includes(addressOf(later(refused(removed, 'a', next), 1000), 'a') ?? address));
});

test('a task whose address is in use gets another container, as it never ran; otherwise its unit is never replaced', () => {
  const task = assignment('a', { job: { run_id: 'run-1', index: 0, attempt: 1 } });
  const begunIn = (state: NodeSnapshot): string[] => begunAfter(['web/a'], localInstancesOf(state));
  const steps = (state: NodeSnapshot): string[] =>
    planNode(state).actions.flatMap(({ key, kind }) => (key === 'instance/web/a' ? [kind] : []));
  const created = stateOf([task], [unit('a', { state: 'created', address: '10.210.0.9' })], {
    begun: new Set(['web/a']),
  });
  const failed = later(refused(created, 'a', '10.210.0.9'), 1000);
  assert.deepEqual([steps(failed), begunIn(failed)], [['remove_unit'], []]);
  const removed = later(
    { ...planNode(failed).actions.reduce(applied, failed), waits: new Map(), begun: new Set() },
    1000,
  );
  assert.deepEqual(steps(removed), ['create_unit']);
  assert.notEqual(specIn(planNode(removed).actions).address, '10.210.0.9');
  const ended = later(
    refused(stateOf([task], [unit('a', { state: 'exited', address: '10.210.0.9' })]), 'a', '10.210.0.9'),
    1000,
  );
  assert.deepEqual([steps(ended), begunIn(ended)], [[], ['web/a']]);
  const wait = { remainingMs: 0, code: 'unit_broken', message: 'network not found', failures: 9 };
  const broken = later({ ...created, waits: new Map([[instanceKey('web/a'), wait]]) }, 1000);
  assert.deepEqual([steps(broken), begunIn(broken)], [[], ['web/a']]);
});

test('a container is reached at its address; without one, at its published port', () => {
  const assigned = assignment('a');
  const at = (change: Partial<Unit>) => {
    const [work] = localInstancesOf(stateOf([assigned], [unit('a', change)]));
    return appEndpoint(work ?? assert.fail('it is listed'));
  };
  assert.deepEqual(at({ address: '10.210.0.7' }), { addr: '10.210.0.7', port: 80, container: 'own' });
  assert.deepEqual(at({ state: 'exited' }), {
    addr: assigned.app?.addr,
    port: assigned.app?.port,
    container: 'published',
  });
});

test('a new container never gets the address of one whose assignment is unreadable', () => {
  const address = addressOf(stateOf([assignment('a')]), 'a') ?? assert.fail('it has an address');
  const state = stateOf([assignment('a')], [unit('b', { address })], { broken: new Set(['web/b']) });
  assert.notEqual(addressOf(state, 'a'), address);
});

test('instances that are not containers have no address', () => {
  const state = stateOf([
    assignment('a', { run: { driver: 'process', command: ['/app'] } }),
    assignment('b', { managed: false }),
  ]);
  assert.equal(containerAddresses(state, localInstancesOf(state)).size, 0);
});
