// Apps and commands that the tests of managed databases share. They run on the first machine of a cluster.
import assert from 'node:assert/strict';
import { quote } from '#install/ssh/shell.ts';
import type { Output } from '#testing/cluster.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import type { InstalledCluster } from './cluster.ts';

export const wait = `--wait=${patienceMs / 1000}s`;
export const small = ['--cpu=500', '--memory=384'];
export const postgres = (major: number): string => `localhost/postgres:${major}`;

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
