import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Silence, type Unanswered } from './silence.ts';

const failure = (code: string): Promise<Socket> => Promise.reject(new Error('could not connect', { cause: { code } }));

for (const [what, connect, expected] of [
  ['accepts a connection is only slow', () => Promise.resolve(new Socket()), ['check']],
  ['refuses a connection only drains', () => failure('ECONNREFUSED'), ['check']],
  ['is unreachable is silent', () => failure('EHOSTUNREACH'), ['check', 'idle connections', 'request']],
] as const) {
  test(`while a request waits, an endpoint that ${what}`, async () => {
    const clock = new SimulatedClock();
    const seen = [] as string[];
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

test('ended requests are freed without a full garbage collection', () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options: { type: 'major' | 'minor' }) => void;
  const clock = new SimulatedClock();
  const silence = new Silence({ connect: () => assert.fail(), onSilent: () => undefined, clock });
  // As in a sidecar that has run for a while: the list is in V8's old generation.
  for (let count = 0; count < 3; count++) collect({ type: 'major' });
  const before = process.memoryUsage().heapUsed;

  const open: Unanswered[] = [];
  for (let count = 0; count < 2000; count++) {
    const request = { endpointSilent: () => undefined, head: Array(256).fill(0) };
    open.push(request);
    silence.sent(request);
    for (const oldest of open.splice(0, open.length - 32)) silence.ended(oldest, true);
  }
  collect({ type: 'minor' });

  // Together, the requests have 4 MB.
  const keptBytes = process.memoryUsage().heapUsed - before;
  assert.ok(keptBytes < 1_000_000, `${keptBytes} bytes`);
});
