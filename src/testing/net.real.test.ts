// Tests the removal of the test network. e2e/machines/machine.real.test.ts tests its faults.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitFor } from './scratch.ts';
import { createNet, type HostNet, type Net } from './net.ts';

let net: Net;
let one: HostNet;

before(async () => {
  net = await createNet();
  one = await net.addHost('one', 11);
});

after(() => net?.remove());

test('when a test run is killed, its network namespaces and interfaces are removed', async () => {
  const script = `import { createNet } from ${JSON.stringify(join(import.meta.dirname, 'net.ts'))};
    const net = await createNet();
    await net.addHost('left', 13);
    process.stdout.write(net.switchNs);
    setInterval(() => undefined, 1000);`;
  const child = spawn(process.execPath, ['--input-type=module-typescript', '-e', script], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const left = await new Promise<string>((resolve, reject) => {
    child.stdout.once('data', (text: Buffer) => resolve(text.toString()));
    child.once('exit', () => reject(new Error('it ended before it had made a network')));
  });
  child.kill('SIGKILL');
  await new Promise((resolve) => child.once('close', resolve));
  const directory = join(left, '..');
  const name = left.slice(left.lastIndexOf('/') + 1);
  await waitFor('its namespaces to be gone', () => !readdirSync(directory).some((entry) => entry.startsWith(name)));
  // The kernel removes the interface a moment after its namespace.
  await waitFor('its interface to be gone', () => networkInterfaces()[name] === undefined);
  assert.ok(existsSync(one.netns), 'our namespace still exists');
});
