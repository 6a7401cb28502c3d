// The clone of a stack with 1 GB on one booted machine, until its app is ready, beside restic alone with the same files.
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf } from '#e2e/machines/databases.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import type { Figure } from '#bench/harness/report.ts';

const compose = {
  services: { web: { image: busyboxImage, expose: [8080], volumes: ['data:/data'] } },
  volumes: { data: {} },
  // So the clone's backup is the first, as that of restic is.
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
    docker exec ${containerOf('shop-web')} sh -ec '${fill}'
    mkdir /srv/backups; photoncloud-ctl backup target add near /srv/backups`);

  const data = "$(docker volume inspect --format '{{.Mountpoint}}' shop_data)";
  const backupS = await secondsOf(first, `${restic} init; ${restic} backup ${data}`);
  const restoreS = await secondsOf(first, `${restic} restore latest --target /srv/copy; sync -f /srv/copy`);
  await first.must('rm -r /srv/by-hand /srv/copy');

  const nowS = await secondsOf(first, 'photoncloud-ctl stack clone shop staging >/tmp/cloned 2>&1');
  const [, id] = /the backup shop\/(\w+)/.exec(await first.read('/tmp/cloned')) ?? [];
  await first.must('photoncloud-ctl stack delete staging --yes');
  const earlierS = await secondsOf(first, `photoncloud-ctl stack clone shop staging --backup ${id}`);

  const common = { unit: 's', compared: 'ratio', target: { at_most: 1.5 } } as const;
  return [
    { name: 'clone of 1 GB', value: nowS, peer: 'restic backup and restore', peerValue: backupS + restoreS, ...common },
    { name: 'clone of 1 GB from a backup', value: earlierS, peer: 'restic restore', peerValue: restoreS, ...common },
  ];
}

async function secondsOf(machine: Machine, script: string): Promise<number> {
  const startedAt = performance.now();
  await machine.must(script);
  return (performance.now() - startedAt) / 1000;
}
