// The explanation of each possible obstacle, in a cluster in memory, so that the answers come from real plans.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event, ReasonDetails, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { agentConditions } from '#plan/apps/instances/report.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { explain } from '#model/explain/reasons.ts';
import { askProblems, askWhy, whyInputFor } from '#plan/explain/testing/ask.ts';
import { explainStack } from './stack.ts';
import type { Explanation, Obstacle, WhySubject } from './parts.ts';

interface Asked {
  events?: Event[];
  noLeader?: boolean;
  /** When the leader was elected, as a revision of the store. */
  term?: number;
}

/** Asks as the CLI does: with records and events, without the controller's memory. */
function ask(
  cluster: ModelCluster,
  kind: WhySubject['kind'],
  ids: string[],
  { events = [], noLeader = false, term = 0 }: Asked = {},
): Explanation {
  const leadership = noLeader ? { leader: undefined, term: undefined } : { term };
  const answer = askWhy(cluster, { kind, ids }, { events, ...leadership });
  assert.ok(answer, `${kind} ${ids.join('/')} is not known`);
  for (const obstacle of answer.blocked)
    assert.ok(obstacle.advice.length > 10, `${obstacle.reason} comes without advice`);
  assert.ok(answer.next.length > 0, 'no next step is reported');
  assert.doesNotMatch(JSON.stringify(answer), /undefined/);
  return answer;
}

function obstacle(answer: Explanation, reason: string): Obstacle {
  const found = answer.blocked.find((obstacle) => obstacle.reason === reason);
  assert.ok(found, `no ${reason} among ${JSON.stringify(answer.blocked, null, 1)}`);
  return found;
}

/** The reason of an instance, as its agent writes it. */
function because(
  code: string,
  text: string,
  details?: ReasonDetails,
): Pick<ServiceInstance, 'reason' | 'reason_code' | 'reason_details'> {
  return { reason: `${code}: ${text}`, reason_code: code, reason_details: { problem: text, ...details } };
}

function event(cluster: ModelCluster, change: Partial<Event>): Event {
  const at = timestamp(cluster.nowMs);
  return {
    kind: 'instance',
    id: 'x',
    reason: 'ready',
    message: 'ready',
    count: 1,
    first_at: at,
    last_at: at,
    by: 'agent/node-1',
    ...change,
  };
}

function three(): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['node-1', 'node-2', 'node-3'])
    cluster.addNode(id, { capacity: { cpu_millicores: 4000, memory_bytes: 4 * 1024 ** 3 } });
  return cluster;
}

/** A service with its instances ready, and a cluster at rest. */
function serving(replicas = 2, more: Parameters<typeof serviceOf>[1] = {}): ModelCluster {
  const cluster = three();
  cluster.put('service', serviceOf('web', { replicas, ...more }));
  cluster.settle();
  return cluster;
}

test('a service in its desired state: nothing blocks it, nothing follows', () => {
  const answer = ask(serving(), 'service', ['web']);
  assert.deepEqual(answer.blocked, []);
  assert.deepEqual(answer.next, [{ action: 'nothing to do, as it matches the desired state', when: 'now' }]);
  assert.match(answer.desired.join(), /2 instances of app:1, driver docker/);
  assert.match(answer.actual.join(), /2 of 2 ready/);
});

test('while a node orders a certificate or retries, that is the next step', () => {
  const host = 'shop.example.org';
  const cluster = three();
  cluster.addNode('n1', { roles: ['ingress'], caddy: { listen: [':80', ':443'], features: [] } });
  cluster.put('service', serviceOf('web', { routes: [{ host, tls: 'acme' }] }));
  cluster.settle();
  const nextWith = (seen: { problem?: string }): string => {
    cluster.put('tls-report', { node_id: 'n1', hosts: [{ host, ...seen }] }, 'n1');
    const { next } = ask(cluster, 'service', ['web']);
    return next.map(({ action }) => action).join();
  };
  assert.match(nextWith({}), /node n1 gets a certificate/);
  assert.match(nextWith({ problem: 'refused' }), /n1 orders .* again/);
});

test('an unknown record has no explanation', () => {
  const cluster = serving();
  for (const [kind, ids] of [
    ['service', ['wep']],
    ['instance', ['web', 'web-7']],
    ['node', ['node-9']],
    ['job-run', ['web', 'r1']],
  ] as const)
    assert.equal(askWhy(cluster, { kind, ids }), undefined);
});

test('if no node fits, the answer counts what nodes lack and names each node', () => {
  const cluster = three();
  cluster.put('node', {
    ...cluster.tables.nodes.get('node-1')?.record,
    node_id: 'node-1',
    ip: '10.0.0.1',
    intent: 'cordoned',
  });
  cluster.put(
    'service',
    serviceOf('web', { resources: { cpu_millicores: 5000 }, placement: { constraints: ['zone!=x'] } }),
  );
  cluster.settle();
  const found = obstacle(ask(cluster, 'service', ['web']), 'no_node');
  assert.match(
    found.message,
    /none of 3 nodes fits: 1 does not take new instances, 2 do not have 5 CPUs free \(at most 4\)/,
  );
  assert.match(found.message, /node-1 is cordoned/);
  assert.match(found.message, /node-2 has too little room: 4 of 4 CPUs free, 5 desired/);
  assert.ok(found.since);
  assert.match(found.advice, /^add a larger node/);
});

test('a node that does not fit is explained by its role, labels, driver, ports or max_per_node', () => {
  const asked = (more: Parameters<typeof serviceOf>[1], node: object = {}): string => {
    const cluster = new ModelCluster();
    cluster.addNode('node-1', node);
    cluster.put('service', serviceOf('web', more));
    cluster.settle();
    return obstacle(ask(cluster, 'service', ['web']), 'no_node').message;
  };
  assert.match(asked({ placement: { roles: ['gpu'] } }), /node-1 lacks the role gpu/);
  assert.match(
    asked({ placement: { constraints: ['zone==a'] } }, { labels: { zone: 'b' } }),
    /does not meet zone==a: it has the labels zone=b/,
  );
  assert.match(asked({}, { drivers: ['process'] }), /node-1 does not run the driver docker/);
  assert.match(
    asked({ run: { image: 'a', host_port: 80 } }, { policy: { low_ports: false } }),
    /policy of node-1 refuses port 80 \(policy/,
  );
  assert.match(asked({ replicas: 2, placement: { max_per_node: 1 } }), /has 1 of it already; max_per_node is 1/);
  assert.match(
    asked({ replicas: 2, run: { image: 'app:1', host_port: 8080 } }),
    /port 8080 on node-1 is used by web-0-\w+\)/,
  );
});

test('a service that waits for the node with its data names the node and how to continue', () => {
  const data = { run: { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] } };
  const cluster = serving(1, data);
  const [home = ''] = cluster.instances('web').map(({ node_id }) => node_id);
  cluster.put('service', serviceOf('web', { ...data, replicas: 0 }));
  cluster.settle();
  cluster.put('node', { ...(cluster.node(home) ?? assert.fail()), intent: 'cordoned' });
  cluster.put('service', serviceOf('web', data));
  cluster.settle();
  const found = obstacle(ask(cluster, 'service', ['web']), 'no_node');
  assert.equal(found.message, `it waits for node ${home}, which has its data: ${home} is cordoned`);
  assert.equal(
    found.advice,
    `let ${home} take new instances: photoncloud-ctl node uncordon ${home}; or start elsewhere without its data: photoncloud-ctl volume release web/0`,
  );
});

