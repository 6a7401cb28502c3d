// WordPress with `recover` and a backup each minute, on a second machine that loses its power while a user writes.
// Guarantees: the cluster has the default timings, and gets no command between the power cut and the first page.
import assert from 'node:assert/strict';
import type { StackBackup } from '#model/core/generated.ts';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { s3Input } from '#e2e/machines/archives.ts';
import { s3Host } from '#e2e/machines/internet.ts';
import { createNote, notesIn, type Session } from './app.ts';
import { Browser } from './browser.ts';
import { type Stage, startStage } from './stage.ts';
import { wordpress } from './wordpress.ts';

const postsPath = '/?rest_route=/wp/v2/posts&per_page=100&_fields=title';
const writeEveryMs = 5000;

/** What a power cut has cost. */
export interface Outage {
  /** From the power cut to the first page. */
  outageS: number;
  /** From the first note that is lost to the power cut. */
  lossS: number;
  /** The notes that WordPress has confirmed, in their order. */
  written: { note: string; atMs: number }[];
  /** The notes that it has now. */
  restored: string[];
  /** The start of the last backup that was complete at the power cut. */
  backupMs: number;
}

export const startTwoMachines = (): Promise<Stage> => startStage(wordpress, { hasS3: true, hasWorker: true });

/** Deploys WordPress on the second machine, chooses `recover`, and logs in. */
export async function deployOnWorker({ ctl, laptop, server }: Stage): Promise<Session> {
  await server.must(`photoncloud-ctl backup target add far https://${s3Host}/backups`, { input: s3Input });
  await ctl('node', 'cordon', server.name);
  await ctl('stack', 'deploy', wordpress.name);
  await ctl('backup', 'schedule', wordpress.name, '--recover');
  await ctl('node', 'uncordon', server.name);

  const browser = new Browser(laptop);
  await waitFor('the first page', () => browser.open('/'));
  await wordpress.setUp?.(browser);
  return wordpress.logIn(browser);
}

/** Returns the backups of WordPress, the newest first. */
export async function readBackups({ cluster }: Stage): Promise<StackBackup[]> {
  const { records } = await readStore(cluster, `backups/stacks/${wordpress.name}/`);
  const backups = [...records.values()].map((text) => JSON.parse(text) as StackBackup);
  return backups.sort((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at));
}

/** Checks whether a backup has started after a time, and has succeeded. */
export function isSavedAfter(
  { ended_at: endedAt, problem, started_at: at = '' }: StackBackup,
  timeMs: number,
): boolean {
  return endedAt !== undefined && problem === undefined && Date.parse(at) > timeMs;
}

/** Cuts the power of the second machine at the worst moment, which is during a backup, and waits for WordPress. */
export async function cutPower(stage: Stage, session: Session): Promise<Outage> {
  const written: Outage['written'] = [];
  const write = async (): Promise<void> => {
    const note = createNote('before');
    await session.write(note);
    written.push({ note, atMs: Date.now() });
  };

  await write();
  const firstMs = Date.now();
  await waitFor('a backup with a note, and the start of a later one', async () => {
    if (Date.now() - (written.at(-1)?.atMs ?? 0) > writeEveryMs) await write();
    const [newest, ...earlier] = await readBackups(stage);
    return newest?.ended_at === undefined && earlier.some((backup) => isSavedAfter(backup, firstMs));
  });
  const cutMs = Date.now();
  await stage.cluster.machine(2).cutPower();
  const backup = (await readBackups(stage)).find((candidate) => isSavedAfter(candidate, firstMs)) ?? assert.fail();

  const visitor = new Browser(stage.laptop);
  const page = await waitFor('WordPress on the other machine', () => visitor.open(postsPath, '--max-time', '5'));
  const outageS = (Date.now() - cutMs) / 1000;

  const restored = notesIn(page);
  const firstLost = written.find(({ note }) => !restored.includes(note));
  const lossS = (cutMs - (firstLost?.atMs ?? cutMs)) / 1000;
  return { outageS, lossS, written, restored, backupMs: Date.parse(backup.started_at ?? '') };
}
