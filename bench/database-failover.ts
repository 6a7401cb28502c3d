// The longest gap for writes after a power cut of the primary, beside Patroni that is set up by hand with the same
// settings.
// One machine has both primaries, so each cut measures both under the same load. Only our writes also pass a route and
// an app. Afterwards: how far the archive of that server falls behind.
import { inNet } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { maxGapS, openShop, operatorOn } from '#e2e/machines/availability.ts';
import { startS3 } from '#testing/servers/s3.ts';
import { archiveLagS, s3Input } from '#e2e/machines/archives.ts';
import { containerOf } from '#e2e/machines/databases.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { patroniSettings } from '#plan/databases/members.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const runs = 3;

/** Starts etcd and Patroni on the network of the machine, with new data. Only `primary` may initialize it. */
async function setUpByHand(machine: Machine, all: readonly Machine[], primary: Machine): Promise<void> {
  const { ip, name } = machine;
  const config = {
    scope: 'by-hand',
    name,
    etcd3: { hosts: all.map((machine) => `${machine.ip}:3379`) },
    restapi: { listen: `${ip}:8008` },
    ...(machine === primary && {
      bootstrap: { dcs: { ...patroniSettings, synchronous_mode_strict: true }, initdb: ['no-sync'] },
    }),
    postgresql: {
      listen: `${ip}:5432`,
      data_dir: '/tmp/data',
      authentication: { superuser: { username: 'postgres' }, replication: { username: 'postgres' } },
      pg_hba: ['host all all all trust', 'host replication all all trust'],
      basebackup: { checkpoint: 'fast' },
    },
  };
  const etcd = `etcd --name ${name} --data-dir /tmp/etcd --listen-client-urls http://${ip}:3379 --advertise-client-urls http://${ip}:3379 \
    --listen-peer-urls http://${ip}:3380 --initial-advertise-peer-urls http://${ip}:3380 \
    --initial-cluster ${all.map((machine) => `${machine.name}=http://${machine.ip}:3380`).join()}`;
  await machine.must(`docker run --detach --name by-hand --init --network host --user postgres --env PATRONI_CONFIGURATION='${JSON.stringify(config)}' \
    $(docker inspect --format '{{.Image}}' ${containerOf('main')}) sh -c '${etcd} & exec patroni'`);
}

async function archiveLag(machine: Machine, address: string): Promise<Figure> {
  const s3 = await startS3(address);
  try {
    await machine.must(`photoncloud-ctl backup target add far ${s3.location}`, { input: s3Input });
    const value = await archiveLagS(machine);
    return {
      name: 'longest lag of the archive',
      value,
      unit: 's',
      peer: 'limit',
      peerValue: 60,
      compared: 'value',
      target: { at_most: 60 },
    };
  } finally {
    await s3.stop();
  }
}

export async function databaseFailover(): Promise<Figure[]> {
  const shop = await openShop('bench-database-failover');
  try {
    const { first, machines, net } = shop.cluster;
    const { netns } = await net.addHost('by-hand', 51);
    const sql = (hosts: readonly Machine[], text: string): Promise<string> => {
      const target = `host=${hosts.map(({ ip }) => ip).join()} user=postgres target_session_attrs=read-write connect_timeout=2`;
      return inNet(netns, 'timeout', '--signal=KILL', '3', 'psql', '-XAtc', text, target);
    };
    const gaps: number[][] = [];
    for (let run = 0; run < runs; run++) {
      const node = await operatorOn(first).redundant();
      const primary = machines.find(({ name }) => name === node) ?? first;
      await onAll(machines, (machine) => machine.run('docker rm --force --volumes by-hand'));
      await onAll(machines, (machine) => setUpByHand(machine, machines, primary));
      const standbys =
        "SELECT count(*), count(*) FILTER (WHERE sync_state = 'sync') FROM pg_stat_replication WHERE state = 'streaming'";
      await waitFor('the standbys', async () => (await sql([primary], standbys)) === '2|1\n');
      await sql([primary], 'CREATE TABLE writes (id int)');
      const from = shop.writer.acknowledged.length;
      const byHand = [] as number[];
      const note = (): number => byHand.push(performance.now());
      const writing = setInterval(
        () => void sql(machines, 'INSERT INTO writes VALUES (1)').then(note, () => undefined),
        400,
      );
      try {
        await shop.writer.writesAgain();
        await primary.cutPower();
        const before = byHand.length;
        await Promise.all([shop.writer.writesAgain(), waitFor('writes by hand', () => byHand.length > before + 12)]);
      } finally {
        clearInterval(writing);
      }
      gaps.push([shop.writer.acknowledged.slice(from).map(({ atMs }) => atMs), byHand].map(maxGapS));
      await primary.boot();
    }
    const [value = 0, peerValue = 0] = [0, 1].map((at) => median(gaps.map((gap) => gap[at] ?? 0)));
    const target = { at_most: Math.round(peerValue) + 5 };
    return [
      {
        name: 'longest gap for writes after a power cut',
        value,
        unit: 's',
        peer: 'Patroni by hand',
        peerValue,
        compared: 'value',
        target,
      },
      await archiveLag(first, net.gateway),
    ];
  } finally {
    await shop.stop();
  }
}