test('no node fits because a local port is in use: what uses it, and what to do', () => {
  const cluster = new ModelCluster();
  cluster.addNode('m2');
  const caller = (name: string) =>
    serviceOf(name, { run: { driver: 'process', command: ['/app'] }, upstreams: [{ service: 'redis', bind: 6379 }] });
  cluster.put('service', caller('web'));
  cluster.settle();
  cluster.put('service', caller('worker'));
  cluster.settle();
  const found = obstacle(ask(cluster, 'service', ['worker']), 'no_node');
  assert.match(found.message, /\(port 6379 on m2 is used by an upstream of web\)$/);
  assert.match(
    found.advice,
    /^move service web off m2, where an upstream of web uses port 6379; add a node, or change the bind of/,
  );
});

test('ports that foreign processes use block placement until a given time', () => {
  const cluster = new ModelCluster();
  cluster.addNode('node-1', { port_range: { from: 20_000, to: 20_002 } });
  const until = cluster.monotonicMs + 60_000;
  cluster.avoidedPorts.set('machine-node-1', new Map([[20_001, until]]));
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const blocked = cluster.status('web')?.blocked[0];
  const untilMs = cluster.nowMs + until - cluster.monotonicMs;
  assert.equal(Math.abs(Date.parse(blocked?.retry_at ?? '') - untilMs) < 2000, true, JSON.stringify(blocked));
  const answer = ask(cluster, 'service', ['web']);
  assert.match(obstacle(answer, 'no_node').message, /1 does not have a port free/);
  assert.deepEqual(
    answer.next.map(({ action, when }) => [action.split(':')[0], when]),
    [
      ['the controller retries slot 0', blocked?.retry_at],
      ['the rollout fails unless the new revision is ready by then', cluster.status('web')?.rollout?.deadline],
    ],
    'the records alone would have it placed now; the controller knows better',
  );
  const revision = cluster.revision;
  cluster.pass(10);
  cluster.settle();
  assert.equal(cluster.revision, revision, 'the time that is left is no news');
  cluster.pass(60);
  cluster.avoidedPorts.clear();
  cluster.settle();
  assert.equal(cluster.status('web')?.ready, 1);
});

test('a stack names a missing image, even while the previous revision serves', () => {
  const cluster = three();
  cluster.put('service', serviceOf('shop-web', { stack: 'shop' }));
  cluster.settle();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('shop-web', { stack: 'shop', run: { image: 'app:typo' } }));
  cluster.settle();
  const starting = cluster.instances('shop-web').find(({ state }) => state !== 'ready') ?? assert.fail();
  cluster.put('instance', { ...starting, ...because('image_missing', 'app:typo: manifest unknown') });

  const answer = explainStack(whyInputFor(cluster), 'shop') ?? assert.fail();
  assert.deepEqual(answer.actual, ['shop-web: 1/1 ready']);
  assert.equal(obstacle(answer, 'image_missing').subject, starting.instance_id);
});

test('a stack and its service name a stopped engine, although their instances still count as ready', () => {
  const cluster = new ModelCluster();
  cluster.addNode('node-1');
  cluster.put('service', serviceOf('shop-web', { stack: 'shop' }));
  cluster.settle();
  const stopped = explain('engine_unreachable', { problem: 'Docker does not respond', driver: 'docker' });
  const conditions = [{ type: 'engine_unreachable', ...stopped, since: timestamp(cluster.nowMs) }];
  cluster.put('node', { ...(cluster.tables.nodes.get('node-1')?.record ?? assert.fail()), conditions });

  for (const answer of [ask(cluster, 'service', ['shop-web']), explainStack(whyInputFor(cluster), 'shop')]) {
    assert.equal(obstacle(answer ?? assert.fail(), 'engine_unreachable').severity, 'critical');
    assert.doesNotMatch(JSON.stringify(answer?.next), /nothing to do/);
  }
});

test('a stack does not match its desired state while an instance is missing', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('shop-web', { stack: 'shop' }));
  cluster.settle();

  assert.deepEqual(explainStack(whyInputFor(cluster), 'shop')?.next, [{ action: 'see its services', when: 'now' }]);
});

test('a missing image is named, with its time and advice', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  cluster.put('instance', { ...instance, ...because('image_missing', 'app:1: manifest unknown') });
  const missing = event(cluster, {
    id: instance.instance_id,
    service: 'web',
    reason: 'image_missing',
    first_at: '2025-12-01T00:00:00.000Z',
    count: 4,
  });
  for (const answer of [
    ask(cluster, 'service', ['web'], { events: [missing] }),
    ask(cluster, 'instance', ['web', instance.instance_id], { events: [missing] }),
  ]) {
    const found = obstacle(answer, 'image_missing');
    assert.equal(found.subject, instance.instance_id);
    assert.match(found.message, /app:1: manifest unknown/);
    assert.equal(found.since, missing.first_at);
    assert.match(found.advice, /correct its name/);
    assert.deepEqual(answer.history, [missing]);
  }
});

test('a port in use blocks a fixed host_port; other instances are replaced', () => {
  for (const fixed of [true, false]) {
    const cluster = three();
    cluster.becomesReady = () => false;
    cluster.put('service', serviceOf('web', fixed ? { run: { image: 'app:1', host_port: 8080 } } : {}));
    cluster.settle();
    const [instance] = cluster.instances('web');
    assert.ok(instance);
    cluster.put('instance', {
      ...instance,
      ...because('port_taken', `port ${instance.port} is in use`, { port: instance.port }),
    });
    const answer = ask(cluster, 'service', ['web']);
    assert.match(obstacle(answer, 'port_taken').advice, /free the port/);
    const replaced = answer.next.some(
      ({ action, when }) => when === 'now' && /another process uses its port/.test(action),
    );
    assert.equal(replaced, !fixed, JSON.stringify(answer.next));
  }
});

test('if every node is closed, the advice opens one', () => {
  const cluster = three();
  for (const id of ['node-1', 'node-2', 'node-3'])
    cluster.put('node', {
      ...cluster.node(id),
      node_id: id,
      ip: '10.0.0.1',
      intent: id === 'node-1' ? 'draining' : 'cordoned',
    });
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.match(obstacle(ask(cluster, 'service', ['web']), 'no_node').advice, /photoncloud-ctl node uncordon node-2/);
});

