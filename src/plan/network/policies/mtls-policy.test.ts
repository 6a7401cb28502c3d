import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import type { Environment, MTLSPolicy } from '#model/core/generated.ts';
import {
  type Caller,
  type PolicyQuery,
  type Resolution,
  type Transport,
  admits,
  anonymousOpenings,
  describeRule,
  dialOf,
  resolvePolicy,
} from './mtls-policy.ts';
import { accessQueries, firstPolicy, isOpen } from '#plan/network/policies/testing/policies.ts';

let made = 0;
function policy(
  source: string,
  target: string,
  mode: Resolution['mode'],
  mtlsRequired: boolean,
  rest: Partial<MTLSPolicy> = {},
): MTLSPolicy {
  const policy_id = `p${++made}`;
  return {
    policy_id,
    environment: 'dev',
    source_service: source,
    target_service: target,
    mode,
    mtls_required: mtlsRequired,
    ...rest,
  };
}

function query(policies: MTLSPolicy[], rest: Partial<PolicyQuery> = {}): PolicyQuery {
  return { environment: 'dev', policies, meshAccess: 'allow', source: 'a', target: 't', targetService: {}, ...rest };
}

describe('resolvePolicy: transports by mode', () => {
  const anonymousToo: Transport[] = ['mtls', 'plain', 'tls'];
  const rows: [Resolution['mode'], boolean, Transport, Transport[], Transport[]][] = [
    ['strict', true, 'mtls', ['mtls'], ['mtls']],
    ['strict', false, 'tls', ['mtls', 'tls'], ['mtls', 'tls']],
    ['permissive', true, 'mtls', anonymousToo, ['mtls', 'tls']],
    ['permissive', false, 'tls', anonymousToo, ['mtls', 'tls']],
    ['disabled', true, 'plain', anonymousToo, anonymousToo],
    ['disabled', false, 'plain', anonymousToo, anonymousToo],
  ];
  for (const [mode, required, speaks, open, guarded] of rows) {
    for (const environment of ['dev', 'test', 'stg', 'prod'] as const) {
      it(`${mode} + ${required} in ${environment}`, () => {
        const found = resolvePolicy(query([policy('a', 't', mode, required, { environment })], { environment }));
        assert.equal(found.speaks, speaks);
        assert.deepEqual([...found.accepts].sort(), environment === 'dev' || environment === 'test' ? open : guarded);
      });
    }
  }
});

describe('resolvePolicy: precedence of policies', () => {
  const exact = policy('a', 't', 'strict', true, { updated_at: '2020-01-01T00:00:00Z' });
  const anySource = policy('*', 't', 'permissive', true, { updated_at: '2026-01-01T00:00:00Z' });
  const anyTarget = policy('a', '*', 'permissive', false, { updated_at: '2027-01-01T00:00:00Z' });
  const any = policy('*', '*', 'disabled', false, { updated_at: '2028-01-01T00:00:00Z' });
  const ranked = [exact, anySource, anyTarget, any];

  it('an exact pair wins over any source, any target and any pair, regardless of age', () => {
    for (const at of ranked.keys()) {
      const rule = resolvePolicy(query(ranked.slice(at).reverse())).rule;
      assert.deepEqual(rule.from === 'policy' && rule.policyId, ranked[at]?.policy_id);
    }
  });

  it('among equally specific policies the newest wins, then the lowest policy_id; one without a time is the oldest', () => {
    const newest = policy('a', 't', 'strict', true, { policy_id: 'zz', updated_at: '2026-06-01T10:00:00+02:00' });
    const older = policy('a', 't', 'disabled', true, { policy_id: 'aa', updated_at: '2026-06-01T07:59:59Z' });
    const same = policy('a', 't', 'permissive', true, { policy_id: 'zy', updated_at: '2026-06-01T08:00:00.000Z' });
    const timeless = policy('a', 't', 'disabled', true, { policy_id: '0' });
    assert.equal(resolvePolicy(query([timeless, older, newest])).mode, 'strict');
    assert.equal(resolvePolicy(query([newest, same])).mode, 'permissive');
    assert.equal(resolvePolicy(query([timeless, older])).rule.from === 'policy', true);
    assert.deepEqual(resolvePolicy(query([timeless, older])).rule, {
      from: 'policy',
      policyId: 'aa',
      source: 'a',
      target: 't',
    });
  });

  it('policies of other environments are ignored', () => {
    const found = resolvePolicy(query([policy('a', 't', 'strict', true, { environment: 'prod' })]));
    assert.deepEqual([found.mode, found.rule.from], ['disabled', 'environment']);
  });

  it('without a policy, the flag of the target or the environment decides whether mTLS is required', () => {
    const expected: [Environment, boolean | undefined, Transport, string][] = [
      ['dev', undefined, 'plain', 'environment'],
      ['test', false, 'plain', 'environment'],
      ['dev', true, 'mtls', 'service_flag'],
      ['prod', false, 'mtls', 'environment'],
      ['stg', undefined, 'mtls', 'environment'],
    ];
    for (const [environment, flag, speaks, from] of expected) {
      const targetService = flag === undefined ? {} : { mtls_required: flag };
      const found = resolvePolicy(query([], { environment, targetService }));
      assert.deepEqual([found.speaks, found.rule.from], [speaks, from], `${environment} ${flag}`);
    }
    assert.equal(resolvePolicy(query([], { targetService: 'unknown' })).speaks, 'mtls');
  });

  it('without a policy for the mode, calls to a target that refuses some callers use mTLS in any environment', () => {
    const denial: MTLSPolicy = {
      policy_id: 'd',
      environment: 'dev',
      source_service: 'b',
      target_service: 't',
      access: 'deny',
    };
    for (const restricted of [query([denial]), query([], { meshAccess: 'deny' })]) {
      const found = resolvePolicy(restricted);
      assert.deepEqual([found.speaks, found.accepts, found.rule], ['mtls', ['mtls'], { from: 'access' }]);
      // Its app gets calls directly, so nothing checks an identity.
      assert.equal(resolvePolicy({ ...restricted, targetService: { mesh_mode: 'none' } }).speaks, 'plain');
    }
    assert.equal(resolvePolicy(query([denial, policy('*', 't', 'disabled', false)])).speaks, 'plain');
    assert.equal(resolvePolicy(query([denial], { target: 'other' })).speaks, 'plain');
  });

  it('the order is: forced, configured, policy, default mode, environment', () => {
    const strict = [policy('*', 't', 'strict', true)];
    const settings = { forceDisabled: false, config: 'auto', fallback: 'auto' } as const;
    const from = (rest: Partial<PolicyQuery>, policies = strict) =>
      describeRule(resolvePolicy(query(policies, rest)).rule);
    assert.equal(from({ settings: { ...settings, forceDisabled: true, config: 'mtls' } }), 'MTLS_FORCE_DISABLED');
    assert.equal(from({ settings: { ...settings, config: 'tls' } }), 'the configured mode tls');
    assert.match(from({ settings: { ...settings, fallback: 'plain' } }), /^policy p\d+ \(\* → t\)$/);
    assert.equal(from({ settings: { ...settings, fallback: 'mtls' } }, []), 'the default mode mtls');
    assert.equal(
      from({ settings: { ...settings, fallback: 'plain' }, targetService: { mtls_required: true } }, []),
      "the target's own mtls_required",
    );
    assert.equal(from({ settings }, []), 'the default of environment dev');
  });
});

