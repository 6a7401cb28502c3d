// The severity and the start of findings, as `problems` and `why` show them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Condition, Service } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { explain, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { askProblems, askWhy } from '#plan/explain/testing/ask.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const withTcpRoute: Partial<Service> = { protocol: 'tcp', ports: { tcp: 5432 }, routes: [{ listen: 5432 }] };

/** A cluster whose service `db` runs on `worker`. */
function running(fields: Partial<Service> = {}): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('worker');
  cluster.put('service', serviceOf('db', fields));
  cluster.settle();
  return cluster;
}

function report(cluster: ModelCluster, condition: Omit<Condition, 'since'>): string {
  const since = timestamp(cluster.nowMs);
  cluster.put('node', { ...(cluster.node('worker') ?? assert.fail()), conditions: [{ ...condition, since }] });
  return since;
}

function lines(cluster: ModelCluster): string[] {
  return askProblems(cluster).map(({ reason, severity, subject }) => `${severity} ${subject} ${reason}`);
}

test('a sidecar that is down is critical, since the same time in problems and in why', () => {
  const cluster = running();
  const since = report(cluster, { type: 'sidecar_down', ...explain('crashed', { problem: 'it exits repeatedly' }) });
  cluster.pass(5);

  const expected = [{ reason: 'sidecar_down', severity: 'critical', since }];
  assert.partialDeepStrictEqual(askProblems(cluster), expected);
  assert.partialDeepStrictEqual(askWhy(cluster, { kind: 'node', ids: ['worker'] })?.blocked, expected);
});

test('a finding whose records have no time begins when the history first had it, and never with the query', () => {
  const cluster = running();
  const since = timestamp(cluster.nowMs - 60_000);
  const history = [{ subject: 'cluster', reason: 'no_leader', since }];

  assert.equal(askProblems(cluster, { leader: undefined })[0]?.since, undefined);
  assert.equal(askProblems(cluster, { leader: undefined, history })[0]?.since, since);
});

test('a TCP route without an ingress node is critical, but a missing agent is only a problem of its node', () => {
  const cluster = running(withTcpRoute);
  assert.deepEqual(lines(cluster), ['critical service/db no_ingress']);

  cluster.addNode('edge', { roles: ['ingress'] });
  cluster.settle();
  cluster.die('edge');
  assert.deepEqual(lines(cluster), ['critical node/edge node_doubt']);
});

test('a closed route is critical, although its service has a ready instance', () => {
  const cluster = running();
  const details = { listen: 5432, protocol: 'tcp', service: 'db', cause: 'instance', problem: 'the port is in use' };
  const closed = { type: 'route_closed', ...explain('route_closed', details), since: timestamp(cluster.nowMs) };
  cluster.put('service-status', { ...(cluster.status('db') ?? assert.fail()), conditions: [closed] }, 'db');
  assert.deepEqual(lines(cluster), ['critical service/db route_closed']);
});

test('an unhealthy instance is a problem even if its node has no record', () => {
  const cluster = running();
  const [instance = assert.fail()] = cluster.instances('db');
  const fault = reasonFields(reasonOf('probe_failed', { problem: 'refused' }));
  cluster.put('instance', {
    ...instance,
    instance_id: 'db-outside',
    node_id: 'elsewhere',
    state: 'unhealthy',
    ...fault,
  });
  assert.deepEqual(lines(cluster), ['warning service/db probe_failed']);
});

function certifyNode(cluster: ModelCluster, issuedMs: number): void {
  const times = { last_rotated_at: timestamp(issuedMs), expires_at: timestamp(issuedMs + 90 * dayMs) };
  const binding = { subject: 'spiffe://photoncloud/test/node/worker', ca_id: 'ca', fingerprint_sha256: 'a'.repeat(64) };
  cluster.put('node-certificate', { ...binding, ...times }, 'worker');
}

test('a certificate that is not valid yet is critical, and blames the clock', () => {
  const cluster = running();
  certifyNode(cluster, cluster.nowMs + 20 * 60_000);
  const [problem] = askProblems(cluster);
  assert.deepEqual([problem?.reason, problem?.severity], ['certificates_not_yet_valid', 'critical']);
});

test('a node without an agent is named before its certificate expires, and afterwards with a command', () => {
  const cluster = running();
  cluster.delete(cluster.key('liveness', 'worker'));
  const expiry = () => askProblems(cluster).find(({ reason }) => reason.startsWith('node_certificate'));

  certifyNode(cluster, cluster.nowMs - 59 * dayMs);
  assert.equal(expiry(), undefined);
  certifyNode(cluster, cluster.nowMs - 61 * dayMs);
  assert.equal(expiry()?.reason, 'node_certificate_expires');
  certifyNode(cluster, cluster.nowMs - 95 * dayMs);
  assert.equal(expiry()?.subject, 'node/worker');
  assert.match(expiry()?.advice ?? '', /photoncloud-ctl node add HOST --node worker --replace/);
});

test('containers that do not reach their sidecar are critical, with the chain that drops and the test to run', () => {
  const cluster = running();
  const reason = explain('sidecar_unreachable', { fails: 'names', chains: ['inet filter input'] });
  report(cluster, { type: 'sidecar_unreachable', ...reason });
  assert.deepEqual(lines(cluster), ['critical node/worker sidecar_unreachable']);
  assert.match(JSON.stringify(askProblems(cluster)), /drop in the chain inet filter input.*photoncloud-ctl doctor/);
});

test('an almost full directory is a problem only while it is a backup target', () => {
  const cluster = running();
  const addTarget = (location: string): void =>
    cluster.put(
      'backup-target',
      { name: 'usb', storage: { type: 'directory', location }, created_at: timestamp(0) },
      'usb',
    );
  const reason = explain('backup_target_low', { target: 'usb', path: '/mnt/usb', resource: 'inodes' });
  report(cluster, { type: 'backup_target_low', ...reason });
  assert.deepEqual(lines(cluster), []);

  addTarget('/mnt/usb');
  assert.deepEqual(lines(cluster), ['warning node/worker backup_target_low']);
  assert.match(JSON.stringify(askProblems(cluster)), /almost no free inodes.*backup delete --expired/);
  addTarget('/mnt/larger');
  assert.deepEqual(lines(cluster), []);
});

test('several versions are a problem, unless an agent has started with the newest one in the last hour', () => {
  const cluster = running();
  cluster.addNode('first');
  cluster.settle();
  assert.deepEqual(lines(cluster), []);

  cluster.put(
    'liveness',
    { ...(cluster.tables.liveness.get('first')?.record ?? assert.fail()), version: '2' },
    'first',
  );
  const messagesAfterStart = (id: string, minutes: number): string[] => {
    const at = timestamp(cluster.nowMs - 60_000 * minutes);
    const event = {
      kind: 'node',
      id,
      ...explain('agent_started', { adopted: 0 }),
      first_at: at,
      last_at: at,
      count: 1,
    } as const;
    return askProblems(cluster, { events: [event] }).map(({ message, severity }) => `${severity}: ${message}`);
  };
  const problem = 'warning: the cluster runs several versions of PhotonCloud. These are older than 2: node/worker';
  assert.deepEqual(messagesAfterStart('first', 59), []);
  assert.deepEqual(messagesAfterStart('first', 61), [problem]);
  assert.deepEqual(messagesAfterStart('worker', 1), [problem]);
});
