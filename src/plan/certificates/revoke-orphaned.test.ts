import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { IssuedCertificate, RevokedCertificate } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { type OwnerlessSince, planCertificates } from './revoke-orphaned.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const dayMs = 86_400_000;
const fingerprint = (name: string): string => Buffer.from(name).toString('hex').padEnd(64, '0');

class Certified extends ModelCluster {
  #since: OwnerlessSince = new Map();

  /** Issues a certificate to a node, or to a service on it; the previous certificate expires a day earlier. */
  certify(nodeId: string, service?: string, days = 90): void {
    const name = `${service ?? ''}@${nodeId}`;
    const expiresMs = this.nowMs + days * dayMs;
    const common = {
      subject: `spiffe://photoncloud/test/${service === undefined ? `node/${nodeId}` : `service/${service}`}`,
      ca_id: 'ca',
      expires_at: timestamp(expiresMs),
      fingerprint_sha256: fingerprint(name),
      previous: [
        { fingerprint_sha256: fingerprint(`${name}-previous`), expires_at: timestamp(expiresMs - dayMs), ca_id: 'ca' },
      ],
    };
    const rotated = { ...common, last_rotated_at: timestamp(this.nowMs) };
    if (service === undefined) return this.put('node-certificate', rotated, nodeId);
    const issued: IssuedCertificate = { ...common, node_id: nodeId, serial: '1', not_before: timestamp(this.nowMs) };
    this.put('issued-certificate', issued, service, nodeId);
    const { previous: _previous, ...latest } = rotated;
    this.put('service-certificate', latest, service);
  }

