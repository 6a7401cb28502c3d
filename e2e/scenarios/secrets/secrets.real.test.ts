// Secrets in real containers and processes: where their values are, and how a new version reaches an app.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { openMemoryFiles } from '#agent/secrets/memory-directory.ts';
import { type AgentHandle, type Cluster, run } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage, ensureNginxImage, nginxImage } from '#testing/images.ts';
import { freePort } from '#testing/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import {
  call,
  containers,
  eventually,
  failures,
  ingressOf,
  instances,
  lifeOf,
  readyInstances,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import { rollOut, serviceOf, startScene, steadyCalls } from '#e2e/scenarios/support.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let agent: AgentHandle;
let memory: string;

before(async () => {
  engine = await ensureDocker();
  await Promise.all([ensureBenchImage(engine), ensureNginxImage(engine)]);
  ({ cluster } = await startScene(engine, { name: 'secrets', nodes: 1, firstHost: 244 }));
  agent = cluster.agents[0] ?? assert.fail();
  memory = openMemoryFiles(agent.dataDir).root;
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

async function ctl(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args, input);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const set = (name: string, value: string): Promise<string> =>
  ctl(['secret', 'set', name, '--from-file', '-', '--wait=300s'], value);
const untilPrinted = (service: string, text: string): Promise<unknown> =>
  eventually(cluster, `${service} to print ${text}`, async () =>
    (await cluster.ctl(['logs', service])).stdout.includes(text),
  );

async function restartAgent(between: () => Promise<void> = () => Promise.resolve()): Promise<void> {
  await agent.program.stop('SIGTERM');
  await between();
  agent.start();
}

test('under load, two replicas get a new token by a rollout, and no request fails', async () => {
  await set('token', 'token-one');
  const secrets = [{ name: 'token', mode: '0440', uid: 70, gid: 71 }];
  const command = ['/busybox', 'httpd', '-f', '-p', '8080', '-h', '/run/secrets'];
  const fields = { replicas: 2, routes: [{ host: 'web.example', tls: 'off' }], health: { type: 'tcp', interval_s: 1 } };
  await rollOut(
    cluster,
    serviceOf('web', fields, { image: benchImage, command, user: '70', stop_signal: 'SIGKILL', secrets }),
  );
  await eventually(
    cluster,
    'the route',
    async () => (await call(ingressOf(cluster), 'web.example', '/token')).body === 'token-one',
  );
  const [first = assert.fail()] = await containers(engine, cluster, 'web');
  const look = '/busybox stat -c "%a %u %g" /run/secrets/token; /busybox grep /run/secrets /proc/mounts';
  assert.match(await docker(engine, 'exec', first.id, '/busybox', 'sh', '-c', look), /^440 70 71\n\S+ \S+ tmpfs ro,/);
  const load = steadyCalls(ingressOf(cluster), 'web.example', '/token');
  await load.more(3);
  await set('token', 'token-two');
  await readyInstances(cluster, 'web', 2);
  await load.more(3);
  const samples = await load.stop();
  assert.deepEqual(
    [failures(samples, 200), samples[0]?.detail, samples.at(-1)?.detail],
    [[], 'token-one', 'token-two'],
  );
  const holders = async (text: string): Promise<number> =>
    (await run('grep', ['-rl', text, memory])).stdout.split('\n').length - 1;
  await eventually(cluster, 'the previous token to be removed', async () => (await holders('token-one')) === 0);
  assert.equal(await holders('token-two'), 2);
});

async function setCertificate(name: string): Promise<void> {
  const key = join(cluster.dir, 'key.pem');
  const cert = join(cluster.dir, 'cert.pem');
  const algorithm = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256'];
  await run('openssl', ['req', '-x509', ...algorithm, '-nodes', '-subj', `/CN=${name}`, '-keyout', key, '-out', cert]);
  await set('key', readFileSync(key, 'utf8'));
  await set('cert', readFileSync(cert, 'utf8'));
}

/** The name in the certificate of a request that succeeds. */
function servedName(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    get({ host: agent.ip, port, agent: false, rejectUnauthorized: false }, (answer) => {
      const name = String((answer.socket as TLSSocket).getPeerCertificate().subject.CN);
      answer
        .once('error', reject)
        .once('end', () => resolve(answer.statusCode === 204 ? name : `status ${answer.statusCode}`));
      answer.resume();
    }).once('error', reject);
  });
}

