import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClientCertificate, Credential } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { type ExpiryFacts, findExpiring } from './expiring.ts';

const nowMs = Date.UTC(2027, 0, 1);
const inDays = (days: number): string => timestamp(nowMs + days * dayMs);

function namesOf(facts: Partial<ExpiryFacts>): string[] {
  const none = { members: new Map<string, number>(), operators: [], tokens: [], previousRouteRootEndMs: undefined };
  return findExpiring({ ...none, ...facts }, nowMs).map(({ name, type }) => `${type} ${name}`);
}

function tokenOf(name: string, fromDay: number, toDay: number): Credential {
  const validity = { created_at: inDays(fromDay), expires_at: inDays(toDay) };
  return { type: 'token', id: 'a'.repeat(16), user: 'pipeline', name, roles: [], sources: [], ...validity };
}

function certificateOf(user: string, toDay: number): ClientCertificate {
  return { fingerprint_sha256: 'a'.repeat(64), user, role: 'operator', expires_at: inDays(toDay) };
}

test('whatever expires within 30 days is listed, the earliest first', () => {
  const names = namesOf({
    members: new Map([
      ['https://a:2379', nowMs + 29 * dayMs],
      ['https://b:2379', nowMs + 31 * dayMs],
    ]),
    operators: [certificateOf('anna', 3), certificateOf('bert', 31)],
    tokens: [tokenOf('ci', -340, 25), tokenOf('over', -365, -1)],
    previousRouteRootEndMs: nowMs + 10 * dayMs,
  });
  assert.deepEqual(names, ['operator anna', 'route_root routes', 'token ci', 'store https://a:2379']);
});

test('a token or a certificate that has a successor is not listed', () => {
  const operators = [certificateOf('anna', 365), certificateOf('anna', 3)];
  assert.deepEqual(namesOf({ operators, tokens: [tokenOf('ci', -340, 25), tokenOf('ci', 0, 365)] }), []);
});

test('a token or a certificate with a short lifetime is listed late, or never', () => {
  const operators = [{ ...certificateOf('guest', 1), issued_at: inDays(-6) }];
  const tokens = [tokenOf('week', -6, 1), tokenOf('young', -15, 25), tokenOf('old', -30, 10)];
  assert.deepEqual(namesOf({ operators, tokens }), ['token old']);
});
