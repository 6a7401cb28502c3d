// Follows the archive of the server `main` from a machine of the control plane.
import assert from 'node:assert/strict';
import { waitFor } from '#testing/scratch.ts';
import { s3Keys } from '#testing/servers/s3.ts';
import type { ListedServer } from '#ops/databases/servers.ts';
import type { Machine } from './machine.ts';

/** For `backup target add` and `install --restore`. */
export const s3Input = `${s3Keys.access_key_id}\n${s3Keys.secret_access_key}\n`;

const endOf = ({ windows }: ListedServer): string => windows.at(-1)?.until ?? '';

/** Returns the server once its archive has a later time. */
export function archivedOn(machine: Machine, time = new Date().toISOString()): Promise<ListedServer> {
  return waitFor('the archive', async () => {
    const servers = JSON.parse(await machine.must('sleep 2; photoncloud-ctl db list --output=json')) as ListedServer[];
    const main = servers.find(({ server }) => server === 'main') ?? assert.fail();
    assert.ok(endOf(main) > time, JSON.stringify(main));
    return main;
  });
}

/**
 * Returns the greatest age of the archive's last time in `db list` within two minutes, in seconds. The polling adds a
 * few.
 */
export async function archiveLagS(machine: Machine): Promise<number> {
  let end = endOf(await archivedOn(machine));
  let maxMs = 0;
  for (const lastMs = Date.now() + 120_000; Date.now() < lastMs;) {
    const next = endOf(await archivedOn(machine, end));
    [end, maxMs] = [next, Math.max(maxMs, Date.now() - Date.parse(end))];
  }
  return maxMs / 1000;
}