test('under load, nginx gets a new certificate by a signal, also from the next agent, and no request fails', async () => {
  await setCertificate('one');
  const port = await freePort(agent.ip);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((kind) => `${kind}_temp_path /tmp/${kind};`)
    .join(' ');
  const server =
    'listen 8080; listen 8443 ssl; ssl_certificate /run/secrets/cert; ssl_certificate_key /etc/tls/key.pem; return 204;';
  const content = `daemon off; pid /tmp/pid; events {} http { access_log off; ${temporary} server { ${server} } }`;
  const nginx = {
    image: nginxImage,
    args: ['-e', 'stderr', '-c', '/nginx.conf'],
    user: '70',
    files: [{ path: '/nginx.conf', content }],
    publish: [{ address: agent.ip, host_port: port, port: 8443 }],
    // The first is in a mounted directory, and the second is a mounted file.
    secrets: [
      { name: 'cert', on_change: 'signal' },
      { name: 'key', target: '/etc/tls/key.pem', mode: '0400', uid: 70, on_change: 'signal' },
    ],
  };
  await rollOut(cluster, serviceOf('nginx', {}, nginx));
  const life = await lifeOf(engine, cluster);
  const names = [] as string[];
  const end = new AbortController();
  const load = (async () => {
    while (!end.signal.aborted) {
      names.push(await servedName(port).catch((error: Error) => error.message));
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  })();
  try {
    for (const name of ['one', 'two', 'three']) {
      if (name === 'three') await restartAgent();
      if (name !== 'one') await setCertificate(name);
      await eventually(cluster, `the certificate ${name}`, () => names.includes(name));
    }
  } finally {
    end.abort();
    await load;
  }
  assert.deepEqual([...new Set(names)], ['one', 'two', 'three']);
  assert.deepEqual(await lifeOf(engine, cluster), life);
});

test('a process, its health command and a job get variables and files, which are on no disk and in no argument list', async () => {
  await Promise.all([set('password', 'hidden-password'), set('list', 'hidden-first')]);
  const secrets = [
    { name: 'password', env: 'PASSWORD' },
    { name: 'list', on_change: 'signal', signal: 'SIGUSR1' },
  ];
  const print = 'echo "has $(cut -c8- $PHOTONCLOUD_SECRETS/list) ${PASSWORD#hidden-}"';
  const command = ['/bin/sh', '-c', `show() { ${print}; }; trap show USR1; show; sleep 600 & while :; do wait; done`];
  const health = { type: 'command', command: ['/bin/sh', '-c', 'test -n "$PASSWORD"'], interval_s: 1, timeout_s: 300 };
  const inJob = ['/busybox', 'sh', '-c', 'echo "has $(/busybox cut -c8- /run/secrets/list) ${PASSWORD#hidden-}"'];
  await rollOut(
    cluster,
    { name: 'worker', health, run: { driver: 'process', command, secrets } },
    { kind: 'Job', name: 'task', run: { image: benchImage, command: inJob, secrets: [{ name: 'list' }, secrets[0]] } },
  );
  await untilPrinted('worker', 'has first password');
  await set('list', 'hidden-second');
  await untilPrinted('worker', 'has second password');
  assert.equal(await ctl(['exec', 'worker', '--', 'sh', '-c', print]), 'has second password\n');
  await ctl(['job', 'run', 'task', '--wait=300s']);
  await untilPrinted('task', 'has second password');
  const search = `grep -rlas 'hidden-[pfs]' ${cluster.dir} /proc/[0-9]*/cmdline`;
  assert.equal((await run('sh', ['-c', search])).stdout, '');
  const [{ instance_id: id } = assert.fail()] = await instances(cluster, 'worker');
  const asOther = ['--reuid=65000', '--regid=65533', '--clear-groups', 'cat'];
  for (const file of ['files/list', 'variables.json'])
    assert.match((await run('setpriv', [...asOther, `${memory}/worker_${id}/${file}`])).stderr, /Permission denied/);
});

test('without a controller, apps start again after the memory of their machine was lost', async () => {
  await cluster.controllers[0]?.program.stop('SIGTERM');
  await restartAgent(async () => {
    await docker(engine, 'kill', ...(await containers(engine, cluster, 'web')).map(({ id }) => id));
    rmSync(memory, { recursive: true });
  });
  await eventually(
    cluster,
    'the token',
    async () => (await call(ingressOf(cluster), 'web.example', '/token')).body === 'token-two',
  );
  assert.ok(existsSync(memory));
});
