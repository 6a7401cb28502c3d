// Builds and reads images with this machine's `docker` program, so that its contexts, logins and builders apply.
// The caller must: call `close`, which deletes the temporary files.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { LocalImage } from '#api/image-protocol.ts';
import { readSavedImage, type SavedImage } from '#api/saved-image.ts';
import type { ImageBuild } from '#compose/build.ts';
import { PhotonError } from '#model/core/errors.ts';
import { imageReference } from '#model/apps/startable.ts';
import { type StoreInfo, usesContainerdStore } from '#plan/apps/instances/engine-api.ts';
import { isImageId } from '#plan/images/reference.ts';
import type { Environment } from '#cli/core/options.ts';

const dockerProgram = 'docker';

export class LocalDocker {
  readonly #env: Environment;
  readonly #signal: AbortSignal;
  readonly #directories: string[] = [];
  /** By the engine's id. */
  readonly #saved = new Map<string, Promise<SavedImage>>();

  constructor(env: Environment, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
  }

  /** Runs `docker build`, and returns the id of the image. `print` gets Docker's output. Throws `process_failed`. */
  async build({ args, dockerfile, image }: ImageBuild, print: (text: string) => void): Promise<string> {
    print(`building ${image}\n`);
    const child = this.#start(dockerProgram, ['build', ...args], dockerfile);
    for (const output of [child.stdout, child.stderr]) output.setEncoding('utf8').on('data', print);
    const code = await this.#ended(child);
    if (code === 0) return (await this.find(image)).id;
    throw new PhotonError(
      'process_failed',
      `could not build ${image}: docker build exited with ${code}; nothing was written`,
      {
        next: 'Its output above shows the cause',
      },
    );
  }

  /**
   * Finds an image in the Docker of this machine. Throws `invalid_argument`, and `process_failed` with Docker's
   * message.
   */
  readonly find = async (name: string): Promise<LocalImage> => {
    if (!imageReference.test(name))
      throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not the name of an image`);
    const info = await this.#output(
      'read the settings of Docker',
      this.#start(dockerProgram, ['info', '--format', '{{json .}}']),
    );
    // With containerd's image store, Docker's id is that of a manifest, and changes with each build.
    const hasOtherIds = usesContainerdStore(JSON.parse(info) as StoreInfo);
    const next =
      hasOtherIds && isImageId(name)
        ? "With containerd's image store, Docker has other ids: push the image by its name"
        : undefined;
    const text = await this.#output(
      `find the image ${name}`,
      this.#start(dockerProgram, ['image', 'inspect', name]),
      next,
    );
    const [{ Architecture: arch, Id: dockerId }] = JSON.parse(text) as [{ Id: string; Architecture?: string }];
    const open = (): Promise<SavedImage> => {
      const saved = this.#saved.get(dockerId) ?? this.#save(dockerId, name);
      this.#saved.set(dockerId, saved);
      return saved;
    };
    return { id: hasOtherIds ? (await open()).id : dockerId, name, arch: arch || undefined, open };
  };

  async close(): Promise<void> {
    await Promise.allSettled(this.#saved.values());
    for (const directory of this.#directories) await rm(directory, { recursive: true, force: true });
  }

  async #save(id: string, name: string): Promise<SavedImage> {
    const directory = await mkdtemp(join(this.#env['TMPDIR'] ?? tmpdir(), 'photoncloud-image-'));
    this.#directories.push(directory);
    const archive = join(directory, 'archive');
    await this.#output(`read the image ${name}`, this.#start(dockerProgram, ['save', '--output', archive, id]));
    await this.#output(`unpack the image ${name}`, this.#start('tar', ['-xf', archive, '-C', directory]));
    await rm(archive);
    return readSavedImage(directory);
  }

  #start(program: string, args: readonly string[], input = ''): ChildProcessWithoutNullStreams {
    const child = spawn(program, args, { env: this.#env, signal: this.#signal });
    child.stdin.on('error', () => undefined).end(input);
    return child;
  }

  /** Resolves with the exit code of a child, or the name of its signal. Rejects if it can't start, or is aborted. */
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
    throw new PhotonError('process_failed', `could not ${task} on this machine: ${problem.toString('utf8').trim()}`, {
      next,
    });
  }
}

/** Calls `use` with this machine's Docker, and then deletes its temporary files. */
export async function withLocalDocker<R>(
  env: Environment,
  signal: AbortSignal,
  use: (docker: LocalDocker) => Promise<R>,
): Promise<R> {
  const docker = new LocalDocker(env, signal);
  try {
    return await use(docker);
  } finally {
    await docker.close();
  }
}