  /** Plans once after this time and applies the plan; returns its actions. */
  look(afterS = 0): string[] {
    this.pass(afterS);
    const { actions, since } = planCertificates(this.snapshot(), this.#since);
    this.#since = since;
    for (const action of actions) assert.ok(this.apply(action), action.key);
    return actions.map(({ kind, key }) => `${kind.replace('certificate_', '')} ${key.replace(/.*\/mtls\//, '')}`);
  }

  revoked(): RevokedCertificate[] {
    return [...this.tables.revoked.values()].map(({ record }) => record);
  }
}

/** `web` runs on node a; other nodes may exist. */
function withWeb(...nodes: string[]): Certified {
  const cluster = new Certified();
  cluster.addNode('a');
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  cluster.certify('a');
  cluster.certify('a', 'web');
  for (const id of nodes) cluster.addNode(id);
  return cluster;
}

test('the certificates of a deleted service, previous ones included, are revoked after its last instance has ended', () => {
  const cluster = withWeb();
  assert.deepEqual(cluster.look(3600), []);
  cluster.asleep.add('a');
  cluster.delete(cluster.key('service', 'web'));
  cluster.settle();
  assert.deepEqual(cluster.look(3600), [], 'an instance of it still ends');
  cluster.asleep.clear();
  cluster.settle();
  assert.deepEqual([cluster.look(), cluster.look(59)], [[], []], 'it may have been a slip of the hand');
  assert.deepEqual(cluster.look(1), ['revoke issued/web/a']);
  assert.deepEqual(cluster.look(), ['delete certs/services/web']);
  assert.deepEqual(cluster.look(3600), []);
  assert.deepEqual(
    cluster.revoked().map(({ fingerprint_sha256, reason, node_id }) => [fingerprint_sha256, reason, node_id]),
    ['web@a', 'web@a-previous'].map((name) => [fingerprint(name), 'service_removed', 'a']),
  );
});

test('a job, or a service that leaves a node briefly, keeps its certificate there; a service that moved does not', () => {
  const cluster = withWeb('b');
  cluster.certify('b', 'web');
  assert.deepEqual(cluster.look(), []);
  const [assignment] = cluster.assignments('web');
  assert.ok(assignment);
  cluster.put('assignment', { ...assignment, node_id: 'b' });
  assert.deepEqual(cluster.look(599), []);
  cluster.delete(cluster.key('assignment', 'b', 'web', assignment.instance_id));
  assert.deepEqual([cluster.look(1), cluster.look(599)], [[], []], 'the time counts from the start again');
  assert.deepEqual(cluster.look(1), ['revoke issued/web/b']);

  const job = { ...serviceOf('report'), kind: 'job' as const };
  cluster.put('service', job);
  cluster.certify('b', 'report');
  assert.deepEqual([cluster.look(), cluster.look(dayMs / 1000)], [[], []]);
});

test('the certificates of a deleted node are revoked; a node with a broken record keeps its own', () => {
  const cluster = withWeb('b');
  cluster.certify('b');
  cluster.certify('b', 'web');
  cluster.putText(cluster.key('node', 'b'), 'no JSON');
  cluster.certify('b', 'ingress');
  cluster.put('service', { ...serviceOf('web'), kind: 'job' });
  assert.deepEqual([cluster.look(), cluster.look(3600)], [[], ['revoke issued/ingress/b']]);
  cluster.delete(cluster.key('node', 'b'));
  assert.deepEqual(cluster.look(), []);
  assert.deepEqual(cluster.look(60), ['revoke certs/nodes/b', 'revoke issued/web/b']);
  const barred = cluster.revoked().filter(({ reissue }) => reissue === false);
  assert.deepEqual(
    barred.map(({ reason, subject }) => `${reason} ${subject.slice(-6)}`),
    ['node_deleted node/b', 'node_deleted node/b'],
    'the node gets no new certificate; its services may',
  );
});

test('on a deleted node a revoked certificate needs no change, and a planned revocation takes effect at once', () => {
  const cluster = withWeb('b');
  const now = timestamp(cluster.nowMs);
  const later = timestamp(cluster.nowMs + dayMs);
  cluster.certify('b');
  for (const [name, revoked_at] of [
    ['@b', now],
    ['@b-previous', later],
  ] as const) {
    const record: RevokedCertificate = {
      fingerprint_sha256: fingerprint(name),
      subject: 'spiffe://photoncloud/test/node/b',
      reason: 'renewed',
      revoked_at,
      until: timestamp(cluster.nowMs + 89 * dayMs),
      reissue: false,
    };
    cluster.put('revoked-certificate', record, fingerprint(name));
  }
  cluster.delete(cluster.key('node', 'b'));
  assert.deepEqual([cluster.look(), cluster.look(60)], [[], ['revoke certs/nodes/b']]);
  assert.deepEqual(
    cluster.revoked().map(({ revoked_at, reason, reissue }) => [revoked_at, reason, reissue]),
    [
      [now, 'renewed', false],
      [timestamp(cluster.nowMs), 'renewed', false],
    ],
  );
  assert.deepEqual(cluster.look(), []);
  cluster.certify('b');
  assert.deepEqual([cluster.look(), cluster.look(60)], [[], ['delete certs/nodes/b']]);
  assert.deepEqual(cluster.look(), []);
  // As if the owner could still get another certificate.
  for (const record of cluster.revoked())
    cluster.put('revoked-certificate', { ...record, reissue: true }, record.fingerprint_sha256);
  cluster.certify('b');
  assert.deepEqual([cluster.look(), cluster.look(60)], [[], ['revoke certs/nodes/b']]);
  assert.ok(cluster.revoked().every(({ reissue }) => reissue === false));
});

test('records of expired certificates are deleted an hour later, in batches', () => {
  const cluster = withWeb();
  for (let n = 0; n < 150; n++) {
    const record = {
      fingerprint_sha256: fingerprint(`r${n}`),
      subject: 'spiffe://photoncloud/test/service/web',
      reason: 'x',
      revoked_at: timestamp(cluster.nowMs),
      until: timestamp(cluster.nowMs + 90 * dayMs),
    };
    cluster.put('revoked-certificate', record, record.fingerprint_sha256);
  }
  assert.deepEqual(cluster.look((90 * dayMs) / 1000 + 3600), []);
  assert.equal(cluster.look(1).length, 100);
  assert.equal(cluster.look().length, 52);
  assert.deepEqual(cluster.look(), []);
  assert.deepEqual(
    [...cluster.store.keys()].filter((key) => key.includes('/mtls/')),
    [cluster.key('node-certificate', 'a')],
  );
});

test('a leader whose clock is ahead deletes no records', () => {
  const cluster = withWeb();
  const { record } = cluster.tables.nodes.get('a') ?? assert.fail();
  cluster.put('node', { ...record, last_heartbeat: timestamp(cluster.nowMs) });
  assert.deepEqual(cluster.look(100 * 86_400), []);
  cluster.put('node', { ...record, last_heartbeat: timestamp(cluster.nowMs) });
  assert.equal(cluster.look().length, 2);
});

test('a revocation without reissue stays as long as the record of an existing node lists its certificate', () => {
  const cluster = withWeb();
  const record: RevokedCertificate = {
    fingerprint_sha256: fingerprint('@a'),
    subject: 'spiffe://photoncloud/test/node/a',
    node_id: 'a',
    reason: 'stolen',
    revoked_at: timestamp(cluster.nowMs),
    until: timestamp(cluster.nowMs + 90 * dayMs),
    reissue: false,
  };
  cluster.put('revoked-certificate', record, record.fingerprint_sha256);
  cluster.look((400 * dayMs) / 1000);
  assert.deepEqual(cluster.revoked(), [record]);

  cluster.delete(cluster.key('node-certificate', 'a'));
  cluster.look();
  assert.deepEqual(cluster.revoked(), []);
});
