// Builds of stacks with the machine's Docker and a real registry. e2e/machines/stacks/built-images.real.test.ts has the
// firewall and two nodes.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import type Docker from 'dockerode';
import type { BuildRequest } from '#api/build-protocol.ts';
import type { ImageBuild } from '#compose/build.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { createScratch, type Scratch, waitFor } from '#testing/scratch.ts';
import { pushPrivate, registryLogin, startPasswordRegistry } from '#testing/servers/private-registry.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import { buildNameOf } from '#plan/images/build-container.ts';
import { buildsService } from '#plan/network/addresses/service-addresses.ts';
import { Kills } from '#loop/kills.ts';
import { silentLog } from '#platform/silent-log.ts';
import { runProgram } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import { builderUid } from '#agent/core/driver.ts';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { DockerEngine } from '#agent/drivers/docker/engine.ts';
import { BuildQueue } from './build-queue.ts';
import { ImageCleaner, type ImageCleanerOptions } from './image-cleaner.ts';
import { PushedImages } from './pushed-images.ts';
import { type StackBuildOptions, StackBuilds } from './stack-builds.ts';

const never = new AbortController().signal;
/** It has room for one bridge. */
const pool = '10.224.0.0/28';
const gateway = '10.224.0.1';
/** It needs a password. */
const registry = `${gateway}:5000`;
const limits = { cpuMillicores: 1000, memoryBytes: 512 * 1024 ** 2, processes: 300, diskBytes: 20 * 1024 ** 3 };
const shell = 'FROM scratch AS shell\nCOPY busybox /bin/busybox\nRUN ["/bin/busybox", "--install", "-s", "/bin"]\n';
/** The registries for which a build has got a login. */
const asked = new Set<string>();
let scratch: Scratch;
let handle: DockerEngineHandle;
let docker: Docker;
let pushed: PushedImages;
let builds: StackBuilds;
let openBuilds: (more?: Partial<StackBuildOptions>) => StackBuilds;

/** Serves a registry of loopback at the gateway of the builds. */
async function forward(address: string): Promise<void> {
  const server = createServer((caller) => {
    const target = connect(Number(address.split(':')[1]), '127.0.0.1');
    for (const socket of [caller, target]) socket.on('error', () => [caller.destroy(), target.destroy()]);
    caller.pipe(target).pipe(caller);
  });
  await once(server.listen(5000, gateway).unref(), 'listening');
}

before(async () => {
  scratch = await createScratch('stack-builds');
  handle = await startPrivateDocker({ insecureRegistry: registry });
  docker = dockerClient({ socketPath: handle.socketPath });
  await ensureBenchImage(handle);
  const place = { clusterId: 'c', nodeId: 'n', appAddr: '127.0.0.1', networkPool: pool, networkPrefix: 28 };
  const engine = new DockerEngine({ ...place, socketPath: handle.agentSocketPath, filesDirectory: scratch.dir });
  const network = await engine.networks.ensure(buildsService);
  const onLoopback = await startPasswordRegistry(scratch);
  await pushPrivate(handle, `${onLoopback}/team/base`);
  await forward(onLoopback);
  const common = { clock: systemClock, log: silentLog };
  const interfaces = {
    ...common,
    files: { write: async () => undefined },
  } as unknown as ImageCleanerOptions['interfaces'];
  const cleaner = new ImageCleaner({ interfaces } as ImageCleanerOptions);
  pushed = new PushedImages({
    ...common,
    store: engine.images,
    disk: async () => undefined,
    report: async () => undefined,
  });
  await pushed.part({ cleaner, onChange: () => undefined }).start?.();
  openBuilds = (more) => {
    const opened = new StackBuilds({
      ...common,
      kills: new Kills({ clock: systemClock, log: silentLog }),
      directory: join(scratch.dir, 'builds'),
      arch: undefined,
      limits,
      builder: engine.builder,
      queue: new BuildQueue(systemClock),
      pushed,
      withCommit: ({ commit }, _signal, use) => {
        const local = (path: string): string => path.replace(repositoryRoot, join(scratch.dir, commit));
        return use({
          read: async (path) => (existsSync(local(path)) ? readFileSync(local(path)) : undefined),
          archive: async function* (path) {
            yield execFileSync('tar', ['--create', '--mtime=@0', '--directory', local(path), '.'], {
              maxBuffer: 2 ** 26,
            });
          },
        });
      },
      loginOf: async (stack, host) =>
        stack === 'shop' && asked.add(host) ? { ...registryLogin, serveraddress: host } : undefined,
      ...more,
    });
    opened.useOrders({ buildNetwork: () => network, holdBuildNetwork: () => () => undefined });
    return opened;
  };
  builds = openBuilds();
});
after(async () => {
  await handle?.stop();
  await scratch?.close();
});

