// The sidecar has a user of its own: it takes over from one that ran as root, and an attacker who controls it gets no
// other files.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { createSidecarAdmin } from '#agent/network/sidecars/sidecar.ts';
import { type AgentHandle, type Cluster, startCluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { filesBelow } from '#testing/live-files.ts';
import { waitFor } from '#testing/scratch.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  eventually,
  failures,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
  steadyCalls,
} from '#e2e/scenarios/support.ts';

const sidecarUid = 65_901;
/** Calls db through the local port 80 of the sidecar. */
const front = `require('node:http').createServer((req, res) => req.url === '/healthz' ? res.end() :
  require('node:http').get({ host: process.env.HOST, port: 80, agent: false }, (up) => { res.writeHead(up.statusCode); up.pipe(res); })
    .on('error', (error) => { res.writeHead(502); res.end(error.message); })).listen(process.env.PORT, process.env.HOST)`;
/** Keeps a file that only its own user can read. */
const db = `require('node:fs').writeFileSync(process.env.FILE, 'data', { mode: 0o600 });
  require('node:http').createServer((req, res) => res.end('data')).listen(process.env.PORT, process.env.HOST)`;
const serviceOf = (name: string, app: string, env: Record<string, string> = {}, more: object = {}) => ({
  name,
  protocol: 'http',
  ports: { http: 8080 },
  run: { driver: 'process', command: [process.execPath, '-e', app], env, stop_timeout_s: 1 },
  health: { type: 'http', path: '/healthz', ...probing },
  ...more,
});

let engine: DockerEngineHandle;
let cluster: Cluster;
let agent: AgentHandle;
let address: { host: string; port: number };
/** Of db. */
let file: string;