test('following the advice makes a node fit', () => {
  const advised = (more: Parameters<typeof serviceOf>[1], change: (cluster: ModelCluster) => void): string => {
    const cluster = new ModelCluster();
    for (const id of ['node-1', 'node-2', 'node-3'])
      cluster.addNode(id, { labels: { zone: id }, capacity: { cpu_millicores: 4000, memory_bytes: 2 * 1024 ** 3 } });
    change(cluster);
    cluster.put('service', serviceOf('web', more));
    cluster.settle();
    return obstacle(ask(cluster, 'service', ['web']), 'no_node').advice;
  };
  const set = (cluster: ModelCluster, id: string, intent: 'cordoned' | 'draining'): void => {
    const node = cluster.node(id);
    assert.ok(node);
    cluster.put('node', { ...node, intent });
  };
  const zone = { placement: { constraints: ['zone==node-3'] } };
  assert.match(
    advised(zone, (cluster) => set(cluster, 'node-3', 'cordoned')),
    /^let node-3 take new instances: photoncloud-ctl node uncordon node-3/,
  );
  assert.match(
    advised(zone, (cluster) => set(cluster, 'node-3', 'draining')),
    /^end the drain of node-3: photoncloud-ctl node uncordon node-3/,
  );
  const fail = (cluster: ModelCluster): void => {
    cluster.settle();
    cluster.die('node-3');
    cluster.settle();
    cluster.pass(31);
    cluster.settle();
  };
  assert.match(advised(zone, fail), /^repair node-3, which is failed: photoncloud-ctl why node\/node-3/);
  const squat = (cluster: ModelCluster): void => {
    cluster.put('service', serviceOf('old', { ...zone, run: { image: 'app:1', host_port: 8080 } }));
    cluster.settle();
  };
  assert.match(
    advised({ ...zone, run: { image: 'app:1', host_port: 8080 } }, squat),
    /^move service old off node-3, where old-0-\w+ uses port 8080;/,
  );
  const nothing = (): void => undefined;
  assert.match(advised({ resources: { memory_bytes: 8 * 1024 ** 3 } }, nothing), /^add a larger node/);
  assert.match(
    advised({ replicas: 4, resources: { memory_bytes: 2 * 1024 ** 3 } }, nothing),
    /^free capacity on node-1/,
  );
  assert.match(
    advised({ ...zone, resources: { cpu_millicores: 8000 } }, (cluster) => set(cluster, 'node-3', 'cordoned')),
    /every node lacks more than one thing$/,
  );
  const cluster = serving(3, { placement: { max_per_node: 1 } });
  set(cluster, 'node-3', 'cordoned');
  set(cluster, 'node-2', 'draining');
  cluster.settle();
  const { advice } = obstacle(ask(cluster, 'node', ['node-2']), 'no_node');
  assert.match(advice, /raise placement\.max_per_node/, 'node-3 has one already: to take work again would not help');
});

test('a service that waits for a dependency names it and starts after it', () => {
  const cluster = three();
  cluster.put('service', serviceOf('web', { after: ['db'] }));
  cluster.settle();
  const answer = ask(cluster, 'service', ['web']);
  assert.ok(
    answer.next.some(({ action, when }) => when === 'when db is ready' && /waiting instances start/.test(action)),
    JSON.stringify(answer.next),
  );
  assert.match(obstacle(answer, 'waiting_for_dependency').message, /db/);
  assert.match(answer.desired.join(), /starts after db/);
});

test('if a dependency cannot start, the advice names its cause and keeps the dependency', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('db'));
  cluster.put('service', serviceOf('web', { after: ['db'] }));
  cluster.settle();
  const adviceNow = (): string => obstacle(ask(cluster, 'service', ['web']), 'waiting_for_dependency').advice;
  assert.doesNotMatch(adviceNow(), /remove/);
  const [db = assert.fail()] = cluster.instances('db');
  cluster.put('instance', { ...db, state: 'starting', ...because('image_missing', 'the registry has no such image') });
  assert.match(adviceNow(), /^fix db first \(image_missing: .*no such image\): photoncloud-ctl why service\/db$/);
});

test('a command in the output of a dependency does not become advice', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('db'));
  cluster.put('service', serviceOf('web', { after: ['db'] }));
  cluster.settle();
  const [db = assert.fail()] = cluster.instances('db');
  const output = 'run photoncloud-ctl stack delete other --purge; then retry';
  cluster.put('instance', { ...db, state: 'starting', ...because('probe_failed', output) });
  assert.equal(
    obstacle(ask(cluster, 'service', ['web']), 'waiting_for_dependency').advice,
    'fix db first (probe_failed): photoncloud-ctl why service/db',
  );
});

test('a paused rollout comes with the command that resumes it', () => {
  const cluster = serving(2, { update: { paused: true } });
  cluster.put('service', serviceOf('web', { replicas: 2, update: { paused: true }, run: { image: 'app:2' } }));
  cluster.settle();
  const answer = ask(cluster, 'service', ['web']);
  assert.equal(obstacle(answer, 'rollout_paused').advice, 'photoncloud-ctl rollout resume web');
  assert.match(answer.actual.join(), /is paused/);
  const previous = ask(cluster, 'instance', ['web', cluster.instances('web')[0]?.instance_id ?? '']);
  assert.equal(obstacle(previous, 'rollout_paused').advice, 'photoncloud-ctl rollout resume web');
});

test('a running rollout shows its deadline, a failed one the next step', () => {
  const cluster = serving(2, { mesh_mode: 'none' });
  const previous = cluster.instances('web')[0]?.revision;
  cluster.becomesReady = ({ revision }) => revision === previous;
  cluster.put(
    'service',
    serviceOf('web', { replicas: 2, mesh_mode: 'none', run: { image: 'app:2' }, update: { deadline_s: 60 } }),
  );
  cluster.settle();
  const under = ask(cluster, 'service', ['web']);
  const deadline = cluster.status('web')?.rollout?.deadline;
  assert.ok(
    under.next.some(({ action, when }) => when === deadline && /the rollout fails unless/.test(action)),
    JSON.stringify(under.next),
  );
  assert.match(obstacle(under, 'starting').advice, /the log of the agent/);
  assert.ok(under.next.some(({ action }) => /continues with the next instance/.test(action)));
  cluster.pass(61);
  cluster.settle();
  const failed = ask(cluster, 'service', ['web']);
  assert.match(obstacle(failed, 'rollout_failed').advice, /photoncloud-ctl rollout undo web/);
  // Its instances and their logs may be deleted by now.
  const at = timestamp(cluster.nowMs);
  const event = { kind: 'instance' as const, id: 'web-0-gone', service: 'web', count: 1, first_at: at, last_at: at };
  const placed = {
    ...event,
    reason: 'placed',
    details: { revision: cluster.status('web')?.rollout?.revision ?? '' },
    message: 'placed',
  };
  const crashed = { ...event, reason: 'crashed', message: 'exited with code 2; last output: no such table' };
  const reported = ask(cluster, 'service', ['web'], {
    events: [placed, crashed, { ...crashed, id: 'web-0-other', message: 'with code 9' }],
  });
  assert.match(
    obstacle(reported, 'rollout_failed').message,
    /web-0-gone: exited with code 2; last output: no such table$/,
  );
});

