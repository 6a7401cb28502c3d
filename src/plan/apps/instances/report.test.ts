import { localInstancesOf } from './local-instances.ts';
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import type { InstanceReport, Publication, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { firstProbeState } from '#plan/apps/health/readiness-and-crashes.ts';
import { planAgainInMs, planNode } from '#plan/loops/node/node.ts';
import { nodeConditionsOf, instanceAfter, instanceReport, nodeReport, instanceVerdictOf } from './report.ts';
import { assignment, network, nodeState, shortestDay, unit } from '#plan/loops/node/testing/fixtures.ts';
import { isSlow } from '#plan/core/observed-instance.ts';
import type { DatabaseView, NodeSnapshot, ProbeState, ServedView } from '#plan/core/node/snapshot.ts';

type State = ServiceInstance['state'];

function record(state: State, change: Partial<ServiceInstance> = {}): ServiceInstance {
  return {
    instance_id: 'a',
    service: 'web',
    node_id: 'n',
    ip: '10.0.0.1',
    port: 1,
    state,
    last_heartbeat: timestamp(shortestDay),
    ...change,
  };
}

function wholeVerdict(snapshot: NodeSnapshot, before: ServiceInstance): ReturnType<typeof instanceVerdictOf> {
  const [work] = localInstancesOf(snapshot);
  assert.ok(work);
  return instanceVerdictOf(snapshot, planNode(snapshot), work, before);
}

function verdict(snapshot: NodeSnapshot, before: ServiceInstance): [State, string | undefined] {
  const { state, reason_code: code } = wholeVerdict(snapshot, before);
  return [state, code];
}

const probe = (change: Partial<ProbeState> = {}): ProbeState => ({
  ...firstProbeState('u', false, 990_000),
  probes: 1,
  ...change,
});
const plain = assignment('a', { mesh: { mode: 'none' } });

function at(change: Partial<NodeSnapshot>, probed?: ProbeState): NodeSnapshot {
  return nodeState({
    assignments: [plain],
    networks: { known: true, value: [network()] },
    engines: { docker: { known: true, value: [unit('a')] }, process: undefined },
    ...(probed && { memory: new Map([['web/a', { probe: probed }]]) }),
    ...change,
  });
}

const docker = (...units: ReturnType<typeof unit>[]): NodeSnapshot['engines'] => ({
  docker: { known: true, value: units },
  process: undefined,
});
const wait = (code: string) => ({ remainingMs: 5, code, message: 'because', failures: 1 });

const draining = [assignment('a', { desired: 'draining' })];

describe('states and reasons', () => {
  const exited = docker(unit('a', { state: 'exited', exitCode: 3 }));
  const crash = new Map([
    [
      'web/a',
      {
        crash: {
          failures: 1,
          failedAt: 0,
          retryAt: 2_000_000,
          unit: 'x',
          reason: reasonOf('exited', { exit_code: 3 }),
        },
      },
    ],
  ]);
  const meshed = { assignments: [assignment('a')] };
  const served = { configDigest: '', fingerprintSha256: '', trusts: [], problems: [], taken: [] };
  const servedBy = (view: Partial<ServedView>) => ({
    ...meshed,
    mesh: { ...nodeState().mesh, served: new Map([['web', { ...served, instances: ['a'], ...view }]]) },
  });
  const servedFor = (...instances: string[]) => servedBy({ instances });
  const { bind, control } = assignment('a').mesh;
  const ownTaken = servedBy({ taken: [`${bind?.addr}:${bind?.port}`] });
  const unknown = { engines: { docker: { known: false, reason: 'no' }, process: undefined } } as const;
  const table: [string, NodeSnapshot, State, State, string | undefined][] = [
    ['not probed yet', at({}), 'starting', 'starting', undefined],
    ['probes pass', at({}, probe({ ready: true })), 'starting', 'ready', undefined],
    ['probes fail at first', at({}, probe({ reason: 'no' })), 'starting', 'starting', undefined],
    [
      'probes fail after the start period',
      at({}, probe({ reason: 'no', failures: 3 })),
      'starting',
      'unhealthy',
      'probe_failed',
    ],
    ['probes pass again', at({}, probe({ ready: true })), 'unhealthy', 'ready', undefined],
    ['probes fail', at({}, probe({ reason: 'no', failures: 3 })), 'ready', 'unhealthy', 'probe_failed'],
    ['a previous agent found it ready', at({}, probe({ reason: 'no', failures: 2 })), 'ready', 'ready', undefined],
    [
      'a failing restart',
      at({ memory: new Map([['web/a', { ...crash.get('web/a'), probe: probe({ reason: 'no' }) }]]) }),
      'ready',
      'unhealthy',
      'probe_failed',
    ],
    [
      'no probe configured',
      at({ assignments: [{ ...plain, health: { type: 'none' } }] }),
      'starting',
      'ready',
      undefined,
    ],
    ['no sidecar yet', at(meshed, probe({ ready: true, sinceMs: 999_000 })), 'starting', 'starting', undefined],
    ['no sidecar for a long time', at(meshed, probe({ ready: true })), 'starting', 'starting', 'sidecar_pending'],
    [
      'the sidecar serves another instance of it',
      at(servedFor('b'), probe({ ready: true, sinceMs: 999_000 })),
      'starting',
      'starting',
      undefined,
    ],
    ['the sidecar serves it', at(servedFor('a', 'b'), probe({ ready: true })), 'starting', 'ready', undefined],
    ['another process uses its port', at(ownTaken, probe({ ready: true })), 'ready', 'unhealthy', 'port_taken'],
    [
      'the same while its probe times out',
      at(ownTaken, probe({ failures: 3, timeoutMs: 1000, unreadySinceMs: 1 })),
      'ready',
      'unhealthy',
      'port_taken',
    ],
    [
      'the previous process may still release its port',
      at(ownTaken, probe({ ready: true, sinceMs: 999_000 })),
      'starting',
      'starting',
      undefined,
    ],
    [
      'another process uses its control port',
      at(servedBy({ taken: [`127.0.0.11:${control}`] }), probe({ ready: true })),
      'ready',
      'unhealthy',
      'sidecar_pending',
    ],
    ['the sidecar restarts', at(meshed, probe({ ready: true })), 'ready', 'ready', undefined],
    ['crashed', at({ engines: exited, memory: crash }), 'ready', 'unhealthy', 'exited'],
    ['crashed at its first start', at({ engines: exited, memory: crash }), 'starting', 'unhealthy', 'exited'],
    [
      'it ended, and another program uses its port now',
      at({
        engines: exited,
        memory: crash,
        waits: new Map([['instance/web/a', { ...wait('port_taken'), failures: 6 }]]),
      }),
      'unhealthy',
      'unhealthy',
      'port_taken',
    ],
    ['its unit disappeared', at({ engines: docker() }), 'ready', 'unhealthy', undefined],
    [
      'no image',
      at({ engines: docker(), waits: new Map([['instance/web/a', wait('image_missing')]]) }),
      'starting',
      'starting',
      'image_missing',
    ],
    [
      'a port that the previous process may still release',
      at({ engines: docker(), waits: new Map([['instance/web/a', { ...wait('port_taken'), failures: 5 }]]) }),
      'starting',
      'starting',
      undefined,
    ],
    [
      'a port that stays in use',
      at({ engines: docker(), waits: new Map([['instance/web/a', { ...wait('port_taken'), failures: 6 }]]) }),
      'starting',
      'starting',
      'port_taken',
    ],
    [
      'no image, during a retry',
      at({
        engines: docker(),
        busy: new Set(['instance/web/a']),
        waits: new Map([['instance/web/a', { ...wait('image_missing'), remainingMs: 0 }]]),
      }),
      'starting',
      'starting',
      'image_missing',
    ],
    ['waits for its certificate', at({ ...meshed, engines: docker() }), 'starting', 'starting', undefined],
    [
      'no certificate available',
      at({ ...meshed, engines: docker(), waits: new Map([['mesh/web', wait('api_unreachable')]]) }),
      'starting',
      'starting',
      'certificate_pending',
    ],
    [
      'the engine is unknown',
      at({ engines: { docker: { known: false, reason: 'no' }, process: undefined } }),
      'ready',
      'ready',
      undefined,
    ],
    ['the engine is unknown, probes pass', at(unknown, probe({ ready: true })), 'ready', 'ready', undefined],
    [
      'the engine is unknown, a probe fails',
      at(unknown, probe({ reason: 'no', failures: 2 })),
      'ready',
      'ready',
      undefined,
    ],
    [
      'the engine is unknown, probes fail',
      at(unknown, probe({ reason: 'no', failures: 3 })),
      'ready',
      'unhealthy',
      'probe_failed',
    ],
    [
      'the engine is unknown, no probe configured',
      at({ ...unknown, assignments: [{ ...plain, health: { type: 'none' } }] }),
      'unhealthy',
      'unhealthy',
      undefined,
    ],
    [
      'the engine is unknown at its first start',
      at({ engines: { docker: { known: false, reason: 'no' }, process: undefined } }),
      'starting',
      'starting',
      'engine_unreachable',
    ],
    [
      'its driver is off',
      at({ engines: { docker: undefined, process: undefined } }),
      'starting',
      'starting',
      'driver_off',
    ],
    [
      'its driver was turned off',
      at({ engines: { docker: undefined, process: undefined } }),
      'ready',
      'ready',
      undefined,
    ],
    [
      'draining, its driver is off',
      at({ assignments: draining, engines: { docker: undefined, process: undefined } }),
      'draining',
      'draining',
      'driver_off',
    ],
    [
      'draining, its driver was never on',
      at({ assignments: draining, untouched: new Set(['web/a']), engines: { docker: undefined, process: undefined } }),
      'starting',
      'gone',
      undefined,
    ],
    ['draining', at({ assignments: draining }), 'ready', 'draining', undefined],
    [
      'stopped, no unit left',
      at({ assignments: [{ ...plain, desired: 'stopped' }], engines: docker() }),
      'draining',
      'gone',
      undefined,
    ],
    [
      'stopped, the engine is unknown',
      at({
        assignments: [{ ...plain, desired: 'stopped' }],
        engines: { docker: { known: false, reason: 'no' }, process: undefined },
      }),
      'draining',
      'draining',
      undefined,
    ],
    ['gone stays gone', at({}, probe({ ready: true })), 'gone', 'gone', undefined],
    ['draining stays draining', at({}, probe({ ready: true })), 'draining', 'draining', undefined],
  ];
  for (const [name, snapshot, before, state, reason] of table) {
    test(name, () => assert.deepEqual(verdict(snapshot, record(before)), [state, reason]));
  }
  // Callers use a slow instance, so it must have been served.
  const slow = probe({ failures: 3, timeoutMs: 1000, unreadySinceMs: 1 });
  const timeoutOf = (change: Partial<NodeSnapshot>): unknown =>
    wholeVerdict(at(change, slow), record('starting')).reason_details?.['timeout_ms'];
  assert.deepEqual([timeoutOf(meshed), timeoutOf(servedFor('a'))], [undefined, 1000]);
});

test('an app without a port is ready after it has run for a while, and keeps the reason of a crash until then', () => {
  const { protocol: _protocol, ...worker } = assignment('a', {
    mesh: { mode: 'none' },
    health: { type: 'none', interval_s: 2, healthy_after: 3 },
  });
  const after = (ranMs: number, memory: NodeSnapshot['memory'] = new Map()): NodeSnapshot =>
    at({ assignments: [worker], engines: docker(unit('a', { startedAt: shortestDay - ranMs })), memory });
  assert.deepEqual(verdict(after(5999), record('starting')), ['starting', undefined]);
  assert.equal(planAgainInMs(after(5999), localInstancesOf(after(5999))), 1);
  assert.deepEqual(verdict(after(6000), record('starting')), ['ready', undefined]);
  assert.equal(planAgainInMs(after(6000), localInstancesOf(after(6000))), undefined);
  assert.deepEqual(verdict(after(-5000), record('starting')), ['ready', undefined], 'the clock was set back');
  const unchecked = { ...worker, health: { type: 'image' as const } };
  const running = at({ assignments: [unchecked], engines: docker(unit('a', { startedAt: shortestDay - 5000 })) });
  assert.deepEqual(verdict(running, record('starting')), ['ready', undefined], 'its image has no check');
  const reason = reasonOf('exited', { exit_code: 3 });
  const crashed = new Map([['web/a', { crash: { failures: 1, failedAt: 0, retryAt: 0, unit: 'x', reason } }]]);
  assert.deepEqual(verdict(after(1000, crashed), record('unhealthy')), ['unhealthy', 'exited']);
  assert.deepEqual(verdict(after(6000, crashed), record('unhealthy')), ['ready', undefined]);
});

test('in a stack, a container without a check is ready although its main port stays closed, unless all published ports do', () => {
  const own = assignment('a', { mesh: { mode: 'none', every_port: true }, protocol: 'tcp', health: { type: 'image' } });
  const after = (ranMs: number, listening?: number[], assignment = own): NodeSnapshot => {
    const memory = new Map([['web/a', { probe: probe(), ...(listening && { listening }) }]]);
    return at({ assignments: [assignment], engines: docker(unit('a', { startedAt: shortestDay - ranMs })), memory });
  };
  const state = (snapshot: NodeSnapshot): State => verdict(snapshot, record('starting'))[0];
  assert.deepEqual([after(4999, [22]), after(5000, [22]), after(29_999), after(30_000)].map(state), [
    'starting',
    'ready',
    'starting',
    'ready',
  ]);
  assert.equal(planAgainInMs(after(29_999), localInstancesOf(after(29_999))), 1);
  assert.equal(state(after(60_000, [80])), 'starting', 'it listens at its main port, and does not respond');
  for (const other of [{ mesh: { mode: 'none' } }, { health: { type: 'tcp' } }] as const)
    assert.equal(state(after(60_000, [22], { ...own, ...other })), 'starting');
  for (const [listening, publish, expected] of [
    [[22], [{ port: 80 }], 'starting'],
    [undefined, [{ port: 80 }], 'starting'],
    [[22], [{ port: 80 }, { port: 22 }], 'ready'],
    [undefined, [{ port: 80 }, { port: 80, protocol: 'udp' }], 'ready'],
  ] satisfies [number[] | undefined, Publication[], State][])
    assert.equal(state(after(60_000, listening, { ...own, run: { ...own.run, publish } })), expected);
});

describe('a database server without a health check', () => {
  const { protocol: _protocol, ...server } = assignment('a', {
    mesh: { mode: 'none', every_port: true },
    health: { type: 'image' },
    run: { driver: 'docker', image: 'mariadb:11' },
  });
  const data = { id: 'mysql.1', path: '/var/lib/mysql', isStandby: false, isInMemory: false };
  const withSocket = [{ ...data, socketDirectories: ['/run/mysqld'] }];
  const after = (ranMs: number, view: Partial<DatabaseView>, listening?: number[], app: typeof plain = server) => {
    const databases = { inUse: withSocket, older: [], listens: false, isServing: false, ...view };
    const memory = { databases, ...(listening && { listening }), ...(app.protocol && { probe: probe() }) };
    const container = unit('a', { startedAt: shortestDay - ranMs, address: '10.208.0.2' });
    return at({ assignments: [app], engines: docker(container), memory: new Map([['web/a', memory]]) });
  };
  const state = (snapshot: NodeSnapshot): State => verdict(snapshot, record('starting'))[0];
  const listens = { listens: true, isServing: true };

  test('is not ready while the temporary server runs, or the final one opens its files', () => {
    assert.deepEqual(verdict(after(6000, {}), record('starting')), ['starting', undefined]);
    assert.deepEqual(verdict(after(60_000, { isLate: true }), record('starting')), ['starting', 'probe_failed']);
    assert.equal(state(after(60_000, {}, undefined, { ...server, protocol: 'tcp' })), 'starting');
    assert.equal(state(after(60_000, { inUse: [data], isServing: true })), 'starting');
  });

  test('is ready when callers reach its port, also on the host network', () => {
    assert.equal(state(after(6000, listens)), 'starting', 'the port is not reported yet');
    assert.equal(state(after(6000, listens, [3306])), 'ready');
    const onHost: typeof plain = { ...server, mesh: { mode: 'none' }, run: { ...server.run, network: 'host' } };
    assert.equal(state(after(6000, {}, undefined, onHost)), 'starting');
    assert.equal(state(after(6000, listens, undefined, onHost)), 'ready');
  });

  test('is ready with only a Unix socket: at once as the main process, otherwise after five minutes', () => {
    assert.equal(state(after(6000, { isServing: true })), 'ready');
    assert.equal(planAgainInMs(after(299_999, {}), localInstancesOf(after(299_999, {}))), 1);
    assert.equal(state(after(300_000, {})), 'ready');
  });

  test('stays ready if a previous agent has reported that', () => {
    assert.deepEqual(verdict(after(6000, {}), record('ready')), ['ready', undefined]);
  });

  test('does not delay a client from its image, Redis, or a server whose check is disabled', () => {
    for (const change of [
      { run: { ...server.run, args: ['sleep', 'infinity'] } },
      { run: { ...server.run, image: 'redis:7', args: ['--port', '0'] } },
      { health: { type: 'none' as const } },
    ])
      assert.equal(state(after(6000, {}, undefined, { ...server, ...change })), 'ready');
  });
});

test('in a stack, an app that exits with 0 is completed only if it has no port', () => {
  const { protocol: _protocol, ...worker } = assignment('a', { mesh: { mode: 'none', every_port: true } });
  const ended = (assignment: typeof plain): NodeSnapshot =>
    at({ assignments: [assignment], memory: new Map([['web/a', { endedWith: 0 }]]) });
  assert.deepEqual(verdict(ended(worker), record('starting')), ['completed', undefined]);
  assert.deepEqual(verdict(ended({ ...worker, protocol: 'tcp' }), record('starting')), ['unhealthy', 'not_restarted']);
});

test('a start that keeps failing reports its attempts once', () => {
  const attempts = (code: string, failures: number): unknown => {
    const snapshot = at({ engines: docker(), waits: new Map([['instance/web/a', { ...wait(code), failures }]]) });
    return wholeVerdict(snapshot, record('starting')).reason_details?.['attempts'];
  };
  assert.deepEqual(
    [attempts('image_missing', 3), attempts('image_missing', 4), attempts('image_missing', 9)],
    [undefined, 4, 4],
  );
  assert.deepEqual([attempts('process_failed', 9), attempts('engine_unreachable', 9)], [7, undefined]);
});

test('after its node was lost, an instance can be called until its probe has failed often enough', () => {
  const lost = record('unhealthy', reasonFields(reasonOf('node_lost', { node: 'n' })));
  assert.deepEqual(verdict(at({}, probe()), lost), ['unhealthy', 'node_lost']);
  assert.deepEqual(verdict(at({}, probe({ reason: 'no', failures: 3 })), lost), ['unhealthy', 'probe_failed']);
  assert.deepEqual(verdict(at({}, probe({ ready: true })), lost), ['ready', undefined]);
});

test('only an app that was ready, and then did not respond in time, counts as slow', () => {
  for (const [view, slow] of [
    [{ timeoutMs: 2000, unreadySinceMs: 1 }, true],
    [{ timeoutMs: 2000 }, false],
    [{ unreadySinceMs: 1 }, false],
  ] as const) {
    const snapshot = at({}, probe({ reason: 'no', failures: 3, ...view }));
    assert.equal(isSlow(wholeVerdict(snapshot, record('ready'))), slow, JSON.stringify(view));
  }
});

test('a started instance needs its driver to end, even if the agent has forgotten the start', () => {
  const off = at({
    assignments: draining,
    untouched: new Set(['web/a']),
    engines: { docker: undefined, process: undefined },
  });
  assert.deepEqual(
    verdict(off, { ...record('ready'), container_id: 'u-a' }),
    ['draining', 'driver_off'],
    'its record knows that it was started, though the agent has forgotten it',
  );
});

test('a draining task with an unresponsive engine is gone only if it never started', () => {
  const job = { run_id: 'run-1', index: 0, attempt: 1 };
  const silent: Partial<NodeSnapshot> = { engines: { docker: { known: false, reason: 'no' }, process: undefined } };
  const ending = at({ assignments: [{ ...plain, job, desired: 'draining' }], ...silent });
  assert.equal(verdict(ending, record('starting'))[0], 'gone');
  assert.equal(verdict({ ...ending, begun: new Set(['web/a']) }, record('starting'))[0], 'draining');
  assert.equal(verdict(ending, record('starting', { container_id: 'u-a' }))[0], 'draining');
  assert.equal(
    verdict(at({ assignments: [{ ...plain, job }], ...silent }), record('starting'))[0],
    'starting',
    'it is still desired',
  );
});

test('a reason that another version of the agent wrote is kept until another reason applies', () => {
  const engines = { docker: { known: false, reason: 'no' }, process: undefined } as const;
  const previous = [
    { reason: 'port_taken: 10.0.0.1:80 is held by another process' },
    { reason: 'port_lost: port 80 is gone', reason_code: 'port_lost', reason_details: { port: 80 } },
  ];
  for (const reason of previous) {
    const before = record('unhealthy', reason);
    const snapshot = at({ engines });
    const probed = at({}, probe({ ready: true }));
    const after = (now: NodeSnapshot): ServiceInstance => {
      const [work] = localInstancesOf(now);
      assert.ok(work);
      return instanceAfter(before, instanceVerdictOf(now, planNode(now), work, before), undefined, { restarts: 0 });
    };
    assert.deepEqual(after(snapshot), before);
    assert.deepEqual(after(probed), record('ready'));
  }
});

test('law: states only move forward, except ready and unhealthy', async () => {
  const rank: Record<State, number> = { starting: 0, ready: 1, unhealthy: 1, completed: 1, draining: 2, gone: 3 };
  const units = fc.constantFrom(undefined, 'created' as const, 'running' as const, 'exited' as const);
  const states = fc.constantFrom<State>('starting', 'ready', 'unhealthy', 'draining', 'gone');
  const desired = fc.constantFrom('running' as const, 'draining' as const, 'stopped' as const);
  await fc.assert(
    fc.property(
      units,
      states,
      desired,
      fc.boolean(),
      fc.nat(5),
      fc.boolean(),
      (unitState, before, assigned, ready, failures, known) => {
        const found = unitState === undefined ? [] : [unit('a', { state: unitState })];
        const snapshot = at(
          {
            assignments: [{ ...plain, desired: assigned }],
            engines: {
              docker: known ? { known: true, value: found } : { known: false, reason: 'no' },
              process: undefined,
            },
          },
          probe({ ready, failures }),
        );
        const [after] = verdict(snapshot, record(before));
        assert.ok(rank[after] >= rank[before], `${before} to ${after}`);
        if (after === 'starting') assert.equal(before, 'starting');
        if (after === 'gone' && before !== 'gone') assert.ok(known && found.length === 0);
      },
    ),
  );
});

test('an instance is reported if something changed, and at once if the controller waits for a report', () => {
  const before = record('ready', { container_id: 'u-a', started: true, desired: 'running', slot: 2, version: 'v' });
  const ready = { state: 'ready' } as const;
  const facts = { restarts: 0 };
  const why = reasonFields(reasonOf('port_taken', { port: 80 }));
  const reported_at = timestamp(shortestDay);
  const same = instanceAfter(before, ready, unit('a'), facts);
  assert.deepEqual(same, before);
  const report = (after: ServiceInstance, last?: InstanceReport, isAsked = false): InstanceReport | undefined =>
    instanceReport({ before, after, last, isAsked }, shortestDay);
  assert.equal(report(same), undefined, 'the record has this state already');
  const asked = report(same, undefined, true);
  assert.deepEqual(asked, { state: 'ready', container_id: 'u-a', started: true, reported_at });
  assert.equal(report(same, asked, true), undefined, 'it was reported');
  const unhealthy = instanceAfter(before, { state: 'unhealthy', ...why }, unit('a'), { restarts: 1 });
  assert.deepEqual(unhealthy, { ...before, state: 'unhealthy', ...why, restarts: 1 });
  const last = report(unhealthy, asked);
  assert.deepEqual(last, { state: 'unhealthy', ...why, restarts: 1, container_id: 'u-a', started: true, reported_at });
  assert.deepEqual(report(same, last), asked, 'the last report counts, not the record');
});

test('the conditions of a node follow from its snapshot', () => {
  const served = {
    configDigest: '',
    instances: [],
    fingerprintSha256: '',
    trusts: [],
    problems: ['broken file'],
    taken: [],
  };
  const base = nodeState();
  const snapshot = nodeState({
    assignments: [assignment('a')],
    engines: { docker: { known: false, reason: 'no docker', advice: 'Allow it' }, process: undefined },
    waits: new Map([
      ['instance/web/a', wait('disk_full')],
      ['mesh/web', wait('api_denied')],
      ['caddy', wait('caddy_refused')],
      ['process/mesh-agent', wait('process_failed')],
    ]),
    mesh: {
      ...base.mesh,
      served: new Map<string, ServedView>([
        ['web', served],
        ['ingress', { ...served, problems: [], taken: ['127.0.0.1:20005'] }],
      ]),
      certificates: new Map([
        ['web', { fingerprint: 'f', state: 'expired', notAfter: shortestDay, certFile: '', keyFile: '' }],
      ]),
    },
    caddy: { ...base.caddy, mode: 'off', table: { revision: 1, listen: [], routes: [] } },
  });
  const isRefused = nodeConditionsOf(snapshot, planNode(snapshot)).some(({ type }) => type === 'caddy_refused');
  assert.equal(isRefused, false, 'nothing is left for Caddy to accept');
  const found = nodeConditionsOf({ ...snapshot, busy: new Set(['caddy']) }, planNode(snapshot));
  const types = found.map((condition) => condition.type);
  assert.deepEqual(types.sort(), [
    'caddy_off',
    'caddy_refused',
    'certificate_expired',
    'certificate_failed',
    'disk_full',
    'engine_unreachable',
    'sidecar_down',
    'sidecar_problem',
    'sidecar_problem',
  ]);
  assert.deepEqual(found.find(({ reason }) => reason === 'port_taken')?.details, {
    address: '127.0.0.1:20005',
    port: 20_005,
  });
  assert.equal(found.find(({ reason }) => reason === 'engine_unreachable')?.details?.['advice'], 'Allow it');
});

test('an ingress node whose Caddy does not start or keeps exiting reports that, until it has no routes', () => {
  const { caddy } = nodeState();
  const waits = new Map([['caddy', wait('process_failed')]]);
  const reasonsOf = (snapshot: NodeSnapshot): string[] =>
    nodeConditionsOf(snapshot, planNode(snapshot)).map(({ reason }) => reason);
  const absent = {
    ...caddy,
    mode: 'managed',
    process: { known: true, value: { state: 'absent', failures: 0 } },
  } as const;
  assert.deepEqual(
    reasonsOf(nodeState({ waits, caddy: { ...absent, table: { revision: 1, listen: [], routes: [] } } })),
    ['caddy_unreachable'],
  );
  assert.deepEqual(reasonsOf(nodeState({ waits, caddy: absent })), []);
  const exited = (failures: number): NodeSnapshot['caddy'] => ({
    ...absent,
    table: { revision: 1, listen: [], routes: [] },
    running: { known: false, reason: 'refused' },
    process: { known: true, value: { state: 'exited', failures } },
  });
  assert.deepEqual(
    [reasonsOf(nodeState({ caddy: exited(1) })), reasonsOf(nodeState({ caddy: exited(3) }))],
    [[], ['caddy_unreachable']],
  );
});

test('a node reports a required driver that is disabled, and a missing token', () => {
  const off = { docker: undefined, process: undefined };
  const typesOf = (snapshot: NodeSnapshot): string[] =>
    nodeConditionsOf(snapshot, planNode(snapshot)).map(({ type, reason }) => `${type} ${reason}`);
  assert.deepEqual(typesOf(nodeState({ assignments: [plain], engines: off })), ['driver_off driver_off']);
  assert.deepEqual(typesOf(nodeState({ leaving: [plain], engines: off })), ['driver_off driver_off']);
  assert.deepEqual(typesOf(nodeState({ leaving: [plain], untouched: new Set(['web/a']), engines: off })), []);
  assert.deepEqual(typesOf(nodeState({ engines: off })), []);
  const untrusted = nodeState({ assignments: [plain], waits: new Map([['mesh/web', wait('invalid_config')]]) });
  assert.deepEqual(typesOf(untrusted), ['certificate_failed invalid_config']);
});

test('a second writer is reported while it runs, and for a day after it was killed', () => {
  const killed = { container: 'db.taken-over', service: 'shop-db', seen_at: timestamp(shortestDay) };
  const after = (hours: number): string[] => {
    const secondWriters = [
      killed,
      { ...killed, container: 'web-1', service: 'shop-web', problem: 'permission denied' },
    ];
    const snapshot = nodeState({ nowMs: shortestDay + hours * 3_600_000, secondWriters });
    return nodeConditionsOf(snapshot, planNode(snapshot)).map(({ message, type }) => `${type}: ${message}`);
  };
  const [running = '', ended = ''] = after(23);
  assert.match(
    running,
    /^second_writer: the data of shop-web has .*could not kill the container web-1 .*permission denied$/,
  );
  assert.match(ended, /^second_writer_killed: the data of shop-db had .*the container db.taken-over of/);
  assert.deepEqual(after(24), [running]);
});

test('a refused certificate is reported only while its service is assigned to the node', () => {
  const refused = new Map([['mesh/web', wait('api_denied')]]);
  const typesOf = (snapshot: NodeSnapshot): string[] =>
    nodeConditionsOf(snapshot, planNode(snapshot)).map(({ type }) => type);
  assert.deepEqual(typesOf(nodeState({ assignments: [plain], waits: refused })), ['certificate_failed']);
  assert.deepEqual(typesOf(nodeState({ waits: refused })), []);
});

test('a node is reported if something changed, or if its heartbeat is due', () => {
  const facts = { machineId: 'm', hostname: 'h', cpuMillicores: 1000, memoryBytes: 1, conditions: [] };
  const snapshot = nodeState();
  const first = nodeReport(snapshot, {}, facts, false);
  assert.deepEqual(first, {
    machine_id: 'm',
    hostname: 'h',
    drivers: ['docker', 'process'],
    policy: {},
    trusted_cas: [],
    capacity: { cpu_millicores: 1000, memory_bytes: 1 },
    last_heartbeat: timestamp(shortestDay),
  });
  const later = nodeState({ nowMs: shortestDay + 1000 });
  assert.equal(nodeReport(later, first, facts, false), undefined);
  assert.deepEqual(nodeReport(later, first, facts, true), { ...first, last_heartbeat: timestamp(shortestDay + 1000) });
  const address = { recorded: '10.0.0.1', isHere: false, current: '10.0.0.7', mayMove: true };
  assert.deepEqual(nodeReport(later, first, { ...facts, address }, false)?.moved, { from: '10.0.0.1', to: '10.0.0.7' });
  assert.equal(nodeReport(later, first, { ...facts, address: { ...address, mayMove: false } }, false), undefined);
});

test('a node keeps a condition and its time', () => {
  const facts = { machineId: 'm', hostname: 'h', cpuMillicores: 1000, memoryBytes: 1 };
  const full = { type: 'disk_full', reason: 'disk_full', message: 'm' };
  const conditions = [{ ...full, since: '2026-01-01T00:00:00.000Z' }];
  const previous = { conditions };
  assert.deepEqual(nodeReport(nodeState(), previous, { ...facts, conditions: [full] }, true)?.conditions, conditions);
  assert.equal(nodeReport(nodeState(), previous, { ...facts, conditions: [] }, true)?.conditions, undefined);
});
