import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkLiveness, type Verdict } from './liveness.ts';

/** Seconds since the last byte, the last part of a response, and the last ping; pings since that part. */
const rows: [heardS: number, answeredS: number, pingedS: number | undefined, pings: number, verdict: Verdict][] = [
  [0.5, 0.5, undefined, 0, 'alive'],
  [1, 1, undefined, 0, 'ping'],
  [4, 4, 1, 1, 'alive'],
  [6, 6, 4, 1, 'silent'],
  [66, 66, 61, 1, 'lost'],
  // It answers pings but has sent no response: pings become rarer.
  [4, 8, 5, 1, 'alive'],
  [31, 35, 32, 1, 'ping'],
  [31, 70, 32, 2, 'alive'],
];

test('a silent peer is pinged, then gets no new requests, then is lost', () => {
  const now = 1_000_000;
  for (const [heardS, answeredS, pingedS, pings, verdict] of rows) {
    const at = (seconds: number): number => now - 1000 * seconds;
    const contact = {
      lastReceivedAt: at(heardS),
      lastResponseAt: at(answeredS),
      pingedAt: pingedS === undefined ? undefined : at(pingedS),
      pings,
    };
    assert.equal(checkLiveness(contact, now, 60_000), verdict, JSON.stringify(contact));
  }
});

test('an app on this machine that is busy for an hour is not lost', () => {
  assert.equal(
    checkLiveness(
      { lastReceivedAt: 0, lastResponseAt: 0, pingedAt: 3000, pings: 1 },
      3_600_000,
      Number.POSITIVE_INFINITY,
    ),
    'silent',
  );
});
