// Damages the state files of real processes and units on a real disk.
import assert from 'node:assert/strict';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { damages } from '#testing/damage.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import type { Engine, Unit, UnitSpec } from '#platform/ports.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { ProcessEngine } from './engine.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';

let dataDir = '';
before(async () => {
  dataDir = await ownDirectory('run', 'units');
});
after(() => rmSync(dataDir, { recursive: true }));

/** The engine of another run of the agent. */
function nextRun(): { engine: Engine; broken: () => string[] } {
  const files = new StateFiles(diskFiles, new TestLog(), Date.now);
  const starter = new LocalStarter({ dataDir, files });
  const engine = new ProcessEngine({ clusterId: 'pt', nodeId: 'node-1', dataDir, starter, files });
  return { engine, broken: () => files.takeBroken().map(({ path }) => path) };
}

const specOf = (instance: string, script: string, once = false): UnitSpec => ({
  labels: { cluster: 'pt', node: 'node-1', service: 'web', instance, revision: 'r1' },
  command: ['/bin/sh', '-c', script],
  env: {},
  volumes: [],
  stopSignal: 'SIGTERM',
  once,
  sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false },
});

async function unitOf(engine: Engine, instance: string): Promise<Unit | undefined> {
  return (await engine.list()).find(({ labels }) => labels.instance === instance);
}

const unitFile = (instance: string): string => join(dataDir, 'units', `${instance}.json`);
const processFile = (instance: string): string => join(dataDir, 'processes', `app-${instance}.json`);

for (const [damage, breaks] of Object.entries(damages)) {
  test(`with damaged state files (${damage}), a unit keeps running, and all units can be started and stopped`, async () => {
    const first = nextRun().engine;
    const running = ['unit', 'process', 'both'];
    for (const instance of running) await first.start(await first.create(specOf(instance, 'sleep 600')));
    const before = new Map((await first.list()).map(({ labels, pid }) => [labels.instance, pid]));
    const broken = [unitFile('unit'), processFile('process'), unitFile('both'), processFile('both')];
    for (const path of broken) breaks(path);

    const { engine, broken: reported } = nextRun();
    const seen = await engine.list();
    assert.deepEqual(reported().sort(), broken.sort());
    for (const instance of ['unit', 'process']) {
      const unit = seen.find(({ labels }) => labels.instance === instance);
      assert.deepEqual([unit?.state, unit?.pid, unit?.labels.revision], ['running', before.get(instance), 'r1']);
    }
    // The owner is unknown without both files: the agent creates the unit again and finds its process.
    assert.equal(await unitOf(engine, 'both'), undefined);
    await engine.start(await engine.create(specOf('both', 'sleep 600')));
    assert.equal((await unitOf(engine, 'both'))?.pid, before.get('both'));
    assert.deepEqual(reported(), [], 'each is reported once');

    for (const instance of running) {
      const id = (await unitOf(engine, instance))?.id ?? '';
      await engine.stop(id, 'SIGKILL', 0);
      // The first run still lives in this test and saves its child's exit.
      await waitFor('its end to be on disk', () => readFileSync(processFile(instance), 'utf8').includes('exitCode'));
      if (instance === 'unit')
        await assert.rejects(engine.start(id), ({ code }: PhotonError) => code === 'unit_broken');
      await engine.remove(id);
    }
    assert.deepEqual(await engine.list(), []);
  });

  test(`with a damaged output file (${damage}), an app still starts`, async () => {
    const { engine } = nextRun();
    const id = await engine.create(specOf('log', 'echo hello', true));
    await engine.start(id);
    const endings = ['log', 'exit'].map((ending) => join(dataDir, `processes/app-log.${ending}`));
    await waitFor('its end to be on disk', () => readFileSync(processFile('log'), 'utf8').includes('exitCode'));
    for (const path of endings) breaks(path);
    await engine.start(id);
    await waitFor('its output', async () => (await engine.output(id)).text.endsWith('hello\n'));
    await waitFor('its end to be on disk', () => readFileSync(processFile('log'), 'utf8').includes('exitCode'));
    await engine.remove(id);
    assert.deepEqual(await engine.list(), []);
  });

  test(`with a damaged state file (${damage}), an ended task still counts as ended`, async () => {
    const { engine } = nextRun();
    await engine.start(await engine.create(specOf('task', 'exit 7', true)));
    await waitFor('its end to be on disk', () => readFileSync(processFile('task'), 'utf8').includes('exitCode'));
    breaks(processFile('task'));
    const next = nextRun().engine;
    const unit = await unitOf(next, 'task');
    assert.deepEqual([unit?.state, unit?.exitCode], ['exited', 7]);
    await next.remove(unit?.id ?? '');
    assert.deepEqual(await next.list(), []);
  });
}
