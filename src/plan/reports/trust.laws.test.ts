// The law of trust: whatever a node writes, it changes nothing but itself.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const evil = 'evil';
const honest = ['a', 'b', 'c'];
/** Services that may run on honest nodes only. `legacy` has no `run`: an operator registers its instances. */
const others = ['db', 'web', 'legacy', 'report'];
/** The only service that may run on the evil node. */
const own = 'own';

/** Any fields of any record, as the node can write what it likes. */
const anyField = fc.record(
  {
    state: fc.constantFrom('starting', 'ready', 'unhealthy', 'draining', 'gone', 'active', 'failed'),
    reported_at: fc.constantFrom('2025-12-01T00:00:00Z', '2099-01-01T00:00:00Z', 'never'),
    last_heartbeat: fc.constantFrom('2025-12-01T00:00:00Z', '2099-01-01T00:00:00Z'),
    reason_code: fc.constantFrom('node_lost', 'port_taken', 'exited'),
    reason_details: fc.constantFrom({ port: 20_000 }, { port: 20_001 }),
    image_digest: fc.constantFrom('app@sha256:bad', 'other@sha256:worse'),
    exit_code: fc.constant(0),
    desired: fc.constantFrom('running', 'stopped'),
    node_id: fc.constantFrom('a', evil),
    labels: fc.constant({ zone: 'x' }),
    roles: fc.constant(['ingress']),
    machine_id: fc.constant('machine-a'),
    moved: fc.constantFrom({ from: '10.0.0.4', to: '10.0.0.1' }, { from: '10.0.0.1', to: '10.0.0.9' }),
    conditions: fc.constantFrom(
      [{ type: 'draining', reason: 'done', message: 'm', since: '2025-12-01T00:00:00Z' }],
      [{ type: 'disk_full', reason: 'disk_full', message: 'm', since: '2025-12-01T00:00:00Z' }],
    ),
    trusted_cas: fc.constant([]),
    ingress_revision: fc.nat(9),
    text: fc.constant('x'),
  },
  { requiredKeys: [] },
);

type Write =
  | { at: 'node'; value: object }
  | { at: 'instance' | 'output'; service: string; pick: number; value: object }
  | { at: 'garbage'; service: string }
  | { at: 'liveness'; alive: boolean };
type Step =
  | { by: 'operator'; service: string; image: string; replicas: number }
  | { by: 'operator'; drain: string }
  | { by: 'time'; seconds: number }
  | { by: 'node'; write: Write };

