// A job of the driver wasi in the simulation, with the real agents and controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedProcesses } from '#agent/testing/simulated/processes.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { Scene } from './operations/scene.ts';
import { simulatePlay } from './play.ts';
import { clusterId } from '#e2e/sim/world/world.ts';

const job: Service = {
  name: 'thumbnails',
  kind: 'job',
  ports: {},
  protocol: 'tcp',
  job: { retries: 2 },
  run: { driver: 'wasi', command: ['/opt/thumbnails.wasm'], digest: `sha256:${'a'.repeat(64)}` },
};

async function play({ history, machines, operator, world }: Scene): Promise<void> {
  const node = world.node('node-3');
  const modules = new SimulatedProcesses(node.host);
  const key = keyOf(clusterId, 'job-run', job.name, 'first');
  /** Returns the name of the module's process, if one runs. */
  const settle = async (after: string, state: JobRun['state'], starts: number): Promise<string> => {
    await world.clock.sleep(120_000);
    const started = world.nodes.flatMap(({ host, id }) =>
      host.starts.filter(({ instance }) => instance.startsWith(job.name)).map(() => id),
    );
    const found = [after, history.record('job-run', key)?.state, started];
    assert.deepEqual(found, [after, state, Array.from({ length: starts }, () => node.id)]);
    return modules.all()[0]?.name ?? '';
  };
  await operator.putJob(job);
  const created_at = timestamp(world.clock.now());
  await operator.write(key, {
    service: job.name,
    run_id: 'first',
    trigger: 'operator',
    created_at,
    desired: 'running',
  });
  await settle('no node with the driver', 'pending', 0);
  node.host.modules = modules;
  node.run?.life.end();
  await settle('a node gets the driver', 'running', 1);
  node.run?.life.end();
  modules.crash(await settle('a crash of the agent', 'running', 1), 1);
  await settle('a failure of the module', 'running', 2);
  machines.powerOff(node.machine);
  await machines.powerOn(node.machine);
  modules.crash(await settle('a reboot', 'running', 3), 0);
  await settle('its success', 'succeeded', 3);
}

test('a module waits for a node with its driver, survives the agent, and runs again after a failure and a reboot', () =>
  simulatePlay(play, 70));
