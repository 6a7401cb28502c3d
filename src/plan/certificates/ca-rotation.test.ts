import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { type AuthorityRecord, withGeneration } from './ca-record.ts';
import { evaluateRotation } from './ca-rotation.ts';
import { createContext } from '#plan/placement/context.ts';
import { eventsOfFindings, findingsOf } from '#plan/loops/cluster/events.ts';
import { clusterId, ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';

const dayMs = 86_400_000;

/** The records of one generation. */
export function generation(name: string, state: AuthorityRecord['state'], sinceMs: number): AuthorityRecord[] {
  const common = {
    fingerprint_sha256: '0'.repeat(64),
    not_after: '2036-01-01T00:00:00.000Z',
    since: timestamp(sinceMs),
  };
  return [
    { ...common, ca_id: `root-${name}`, role: 'root', state: 'published' },
    { ...common, ca_id: `ca-${name}`, role: 'issuing', root_id: `root-${name}`, state },
  ];
}

class Rotating extends ModelCluster {
  /** Rotates from a to b, which has just been published. */
  constructor(nodes: readonly string[] = ['n1', 'n2']) {
    super();
    const record = { authorities: generation('a', 'signing', this.nowMs) };
    this.put('ca', withGeneration(record, generation('b', 'published', this.nowMs)));
    for (const id of nodes) this.addNode(id, { state: 'active' });
    this.controller('one', 'ca-a', 'ca-b');
  }

  controller(name: string, ...caIds: string[]): void {
    this.put(
      'controller',
      {
        controller_id: `c-${name}`,
        name,
        api: [],
        master_key_ids: [],
        endpoints: [],
        node_addresses: [],
        ca_ids: caIds,
        version: '1',
      },
      `c-${name}`,
    );
  }

  trust(id: string, ...roots: string[]): void {
    const { record } = this.tables.nodes.get(id) ?? assert.fail(id);
    this.put('node', { ...record, trusted_cas: roots });
  }

  /** Issues a certificate to a node, or to a service on it. */
  certify(nodeId: string, ca: string, days: number, previous?: { ca: string; days: number }, service?: string): void {
    const at = (days: number): string => timestamp(this.nowMs + days * dayMs);
    const fingerprint = (ca: string): string =>
      Buffer.from(`${service ?? nodeId} ${ca}`)
        .toString('hex')
        .padEnd(64, '0')
        .slice(0, 64);
    const common = {
      subject: `spiffe://photoncloud/${clusterId}/${service === undefined ? `node/${nodeId}` : `service/${service}`}`,
      ca_id: ca,
      expires_at: at(days),
      fingerprint_sha256: fingerprint(ca),
      ...(previous && {
        previous: [{ fingerprint_sha256: fingerprint(previous.ca), expires_at: at(previous.days), ca_id: previous.ca }],
      }),
    };
    if (service === undefined) this.put('node-certificate', { ...common, last_rotated_at: at(0) }, nodeId);
    else
      this.put(
        'issued-certificate',
        { ...common, node_id: nodeId, serial: '01', not_before: timestamp(this.nowMs - 300_000) },
        service,
        nodeId,
      );
  }

  get authorities(): CertificateAuthorities {
    return this.tables.authorities?.record ?? assert.fail('no record');
  }

  states(): Record<string, string> {
    return Object.fromEntries(this.authorities.authorities.map(({ ca_id, state }) => [ca_id, state]));
  }

  /** Names of what the rotation waits for. */
  waits(finish = false): string[] {
    return (evaluateRotation(createContext(this.snapshot()), { finish })?.waits ?? []).map(({ who }) => who);
  }

  /** Applies the next step of the plan, if there is one. */
  step(): boolean {
    const action = this.plan().actions.find(({ kind }) => kind === 'ca_step');
    return action !== undefined && this.apply(action);
  }
}

const renewing = { 'root-a': 'published', 'ca-a': 'retired', 'root-b': 'published', 'ca-b': 'signing' };
const done = { 'root-a': 'retired', 'ca-a': 'retired', 'root-b': 'published', 'ca-b': 'signing' };

test('a CA signs only when every living node trusts its root and every controller has its key', () => {
  const cluster = new Rotating();
  cluster.put('node', { node_id: 'declared', ip: '10.0.9.9' });
  cluster.addNode('n3', { state: 'active', trusted_cas: [] });
  cluster.controller('two', 'ca-a');
  cluster.controller('without-api');
  cluster.trust('n1', 'root-a', 'root-b');
  assert.deepEqual(cluster.waits(), ['controller/two', 'node/n2']);
  assert.equal(cluster.step(), false);
  const [blocked] = cluster.plan().blocked.filter(({ reason }) => reason === 'ca_rotation');
  assert.match(
    blocked?.message ?? '',
    /to the CA ca-b waits: the controller two lacks the directory ca-b.*, and 1 more/,
  );
  cluster.controller('two', 'ca-a', 'ca-b');
  cluster.trust('n2', 'root-b');
  const step = cluster.plan().actions.find(({ kind }) => kind === 'ca_step');
  assert.deepEqual(
    step?.acts?.map(({ actor, action, subject }) => `${actor} ${action} ${subject}`),
    ['controller ca_retired ca/ca-a', 'controller ca_signing ca/ca-b'],
  );
  assert.equal(cluster.step(), true);
  assert.deepEqual(cluster.states(), renewing);
});

test('a rotation waits for a lost node until it counts as failed, or until the operator finishes the rotation', () => {
  const cluster = new Rotating();
  cluster.trust('n1', 'root-b');
  cluster.pass(100);
  cluster.die('n2');
  cluster.pass(5);
  assert.deepEqual([cluster.waits(), cluster.waits(true)], [['node/n2'], []]);
  cluster.pass(60);
  assert.deepEqual(cluster.waits(), []);
  cluster.putText(cluster.key('node', 'n1'), 'broken');
  assert.deepEqual(cluster.waits(), ['node/n1'], 'what a broken record would say is unknown');
  cluster.delete(cluster.key('controller', 'c-one'));
  assert.deepEqual(cluster.waits(), ['controller', 'node/n1'], 'without a controller, no CA could sign');
});

test('a root is trusted until all certificates below it are replaced, revoked or expired', () => {
  const cluster = new Rotating();
  for (const id of ['n1', 'n2']) cluster.trust(id, 'root-b');
  assert.equal(cluster.step(), true);
  cluster.certify('n1', 'ca-a', 3);
  cluster.certify('n1', 'ca-b', 90, { ca: 'ca-a', days: 2 }, 'web');
  cluster.certify('n2', 'ca-b', 90, { ca: 'ca-b', days: 60 });
  assert.deepEqual(cluster.waits(), ['node/n1', 'service/web on n1']);
  const [blocked] = cluster.plan().blocked.filter(({ reason }) => reason === 'ca_rotation');
  assert.equal(blocked?.retryAt, cluster.nowMs + 2 * dayMs);
  const said = evaluateRotation(createContext(cluster.snapshot()))?.waits.map(({ reason }) => reason);
  assert.deepEqual(said, ['ca_certificate_pending', 'ca_certificate_valid']);
  cluster.pass(2 * 86_400);
  assert.deepEqual(cluster.waits(), ['node/n1']);
  const fingerprint = cluster.tables.nodeBindings.get('n1')?.record.fingerprint_sha256 ?? '';
  const revoked = {
    fingerprint_sha256: fingerprint,
    subject: 'spiffe://x',
    reason: 'renewed',
    until: timestamp(cluster.nowMs + dayMs),
  };
  cluster.put('revoked-certificate', { ...revoked, revoked_at: timestamp(cluster.nowMs + 600_000) }, fingerprint);
  assert.equal(cluster.step(), false);
  cluster.pass(600);
  cluster.putText(cluster.key('issued-certificate', 'api', 'n2'), 'broken');
  assert.equal(cluster.step(), false);
  cluster.delete(cluster.key('issued-certificate', 'api', 'n2'));
  assert.equal(cluster.step(), true);
  assert.deepEqual(cluster.states(), done);
  assert.deepEqual([cluster.step(), cluster.waits()], [false, []]);
});

test('a leader whose clock is ahead does not retire a root with valid certificates', () => {
  const cluster = new Rotating(['n1']);
  cluster.trust('n1', 'root-b');
  assert.equal(cluster.step(), true);
  cluster.certify('n1', 'ca-a', 3);
  const { record } = cluster.tables.nodes.get('n1') ?? assert.fail();
  cluster.put('node', { ...record, last_heartbeat: timestamp(cluster.nowMs) });
  cluster.pass(4 * 86_400);
  assert.deepEqual(cluster.waits(), ['node/n1']);
  cluster.put('node', { ...record, last_heartbeat: timestamp(cluster.nowMs) });
  assert.deepEqual(cluster.waits(), []);
});

test('after the operator finishes a rotation, it waits only for living nodes that still use the previous CA', () => {
  const cluster = new Rotating();
  for (const id of ['n1', 'n2']) cluster.trust(id, 'root-b');
  assert.equal(cluster.step(), true);
  cluster.certify('n1', 'ca-a', 80, undefined, 'web');
  cluster.certify('n2', 'ca-a', 80);
  cluster.pass(100);
  cluster.die('n2');
  cluster.pass(5);
  assert.deepEqual(cluster.waits(true), ['service/web on n1']);
  cluster.certify('n1', 'ca-b', 90, { ca: 'ca-a', days: 80 }, 'web');
  assert.deepEqual(cluster.waits(true), ['service/web on n1'], 'it may not be in place yet');
  cluster.pass(60);
  assert.deepEqual([cluster.waits(true), cluster.waits()], [[], ['node/n2', 'service/web on n1']]);
});

test('the operator can finish a rotation although a finished job has a certificate of the previous CA', () => {
  const cluster = new Rotating(['n1']);
  cluster.trust('n1', 'root-b');
  assert.equal(cluster.step(), true);
  cluster.put('service', { name: 'once', kind: 'job', protocol: 'tcp', ports: {}, run: { image: 'once:1' } });
  cluster.certify('n1', 'ca-a', 80, undefined, 'once');
  assert.deepEqual([cluster.waits(true), cluster.waits()], [[], ['service/once on n1']]);
});

test("an etcd under the cluster's CA must trust the next CA before it signs, and use it before the old one retires", () => {
  const cluster = new Rotating([]);
  const seen = (takes: string[], shows: string[]): void => {
    const record = {
      controller_id: 'c-one',
      name: 'one',
      api: [],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: ['ca-a', 'ca-b'],
      version: '1',
      store: { takes, shows },
    };
    cluster.put('controller', record, 'c-one');
  };
  seen(['ca-a'], ['root-a']);
  assert.deepEqual([cluster.waits(), cluster.waits(true)], [['store'], ['store']]);
  seen(['ca-a', 'ca-b'], ['root-a']);
  assert.equal(cluster.step(), true);
  assert.deepEqual([cluster.waits(), cluster.waits(true)], [['store'], ['store']]);
  seen(['ca-a', 'ca-b'], ['root-b']);
  assert.equal(cluster.step(), true);
  assert.deepEqual(cluster.states(), done);
});

test('each step is reported once, and the size of the record is limited', () => {
  const cluster = new Rotating();
  for (const id of ['n1', 'n2']) cluster.trust(id, 'root-b');
  const find = () => findingsOf(cluster.tables, { massLoss: false, lostCount: 0 });
  let before = find();
  const reported = (): string[] => {
    const now = find();
    const notes = eventsOfFindings(cluster.tables, before, now);
    before = now;
    return notes.map(({ reason, message }) => `${reason}: ${message}`);
  };
  assert.deepEqual(reported(), []);
  cluster.step();
  assert.deepEqual(reported(), [
    'ca_retired: the issuing CA ca-a no longer signs',
    'ca_signing: the issuing CA ca-b signs now',
  ]);
  cluster.step();
  assert.deepEqual(reported(), ['ca_retired: the root root-a is no longer trusted']);
  for (let more = 0; more < 20; more++) {
    cluster.pass(1);
    cluster.put('ca', withGeneration(cluster.authorities, generation(String(more), 'published', cluster.nowMs)));
    assert.match(
      reported()[0] ?? '',
      /^ca_published: the root root-\d+ is trusted now; the issuing CA ca-\d+ signs once every node trusts its root$/,
    );
    cluster.controller('one', `ca-${more}`);
    for (const id of ['n1', 'n2']) cluster.trust(id, `root-${more}`);
    assert.ok(cluster.step() && cluster.step());
    reported();
  }
  assert.equal(cluster.authorities.authorities.length, 16);
});
