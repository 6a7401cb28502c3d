// Builds the images for tests and the demo, because there may be no registry to pull from.
// Guarantees: after ensureImages() the engine has `localhost/demo-app:1` and `:2` (only Node.js, its shared libraries
// and the demo app) and `benchImage` (a static busybox that serves /healthz on port 8080). Images with unchanged
// content are not built again.
import { execFile, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type Docker from 'dockerode';
import { dockerClient } from '#agent/drivers/docker/client.ts';

const run = promisify(execFile);
const digestLabel = 'photoncloud.content';

/** The demo app's file, to run as a process: `node demoAppPath`. */
export const demoAppPath = join(import.meta.dirname, '../../examples/app/server.mjs');
export const demoImages = ['localhost/demo-app:1', 'localhost/demo-app:2'] as const;
export const benchImage = 'localhost/bench-app:1';
/** Has this machine's etcd and busybox. */
export const etcdImage = 'localhost/etcd:1';
/** Has this machine's nginx and busybox. */
export const nginxImage = 'localhost/nginx:1';
/**
 * Has the user `app`, busybox, Node.js, tini, OpenSSH, a setuid `id`, and Caddy with the file capability of its own
 * image.
 */
export const programsImage = 'localhost/programs:1';

interface Image {
  name: string;
  dockerfile: string;
  /** Writes the build context into a directory. */
  context(dir: string): Promise<void>;
  /** Digest of everything that the content depends on. */
  digest: string;
}

export async function ensureImages(engine: { socketPath: string }): Promise<void> {
  const docker = dockerClient({ socketPath: engine.socketPath });
  for (const image of images()) {
    if ((await builtDigest(docker, image.name)) !== image.digest) await build(docker, image);
  }
}

/** Builds only `benchImage`, which is small. */
export async function ensureBenchImage(engine: { socketPath: string }): Promise<void> {
  const image = images().find(({ name }) => name === benchImage);
  const docker = dockerClient({ socketPath: engine.socketPath });
  if (image && (await builtDigest(docker, image.name)) !== image.digest) await build(docker, image);
}

export const ensureEtcdImage = (engine: { socketPath: string }): Promise<void> =>
  ensureServerImage(engine, etcdImage, 'etcd');
export const ensureNginxImage = (engine: { socketPath: string }): Promise<void> =>
  ensureServerImage(engine, nginxImage, 'nginx');

async function ensureServerImage(engine: { socketPath: string }, name: string, program: string): Promise<void> {
  const docker = dockerClient({ socketPath: engine.socketPath });
  const path = (await run('/bin/sh', ['-c', `command -v ${program}`])).stdout.trim();
  const image: Image = {
    name,
    digest: createHash('sha256').update(readFileSync(path)).digest('hex'),
    dockerfile: `FROM scratch\nCOPY root /\nENTRYPOINT ["/${program}"]\n`,
    context: async (dir) => {
      await busyboxRoot(dir);
      await copyProgram(path, join(dir, 'root'), program);
    },
  };
  if ((await builtDigest(docker, image.name)) !== image.digest) await build(docker, image);
}

/** Builds `programsImage`. */
export async function ensureProgramsImage(engine: { socketPath: string }): Promise<void> {
  const docker = dockerClient({ socketPath: engine.socketPath });
  const programs = [
    '/usr/bin/tini',
    '/usr/bin/caddy',
    '/usr/sbin/setcap',
    '/usr/sbin/sshd',
    '/usr/bin/ssh',
    '/usr/bin/ssh-keygen',
  ];
  const dockerfile = [
    'FROM scratch',
    'COPY root /',
    'RUN ["/busybox", "sh", "-c", "/busybox mkdir -p /bin /etc /run/sshd && /busybox --install -s /bin"]',
    'RUN setcap cap_net_bind_service=+ep /usr/bin/caddy && chmod 4755 /usr/bin/setuid-id && chmod 1777 /tmp',
    'RUN printf "root:x:0:0::/:/bin/sh\\nsshd:x:60:60::/:/bin/false\\napp:x:70:70::/tmp:/bin/sh\\n" >/etc/passwd && echo app:x:70: >/etc/group',
    '',
  ].join('\n');
  const image: Image = {
    name: programsImage,
    digest: createHash('sha256').update(dockerfile).digest('hex'),
    dockerfile,
    context: async (dir) => {
      const root = join(dir, 'root');
      await busyboxRoot(dir);
      for (const directory of ['usr/bin', 'usr/sbin']) mkdirSync(join(root, directory), { recursive: true });
      for (const path of programs) await copyProgram(path, root, path);
      await copyProgram('/usr/bin/id', root, 'usr/bin/setuid-id');
      await copyProgram(process.execPath, root, 'usr/bin/node');
    },
  };
  if ((await builtDigest(docker, image.name)) !== image.digest) await build(docker, image);
}

function images(): Image[] {
  const app = createHash('sha256')
    .update(`${process.version} ${process.arch} `)
    .update(readFileSync(demoAppPath))
    .digest('hex');
  const versions = demoImages.map((name, at): Image => {
    const version = String(at + 1);
    const first = at === 0;
    return {
      name,
      digest: `${app}-${version}`,
      // The second image is built on the first, so that both share the large layer.
      dockerfile: first
        ? 'FROM scratch\nCOPY root /\nENV VERSION=1\nENTRYPOINT ["/node","/app/server.mjs"]\n'
        : `FROM ${demoImages[0]}\nENV VERSION=${version}\n`,
      context: first ? nodeRoot : () => Promise.resolve(),
    };
  });
  const bench: Image = {
    name: benchImage,
    digest: 'busybox-2',
    dockerfile: 'FROM scratch\nCOPY root /\nCMD ["/busybox","httpd","-f","-p","8080","-h","/www"]\n',
    context: busyboxRoot,
  };
  return [...versions, bench];
}

async function builtDigest(docker: Docker, name: string): Promise<string | undefined> {
  try {
    const found = await docker.getImage(name).inspect();
    return found.Config.Labels?.[digestLabel];
  } catch (error) {
    if ((error as { statusCode?: number }).statusCode === 404) return undefined;
    throw error;
  }
}

/**
 * Writes a root file system with Node.js, its shared libraries at the paths where the loader expects them, and the app.
 */
async function nodeRoot(dir: string): Promise<void> {
  const root = join(dir, 'root');
  mkdirSync(join(root, 'app'), { recursive: true });
  mkdirSync(join(root, 'tmp'), { mode: 0o1777 });
  await copyProgram(process.execPath, root, 'node');
  copyFileSync(demoAppPath, join(root, 'app/server.mjs'));
}

/** Copies a program and its shared libraries. */
export async function copyProgram(path: string, root: string, name: string): Promise<void> {
  const program = realpathSync(path);
  copyFileSync(program, join(root, name));
  const { stdout } = await run('ldd', [program]).catch(() => ({ stdout: '' }));
  for (const match of stdout.matchAll(/(?:=> )?(\/\S+) \(0x/g)) {
    const library = match[1] ?? '';
    mkdirSync(join(root, dirname(library)), { recursive: true });
    copyFileSync(library, join(root, library));
  }
}

async function busyboxRoot(dir: string): Promise<void> {
  const { stdout } = await run('/bin/sh', ['-c', 'command -v busybox']);
  mkdirSync(join(dir, 'root/www'), { recursive: true });
  mkdirSync(join(dir, 'root/tmp'));
  // mkdir would apply the umask.
  chmodSync(join(dir, 'root/tmp'), 0o1777);
  copyFileSync(realpathSync(stdout.trim()), join(dir, 'root/busybox'));
  writeFileSync(join(dir, 'root/www/healthz'), 'ok\n');
}

async function build(docker: Docker, image: Image): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-image-'));
  try {
    writeFileSync(join(dir, 'Dockerfile'), `${image.dockerfile}LABEL ${digestLabel}=${image.digest}\n`);
    await image.context(dir);
    const tar = spawn('tar', ['-C', dir, '-c', '--owner=0', '--group=0', '-f', '-', '.'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const stream = await docker.buildImage(tar.stdout, { t: image.name });
    await finished(stream, image.name);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
  if ((await builtDigest(docker, image.name)) !== image.digest)
    throw new Error(`the build of ${image.name} did not create the expected image`);
}

/** Docker answers a failed build with status 200, and reports the error in the stream. */
async function finished(stream: NodeJS.ReadableStream, name: string): Promise<void> {
  let text = '';
  for await (const chunk of stream) text += String(chunk);
  const failure = text.split('\n').find((line) => line.includes('"error"'));
  if (failure) throw new Error(`could not build ${name}: ${failure}`);
}
