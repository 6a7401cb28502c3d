// Damages all state files of a cluster at once, in each way that a power cut, a disk or an operator can damage them.
// The real programs must start with these files, keep all apps running, and start new ones.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { filesBelow } from '#testing/live-files.ts';
import { damages } from '#testing/damage.ts';
import { demoAppPath } from '#testing/images.ts';
import { processesNaming } from '#testing/scratch.ts';
import { pidsOf } from '#e2e/scenarios/killing.ts';
import {
  apply,
  eventually,
  instances,
  nodesOf,
  readRecord,
  readyInstances,
  serviceOf,
} from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'damaged', nodes: 1, firstHost: 71, caddy: false, isDirect: true });
  await apply(cluster, ...nodesOf(cluster));
});
after(() => cluster?.stop());

const appOf = (name: string) =>
  serviceOf(name, {}, { driver: 'process', image: undefined, command: [process.execPath, demoAppPath] });

/**
 * The files that programs keep for their next run. It leaves out the second copies, because one disk error damages only
 * one of them.
 */
function keptBelow(dir: string): string[] {
  return filesBelow(dir).filter((path) => !/\.(log|copy|tmp)$|\.broken-/.test(path));
}

/** Pids of the app's processes. */
async function pidsOfApp(service: string): Promise<number[]> {
  const [instance] = await instances(cluster, service);
  return processesNaming(`/processes/app-${instance?.instance_id}.json`);
}

for (const [at, [damage, breaks]] of Object.entries(damages).entries()) {
  test(`if all saved files are damaged (${damage}), running apps continue and new services start`, async () => {
    const [agent] = cluster.agents;
    const [controller] = cluster.controllers;
    assert.ok(agent && controller);
    await apply(cluster, appOf(`before-${at}`));
    await readyInstances(cluster, `before-${at}`, 1);
    const pids = await pidsOfApp(`before-${at}`);
    assert.equal(pids.length, 1);

    await agent.program.stop('SIGKILL');
    await controller.kill();
    for (const pid of pidsOf(agent, 'mesh-agent')) process.kill(pid, 'SIGKILL');
    const files = [...keptBelow(agent.dataDir), ...keptBelow(join(cluster.dir, 'controller-1'))];
    for (const path of files) breaks(path);
    controller.start();
    agent.start();

    await apply(cluster, appOf(`after-${at}`));
    await readyInstances(cluster, `after-${at}`, 1);
    await readyInstances(cluster, `before-${at}`, 1);
    assert.deepEqual(await pidsOfApp(`before-${at}`), pids, 'it still runs');
    const reported = await eventually(cluster, 'the event', () =>
      readRecord(cluster, 'reports/node-1/events/node/node-1/file_broken'),
    );
    assert.match(String(reported['message']), worded(/kept as/));
    assert.ok(agent.program.running());
  });
}