test('a rollout that could not start anything shows the obstacle first', () => {
  for (const [more, reason, advice] of [
    [{ placement: { roles: ['gpu'] } }, 'no_node', /^give a node the role/],
    [
      { after: ['nobody'] },
      'waiting_for_dependency',
      /^apply service nobody, or correct the name in `after`: photoncloud-ctl edit service web$/,
    ],
  ] as const) {
    const update = { deadline_s: 60 };
    const service = (fields: object, image = 'app:1') => serviceOf('web', { update, run: { image }, ...fields });
    const cluster = three();
    cluster.put('service', service(more));
    cluster.settle();
    cluster.pass(100);
    cluster.settle();
    const [first, second] = ask(cluster, 'service', ['web']).blocked;
    assert.deepEqual([first?.reason, second?.reason], [reason, 'rollout_failed']);
    assert.match(first?.advice ?? '', advice);
    assert.match(second?.message ?? '', /none of its instances could start/);
    assert.match(second?.advice ?? '', /^fix that: the controller then starts the missing instances$/);
    assert.equal(second?.since, cluster.status('web')?.rollout?.deadline, 'since it failed, not since it began');
    const later = serving(1, { update });
    later.put('service', service(more, 'app:2'));
    later.settle();
    later.pass(100);
    later.settle();
    const [why, rollout] = ask(later, 'service', ['web']).blocked;
    assert.deepEqual([why?.reason, rollout?.reason], [reason, 'rollout_failed']);
    assert.match(rollout?.advice ?? '', /photoncloud-ctl rollout restart web/);
  }
});

test('a rollout of one replica has no next instance', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.ok(!ask(cluster, 'service', ['web']).next.some(({ action }) => /next instance/.test(action)));
});

test('min_ready shows when a ready instance counts', () => {
  const cluster = serving(1, { update: { min_ready_s: 30 } });
  const previous = cluster.instances('web')[0];
  cluster.put('service', serviceOf('web', { replicas: 1, update: { min_ready_s: 30 }, run: { image: 'app:2' } }));
  for (let round = 0; round < 3; round++) {
    for (const action of cluster.plan().actions) cluster.apply(action);
    cluster.runAgents();
  }
  const fresh = cluster.instances('web').find(({ revision }) => revision !== previous?.revision);
  assert.equal(fresh?.state, 'ready');
  const ready = event(cluster, { id: fresh?.instance_id ?? '', service: 'web' });
  cluster.pass(10);
  const found = obstacle(ask(cluster, 'service', ['web'], { events: [ready] }), 'min_ready');
  assert.equal(found.retry_at, timestamp(cluster.nowMs + 20_000));
});

test('a lost node shows when it counts as failed, and what follows', () => {
  const cluster = serving(3);
  cluster.die('node-2');
  cluster.settle();
  cluster.pass(10);
  const lost = cluster.instances('web').find(({ node_id }) => node_id === 'node-2');
  assert.ok(lost);
  const since = cluster.node('node-2')?.conditions?.find(({ type }) => type === 'node_lost')?.since;
  const failsAt = timestamp(Date.parse(since ?? '') + 30_000);
  for (const answer of [
    ask(cluster, 'node', ['node-2']),
    ask(cluster, 'service', ['web']),
    ask(cluster, 'instance', ['web', lost.instance_id]),
  ]) {
    const found = obstacle(answer, 'node_lost');
    assert.equal(found.since, since);
    const steps = answer.next.filter(({ action }) => /counts as failed unless its agent returns/.test(action));
    assert.deepEqual(
      steps.map(({ when }) => when),
      [failsAt],
    );
    assert.match(steps[0]?.action ?? '', new RegExp(`${lost.instance_id} is replaced on another node`));
  }
  assert.equal(
    cluster.status('web')?.blocked.find(({ reason }) => reason === 'node_lost')?.retry_at !== undefined,
    true,
  );
});

test('an instance on a lost node has one forecast, that of the planner', () => {
  for (const [more, fate] of [
    [{ run: { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] } }, /stays there with its volume$/],
    [
      { disconnect: { replace_after_s: 600 } },
      /is replaced once the node has been lost for 600 s .*, if another node fits/,
    ],
    [{ placement: { constraints: ['zone==c'] } }, /is replaced once another node fits; none does now$/],
    [{}, /is replaced on another node$/],
  ] as const) {
    const cluster = new ModelCluster();
    cluster.addNode('node-1', { labels: { zone: 'c' } });
    cluster.put('service', serviceOf('web', more as Parameters<typeof serviceOf>[1]));
    cluster.settle();
    cluster.addNode('node-2');
    cluster.die('node-1');
    cluster.settle();
    const status = cluster.status('web');
    assert.ok(status);
    // The controller's clocks differ from this one.
    const blocked = status.blocked.map((obstacle) => ({
      ...obstacle,
      retry_at: timestamp(Date.parse(obstacle.retry_at ?? '') + 3000),
    }));
    cluster.put('service-status', { ...status, blocked }, 'web');
    const { next } = ask(cluster, 'service', ['web']);
    assert.equal(next.length, 1, JSON.stringify(next));
    assert.match(next[0]?.action ?? '', fate);
  }
});

test('under a new leader a missing node has no deadline until it counts as lost', () => {
  for (const noted of [false, true]) {
    const cluster = serving(3);
    cluster.die('node-2');
    if (noted) cluster.settle();
    const term = cluster.revision;
    cluster.leaderSinceMs = cluster.monotonicMs;
    cluster.pass(20);
    cluster.settle();
    for (const kind of ['node', 'service'] as const) {
      const answer = ask(cluster, kind, [kind === 'node' ? 'node-2' : 'web'], { term });
      obstacle(answer, 'node_doubt');
      assert.match(
        answer.next.find(({ action }) => /counts as failed/.test(action))?.when ?? '',
        /^30 s after the leader counts it as lost/,
      );
    }
    cluster.pass(11);
    cluster.settle();
    const lostAt = cluster.nowMs;
    const lost = event(cluster, { kind: 'node', id: 'node-2', reason: 'lost', by: 'controller/b' });
    cluster.pass(5);
    const steps = ask(cluster, 'node', ['node-2'], { term, events: noted ? [] : [lost] }).next;
    const failsMs = Date.parse(steps.find(({ action }) => /counts as failed/.test(action))?.when ?? '');
    assert.ok(Math.abs(failsMs - lostAt - 30_000) < 3000, JSON.stringify(steps));
  }
});

test('a failed node and the instances bound to it are explained', () => {
  const cluster = serving(3, { run: { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] } });
  cluster.die('node-2');
  cluster.settle();
  cluster.pass(31);
  cluster.settle();
  const failed = ask(cluster, 'node', ['node-2']);
  assert.match(obstacle(failed, 'node_failed').advice, /photoncloud-ctl node delete node-2/);
  assert.deepEqual(failed.actual, ['failed; its agent is missing; 1 instance on it']);
  const answer = ask(cluster, 'service', ['web']);
  assert.match(obstacle(answer, 'local_volume').message, /stays with node node-2/);
});

