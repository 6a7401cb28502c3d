import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import type { MTLSPolicy } from '#model/core/generated.ts';
import { type Access, type AccessQuery, decideAccess, describeAccess, meshAccessOf } from './access-policy.ts';
import { accessQueries, isOpen, mayCall } from '#plan/network/policies/testing/policies.ts';

/** Policies as `source → target access`. The position is the policy's id and age: the last is the newest. */
function queryOf(meshAccess: Access, ...rules: string[]): AccessQuery {
  const policies = rules.map((rule, at): MTLSPolicy => {
    const [source_service = '', , target_service = '', access] = rule.split(' ');
    const updated_at = `2026-01-0${at + 1}T00:00:00Z`;
    const decides =
      access === 'strict' ? { mode: 'strict' as const, mtls_required: true } : { access: access as Access };
    return { policy_id: `p${at}`, environment: 'prod', source_service, target_service, updated_at, ...decides };
  });
  return { environment: 'prod', policies, target: 'back', meshAccess, networksOf: () => [] };
}

/** The same in a closed cluster, in which `front` shares a network with `back`, and `other` has another one. */
function onNetwork(...rules: string[]): AccessQuery {
  const networks: Record<string, string[]> = { front: ['edge', 'inner'], back: ['data', 'inner'], other: ['edge'] };
  return { ...queryOf('deny', ...rules), networksOf: (service) => networks[service] ?? [] };
}

