import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { describe, test } from 'node:test';
import { reasonOf } from '#model/explain/reasons.ts';
import { dockerCapabilities } from '#model/apps/run.ts';
import type { Assignment, Run } from '#model/core/generated.ts';
import { desiredServer } from '#plan/ingress/node/caddy.ts';
import { planAgainInMs, planNode } from './node.ts';
import {
  type InstanceMemory,
  type NodeAction,
  type NodeSnapshot,
  type Observed,
  type ProcessView,
  type TrustLevel,
  waitName,
} from '#plan/core/node/snapshot.ts';
import { applied, assignment, later, network, nodeState, running, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { Unit, UnitSpec } from '#plan/core/unit.ts';
import { sidecarConfig, sidecarFile } from './testing/fixtures.ts';
import { countAgainInMs } from '#plan/apps/instances/next-step.ts';
import assert from 'node:assert/strict';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';

const docker = (...units: Unit[]): NodeSnapshot['engines'] => ({
  docker: { known: true, value: units },
  process: { known: true, value: [] },
});
const none = { mode: 'none' } as const;
/** Kinds of the actions on an instance. */
const steps = (snapshot: NodeSnapshot, id = 'a'): string[] =>
  planNode(snapshot)
    .actions.filter((action) => action.key === `instance/web/${id}`)
    .map((action) => action.kind);
const reasons = (snapshot: NodeSnapshot): string[] => planNode(snapshot).blocked.map((blocked) => blocked.reason);
const memoryOf = (id: string, memory: InstanceMemory): NodeSnapshot['memory'] => new Map([[`web/${id}`, memory]]);

describe('the next safe steps of an instance', () => {
  const assigned = [assignment('a', { mesh: none })];
  const leaving = [assignment('a', { mesh: none, desired: 'draining', drain_s: 20 })];
  const meshed = [assignment('a', { desired: 'draining', drain_s: 20 })];
  const here = { networks: { known: true, value: [network()] } } as const;
  const drainingFor = (ms: number, inbound?: number): NodeSnapshot['memory'] =>
    memoryOf('a', { drainingSinceMs: 1_000_000 - ms, ...(inbound !== undefined && { inbound }) });
  const table: [string, Partial<NodeSnapshot>, string[]][] = [
    ['no network yet', { assignments: assigned }, ['ensure_image']],
    ['no unit yet', { ...here, assignments: assigned }, ['ensure_image', 'create_unit', 'start_unit']],
    [
      'the image is present',
      { ...here, assignments: assigned, images: new Set(['app:1']) },
      ['create_unit', 'start_unit'],
    ],
    ['created', { ...here, assignments: assigned, engines: docker(unit('a', { state: 'created' })) }, ['start_unit']],
    ['running', { ...here, assignments: assigned, engines: docker(unit('a')) }, []],
    ['exited', { ...here, assignments: assigned, engines: docker(unit('a', { state: 'exited' })) }, ['start_unit']],
    [
      'crashed just now',
      {
        ...here,
        assignments: assigned,
        engines: docker(unit('a', { state: 'exited' })),
        memory: memoryOf('a', {
          crash: { failures: 1, failedAt: 999_000, retryAt: 1_000_001, unit: 'x', reason: reasonOf('exited') },
        }),
      },
      [],
    ],
    [
      'another revision',
      {
        ...here,
        assignments: assigned,
        engines: docker(unit('a', { labels: { ...unit('a').labels, revision: 'f'.repeat(16) } })),
      },
      ['stop_unit', 'remove_unit'],
    ],
    [
      'the engine is unknown',
      { ...here, assignments: assigned, engines: { docker: { known: false, reason: 'no' }, process: undefined } },
      [],
    ],
    [
      'draining, just noticed',
      { ...here, assignments: leaving, engines: docker(unit('a')), memory: drainingFor(0) },
      [],
    ],
    [
      'draining without a sidecar, before the deadline',
      { ...here, assignments: leaving, engines: docker(unit('a')), memory: drainingFor(19_999) },
      [],
    ],
    [
      'draining without a sidecar, at the deadline',
      { ...here, assignments: leaving, engines: docker(unit('a')), memory: drainingFor(20_000) },
      ['stop_unit', 'remove_unit'],
    ],
    [
      'assignment deleted, idle too early',
      { ...here, assignments: [], leaving: meshed, engines: docker(unit('a')), memory: drainingFor(2999, 0) },
      [],
    ],
    [
      'draining, idle',
      { ...here, assignments: meshed, engines: docker(unit('a')), memory: drainingFor(0, 0) },
      ['stop_unit', 'remove_unit'],
    ],
    [
      'draining, in use',
      { ...here, assignments: meshed, engines: docker(unit('a')), memory: drainingFor(3000, 1) },
      [],
    ],
    [
      'draining, exited',
      { ...here, assignments: leaving, engines: docker(unit('a', { state: 'exited' })) },
      ['remove_unit'],
    ],
    ['draining, never created', { ...here, assignments: leaving }, []],
    [
      'not assigned, just noticed',
      { ...here, engines: docker(unit('a', { state: 'exited' })), memory: drainingFor(0) },
      [],
    ],
    [
      'not assigned',
      { ...here, engines: docker(unit('a', { state: 'exited' })), memory: drainingFor(3000) },
      ['remove_unit'],
    ],
    [
      'its record is broken',
      { ...here, engines: docker(unit('a')), broken: new Set(['web/a']), memory: drainingFor(90_000) },
      [],
    ],
    [
      'its record is broken and it crashed',
      { ...here, leaving: assigned, engines: docker(unit('a', { state: 'exited' })), broken: new Set(['web/a']) },
      ['start_unit'],
    ],
    [
      'frozen, crashed',
      { ...here, trustLevel: 'frozen', assignments: assigned, engines: docker(unit('a', { state: 'exited' })) },
      ['start_unit'],
    ],
    ['frozen, absent', { ...here, trustLevel: 'frozen', assignments: assigned }, []],
    [
      'frozen, drained',
      { ...here, trustLevel: 'frozen', assignments: leaving, engines: docker(unit('a')), memory: drainingFor(90_000) },
      [],
    ],
    [
      'frozen, not assigned',
      { ...here, trustLevel: 'frozen', engines: docker(unit('a')), memory: drainingFor(90_000) },
      [],
    ],
    [
      'waiting, crashed',
      { ...here, trustLevel: 'waiting', assignments: assigned, engines: docker(unit('a', { state: 'exited' })) },
      [],
    ],
    ['an action is running', { ...here, assignments: assigned, busy: new Set(['instance/web/a']) }, []],
    [
      'failed just now',
      {
        ...here,
        assignments: assigned,
        waits: new Map([['instance/web/a', { remainingMs: 5, code: 'port_taken', message: 'm', failures: 1 }]]),
      },
      [],
    ],
    ...(['exited', 'created'] as const).map((state): [string, Partial<NodeSnapshot>, string[]] => [
      `${state}, and its unit is broken`,
      {
        ...here,
        assignments: assigned,
        engines: docker(unit('a', { state })),
        waits: new Map([['instance/web/a', { remainingMs: 5, code: 'unit_broken', message: 'm', failures: 4 }]]),
      },
      ['remove_unit'],
    ]),
    [
      'a task with a broken unit is never recreated',
      {
        ...here,
        assignments: [{ ...assignment('a', { mesh: none }), job: { run_id: 'r', index: 0, attempt: 1 } }],
        engines: docker(unit('a', { state: 'created' })),
        waits: new Map([['instance/web/a', { remainingMs: 0, code: 'unit_broken', message: 'm', failures: 4 }]]),
      },
      ['start_unit'],
    ],
    [
      'could not be started, and is draining',
      {
        ...here,
        assignments: leaving,
        engines: docker(unit('a', { state: 'created' })),
        waits: new Map([['instance/web/a', { remainingMs: 5, code: 'port_taken', message: 'm', failures: 8 }]]),
      },
      ['remove_unit'],
    ],
    [
      'could not be removed just now',
      {
        ...here,
        assignments: leaving,
        engines: docker(unit('a', { state: 'created' })),
        waits: new Map([['instance/web/a/end', { remainingMs: 5, code: 'engine_failed', message: 'm', failures: 1 }]]),
      },
      [],
    ],
  ];
  for (const [name, change, desiredSteps] of table) {
    test(name, () => {
      assert.deepEqual(steps(nodeState(change)), desiredSteps, name);
    });
  }
});

test('an app waits for its sidecar before its first start, but not before a restart', () => {
  const state = nodeState({ assignments: [assignment('a')], networks: { known: true, value: [network()] } });
  assert.deepEqual(steps(state), ['ensure_image', 'create_unit']);
  assert.ok(reasons(state).includes('certificate_pending'));
  assert.deepEqual(steps({ ...state, engines: docker(unit('a', { state: 'exited' })) }), ['start_unit']);
  assert.deepEqual(steps({ ...state, mesh: { ...state.mesh, enabled: false } }), [
    'ensure_image',
    'create_unit',
    'start_unit',
  ]);
});

test('the agent gets the certificate first, then writes the configuration, then starts the sidecar', () => {
  let state = nodeState({ assignments: [assignment('a')], networks: { known: true, value: [network()] } });
  const kinds = (): string[] =>
    planNode(state)
      .actions.filter((action) => /^(mesh|process)\//.test(action.key))
      .map((action) => action.kind);
  const seen: string[][] = [];
  for (let pass = 0; pass < 5; pass++) {
    const now = kinds();
    seen.push(now);
    for (const action of planNode(state).actions) state = applied(state, action);
  }
  // Without a bridge on this machine, the app has a port of the machine: the second file lists it, after its start.
  assert.deepEqual(seen, [
    ['issue_certificate', 'start_sidecar'],
    ['write_mesh_config'],
    ['write_mesh_config'],
    [],
    [],
  ]);
});

test('a sidecar with another program or settings is replaced; if that fails, its restart is not delayed', () => {
  const { mesh, ...rest } = running(assignment('a'));
  const planned = (view: ProcessView, trustLevel: TrustLevel = 'trusted') =>
    planNode({
      ...rest,
      trustLevel,
      mesh: { ...mesh, processes: { known: true, value: new Map([['mesh-agent', view]]) } },
    }).actions.flatMap((action) => (action.kind === 'start_sidecar' ? [[action.replaces, waitName(action)]] : []));
  assert.deepEqual(planned({ state: 'running' }), []);
  assert.deepEqual(planned({ state: 'running', isOutdated: true }), [[true, 'process/mesh-agent/replace']]);
  assert.deepEqual(planned({ state: 'running', isOutdated: true }, 'frozen'), [], 'the next one could know less');
  assert.deepEqual(
    planned({ state: 'running', isLeaving: true }, 'frozen'),
    [[true, 'process/mesh-agent/replace']],
    'it ends anyway',
  );
  assert.deepEqual(planned({ state: 'exited', isOutdated: true }), [[false, 'process/mesh-agent']]);
});

test('a sidecar that can not start its replacement as another user is stopped first', () => {
  const { mesh, ...rest } = running(assignment('a'));
  const planned = (view: ProcessView): string[] =>
    planNode({ ...rest, mesh: { ...mesh, processes: { known: true, value: new Map([['mesh-agent', view]]) } } })
      .actions.map(({ kind }) => kind)
      .filter((kind) => kind.endsWith('_sidecar'));
  assert.deepEqual(planned({ state: 'running', isOutdated: true, hasOtherUser: true }), ['stop_sidecar']);
  assert.deepEqual(planned({ state: 'absent' }), ['start_sidecar']);
});

test('a due certificate is renewed while the previous one serves; then the previous one is removed', () => {
  let state = running(assignment('a'));
  for (let pass = 0; pass < 4; pass++) for (const action of planNode(state).actions) state = applied(state, action);
  const due = state.mesh.certificates.get('web');
  assert.ok(due);
  state = { ...state, mesh: { ...state.mesh, certificates: new Map([['web', { ...due, state: 'renew' }]]) } };
  assert.deepEqual(
    planNode(state).actions.map((action) => action.kind),
    ['issue_certificate'],
  );
  const failed = {
    ...state,
    waits: new Map([['mesh/web', { remainingMs: 9, code: 'api_unreachable', message: 'no', failures: 1 }]]),
  };
  assert.deepEqual(planNode(failed).actions, []);
  const seen: string[] = [];
  for (let pass = 0; pass < 4; pass++) {
    for (const action of planNode(state).actions) {
      seen.push(action.kind);
      state = applied(state, action);
    }
  }
  assert.deepEqual(seen, ['issue_certificate', 'write_mesh_config', 'prune_certificates']);
});

test('a certificate is requested only for an assignment in the store; a draining instance needs no first one', () => {
  const asked = (snapshot: NodeSnapshot): boolean =>
    planNode(snapshot).actions.some(({ kind }) => kind === 'issue_certificate');
  const certificate = (state: 'renew' | 'expired') => ({
    certificates: new Map([['web', { fingerprint: 'f1', state, notAfter: 1, certFile: '/c', keyFile: '/k' }]]),
  });
  const ending = assignment('a', { desired: 'draining', drain_s: 600 });
  const memory = memoryOf('a', { drainingSinceMs: 1_000_000 });
  const there = { ...running(ending), memory };
  const gone = { ...there, assignments: [], leaving: [ending] };
  const broken = { ...gone, broken: new Set(['web/a']) };
  const mesh = (state: NodeSnapshot, change: Partial<NodeSnapshot['mesh']>): NodeSnapshot => ({
    ...state,
    mesh: { ...state.mesh, ...change },
  });
  assert.equal(asked(running(assignment('a'))), true, 'assigned, none yet');
  assert.equal(asked(there), false, 'it ends before it ever had one');
  assert.equal(asked(mesh(there, certificate('renew'))), true, 'it ends, and may take long');
  assert.equal(asked(mesh(gone, certificate('renew'))), false, 'its record is deleted: it would be refused');
  assert.equal(asked(mesh(gone, certificate('expired'))), false);
  assert.equal(asked(mesh(broken, certificate('renew'))), true, 'its record exists, but is unreadable');
});

test('the sidecar of a tcp service gets the end of a drain once, despite clock drift, and again from a new agent', () => {
  const certificate = { fingerprint: 'f1', state: 'good', notAfter: 1, certFile: '/c', keyFile: '/k' } as const;
  const drain = (protocol: 'http' | 'tcp'): NodeSnapshot => {
    const state = running(assignment('a', { desired: 'draining', drain_s: 20, protocol }));
    return later({ ...state, mesh: { ...state.mesh, certificates: new Map([['web', certificate]]) } }, 0);
  };
  const written = (snapshot: NodeSnapshot): Extract<NodeAction, { kind: 'write_mesh_config' }> | undefined =>
    planNode(snapshot).actions.find((action) => action.kind === 'write_mesh_config');
  const drainIn = (snapshot: NodeSnapshot) =>
    written(snapshot)?.config.instance?.map((instance) => [instance.draining, instance.drain_until]);
  const until = (ms: number) => [[true, new Date(ms).toISOString()]];

  const begun = drain('tcp');
  const write = written(begun);
  assert.ok(write);
  assert.deepEqual(drainIn(begun), until(begun.nowMs + 20_000));
  const reported = applied(begun, write);
  for (const driftMs of [-50, 7, 3000])
    assert.equal(written(later({ ...reported, nowMs: reported.nowMs + driftMs }, 1000)), undefined);
  // The drain starts again, with a new end time.
  const restarted = later({ ...reported, memory: new Map() }, 5000);
  assert.deepEqual(drainIn(restarted), until(begun.nowMs + 25_000));
  assert.deepEqual(drainIn(drain('http')), [[true, undefined]]);
});

test('a key that never got a certificate is removed with its service', () => {
  const base = nodeState();
  const snapshot = nodeState({ mesh: { ...base.mesh, previousCertificates: new Map([['web', ['f1']]]) } });
  assert.deepEqual(
    planNode(snapshot).actions.flatMap(({ kind, key }) => (key === 'mesh/web' ? [kind] : [])),
    ['remove_mesh_config'],
  );
});

test('an app gets its environment, port and sandbox', () => {
  const state = nodeState({
    assignments: [
      assignment('a', {
        run: { driver: 'process', command: ['/app'], env: { A: '1', PORT: 'mine' } },
        resources: { memory_bytes: 1 << 24 },
      }),
    ],
  });
  const action = planNode(state).actions.find((action) => action.kind === 'create_unit');
  assert.equal(action?.kind === 'create_unit' && action.spec.env['PORT'], String(state.assignments[0]?.app?.port));
  assert.equal(action?.kind === 'create_unit' && action.spec.env['HOST'], state.assignments[0]?.app?.addr);
  assert.equal(action?.kind === 'create_unit' && action.spec.env['PHOTONCLOUD_MESH'], 'http://127.0.0.11:19000');
  assert.equal(action?.kind === 'create_unit' && action.spec.memoryBytes, 1 << 24);
  assert.equal(action?.kind === 'create_unit' && action.spec.image, undefined);
});

test('a container gets the fields of its service, and the sandbox of Docker unless it is strict', () => {
  const specOf = (run: Run, more = {}): UnitSpec | undefined => {
    const state = nodeState({
      assignments: [assignment('a', { run, ...more })],
      networks: { known: true, value: [network()] },
    });
    const action = planNode(state).actions.find((action) => action.kind === 'create_unit');
    return action?.kind === 'create_unit' ? action.spec : undefined;
  };
  const run: Run = {
    image: 'app:1',
    init: true,
    files: [{ path: '/a', content: 'b' }],
    sandbox: { cap_add: ['NET_RAW'] },
  };
  const { container, sandbox } = specOf(run) ?? {};
  assert.deepEqual(container, { hostname: 'web-0', init: true, files: [{ path: '/a', content: 'b', mode: '0444' }] });
  assert.equal(specOf({ ...run, hostname: 'rabbit' })?.container?.hostname, 'rabbit');
  assert.equal(specOf(run, { stack: 'shop' })?.container?.hostname, 'web-0');
  assert.equal(specOf(run, { stack: 'shop', slot: 1 })?.container?.hostname, 'web-2');
  assert.equal(specOf({ ...run, sandbox: { unconfined: ['seccomp'] } }), undefined, 'without a grant');
  assert.deepEqual(sandbox, { capAdd: dockerCapabilities, noNewPrivileges: false, readOnlyRoot: false });
  const strict = specOf({ ...run, sandbox: { strict: true, cap_add: ['KILL'], no_new_privileges: false } })?.sandbox;
  assert.deepEqual(strict, { capAdd: ['KILL'], noNewPrivileges: true, pidsLimit: 512, readOnlyRoot: false });
  assert.deepEqual(specOf({ ...run, sandbox: { cap_drop: ['ALL'], cap_add: ['KILL'] } })?.sandbox, {
    ...sandbox,
    capAdd: ['KILL'],
  });
  assert.deepEqual(
    specOf({ ...run, sandbox: { cap_drop: ['AUDIT_WRITE'] } })?.sandbox.capAdd,
    dockerCapabilities.slice(1),
  );
  assert.equal(specOf({ driver: 'process', command: ['/app'] })?.container, undefined);
  assert.equal(specOf({ ...run, env: { PORT: '4000' } })?.env['PORT'], '4000');
});

test('an app without a port gets neither HOST nor PORT, no listener in its sidecar, and no time to drain', () => {
  const { protocol: _protocol, ...worker } = assignment('a', { drain_s: 20, health: { type: 'none' } });
  let state = nodeState({ assignments: [worker] });
  const done: NodeAction[] = [];
  for (let actions = planNode(state).actions; actions.length > 0; actions = planNode(state).actions) {
    for (const action of actions) state = applied(state, action);
    done.push(...actions);
  }
  const created = done.find(({ kind }) => kind === 'create_unit');
  assert.ok(created?.kind === 'create_unit');
  assert.deepEqual(
    [created.spec.env['HOST'], created.spec.env['PORT'], created.spec.publish],
    [undefined, undefined, undefined],
  );
  assert.equal(state.mesh.files.get('web')?.config?.service.control_addr, '10.210.0.1:19000');
  assert.equal(state.mesh.files.get('web')?.config?.instance, undefined);
  assert.deepEqual(steps(later({ ...state, assignments: [{ ...worker, desired: 'draining' }] }, 0)), [
    'stop_unit',
    'remove_unit',
  ]);
  // Without any record, the unit may have connections.
  const unrecorded = later({ ...state, assignments: [] }, 0);
  assert.deepEqual(
    [steps(later(unrecorded, 29_999)), steps(later(unrecorded, 30_000))],
    [[], ['stop_unit', 'remove_unit']],
  );
});

test('a mesh-only assignment gets a configuration with upstreams, and no unit', () => {
  const {
    app: _app,
    run: _run,
    ...rest
  } = assignment('ingress-n', {
    service: 'ingress',
    mesh: { mode: 'agent', upstreams: [{ service: 'web', bind: 20_005 }] },
  });
  let state = nodeState({ assignments: [rest] });
  for (const action of planNode(state).actions) state = applied(state, action);
  const [write] = planNode(state).actions;
  assert.ok(write?.kind === 'write_mesh_config');
  assert.deepEqual(
    [write.config.upstream, write.config.instance],
    [[{ service: 'web', bind: '127.0.0.11:20005' }], undefined],
  );
});

test('routes keep the order of the table, the catch-all is last, and a prefix ends at a slash', () => {
  const route = {
    id: 'r',
    host: 'a.example',
    path: '/v1',
    service: 'web',
    upstream_addr: '127.0.0.1:1',
    created_revision: 1,
  };
  const server = desiredServer(
    { revision: 3, listen: [], routes: [route, { ...route, id: 's', path: '/' }] },
    { listen: [':8080'] },
    [],
  );
  const text = JSON.stringify(server);
  assert.match(text, /"path":\["\/v1","\/v1\/\*"\]/);
  assert.equal(server.routes.length, 3);
  assert.match(JSON.stringify(server.routes.at(-1)), /"status_code":404/);
  assert.deepEqual(server.automatic_https, { disable: true });
});

test("if another process uses an app's control port, the app is recreated, unless an old sidecar may use it", () => {
  const state = running(assignment('a'));
  const port = assignment('a').mesh.control ?? 0;
  const taken = (pendingSinceMs: number, control = port): NodeSnapshot => {
    const view = {
      configDigest: '',
      instances: [],
      fingerprintSha256: '',
      trusts: [],
      problems: [],
      taken: [`10.210.0.1:${control}`],
    };
    return { ...state, mesh: { ...state.mesh, served: new Map([['web', view]]), pendingSinceMs } };
  };
  const steps = (snapshot: NodeSnapshot): string[] =>
    planNode(snapshot).actions.flatMap(({ key, kind }) => (key === 'instance/web/a' ? [kind] : []));
  assert.deepEqual(steps(taken(state.monotonicMs - 1000)), []);
  assert.deepEqual(steps(taken(0, port + 1)), []);
  assert.deepEqual(steps(taken(0)), ['stop_unit', 'remove_unit']);
  const gone: NodeSnapshot = { ...taken(0), engines: { docker: { known: true, value: [] }, process: undefined } };
  assert.deepEqual(steps(gone), []);
  const blocked = planNode(gone).blocked.find(({ reason }) => reason === 'port_taken');
  assert.equal(blocked?.details?.['port'], port);
});

test('a route whose port another process uses answers 503, and never reaches that process', () => {
  const route = {
    id: 'r',
    host: 'a.example',
    path: '/',
    service: 'web',
    upstream_addr: '127.0.0.1:20005',
    created_revision: 1,
  };
  const { routes } = desiredServer({ revision: 3, listen: [], routes: [route] }, { listen: [':8080'] }, [
    '127.0.0.1:20005',
  ]);
  assert.match(JSON.stringify(routes[0]), /a\.example.*"status_code":503/);
  assert.doesNotMatch(JSON.stringify(routes), /20005/);
});

test('if a plan changes only with time, it has the time of the next evaluation', () => {
  const drainingAt = (ms: number) =>
    running(assignment('a', { desired: 'draining', drain_s: 20 })).memory && {
      ...running(assignment('a', { desired: 'draining', drain_s: 20 })),
      memory: memoryOf('a', { drainingSinceMs: 1_000_000 - ms }),
    };
  const again = (snapshot: NodeSnapshot): number | undefined => planAgainInMs(snapshot, localInstancesOf(snapshot));
  assert.equal(again(drainingAt(0)), 3000);
  assert.equal(again(drainingAt(5000)), 15_000);
  const counts = (snapshot: NodeSnapshot) =>
    localInstancesOf(snapshot).map((work) => countAgainInMs(work, snapshot.monotonicMs));
  assert.deepEqual(
    [0, 5000, 20_000].flatMap((ms) => counts(drainingAt(ms))),
    [100, 500, undefined],
  );
  assert.equal(again(drainingAt(19_900)), 100);
  assert.equal(again(running(assignment('a'))), undefined);
});

// ---------------------------------------------------------------- properties of all plans

const ids = ['a', 'b', 'c', 'd'];
const services = ['web', 'api'];
const stateOf = fc.constantFrom('created' as const, 'running' as const, 'exited' as const);
const desired = fc.constantFrom('running' as const, 'draining' as const, 'stopped' as const);

const arbitraryAssignment = fc
  .record({
    id: fc.constantFrom(...ids),
    service: fc.constantFrom(...services),
    desired,
    process: fc.boolean(),
    mesh: fc.boolean(),
    managed: fc.boolean(),
    drain_s: fc.integer({ min: 0, max: 30 }),
  })
  .map(
    ({ id, service, process, mesh, managed, ...rest }): Assignment =>
      assignment(id, {
        service,
        managed,
        run: process ? { driver: 'process', command: ['/app'] } : { image: 'app:1' },
        ...(mesh ? {} : { mesh: none }),
        ...rest,
      }),
  );
const arbitraryUnit = fc
  .record({ id: fc.constantFrom(...ids), service: fc.constantFrom(...services), state: stateOf, old: fc.boolean() })
  .map(({ id, service, state, old }): Unit => {
    const made = unit(id, { id: `u-${service}-${id}`, state }, service);
    return old ? { ...made, labels: { ...made.labels, revision: 'f'.repeat(16) } } : made;
  });
const byName = (assignment: Assignment): string => `${assignment.service}/${assignment.instance_id}`;
const arbitraryUnits = fc.uniqueArray(arbitraryUnit, { selector: (unit) => unit.id, maxLength: 6 });

function engine(units: Unit[], known: boolean): Observed<readonly Unit[]> {
  return known ? { known: true, value: units } : { known: false, reason: 'it does not respond' };
}

const arbitraryState = (trustLevel: fc.Arbitrary<TrustLevel>, known: fc.Arbitrary<boolean>) =>
  fc
    .record({
      trustLevel,
      assignments: fc.uniqueArray(arbitraryAssignment, { selector: byName, maxLength: 6 }),
      leaving: fc.uniqueArray(arbitraryAssignment, { selector: byName, maxLength: 3 }),
      broken: fc.uniqueArray(fc.constantFrom('web/a', 'api/b'), { maxLength: 2 }),
      docker: arbitraryUnits,
      process: arbitraryUnits,
      dockerKnown: known,
      processKnown: known,
      networks: fc.uniqueArray(fc.constantFrom(...services, 'old'), { maxLength: 3 }),
      networksKnown: known,
      files: fc.uniqueArray(fc.constantFrom(...services, 'old'), { maxLength: 3 }),
      processesKnown: known,
      drainingForMs: fc.integer({ min: 0, max: 60_000 }),
      inbound: fc.option(fc.integer({ min: 0, max: 2 }), { nil: undefined }),
      table: fc.boolean(),
    })
    .map((made): NodeSnapshot => {
      const base = nodeState({ assignments: made.assignments });
      const names = new Set(made.assignments.map(byName));
      const docker = made.docker.filter((unit) => !made.process.some((other) => other.id === unit.id));
      const memory = new Map<string, InstanceMemory>();
      for (const service of services) {
        for (const id of ids) {
          memory.set(`${service}/${id}`, {
            drainingSinceMs: base.monotonicMs - made.drainingForMs,
            ...(made.inbound !== undefined && { inbound: made.inbound }),
          });
        }
      }
      return {
        ...base,
        trustLevel: made.trustLevel,
        assignments: made.assignments.filter((assignment) => !(made.broken as string[]).includes(byName(assignment))),
        leaving: made.leaving.filter((assignment) => !names.has(byName(assignment))),
        broken: new Set(made.broken),
        engines: { docker: engine(docker, made.dockerKnown), process: engine(made.process, made.processKnown) },
        networks: made.networksKnown
          ? { known: true, value: made.networks.map(network) }
          : { known: false, reason: 'no' },
        memory,
        mesh: {
          ...base.mesh,
          files: new Map(made.files.map((service) => [service, sidecarFile(sidecarConfig(service))])),
          processes: made.processesKnown ? base.mesh.processes : { known: false, reason: 'no' },
        },
        caddy: { ...base.caddy, table: made.table ? { revision: 1, listen: [], routes: [] } : undefined },
      };
    });

const anyState = arbitraryState(fc.constantFrom<TrustLevel>('trusted', 'frozen', 'waiting'), fc.boolean());

test('law: the same snapshot in any order gives the same plan', async () => {
  const turned = <T>(list: readonly T[]): T[] => [...list].reverse();
  const turnedMap = <V>(map: ReadonlyMap<string, V>): Map<string, V> => new Map(turned([...map]));
  const observed = (units: Observed<readonly Unit[]> | undefined) =>
    units?.known ? { known: true as const, value: turned(units.value) } : units;
  await fc.assert(
    fc.property(anyState, (state) => {
      const other: NodeSnapshot = {
        ...state,
        assignments: turned(state.assignments),
        leaving: turned(state.leaving),
        broken: new Set(turned([...state.broken])),
        engines: { docker: observed(state.engines.docker), process: observed(state.engines.process) },
        networks: state.networks.known ? { known: true, value: turned(state.networks.value) } : state.networks,
        memory: turnedMap(state.memory),
        mesh: { ...state.mesh, files: turnedMap(state.mesh.files) },
      };
      assert.deepEqual(planNode(other), planNode(state));
    }),
  );
});

const destructive = new Set([
  'stop_unit',
  'remove_unit',
  'remove_network',
  'remove_image',
  'remove_mesh_config',
  'stop_sidecar',
  'stop_caddy',
  'remove_routes',
  'prune_certificates',
]);
const making = new Set(['create_unit', 'ensure_image', 'ensure_network', 'write_mesh_config']);

test('law: nothing is deleted or stopped if it is unknown or broken, or if the store is not trusted', async () => {
  await fc.assert(
    fc.property(anyState, (state) => {
      for (const action of planNode(state).actions) {
        const spoils = destructive.has(action.kind);
        if (state.trustLevel !== 'trusted')
          assert.ok(!spoils && !making.has(action.kind), `${action.kind} while ${state.trustLevel}`);
        if (state.trustLevel === 'waiting') assert.fail(`${action.kind} while waiting`);
        if ('driver' in action) {
          assert.ok(state.engines[action.driver]?.known, `${action.kind} on an unknown engine`);
          if (spoils)
            assert.ok(!state.broken.has(`${action.service}/${action.instance}`), `${action.kind} of a broken record`);
        }
        if (action.kind === 'remove_network') assert.ok(state.engines.docker?.known && state.networks.known);
      }
    }),
    { numRuns: roundsOf(300) },
  );
});

test('law: a running instance that is assigned is never stopped', async () => {
  await fc.assert(
    fc.property(anyState, (state) => {
      for (const action of planNode(state).actions) {
        if (action.kind !== 'stop_unit') continue;
        const assigned = state.assignments.find(
          (assignment) => assignment.instance_id === action.instance && assignment.service === action.service,
        );
        const engineOf = state.engines[action.driver];
        const found = engineOf?.known ? engineOf.value.find((unit) => unit.id === action.unit) : undefined;
        const sameDriver = (assigned?.run?.driver ?? 'docker') === action.driver && assigned?.managed === true;
        if (assigned?.desired === 'running' && sameDriver) assert.notEqual(found?.labels.revision, assigned.revision);
      }
    }),
    { numRuns: roundsOf(300) },
  );
});

test('law: repeated plans become empty after a limited number of passes, with exactly the assigned instances', async () => {
  await fc.assert(
    fc.property(arbitraryState(fc.constant('trusted'), fc.constant(true)), (start) => {
      let state = start;
      let actions: NodeAction[] = [];
      for (let pass = 0; pass < 25; pass++) {
        actions = planNode(state).actions;
        for (const action of actions) state = applied(state, action);
        state = later(state, 5000);
      }
      assert.deepEqual(actions, []);
      for (const driver of ['docker', 'process'] as const) {
        const found = state.engines[driver];
        const assigned = start.assignments.filter(
          (assignment) =>
            assignment.managed && assignment.desired === 'running' && (assignment.run?.driver ?? 'docker') === driver,
        );
        const there = (found?.known ? found.value : []).filter(
          (unit) => !start.broken.has(`${unit.labels.service}/${unit.labels.instance}`),
        );
        assert.deepEqual(
          there.map((unit) => `${unit.labels.service}/${unit.labels.instance}`).sort(),
          assigned.map(byName).sort(),
        );
        assert.ok(there.every((unit) => unit.state === 'running'));
      }
    }),
    { numRuns: roundsOf(300) },
  );
});
