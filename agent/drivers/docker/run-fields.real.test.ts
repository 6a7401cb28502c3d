// What an app sees of the fields of `run`, in containers of a real engine.
import assert from 'node:assert/strict';
import { readFileSync, statSync } from 'node:fs';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type Docker from 'dockerode';
import { dockerClient } from './client.ts';
import { benchImage, ensureBenchImage, ensureProgramsImage, programsImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { capabilitiesOf, containerOptionsOf, resolveRun } from '#model/apps/run.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { Run } from '#model/core/generated.ts';
import type { ContainerEngine } from '#platform/ports.ts';
import { DockerEngine } from './engine.ts';

const labels = { cluster: 'fields', node: 'node-1', service: 'web', instance: 'web-0', revision: 'r1' };
let handle: DockerEngineHandle;
let docker: Docker;
let filesDirectory: string;

before(async () => {
  handle = await startPrivateDocker();
  docker = dockerClient({ socketPath: handle.socketPath });
  filesDirectory = await mkdtemp(join(tmpdir(), 'photoncloud-files-'));
  await ensureBenchImage(handle);
  await ensureProgramsImage(handle);
});
after(async () => {
  await handle?.stop();
  if (filesDirectory) await rm(filesDirectory, { recursive: true });
});

/** A new agent's view of the engine. */
function engineOf(): ContainerEngine {
  const network = { appAddr: '127.0.0.1', networkPool: '10.223.0.0/16', networkPrefix: 28 };
  return new DockerEngine({
    ...network,
    socketPath: handle.agentSocketPath,
    clusterId: 'fields',
    nodeId: 'node-1',
    filesDirectory,
  });
}

/** Creates a container that runs a shell script. */
function create(engine: ContainerEngine, script: string, given: Run, own = labels): Promise<string> {
  const run = resolveRun({ image: benchImage, ...given });
  const { image = '', sandbox, user } = run;
  return engine.create({
    labels: own,
    image,
    command: ['/busybox', 'sh', '-c', script],
    env: {},
    volumes: [],
    ...(user !== undefined && { user }),
    stopSignal: 'SIGTERM',
    sandbox: {
      capAdd: capabilitiesOf(run),
      noNewPrivileges: sandbox.no_new_privileges,
      ...(sandbox.pids_limit !== undefined && { pidsLimit: sandbox.pids_limit }),
      readOnlyRoot: sandbox.read_only_root,
      ...(sandbox.unconfined && { unconfined: sandbox.unconfined }),
    },
    container: containerOptionsOf(run),
  });
}

async function untilExit(engine: ContainerEngine, id: string): Promise<string[]> {
  await waitFor('the script to end', async () =>
    (await engine.list()).some((unit) => unit.id === id && unit.state === 'exited'),
  );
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
  const [ownSeccomp] = /Seccomp:.*/.exec(readFileSync('/proc/self/status', 'utf8')) ?? [];
  const cases: [script: string, run: Run, expected: RegExp][] = [
    ['pwd', { working_dir: '/www' }, /^\/www$/],
    [
      'grep " /cache " /proc/mounts',
      { tmpfs: [{ path: '/cache', size_bytes: 1_048_576 }] },
      /^tmpfs \/cache tmpfs rw,.*size=1024k/,
    ],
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
    [
      'echo $(/busybox hostname -f) $(cat /proc/sys/kernel/domainname)',
      { hostname: 'a', domainname: 'b.c' },
      /^a\.b\.c b\.c$/,
    ],
    ['test -t 1 && echo 1', { tty: true }, /^1$/],
    ['/busybox timeout 1 /busybox cat; echo $?', { stdin_open: true }, /^(143|Terminated)$/],
    [
      'echo $(grep -v ^# /etc/resolv.conf)',
      { dns: ['10.0.0.1'], dns_search: ['lan'], dns_options: ['rotate'] },
      /^(?=.*10\.0\.0\.1)(?=.*search lan).*rotate/,
    ],
    ['grep " /t " /proc/mounts', { tmpfs: [{ path: '/t', options: ['exec', 'uid=70'] }] }, /^(?!.*noexec).*uid=70/],
    ['grep Cpus_allowed_list /proc/self/status', { cpuset: '0' }, /\t0$/],
    [
      'grep Seccomp: /proc/self/status',
      { sandbox: { unconfined: ['seccomp', 'apparmor', 'selinux'] } },
      new RegExp(`^${ownSeccomp}$`),
    ],
    [
      '/busybox readlink /proc/self/ns/ipc | /busybox tr -dc 0-9',
      { ipc: 'host' },
      new RegExp(`^${statSync('/proc/self/ns/ipc').ino}$`),
    ],
    [
      '(: >/dev/mine) 2>&1',
      { devices: [{ source: '/dev/fuse', target: '/dev/mine', permissions: 'r' }] },
      /not permitted/,
    ],
    ['/busybox mknod /dev/mine c 10 229; (: >/dev/mine) 2>&1', {}, /not permitted/],
    [
      '/busybox mknod /dev/mine c 10 229; (: >/dev/mine) 2>&1 && echo open',
      { device_cgroup_rules: ['c 10:* rmw'] },
      /^open$/,
    ],
    [
      'echo $(/busybox tr "\\0" " " </proc/1/environ)',
      { unset_env: ['PATH', 'NVIDIA_VISIBLE_DEVICES'] },
      /^(?!.*PATH=).*DEVICES=void/,
    ],
  ];
  for (const [script, run, expected] of cases) {
    const lines = await printed(
      `export PATH=/; for c in cat grep tail; do alias $c="/busybox $c"; done\n${script}`,
      run,
    );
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
  assert.match(
    (await printed(entrypoint, { files, sandbox: { strict: true } })).join(),
    /chown: .*Operation not permitted/,
  );
});

test('a container has the capabilities and limits that plain Docker gives it, as root and as another user', async () => {
  const script =
    '/busybox grep -E "^(Cap|NoNewPrivs|Seccomp:)" /proc/self/status; /busybox cat /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max 2>&-';
  for (const user of ['0', '70']) {
    const plain = await docker.createContainer({
      Image: benchImage,
      User: user,
      Tty: true,
      Cmd: ['/busybox', 'sh', '-c', script],
    });
    await plain.start();
    await plain.wait();
    const expected = String(await plain.logs({ stdout: true }))
      .trim()
      .split('\r\n');
    await plain.remove();
    assert.ok(expected.includes('CapBnd:\t00000000a80425fb'), expected.join());
    assert.deepEqual(await printed(script, { user }), expected);
  }
  assert.match(
    (await printed(script, { sandbox: { strict: true } })).join(),
    /CapBnd:\t0{16},.*NoNewPrivs:\t1,.*,512$/,
  );
  assert.match((await printed(script, { sandbox: { cap_drop: ['NET_RAW'] } })).join(), /CapBnd:\t00000000a80405fb/);
});

/** What a script of `programsImage` prints, with its errors. */
async function ofPrograms(script: string, run: Run = {}): Promise<string> {
  return (
    await printed(`export PATH=/usr/bin:/usr/sbin:/bin HOME=/tmp; exec 2>&1\n${script}`, {
      image: programsImage,
      ...run,
    })
  ).join('\n');
}

test('tini passes a signal to its child of another user; without KILL it fails', async () => {
  const child = 'trap \\"echo stopped; exit\\" TERM; echo >/tmp/up; while :; do sleep 0.1; done';
  const script = `mkfifo -m 666 /tmp/up; tini -s -- su app -c "${child}" & cat /tmp/up; kill $!; wait $!`;
  assert.equal(await ofPrograms(script), 'stopped');
  assert.match(await ofPrograms(script, { sandbox: { cap_drop: ['KILL'] } }), /Operation not permitted/);
});

test('Caddy with a file capability serves port 80, also as another user than root; in a strict sandbox it does not start', async () => {
  const script = [
    'caddy version >/dev/null || exit',
    'caddy file-server --listen :80 --root /www >/tmp/log 2>&1 &',
    'until wget -qO- http://127.0.0.1/healthz 2>/dev/null; do pidof caddy >/dev/null || [ -z "$(cat /tmp/log)" ] || exec cat /tmp/log; sleep 0.1; done',
  ].join('\n');
  // Docker otherwise opens low ports to all users.
  const sysctls = { 'net.ipv4.ip_unprivileged_port_start': '1024' };
  for (const user of ['root', 'app']) assert.equal(await ofPrograms(script, { user, sysctls }), 'ok', user);
  assert.match(await ofPrograms(script, { sandbox: { strict: true } }), /caddy: Operation not permitted/);
});

test('a setuid program becomes root, unless the service forbids new privileges', async () => {
  assert.equal(await ofPrograms('setuid-id -u', { user: 'app' }), '0');
  assert.equal(await ofPrograms('setuid-id -u', { user: 'app', sandbox: { no_new_privileges: true } }), '70');
});

test('sshd accepts a login; without SYS_CHROOT it fails', async () => {
  const script = [
    "ssh-keygen -q -t ed25519 -N '' -f /etc/key",
    '/usr/sbin/sshd -f /dev/null -h /etc/key -E /tmp/log -o AuthorizedKeysFile=/etc/key.pub -o StrictModes=no',
    'until grep -q listening /tmp/log; do sleep 0.1; done',
    'ssh -q -i /etc/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null app@127.0.0.1 id -un || cat /tmp/log',
  ].join('\n');
  assert.equal(await ofPrograms(script), 'app');
  assert.match(await ofPrograms(script, { sandbox: { cap_drop: ['SYS_CHROOT'] } }), /chroot.*Operation not permitted/);
});

test('a program starts 700 threads, but not in a strict sandbox', async () => {
  const threads = 'fs.promises.readdir("/proc/self/task").then(({ length }) => console.log(length > 700))';
  const script = `UV_THREADPOOL_SIZE=700 node -e '${threads}' || echo failed`;
  assert.equal(await ofPrograms(script), 'true');
  assert.match(await ofPrograms(script, { sandbox: { strict: true } }), /failed$/);
});

test('configuration files are read-only, stay as long as their container, and are removed with it', async () => {
  const engine = engineOf();
  const files = [{ path: '/etc/app/app.conf', content: 'colour = "blue" # ü\n', mode: '0440' }];
  const script =
    'exec 2>&1; /busybox cat /etc/app/app.conf; /busybox stat -c %a /etc/app/app.conf; echo x > /etc/app/app.conf';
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

test('a container takes its name only from its own service, and gives it back', async (t) => {
  const engine = engineOf();
  const holder = async (): Promise<string | undefined> =>
    (await docker.listContainers({ all: true })).find(({ Names }) => Names.includes('/db'))?.Id;
  const started = async (service: string, instance: string, run: Run = { container_name: 'db' }): Promise<string> => {
    const id = await create(engine, '/busybox sleep 600', run, { ...labels, service, instance });
    t.after(() => engine.remove(id));
    return engine.start(id).then(() => id);
  };
  await started('forger', 'forger-0', { labels: { 'photoncloud.name': 'db' } });
  const foreign = await docker.createContainer({ name: 'db', Image: benchImage });
  await assert.rejects(started('db', 'db-0'), { code: 'process_failed', next: /docker rename db/ });
  await foreign.remove();
  const first = await started('db', 'db-1');
  await assert.rejects(started('other', 'other-0'), { message: /in use by the service db/ });
  assert.equal(await holder(), first);
  const second = await started('db', 'db-2');
  assert.equal(await holder(), second);
  await engine.remove(second);
  assert.equal(await holder(), first);
});
