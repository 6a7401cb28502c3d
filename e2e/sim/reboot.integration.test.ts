// `node reboot` in the simulation, with the real operation, agents and controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { previewReboot, startReboot } from '#ops/reboots/reboot.ts';
import { collect } from '#ops/testing/context.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { openAuditChain } from '#store/audit/chain.ts';
import type { Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';
import { clusterId } from '#e2e/sim/world/world.ts';
import { followActivity } from '#ops/activities/follow.ts';

const nodes = ['node-3', 'node-4', 'node-5'];

async function reboot({ history, machines, world }: Scene, rebooted: string[], signal: AbortSignal): Promise<string> {
  const { clock, operatorClient: store, random } = world;
  for (const node of world.nodes)
    node.onReboot = () => {
      rebooted.push(world.nodes.some(({ off }) => off) ? `${node.id} beside another machine` : node.id);
      world.controllers.find(({ name }) => name === history.leader())?.run?.life.end();
      clock.after(1000, () => machines.powerOff(node.machine));
      clock.after(45_000, () => void machines.powerOn(node.machine));
    };
  const audit = openAuditChain({ store, clusterId, clock, name: 'ctl', key: generateKey().privateKey });
  const context = { store, clusterId, clock, random, audit, signal, operator: 'anna', openAgents: () => assert.fail() };
  const { steps } = await previewReboot(context, { nodes });
  const input = { steps, timeoutMs: 600_000 };
  const run = { ...(await startReboot(context, input)), timeoutMs: input.timeoutMs };
  const interrupted = await collect(followActivity({ ...context, signal: AbortSignal.abort() }, run));
  assert.equal(interrupted.result.outcome, 'interrupted');
  while (rebooted.length < nodes.length) await clock.sleep(1000, signal);
  const { events, result } = await collect(followActivity(context, run));
  if (result.outcome !== 'done') return JSON.stringify([result, events.at(-1)]);
  // As after a lost answer.
  await startReboot(context, input);
  return (await collect(followActivity(context, run))).result.outcome;
}

test('machines reboot one after another without the command while leaders end, and a repeated call reboots none again', async (t) => {
  const rebooted = [] as string[];
  const over = new AbortController();
  t.after(() => over.abort());
  let outcome: string | undefined;
  const law = (scene: Scene): string[] => {
    if (outcome === undefined)
      void reboot(scene, rebooted, over.signal)
        .catch(String)
        .then((ended) => (outcome = ended));
    outcome ??= 'running';
    return [];
  };
  await simulate({ seed: 1, steps: 50, only: [], law });
  assert.deepEqual([outcome, rebooted], ['done', nodes]);
});
