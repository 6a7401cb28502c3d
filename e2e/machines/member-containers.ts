// The members of a replicated PostgreSQL server, as plain containers on one network: their script, with Debian's
// Patroni and etcd. MEMBER_IMAGE names an archive of `docker save` with other versions, whose image is
// `localhost/member:1`.
// Callers must: call `useMembers` before their tests.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createReadStream } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Readable } from 'node:stream';
import { after, afterEach, before } from 'node:test';
import { promisify } from 'node:util';
import { noteContainers, removeLabelled } from '#testing/containers.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { aptPostgresImage, aptPostgresImport, serveApt } from '#e2e/machines/apt.ts';
import { partHost } from '#model/network/subsets.ts';
import { newServer, serverOf } from '#plan/databases/records.ts';
import { memberBuild, withReplicas } from '#plan/databases/replicas.ts';

export const id = `members-${process.pid}`;
export const image = 'localhost/member:1';
const label = `photoncloud.test=${id}`;
export const server =
  serverOf(withReplicas(newServer({ name: 'main' }, aptPostgresImage, {}) ?? assert.fail(), 3)) ?? assert.fail();
export const { health, run = {} } = server.service;
const { files = [] } = run;
export const slots = [0, 1, 2];
export const nameOf = (slot: number): string => `${id}-${slot}`;
export const acknowledged: number[] = [];
let engine: DockerEngineHandle;
let dir: string;
let writes = 0;

export async function docker(args: readonly string[], input?: Readable): Promise<string> {
  const running = promisify(execFile)('docker', ['-H', `unix://${engine.socketPath}`, ...args], { maxBuffer: 2 ** 26 });
  if (running.child.stdin) input?.pipe(running.child.stdin);
  const { stderr, stdout } = await running;
  return (args[0] === 'logs' ? stdout + stderr : stdout).trim();
}

export const sql = (slot: number, text: string, seconds = 200): Promise<string> =>
  docker([
    'exec',
    nameOf(slot),
    'timeout',
    '--signal=KILL',
    `${seconds}`,
    'psql',
    '-XAtq',
    '-U',
    'postgres',
    '-c',
    text,
  ]);
export const logs = (slot: number): Promise<string> => docker(['logs', '--tail=60', nameOf(slot)]);
export const remove = (slot: number): Promise<string> => docker(['rm', '--force', nameOf(slot)]);
export const wipe = (slot: number): Promise<string> => remove(slot).then(() => docker(['volume', 'rm', nameOf(slot)]));
export const isReady = (slot: number): Promise<string> => docker(['exec', nameOf(slot), ...(health?.command ?? [])]);
export const allReady = (): Promise<unknown> =>
  waitFor('all members to be ready', () => Promise.all(slots.map(isReady)));

/** Starts a new container for a slot. `role`: `single`, or the id of a seed. */
export async function start(slot: number, role?: string): Promise<void> {
  const env = role === 'single' ? {} : { ...run.env, PHOTONCLOUD_SLOT: slot, ...(role && { PHOTONCLOUD_SEED: role }) };
  const variables = Object.entries({ ...env, POSTGRES_PASSWORD: 'secret' }).map(
    ([name, value]) => `--env=${name}=${value}`,
  );
  const network = [`--network=${id}`, `--network-alias=${partHost('main', slot)}`, '--dns=127.0.0.1'];
  const scripts = files.map(({ path }) => `--volume=${join(dir, basename(path))}:${path}:ro`);
  const volumes = [`--volume=${nameOf(slot)}:${run.volumes?.[0]?.target}`, ...scripts];
  const options = [`--name=${nameOf(slot)}`, `--label=${label}`, '--entrypoint=', ...variables, ...network, ...volumes];
  await docker(['run', '--detach', ...options, image, ...(run.command ?? [])]);
}

export async function write(slot: number): Promise<boolean> {
  const number = ++writes;
  const isDone = await sql(slot, `INSERT INTO writes VALUES (${number})`, 10).then(
    () => true,
    () => false,
  );
  if (isDone) acknowledged.push(number);
  return isDone;
}

/** Waits until one of these members acknowledges a write, and returns its slot once it has all earlier ones. */
export async function primaryAmong(candidates = slots): Promise<number> {
  const { slot } = await waitFor('a primary', async () => {
    for (const candidate of candidates) if (await write(candidate)) return { slot: candidate };
    return undefined;
  });
  assert.equal(
    await sql(slot, `SELECT count(*) FROM writes WHERE id IN (${acknowledged.join()})`),
    String(acknowledged.length),
  );
  return slot;
}

/** Keeps all standbys from streaming, without a hang. Returns a function that admits them again. */
export async function rejectStandbys(primary: number): Promise<() => Promise<void>> {
  const editRules = async (command: string): Promise<void> => {
    await docker(['exec', nameOf(primary), 'sh', '-ec', `sed -i '${command}' $PGDATA/pg_hba.conf`]);
    await sql(primary, 'SELECT pg_reload_conf()');
  };
  await editRules('1i host replication all all reject');
  await sql(primary, 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication');
  await waitFor('the loss of all standbys', async () => (await sql(primary, 'SHOW synchronous_standby_names')) === '*');
  return () => editRules('1d');
}

export const without = (slot: number): number[] => slots.filter((candidate) => candidate !== slot);

async function buildImage(): Promise<void> {
  const apt = await serveApt(await docker(['network', 'inspect', id, '--format={{(index .IPAM.Config 0).Gateway}}']));
  try {
    const { args, input } = await aptPostgresImport(apt);
    await docker(args, input);
    await docker([
      'run',
      `--name=${id}`,
      `--label=${label}`,
      `--network=${id}`,
      aptPostgresImage,
      'sh',
      '-ec',
      memberBuild,
    ]);
    await docker(['commit', id, image]);
  } finally {
    await apt.stop();
  }
}

/**
 * Builds the image before the tests, prints the members' output after a failure, and removes everything. `prepare`:
 * runs once the image exists.
 */
export function useMembers(prepare?: () => Promise<void>): void {
  before(async () => {
    [engine, dir] = [await ensureDocker(), await ownDirectory('run')];
    noteContainers(dir, engine.socketPath, label);
    for (const { content, path } of files) await writeFile(join(dir, basename(path)), content ?? '');
    await docker(['network', 'create', `--label=${label}`, id]);
    const archive = process.env['MEMBER_IMAGE'];
    await (archive === undefined ? buildImage() : docker(['load'], createReadStream(archive)));
    await prepare?.();
  });
  afterEach(async (t) => {
    if ('passed' in t && !t.passed)
      for (const slot of slots) console.log(`--- member ${slot}\n${await logs(slot).catch(String)}`);
  });
  after(async () => {
    await removeLabelled(engine.socketPath, label);
    await docker(['volume', 'rm', '--force', ...slots.map(nameOf)]);
    await docker(['rmi', '--force', image, aptPostgresImage]).catch(() => undefined);
    await engine.stop();
    await rm(dir, { recursive: true });
  });
}