before(async () => {
  engine = await ensureDocker();
  cluster = await startCluster({ name: 'sidecar-user', nodes: 1, firstHost: 251, caddy: false });
  agent = first(cluster.agents);
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  const shared = join(cluster.dir, 'shared');
  mkdirSync(shared);
  chmodSync(shared, 0o777);
  file = join(shared, 'data');
  await apply(
    cluster,
    serviceOf('db', db, { FILE: file }),
    serviceOf('front', front, {}, { upstreams: [{ service: 'db', bind: 80 }] }),
  );
  await readyInstances(cluster, 'db', 1);
  const { ip: host, port } = first(await readyInstances(cluster, 'front', 1));
  address = { host, port };
  await answers();
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

const answers = () =>
  eventually(cluster, 'a call through the sidecar', async () => (await call(address, 'front')).status === 200);

const sidecarPid = (): number =>
  (JSON.parse(readFileSync(join(agent.dataDir, 'processes/mesh-agent.json'), 'utf8')) as { pid?: number }).pid ?? 0;

/** Waits for another sidecar with this user. */
async function replaced(previous: number, uid: number): Promise<void> {
  await eventually(cluster, `a sidecar of user ${uid}`, () => {
    const pid = sidecarPid();
    return pid > 0 && pid !== previous && statSync(`/proc/${pid}`).uid === uid;
  });
}

/** Restarts the agent with other settings of the mesh, and waits for its next sidecar. */
async function configure(change: (text: string) => string, uid: number): Promise<void> {
  const config = join(cluster.dir, `${agent.nodeId}.toml`);
  const previous = sidecarPid();
  writeFileSync(config, change(readFileSync(config, 'utf8')));
  await agent.program.stop();
  agent.start();
  await replaced(previous, uid);
}

/** Runs code in the sidecar, as an attacker who has taken it over. */
async function inSidecar<T>(expression: string): Promise<T> {
  process.kill(sidecarPid(), 'SIGUSR1');
  const [target] = await waitFor('the debugger of the sidecar', async () => {
    const list = await fetch('http://127.0.0.1:9229/json/list');
    return (await list.json()) as { webSocketDebuggerUrl: string }[];
  });
  const socket = new WebSocket(target?.webSocketDebuggerUrl ?? '');
  await once(socket, 'open');
  socket.send(
    JSON.stringify({
      id: 1,
      method: 'Runtime.evaluate',
      params: { expression, awaitPromise: true, returnByValue: true },
    }),
  );
  const [{ data }] = (await once(socket, 'message')) as [{ data: string }];
  socket.close();
  return (JSON.parse(data) as { result: { result: { value: T } } }).result.result.value;
}

test('a sidecar gets its own user, and passes its ports on to the next one, without a failed call', async () => {
  assert.equal(statSync(`/proc/${sidecarPid()}`).uid, sidecarUid);
  await configure((text) => text.replace('[mesh]\n', '[mesh]\nworkers = 2\nuser = "root"\n'), 0);
  await answers();
  const calls = steadyCalls(address, 'front');
  await configure((text) => text.replace('user = "root"\n', ''), sidecarUid);
  await calls.more(10);
  const previous = sidecarPid();
  process.kill(previous, 'SIGTERM');
  await replaced(previous, sidecarUid);
  await calls.more(10);
  assert.deepEqual(failures(await calls.stop(), 200), []);
});

test('a killed worker is replaced at the ports that a sidecar of root has opened', async () => {
  const workers = (): string[] =>
    readFileSync(`/proc/${sidecarPid()}/task/${sidecarPid()}/children`, 'utf8').trim().split(' ');
  const [killed = ''] = workers();
  process.kill(Number(killed), 'SIGKILL');
  await waitFor('another worker', () => workers().length === 2 && !workers().includes(killed));
  const admin = createSidecarAdmin(join(agent.dataDir, 'mesh/admin.sock'));
  await waitFor('all workers to serve both services', async () => {
    const services = (await admin.services()) ?? [];
    return (
      services.length === 2 &&
      services.every(({ configDigest, problems }) => configDigest !== '' && problems.length === 0)
    );
  });
  await answers();
});

test('a sidecar that is taken over reads no files of the agent or of services, and does not reach the engine', async () => {
  const { dataDir } = agent;
  const files = (directory: string): string[] => filesBelow(directory).filter((path) => !path.endsWith('.tmp'));
  const closed = [
    file,
    `/proc/${agent.program.pid}/environ`,
    ...files(join(dataDir, 'identity')).filter((path) => path.endsWith('key.pem')),
    ...files(join(dataDir, 'state')),
    ...files(join(dataDir, 'processes')).filter((path) => !path.includes('mesh-agent.log')),
  ];
  const tried = await inSidecar<Record<string, string>>(`(async () => {
    const [fs, net] = ['fs', 'net'].map((name) => process.getBuiltinModule(name));
    const tried = {};
    const attempt = (name, run) => { try { run(); tried[name] = 'done'; } catch (error) { tried[name] = error.code; } };
    for (const path of ${JSON.stringify(closed)}) attempt(path, () => fs.readFileSync(path));
    attempt('own configuration', () => fs.readFileSync('${dataDir}/mtls-agent.d/db.toml'));
    attempt('change it', () => fs.writeFileSync('${dataDir}/mtls-agent.d/db.toml', ''));
    attempt('replace it', () => fs.renameSync('${dataDir}/mesh/certs', '${dataDir}/mesh/other'));
    attempt('become root', () => process.setuid(0));
    attempt('end the agent', () => process.kill(${agent.program.pid}, 'SIGKILL'));
    tried.engine = await new Promise((resolve) => net.connect('${engine.socketPath}', () => resolve('done')).on('error', ({ code }) => resolve(code)));
    return tried;
  })()`);
  assert.ok(closed.length > 6, closed.join());
  for (const path of closed) assert.equal(tried[path], 'EACCES', path);
  const {
    'own configuration': own,
    'change it': changed,
    'replace it': moved,
    'become root': root,
    'end the agent': ended,
    engine: reached,
  } = tried;
  assert.deepEqual(
    [own, changed, moved, root, ended, reached],
    ['done', 'EACCES', 'EPERM', 'EPERM', 'EPERM', 'EACCES'],
  );
});
