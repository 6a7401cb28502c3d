// What nodes report about callers, and the policies that are suggested from it.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { MTLSPolicy, SeenCalls } from '#model/core/generated.ts';
import type { CallView } from '#model/network/sidecar-view.ts';
import { timestamp } from '#model/core/time.ts';
import { decideAccess } from './access-policy.ts';
import { dayMs, latestCalls, maxCalls, nextReport, reportEveryMs, silentMs } from './seen-calls.ts';
import { suggestPolicies, type SuggestionFacts } from './suggested-policies.ts';

const now = Date.UTC(2026, 11, 20, 12);
const hour = 3_600_000;
const call = (source: string, target: string, last_seen = now): CallView => ({ source, target, last_seen });

describe('the report of a node', () => {
  const first = nextReport('n1', undefined, [call('front', 'back')], now) ?? assert.fail();
  const pairs = ({ calls }: SeenCalls): string[] => calls.map(({ source, target }) => `${source} → ${target}`);

  it('is written for a new caller at once, and otherwise every few hours', () => {
    assert.deepEqual(first, {
      node_id: 'n1',
      since: timestamp(now),
      updated_at: timestamp(now),
      calls: [{ source: 'front', target: 'back', last_seen: timestamp(now) }],
    });
    assert.equal(nextReport('n1', first, [call('front', 'back', now + hour)], now + hour), undefined);
    const second = nextReport('n1', first, [call('cron', 'back', now + hour)], now + hour) ?? assert.fail();
    assert.deepEqual([pairs(second), second.since], [['cron → back', 'front → back'], first.since]);
    assert.ok(nextReport('n1', first, [], now + reportEveryMs));
    // The clock was wrong when the record was written.
    assert.ok(nextReport('n1', first, [], now - hour));
  });

  it('keeps the callers of a sidecar that has restarted, for a day', () => {
    const later = nextReport('n1', first, [], now + reportEveryMs) ?? assert.fail();
    assert.deepEqual(pairs(later), ['front → back']);
    assert.deepEqual(pairs(nextReport('n1', first, [], now + dayMs) ?? assert.fail()), []);
  });

  it('is bounded, and counts from its own time after a gap, or if callers did not fit', () => {
    const at = now + silentMs;
    assert.equal(nextReport('n1', first, [], at)?.since, timestamp(at));
    const many = Array.from({ length: maxCalls + 10 }, (_, n) => call(`s${n}`, 'back', now + n));
    const full = nextReport('n1', first, many, now + hour) ?? assert.fail();
    assert.deepEqual(
      [full.calls.length, full.calls[0]?.source, full.since],
      [maxCalls, `s${maxCalls + 9}`, timestamp(now + hour)],
    );
    assert.deepEqual(latestCalls([call('a', 'b', 1), call('a', 'b', 3), call('a', 'b', 2)]), [call('a', 'b', 3)]);
  });
});

describe('suggested policies', () => {
  const report = (node_id: string, calls: CallView[], rest: Partial<SeenCalls> = {}): SeenCalls => ({
    node_id,
    since: timestamp(now - 2 * dayMs),
    updated_at: timestamp(now - hour),
    calls: calls.map((call) => ({ ...call, last_seen: timestamp(call.last_seen) })),
    ...rest,
  });
  const policy = (id: string, source: string, target: string, access: 'allow' | 'deny'): MTLSPolicy => ({
    policy_id: id,
    environment: 'prod',
    source_service: source,
    target_service: target,
    access,
  });
  const facts = (reports: SeenCalls[], rest: Partial<SuggestionFacts> = {}): SuggestionFacts => ({
    nowMs: now,
    environment: 'prod',
    policies: [],
    networksOf: () => [],
    reports,
    services: new Set(['front', 'back', 'db']),
    places: new Map([['back', new Set(['n1'])]]),
    ...rest,
  });
  const suggested = (found: SuggestionFacts): string[] =>
    suggestPolicies(found).policies.map(
      ({ policy: { source_service: source, target_service: target }, nodes }) =>
        `${source} → ${target} ${nodes.join()}`,
    );

  it('leave out the calls on a common network', () => {
    const reports = [report('n1', [call('front', 'back'), call('back', 'db')])];
    assert.deepEqual(suggested(facts(reports, { networksOf: (service) => (service === 'front' ? [] : ['data']) })), [
      'front → back n1',
    ]);
  });

  it('allow exactly the calls that were seen, and name the nodes that saw them', () => {
    const seen = facts([
      report('n2', [call('front', 'back'), call('ingress', 'front')]),
      report('n1', [
        call('front', 'back'),
        call('back', 'db', now - dayMs),
        call('db', 'front', now - dayMs - reportEveryMs - 1),
      ]),
    ]);
    assert.deepEqual(suggested(seen), ['front → back n1,n2', 'back → db n1', 'ingress → front n2']);
    const policies = suggestPolicies(seen).policies.map((policy) => policy.policy);
    const allowed = (source: string, target: string): boolean =>
      decideAccess({ environment: 'prod', policies, meshAccess: 'deny', networksOf: () => [], target }, source).allowed;
    assert.deepEqual(
      ['front', 'back', 'db', 'ingress']
        .flatMap((source) => ['front', 'back', 'db'].map((target) => allowed(source, target) && `${source} ${target}`))
        .filter(Boolean),
      ['front back', 'back db', 'ingress front'],
    );
    assert.deepEqual(suggested({ ...seen, policies }), []);
  });

  it('leave out what a policy decides, and services that do not exist', () => {
    const reports = [
      report('n1', [call('front', 'back'), call('front', 'db'), call('invented', 'back'), call('front', 'invented')]),
    ];
    assert.deepEqual(suggested(facts(reports, { policies: [policy('x', '*', 'db', 'deny')] })), ['front → back n1']);
    assert.deepEqual(suggested(facts(reports, { policies: [policy('x', '*', 'db', 'allow')] })), ['front → back n1']);
  });

  it('have ids that fit, and that no other policy has', () => {
    const long = 'x'.repeat(60);
    const services = new Set(['a', 'a-to-b', 'b', 'b-to-c', 'c', long]);
    const reports = [report('n1', [call('a-to-b', 'c'), call('a', 'b-to-c'), call('a', 'b'), call(long, 'b')])];
    const { policies } = suggestPolicies(facts(reports, { services, policies: [policy('a-to-b', 'x', 'y', 'allow')] }));
    const ids = policies.map((policy) => policy.policy.policy_id);
    assert.equal(new Set([...ids, 'a-to-b']).size, 5);
    for (const id of ids) assert.match(id, /^[a-z0-9-]{1,63}$/);
  });

  it('come with warnings of callers without an identity, and of nodes that may have missed callers', () => {
    const places = new Map([
      ['back', new Set(['n1', 'n2', 'n3', 'n4'])],
      ['db', new Set(['n4'])],
    ]);
    const reports = [
      report('n1', [call('*', 'back'), call('*', 'db')]),
      report('n2', [], { since: timestamp(now - hour) }),
      report('n3', [], { updated_at: timestamp(now - silentMs) }),
    ];
    const found = suggestPolicies(facts(reports, { places, policies: [policy('open', '*', 'db', 'allow')] }));
    assert.deepEqual(found, {
      policies: [],
      anonymous: [{ target: 'back', nodes: ['n1'] }],
      incomplete: [
        { node: 'n2', services: ['back'] },
        { node: 'n3', services: ['back'] },
        { node: 'n4', services: ['back', 'db'] },
      ],
    });
  });
});