describe('admits: callers without an identity', () => {
  const base = { environment: 'prod', meshAccess: 'allow', target: 't', targetService: {} } as const;
  it('a strict policy for one source does not close the target for others; a policy for any source does', () => {
    const pair = [policy('a', 't', 'strict', true)];
    assert.equal(admits({ ...query(pair), environment: 'dev' }, { transport: 'plain' }).admitted, true);
    const closed = [...pair, policy('*', 't', 'strict', true)];
    assert.equal(admits({ ...query(closed), environment: 'dev' }, { transport: 'plain' }).admitted, false);
    assert.equal(admits({ ...query(closed), environment: 'dev' }, { transport: 'tls' }).admitted, false);
    assert.equal(admits({ ...query(closed), environment: 'dev' }, { transport: 'mtls', source: 'b' }).admitted, true);
  });

  it('a policy that allows one source without a certificate opens the target for all, and is reported', () => {
    const policies = [
      policy('*', 't', 'strict', true, { environment: 'prod' }),
      policy('legacy', 't', 'disabled', false, { environment: 'prod', policy_id: 'legacy' }),
      policy('other', 'elsewhere', 'disabled', false, { environment: 'prod' }),
    ];
    const { admitted, rule } = admits({ ...base, policies }, { transport: 'plain' });
    assert.deepEqual([admitted, rule.from === 'policy' && rule.policyId], [true, 'legacy']);
    assert.deepEqual(
      anonymousOpenings({ ...base, policies }).map(({ source, transports }) => [source, [...transports].sort()]),
      [['legacy', ['plain', 'tls']]],
    );
    assert.deepEqual(anonymousOpenings({ ...base, policies: policies.slice(0, 1) }), []);
  });
});

