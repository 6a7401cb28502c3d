// Tests the test network itself: its faults, their end, and its removal.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { run } from './cluster.ts';
import { waitFor } from './scratch.ts';
import { createNet, entering, type HostNet, type Net } from './net.ts';

let net: Net;
let one: HostNet;
let other: HostNet;

before(async () => {
  net = await createNet();
  [one, other] = [await net.addHost('one', 11), await net.addHost('other', 12)];
});

after(() => net?.remove());

/** Round-trip times of the answered packets, ms. */
async function ping(from: HostNet, to: string, count = 3): Promise<number[]> {
  const [enter, where] = entering(from.netns);
  const out = await run(enter, [where, 'busybox', 'ping', '-i', '0.1', '-c', String(count), '-W', '1', to]);
  return [...out.stdout.matchAll(/time=([0-9.]+) ms/g)].map((match) => Number(match[1]));
}

/** Waits some seconds, because the hosts must find their neighbours again. */
function reaches(from: HostNet, to: string): Promise<unknown> {
  return waitFor(`${from.ip} to reach ${to}`, async () => (await ping(from, to, 1)).length === 1);
}

const unreachable = async (from: HostNet, to: string): Promise<boolean> => (await ping(from, to, 2)).length === 0;

test('a cut isolates a host from some or all addresses until the network is restored', async () => {
  await reaches(one, other.ip);
  await reaches(one, net.gateway);
  await one.cutFrom(net.gateway);
  assert.ok(await unreachable(one, net.gateway));
  await reaches(one, other.ip);
  await one.cut();
  assert.ok(await unreachable(one, other.ip));
  await reaches(other, net.gateway);
  await one.heal();
  await reaches(one, net.gateway);
  await reaches(one, other.ip);
});

test('a degraded network delays and loses packets in both directions until it is restored', async () => {
  await one.worsen({ delayMs: 50, jitterMs: 20, lossPercent: 0 });
  await reaches(one, other.ip);
  const slow = await ping(one, other.ip);
  assert.equal(slow.length, 3);
  assert.ok(
    slow.every((ms) => ms >= 100),
    `there and back: ${slow.join(', ')} ms`,
  );
  await one.heal();
  await one.worsen({ delayMs: 0, jitterMs: 0, lossPercent: 50 });
  const got = await ping(other, one.ip, 40);
  assert.ok(got.length > 0 && got.length < 30, `${got.length} of 40 pings were answered; expected about 10`);
  await one.heal();
  await waitFor('three fast answers', async () => (await ping(one, other.ip)).filter((ms) => ms < 100).length === 3);
});

test('when a test run is killed, its network namespaces and interfaces are removed', async () => {
  const script = `import { createNet } from ${JSON.stringify(join(import.meta.dirname, 'net.ts'))};
    const net = await createNet();
    await net.addHost('left', 13);
    process.stdout.write(net.switchNs);
    setInterval(() => undefined, 1000);`;
  const child = spawn(process.execPath, ['--input-type=module-typescript', '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  const left = await new Promise<string>((resolve, reject) => {
    child.stdout.once('data', (text: Buffer) => resolve(text.toString()));
    child.once('exit', () => reject(new Error('it ended before it had made a network')));
  });
  child.kill('SIGKILL');
  await new Promise((resolve) => child.once('close', resolve));
  const [directory, name] = [join(left, '..'), left.slice(left.lastIndexOf('/') + 1)];
  await waitFor('its namespaces to be gone', () => !readdirSync(directory).some((entry) => entry.startsWith(name)));
  // The kernel removes the interface a moment after its namespace.
  await waitFor('its interface to be gone', () => networkInterfaces()[name] === undefined);
  assert.ok(existsSync(one.netns), 'our namespace still exists');
});
