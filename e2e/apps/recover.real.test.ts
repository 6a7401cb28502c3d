// WordPress has chosen `recover`, and its machine loses its power. Each test builds on the previous one.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { createNote, type Session } from './app.ts';
import { cutPower, deployOnWorker, isSavedAfter, readBackups, startTwoMachines } from './power-cut.ts';
import type { Stage } from './stage.ts';

let stage: Stage;
let session: Session;

before(async () => {
  stage = await startTwoMachines();
  session = await deployOnWorker(stage);
});
afterEach(async (t) => {
  for (const command of ['why wordpress-db', 'backup list wordpress', 'doctor availability'])
    console.log((await stage.server.run(`photoncloud-ctl ${command} 2>&1`)).stdout);
  await stage.cluster.explainFailure(t);
});
after(() => stage?.stop());

async function servicesOn(machine: Machine): Promise<string[]> {
  const labels = await machine.must(`docker ps --format '{{.Label "photoncloud.service"}}'`);
  return [...new Set(labels.split('\n').filter(Boolean))].sort();
}

test('doctor says how much WordPress would lose, and that it would be restored', async () => {
  assert.deepEqual(await servicesOn(stage.cluster.machine(2)), ['wordpress-db', 'wordpress-web']);
  const finding = /^PASS +data_loss +the stack wordpress would lose the writes of the last (\d+)([sm]), and recover/m;
  const { backups, match } = await waitFor('the finding', async () => {
    const before = await readBackups(stage);
    const { stdout } = await stage.server.run('photoncloud-ctl doctor availability');
    const saved = before.filter((backup) => isSavedAfter(backup, 0));
    assert.ok(saved.length >= 2, 'a later backup must replace the first one');
    return { backups: saved, match: finding.exec(stdout) ?? assert.fail(stdout) };
  });

  // Both sides grow with the duration of the command, so a slow machine does not change the result.
  const lossMs = Number(match[1]) * (match[2] === 'm' ? 60_000 : 1000);
  const sinceBackupMs = Date.now() - Date.parse(backups[0]?.started_at ?? '');
  assert.ok(lossMs <= sinceBackupMs + 1000, `${match[0]}, but its newest backup began ${sinceBackupMs} ms ago`);
});

test('after a power cut, WordPress runs on the other machine without a command, with its last backup', async (t) => {
  const { backupMs, lossS, outageS, restored, written } = await cutPower(stage, session);
  t.diagnostic(`outage: ${outageS} s, loss: ${lossS} s, notes: ${restored.length} of ${written.length}`);
  assert.deepEqual(await servicesOn(stage.server), ['wordpress-db', 'wordpress-web']);

  const notes = written.map(({ note }) => note);
  assert.deepEqual(restored, notes.slice(0, restored.length).sort());
  for (const { note } of written.filter(({ atMs }) => atMs < backupMs)) {
    assert.ok(restored.includes(note), `${note} is older than the backup`);
    assert.equal(await session.readUpload?.(note), note);
  }
});

test('the restored WordPress accepts a write, and its backups continue', async () => {
  await session.write(createNote('after'));
  const writtenMs = Date.now();
  await waitFor('a backup', async () => (await readBackups(stage)).some((backup) => isSavedAfter(backup, writtenMs)));
});
