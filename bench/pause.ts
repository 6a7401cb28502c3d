// The pause of a backup of one instant, with Gitea under writes: once with SQLite, and once with a dump of PostgreSQL.
import assert from 'node:assert/strict';
import { type Figure, median } from '#bench/harness/report.ts';
import { BusyGitea, startGiteaStage } from '#e2e/apps/busy-gitea.ts';

const rounds = 5;
const targetS = 2;
const databases = [
  ['gitea', 'SQLite'],
  ['gitea-postgres', 'PostgreSQL'],
] as const;

export async function pause(): Promise<Figure[]> {
  const stage = await startGiteaStage();
  try {
    const figures: Figure[] = [];
    for (const [stack, database] of databases) {
      const app = await BusyGitea.deploy(stage, stack);
      const { result: pausesS } = await app.underWrites(() => measurePauses(app));
      figures.push({
        name: `pause of Gitea with ${database}`,
        value: median(pausesS),
        unit: 's',
        peer: 'limit',
        peerValue: targetS,
        compared: 'value',
        target: { at_most: targetS },
      });
    }
    return figures;
  } finally {
    await stage.stop();
  }
}

async function measurePauses(app: BusyGitea): Promise<number[]> {
  const pausesS: number[] = [];
  while (pausesS.length < rounds) {
    const { record } = await app.backUp('--pause');
    assert.ok(record.is_instant && record.paused_ms !== undefined, record.why_apart);
    pausesS.push(record.paused_ms / 1000);
  }
  return pausesS;
}
