import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Silence } from './silence.ts';

const failure = (code: string): Promise<Socket> => Promise.reject(new Error('could not connect', { cause: { code } }));

for (const [what, connect, expected] of [
  ['accepts a connection is only slow', () => Promise.resolve(new Socket()), ['check']],
  ['refuses a connection only drains', () => failure('ECONNREFUSED'), ['check']],
  ['is unreachable is silent', () => failure('EHOSTUNREACH'), ['check', 'idle connections', 'request']],
] as const) {
  test(`while a request waits, an endpoint that ${what}`, async () => {
    const [clock, seen] = [new SimulatedClock(), [] as string[]];
    const silence = new Silence({
      clock,
      connect: () => (seen.push('check'), connect()),
      onSilent: () => void seen.push('idle connections'),
    });
    const request = { endpointSilent: () => void seen.push('request') };
    silence.sent(request);
    silence.ended(request, true);
    await clock.advance(60_000);
    assert.equal(seen.length, 0);
    silence.sent(request);
    await clock.advance(60_000);
    assert.deepEqual(seen, expected);
  });
}
