// Keeps an old runc from mounting anything of an app over /dev, /proc or /sys of its container (ADR 14).
// Guarantees: an agent that is root checks each start, with the files that the container has by then. No other container with one of its
// volumes is created or started between the check and the end of the start. If the check fails, only a current runc starts it.
import { readFile, readlink } from 'node:fs/promises';
import type Docker from 'dockerode';
import { PhotonError } from '#model/errors.ts';
import { adviceOn } from '#model/reasons/advice.ts';
import { holdsEntry, type TargetMount, targetProblem } from '#plan/access/mount-targets.ts';
import { isRuncFixed, runcVersionOf } from '#plan/shared/runc.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { resolvConfTarget } from './container-spec.ts';
import { engineError } from './errors.ts';
import type { ContainerMounts } from './mounts.ts';

interface Mount extends TargetMount {
  /** Its content on this machine; absent if it begins empty. */
  source?: string;
  volume?: string | undefined;
}

/** Docker mounts these in every container. */
const dockerFiles = ['/etc/hostname', '/etc/hosts', resolvConfTarget];

export class MountTargets {
  readonly #docker: Docker;
  readonly #mounts: ContainerMounts;
  readonly #filesDirectory: string;
  /** The last create or start, by the name of a volume. */
  readonly #turns = new Map<string, Promise<unknown>>();

  constructor(docker: Docker, mounts: ContainerMounts, filesDirectory: string) {
    this.#docker = docker;
    this.#mounts = mounts;
    this.#filesDirectory = filesDirectory;
  }

  /** Calls `start` if runc can start this container safely. Its pins must exist. Throws `process_failed`. */
  async forStart(found: Docker.ContainerInspectInfo, start: () => Promise<void>): Promise<void> {
    const mounts = this.#mountsOf(found);
    const volumes = mounts.flatMap(({ volume }) => volume ?? []);
    const hasOwn = volumes.length > 0 || mounts.some(({ target }) => !dockerFiles.includes(target));
    // Only root can read Docker's directories.
    if (!hasOwn || process.getuid?.() !== 0) return start();
    return this.#inTurn(volumes, () => this.#check(found, mounts).then(start));
  }

  /** Calls `create` while no container with one of these volumes starts: Docker copies files of the image, also links, into an empty one. */
  forCreate<T>({ volumes }: UnitSpec, create: () => Promise<T>): Promise<T> {
    const names = volumes.map(({ source }) => source).filter((source) => !source.startsWith('/'));
    return this.#inTurn(names, create);
  }

  async #inTurn<T>(volumes: readonly string[], work: () => Promise<T>): Promise<T> {
    const turn = Promise.allSettled(volumes.flatMap((name) => this.#turns.get(name) ?? [])).then(work);
    for (const name of volumes) this.#turns.set(name, turn);
    try {
      return await turn;
    } finally {
      for (const name of volumes) if (this.#turns.get(name) === turn) this.#turns.delete(name);
    }
  }

  #mountsOf({ HostConfig: host, Mounts: mounts }: Docker.ContainerInspectInfo): Mount[] {
    const own = [
      ...mounts.map(({ Destination: target, Name: volume, Source: source }) => {
        const isGranted = !volume && !source.startsWith(`${this.#filesDirectory}/`);
        return { target, isGranted, source, volume: volume || undefined };
      }),
      ...Object.keys(host.Tmpfs ?? {}).map((target) => ({ target, isGranted: false })),
    ];
    const others = dockerFiles.filter((path) => !own.some(({ target }) => target === path));
    return [...own, ...others.map((target) => ({ target, isGranted: false }))];
  }

  async #check(found: Docker.ContainerInspectInfo, mounts: Mount[]): Promise<void> {
    const problem = await this.#problemOf(found, mounts).catch((error: Error) => `the agent can't check its mounts: ${error.message}`);
    if (problem === undefined) return;
    // Asked each time, so that an update of runc needs no restart.
    const answer = await this.#docker.version().catch((error: unknown) => Promise.reject(engineError(error, 'read the version of runc')));
    const version = runcVersionOf(answer);
    if (isRuncFixed(version)) return;
    throw new PhotonError('process_failed', `could not start the container safely with runc ${version}: ${problem}`, {
      next: `Change the mounts or the image, or ${adviceOn('runc_old')}`,
    });
  }

  async #problemOf({ GraphDriver: storage, Id: id }: Docker.ContainerInspectInfo, mounts: Mount[]): Promise<string | undefined> {
    const { LowerDir: lower, UpperDir: upper } = (storage?.Data ?? {}) as { LowerDir?: string; UpperDir?: string };
    if (!lower || !upper) throw new Error('Docker does not use the storage driver overlay2');
    return this.#mounts.withLayers(id, [upper, ...lower.split(':')], (root) =>
      targetProblem(mounts, {
        linkAt: async (mount, path) => {
          const directory = mount ? mount.source : root;
          return directory ? linkAt(`${directory}/${path}`) : undefined;
        },
        replacerOf: async ({ volume }, path) => (volume === undefined ? undefined : this.#replacerOf(volume, path)),
      }),
    );
  }

  async #replacerOf(volume: string, path: string): Promise<string | undefined> {
    for (const { Id: id, Mounts: mounts } of await this.#docker.listContainers({ filters: { volume: [volume] } })) {
      if (!mounts.some(({ Name: name, RW: isWritable }) => name === volume && isWritable)) continue;
      const { Name: name, State: state } = await this.#docker.getContainer(id).inspect();
      if (state.Running && !holdsEntry(await readFile(`/proc/${state.Pid}/mountinfo`, 'utf8'), volume, path)) return name.slice(1);
    }
    return undefined;
  }
}

async function linkAt(path: string): Promise<string | undefined> {
  try {
    // With other bytes, the text would name another file than the link does.
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(await readlink(path, 'buffer'));
  } catch (error) {
    if (['EINVAL', 'ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}
