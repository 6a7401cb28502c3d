// Prints the decisions of the planner, `why` and other commands for a model cluster with many problems, without their
// sentences. The test of the catalog of reasons compares the output with real and with random sentences.
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { memoryOfRecords } from '#plan/explain/findings/memory.ts';
import { progressOf } from '#plan/apps/rollouts/progress.ts';
import { drainActivity } from '#plan/activities/drain.ts';
import { exitCodeOfRun } from '#cli/jobs/job.ts';
import { runProgress } from '#plan/jobs/progress.ts';
import { ctl, testContext } from './context.ts';
import { putAs } from '#ops/testing/context.ts';

const printed: unknown[] = [];

/** Fields with sentences. `reason` is a sentence only next to a `reason_code`, and in an action. */
const sentences: ReadonlySet<string> = new Set([
  'message',
  'cause',
  'problem',
  'problems',
  'lacks',
  'action',
  'history',
  'actual',
]);

function withoutSentences(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutSentences);
  if (typeof value !== 'object' || value === null) return value;
  const isText = (name: string): boolean =>
    sentences.has(name) || (name === 'reason' && ('reason_code' in value || 'writes' in value));
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, value]) => (isText(name) ? [] : [[name, withoutSentences(value)]])),
  );
}

function tell(what: string, value: unknown): void {
  printed.push([what, withoutSentences(value)]);
}

function step(cluster: ModelCluster): void {
  const plan = cluster.plan();
  tell('plan', { actions: plan.actions, blocked: plan.blocked });
  for (const action of plan.actions) cluster.apply(action);
  cluster.runAgents();
}

/** Prints the answers of the commands about the current cluster. */
async function ask(cluster: ModelCluster): Promise<void> {
  const context = testContext({ clusterId, output: 'json' });
  for (const [key, { value }] of cluster.store) await putAs(context, key, value);
  await putAs(context, `photoncloud/clusters/${clusterId}/controller/leader`, 'controller-1');
  const run = async (name: string, command: Promise<number>): Promise<void> => {
    const code = await command;
    tell(name, [code, JSON.parse(context.printed.out)]);
    context.printed.out = '';
  };
  await run('status', ctl(context, 'status'));
  const { tables } = cluster;
  const { avoidedPorts } = memoryOfRecords(tables, [], 0, cluster);
  tell(
    'ports in use by others',
    [...avoidedPorts].map(([machine, ports]) => [machine, [...ports.keys()]]),
  );
  for (const name of tables.services.keys()) await run(`why ${name}`, ctl(context, 'why', 'service', name));
  for (const name of tables.nodes.keys()) {
    await run(`why ${name}`, ctl(context, 'why', 'node', name));
    tell(`drain ${name}`, drainActivity(tables, name).state);
  }
  for (const [service, row] of tables.jobRuns)
    for (const [id, { record }] of row) {
      await run(`why ${service}/${id}`, ctl(context, 'why', 'job-run', service, id));
      tell(`run ${id}`, [runProgress(record).state, exitCodeOfRun(record)]);
    }
  for (const [name, { modRevision }] of tables.services) {
    const observed = {
      service: modRevision,
      status: cluster.status(name),
      instances: cluster.instances(name),
      unreadable: 0,
    };
    tell(`wait ${name}`, progressOf({ service: name, modRevision }, observed).state);
  }
}

function jobRun(cluster: ModelCluster, service: string, id: string): void {
  const record = { service, run_id: id, trigger: 'operator', created_at: timestamp(cluster.nowMs) };
  cluster.put('job-run', record, service, id);
}

/** Creates five nodes, and services with many different problems. */
function build(): ModelCluster {
  const cluster = new ModelCluster();
  for (let at = 1; at <= 5; at++)
    cluster.addNode(`node-${at}`, {
      labels: { zone: at < 4 ? 'a' : 'b' },
      capacity: { cpu_millicores: 4000, memory_bytes: 4 * 1024 ** 3 },
    });
  const volumes = [{ source: 'data', target: '/data' }];
  cluster.put('service', serviceOf('web', { replicas: 3, update: { deadline_s: 60, min_ready_s: 5 } }));
  cluster.put('service', serviceOf('db', { run: { image: 'db:1', volumes } }));
  cluster.put('service', serviceOf('large', { resources: { cpu_millicores: 64_000 } }));
  cluster.put('service', serviceOf('fixed', { replicas: 6, run: { image: 'app:1', host_port: 8080 } }));
  cluster.put('service', serviceOf('late', { after: ['large'] }));
  cluster.put('service', serviceOf('round', { after: ['round'] }));
  cluster.put('service', serviceOf('paused', { update: { paused: true } }));
  cluster.put(
    'service',
    serviceOf('task', { kind: 'job', ports: {}, protocol: 'tcp', job: { retries: 1, deadline_s: 100 } }),
  );
  cluster.put('service', serviceOf('lost', { kind: 'job', ports: {}, protocol: 'tcp', placement: { roles: ['gpu'] } }));
  jobRun(cluster, 'task', 'r1');
  jobRun(cluster, 'lost', 'r2');
  return cluster;
}

/** The agents report each of these reasons once. */
function report(cluster: ModelCluster): void {
  const [first, second, third] = cluster.instances('web');
  const [db] = cluster.instances('db');
  const reasons = [
    [first, reasonOf('port_taken', { port: first?.port ?? 0, address: `10.0.0.1:${first?.port}` })],
    [second, reasonOf('image_missing', { problem: 'no such image', image: 'app:2' })],
    [third, reasonOf('exited', { exit_code: 3 })],
    [db, reasonOf('probe_failed')],
  ] as const;
  for (const [instance, reason] of reasons)
    if (instance) cluster.put('instance', { ...instance, state: 'unhealthy', ...reasonFields(reason) });
}

async function play(): Promise<void> {
  const cluster = build();
  const pass = async (seconds: number): Promise<void> => {
    for (let round = 0; round < 6; round++) step(cluster);
    await ask(cluster);
    cluster.pass(seconds);
  };
  cluster.endsWith = ({ job }) => (job?.attempt === 1 ? 3 : undefined);
  await pass(10);
  cluster.becomesReady = ({ service }) => service !== 'web' && service !== 'db';
  cluster.put('service', serviceOf('web', { replicas: 3, run: { image: 'app:2' }, update: { deadline_s: 60 } }));
  cluster.put('service', serviceOf('paused', { update: { paused: true }, run: { image: 'app:2' } }));
  step(cluster);
  report(cluster);
  await ask(cluster);
  await pass(30);
  const [db] = cluster.instances('db');
  const node = cluster.node(db?.node_id ?? '');
  if (node) cluster.put('node', { ...node, intent: 'draining' });
  cluster.putText(cluster.key('service', 'late'), '{"name":"late","replicas":"two"}');
  await pass(60);
  const other = [...cluster.tables.nodes.keys()].find((id) => id !== db?.node_id) ?? '';
  cluster.die(other);
  await pass(40);
  await pass(60);
  for (const id of cluster.tables.liveness.keys()) cluster.die(id);
  await pass(5);
  tell('end', planCluster(cluster.snapshot()).actions);
}

await play();
process.stdout.write(JSON.stringify(printed));