describe('dialOf', () => {
  const resolved = (mode: Resolution['mode'], required: boolean) =>
    resolvePolicy(query([policy('a', 't', mode, required)]));
  it('uses the transport of the policy on the mesh port', () => {
    assert.deepEqual(dialOf(resolved('strict', true), { meshMode: 'agent', hasMeshPort: true }), {
      transport: 'mtls',
      at: 'mesh',
    });
    assert.deepEqual(dialOf(resolved('disabled', true), { meshMode: 'agent', hasMeshPort: true }), {
      transport: 'plain',
      at: 'mesh',
    });
  });
  it('uses plaintext for a target outside the mesh, unless the policy is strict', () => {
    for (const required of [true, false]) {
      assert.deepEqual(dialOf(resolved('permissive', required), { meshMode: 'none', hasMeshPort: false }), {
        transport: 'plain',
        at: 'app',
      });
      assert.ok('refused' in dialOf(resolved('strict', required), { meshMode: 'none', hasMeshPort: false }));
    }
  });
  it('uses the mesh port of an instance that has one, even after its service has left the mesh', () => {
    assert.deepEqual(dialOf(resolved('disabled', false), { meshMode: 'none', hasMeshPort: true }), {
      transport: 'plain',
      at: 'mesh',
    });
    assert.deepEqual(dialOf(resolved('strict', true), { meshMode: 'none', hasMeshPort: true }), {
      transport: 'mtls',
      at: 'mesh',
    });
  });
  it('never falls back from mTLS to plaintext if an instance has no mesh port', () => {
    assert.ok('refused' in dialOf(resolved('permissive', true), { meshMode: 'agent', hasMeshPort: false }));
    assert.deepEqual(dialOf(resolved('permissive', false), { meshMode: 'agent', hasMeshPort: false }), {
      transport: 'plain',
      at: 'app',
    });
  });
});

// ---------------------------------------------------------------- properties

const targetService = fc.constantFrom<PolicyQuery['targetService'][]>(
  undefined,
  'unknown',
  {},
  { mtls_required: true },
  { mtls_required: false },
);
const queries: fc.Arbitrary<PolicyQuery> = fc
  .tuple(accessQueries, targetService)
  .map(([query, found]) => ({ ...query, targetService: found }));

/** A second, minimal implementation of the same rules. */
function oracle(
  q: PolicyQuery,
): Pick<ReturnType<typeof resolvePolicy>, 'mode' | 'mtlsRequired' | 'speaks'> & { accepts: string } {
  const guarded = q.environment === 'stg' || q.environment === 'prod';
  const flag = q.targetService === 'unknown' || q.targetService?.mtls_required === true;
  const standard = {
    mode: flag || guarded || !isOpen(q) ? 'strict' : 'disabled',
    mtls_required: flag || guarded || !isOpen(q),
  } as const;
  const { mode = standard.mode, mtls_required: required = standard.mtls_required } =
    firstPolicy(q, q.source, 'mode') ?? standard;
  const table: Record<string, [Transport, string]> = {
    'strict true': ['mtls', 'mtls'],
    'strict false': ['tls', 'mtls,tls'],
    'permissive true': ['mtls', guarded ? 'mtls,tls' : 'mtls,plain,tls'],
    'permissive false': ['tls', guarded ? 'mtls,tls' : 'mtls,plain,tls'],
    'disabled true': ['plain', 'mtls,plain,tls'],
    'disabled false': ['plain', 'mtls,plain,tls'],
  };
  const row = table[`${mode} ${required}`];
  assert.ok(row);
  return { mode, mtlsRequired: required, speaks: row[0], accepts: row[1] };
}

describe('policy properties', () => {
  it('agrees with a minimal second implementation, in any order of the policies', async () => {
    await fc.assert(
      fc.property(queries, fc.iterator(fc.nat()), (q, shuffle) => {
        const expected = oracle(q);
        const shuffled = q.policies.map((p) => ({ p, at: shuffle.next().value ?? 0 })).toSorted((x, y) => x.at - y.at);
        for (const policies of [q.policies, shuffled.map(({ p }) => p)]) {
          const { rule, ...found } = resolvePolicy({ ...q, policies });
          assert.deepEqual({ ...found, accepts: [...found.accepts].sort().join() }, expected, describeRule(rule));
        }
      }),
      { numRuns: 2000 },
    );
  });

  it('a target accepts every transport that the sidecar of a caller chooses', async () => {
    await fc.assert(
      fc.property(queries, (q) => {
        const { speaks } = resolvePolicy(q);
        const caller: Caller = speaks === 'mtls' ? { transport: 'mtls', source: q.source } : { transport: speaks };
        assert.ok(admits(q, caller).admitted, speaks);
      }),
      { numRuns: 2000 },
    );
  });

  it('in stg and prod a target without a disabled policy never accepts plaintext', async () => {
    await fc.assert(
      fc.property(queries, (q) => {
        const guarded = q.environment === 'stg' || q.environment === 'prod';
        const disabled = q.policies.some((p) => p.environment === q.environment && p.mode === 'disabled');
        fc.pre(guarded && !disabled);
        assert.equal(admits(q, { transport: 'plain' }).admitted, false);
        assert.notEqual(resolvePolicy(q).speaks, 'plain');
      }),
      { numRuns: 2000 },
    );
  });

  it('exactly the reported policies open a target to anonymous callers', async () => {
    await fc.assert(
      fc.property(queries, (q) => {
        const closed = resolvePolicy({ ...q, source: '*' }).accepts;
        const opened = new Set(anonymousOpenings(q).flatMap(({ transports }) => transports));
        for (const transport of ['tls', 'plain'] as const) {
          assert.equal(admits(q, { transport }).admitted, closed.includes(transport) || opened.has(transport));
        }
      }),
      { numRuns: 1000 },
    );
  });
});
