// The clone of a stack with 1 GB on one booted machine, until its app is ready, beside restic alone with the same files.
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf } from '#e2e/machines/databases.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { type Figure, median } from '#bench/harness/report.ts';

type Round = Record<'backupAndRestoreS' | 'restoreS' | 'cloneS' | 'fromBackupS', number>;

const rounds = 3;

const compose = {
  services: { web: { image: busyboxImage, expose: [8080], volumes: ['data:/data'] } },
  volumes: { data: {} },
  // Otherwise a scheduled backup would save the files before the clone does.
  'x-photoncloud': { backup: { enabled: false } },
};

const fill = 'for n in $(seq 1000); do head -c 1000000 /dev/urandom >/data/$n; done; sync -f /data';
const restic = 'RESTIC_PASSWORD=bench restic --quiet --repo /srv/by-hand';

export async function clone(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-clone' });
  try {
    return await measure(cluster);
  } finally {
    await cluster.stop();
  }
}

async function measure({ first }: InstalledCluster): Promise<Figure[]> {
  await first.write('/srv/shop/compose.yaml', JSON.stringify(compose));
  await first.must(`photoncloud-ctl stack deploy shop -f /srv/shop/compose.yaml
    mkdir /srv/backups; photoncloud-ctl backup target add near /srv/backups`);

  const results: Round[] = [];
  while (results.length < rounds) results.push(await measureRound(first));

  const medianOf = (name: keyof Round): number => median(results.map((result) => result[name]));
  const common = { unit: 's', compared: 'ratio', target: { at_most: 1.5 } } as const;
  return [
    {
      name: 'clone of 1 GB',
      value: medianOf('cloneS'),
      peer: 'restic backup and restore',
      peerValue: medianOf('backupAndRestoreS'),
      ...common,
    },
    {
      name: 'clone of 1 GB from a backup',
      value: medianOf('fromBackupS'),
      peer: 'restic restore',
      peerValue: medianOf('restoreS'),
      ...common,
    },
  ];
}

/** Replaces all files, so that each backup saves 1 GB, and copies them with restic and by a clone. */
async function measureRound(machine: Machine): Promise<Round> {
  await machine.must(`docker exec ${containerOf('shop-web')} sh -ec '${fill}'`);

  const data = "$(docker volume inspect --format '{{.Mountpoint}}' shop_data)";
  await machine.must(`${restic} init`);
  const backupS = await secondsOf(machine, `${restic} backup ${data}`);
  const restoreS = await secondsOf(machine, `${restic} restore latest --target /srv/copy; sync -f /srv/copy`);
  await machine.must('rm -r /srv/by-hand /srv/copy');

  const cloneS = await secondsOf(machine, 'photoncloud-ctl stack clone shop staging >/tmp/cloned 2>&1');
  const [, id] = /the backup shop\/(\w+)/.exec(await machine.read('/tmp/cloned')) ?? [];
  await machine.must('photoncloud-ctl stack delete staging --yes');
  const fromBackupS = await secondsOf(machine, `photoncloud-ctl stack clone shop staging --backup ${id}`);
  await machine.must('photoncloud-ctl stack delete staging --yes');

  return { backupAndRestoreS: backupS + restoreS, restoreS, cloneS, fromBackupS };
}

async function secondsOf(machine: Machine, script: string): Promise<number> {
  const startedAt = performance.now();
  await machine.must(script);
  return (performance.now() - startedAt) / 1000;
}
