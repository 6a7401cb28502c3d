// Apps and commands that the tests of managed databases share. They run on the first machine of a cluster.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { machine } from 'node:os';
import { join } from 'node:path';
import { quote } from '#install/ssh/shell.ts';
import type { Output } from '#testing/cluster.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import type { InstalledCluster } from './cluster.ts';
import type { Machine } from './machine.ts';

export const wait = `--wait=${patienceMs / 1000}s`;
export const small = ['--cpu=500', '--memory=384'];
export const postgres = (major: number): string => `localhost/postgres:${major}`;

/** Builds `postgres(18)` in /srv/image of a machine that has `postgres(15)`. Returns the directory of its programs. */
export async function addPostgres18(first: Machine): Promise<string> {
  const prefix = join(condaProgram('postgresql'), '../..');
  // Programs of conda-forge also need the parts of the C library that Debian's no longer name.
  const parts = ['pthread.so.0', 'dl.so.2', 'rt.so.1', 'util.so.1', 'resolv.so.2'].map((name) => `lib${name}`);
  const libraries = ['-C', `/usr/lib/${machine()}-linux-gnu`, '--transform=s,^lib,lib/lib,S', ...parts];
  const archive = spawn('tar', ['-cC', prefix, '--exclude=*.a', './bin', './lib', './share', ...libraries], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await first.must('mkdir /srv/image; cat >/srv/image/18.tar', { input: archive.stdout });
  const path = `${prefix}/bin:/usr/local/bin:/usr/bin:/usr/sbin:/bin`;
  // From version 18 on, the official image has its volume above a data directory for each version.
  await first.write(
    '/srv/image/Dockerfile',
    `FROM ${postgres(15)} AS earlier
ADD 18.tar ${prefix}
ENV PATH=${path}
FROM scratch
COPY --from=earlier / /
ENV PATH=${path} PG_MAJOR=18 PGDATA=/var/lib/postgresql/18/docker
RUN rmdir /var/lib/postgresql/data; chown postgres /run/postgresql /var/lib/postgresql; chmod 1777 /var/lib/postgresql
VOLUME /var/lib/postgresql
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]`,
  );
  await first.must(`docker build --quiet --tag ${postgres(18)} /srv/image`);
  return prefix;
}

export const containerOf = (service: string): string =>
  `$(docker ps --quiet --latest --filter label=photoncloud.service=${service})`;
export const psql = (sql: string, url = '$URL'): string => `psql "${url}" -v ON_ERROR_STOP=1 -Atqc ${quote(sql)}`;

export const appOf = (name: string, image: string, server: string, loop = 'sleep 3600') => ({
  name,
  databases: [{ server, env: 'URL' }],
  run: { image, init: true, command: ['sh', '-c', `while :; do ${loop}; done`] },
});

/** Logs in for each row, and notes the acknowledged ones. */
const writer = appOf(
  'writer',
  postgres(15),
  'main',
  `${psql('INSERT INTO rows DEFAULT VALUES RETURNING id')} >>/tmp/acknowledged; sleep 0.2`,
);

export type DatabaseCommands = ReturnType<typeof databaseCommands>;

export function databaseCommands(cluster: InstalledCluster) {
  async function ctl(...args: string[]): Promise<string> {
    const { code, stderr, stdout } = await cluster.admin.ctl(args);
    assert.equal(code, 0, stdout + stderr);
    return stdout + stderr;
  }

  const tryIn = (service: string, script: string): Promise<Output> =>
    cluster.first.run(`docker exec ${containerOf(service)} sh -ec ${quote(script)}`);

  async function inApp(service: string, script: string): Promise<string> {
    const { code, stderr, stdout } = await tryIn(service, script);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  }

  async function assertNoRowIsLost(): Promise<void> {
    const acknowledged = (): Promise<string[]> =>
      inApp('writer', 'cat /tmp/acknowledged').then((text) => text.split('\n'));
    const before = (await acknowledged()).length;
    await waitFor('the app to write again', async () => (await acknowledged()).length > before);
    const ids = await acknowledged();
    assert.equal(new Set(ids).size, ids.length, 'an id was given twice');
    assert.equal(
      await inApp('writer', psql(`SELECT count(*) FROM rows WHERE id IN (${ids.join()})`)),
      String(ids.length),
    );
  }

  /** Creates the server `main` and two apps with a table each: the service `writer`, and the stack `shop`. */
  async function createApps(): Promise<void> {
    assert.match(await ctl('db', 'create', postgres(15), 'main', ...small), /NO BACKUPS .* backup target add/);
    await cluster.admin.apply([writer], wait);
    await inApp('writer', psql('CREATE EXTENSION citext; CREATE TABLE rows (id serial PRIMARY KEY, note citext)'));
    await cluster.first.write(
      '/srv/shop/compose.yaml',
      JSON.stringify({
        services: {
          web: {
            image: postgres(15),
            init: true,
            entrypoint: ['sleep', '3600'],
            'x-photoncloud': { databases: writer.databases },
          },
        },
      }),
    );
    await ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
    await inApp('shop-web', psql("CREATE TABLE orders AS SELECT 'first' AS text"));
  }

  return { ctl, tryIn, inApp, assertNoRowIsLost, createApps };
}
