import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { Balancer } from './balancer.ts';

const keys = ['a', 'b', 'c'];
const candidates = (all = keys) => all.map((key) => ({ key, isLocal: key === 'c' }));
const usual = { max_requests: 1000, prefer_local: false };

/**
 * How often each endpoint is chosen in 3000 calls with the latency of `latencyOf`, or a failure if that is undefined.
 */
function run(
  balancer: Balancer,
  latencyOf: (key: string) => number | undefined,
  preference = usual,
): Record<string, number> {
  const counts: Record<string, number> = { a: 0, b: 0, c: 0 };
  for (let n = 0; n < 3000; n++) {
    const key = balancer.choose(candidates(), preference)?.key;
    assert.ok(key !== undefined);
    counts[key] = (counts[key] ?? 0) + 1;
    balancer.begin(key);
    const latencyMs = latencyOf(key);
    balancer.end(key, latencyMs === undefined ? { ok: false } : { ok: true, latencyMs });
  }
  return counts;
}

describe('balancing', () => {
  it('equal endpoints get equal shares, whatever the noise', () => {
    const random = seededRandom(1);
    const counts = run(new Balancer(new SimulatedClock(), seededRandom(2)), () => 1 + 3 * random.next());
    for (const key of keys) assert.ok((counts[key] ?? 0) > 800, JSON.stringify(counts));
  });

  it('a slow or busy endpoint gets few calls', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(3));
    const counts = run(balancer, (key) => (key === 'a' ? 200 : 5));
    assert.ok((counts['a'] ?? 0) < 150, JSON.stringify(counts));
    const busy = new Balancer(new SimulatedClock(), seededRandom(4));
    for (let n = 0; n < 20; n++) busy.begin('b');
    assert.ok((run(busy, () => 5)['b'] ?? 0) < 200);
  });

  it('an endpoint with repeated failures is ejected for a growing time, and used again afterwards', async () => {
    const clock = new SimulatedClock();
    const balancer = new Balancer(clock, seededRandom(5));
    for (let n = 0; n < 3; n++) balancer.end('a', { ok: false });
    assert.equal(run(balancer, () => 5)['a'], 0);
    await clock.advance(30_000);
    assert.ok((run(balancer, () => 5)['a'] ?? 0) > 500);
  });

  it('the last endpoint is never ejected', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(6));
    for (let n = 0; n < 9; n++) balancer.end('a', { ok: false });
    assert.equal(balancer.choose(candidates(['a']), usual)?.key, 'a');
    assert.equal(balancer.choose([], usual), undefined);
  });

  it('half of the endpoints stay in use whatever they did, first those with the earliest return', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(8));
    for (const [key, failures] of [
      ['a', 6],
      ['b', 3],
      ['c', 5],
    ] as const)
      for (let n = 0; n < failures; n++) balancer.end(key, { ok: false });
    const chosen = new Set(Array.from({ length: 100 }, () => balancer.choose(candidates(), usual)?.key));
    assert.deepEqual(chosen, new Set(['b', 'c']));
  });

  it('an endpoint at its limit of open calls gets no more', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(9));
    const limits = { max_requests: 1, prefer_local: false };
    const chosen = keys.map(() => {
      const key = balancer.choose(candidates(), limits)?.key ?? '';
      balancer.begin(key);
      return key;
    });
    assert.deepEqual(
      [chosen.sort((a, b) => (a < b ? -1 : 1)), balancer.choose(candidates(), limits)],
      [keys, undefined],
    );
  });

  it('with prefer_local, endpoints on the own node are used while one of them is healthy', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(10));
    const local = { max_requests: 1000, prefer_local: true };
    assert.equal(run(balancer, () => 5, local)['c'], 3000);
    for (let n = 0; n < 3; n++) balancer.end('c', { ok: false });
    assert.equal(run(balancer, () => 5, local)['c'], 0);
  });

  it('the own site gets the calls until it fails or is full, and a canary keeps its share', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(11));
    const groups = { canaries: candidates(['c']), replicas: candidates(['a', 'b']), near: candidates(['a']) };
    const share = (key: string, preference = usual): number =>
      Array.from({ length: 3000 }, () => balancer.chooseBySite(groups, preference)).filter(
        (chosen) => chosen?.key === key,
      ).length / 3000;
    assert.equal(share('b'), 0);
    assert.ok(Math.abs(share('c') - 1 / 3) < 0.05);
    balancer.begin('a');
    assert.equal(share('a', { ...usual, max_requests: 1 }), 0);
    balancer.end('a', { ok: false });
    assert.ok(share('b') > 0.6);
    assert.ok(Math.abs(share('c') - 1 / 3) < 0.05);
    balancer.end('a', { ok: true, latencyMs: 5 });
    assert.equal(share('b'), 0);
  });

  it('deletes the measurements of removed endpoints', () => {
    const balancer = new Balancer(new SimulatedClock(), seededRandom(7));
    balancer.end('a', { ok: false });
    balancer.keep(new Set(['b']));
    assert.equal(balancer.load('a').failures, 0);
  });
});
