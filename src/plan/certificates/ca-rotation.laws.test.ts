// The laws of a CA rotation, with nodes that fail, return and join, slow agents, controllers without the key of the
// next CA, operators who start or finish rotations, and leaders that fail at any moment.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { CertificateAuthorities, CertificateBinding } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { type AuthorityRecord, isRotating, signingCa, trustedRoots, withGeneration } from './ca-record.ts';
import { evaluateRotation } from './ca-rotation.ts';
import { createContext } from '#plan/placement/context.ts';
import { clusterId, ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';

const lifetimeMs = 120_000;

const deeds = ['die', 'live', 'bundle', 'report', 'renew'] as const;
type Step =
  | { do: 'rotate' | 'finish' | 'lead' | 'copy' }
  | { do: (typeof deeds)[number]; node: string }
  /** All living nodes do their work, except the slow one. */
  | { do: 'work'; slow: string }
  | { do: 'pass'; seconds: number };

const node = fc.constantFrom('n0', 'n1', 'n2', 'n3');
const stepArb: fc.Arbitrary<Step> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constantFrom('rotate' as const, 'finish' as const) }) },
  { weight: 8, arbitrary: fc.record({ do: fc.constantFrom('lead' as const, 'copy' as const) }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constantFrom(...deeds), node }) },
  {
    weight: 8,
    arbitrary: fc.record({ do: fc.constant('work' as const), slow: fc.oneof(node, fc.constant('nobody')) }),
  },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('pass' as const), seconds: fc.constantFrom(1, 20, 61, 130) }) },
);

class Story {
  readonly cluster = new ModelCluster();
  /** The roots that each node's programs trust; its record shows them later. */
  readonly bundles = new Map<string, string[]>();
  /** Nodes that were unreachable when the roots changed, and are not up to date yet. */
  readonly behind = new Set<string>();
  generations = 0;

  constructor() {
    this.cluster.put('ca', { authorities: this.made('signing') });
    this.copy();
    for (const id of ['n0', 'n1', 'n2']) this.live(id);
  }

  made(state: AuthorityRecord['state']): AuthorityRecord[] {
    const name = this.generations++;
    const common = {
      fingerprint_sha256: '0'.repeat(64),
      not_after: '2036-01-01T00:00:00.000Z',
      since: timestamp(this.cluster.nowMs),
    };
    return [
      { ...common, ca_id: `root-${name}`, role: 'root', state: 'published' },
      { ...common, ca_id: `ca-${name}`, role: 'issuing', root_id: `root-${name}`, state },
    ];
  }

  get record(): CertificateAuthorities {
    return this.cluster.tables.authorities?.record ?? assert.fail('the record is gone');
  }

  isAlive(id: string): boolean {
    return this.cluster.tables.liveness.has(id);
  }

  do(step: Step): void {
    if (step.do === 'pass') this.cluster.pass(step.seconds);
    else if (step.do === 'work') this.work(step.slow);
    else if ('node' in step) this.doOn(step.node, step.do);
    else this[step.do]();
  }

  work(slow: string): void {
    for (const id of this.bundles.keys())
      if (id !== slow) for (const deed of ['bundle', 'report', 'renew'] as const) this.doOn(id, deed);
  }

  doOn(id: string, deed: (typeof deeds)[number]): void {
    if (deed === 'live') this.live(id);
    else if (!this.isAlive(id)) return;
    else if (deed === 'die') this.cluster.die(id);
    else this[deed](id);
  }

  rotate(): void {
    if (!isRotating(this.record)) this.cluster.put('ca', withGeneration(this.record, this.made('published')));
  }

  finish(): void {
    const rotation = evaluateRotation(createContext(this.cluster.snapshot()), { finish: true });
    if (rotation?.waits.length === 0) this.write(rotation.next);
  }

  lead(): void {
    const action = this.cluster.plan().actions.find(({ kind }) => kind === 'ca_step');
    if (action) this.write(action.writes[0]?.record as CertificateAuthorities);
  }

