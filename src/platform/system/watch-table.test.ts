// Reports of a removed table, with a script in the place of `nft monitor`.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { watchTable } from './nftables.ts';

test('only the removal of the own table is reported, once, even after a restart of the program that watches', async (context) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-nft-'));
  const path = process.env['PATH'];
  process.env['PATH'] = `${dir}:${path}`;
  const print = (table: string): void =>
    writeFileSync(join(dir, 'nft'), `#!/bin/sh\necho delete table inet ${table}\n`, { mode: 0o755 });
  const clock = new SimulatedClock();
  let reports = 0;
  print('not_own');
  const watch = watchTable(clock, 'own', () => reports++);
  context.after(() => {
    watch.cancel();
    process.env['PATH'] = path;
    rmSync(dir, { recursive: true });
  });
  // The watch sets a timer after a report, and after the end of the program.
  const reportsAtPause = async (): Promise<number> => (await waitFor('a pause', () => clock.pending > 0), reports);
  assert.equal(await reportsAtPause(), 0);
  print('own');
  for (const pause of ['after the report', 'after the end']) {
    await clock.advance(clock.untilNext() ?? 0);
    assert.equal(await reportsAtPause(), 1, pause);
  }
});
