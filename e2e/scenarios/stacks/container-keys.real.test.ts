// What the containers of a stack see of the keys that set their options, before and after an update.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage, ensureProgramsImage, programsImage } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { containers, eventually, startScene } from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  await ensureProgramsImage(engine);
  ({ cluster } = await startScene(engine, { name: 'container-keys', nodes: 1, firstHost: 226, caddy: false }));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/** Its own DNS server, which answers every query with 192.0.2.7, as an ad blocker does. */
const resolver = `
const server = require('dgram').createSocket('udp4').on('message', (query, { address, port }) => {
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const parts = [query.subarray(0, 2), Buffer.from('81800001000100000000', 'hex'), question, Buffer.from('c00c00010001000000010004c0000207', 'hex')];
  server.send(Buffer.concat(parts), port, address);
});
const ask = (name) => require('dns').promises.resolve4(name).catch(({ code }) => code);
server.bind(53, () => setInterval(async () => console.log('found ' + (await ask('example.org')) + ' ' + (await ask('mq'))), 500));`;

async function deploy(version: number): Promise<void> {
  const script = `echo "$$VERSION $(/busybox hostname) $(/busybox tty)"; /busybox seq -s '' 9999; exec /busybox httpd -f -p 8080 #${'.'.repeat(5000)}`;
  const app = {
    image: benchImage,
    expose: [8080],
    entrypoint: [],
    command: ['/busybox', 'sh', '-c', script],
    stop_signal: 'SIGKILL',
  };
  const services = {
    mq: { ...app, hostname: 'rabbit', tty: true, environment: { VERSION: version, 'discovery.type': 'single-node' } },
    web: {
      ...app,
      container_name: 'web',
      environment: { VERSION: version },
      cpu_shares: 512,
      logging: { options: { 'max-size': '1m' } },
    },
    blocker: {
      image: programsImage,
      entrypoint: ['node', '-e', resolver],
      dns: '127.0.0.1',
      init: true,
      stop_signal: 'SIGRTMIN+3',
    },
    offline: { ...app, network_mode: 'none', environment: { VERSION: version } },
    plain: {
      image: benchImage,
      expose: [8080],
      entrypoint: '',
      stop_signal: 'SIGKILL',
      security_opt: ['seccomp:unconfined'],
    },
  };
  const file = join(cluster.scratch.dir, 'compose.yaml');
  writeFileSync(file, JSON.stringify({ services }));
  const { code, stderr, stdout } = await cluster.ctl([
    'stack',
    'deploy',
    'shop',
    '-f',
    file,
    '--allow-host-access',
    '--wait=300s',
  ]);
  assert.equal(code, 0, stdout + stderr);
  assert.doesNotMatch(stderr, /is ignored/);
}

const untilPrinted = (service: string, expected: RegExp): Promise<unknown> =>
  eventually(cluster, `${service} to print ${expected}`, async () => {
    assert.match((await cluster.ctl(['logs', service])).stdout, expected);
    return true;
  });

test('after an update, a container has the same host name: that of the file, or that of its slot', async () => {
  for (const version of [1, 2]) {
    await deploy(version);
    await untilPrinted('shop-mq', new RegExp(`\\b${version} rabbit /dev/pts/0\\n[^\\n]*123456789\\d+99989999\\n`));
    await untilPrinted('shop-web', new RegExp(`\\b${version} shop-web-0 not a tty\\n`));
  }
  const [mq] = await containers(engine, cluster, 'shop-mq');
  assert.match(await docker(engine, 'exec', mq?.id ?? '', '/busybox', 'env'), /^discovery\.type=single-node$/m);
});

test('with network_mode none, a container has only its loopback interface', async () => {
  const [offline] = await containers(engine, cluster, 'shop-offline');
  const addresses = await docker(engine, 'exec', offline?.id ?? '', '/busybox', 'ip', '-o', '-4', 'address');
  assert.match(addresses.trim(), /^1: lo .*$/);
});

test('with a grant, a container runs without seccomp', async () => {
  const [plain] = await containers(engine, cluster, 'shop-plain');
  assert.match(
    await docker(engine, 'inspect', '--format={{.HostConfig.SecurityOpt}}', plain?.id ?? ''),
    /seccomp=unconfined/,
  );
});

test('a container with its own DNS server asks it for all names but those of services', async () => {
  await untilPrinted('shop-blocker', /found 192\.0\.2\.7 10\.[\d.]+\n/);
});
