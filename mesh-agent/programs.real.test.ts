// Common programs through the mesh: HTTP clients and load generators, apps that read their proxy from the environment,
// and databases behind a fixed port. (gRPC and websockets: responses.integration.test.ts.)
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { Server } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { createScratch, freePort, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';
import { Mesh } from './testing/fixture.ts';

const execute = promisify(execFile);

let mesh: Mesh;
let scratch: Scratch;
let control: number;
const upstreams = { redis: 0, postgres: 0 };

/** Resolves to the output. Rejects if the program fails or times out. */
async function run(command: string, args: readonly string[], env: Record<string, string> = {}): Promise<string> {
  const options = { env: { ...process.env, ...env }, timeout: 60_000, maxBuffer: 256 * 1024 * 1024 };
  const { stdout, stderr } = await execute(command, args, options);
  return stdout + stderr;
}

const proxy = (): string => `http://127.0.0.1:${control}`;

async function serve(name: string, protocol: 'http' | 'tcp', app: number): Promise<void> {
  const port = await freePort();
  await mesh.service(name, { protocol, ports: { [protocol]: 1 } });
  await mesh.instance(name, `${name}-0`, port);
  await mesh.placeIdentity(name);
  await mesh.place({ name, protocol, instances: [{ id: `${name}-0`, app, mesh: port }] });
}

async function startApps(): Promise<void> {
  const web = createServer((req, res) => {
    let size = 0;
    req.on('data', (bytes: Buffer) => {
      size += bytes.length;
    });
    req.on('end', () =>
      res.end(`${req.method} ${req.url} ${size} from ${String(req.headers['x-photoncloud-peer'])}\n`),
    );
  });
  const web2 = createHttp2Server((req, res) => void res.end(`HTTP/${req.httpVersion} ${req.url}\n`));
  for (const [name, server] of Object.entries({ web, web2 } satisfies Record<string, Server>)) {
    const port = await freePort();
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    mesh.onClose(() => void server.close());
    await serve(name, 'http', port);
  }
}

async function startRedis(): Promise<void> {
  const port = await freePort();
  // With a title of its own, the process could not be found by its directory.
  const args = [
    '--port',
    String(port),
    '--bind',
    '127.0.0.1',
    '--save',
    '',
    '--set-proc-title',
    'no',
    '--dir',
    scratch.dir,
  ];
  startProgram(scratch, { name: 'redis', command: 'redis-server', args, logFile: join(scratch.dir, 'redis.log') });
  await serve('redis', 'tcp', port);
  await waitFor('redis', () => run('redis-cli', ['-p', String(port), 'ping']).catch(() => undefined));
}

/** PostgreSQL refuses to run as root. */
const asPostgres =
  process.getuid?.() === 0 ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups'] : ['env'];

async function startPostgres(): Promise<void> {
  const port = await freePort();
  const [version = ''] = readdirSync('/usr/lib/postgresql').sort().reverse();
  const programs = join('/usr/lib/postgresql', version, 'bin');
  const data = join(scratch.dir, 'postgres');
  await run('install', ['-d', '-m', '700', ...(asPostgres.length > 1 ? ['-o', 'postgres'] : []), data]);
  const [command = '', ...user] = asPostgres;
  await run(command, [
    ...user,
    join(programs, 'initdb'),
    '-D',
    data,
    '-U',
    'tester',
    '-A',
    'trust',
    '--no-sync',
    '--no-locale',
  ]);
  const settings = [`port=${port}`, 'listen_addresses=127.0.0.1', 'unix_socket_directories=', 'fsync=off'].flatMap(
    (setting) => ['-c', setting],
  );
  const args = [...user, join(programs, 'postgres'), '-D', data, ...settings];
  const server = startProgram(scratch, { name: 'postgres', command, args, logFile: join(scratch.dir, 'postgres.log') });
  // A killed server would leave shared memory behind.
  scratch.onClose(async () => void (await server.stop('SIGINT')));
  await serve('postgres', 'tcp', port);
  await waitFor('postgres', () => run('psql', [...database(port), '-c', 'select 1']).catch(() => undefined));
}

const database = (port: number): string[] => [
  '-h',
  '127.0.0.1',
  '-p',
  String(port),
  '-U',
  'tester',
  '-d',
  'postgres',
  '-X',
  '-A',
  '-t',
];

before(async () => {
  [mesh, scratch] = await Promise.all([Mesh.create(), createScratch('programs')]);
  control = await freePort();
  upstreams.redis = await freePort();
  upstreams.postgres = await freePort();
  await mesh.policy('all', '*', '*', 'strict', true);
  await Promise.all([startApps(), startRedis(), startPostgres()]);
  await mesh.placeIdentity('front');
  await mesh.place({
    name: 'front',
    control,
    upstreams: Object.entries(upstreams).map(([service, port]) => ({ service, port })),
  });
  await mesh.start();
});

after(async () => {
  await mesh.close();
  await scratch.close();
});

describe('through the control port', { concurrency: true }, () => {
  const from = 'from spiffe://photoncloud/demo/service/front\n';

  it('curl with its proxy in the environment', async () => {
    assert.equal(await run('curl', ['-sS', 'http://web/a?b=c'], { http_proxy: proxy() }), `GET /a?b=c 0 ${from}`);
  });

  it('curl through a tunnel', async () => {
    assert.equal(
      await run('curl', ['-sS', '--proxytunnel', '--proxy', proxy(), 'http://web/a']).then((text) => text),
      `GET /a 0 ${from}`,
    );
  });

  it('curl, which first asks whether a large body is accepted', async () => {
    const file = join(mesh.dir, 'large');
    writeFileSync(file, Buffer.alloc(20_000_000, 'large'));
    assert.equal(
      await run('curl', ['-sS', '-T', file, 'http://web/put'], { http_proxy: proxy() }),
      `PUT /put 20000000 ${from}`,
    );
  });

  it('curl --http2-prior-knowledge', async () => {
    assert.equal(
      await run('curl', ['-sS', '--http2-prior-knowledge', '-H', 'Host: web2', `${proxy()}/a`]),
      'HTTP/2.0 /a\n',
    );
  });

  it('curl over HTTP/2 to an app without HTTP/2: an error at once', async () => {
    const text = await run('curl', ['-sS', '--http2-prior-knowledge', '-H', 'Host: web', `${proxy()}/a`]);
    assert.match(text, /the server responds in HTTP\/1, not in HTTP\/2\n$/);
  });

  it('nghttp', async () => {
    assert.match(await run('nghttp', ['-H', ':authority: web2', `${proxy()}/a`]), /^HTTP\/2\.0 \/a$/m);
  });

  it('h2load: no request fails', async () => {
    const text = await run('h2load', [
      '-n',
      '3000',
      '-c',
      '10',
      '-m',
      '20',
      `--connect-to=127.0.0.1:${control}`,
      'http://web2/a',
    ]);
    assert.match(text, /3000 succeeded, 0 failed, 0 errored, 0 timeout/);
  });

  it('wrk: no request fails', async () => {
    const text = await waitFor('an answer', async () => {
      const said = await run('wrk', [
        '-t',
        '1',
        '-c',
        '32',
        '-d',
        '1s',
        '--timeout',
        '30s',
        '-H',
        'Host: web',
        `${proxy()}/a`,
      ]);
      return /[1-9]\d* requests in/.test(said) && said;
    });
    assert.doesNotMatch(text, /Non-2xx|Socket errors/);
  });

  it('a Node program with NODE_USE_ENV_PROXY: fetch and http.get', async () => {
    const program = `
      console.log((await (await fetch('http://web/fetched', { method: 'POST', body: 'four' })).text()).trim());
      require('node:http').get('http://web/got', (res) => res.pipe(process.stdout));`;
    const text = await run(process.execPath, ['-e', `(async () => {${program}})()`], {
      HTTP_PROXY: proxy(),
      NODE_USE_ENV_PROXY: '1',
    });
    assert.deepEqual(text, `POST /fetched 4 ${from}GET /got 0 ${from}`);
  });
});

describe('through a fixed port', { concurrency: true }, () => {
  it('Redis: values of any size, and thousands of commands over many connections', async () => {
    const port = ['-p', String(upstreams.redis)];
    const long = 'long '.repeat(20_000);
    assert.match(await run('redis-cli', [...port, 'set', 'key', long]), /^OK$/m);
    assert.equal((await run('redis-cli', [...port, 'get', 'key'])).trim(), long.trim());
    const text = await run('redis-benchmark', [...port, '-n', '5000', '-c', '50', '-P', '4', '-t', 'set,get', '-q']);
    assert.match(text, /GET: [1-9].*requests per second/);
    assert.doesNotMatch(text, /error/i);
  });

  it('PostgreSQL: a large result, a large COPY, and a notification', async () => {
    const psql = [...database(upstreams.postgres), '-v', 'ON_ERROR_STOP=1'];
    assert.equal((await run('psql', [...psql, '-c', "select repeat('x', 20000000)"])).trim().length, 20_000_000);
    const rows = join(mesh.dir, 'rows');
    writeFileSync(rows, Array.from({ length: 200_000 }, (_, at) => `${at}\n`).join(''));
    const copy = ['create table t (a int)', `\\copy t from '${rows}'`, 'select sum(a) from t'].flatMap((statement) => [
      '-c',
      statement,
    ]);
    assert.match(await run('psql', [...psql, ...copy]), /^19999900000$/m);
    const notify = ['listen news', "notify news, 'heard'"].flatMap((statement) => ['-c', statement]);
    assert.match(await run('psql', [...psql, ...notify]), /"news" with payload "heard"/);
  });
});