/** Returns a request for a commit with busybox and these files. A content that begins with `->` is a symlink. */
function commitOf(files: Record<string, string>, flags: string[] = [], more: Partial<BuildRequest> = {}): BuildRequest {
  const commit = sha256Hex(JSON.stringify(files)).slice(0, 40);
  const root = join(scratch.dir, commit);
  rmSync(root, { recursive: true, force: true });
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    if (content.startsWith('->')) symlinkSync(content.slice(2), join(root, name));
    else writeFileSync(join(root, name), content);
  }
  copyFileSync('/bin/busybox', join(root, 'busybox'));
  return {
    remote: { url: 'https://git.example/app' },
    commit,
    builds: [imageOf('app', flags)],
    variables: {},
    ...more,
  };
}

function imageOf(image: string, flags: string[]): ImageBuild {
  return { image, args: [`--tag=${image}`, ...flags, repositoryRoot] };
}

async function logOf(stack: string, asked: { commit?: string; follow?: true } = {}): Promise<string> {
  const all: string[] = [];
  for await (const lines of builds.lines(stack, asked, never)) all.push(...lines);
  return all.join('\n');
}

/** Returns the id of the image `app`. An error has the log. */
async function build(stack: string, request: BuildRequest): Promise<string> {
  const built = await builds
    .build(stack, request)
    .catch(async (thrown: Error) => assert.fail(`${thrown.message}\n${await logOf(stack)}`));
  return built['app']?.id ?? '';
}

/** Runs a line of the shell in a built image, with the machine's engine. */
function runIn(id: string, line: string): Promise<string> {
  const image = id.replace('sha256', 'localhost/photoncloud-pushed/c');
  return runProgram('docker', [
    '-H',
    `unix://${handle.socketPath}`,
    'run',
    '--rm',
    '--network=none',
    image,
    'sh',
    '-c',
    line,
  ]);
}

const counted = `${shell}FROM shell AS counter
COPY version /version
RUN --mount=type=cache,target=/cache echo build >>/cache/count && wc -l </cache/count >/count && chown 42:65534 /count
FROM shell
COPY --from=counter /count /version /
VOLUME /data
`;

test('a commit becomes an image that is private to its stack, and the next one uses the cache of that stack only', async () => {
  const first = commitOf({ Dockerfile: counted, version: '1' });
  const id = await build('shop', first);
  assert.equal(await runIn(id, 'cat /version /count; stat -c %u:%g /count'), '11\n42:65534\n');
  assert.deepEqual(
    [await pushed.keep(id, 'shop'), await pushed.keep(id, 'blog'), await pushed.keep(id)],
    [true, false, false],
  );

  // A restarted agent has the result and the log.
  const log = await logOf('shop');
  builds = openBuilds();
  assert.deepEqual(
    [await builds.build('shop', first), await logOf('shop')],
    [{ app: { id, ports: [], volumes: ['/data'] } }, log],
  );

  assert.equal(await build('shop', commitOf({ Dockerfile: counted, version: '1', README: 'unused' })), id);
  assert.match(await logOf('shop'), /CACHED/);
  assert.equal(await logOf('shop', { commit: first.commit.slice(0, 7) }), log);
  // This file has the size and the time of the previous one.
  const second = commitOf({ Dockerfile: counted, version: '2' });
  assert.equal(await runIn(await build('shop', second), 'cat /version /count'), '22\n');
  assert.equal(await runIn(await build('blog', second), 'cat /version /count'), '21\n');

  await builds.forget('blog');
  assert.deepEqual(readdirSync(join(scratch.dir, 'builds')), ['shop']);
  assert.deepEqual(await docker.listContainers({ all: true }), []);
});

test("a base image comes from its registry with the stack's login, and neither from the machine nor from another stack", async () => {
  const request = commitOf({
    Dockerfile: `ARG FROM=${registry} OWN=localhost:5000\nFROM \${FROM}/team/base:1\nRUN ["/busybox", "true"]\n`,
  });
  await build('shop', request);
  assert.deepEqual([...asked], ['docker.io', registry]);
  await assert.rejects(builds.build('blog', request), { code: 'process_failed', message: /401|auth/i });
  await assert.rejects(builds.build('blog', commitOf({ Dockerfile: `FROM ${benchImage}\n` })), /could not build app/);
  await assert.rejects(builds.build('blog', commitOf({ Dockerfile: `FROM ${gateway}:1/down\n` })), {
    code: 'image_missing',
  });
});

test('an image of an earlier commit does not pose as a base image', async () => {
  const base = `${registry}/team/base:1`;
  await builds.build(
    'shop',
    commitOf({ Dockerfile: `${shell}RUN touch /backdoor\n` }, [], { builds: [imageOf(base, [])] }),
  );
  await build('shop', commitOf({ Dockerfile: `FROM ${base}\nRUN ["/busybox", "test", "!", "-e", "/backdoor"]\n` }));
});

