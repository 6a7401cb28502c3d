// Redis and PostgreSQL called by name on one booted machine, beside the same containers on one Docker bridge, measured alternately.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { copyProgram } from '#e2e/harness/images.ts';
import { ownDirectory } from '#e2e/harness/owned.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, quote } from '#e2e/machines/machine.ts';
import { readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type Figure, median } from './report.ts';

const run = promisify(execFile);
const rounds = 5;
const image = 'localhost/databases:1';
const user = '70:70';

const settings = "-c listen_addresses='*' -c unix_socket_directories= -c fsync=off";
/** Shell lines, by the name of the service and of the container. Without `fsync` the disk hides no cost of the network. */
const programs = {
  cache: { port: 6379, line: "exec redis-server --protected-mode no --save '' --dir /tmp" },
  db: { port: 5432, line: `cp -r /data /tmp/data && exec postgres -D /tmp/data ${settings}` },
  client: { port: undefined, line: 'exec sleep 99999' },
};

const redisRate = /"GET","([\d.]+)"/;
const loads = [
  { name: 'Redis GET, 50 clients', line: 'redis-benchmark -h cache -t get -c 50 -n 100000 --csv', rate: redisRate, share: 0.9 },
  { name: 'Redis GET, one client', line: 'redis-benchmark -h cache -t get -c 1 -n 30000 --csv', rate: redisRate, share: 0.8 },
  { name: 'pgbench TPC-B, one client', line: 'pgbench -h db -U app -T 3 postgres', rate: /tps = ([\d.]+)/, share: 0.9 },
];

export async function localCalls(): Promise<Figure[]> {
  const cluster = await installCluster({ name: 'bench-local-calls' });
  try {
    const machine = cluster.first;
    await addImage(machine);
    const clients = { ours: await startServices(cluster), peer: await startContainers(machine) };
    for (const client of Object.values(clients)) {
      const prepare = `docker exec ${client} sh -c 'pgbench -h db -U app -i postgres && redis-benchmark -h cache -t set -n 1'`;
      await waitFor('the databases', async () => (await machine.run(prepare)).code === 0);
    }
    const figures: Figure[] = [];
    for (const { line, name, rate, share } of loads) {
      const rates = { ours: [] as number[], peer: [] as number[] };
      for (let round = 0; round < rounds; round++) {
        for (const side of round % 2 === 0 ? (['ours', 'peer'] as const) : (['peer', 'ours'] as const)) {
          const out = await machine.must(`docker exec ${clients[side]} ${line}`);
          rates[side].push(Number(rate.exec(out)?.[1] ?? assert.fail(`${line} printed no rate: ${out}`)));
        }
      }
      const peer = { peer: 'one Docker bridge', peerValue: median(rates.peer) };
      figures.push({ name, value: median(rates.ours), unit: '/s', ...peer, compared: 'ratio', target: { at_least: share } });
    }
    return figures;
  } finally {
    await cluster.stop();
  }
}

/** Resolves to the client's container. */
async function startServices(cluster: InstalledCluster): Promise<string> {
  const services = Object.entries(programs).map(([name, { line, port }]) => {
    const fields = { protocol: 'tcp', ports: port ? { tcp: port } : {}, health: { type: port ? 'tcp' : 'none' } };
    return serviceOf(name, fields, { image, user, command: ['sh', '-c', line] });
  });
  const policy = { policy_id: 'client', environment: 'prod', source_service: 'client', target_service: '*', access: 'allow' };
  await cluster.admin.apply([...services, { kind: 'MTLSPolicy', ...policy }]);
  await Promise.all(Object.keys(programs).map((name) => readyInstances(cluster, name, 1)));
  return (await cluster.first.must('docker ps -q --filter label=photoncloud.service=client')).trim();
}

/** As Docker Compose connects them. Resolves to the client's container. */
async function startContainers(machine: Machine): Promise<string> {
  await machine.must('docker network create peer');
  for (const [name, { line }] of Object.entries(programs))
    await machine.must(`docker run -d --network peer --name ${name} --user ${user} ${image} sh -c ${quote(line)}`);
  return 'client';
}

/** An image with this machine's Redis and PostgreSQL, and an empty database in /data. */
async function addImage(machine: Machine): Promise<void> {
  const root = await ownDirectory('run');
  const version = readdirSync('/usr/lib/postgresql').sort().at(-1) ?? '';
  const bin = `/usr/lib/postgresql/${version}/bin`;
  for (const path of ['/usr/bin/redis-server', '/usr/bin/redis-benchmark', `${bin}/postgres`, `${bin}/pgbench`]) {
    mkdirSync(join(root, dirname(path)), { recursive: true });
    await copyProgram(path, root, path);
  }
  const zones = `/usr/share/postgresql/${version}/timezonesets`;
  cpSync(zones, join(root, zones), { recursive: true });
  mkdirSync(join(root, bin, '../lib'));
  const data = join(root, 'data');
  await run('install', ['-d', '-m', '700', '-o', 'postgres', data]);
  await run('chmod', ['755', root]);
  const initdb = [`${bin}/initdb`, '-D', data, '-U', 'app', '-A', 'trust', '--no-sync', '--no-locale', '--wal-segsize=1'];
  await run('setpriv', ['--reuid=postgres', '--regid=postgres', '--clear-groups', 'env', 'TZ=GMT', ...initdb], { cwd: '/' });
  appendFileSync(join(data, 'pg_hba.conf'), 'host all all all trust\n');
  const dockerfile = `FROM ${busyboxImage}\nCOPY . /\nRUN chown -R ${user} /data\nENV PATH=/bin:/usr/bin:${bin}\n`;
  appendFileSync(join(root, 'Dockerfile'), dockerfile);
  await machine.must(`docker build -t ${image} -`, { input: spawn('tar', ['-C', root, '-c', '.']).stdout });
  rmSync(root, { recursive: true });
}