describe('decideAccess', () => {
  const anonymous = undefined;
  const published = { targetService: { has_routes: true } };
  const rows: [string, AccessQuery, string | undefined, boolean, string][] = [
    ['without a policy, the cluster decides', queryOf('allow'), 'front', true, 'mesh_access allow of the cluster'],
    ['the same with deny', queryOf('deny'), 'front', false, 'mesh_access deny of the cluster'],
    ['a pair wins over the cluster', queryOf('deny', 'front → back allow'), 'front', true, 'policy p0 (front → back)'],
    [
      'and only for its source',
      queryOf('deny', 'front → back allow'),
      'other',
      false,
      'mesh_access deny of the cluster',
    ],
    [
      'and only for its target',
      queryOf('deny', 'front → other allow'),
      'front',
      false,
      'mesh_access deny of the cluster',
    ],
    [
      'a pair wins over newer ones with *',
      queryOf('deny', 'front → back allow', '* → back deny'),
      'front',
      true,
      'policy p0 (front → back)',
    ],
    [
      '* → target wins over source → *',
      queryOf('deny', '* → back deny', 'front → * allow'),
      'front',
      false,
      'policy p0 (* → back)',
    ],
    [
      'source → * wins over * → *',
      queryOf('deny', 'front → * allow', '* → * deny'),
      'front',
      true,
      'policy p0 (front → *)',
    ],
    [
      'the newest of equal ones wins',
      queryOf('deny', 'front → back allow', 'front → back deny'),
      'front',
      false,
      'policy p1 (front → back)',
    ],
    [
      'a policy with access decides before one without',
      queryOf('deny', '* → back allow', 'front → back strict'),
      'front',
      true,
      'policy p0 (* → back)',
    ],
    [
      'a pair without access allows its call',
      queryOf('deny', 'front → back strict'),
      'front',
      true,
      'policy p0 (front → back)',
    ],
    [
      'but not that of another source',
      queryOf('deny', 'front → back strict'),
      'other',
      false,
      'mesh_access deny of the cluster',
    ],
    [
      'nor of a caller without identity',
      queryOf('deny', 'front → back strict'),
      anonymous,
      false,
      'mesh_access deny of the cluster',
    ],
    [
      'an older deny wins over it',
      queryOf('deny', 'front → back deny', 'front → back strict'),
      'front',
      false,
      'policy p0 (front → back)',
    ],
    [
      'so does the widest deny',
      queryOf('allow', '* → * deny', 'front → back strict'),
      'front',
      false,
      'policy p0 (* → *)',
    ],
    [
      'with *, a policy without access allows nothing',
      queryOf('deny', '* → back strict', 'front → * strict', '* → * strict'),
      'front',
      false,
      'mesh_access deny of the cluster',
    ],
    [
      'Caddy is a caller like others',
      queryOf('allow', 'ingress → back deny'),
      'ingress',
      false,
      'policy p0 (ingress → back)',
    ],
    ['routes admit Caddy', { ...queryOf('deny'), ...published }, 'ingress', true, 'the routes of the service'],
    ['and no other caller', { ...queryOf('deny'), ...published }, 'front', false, 'mesh_access deny of the cluster'],
    [
      'unless a policy denies it',
      { ...queryOf('deny', '* → back deny'), ...published },
      'ingress',
      false,
      'policy p0 (* → back)',
    ],
    ['without routes, Caddy is refused', queryOf('deny'), 'ingress', false, 'mesh_access deny of the cluster'],
    [
      'a service needs access to itself',
      queryOf('deny', 'front → back allow'),
      'back',
      false,
      'mesh_access deny of the cluster',
    ],

    ['a common network allows a call', onNetwork(), 'front', true, 'the network inner'],
    ['also between instances of one service', onNetwork(), 'back', true, 'the network data'],
    ['a network of a neighbour does not', onNetwork(), 'other', false, 'mesh_access deny of the cluster'],
    ['a caller without identity is on no network', onNetwork(), anonymous, false, 'mesh_access deny of the cluster'],
    [
      'a network wins over each deny with *',
      onNetwork('* → back deny', 'front → * deny', '* → * deny'),
      'front',
      true,
      'the network inner',
    ],
    [
      'which still refuses other callers',
      onNetwork('* → back deny', 'other → * allow'),
      'other',
      false,
      'policy p0 (* → back)',
    ],
    [
      'a deny for the pair wins over a network',
      onNetwork('front → back deny', '* → back allow'),
      'front',
      false,
      'policy p0 (front → back)',
    ],
    [
      'a pair without access changes nothing there',
      onNetwork('* → * deny', 'front → back strict'),
      'front',
      true,
      'the network inner',
    ],

    ['users are allowed by default', queryOf('deny'), 'port-forward', true, 'the role operator'],
    ['unless a policy denies it', queryOf('allow', '* → back deny'), 'port-forward', false, 'policy p0 (* → back)'],
    [
      'also for them, a pair wins',
      queryOf('deny', '* → back deny', 'port-forward → back allow'),
      'port-forward',
      true,
      'policy p1 (port-forward → back)',
    ],

    ['no identity: allowed if every service is', queryOf('allow'), anonymous, true, 'mesh_access allow of the cluster'],
    [
      'refused if the default refuses',
      queryOf('deny', 'front → back allow'),
      anonymous,
      false,
      'mesh_access deny of the cluster',
    ],
    ['refused if one service is', queryOf('allow', 'front → back deny'), anonymous, false, 'policy p0 (front → back)'],
    [
      'refused if one service is, by a wide policy',
      queryOf('allow', 'front → * deny'),
      anonymous,
      false,
      'policy p0 (front → *)',
    ],
    [
      'a denial of users does not count',
      queryOf('allow', 'port-forward → back deny'),
      anonymous,
      true,
      'mesh_access allow of the cluster',
    ],
    [
      'a denial without effect does not count',
      queryOf('deny', '* → back allow', 'front → * deny'),
      anonymous,
      true,
      'policy p0 (* → back)',
    ],
  ];
  for (const [name, query, source, allowed, rule] of rows) {
    it(name, () => {
      const found = decideAccess(query, source);
      assert.deepEqual([found.allowed, describeAccess(found.rule)], [allowed, rule]);
    });
  }

  it('a cluster without mesh_access allows all calls', () => {
    assert.deepEqual([undefined, {}, { mesh_access: 'deny' as const }].map(meshAccessOf), ['allow', 'allow', 'deny']);
  });

  it('agrees with a minimal second implementation', async () => {
    await fc.assert(
      fc.property(accessQueries, ({ source, ...query }) => {
        assert.equal(decideAccess(query, source).allowed, mayCall(query, source));
        assert.equal(decideAccess(query, undefined).allowed, isOpen(query));
      }),
      { numRuns: 3000 },
    );
  });
});