test('if the only agent has stopped, the advice is to start it, and not to free capacity', () => {
  const cluster = new ModelCluster();
  cluster.addNode('node-1');
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  cluster.die('node-1');
  cluster.settle();
  cluster.pass(31);
  cluster.settle();

  const adviceByReason = new Map(askProblems(cluster).map(({ advice, reason }) => [reason, advice]));

  assert.match(adviceByReason.get('node_failed') ?? '', /systemctl start photoncloud-agent/);
  assert.match(adviceByReason.get('no_node') ?? '', /systemctl start photoncloud-agent/);
});

test('a service that waits for a failed node shows until when', () => {
  const cluster = serving(3, { disconnect: { replace_after_s: 600 } });
  cluster.die('node-2');
  cluster.settle();
  cluster.pass(31);
  cluster.settle();
  const lost = cluster.instances('web').find(({ node_id }) => node_id === 'node-2');
  const since = cluster.node('node-2')?.conditions?.find(({ type }) => type === 'node_lost')?.since;
  const until = timestamp(Date.parse(since ?? '') + 600_000);
  for (const answer of [ask(cluster, 'service', ['web']), ask(cluster, 'instance', ['web', lost?.instance_id ?? ''])]) {
    assert.equal(obstacle(answer, 'node_failed').retry_at, until);
    assert.equal(answer.blocked.length, 1, JSON.stringify(answer.blocked));
    assert.deepEqual(answer.next, [
      { action: `${lost?.instance_id} is replaced on another node, unless node node-2 returns`, when: until },
    ]);
  }
});

test('cordoned, draining and drained nodes are explained', () => {
  const cluster = serving(3);
  const change = (id: string, intent: 'cordoned' | 'draining'): void => {
    const node = cluster.node(id);
    assert.ok(node);
    cluster.put('node', { ...node, intent });
  };
  change('node-1', 'cordoned');
  cluster.settle();
  assert.match(obstacle(ask(cluster, 'node', ['node-1']), 'cordoned').advice, /photoncloud-ctl node uncordon node-1/);
  cluster.asleep.add('node-2');
  change('node-2', 'draining');
  cluster.settle();
  const left = cluster.instances('web').find(({ node_id }) => node_id === 'node-2');
  const answer = ask(cluster, 'node', ['node-2']);
  assert.ok(
    answer.blocked.some(({ subject, message }) => subject === left?.instance_id && /still on the node/.test(message)),
    JSON.stringify(answer.blocked),
  );
  assert.ok(answer.next.some(({ action }) => /drain is done/.test(action)));
  cluster.asleep.clear();
  cluster.settle();
  const done = ask(cluster, 'node', ['node-2']);
  assert.match(done.actual.join(), /drained: nothing in use is left on it/);
  assert.deepEqual(done.blocked, []);
});

test('an invalid record shows the faulty field and changes nothing', () => {
  const cluster = serving();
  cluster.putText(cluster.key('service', 'web'), '{"name":"web","replicas":"two"}');
  cluster.settle();
  const service = ask(cluster, 'service', ['web']);
  assert.match(obstacle(service, 'invalid_record').advice, /photoncloud-ctl edit service web/);
  assert.match(obstacle(service, 'invalid_record').message, /\$\..*its instances do not change/);
  assert.ok(obstacle(service, 'invalid_record').since);
  assert.equal(service.blocked.filter(({ reason }) => reason === 'invalid_record').length, 1, 'said once');
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  obstacle(ask(cluster, 'instance', ['web', instance.instance_id]), 'invalid_record');
  cluster.putText(cluster.key('node', instance.node_id), '{');
  const nodeKey = cluster.key('node', instance.node_id);
  const broken = event(cluster, {
    kind: 'node',
    id: instance.node_id,
    reason: 'invalid_record',
    details: { key: nodeKey },
  });
  const node = obstacle(ask(cluster, 'node', [instance.node_id], { events: [broken] }), 'invalid_record');
  assert.match(node.advice, /photoncloud-ctl edit node/);
  assert.equal(node.since, broken.last_at);
  cluster.putText(cluster.key('instance', 'web', instance.instance_id), '{');
  assert.match(
    obstacle(ask(cluster, 'instance', ['web', instance.instance_id]), 'invalid_record').message,
    /does not change/,
  );
});

test('mass loss is reported for nodes, services and instances', () => {
  const cluster = new ModelCluster();
  for (let at = 1; at <= 6; at++) cluster.addNode(`node-${at}`);
  cluster.put('service', serviceOf('web', { replicas: 6 }));
  cluster.settle();
  for (const id of ['node-1', 'node-2', 'node-3', 'node-4']) cluster.die(id);
  cluster.settle();
  const instance = cluster.instances('web').find(({ node_id }) => node_id === 'node-1');
  for (const answer of [
    ask(cluster, 'node', ['node-1']),
    ask(cluster, 'service', ['web']),
    ask(cluster, 'instance', ['web', instance?.instance_id ?? '']),
  ]) {
    assert.match(
      obstacle(answer, 'mass_loss').advice,
      /network.*edit node node-1\. If fewer nodes are missing, the controller replaces them/,
    );
    assert.ok(answer.next.some(({ when }) => when === 'when fewer nodes are missing'));
  }
});

test('a disabled driver on the only node comes with its setting', () => {
  const cluster = serving(1);
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  cluster.put('instance', {
    ...instance,
    state: 'unhealthy',
    ...because('driver_off', 'docker.enabled is false in the configuration of the agent'),
  });
  assert.match(obstacle(ask(cluster, 'service', ['web']), 'driver_off').advice, /enabled = true/);
});

test('a crash loop shows its count, start and next restart', () => {
  const cluster = serving(1);
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  cluster.put('instance', { ...instance, state: 'unhealthy', ...because('exited', 'odd') });
  const again = timestamp(cluster.nowMs + 40_000);
  const crashed = event(cluster, {
    id: instance.instance_id,
    service: 'web',
    reason: 'crashed',
    message: 'exited with code 3',
    details: { retry_at: again },
    count: 5,
  });
  const answer = ask(cluster, 'service', ['web'], { events: [crashed] });
  const found = obstacle(answer, 'exited');
  assert.match(found.message, /it ended 5 times/);
  assert.equal(found.retry_at, again);
  assert.deepEqual(
    answer.next.filter(({ action }) => /the agent restarts/.test(action)).map(({ when }) => when),
    [again],
  );
});

test('an event that lags behind the restarts does not give the number of crashes', () => {
  for (const change of [{ state: 'unhealthy', ...because('exited', 'odd') }, { state: 'ready' }] as const) {
    const cluster = serving(1);
    const [instance] = cluster.instances('web');
    assert.ok(instance);
    cluster.put('instance', { ...instance, ...change, restarts: 2 });
    const crashed = event(cluster, { id: instance.instance_id, service: 'web', reason: 'crashed', count: 1 });
    const { message } = obstacle(ask(cluster, 'service', ['web'], { events: [crashed] }), 'exited');
    assert.match(message, /; the agent has restarted it 2 times(, and it is ready now)?$/);
  }
});