  write(next: CertificateAuthorities): void {
    for (const id of this.bundles.keys()) if (!this.isAlive(id)) this.behind.add(id);
    this.cluster.put('ca', next);
  }

  /** Every controller gets all generations. */
  copy(): void {
    const caIds = Array.from({ length: this.generations }, (_, at) => `ca-${at}`).slice(-16);
    for (const name of ['one', 'two'])
      this.cluster.put(
        'controller',
        {
          controller_id: name,
          api: [],
          master_key_ids: [],
          endpoints: [],
          node_addresses: [],
          ca_ids: caIds,
          version: '1',
        },
        name,
      );
  }

  live(id: string): void {
    if (this.isAlive(id)) return;
    if (this.bundles.has(id)) this.cluster.live(id);
    else {
      // The node joins, with the current bundle and a certificate.
      this.cluster.addNode(id, { state: 'active' });
      this.bundle(id);
      this.renew(id);
    }
  }

  bundle(id: string): void {
    this.bundles.set(
      id,
      trustedRoots(this.record).map(({ ca_id }) => ca_id),
    );
  }

  report(id: string): void {
    const { record } = this.cluster.tables.nodes.get(id) ?? assert.fail(id);
    this.cluster.put('node', { ...record, trusted_cas: this.bundles.get(id) ?? [] });
  }

  /** An agent accepts only a certificate that its own bundle trusts. */
  renew(id: string): void {
    const signing = signingCa(this.record);
    if (!signing || !this.bundles.get(id)?.includes(signing.root_id ?? '')) return;
    const before = this.cluster.tables.nodeBindings.get(id)?.record;
    const nowMs = this.cluster.nowMs;
    const binding: CertificateBinding = {
      subject: `spiffe://photoncloud/${clusterId}/node/${id}`,
      ca_id: signing.ca_id,
      expires_at: timestamp(nowMs + lifetimeMs),
      last_rotated_at: timestamp(nowMs),
      fingerprint_sha256: String(this.cluster.revision).padStart(64, '0'),
      ...(before && {
        previous: [before, ...(before.previous ?? [])]
          .slice(0, 16)
          .map(({ fingerprint_sha256, expires_at, ca_id }) => ({ fingerprint_sha256, expires_at, ca_id: ca_id ?? '' })),
      }),
    };
    this.cluster.put('node-certificate', binding, id);
    this.behind.delete(id);
  }

  check(): void {
    const signing = signingCa(this.record);
    assert.ok(signing, 'a CA signs');
    const roots = trustedRoots(this.record).map(({ ca_id }) => ca_id);
    assert.ok(roots.includes(signing.root_id ?? ''));
    for (const [id, bundle] of this.bundles) {
      if (!this.isAlive(id) || this.behind.has(id)) continue;
      assert.ok(bundle.includes(signing.root_id ?? ''), `${id} does not trust the CA that signs`);
      const held = this.cluster.tables.nodeBindings.get(id)?.record;
      if (!held || (parseTimestamp(held.expires_at) ?? 0) <= this.cluster.nowMs) continue;
      const root = held.ca_id.replace('ca-', 'root-');
      assert.ok(
        roots.includes(root),
        `${id} holds a valid certificate below ${root}, which the cluster no longer trusts`,
      );
    }
  }
}

test('living nodes always trust the signing CA and have certificates that others trust; every rotation ends', async () => {
  await fc.assert(
    fc.property(fc.array(stepArb, { minLength: 50, maxLength: 120, size: 'max' }), (steps) => {
      const story = new Story();
      for (const step of steps) {
        story.do(step);
        story.check();
      }
      for (let round = 0; isRotating(story.record); round++) {
        assert.ok(
          round < 10,
          `not over: ${JSON.stringify(evaluateRotation(createContext(story.cluster.snapshot()))?.waits)}`,
        );
        for (const id of story.bundles.keys()) story.live(id);
        story.copy();
        story.work('nobody');
        story.lead();
        story.check();
        story.cluster.pass(lifetimeMs / 2000);
      }
    }),
    { numRuns: roundsOf(150) },
  );
});
