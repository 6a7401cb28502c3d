// What an app sees of the fields of `run`, in containers of a real engine.
import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import Docker from 'dockerode';
import { benchImage, ensureBenchImage } from '#e2e/harness/images.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#e2e/harness/servers/dockerd.ts';
import { containerOptionsOf, resolveRun } from '#model/defaults.ts';
import type { PhotonError } from '#model/errors.ts';
import type { Run } from '#model/generated.ts';
import { rootCapabilities } from '#plan/access/node-policy.ts';
import type { ContainerEngine } from '#platform/ports.ts';
import { createDockerEngine } from './engine.ts';

const labels = { cluster: 'fields', node: 'node-1', service: 'web', instance: 'web-0', revision: 'r1' };
const userImage = 'localhost/as-user:1';
let handle: DockerEngineHandle;
let docker: Docker;
let filesDirectory: string;

before(async () => {
  handle = await startPrivateDocker();
  docker = new Docker({ socketPath: handle.socketPath, version: 'v1.41' });
  filesDirectory = await mkdtemp(join(tmpdir(), 'photoncloud-files-'));
  await ensureBenchImage(handle);
});
after(async () => {
  await handle?.stop();
  if (filesDirectory) await rm(filesDirectory, { recursive: true });
});

/** A new agent's view of the engine. */
function engineOf(): ContainerEngine {
  const network = { appAddr: '127.0.0.1', networkPool: '10.223.0.0/16', networkPrefix: 28 };
  return createDockerEngine({ ...network, socketPath: handle.agentSocketPath, clusterId: 'fields', nodeId: 'node-1', filesDirectory });
}

/** Creates a container that runs a shell script. */
function create(engine: ContainerEngine, script: string, given: Run): Promise<string> {
  const run = resolveRun({ image: benchImage, ...given });
  const { image = '', sandbox, user } = run;
  return engine.create({
    labels,
    image,
    command: ['/busybox', 'sh', '-c', script],
    env: {},
    secretFiles: [],
    volumes: [],
    ...(user !== undefined && { user }),
    stopSignal: 'SIGTERM',
    sandbox: {
      capAdd: sandbox.cap_add,
      rootCapabilities: rootCapabilities(run),
      noNewPrivileges: sandbox.no_new_privileges,
      pidsLimit: sandbox.pids_limit,
      readOnlyRoot: sandbox.read_only_root,
    },
    container: containerOptionsOf(run),
  });
}

async function untilExit(engine: ContainerEngine, id: string): Promise<string[]> {
  await waitFor('the script to end', async () => (await engine.list()).some((unit) => unit.id === id && unit.state === 'exited'));
  return (await engine.output(id)).text.trim().split('\n');
}

/** The lines that a script prints in a new container. */
async function printed(script: string, run: Run = {}): Promise<string[]> {
  const engine = engineOf();
  const id = await create(engine, script, run);
  try {
    await engine.start(id);
    return await untilExit(engine, id);
  } finally {
    await engine.remove(id);
  }
}

test('an app sees the effect of each field', async () => {
  const cases: [script: string, run: Run, expected: RegExp][] = [
    ['pwd', { working_dir: '/www' }, /^\/www$/],
    ['grep " /cache " /proc/mounts', { tmpfs: [{ path: '/cache', size_bytes: 1_048_576 }] }, /^tmpfs \/cache tmpfs rw,.*size=1024k/],
    ['grep " /dev/shm " /proc/mounts', { shm_bytes: 134_217_728 }, /size=131072k/],
    ['echo $(ulimit -Sn) $(ulimit -Hn)', { ulimits: [{ name: 'nofile', soft: 2000, hard: 3000 }] }, /^2000 3000$/],
    ['ulimit -c', { ulimits: [{ name: 'core', soft: -1 }] }, /^unlimited$/],
    ['cat /proc/sys/net/core/somaxconn /proc/sys/kernel/sem', { sysctls: { 'net.core.somaxconn': '77' } }, /^77$/],
    ['cat /proc/1/cmdline', { init: true }, /docker-init/],
    ['grep db /etc/hosts', { extra_hosts: { db: '10.1.2.3' } }, /^10\.1\.2\.3\s+db$/],
    [
      'grep host /etc/hosts | tail -n 1',
      { extra_hosts: { 'host.docker.internal': 'host-gateway' } },
      /^\d+(\.\d+){3}\s+host\.docker\.internal$/,
    ],
    ['/busybox stat -c %t:%T /dev/mine', { devices: [{ source: '/dev/zero', target: '/dev/mine' }] }, /^1:5$/],
    ['grep Groups: /proc/self/status', { group_add: ['44'], user: '1000' }, /\b44\b/],
  ];
  for (const [script, run, expected] of cases) {
    const lines = await printed(`export PATH=/; for c in cat grep tail; do alias $c="/busybox $c"; done\n${script}`, run);
    assert.match(lines[0] ?? '', expected, `${script}: ${lines.join(' | ')}`);
  }
});

