// The move of PostgreSQL with 1 GB between two booted machines, beside rsync over SSH by hand. The stops are measured
// under pgbench, from the order to stop until the database accepts connections again.
import assert from 'node:assert/strict';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import * as moving from '#e2e/machines/moving.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import type { Move } from '#model/core/generated.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Figure } from '#bench/harness/report.ts';

const scale = 68;
const rsync = 'rsync -aHAXS --numeric-ids --delete';
const data = moving.directoryOf('db');

export async function move(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-move', machines: [{}, {}] });
  try {
    const one = cluster.first;
    const two = cluster.machine(2);
    await Promise.all([addDatabaseImages(cluster.machines, ['postgres']), trustSsh(one, [two]), trustSsh(two, [one])]);
    await moving.startOn(cluster, one, moving.postgresOf('db'));
    await moving.fillPostgres(one, await moving.containerOf(one, 'db'), scale);
    const megabytes = Number.parseInt(await one.must(`sync -f ${data}; du --summarize --block-size=MB ${data}`), 10);

    const overSsh = megabytes / (await secondsOf(() => copy(one, data, two, '/srv/first')));
    await two.must('rm -r /srv/first');
    const rate = megabytes / (await copySeconds(cluster, two));
    await moving.mustCtl(cluster, 'volume', 'delete', 'db', '--node', one.name, '--yes');

    await moving.loadPostgres(two, await moving.containerOf(two, 'db'));
    await moving.mustCtl(cluster, 'volume', 'move', 'db', '--to', one.name);
    const { ready_at: ready = '', stopped_at: stopped = '' } = await moving.endedMove(cluster, 'db');
    const stop = { value: (Date.parse(ready) - Date.parse(stopped)) / 1000, unit: 's' };
    await moving.mustCtl(cluster, 'delete', 'service', 'db', '--wait');
    await moving.mustCtl(cluster, 'volume', 'delete', 'db', '--node', two.name, '--yes');

    await start(one, data);
    const twoPasses = await stopByHand([one, data], [two, '/srv/second'], true);
    const onePass = await stopByHand([two, '/srv/second'], [one, '/srv/third'], false);
    return [
      {
        name: 'stop',
        ...stop,
        peer: 'stop, rsync, start',
        peerValue: onePass,
        compared: 'value',
        target: { at_most: 10 },
      },
      {
        name: 'stop',
        ...stop,
        peer: 'two passes of rsync',
        peerValue: twoPasses,
        compared: 'ratio',
        target: { at_most: 1.5 },
      },
      {
        name: 'copy',
        value: rate,
        unit: 'MB/s',
        peer: 'rsync over SSH',
        peerValue: overSsh,
        compared: 'ratio',
        target: { at_least: 0.8 },
      },
    ];
  } finally {
    await cluster.stop();
  }
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return (performance.now() - startedAt) / 1000;
}

/** Moves the idle database, and returns the time of all its live passes. */
async function copySeconds(cluster: InstalledCluster, to: Machine): Promise<number> {
  const leaves = async (...phases: unknown[]): Promise<void> => {
    for (; ; await systemClock.sleep(100)) {
      const [text = '{}'] = (await readStore(cluster, 'moves/db/')).records.values();
      if (!phases.includes((JSON.parse(text) as Move).phase)) return;
    }
  };
  const [seconds] = await Promise.all([
    leaves(undefined, 'pending', 'preparing').then(() => secondsOf(() => leaves('copying'))),
    moving.mustCtl(cluster, 'volume', 'move', 'db', '--to', to.name),
  ]);
  return seconds;
}

/** Until the files are on the disk. Files may vanish during a live pass. */
async function copy(from: Machine, source: string, to: Machine, target: string, flags = ''): Promise<void> {
  const { code, stderr } = await from.run(`${rsync} ${flags} ${source}/ ${to.ip}:${target}/`);
  assert.ok([0, 24].includes(code), stderr);
  await to.must(`sync -f ${target}`);
}

function start(machine: Machine, directory: string): Promise<unknown> {
  const run = `docker run --detach --name by-hand --volume ${directory}:${moving.postgresData} ${moving.postgresImage}`;
  return machine
    .must(run)
    .then(() => waitFor('the database', () => machine.must('docker exec by-hand pg_isready --host=127.0.0.1')));
}

async function stopByHand(
  [from, source]: [Machine, string],
  [to, target]: [Machine, string],
  hasLivePass: boolean,
): Promise<number> {
  await moving.loadPostgres(from, 'by-hand');
  if (hasLivePass) await copy(from, source, to, target);
  const seconds = await secondsOf(async () => {
    await from.must('docker stop --time 120 by-hand');
    // In place and with holes, rsync 3.2.7 damages the database.
    await copy(from, source, to, target, '--no-sparse --inplace --block-size=8192 --modify-window=-1');
    await start(to, target);
  });
  await from.must('docker rm by-hand');
  return seconds;
}
