// Tests the real agent with a simulated machine and store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Bed, withBed } from '#agent/testing/testbed.ts';
import type { Assignment } from '#model/core/generated.ts';

const dropped = { resolves: false, chains: ['inet filter input'] };

async function withApp(bed: Bed, change: Partial<Assignment> = {}): Promise<void> {
  await bed.cluster('node-1');
  bed.run();
  await bed.assign('web-0', change);
  await bed.untilState('web-0', 'ready');
}

async function problemOf(bed: Bed, code = 'sidecar_unreachable') {
  return (await bed.node()).conditions?.find(({ type }) => type === code);
}

test('containers that keep failing to reach their sidecar are a condition of the node, until they reach it', () =>
  withBed(async (bed) => {
    await withApp(bed);
    bed.host.firewall.sidecarFailureOf = () => dropped;
    await bed.clock.advance(14_000);
    assert.equal(await problemOf(bed), undefined, 'a sidecar restarts in this time');

    await bed.clock.until(async () => (await problemOf(bed)) !== undefined, 60_000, 'the condition');
    assert.deepEqual((await problemOf(bed))?.details, { fails: 'names', chains: dropped.chains });
    bed.host.firewall.sidecarFailureOf = () => undefined;
    await bed.clock.until(async () => (await problemOf(bed)) === undefined, 15_000, 'its end');
    assert.equal(await problemOf(bed, 'services_cut_off'), undefined);
  }));

test('an app that may have a firewall of its own does not decide for the node', () =>
  withBed(async (bed) => {
    await withApp(bed, { run: { driver: 'docker', image: 'example/app:1', sandbox: { cap_add: ['NET_ADMIN'] } } });
    bed.host.firewall.sidecarFailureOf = () => dropped;
    await bed.clock.advance(180_000);
    assert.equal(await problemOf(bed), undefined);
  }));

test('services that fail while a further one works are named, until they reach their sidecar', () =>
  withBed(async (bed) => {
    await withApp(bed);
    for (const service of ['a', 'b', 'c', 'd']) await bed.assign(`${service}-0`, { service });
    const isReady = async () => (await bed.instance('d-0', 'd'))?.state === 'ready';
    await bed.clock.until(isReady, 120_000, 'the services');
    let working: number | undefined;
    bed.host.firewall.sidecarFailureOf = (pid) => (pid === (working ??= pid) ? undefined : dropped);

    for (let seconds = 0; seconds < 180; seconds += 5) {
      await bed.clock.advance(5000);
      assert.equal(await problemOf(bed), undefined);
    }
    const { services } = (await problemOf(bed, 'services_cut_off'))?.details ?? {};
    assert.equal((services as string[]).length, 4);

    bed.host.firewall.sidecarFailureOf = () => undefined;
    await bed.clock.until(async () => (await problemOf(bed, 'services_cut_off')) === undefined, 180_000, 'its end');
  }));
