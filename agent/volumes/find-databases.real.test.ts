// The identities of real databases: one stays through a restart and a copy, and a new database has another. Needs root.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, waitFor } from '#testing/scratch.ts';
import type { DatabaseView } from '#plan/core/node/snapshot.ts';
import { findDatabases } from './find-databases.ts';

const shell = (script: string) => promisify(execFile)('sh', ['-ec', script]);
const asNobody = ['--reuid=65534', '--regid=65534', '--clear-groups', '--pdeathsig=KILL'];

async function scratchFor(t: TestContext): Promise<string> {
  const scratch = await createScratch('find-databases');
  t.after(() => scratch.close());
  await shell(`chmod 777 ${scratch.dir}`);
  return scratch.dir;
}

/** Runs a script until a database serves in it, and returns what the agent sees. */
async function viewOf(script: string, searched: string[] = []): Promise<DatabaseView> {
  const app = spawn('setpriv', [...asNobody, 'sh', '-ec', script], { cwd: '/', stdio: 'ignore' });
  const exited = once(app, 'exit');
  try {
    return await waitFor(`a database in: ${script}`, async () => {
      const view = await findDatabases({ pid: app.pid ?? 0, address: undefined, searched });
      return view?.isServing && view;
    });
  } finally {
    // MariaDB may miss a SIGTERM while it starts.
    app.kill(script.includes('postgres') ? 'SIGINT' : 'SIGKILL');
    await exited;
  }
}

const bin = '/usr/lib/postgresql/15/bin';
const postgres = (data: string): string =>
  `[ -d ${data} ] || ${bin}/initdb --no-sync ${data}; exec ${bin}/postgres -D ${data} -k ${data} -h ''`;
const withoutNetwork = (data: string): string => `--datadir=${data} --socket=${data}/socket --skip-networking`;
const servers: Record<string, (data: string) => string> = {
  PostgreSQL: postgres,
  MariaDB: (data) => `[ -d ${data} ] || mariadb-install-db --no-defaults --datadir=${data} --innodb-log-file-size=8M
    exec /usr/sbin/mariadbd --no-defaults ${withoutNetwork(data)}`,
  MySQL: (data) => `mysqld='${condaProgram('mysql')}d --no-defaults --innodb-redo-log-capacity=8M'
    [ -d ${data} ] || $mysqld --initialize-insecure --datadir=${data}
    exec $mysqld --mysqlx=off ${withoutNetwork(data)}`,
};

for (const [name, start] of Object.entries(servers))
  test(`${name} keeps its identity in a copy, and a new database beside it has another`, async (t) => {
    const root = await scratchFor(t);
    const [first, copy, other] = ['first', 'copy', 'other'].map((directory) => join(root, directory)) as [
      string,
      string,
      string,
    ];
    const { inUse } = await viewOf(start(first));
    assert.equal(inUse[0]?.version, name === 'PostgreSQL' ? 15 : undefined);
    await shell(`cp -a ${first} ${copy}`);
    assert.deepEqual(
      (await viewOf(start(copy))).inUse.map(({ id, path }) => [id, path]),
      [[inUse[0]?.id, copy]],
    );
    assert.notEqual((await viewOf(start(other))).inUse[0]?.id, inUse[0]?.id);
  });

test('a database on a tmpfs is in memory, and one with the file of a Galera member is a standby', async (t) => {
  const disk = await scratchFor(t);
  const memory = await mkdtemp('/dev/shm/find-databases-');
  t.after(() => rm(memory, { recursive: true }));
  const kindIn = async (root: string) =>
    (await viewOf(postgres(`${root}/data`))).inUse.map(({ isInMemory, isStandby }) => ({ isInMemory, isStandby }));
  assert.deepEqual(await kindIn(disk), [{ isInMemory: false, isStandby: false }]);

  await shell(`chmod 777 ${memory}; cp -a ${disk}/data ${memory}; touch ${memory}/data/grastate.dat`);
  assert.deepEqual(await kindIn(memory), [{ isInMemory: true, isStandby: true }]);
});

test('an older database counts only beside one that the app has just created, and not behind a symlink', async (t) => {
  const root = await scratchFor(t);
  const outside = await scratchFor(t);
  await viewOf(`mkdir ${root}/18; ${postgres(`${root}/18/docker`)}`);
  // The start of a process is known to a second.
  await shell(`cp -a ${root}/18/docker ${outside}/data; ln -s ${outside} ${root}/link; sleep 2`);
  const searched = [root, `${root}/link`];
  assert.deepEqual((await viewOf(postgres(`${root}/18/docker`), searched)).older, []);
  assert.deepEqual(
    (await viewOf(postgres(`${root}/data`), searched)).older.map(({ path }) => path),
    [`${root}/18/docker`],
  );
});
