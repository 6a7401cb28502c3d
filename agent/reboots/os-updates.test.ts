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

async function machineOf(bed: Bed) {
  const { files } = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir });
  const path = pathsOf(dataDir).osUpdate;
  const machine = {
    starts: 0,
    isRunning: false,
    /** Writes the result of the running step. */
    async finish(result: StepResult | Pick<SavedUpdate, 'message' | 'state'>): Promise<void> {
      await files.write(path, JSON.stringify({ ...JSON.parse((await files.read(path)) ?? ''), ...result }), 0o600);
      machine.isRunning = false;
      await bed.clock.advance(passMs);
    },
    async order(phase: Reboot['phase']): Promise<void> {
      const reboot = { boot_id: bed.host.bootId, phase, intent: 'active', requested_at: update, update };
      await bed.put(keyOf(cluster, 'node', 'node-1'), { ...(await bed.node()), state: 'active', intent: 'draining', reboot });
      await bed.clock.advance(passMs);
    },
    async restart(): Promise<void> {
      bed.runs.at(-1)?.life.end();
      bed.run();
      await bed.clock.advance(60_000);
    },
    reported: async () => (await bed.node()).os_update,
  };
  bed.osUpdater = {
    name: 'apt',
    start: async () => void Object.assign(machine, { starts: machine.starts + 1, isRunning: true }),
    isRunning: async () => machine.isRunning,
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
    assert.deepEqual([await machine.reported(), machine.starts], [{ updater: 'apt', update, state: 'done', message: 'installed' }, 2]);
  }));

test('the report of a failure has neither the login nor the path of a URL', () =>
  withBed(async (bed) => {
    const machine = await machineOf(bed);
    await machine.finish({ state: 'failed', message: 'Failed to fetch https://anna:secret@example.com/token/x.deb  404' });
    assert.equal((await machine.reported())?.message, 'Failed to fetch https://example.com  404');
  }));