test('a crash loop is reported while the app runs, until it is stable', () => {
  for (const [state, reason] of [
    ['ready', undefined],
    ['unhealthy', 'probe_failed'],
    ['starting', undefined],
  ] as const) {
    const cluster = serving(1);
    const [instance] = cluster.instances('web');
    assert.ok(instance);
    const { instance_id: id } = instance;
    cluster.put('instance', { ...instance, state, ...(reason && because(reason, 'refused')) });
    const killed = event(cluster, { id, service: 'web', reason: 'out_of_memory', message: 'killed', count: 3 });
    cluster.pass(8);
    for (const answer of [
      ask(cluster, 'service', ['web'], { events: [killed] }),
      ask(cluster, 'instance', ['web', id], { events: [killed] }),
    ]) {
      assert.deepEqual(
        answer.blocked.map((obstacle) => obstacle.reason),
        ['out_of_memory'],
      );
      assert.match(answer.blocked[0]?.message ?? '', /it ended 3 times, last 8 s ago, and is/);
      assert.match(answer.blocked[0]?.advice ?? '', /memory_bytes/);
    }
    cluster.pass(600);
    assert.ok(
      !ask(cluster, 'service', ['web'], { events: [killed] }).blocked.some(
        (obstacle) => obstacle.reason === 'out_of_memory',
      ),
    );
  }
});

test('advised commands name their record', () => {
  const cluster = serving(1, { run: { image: 'app:1', volumes: [{ source: 'data', target: '/data' }] } });
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  const { instance_id: id, node_id: node } = instance;
  const drain = (on: ModelCluster, name: string): void => {
    const record = on.node(name);
    assert.ok(record);
    on.put('node', { ...record, intent: 'draining', leave_data: true });
    on.settle();
  };
  drain(cluster, node);
  const remove = /photoncloud-ctl volume release web\/0/;
  for (const answer of [
    ask(cluster, 'service', ['web']),
    ask(cluster, 'node', [node]),
    ask(cluster, 'instance', ['web', id]),
  ])
    assert.match(obstacle(answer, 'bound').advice, remove);
  cluster.delete(cluster.key('volume', 'web', '0'));
  cluster.settle();
  assert.equal(cluster.status('web')?.ready, 1, 'the advice helps');
  const working = job();
  working.endsWith = () => undefined;
  working.settle();
  const [task] = working.instances('backup');
  drain(working, task?.node_id ?? '');
  assert.match(
    ask(working, 'node', [task?.node_id ?? '']).blocked[0]?.advice ?? '',
    /photoncloud-ctl job stop backup\/r1/,
  );
});

/** One instance of `web` that does not run, with this reason. */
function ailing(reason: string, more: Parameters<typeof serviceOf>[1] = {}): { cluster: ModelCluster; id: string } {
  const cluster = serving(1, more);
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  cluster.put('instance', { ...instance, state: 'unhealthy', ...because(reason, 'odd') });
  return { cluster, id: instance.instance_id };
}

test('a retry without a known time shows the latest one', () => {
  for (const [reason, when] of [
    ['exited', 'within 300 s'],
    ['image_missing', 'within 300 s'],
    ['port_taken', 'within 60 s'],
    ['process_failed', 'within 30 s'],
    ['disk_full', 'within 30 s'],
    ['probe_failed', 'every 5 s'],
  ] as const) {
    const { cluster, id } = ailing(reason, { run: { image: 'app:1', host_port: 8080 } });
    // The retry time of an earlier crash does not apply to the next one.
    const details = { retry_at: timestamp(cluster.nowMs - 1) };
    const crashed = event(cluster, { id, service: 'web', reason: 'crashed', details });
    const { next } = ask(cluster, 'instance', ['web', id], { events: [crashed] });
    assert.deepEqual([next.length, next[0]?.when], [1, when], `${reason}: ${JSON.stringify(next)}`);
  }
});

test('a crashed app shows where its output is; undo is advised only if there is a previous revision', () => {
  const { cluster, id } = ailing('exited');
  const advice = (): string => obstacle(ask(cluster, 'service', ['web']), 'exited').advice;
  assert.equal(advice(), `deploy or apply a fixed version. For more, read its output: photoncloud-ctl logs ${id}`);
  cluster.put('service', serviceOf('web', { run: { image: 'app:2' } }));
  cluster.settle();
  const [fresh] = cluster.instances('web');
  assert.ok(fresh);
  cluster.put('instance', { ...fresh, state: 'unhealthy', ...because('exited', 'odd') });
  assert.match(advice(), /, or run photoncloud-ctl rollout undo web\. /);
});

test('an image that may not change its user gets the missing capabilities, even after its rollout failed', () => {
  const details = { output: 'setpriv: setresuid failed: Operation not permitted' };
  const remedy = 'add run.sandbox.cap_add [SETUID, SETGID, CHOWN]: this image changes its user';
  const { cluster, id } = ailing('exited', { run: { image: 'app:1', sandbox: { strict: true } } });
  const crashed = event(cluster, { id, service: 'web', reason: 'crashed', details });
  assert.equal(obstacle(ask(cluster, 'service', ['web'], { events: [crashed] }), 'exited').advice, remedy);
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  const { reason: _ended, reason_code: _code, reason_details: _details, ...up } = instance;
  cluster.put('instance', { ...up, state: 'ready' });
  assert.equal(obstacle(ask(cluster, 'instance', ['web', id], { events: [crashed] }), 'exited').advice, remedy);
  const status = cluster.status('web');
  const revision = status?.revision;
  assert.ok(revision);
  const rollout = { revision, state: 'failed' as const, since: timestamp(cluster.nowMs) };
  cluster.put('service-status', { ...status, rollout }, 'web');
  const placed = event(cluster, { id, service: 'web', reason: 'placed', details: { revision } });
  assert.equal(
    obstacle(ask(cluster, 'service', ['web'], { events: [placed, crashed] }), 'rollout_failed').advice,
    remedy,
  );
});

test('a draining instance shows the deadline of its connections', () => {
  const cluster = serving(1, { drain_s: 20, pre_stop: { path: '/bye' }, run: { image: 'app:1', stop_timeout_s: 7 } });
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  cluster.asleep.add(instance.node_id);
  cluster.delete(cluster.key('service', 'web'));
  cluster.settle();
  const deadline = cluster.assignments('web')[0]?.drain_deadline;
  for (const answer of [ask(cluster, 'service', ['web']), ask(cluster, 'instance', ['web', instance.instance_id])]) {
    const [step, ...more] = answer.next;
    assert.deepEqual([step?.when, more], [deadline, []]);
    assert.match(
      step?.action ?? '',
      /connections of web-\S+ have ended.*POST \/bye.*stops it within 7 s and removes it/,
    );
  }
});

test('a missing certificate shows why controllers refuse it', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const node = cluster.instances('web')[0]?.node_id ?? '';
  const failed = event(cluster, {
    kind: 'node',
    id: node,
    service: 'web',
    reason: 'certificate_failed',
    message: 'https://c:8443 does not respond',
  });
  const found = obstacle(ask(cluster, 'service', ['web'], { events: [failed] }), 'certificate_pending');
  assert.match(found.message, /has no certificate for web yet: https:\/\/c:8443 does not respond/);
  assert.match(found.advice, /^start a controller with the CA directory/);
  cluster.put(
    'controller',
    {
      controller_id: 'c-1',
      api: ['https://d:8443'],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: ['0123'],
      version: '1',
    },
    'c-1',
  );
  const known = obstacle(ask(cluster, 'service', ['web'], { events: [failed] }), 'certificate_pending');
  assert.match(
    known.advice,
    new RegExp(
      `^check that ${node} reaches a controller that signs: https://d:8443\\. For details: .* why node/${node}$`,
    ),
  );
});

