// Runs the commands of docs/guides/install-by-hand.md, and checks that the cluster is secure without a further step.
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Client } from '#chainfire/testing/client.ts';
import { RangeRequest, RangeResponse } from '#chainfire/wire/etcd.ts';
import { identityIn, type Output, processUser, run } from '#testing/cluster.ts';
import { commandOf, programDir } from '#testing/programs.ts';
import { type Identity, readRecord, readStore } from '#testing/records.ts';
import { createScratch, freePort, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { call, probing, readyInstances } from '#e2e/scenarios/support.ts';

const ip = '127.0.1.1';
const page = readFileSync(join(import.meta.dirname, '../../../docs/guides/install-by-hand.md'), 'utf8');

let scratch: Scratch;
let config: string;
let cluster: { clusterId: string; endpoints: string[]; identity: Identity };

/** The commands of the page, one a line. */
const commands = [...page.matchAll(/```sh\n([^]*?)```/g)].flatMap(([, block = '']) =>
  block
    .replaceAll(/\\\n\s*/g, '')
    .trim()
    .split('\n'),
);

const environment = (): Record<string, string> => ({
  HOME: scratch.dir,
  PHOTONCLOUD_TIMEOUT: '300s',
  ...(existsSync(config) && { PHOTONCLOUD_CONFIG: config }),
});

const ctl = (args: string[], input = ''): Promise<Output> => {
  const [command, ...first] = commandOf('ctl');
  return run(command, [...first, ...args], { env: environment(), input });
};

async function done(args: string[], input?: string): Promise<string> {
  const { code, stdout, stderr } = await ctl(args, input);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Runs a command of photoncloud-ctl, or starts another program. Returns its output. */
async function follow(line: string): Promise<string> {
  const [name = '', ...words] = line.split(/\s+/);
  if (name === 'photoncloud-ctl') {
    // A token needs a running controller.
    if (words.includes('token')) return waitFor('the token', () => done(words));
    // The default is in /etc.
    return done([...words, '--ca-dir', join(scratch.dir, 'etc/ca')]);
  }
  // Another program of this machine may use the default port.
  const health = name === 'photoncloud-controller' ? ['--health-listen', `127.0.0.1:${await freePort()}`] : [];
  const args = [join(programDir, name), ...words, ...health];
  startProgram(scratch, {
    name,
    command: process.execPath,
    args,
    env: environment(),
    logFile: join(scratch.dir, `${name}.log`),
  });
  return '';
}

/** Runs the printed command, then starts the agent with a port that is free here, and without Docker and Caddy. */
async function joinMachine(command: string): Promise<void> {
  const [name = '', ...words] = command.trim().split(/\s+/);
  const file = join(scratch.dir, 'etc/node-agent.toml');
  const dataDir = join(scratch.dir, 'node');
  // Services run as other users, and must reach their directories.
  mkdirSync(dataDir, { mode: 0o755 });
  const places = ['--config', file, '--data-dir', dataDir, '--ip', ip, '--node-id', 'node-1', '--no-start'];
  const program = join(programDir, name);
  const joined = await run(process.execPath, [program, ...words, ...places], { env: environment() });
  assert.equal(joined.code, 0, joined.stdout + joined.stderr);
  const text = readFileSync(file, 'utf8')
    .replace('mode = "managed"', 'mode = "off"')
    .replace('enabled = true', 'enabled = false')
    // Without nftables, an agent of root starts processes only if its firewall is turned off.
    .replace('[mesh]\n', '[mesh]\npacket_filter = false\n');
  writeFileSync(
    file,
    `${text}\n[process]\nuser = "${processUser}"\n[health]\nlisten = "127.0.0.1:${await freePort()}"\n`,
  );
  const args = [program, '--config', file];
  startProgram(scratch, {
    name,
    command: process.execPath,
    args,
    env: environment(),
    logFile: join(scratch.dir, 'agent.log'),
  });
  await waitFor(
    'the node to be active',
    async () => (await readRecord(cluster, 'nodes/node-1'))?.['state'] === 'active',
  );
}

before(async () => {
  scratch = await createScratch('own-cluster');
  config = join(scratch.dir, 'etc/config.toml');
  const store = `${ip}:${await freePort(ip)}`;
  const api = `${ip}:${await freePort(ip)}`;
  const here = (line: string): string =>
    line
      .replaceAll('10.0.0.1:2379', store)
      .replaceAll('10.0.0.1:8443', api)
      .replaceAll('/etc/photoncloud', join(scratch.dir, 'etc'))
      .replaceAll('/var/lib', scratch.dir);
  let last = '';
  for (const line of commands.filter((command) => command.startsWith('photoncloud-'))) last = await follow(here(line));
  cluster = {
    clusterId: 'prod',
    endpoints: [`https://${store}`],
    identity: identityIn(join(scratch.dir, 'etc'), 'prod'),
  };
  await joinMachine(last);
});

after(() => scratch?.close());

test('the store refuses plaintext, clients without a certificate, and certificates of another CA', async () => {
  const [url = ''] = cluster.endpoints;
  const foreign = new StoreCertificates('prod');
  const { certFile, keyFile } = foreign.write('operator', { kind: 'operator' });
  const { ca } = cluster.identity;
  const read = async (endpoint: string, options: Partial<Identity>): Promise<unknown> => {
    const client = new Client(endpoint, options);
    try {
      return await client.call('KV/Range', RangeRequest, RangeResponse, { key: Buffer.from('a') });
    } finally {
      client.close();
    }
  };
  await assert.rejects(read(url.replace('https:', 'http:'), {}));
  await assert.rejects(read(url, { ca }));
  await assert.rejects(read(url, { ca, cert: readFileSync(certFile), key: readFileSync(keyFile) }));
  foreign.close();
  // The same request succeeds for the operator, within the permissions of the cluster.
  assert.ok((await readStore(cluster, 'meta')).records.has('meta'));
  await assert.rejects(read(url, cluster.identity), /permission denied/);
  assert.match((await ctl(['doctor', 'store'])).stdout, /^PASS {2}store_access /m);
});

test('the key of the root is not in the CA directory', () => {
  const files = readdirSync(join(scratch.dir, 'etc'), { recursive: true, encoding: 'utf8' });
  assert.deepEqual(
    files.filter((path) => /root.*key$/.test(path)).map((path) => path.replace(/[0-9a-f]{16}/, 'ID')),
    ['root-ID.key'],
  );
});

test('a service is refused by another one until a policy allows the call', async () => {
  const app = `require('node:http').createServer((req, res) => res.end('ok')).listen(process.env.PORT, process.env.HOST ?? '127.0.0.1')`;
  const serviceOf = (name: string) => ({
    kind: 'Service',
    name,
    protocol: 'http',
    ports: { http: 8080 },
    run: { driver: 'process', command: [process.execPath, '-e', app], stop_timeout_s: 1 },
    health: { type: 'http', path: '/', ...probing },
  });
  await done(
    ['apply', '-f', '-', '--allow-host-access', '--wait=300s'],
    ['front', 'back'].map((name) => JSON.stringify(serviceOf(name))).join('\n---\n'),
  );
  for (const name of ['front', 'back']) await readyInstances(cluster, name, 1);
  const { records } = await readStore(cluster, 'assignments/node-1/front/');
  const [assignment] = [...records.values()].map(
    (text) => JSON.parse(text) as { app: { addr: string }; mesh: { control: number } },
  );
  assert.ok(assignment);
  const callBack = () => call({ host: assignment.app.addr, port: assignment.mesh.control }, 'back');
  const refused = await waitFor('an answer of the sidecar', async () => {
    const answer = await callBack();
    return answer.status === 503 ? undefined : answer;
  });
  assert.equal(refused.status, 403, refused.body);
  assert.match(
    (await ctl(['network', 'policy', 'explain', 'front', 'back'])).stdout,
    /access {4}denied by mesh_access deny of the cluster/,
  );
  const policy = {
    kind: 'MTLSPolicy',
    policy_id: 'front-to-back',
    environment: 'prod',
    source_service: 'front',
    target_service: 'back',
  };
  await done(['apply', '-f', '-'], JSON.stringify({ ...policy, access: 'allow' }));
  await waitFor('the call to be allowed', async () => (await callBack()).status === 200);
});

test('an operator reaches a service from another machine, without a policy', async () => {
  const [command, ...first] = commandOf('ctl');
  const logFile = join(scratch.dir, 'port-forward.log');
  const program = startProgram(scratch, {
    name: 'ctl',
    command,
    args: [...first, 'port-forward', 'front'],
    env: environment(),
    logFile,
  });
  const port = await waitFor('the port to be open', () => /^localhost:(\d+) → front:8080$/m.exec(program.log())?.[1]);
  assert.equal((await call({ host: '127.0.0.1', port: Number(port) }, 'localhost')).body, 'ok');
  assert.equal(await program.stop('SIGINT'), 0, program.log());
});

test('users read logs as their role allows, until their access is revoked', async () => {
  assert.match(await done(['logs', 'node/node-1', '--tail', '1']), /^node-1\/agent +\| \{/m);
  const { id, token } = JSON.parse(
    await done(['user', 'token', 'create', '--role', 'viewer', '--name', 'anna', '-o', 'json']),
  ) as Record<string, string>;
  const [controller] = JSON.parse(await done(['get', 'controller', '-o', 'json'])) as { api: string[] }[];
  const login = {
    PHOTONCLOUD_URL: controller?.api[0] ?? '',
    PHOTONCLOUD_TOKEN: token ?? '',
    PHOTONCLOUD_CA_FILE: join(scratch.dir, 'etc/prod-ca.crt'),
  };
  const [command, ...first] = commandOf('ctl');
  const asAnna = (...args: string[]): Promise<Output> =>
    run(command, [...first, 'logs', ...args], { env: { ...environment(), ...login } });
  assert.deepEqual(await asAnna('front'), { code: 0, stdout: '', stderr: '' });
  assert.match((await asAnna('node/node-1')).stderr, /this needs the role operator, and you have viewer/);
  await done(['user', 'token', 'revoke', id ?? '']);
  assert.notEqual((await asAnna('front')).code, 0);
});
