import assert from 'node:assert/strict';
import { test } from 'node:test';
import { packetGuard } from './packet-guard.ts';

const neighbour = { address: '192.168.1.7', port: 5353 };

test('packets of other networks, from port 0 and of a wrong size are not read, and none counts as truncated', () => {
  const guard = packetGuard('192.168.1.0/24');
  const read: number[] = [];
  const send = (size: number, sender = {}, packet = Buffer.alloc(size, 0x86)): void =>
    guard(packet, { ...neighbour, ...sender }, () => read.push(packet.readUInt8(2)));
  for (const sender of [{ address: '172.17.0.2' }, { address: '192.168.2.7' }, { port: 0 }]) send(40, sender);
  for (const size of [0, 40, 9000]) send(size);
  assert.deepEqual(read, [0x84]);
});

test("a flood gets a tenth of the agent's time", () => {
  let nowMs = 0;
  let usedMs = 0;
  const guard = packetGuard('192.168.1.0/24', { monotonic: () => nowMs, used: () => usedMs });
  for (; nowMs < 100_000; nowMs += 5) guard(Buffer.alloc(40), neighbour, () => (usedMs += 5));
  assert.ok(usedMs >= 10_000 && usedMs < 10_400, `${usedMs} ms`);
});