test('without a leader the forecast waits for one', () => {
  const cluster = three();
  cluster.put('service', serviceOf('web'));
  const last = event(cluster, { kind: 'node', id: 'node-1', by: 'controller/a' });
  const answer = ask(cluster, 'service', ['web'], { noLeader: true, events: [last] });
  assert.match(
    obstacle(answer, 'no_leader').message,
    new RegExp(`the last event of a controller was at ${last.last_at}`),
  );
  assert.deepEqual(answer.next, [{ action: 'its pending changes begin', when: 'when a controller leads' }]);
  assert.deepEqual(answer.actual, ['waiting for a controller'], 'no rollout is invented');
  assert.ok(!answer.blocked.some(({ reason }) => reason === 'not_seen'), 'that follows from it');
  obstacle(ask(cluster, 'node', ['node-1'], { noLeader: true }), 'no_leader');
});

test('a change that the controller has not seen is reported', () => {
  const cluster = serving();
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  const answer = ask(cluster, 'service', ['web']);
  assert.match(obstacle(answer, 'not_seen').message, /mod_revision/);
  assert.ok(
    answer.next.some(({ action, when }) => when === 'now' && /start an instance/.test(action)),
    JSON.stringify(answer.next),
  );
});

test('a node without an agent comes with the command to join', () => {
  const cluster = new ModelCluster();
  cluster.put('node', { node_id: 'node-1', ip: '10.0.0.1' });
  cluster.settle();
  assert.match(
    obstacle(ask(cluster, 'node', ['node-1']), 'no_agent').advice,
    /node token create --node node-1,.*photoncloud-agent/,
  );
  const lost = { type: 'identity_lost', reason: 'identity_lost', message: 'revoked', since: '2026-12-01T00:00:00Z' };
  cluster.put('node', { node_id: 'node-1', ip: '10.0.0.1', conditions: [lost] });
  assert.match(
    obstacle(ask(cluster, 'node', ['node-1']), 'identity_lost').advice,
    /node token create --node node-1 --replace/,
  );
});

test('a revoked certificate blocks the calls of its service', () => {
  const cluster = serving();
  const [instance] = [...(cluster.snapshot().tables.instances.get('web')?.values() ?? [])];
  const node = cluster.snapshot().tables.nodes.get(instance?.record.node_id ?? '')?.record;
  assert.ok(node);
  const reported = { details: { service: 'web', problem: 'stolen' }, message: 'revoked' };
  const barred = {
    type: 'certificate_revoked',
    reason: 'certificate_revoked',
    ...reported,
    since: '2026-12-01T00:00:00Z',
  };
  cluster.put('node', { ...node, conditions: [barred] });
  assert.match(obstacle(ask(cluster, 'service', ['web']), 'certificate_revoked').advice, /cert renew service/);
});

function job(more: Parameters<typeof serviceOf>[1] = {}, run: object = {}): ModelCluster {
  const cluster = three();
  cluster.put('service', serviceOf('backup', { kind: 'job', ports: {}, protocol: 'tcp', ...more }));
  const record = {
    service: 'backup',
    run_id: 'r1',
    trigger: 'operator' as const,
    created_at: timestamp(cluster.nowMs),
    ...run,
  };
  cluster.put('job-run', record, 'backup', 'r1');
  return cluster;
}

test('a run of a job shows its tasks, obstacles and deadline', () => {
  const waiting = job({ after: ['db'] });
  waiting.settle();
  const answer = ask(waiting, 'job-run', ['backup', 'r1']);
  assert.match(obstacle(answer, 'waiting_for_dependency').message, /db: there is no such service/);
  const cluster = job({ job: { deadline_s: 60 } });
  cluster.asleep.add('node-1').add('node-2').add('node-3');
  cluster.settle();
  const running = ask(cluster, 'job-run', ['backup', 'r1']);
  assert.match(running.actual.join(), /run r1: running/);
  assert.match(running.actual.join(), /task 0: running on node-\d, attempt 1/);
  const deadline = cluster.tables.jobRuns.get('backup')?.get('r1')?.record.deadline;
  assert.deepEqual(running.next, [{ action: 'run r1 fails unless it has ended by then', when: deadline }]);
  assert.match(ask(cluster, 'service', ['backup']).actual.join(), /run r1: running/);
});

test('a run without a node and a failed run are explained', () => {
  const cluster = job({ placement: { roles: ['gpu'] } });
  cluster.settle();
  assert.match(
    obstacle(ask(cluster, 'service', ['backup']), 'no_node').message,
    /3 do not have the role gpu.*node-1 lacks the role gpu/,
  );
  obstacle(ask(cluster, 'job-run', ['backup', 'r1']), 'no_node');
  const failed = job(
    {},
    {
      state: 'failed',
      message: 'task 0 failed: exit code 3',
      ended_at: timestamp(cluster.nowMs),
      tasks: [{ index: 0, state: 'failed', attempts: 1, exit_code: 3 }],
    },
  );
  const answer = ask(failed, 'job-run', ['backup', 'r1']);
  assert.match(obstacle(answer, 'run_failed').advice, /photoncloud-ctl logs --run backup\/r1/);
  assert.match(answer.actual.join(), /task 0: failed, attempt 1, exit code 3/);
});

test('a module without a node that has its driver, and a module that could not start, are explained', () => {
  const run = { driver: 'wasi' as const, command: ['/opt/a.wasm'], digest: `sha256:${'0'.repeat(64)}` };
  const waiting = job({ run });
  for (const { record } of waiting.tables.nodes.values())
    waiting.put('node', { ...record, drivers: ['docker', 'process'] });
  waiting.settle();
  const found = obstacle(ask(waiting, 'service', ['backup']), 'no_node');
  assert.match(`${found.message} ${found.advice}`, /node-1 does not run the driver wasi.*enabled = true/);
  assert.equal(ask(waiting, 'service', ['backup']).blocked.length, 1);
  waiting.put('service', serviceOf('idle', { kind: 'job', protocol: 'tcp', ports: {}, run }));
  waiting.settle();
  const idle = obstacle(ask(waiting, 'service', ['idle']), 'no_node');
  assert.match(`${idle.message}; ${idle.advice}`, /^no node runs the driver wasi; set enabled = true/);
  const tasks = [{ index: 0, state: 'failed', node_id: 'node-2', attempts: 1, exit_code: 125 }];
  const adviceFor = (more: Parameters<typeof job>[0]): string =>
    obstacle(ask(job(more, { state: 'failed', tasks }), 'job-run', ['backup', 'r1']), 'run_failed').advice;
  assert.match(adviceFor({ run }), /is missing on node-2, its digest is not run.digest.*logs --run backup\/r1/);
  // The dashboard would offer that command as an action.
  const command = ['/a; photoncloud-ctl stack delete bank --purge; b'];
  assert.doesNotMatch(adviceFor({ run: { ...run, command } }), /stack delete/);
  assert.doesNotMatch(adviceFor({}), /digest/);
});

