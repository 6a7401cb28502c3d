// Builds and reads images with this machine's `docker` program, so that its contexts, logins and builders apply.
// The caller must: call `close`, which deletes the temporary files.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Transform } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import type { ImageContent, LocalImage } from '#api/image-protocol.ts';
import type { ImageBuild } from '#compose/build.ts';
import { PhotonError } from '#model/core/errors.ts';
import { imageReference } from '#model/apps/startable.ts';
import { type StoreInfo, usesContainerdStore } from '#plan/apps/instances/engine-api.ts';
import { isImageId } from '#plan/images/reference.ts';
import type { Environment } from '#cli/core/options.ts';

const dockerProgram = 'docker';
const decompressors = new Map<string, () => Transform>([
  ['1f8b08', createGunzip],
  ['28b52f', createZstdDecompress],
]);
/** Each becomes one message. */
const chunkBytes = 256 * 1024;

export class LocalDocker {
  readonly #env: Environment;
  readonly #signal: AbortSignal;
  readonly #directories: string[] = [];
  /** By the engine's id. */
  readonly #saved = new Map<string, Promise<ImageContent & { id: string }>>();

  constructor(env: Environment, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
  }

  /** Returns the id of the image. `print` gets Docker's output. Throws `process_failed`. */
  async build({ args, dockerfile, image }: ImageBuild, print: (text: string) => void): Promise<string> {
    print(`building ${image}\n`);
    const child = this.#start(dockerProgram, ['build', ...args], dockerfile);
    for (const output of [child.stdout, child.stderr]) output.setEncoding('utf8').on('data', print);
    const code = await this.#ended(child);
    if (code === 0) return (await this.find(image)).id;
    throw new PhotonError('process_failed', `could not build ${image}: docker build exited with ${code}; nothing was written`, {
      next: 'Its output above shows the cause',
    });
  }

  /** Throws `invalid_argument`, and `process_failed` with Docker's message. */
  readonly find = async (name: string): Promise<LocalImage> => {
    if (!imageReference.test(name)) throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not the name of an image`);
    const info = await this.#output('read the settings of Docker', this.#start(dockerProgram, ['info', '--format', '{{json .}}']));
    // With containerd's image store, Docker's id is that of a manifest, and changes with each build.
    const hasOtherIds = usesContainerdStore(JSON.parse(info) as StoreInfo);
    const next =
      hasOtherIds && isImageId(name) ? "With containerd's image store, Docker has other ids: push the image by its name" : undefined;
    const text = await this.#output(`find the image ${name}`, this.#start(dockerProgram, ['image', 'inspect', name]), next);
    const [{ Architecture: arch, Id: own }] = JSON.parse(text) as [{ Id: string; Architecture?: string }];
    const open = (): Promise<ImageContent & { id: string }> => {
      const saved = this.#saved.get(own) ?? this.#save(own, name);
      this.#saved.set(own, saved);
      return saved;
    };
    return { id: hasOtherIds ? (await open()).id : own, name, arch: arch || undefined, open };
  };

  async close(): Promise<void> {
    await Promise.allSettled(this.#saved.values());
    for (const directory of this.#directories) await rm(directory, { recursive: true, force: true });
  }

  async #save(id: string, name: string): Promise<ImageContent & { id: string }> {
    const directory = await mkdtemp(join(this.#env['TMPDIR'] ?? tmpdir(), 'photoncloud-image-'));
    this.#directories.push(directory);
    const archive = join(directory, 'archive');
    await this.#output(`read the image ${name}`, this.#start(dockerProgram, ['save', '--output', archive, id]));
    await this.#output(`unpack the image ${name}`, this.#start('tar', ['-xf', archive, '-C', directory]));
    await rm(archive);
    const manifest = await readFile(join(directory, 'manifest.json'), 'utf8');
    const [{ Config: config, Layers: layers }] = JSON.parse(manifest) as [{ Config: string; Layers: string[] | null }];
    const paths = [join(directory, config)];
    for (const layer of layers ?? []) paths.push(await uncompressed(join(directory, layer)));
    const hash = createHash('sha256').update(await readFile(join(directory, config)));
    return {
      id: `sha256:${hash.digest('hex')}`,
      sizes: await Promise.all(paths.map(async (path) => (await stat(path)).size)),
      read: async function* () {
        for (const path of paths) yield* createReadStream(path, { highWaterMark: chunkBytes });
      },
    };
  }

  #start(program: string, args: readonly string[], input = ''): ChildProcessWithoutNullStreams {
    const child = spawn(program, args, { env: this.#env, signal: this.#signal });
    child.stdin.on('error', () => undefined).end(input);
    return child;
  }

  #ended(child: ChildProcessWithoutNullStreams): Promise<number | string> {
    const { spawnfile: program } = child;
    return new Promise((resolve, reject) => {
      child.once('close', (code, signal) => resolve(code ?? String(signal)));
      child.once('error', (cause) => {
        if (this.#signal.aborted) return reject(new PhotonError('aborted', `${program} was stopped`, { cause }));
        const next = `Install ${program} on this machine`;
        reject(new PhotonError('process_failed', `could not run ${program}: ${cause.message}`, { next, cause }));
      });
    });
  }

  /** Returns the output of a child, or throws "could not `task`". */
  async #output(task: string, child: ChildProcessWithoutNullStreams, next?: string): Promise<string> {
    const [code, output, problem] = await Promise.all([this.#ended(child), buffer(child.stdout), buffer(child.stderr)]);
    if (code === 0) return output.toString('utf8');
    throw new PhotonError('process_failed', `could not ${task} on this machine: ${problem.toString('utf8').trim()}`, { next });
  }
}

/** Returns the path of a layer's plain archive. Docker saves compressed layers if it keeps them in containerd. */
async function uncompressed(path: string): Promise<string> {
  const decompress = decompressors.get((await buffer(createReadStream(path, { end: 2 }))).toString('hex'));
  if (!decompress) return path;
  await pipeline(createReadStream(path), decompress(), createWriteStream(`${path}.plain`));
  return `${path}.plain`;
}

/** Closes it after `use`. */
export async function withLocalDocker<R>(env: Environment, signal: AbortSignal, use: (docker: LocalDocker) => Promise<R>): Promise<R> {
  const docker = new LocalDocker(env, signal);
  try {
    return await use(docker);
  } finally {
    await docker.close();
  }
}
