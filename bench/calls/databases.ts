// Redis, PostgreSQL and their load generators in containers of booted machines. Clients of several products are
// measured alternately.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { copyProgram } from '#testing/images.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import type { InstalledCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { type Manifest, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { median } from '#bench/harness/report.ts';

const run = promisify(execFile);
const rounds = 5;
export const image = 'localhost/databases:1';
const user = '70:70';

const settings = "-c listen_addresses='*' -c unix_socket_directories= -c fsync=off";
/**
 * Shell lines, by the name of the service and of the container. Without `fsync` the disk hides no cost of the network.
 */
export const programs = {
  cache: { port: 6379, line: "exec redis-server --protected-mode no --save '' --dir /tmp" },
  db: { port: 5432, line: `cp -r /data /tmp/data && exec postgres -D /tmp/data ${settings}` },
  client: { port: undefined, line: 'exec sleep 99999' },
};
export type ProgramName = keyof typeof programs;
export const programNames = Object.keys(programs) as ProgramName[];

/** A container in which the names `cache` and `db` lead to the servers. */
export interface Client {
  machine: Machine;
  container: string;
}

export interface Load {
  name: string;
  line: string;
  rate: RegExp;
}

export function redisLoad(clients: number, requests: number): Load {
  const name = `Redis GET, ${clients === 1 ? 'one client' : `${clients} clients`}`;
  return { name, line: `redis-benchmark -h cache -t get -c ${clients} -n ${requests} --csv`, rate: /"GET","([\d.]+)"/ };
}

export const pgbenchLoad: Load = {
  name: 'pgbench TPC-B, one client',
  line: 'pgbench -h db -U app -T 2 postgres',
  rate: /tps = ([\d.]+)/,
};

/** Waits for the servers, and writes their data. */
export async function prepare({ container, machine }: Client): Promise<void> {
  const line = `docker exec ${container} sh -c 'pgbench -h db -U app -i postgres && redis-benchmark -h cache -t set -n 1'`;
  await waitFor(`the databases of ${container}`, async () => (await machine.run(line)).code === 0);
}

/** The median rate of each client. Each round begins with another one. */
export async function ratesOf({ line, name, rate }: Load, clients: readonly Client[]): Promise<number[]> {
  const turns = clients.map((client) => ({ ...client, rates: [] as number[] }));
  for (let round = 0; round < rounds; round++) {
    const first = round % turns.length;
    for (const { container, machine, rates } of [...turns.slice(first), ...turns.slice(0, first)]) {
      const out = await machine.must(`docker exec ${container} ${line}`);
      rates.push(Number(rate.exec(out)?.[1] ?? assert.fail(`${line} printed no rate: ${out}`)));
    }
    process.stderr.write(
      `${name}, round ${round + 1}: ${turns.map(({ rates }) => rates.at(-1)?.toFixed(0)).join(', ')}\n`,
    );
  }
  return turns.map(({ rates }) => median(rates));
}

/** `fieldsOf` must place the client on the first machine. */
export async function startServices(
  cluster: InstalledCluster,
  fieldsOf: (name: ProgramName) => Manifest = () => ({}),
): Promise<Client> {
  const services = programNames.map((name) => {
    const { line, port } = programs[name];
    const fields = {
      protocol: 'tcp',
      ports: port ? { tcp: port } : {},
      health: { type: port ? 'tcp' : 'none' },
      ...fieldsOf(name),
    };
    return serviceOf(name, fields, { image, user, command: ['sh', '-c', line] });
  });
  const policy = {
    policy_id: 'client',
    environment: 'prod',
    source_service: 'client',
    target_service: '*',
    access: 'allow',
  };
  await cluster.admin.apply([...services, { kind: 'MTLSPolicy', ...policy }]);
  await Promise.all(programNames.map((name) => readyInstances(cluster, name, 1)));
  return {
    machine: cluster.first,
    container: (await cluster.first.must('docker ps -q --filter label=photoncloud.service=client')).trim(),
  };
}

/** The last arguments of `docker run` and `docker service create`. */
export const dockerArguments = (name: ProgramName): string =>
  `--name ${name} --user ${user} ${image} sh -c ${quote(programs[name].line)}`;

/** An image with this machine's Redis, PostgreSQL and `more` programs, and an empty database in /data. */
export async function addImage(machines: readonly Machine[], ...more: string[]): Promise<void> {
  const root = await ownDirectory('run');
  const version = readdirSync('/usr/lib/postgresql').sort().at(-1) ?? '';
  const bin = `/usr/lib/postgresql/${version}/bin`;
  for (const path of [
    '/usr/bin/redis-server',
    '/usr/bin/redis-benchmark',
    `${bin}/postgres`,
    `${bin}/pgbench`,
    ...more,
  ]) {
    mkdirSync(join(root, dirname(path)), { recursive: true });
    await copyProgram(path, root, path);
  }
  const zones = `/usr/share/postgresql/${version}/timezonesets`;
  cpSync(zones, join(root, zones), { recursive: true });
  mkdirSync(join(root, bin, '../lib'));
  const data = join(root, 'data');
  await run('install', ['-d', '-m', '700', '-o', 'postgres', data]);
  await run('chmod', ['755', root]);
  const initdb = [
    `${bin}/initdb`,
    '-D',
    data,
    '-U',
    'app',
    '-A',
    'trust',
    '--no-sync',
    '--no-locale',
    '--wal-segsize=1',
  ];
  await run('setpriv', ['--reuid=postgres', '--regid=postgres', '--clear-groups', 'env', 'TZ=GMT', ...initdb], {
    cwd: '/',
  });
  appendFileSync(join(data, 'pg_hba.conf'), 'host all all all trust\n');
  const dockerfile = `FROM ${busyboxImage}\nCOPY . /\nRUN chown -R ${user} /data\nENV PATH=/bin:/usr/bin:${bin}\n`;
  appendFileSync(join(root, 'Dockerfile'), dockerfile);
  await onAll(machines, (machine) =>
    machine.must(`docker build -t ${image} -`, { input: spawn('tar', ['-C', root, '-c', '.']).stdout }),
  );
  rmSync(root, { recursive: true });
}
