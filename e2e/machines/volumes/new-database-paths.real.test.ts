// Real PostgreSQL starts on a new database, while containers of Docker call it on paths that pass no sidecar.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Volume } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, postgres, psql, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;

/** By service: its settings, and the flags of `docker run` and the host with which a caller reaches it. */
const paths = {
  host: { run: { network: 'host' }, flags: '--network host', host: '127.0.0.1' },
  docker: { run: { external_networks: [{ name: 'proxy', aliases: ['db'] }] }, flags: '--network proxy', host: 'db' },
  published: {
    run: { publish: [{ host_port: 15432, port: 5432 }] },
    flags: '--network host',
    host: '127.0.0.1 port=15432',
  },
  socket: {
    run: {},
    mounts: [{ source: '/srv/socket', target: '/var/run/postgresql' }],
    flags: '--network none --volume /srv/socket:/socket',
    host: '/socket',
  },
};
const names = Object.keys(paths);

const serversIn = (directory: string) =>
  Object.entries(paths).map(([name, path]) => ({
    name,
    run: {
      image: postgres(15),
      env: { POSTGRES_PASSWORD: 'secret', PGDATA: `/var/lib/postgresql/data/${directory}` },
      volumes: [
        { source: `${name}-data`, target: '/var/lib/postgresql/data' },
        ...('mounts' in path ? path.mounts : []),
      ],
      // The server ignores it, and so listens until it is killed.
      stop_signal: 'SIGHUP',
      stop_timeout_s: 5,
      ...path.run,
    },
  }));

/** Returns the data directories of the servers that have responded to the caller of a service, in order. */
const reachedBy = async (name: string): Promise<string> =>
  (await cluster.first.must(`docker logs caller-${name} 2>/dev/null | sed 's,.*/,,' | uniq | xargs`)).trim();

before(async () => {
  cluster = await installCluster({ name: 'new-database-paths' });
  await addDatabaseImages([cluster.first], ['postgres']);
  await cluster.first.must('docker network create proxy; mkdir -m 777 /srv/socket');
  await cluster.admin.apply(serversIn('old'), '--allow-host-access', wait);
  for (const [name, { flags, host }] of Object.entries(paths)) {
    await waitFor('its database', async () => (await readRecord<Volume>(cluster, `volumes/${name}/0`))?.databases);
    const call = psql('SHOW data_directory', `host=${host} user=postgres password=secret connect_timeout=2`);
    const loop = quote(`while sleep 0.5; do ${call}; done`);
    await cluster.first.must(`docker run -d --name caller-${name} ${flags} --entrypoint sh ${postgres(15)} -c ${loop}`);
    await waitFor(`a call to ${name}`, async () => (await reachedBy(name)) === 'old');
  }
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a new database gets no call on the host network, a network of Docker, a published port or a socket', async () => {
  await cluster.admin.apply(serversIn('new'), '--allow-host-access');
  await waitFor('all to be held and stopped', async () => {
    const status = await cluster.first.must('sleep 1; photoncloud-ctl status');
    assert.equal(status.match(/database_new: waits for a decision/g)?.length, names.length, status);
    return (await cluster.first.must('docker ps --quiet --filter label=photoncloud.service')) === '';
  });
  const reached = await Promise.all(names.map(async (name) => `${name}: ${await reachedBy(name)}`));
  assert.deepEqual(
    reached,
    names.map((name) => `${name}: old`),
  );
});

test('after the decision, the new database is complete, and gets calls on each path, even after a crash', async () => {
  for (const name of names) await cluster.first.must(`photoncloud-ctl volume start-empty ${name}`);
  for (const name of names) await waitFor(`a call to ${name}`, async () => (await reachedBy(name)) === 'old new');

  const callsOf = async (name: string) =>
    Number(await cluster.first.must(`docker logs caller-${name} 2>/dev/null | wc -l`));
  for (const name of names) {
    await cluster.first.must(`docker kill ${containerOf(name)}`);
    const calls = await callsOf(name);
    await waitFor(`further calls to ${name}`, async () => (await callsOf(name)) > calls + 1);
  }
});

test('after docker volume rm, a wait fails with advice, and succeeds after start-empty', async () => {
  await cluster.first.must(`photoncloud-ctl delete service host ${wait}; docker volume rm host-data`);
  const { code, stderr, stdout } = await cluster.admin.tryApply(
    serversIn('new').slice(0, 1),
    '--allow-host-access',
    wait,
  );
  assert.match(`${code} ${stdout}${stderr}`, /^1 .*copy_missing.*to fix it: .*start-empty host/s);
  const explained = await cluster.first.run('photoncloud-ctl problems; photoncloud-ctl why host');
  assert.match(explained.stdout, /start-empty host.*start-empty host/s);
  assert.doesNotMatch(stdout + stderr + explained.stdout, /backup restore/, 'it has no backup');
  await cluster.first.must(`photoncloud-ctl volume start-empty host; photoncloud-ctl rollout status host ${wait}`);
});