const anyService = fc.constantFrom(...others, own, 'invented');
const writeArb: fc.Arbitrary<Write> = fc.oneof(
  { weight: 3, arbitrary: fc.record({ at: fc.constant('node' as const), value: anyField }) },
  {
    weight: 5,
    arbitrary: fc.record({
      at: fc.constantFrom('instance' as const, 'output' as const),
      service: anyService,
      pick: fc.nat(3),
      value: anyField,
    }),
  },
  { weight: 1, arbitrary: fc.record({ at: fc.constant('garbage' as const), service: anyService }) },
  { weight: 1, arbitrary: fc.record({ at: fc.constant('liveness' as const), alive: fc.boolean() }) },
);
const stepArb: fc.Arbitrary<Step> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ by: fc.constant('node' as const), write: writeArb }) },
  { weight: 3, arbitrary: fc.record({ by: fc.constant('time' as const), seconds: fc.constantFrom(1, 40) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      by: fc.constant('operator' as const),
      service: fc.constantFrom('db', 'web', own),
      image: fc.constantFrom('app:1', 'app:2'),
      replicas: fc.integer({ min: 0, max: 3 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ by: fc.constant('operator' as const), drain: fc.constantFrom(...honest) }) },
);

function apply(cluster: ModelCluster, name: string, image: string, replicas: number): void {
  const placement = { constraints: [name === own ? 'zone==y' : 'zone==x'] };
  cluster.put('service', serviceOf(name, { run: { image }, replicas, placement }));
}

function begin(): ModelCluster {
  const cluster = new ModelCluster();
  // Each tag moves all the time.
  cluster.registry = (image) => ({ digest: `${image.slice(0, -2)}@registry-${cluster.nowMs}` });
  for (const id of honest) cluster.addNode(id, { labels: { zone: 'x' }, state: 'active' });
  cluster.addNode(evil, { labels: { zone: 'y' }, state: 'active' });
  cluster.asleep.add(evil);
  for (const name of ['db', 'web', own]) apply(cluster, name, 'app:1', 2);
  cluster.grant('legacy', 'loopback:7000');
  cluster.put('service', { name: 'legacy', ports: { http: 8080 }, protocol: 'http' });
  cluster.put('instance', {
    instance_id: 'l',
    service: 'legacy',
    node_id: 'a',
    ip: '10.0.0.1',
    port: 7000,
    state: 'starting',
  });
  const job: Partial<Service> = { kind: 'job', placement: { constraints: ['zone==x'] } };
  cluster.put('service', serviceOf('report', job));
  const run = { service: 'report', run_id: 'r', trigger: 'operator' as const, created_at: timestamp(cluster.nowMs) };
  cluster.put('job-run', run, 'report', 'r');
  for (let at = 0; at < 3; at++) work(cluster);
  return cluster;
}

/** The same number of rounds in each cluster, so that both have the same time. */
function work(cluster: ModelCluster): void {
  for (let round = 0; round < 5; round++) {
    cluster.copyReports();
    for (const action of cluster.plan().actions) cluster.apply(action);
    cluster.runAgents();
    cluster.pass(1);
  }
}

function writeAs(cluster: ModelCluster, write: Write): void {
  if (write.at === 'node')
    cluster.putText(
      cluster.key('node-report', evil),
      JSON.stringify({ last_heartbeat: timestamp(cluster.nowMs), ...write.value }),
    );
  else if (write.at === 'garbage') cluster.putText(cluster.key('instance-report', evil, write.service, 'x'), '{');
  else if (write.at === 'liveness') {
    if (!write.alive && cluster.tables.liveness.has(evil)) cluster.die(evil);
    else if (write.alive) cluster.live(evil);
  } else {
    const ids = cluster.instances(write.service).map(({ instance_id: id }) => id);
    const id = ids[write.pick] ?? 'invented';
    const value = { state: 'ready', reported_at: timestamp(cluster.nowMs), ...write.value };
    if (write.at === 'instance')
      cluster.putText(cluster.key('instance-report', evil, write.service, id), JSON.stringify(value));
    else {
      const output = {
        service: write.service,
        run_id: 'r',
        task: '0',
        node_id: evil,
        instance_id: id,
        text: 'x',
        written_at: timestamp(cluster.nowMs),
      };
      cluster.putText(
        reportedKeyOf(clusterId, evil, 'job-output', write.service, 'r', '0'),
        JSON.stringify({ ...output, ...write.value }),
      );
    }
  }
}

function take(cluster: ModelCluster, step: Step): void {
  if (step.by === 'time') cluster.pass(step.seconds);
  else if (step.by === 'node') writeAs(cluster, step.write);
  else if ('drain' in step) {
    const node = cluster.node(step.drain) ?? assert.fail();
    cluster.put('node', { ...node, intent: node.intent === 'draining' ? 'active' : 'draining' });
  } else apply(cluster, step.service, step.image, step.replicas);
}

/** Everything that concerns the other services and nodes, without ids and revisions of the store. */
function viewOf(cluster: ModelCluster): object {
  const instances = (service: string): object[] => {
    const assignments = new Map(cluster.assignments(service).map((assignment) => [assignment.instance_id, assignment]));
    const all = cluster.instances(service).map((record: ServiceInstance) => {
      const { instance_id: id, ...rest } = record;
      const { instance_id: _id, ...assignment } = assignments.get(id) ?? assert.fail(`${id} has no assignment`);
      return { ...rest, assignment };
    });
    return all.sort((x, y) => (JSON.stringify(x) < JSON.stringify(y) ? -1 : 1));
  };
  const statuses = others.map((service) => {
    const {
      observed_mod_revision: _revision,
      blocked = [],
      ...status
    } = cluster.status(service) ?? { observed_mod_revision: 0 };
    // The explanation counts what each node lacks, also the attacker's.
    return { ...status, blocked: blocked.map(({ reason, slot }) => ({ reason, slot })) };
  });
  const runs = [...(cluster.tables.jobRuns.get('report')?.values() ?? [])].map(({ record }) => ({
    state: record.state,
    exit: record.exit_code,
  }));
  const revisions = others.flatMap((service) =>
    [...(cluster.tables.revisions.get(service)?.values() ?? [])].map(({ record }) => record),
  );
  return { instances: others.map(instances), nodes: honest.map((id) => cluster.node(id)), statuses, runs, revisions };
}

/** What the evil node may not change of its own record. */
function decidedOf({ app_addr, intent, labels, machine_id, port_range, roles }: Node): object {
  return { app_addr, intent, labels, machine_id, port_range, roles };
}

test('no writes of a node change what others run, which image is used, where anything is placed, or who gets a certificate', async () => {
  await fc.assert(
    fc.property(fc.array(stepArb, { minLength: 4, maxLength: 15 }), (steps) => {
      const attacked = begin();
      const quiet = begin();
      const before = decidedOf(attacked.node(evil) ?? assert.fail());
      for (const step of steps) {
        take(attacked, step);
        if (step.by !== 'node') take(quiet, step);
        for (const cluster of [attacked, quiet]) work(cluster);
        assert.deepEqual(viewOf(attacked), viewOf(quiet));
        assert.deepEqual(decidedOf(attacked.node(evil) ?? assert.fail()), before);
        // An assignment is what entitles a node to a certificate.
        const entitled = [...attacked.tables.assignments.values()].flatMap((row) =>
          [...row.values()].map(({ record }) => record),
        );
        const atEvil = entitled.filter(({ node_id: node }) => node === evil);
        assert.deepEqual(
          [...new Set(atEvil.map(({ service }) => service))].filter((service) => service !== own),
          [],
        );
        for (const { image_digest: digest, run } of atEvil)
          assert.ok(digest?.startsWith('app@registry-') && /^app:[12]$/.test(run?.image ?? ''));
      }
    }),
    { numRuns: roundsOf(50) },
  );
});
