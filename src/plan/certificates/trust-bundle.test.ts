import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { AuthorityRecord } from './ca-record.ts';
import { identityProblem } from './node-certificate.ts';
import type { CertificateView, NodeSnapshot, ServedView } from '#plan/core/node/snapshot.ts';
import { nodeState } from '#plan/loops/node/testing/fixtures.ts';
import { planTrust, supersededView, trustedHere } from './trust-bundle.ts';
import { sidecarFile } from '#plan/loops/node/testing/fixtures.ts';

const base = nodeState();

function generation(
  name: string,
  root: AuthorityRecord['state'],
  issuing: AuthorityRecord['state'],
  sinceMs = base.nowMs,
): AuthorityRecord[] {
  const common = {
    not_after: '2036-01-01T00:00:00.000Z',
    since: timestamp(sinceMs),
    fingerprint_sha256: `fingerprint-${name}`,
  };
  return [
    { ...common, ca_id: `root-${name}`, role: 'root', state: root },
    { ...common, ca_id: `ca-${name}`, role: 'issuing', root_id: `root-${name}`, state: issuing },
  ];
}
const of = (...all: AuthorityRecord[][]): CertificateAuthorities => ({ authorities: all.flat() });
const rotating = of(generation('a', 'published', 'signing'), generation('b', 'published', 'published'));
const serves = (...trusts: string[]): ServedView => ({
  configDigest: '',
  instances: [],
  fingerprintSha256: 'f',
  trusts,
  problems: [],
  taken: [],
});

/** A node whose sidecar serves one service. */
function node(bundle: string[], served: ServedView, change: Partial<NodeSnapshot['mesh']> = {}): NodeSnapshot {
  const sidecar = { known: true, value: new Map([['mesh-agent', { state: 'running' as const }]]) } as const;
  const files = {
    files: new Map([['web', sidecarFile()]]),
    asked: new Set(['web']),
    served: new Map([['web', served]]),
  };
  return nodeState({
    mesh: { ...base.mesh, processes: sidecar, ...files, ...change },
    trust: { record: rotating, bundle },
  });
}

test('a root counts as trusted if the bundle has it and every sidecar has read it; unknown trust is not reported', () => {
  const a = 'fingerprint-a';
  const b = 'fingerprint-b';
  assert.deepEqual(trustedHere(node([a, b], serves(a, b))), ['root-a', 'root-b']);
  assert.deepEqual(trustedHere(node([a, b], serves(a))), ['root-a']);
  assert.deepEqual(trustedHere(node([a], serves(a, b))), ['root-a']);
  assert.equal(
    trustedHere(node([a, b], serves(a, b), { asked: new Set() })),
    undefined,
    'a sidecar that does not respond',
  );
  assert.equal(trustedHere(node([a, b], serves(a), { processes: { known: false, reason: 'x' } })), undefined);
  const stopped = { known: true, value: new Map([['mesh-agent', { state: 'exited' as const }]]) } as const;
  const ended = node([a, b], serves(a), { processes: stopped, asked: new Set(), served: new Map() });
  assert.deepEqual(trustedHere(ended), ['root-a', 'root-b'], 'it reads the bundle when it starts');
  assert.equal(trustedHere(node([], serves(a, b))), undefined, 'a bundle that is lost');
  assert.deepEqual(trustedHere(base), [], 'a node that asks no controller');
});

test('the bundle follows only a trusted store, and is never emptied', () => {
  const desired = (snapshot: NodeSnapshot): string[] =>
    planTrust(snapshot).actions.flatMap((action) => ('roots' in action ? action.roots : []));
  const behind = node(['fingerprint-a'], serves('fingerprint-a'));
  assert.deepEqual(desired(behind), ['fingerprint-a', 'fingerprint-b']);
  assert.deepEqual(desired({ ...behind, trustLevel: 'frozen' }), []);
  const nobody = of(generation('a', 'retired', 'retired'));
  assert.deepEqual(desired({ ...behind, trust: { record: nobody, bundle: ['fingerprint-a'] } }), []);
  assert.deepEqual(desired({ ...behind, trust: { record: undefined, bundle: ['fingerprint-a'] } }), []);
});

test('certificates of a previous CA are replaced in order; without trust in that CA the node must join again', () => {
  const sinceMs = base.nowMs - 10_000;
  const changed = of(
    generation('a', 'published', 'retired', sinceMs),
    generation('b', 'published', 'signing', sinceMs),
  );
  const issuer = { caId: 'ca-a', atMs: base.nowMs - 86_400_000, turnMs: 30_000 };
  assert.equal(supersededView(rotating, issuer, base), undefined);
  assert.equal(supersededView(changed, { ...issuer, caId: 'ca-b' }, base), undefined);
  assert.deepEqual(supersededView(changed, issuer, base), {
    by: 'ca-b',
    replaceAtMs: base.monotonicMs + 20_000,
    isTrusted: true,
  });
  assert.equal(supersededView(changed, { ...issuer, atMs: base.nowMs }, base)?.replaceAtMs, base.monotonicMs + 30_000);
  const over = of(generation('a', 'retired', 'retired'), generation('b', 'published', 'signing'));
  const superseded = supersededView(over, issuer, base);
  assert.equal(superseded?.isTrusted, false);
  const certificate: CertificateView = {
    fingerprint: 'f',
    state: 'good',
    notAfter: base.nowMs + 1,
    certFile: '',
    keyFile: '',
  };
  assert.equal(identityProblem('n', { certificate, joinLine: 'LINE' }), undefined);
  const problem = identityProblem('n', {
    certificate: { ...certificate, ...(superseded && { superseded }) },
    joinLine: 'LINE',
  });
  assert.match(
    `${problem?.message} ${problem?.next}`,
    /was retired while the node was offline; running apps continue .*token create --node n --replace.*LINE/,
  );
});

test('the advice for a machine with the CA is to wait before it joins again', () => {
  const certificate: CertificateView = { fingerprint: 'f', state: 'expired', notAfter: 0, certFile: '', keyFile: '' };
  const nextFor = (hasCa: boolean) => identityProblem('n', { certificate, hasCa, joinLine: 'LINE' })?.next ?? '';
  assert.match(nextFor(true), /^The agent renews it by itself .* token create --node n --replace/);
  assert.match(nextFor(false), /^Run /);
});
