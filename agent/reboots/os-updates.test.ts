// The real agent on a simulated machine, whose updater the tests play.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pathsOf } from '#agent/config/config.ts';
import { type Bed, cluster, configOf, withBed } from '#agent/testing/testbed.ts';
import { keyOf } from '#model/core/keys.ts';
import { type SavedUpdate, steadyMs, type StepResult } from '#plan/reboots/os-update.ts';
import type { Reboot } from '#plan/reboots/record.ts';

const update = '2026-01-01T00:00:00Z';
const { data_dir: dataDir } = configOf('node-1');
const passMs = 10_000;

async function machineOf(bed: Bed, hasSlots = false) {
  const { files } = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir });
  const path = pathsOf(dataDir).osUpdate;
  const machine = {
    starts: 0,
    isRunning: false,
    slot: 'A',
    goodSlot: 'A',
    /** Writes the result of the running step. */
    async finish(result: StepResult | Pick<SavedUpdate, 'message' | 'state'>): Promise<void> {
      await files.write(path, JSON.stringify({ ...JSON.parse((await files.read(path)) ?? ''), ...result }), 0o600);
      machine.isRunning = false;
      await bed.clock.advance(passMs);
    },
    async order(phase: Reboot['phase']): Promise<void> {
      const reboot = { boot_id: bed.host.bootId, phase, intent: 'active', requested_at: update, update };
      await bed.put(keyOf(cluster, 'node', 'node-1'), {
        ...(await bed.node()),
        state: 'active',
        intent: 'draining',
        reboot,
      });
      await bed.clock.advance(passMs);
    },
    async restart(slot?: string): Promise<void> {
      bed.runs.at(-1)?.life.end();
      if (slot !== undefined) {
        bed.host.reboot();
        machine.slot = slot;
      }
      bed.run();
      await bed.clock.advance(60_000);
    },
    reported: async () => (await bed.node()).os_update,
  };
  const slots = {
    booted: async () => ({ name: machine.slot, isGood: machine.slot === machine.goodSlot }),
    markGood: async (name: string) => void (machine.goodSlot = name),
  };
  bed.osUpdater = {
    name: hasSlots ? 'rauc' : 'apt',
    start: async () => void Object.assign(machine, { starts: machine.starts + 1, isRunning: true }),
    isRunning: async () => machine.isRunning,
    ...(hasSlots && { slots }),
  };
  await bed.cluster('node-1');
  await machine.restart();
  await machine.order('checking');
  await machine.finish({ state: 'available', message: '1 package' });
  await machine.order('updating');
  return machine;
}

test('an agent that restarts during an update starts no second updater, and reports the result once the node has stayed active', () =>
  withBed(async (bed) => {
    const machine = await machineOf(bed);
    await machine.restart();
    assert.equal((await machine.reported())?.state, 'installing');
    await machine.finish({ state: 'installed', message: 'installed' });
    assert.equal((await machine.reported())?.state, 'installed');
    await bed.clock.advance(steadyMs);
    assert.deepEqual(
      [await machine.reported(), machine.starts],
      [{ updater: 'apt', update, state: 'done', message: 'installed' }, 2],
    );
  }));

test('the report of a failure has neither the login nor the path of a URL', () =>
  withBed(async (bed) => {
    const machine = await machineOf(bed);
    await machine.finish({
      state: 'failed',
      message: 'Failed to fetch https://anna:secret@example.com/token/x.deb  404',
    });
    assert.equal((await machine.reported())?.message, 'Failed to fetch https://example.com  404');
  }));

test('a slot whose node never becomes active is not marked as good, and the previous slot reports why', () =>
  withBed(async (bed) => {
    const machine = await machineOf(bed, true);
    await machine.finish({ state: 'needs_reboot', message: 'installed version 2', from_slot: 'A' });
    await machine.restart('B');
    await bed.clock.advance(10 * steadyMs);
    assert.equal(machine.goodSlot, 'A');
    await machine.restart('A');
    assert.match(
      (await machine.reported())?.message ?? '',
      /fallen back to slot A: the node did not become active: no controller has seen/,
    );
  }));

test('a slot is marked as good after the controller has ended the drain', () =>
  withBed(async (bed) => {
    const machine = await machineOf(bed, true);
    await machine.finish({ state: 'needs_reboot', message: 'installed version 2', from_slot: 'A' });
    await machine.restart('B');
    await machine.order('returned');
    assert.equal(machine.goodSlot, 'A');
    await bed.clock.advance(steadyMs);
    assert.deepEqual([machine.goodSlot, (await machine.reported())?.state], ['B', 'done']);
  }));
