// An apt repository with Debian's packages, and an image of PostgreSQL that installs from it: booted machines reach no
// mirror. Needs root.
//
//   const apt = await serveApt(cluster.net.gateway);
//   await addAptPostgres(cluster.machines, apt);
//   await apt.stop();
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, statSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { pipeline, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import tar from 'tar-stream';
import { quote } from '#install/ssh/shell.ts';
import { type Machine, onAll } from './machine.ts';

/** Debian 13 with apt, as the official image of this version is. */
export const aptPostgresImage = 'localhost/postgres:17';

export interface AptRepository {
  readonly url: string;
  /** The names of the files that it has sent. */
  readonly requests: string[];
  /** False: it responds with 503. */
  isUp: boolean;
  stop(): Promise<void>;
}

async function findFiles(): Promise<string> {
  const finding = promisify(execFile)(join(import.meta.dirname, 'apt.sh'));
  finding.child.stderr?.pipe(process.stderr);
  return (await finding).stdout.trim();
}

/** Serves the packages that apt.sh offers, at an address of this machine. */
export async function serveApt(address: string): Promise<AptRepository> {
  const directory = join(await findFiles(), 'repository');
  const server = createServer(({ url = '' }, response) => {
    const name = basename(decodeURIComponent(url));
    const found = statSync(join(directory, name), { throwIfNoEntry: false });
    if (!apt.isUp || !found?.isFile())
      return void response.writeHead(apt.isUp ? 404 : 503, { 'content-length': 0 }).end();
    apt.requests.push(name);
    pipeline(
      createReadStream(join(directory, name)),
      response.writeHead(200, { 'content-length': found.size }),
      () => undefined,
    );
  });
  await once(server.listen(0, address), 'listening');
  const apt: AptRepository = {
    url: `http://${address}:${(server.address() as AddressInfo).port}`,
    requests: [],
    isUp: true,
    stop: async () => {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
  return apt;
}

const instructions = [
  'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/17/bin',
  'ENV LANG=C.UTF-8 PG_MAJOR=17 PGDATA=/var/lib/postgresql/data',
  'VOLUME /var/lib/postgresql/data',
  'EXPOSE 5432',
  'ENTRYPOINT ["docker-entrypoint.sh"]',
  'CMD ["postgres"]',
];

/**
 * Returns the arguments of `docker` that create `aptPostgresImage`, and their input. Docker 20 imports no STOPSIGNAL.
 */
export async function aptPostgresImport({
  url,
}: Pick<AptRepository, 'url'>): Promise<{ args: string[]; input: Readable }> {
  const root = join(await findFiles(), 'root.tar');
  const sources = tar.pack();
  const line = `deb [trusted=yes] ${url} ./\n`;
  const header = { name: './etc/apt/sources.list', mode: 0o644, mtime: new Date(), size: line.length };
  await new Promise((resolve) => sources.entry(header, resolve).end(line));
  sources.finalize();
  async function* joined(): AsyncGenerator<Buffer> {
    // Without the two empty blocks that end an archive.
    yield (await buffer(sources)).subarray(0, -1024);
    yield* createReadStream(root);
  }
  return {
    args: ['import', ...instructions.map((instruction) => `--change=${instruction}`), '-', aptPostgresImage],
    input: Readable.from(joined()),
  };
}

/** Creates `aptPostgresImage` on the machines, with another id on each. */
export async function addAptPostgres(machines: readonly Machine[], apt: AptRepository): Promise<void> {
  await onAll(machines, async (machine) => {
    const { args, input } = await aptPostgresImport(apt);
    await machine.must(`docker ${args.map(quote).join(' ')}`, { input }).finally(() => input.destroy());
    await machine.must(`docker build --tag ${aptPostgresImage} -`, {
      input: `FROM ${aptPostgresImage}\nSTOPSIGNAL SIGINT\n`,
    });
  });
}
