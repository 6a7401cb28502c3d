import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withBed } from '#agent/testing/testbed.ts';
import type { Firewall } from '#platform/ports.ts';
import { namesPortRange, NamesPorts, type SidecarState } from './names-ports.ts';
import { createFirewall } from './nft.ts';

const portOfSidecar = (args: readonly string[] = []): string | undefined => args[args.indexOf('--names-port') + 1];

test('the sidecar keeps its port for names, and gets another if another process takes it', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const port = (): string | undefined => portOfSidecar(bed.host.processes.running('mesh-agent')?.spec.args);
    const before = port() ?? '';
    assert.match(before, /^15\d{3}$/);
    const { pid } = bed.host.processes.running('mesh-agent') ?? {};
    first.life.end();
    bed.run();
    await bed.clock.advance(60_000);
    assert.equal(bed.host.processes.running('mesh-agent')?.pid, pid, 'a restart of the agent replaces no sidecar');
    // The sidecar is down when another process takes its port.
    bed.host.listen('0.0.0.0', Number(before));
    bed.host.processes.crash('mesh-agent', 1);
    await bed.clock.until(() => ![undefined, before].includes(port()), 60_000, 'another port');
    assert.ok([...bed.host.firewall.tables.values()].join().includes(`dnat to :${port()}`));
  }));

test('a restarted agent that may not read the firewall at first keeps the sidecar with its port', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    const { pid } = bed.host.processes.running('mesh-agent') ?? {};
    first.life.end();
    bed.host.firewall.refusal = 'busy';
    bed.run();
    await bed.clock.advance(60_000);
    bed.host.firewall.refusal = undefined;
    await bed.clock.advance(60_000);
    assert.equal(bed.host.processes.running('mesh-agent')?.pid, pid);
  }));

/**
 * An agent with a full disk, whose search always begins at the first port. Returns its choice for a sidecar in a given
 * state.
 */
function chooser(used: ReadonlySet<number>, lockPort: Firewall['lockPort']) {
  const files = { readAs: () => Promise.resolve(undefined), write: () => Promise.reject(new Error('disk full')) };
  const ports = new NamesPorts(files, '', { next: () => 0, hex: () => '' });
  return async (state: Partial<SidecarState>): Promise<number | undefined> => {
    const sidecar = { process: 'mesh-agent', running: undefined, isTaken: false, isActive: true, ...state };
    return (await ports.choose([sidecar], { isFree: (port) => Promise.resolve(!used.has(port)), lockPort })).get(
      'mesh-agent',
    );
  };
}

test('agents of one machine choose different ports before their sidecars listen', async () => {
  // Real locks, under numbers that no other process uses.
  const lockPort = (port: number) => createFirewall('').lockPort(process.pid * 100_000 + port);
  const used = new Set<number>();
  const one = chooser(used, lockPort);
  const other = chooser(used, lockPort);
  const third = chooser(used, lockPort);
  assert.deepEqual(await Promise.all([one({}), other({})]), [15_001, 15_002]);
  assert.equal(await one({ isActive: false }), 15_001);
  used.add(15_001);
  assert.equal(await one({ isActive: false }), 15_003);
  used.clear();
  assert.equal(await third({}), 15_001, 'the lock of a previous port is released');
});

test('a user who takes all locks does not keep a sidecar from a free port', async () => {
  const used = new Set([namesPortRange.first]);
  const choose = chooser(used, () => Promise.resolve(undefined));
  assert.equal(await choose({}), 15_002);
  used.clear();
  assert.equal(await choose({ isActive: false }), 15_002);
});

test('a port that the starting sidecar itself uses stays, also on a full disk', async () => {
  const used = new Set<number>();
  const choose = chooser(used, () => Promise.resolve({ cancel: () => undefined }));
  assert.equal(await choose({}), 15_001);
  used.add(15_001);
  assert.equal(await choose({}), 15_001, 'the next process listens, and the previous one has no port');
  assert.equal(await choose({ running: 15_001 }), 15_001);
  assert.equal(await choose({ running: 15_001, isTaken: true }), 15_002);
  used.add(15_002);
  assert.equal(await choose({ running: 15_001, isTaken: true }), 15_002, 'the next process listens at the new port');
  assert.equal(await choose({ running: 15_002 }), 15_002);
  assert.equal(await choose({ isActive: false }), 15_003);
});
