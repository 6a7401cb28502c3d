// Moves of data on booted machines, for tests and the benchmark: a service with a volume, a database under load, and
// the move's record.
import assert from 'node:assert/strict';
import { quote } from '#install/ssh/shell.ts';
import { databaseImages } from '#testing/database-images.ts';
import { readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type Manifest, serviceOf } from '#e2e/scenarios/support.ts';
import type { Move } from '#model/core/generated.ts';
import type { InstalledCluster } from './cluster.ts';
import { busyboxImage } from './images.ts';
import type { Machine } from './machine.ts';

/** Runs photoncloud-ctl as the admin, and returns its output. */
export async function mustCtl({ admin }: InstalledCluster, ...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

/** The directory of a named volume on Docker's own disk. */
export const directoryOf = (volume: string): string => `/var/lib/docker/volumes/${volume}/_data`;

/** A service that mounts a volume and writes nothing. */
export function holderOf(name: string, source = name): Manifest {
  return serviceOf(name, { mesh_mode: 'none' }, { image: busyboxImage, volumes: [{ source, target: '/data' }] });
}

/** Starts a service on this machine, without binding it there. */
export async function startOn(
  cluster: InstalledCluster,
  machine: Machine,
  service: Manifest,
  ...flags: string[]
): Promise<void> {
  const others = cluster.machines.filter((candidate) => candidate !== machine);
  for (const { name } of others) await mustCtl(cluster, 'node', 'cordon', name);
  await cluster.admin.apply([service], '--wait', ...flags);
  for (const { name } of others) await mustCtl(cluster, 'node', 'uncordon', name);
}

/** The id of the running container of a service; empty if there is none. */
export async function containerOf(machine: Machine, service: string): Promise<string> {
  return (await machine.must(`docker ps --quiet --filter label=photoncloud.service=${service}`)).trim();
}

export async function nodeWithData(cluster: InstalledCluster, service: string): Promise<unknown> {
  return (await readRecord(cluster, `volumes/${service}/0`))?.['node_id'];
}

/** Waits for the end of the latest move of a service. */
export function endedMove(cluster: InstalledCluster, service: string): Promise<Move> {
  return waitFor(`the end of the move of ${service}`, async () => {
    const moves = [...(await readStore(cluster, `moves/${service}/`)).records.values()].map(
      (text) => JSON.parse(text) as Move,
    );
    const latest = moves.sort((a, b) => a.created_at.localeCompare(b.created_at)).at(-1);
    return latest?.ended_at !== undefined && latest;
  });
}

export const postgresImage = databaseImages.postgres;
export const postgresData = '/var/lib/postgresql/data';
const postgresEnv = { POSTGRES_HOST_AUTH_METHOD: 'trust', POSTGRES_INITDB_ARGS: '--data-checksums' };

export function postgresOf(name: string): Manifest {
  const run = { image: postgresImage, env: postgresEnv, volumes: [{ source: name, target: postgresData }] };
  const health = { type: 'command', command: ['pg_isready', '--host=127.0.0.1'], interval_s: 1 };
  return { name, protocol: 'tcp', ports: { tcp: 5432 }, replicas: 1, run: { ...run, stop_timeout_s: 120 }, health };
}

/** With 68, the tables of pgbench have 1 GB. */
export async function fillPostgres(machine: Machine, container: string, scale: number): Promise<void> {
  await machine.must(
    `docker exec -u postgres ${container} pgbench --initialize --init-steps=dtGvp --quiet --scale=${scale}`,
  );
  await sql(machine, container, 'CHECKPOINT');
}

export async function sql(machine: Machine, container: string, query: string): Promise<string> {
  return (await machine.must(`docker exec -u postgres ${container} psql -Atc ${quote(query)}`)).trim();
}

export const loadClients = 2;

/**
 * Runs pgbench until the server stops. Resolves once it has committed; `acknowledged` is then the number of its
 * transactions at the end.
 */
export async function loadPostgres(machine: Machine, container: string): Promise<{ acknowledged: Promise<number> }> {
  const pgbench = `pgbench --host=127.0.0.1 --username=postgres --no-vacuum --client=${loadClients} --rate=300 --time=3600 postgres`;
  const before = Number(await sql(machine, container, 'SELECT count(*) FROM pgbench_history'));
  const load = machine.start(`docker run --rm --network container:${container} ${postgresImage} ${pgbench}`);
  await waitFor('the first transactions', async () => {
    assert.doesNotMatch(load.output(), /error/);
    return Number(await sql(machine, container, 'SELECT count(*) FROM pgbench_history')) > before;
  });
  return { acknowledged: load.ended.then(({ stdout }) => Number(/actually processed: (\d+)/.exec(stdout)?.[1])) };
}