test('a device or GPU that the machine does not have is reported at the start', async () => {
  const cases: [run: Run, advice: RegExp][] = [
    [{ devices: [{ source: '/dev/none' }] }, /run\.devices/],
    [{ gpus: ['all'] }, /NVIDIA/],
  ];
  for (const [run, advice] of cases)
    await assert.rejects(printed('true', run), (error: PhotonError) => {
      assert.equal(error.code, 'process_failed', error.message);
      assert.match(error.next ?? '', advice);
      return true;
    });
});

test('an entrypoint that starts as root prepares its directory and changes its user, but not in a strict sandbox', async () => {
  const entrypoint = [
    'b=/busybox; $b mkdir -p /data/db && $b chown 70:70 /data/db && $b chmod 0700 /data/db && $b touch /data/db/first || exit 1',
    '$b su app -s /busybox -- sh -c "/busybox id -u; /busybox touch /data/db/x && echo written; /busybox grep CapEff /proc/self/status"',
  ].join('\n');
  const files = [
    { path: '/etc/passwd', content: 'root:x:0:0::/:/busybox\napp:x:70:70::/:/busybox\n' },
    { path: '/etc/group', content: 'root:x:0:\napp:x:70:\n' },
  ];
  assert.deepEqual(await printed(entrypoint, { files }), ['70', 'written', 'CapEff:\t0000000000000000']);
  assert.match((await printed(entrypoint, { files, sandbox: { strict: true } })).join(), /chown: .*Operation not permitted/);
});

test('a container that does not start as root can never get a capability, whether its image or its service names the user', async () => {
  const bounds = '/busybox grep CapBnd /proc/self/status';
  const made = await docker.createContainer({ Image: benchImage });
  await made.commit({ repo: 'localhost/as-user', tag: '1', changes: 'USER 70' });
  await made.remove();
  assert.deepEqual(await printed(bounds), ['CapBnd:\t00000000000000cb']);
  for (const run of [{ image: userImage }, { user: '70' }, { sandbox: { strict: true } }])
    assert.deepEqual(await printed(bounds, run), ['CapBnd:\t0000000000000000'], JSON.stringify(run));
});

test('configuration files are read-only, stay as long as their container, and are removed with it', async () => {
  const engine = engineOf();
  const files = [{ path: '/etc/app/app.conf', content: 'colour = "blue" # ü\n', mode: '0440' }];
  const script = 'exec 2>&1; /busybox cat /etc/app/app.conf; /busybox stat -c %a /etc/app/app.conf; echo x > /etc/app/app.conf';
  const expected = [/^colour = "blue" # ü$/, /^440$/, /Read-only file system/];
  const id = await create(engine, script, { files });
  for (const agent of [engine, engineOf()]) {
    await agent.start(id);
    const lines = (await untilExit(agent, id)).slice(-3);
    expected.forEach((pattern, at) => assert.match(lines[at] ?? '', pattern));
  }
  const [directory, ...more] = await readdir(filesDirectory);
  assert.ok(directory !== undefined && more.length === 0);
  await rm(join(filesDirectory, directory), { recursive: true });
  await assert.rejects(engine.start(id), (error: PhotonError) => {
    assert.equal(error.code, 'unit_broken', error.message);
    return true;
  });
  await engine.remove(id);

  const next = await create(engine, script, { files });
  await engine.list();
  assert.equal((await readdir(filesDirectory)).length, 1);
  await engine.remove(next);
  await engine.list();
  assert.deepEqual(await readdir(filesDirectory), []);
});