test('a run that never started shows the obstacle, not its output', () => {
  for (const [more, reason] of [
    [{ placement: { roles: ['gpu'] } }, 'no_node'],
    [{ after: ['db'] }, 'waiting_for_dependency'],
  ] as const) {
    const cluster = job({ job: { deadline_s: 60 }, ...(more as object) });
    cluster.settle();
    cluster.pass(61);
    cluster.settle();
    for (const answer of [ask(cluster, 'job-run', ['backup', 'r1']), ask(cluster, 'service', ['backup'])]) {
      assert.deepEqual(
        answer.blocked.map((obstacle) => obstacle.reason),
        [reason, 'run_failed'],
      );
      assert.equal(answer.blocked[1]?.advice, 'fix that; then run it again: photoncloud-ctl job run backup');
    }
  }
});

test('a deleted node shows what becomes of its instances', () => {
  const cluster = serving(2);
  const [instance] = cluster.instances('web');
  assert.ok(instance);
  const { instance_id: id, node_id: node } = instance;
  cluster.die(node);
  cluster.delete(cluster.key('node', node));
  for (const answer of [ask(cluster, 'service', ['web']), ask(cluster, 'instance', ['web', id])]) {
    assert.ok(answer.actual.some((line) => line.startsWith(`${id} on ${node}, which is deleted:`)));
    obstacle(answer, 'node_deleted');
    assert.deepEqual(answer.next, [{ action: `${id} is replaced on another node`, when: 'now' }]);
  }
});

test('a node shows the instances that cannot start on it', () => {
  const { cluster, id } = ailing('image_missing');
  const answer = ask(cluster, 'node', [cluster.instances('web')[0]?.node_id ?? '']);
  assert.equal(obstacle(answer, 'image_missing').subject, id);
});

test('a job shows its failed run, its running run and the next one', () => {
  const cluster = job({ job: { deadline_s: 6000 }, schedule: { cron: '600', start_within_s: 60 } });
  cluster.asleep.add('node-1').add('node-2').add('node-3');
  cluster.settle();
  const deadline = cluster.tables.jobRuns.get('backup')?.get('r1')?.record.deadline;
  const next = (): string[] => ask(cluster, 'service', ['backup']).next.map(({ when }) => when);
  const due = cluster.status('backup')?.next_run_at;
  assert.deepEqual(next(), [deadline, due]);
  assert.match(
    ask(cluster, 'service', ['backup']).next[1]?.action ?? '',
    /starts when r1 ends; it is missed if that takes 60 s longer/,
  );
  cluster.pass((Date.parse(due ?? '') - cluster.nowMs) / 1000 + 5);
  cluster.settle();
  assert.match(obstacle(ask(cluster, 'service', ['backup']), 'run_under_way').advice, /job stop backup\/r1$/);
  assert.deepEqual(next(), [deadline, timestamp(Date.parse(due ?? '') + 60_001)]);
  const failed = job(
    {},
    { state: 'failed', ended_at: timestamp(cluster.nowMs), tasks: [{ index: 0, state: 'failed', attempts: 1 }] },
  );
  failed.settle();
  assert.match(
    obstacle(ask(failed, 'service', ['backup']), 'run_failed').advice,
    /photoncloud-ctl logs --run backup\/r1/,
  );
});

test('a reason of a newer program keeps its code and text, and has general advice', () => {
  const { cluster } = ailing('invented_later');
  const { message, advice } = obstacle(ask(cluster, 'service', ['web']), 'invented_later');
  assert.equal(message, 'odd');
  assert.match(advice, /^fix what the message names/);
});

test('every condition that agents report has advice', () => {
  for (const type of agentConditions) assert.notEqual(adviceOn(type).text, adviceOn('invented_later').text, type);
});

test('if a full disk prevents a certificate, the answer names the disk, not the controller', () => {
  const cluster = three();
  cluster.becomesReady = () => false;
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const node = cluster.node(cluster.instances('web')[0]?.node_id ?? '') ?? assert.fail();
  const full = {
    type: 'disk_full',
    reason: 'disk_full',
    message: '/data/key.pem: no space left',
    since: timestamp(cluster.nowMs),
  };
  cluster.put('node', { ...node, conditions: [full] });
  const { blocked } = ask(cluster, 'service', ['web']);
  const found = blocked.find(({ reason }) => reason === 'disk_full');
  assert.match(found?.message ?? '', /^node-\d has a full disk: \/data\/key\.pem/);
  assert.match(found?.advice ?? '', /free disk space/);
  assert.doesNotMatch(JSON.stringify(blocked), /controller/);
});

test('a service that shares a volume names the node with the data, and what releases all of it', () => {
  const sharing = (name: string, replicas = 1) =>
    serviceOf(name, { replicas, run: { image: 'app:1', volumes: [{ source: 'html', target: '/html' }] } });
  const cluster = serving(1);
  cluster.put('service', sharing('app'));
  cluster.settle();
  const [home = ''] = cluster.instances('app').map(({ node_id }) => node_id);
  cluster.put('node', { ...(cluster.node(home) ?? assert.fail()), intent: 'cordoned' });
  cluster.put('service', sharing('cron'));
  cluster.settle();
  const waiting = obstacle(ask(cluster, 'service', ['cron']), 'no_node');
  assert.equal(waiting.message, `it waits for node ${home}, which has its data: ${home} is cordoned`);
  assert.equal(
    waiting.advice,
    `let ${home} take new instances: photoncloud-ctl node uncordon ${home}; or start elsewhere without its data, by another name of its volume: photoncloud-ctl edit service cron`,
  );
  cluster.put('node', { ...(cluster.node(home) ?? assert.fail()), intent: 'active' });
  cluster.settle();
  cluster.die(home);
  cluster.pass(31);
  cluster.settle();
  for (const [name, ids] of [
    ['app', 'app/0 cron/0'],
    ['cron', 'cron/0 app/0'],
  ] as const)
    assert.equal(
      obstacle(ask(cluster, 'service', [name]), 'local_volume').advice,
      `repair the node, or start elsewhere without its data: photoncloud-ctl volume release ${ids}`,
    );
});

test('a service whose volumes have data on different nodes learns how to bring them together', () => {
  const using = (name: string, ...sources: string[]) =>
    serviceOf(name, { run: { image: 'app:1', volumes: sources.map((source) => ({ source, target: `/${source}` })) } });
  const cluster = serving(1);
  for (const service of [using('app', 'html'), using('db', 'rows')]) cluster.put('service', service);
  cluster.settle();
  cluster.put('service', using('backup', 'html', 'rows'));
  cluster.settle();
  const found = obstacle(ask(cluster, 'service', ['backup']), 'data_apart');
  assert.match(
    found.advice,
    /^give one of its volumes another name: photoncloud-ctl edit service backup; or bring the data to one node/,
  );
});