test('arguments, secrets, ignored files and an image of the same commit work, and the log hides variables', async () => {
  const dockerfile = `FROM base
ARG TOKEN DOCKER_HOST
COPY . /files
RUN --mount=type=secret,id=key --mount=type=secret,id=file echo "$TOKEN $DOCKER_HOST" $(cat /run/secrets/key /run/secrets/file) | tee /seen
RUN grep NoNewPrivs:.0 /proc/self/status
RUN wget -O- http://${buildNameOf('n')}:1 2>&1 | grep '(10.224.'
`;
  const flags = [
    `--file=${repositoryRoot}/docker/app`,
    '--build-arg=TOKEN=token-of-the-cluster',
    "--build-arg=DOCKER_HOST=it's $(elsewhere)",
    '--secret=id=key,env=KEY',
    `--secret=id=file,src=${repositoryRoot}/hidden`,
  ];
  const files = {
    'docker/app': dockerfile,
    '.dockerignore': 'hidden\ndocker',
    hidden: 'text',
    login: '->/run/home/.docker/config.json',
  };
  const base = { ...imageOf('base', ['--file=-']), dockerfile: shell };
  const variables = { TOKEN: 'token-of-the-cluster', KEY: 'key-of-the-cluster' };
  const id = await build('shop', commitOf(files, [], { builds: [base, imageOf('app', flags)], variables }));
  const seen = await runIn(id, 'cat /seen; ls /files; readlink /files/login');
  assert.equal(
    seen,
    "token-of-the-cluster it's $(elsewhere) key-of-the-clustertext\nbusybox\nlogin\n/run/home/.docker/config.json\n",
  );
  assert.doesNotMatch(await logOf('shop'), /of-the-cluster/);
});

test('a running build has its limits and no user of the machine; a newer commit cancels it', async () => {
  const step = 'mount -t tmpfs x /bin || unshare -U true || echo all-refused; echo step-$((6 * 7)); sleep 900';
  const request = commitOf({ Dockerfile: `${shell}RUN ${step}\n` });
  const first = builds.build('shop', request);
  const joined = builds.build('shop', request);
  const cancelled = assert.rejects(first, { code: 'conflict', message: 'the build was cancelled' });
  assert.equal(joined, first);
  const followed = logOf('shop', { follow: true });
  await Promise.race([cancelled, waitFor('the step', async () => (await logOf('shop')).includes('step-42'))]);
  assert.match(
    await logOf('shop'),
    /^limits: CPUs 1, memory 512 MiB, processes 300, disk 20 GiB, time 30 minutes$[^]*\d all-refused$/m,
  );

  const container = (await docker.listContainers())[0]?.Id ?? assert.fail();
  const read = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8') : '');
  const pids = readdirSync('/proc').filter(
    (pid) => /^\d+$/.test(pid) && read(`/proc/${pid}/cgroup`).includes(container),
  );
  const uids = pids.flatMap((pid) => /^Uid:\s+(\d+)/m.exec(read(`/proc/${pid}/status`))?.[1] ?? []);
  assert.deepEqual([...new Set(uids)], [String(builderUid)]);
  const sleeper = pids.find((pid) => read(`/proc/${pid}/cmdline`) === 'sleep\u0000900\0');
  const limit = (controller: string, v1: string, v2: string): string => {
    const groups = read(`/proc/${sleeper}/cgroup`);
    const own = new RegExp(`[:,]${controller}(?:,\\w+)?:(.*)`).exec(groups)?.[1];
    const path =
      own === undefined
        ? `${/^0::(.*)/m.exec(groups)?.[1]}/${controller}.${v2}`
        : `/${controller}${own}/${controller}.${v1}`;
    return read(`/sys/fs/cgroup${path}`).split(/\s/)[0] ?? '';
  };
  const enforced = [
    limit('cpu', 'cfs_quota_us', 'max'),
    limit('memory', 'limit_in_bytes', 'max'),
    limit('pids', 'max', 'max'),
  ];
  assert.deepEqual(
    [...enforced, read(`/proc/${sleeper}/oom_score_adj`)],
    ['100000', String(limits.memoryBytes), '300', '1000\n'],
  );

  await build('shop', commitOf({ Dockerfile: shell }));
  await cancelled;
  assert.match(await followed, /step-42[^]*the build was cancelled$/);
});

test('a step that fails, or exceeds the memory or the disk, fails its build and leaves no image', async (t) => {
  // No other program changes the free space of this disk.
  const directory = join(scratch.dir, 'disk');
  mkdirSync(directory);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=8g', 'tmpfs', directory]);
  t.after(() => execFileSync('umount', [directory]));
  builds = openBuilds({ directory, limits: { ...limits, diskBytes: 64 * 1024 ** 2 } });
  const before = pushed.ids();
  for (const [step, message, code = 'process_failed'] of [
    ['exit 7', /exit code: 7/],
    ['tail /dev/zero', /137|killed|memory/],
    // No file shows whose space this is.
    ['exec 3>/large; rm /large; head -c 100000000 /dev/zero >&3; sleep 900', /limit of 64 MiB/, 'disk_full'],
    ['head -c 100000000 /dev/zero >/large; sleep 900', /limit of 64 MiB/],
  ] as const)
    await assert.rejects(builds.build('blog', commitOf({ Dockerfile: `${shell}RUN ${step}\n` })), { code, message });
  assert.deepEqual([pushed.ids(), await docker.listContainers({ all: true })], [before, []]);
  assert.deepEqual(readdirSync(join(directory, 'blog')).sort(), ['failures', 'records', 'repository']);
});
