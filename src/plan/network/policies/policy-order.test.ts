import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MTLSPolicy } from '#model/core/generated.ts';
import { decideAccess } from './access-policy.ts';
import { mayCallLocally } from './local-calls.ts';
import { admits } from './mtls-policy.ts';

test('after the first decision, further callers of a target cost nothing for each of its policies', () => {
  let reads = 0;
  const counted: ProxyHandler<MTLSPolicy> = {
    get(policy, field: keyof MTLSPolicy) {
      reads++;
      return policy[field];
    },
  };
  const rules = [{ access: 'deny' }, { mode: 'strict', mtls_required: true }] as const;
  const policies = Array.from({ length: 300 }, (_, at) => {
    const pair = { source_service: `caller-${at}`, target_service: 'web' };
    return new Proxy<MTLSPolicy>({ policy_id: `p${at}`, environment: 'dev', ...pair, ...rules[at % 2] }, counted);
  });
  const query = { environment: 'dev', meshAccess: 'allow', networksOf: () => [], policies, target: 'web' } as const;
  const decide = (source: string): boolean[] => [
    decideAccess(query, undefined).allowed,
    admits({ ...query, targetService: undefined }, { transport: 'plain' }).admitted,
    mayCallLocally(query, source),
  ];

  decide('first');
  assert.ok(reads < 50 * policies.length, `${reads} reads for the first decision`);
  reads = 0;
  assert.deepEqual(decide('second'), [false, false, true]);
  assert.ok(reads < policies.length, `${reads} reads for the second decision`);
});
