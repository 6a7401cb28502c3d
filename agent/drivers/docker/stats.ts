// The usage of containers on another machine, from the engine: it needs much longer for an answer than the kernel.
import { hostname } from 'node:os';
import type Docker from 'dockerode';
import PQueue from 'p-queue';
import { usageOfStats } from '#plan/usage/files.ts';
import type { Usage } from '#plan/usage/usage.ts';
import { dockerClient } from './client.ts';

const timeoutMs = 3000;
const atOnce = 16;

export class DockerStats {
  readonly #docker: Docker;
  readonly #turns = new PQueue({ concurrency: atOnce });
  #directory: string | undefined;
  #isAsked = false;

  /** Default socket: DOCKER_HOST, or Docker's default. */
  constructor(socketPath?: string) {
    this.#docker = dockerClient({ socketPath, timeout: timeoutMs });
  }

  /** Empty if the engine does not answer in time. */
  async read(id: string): Promise<Usage> {
    const late = AbortSignal.timeout(timeoutMs);
    const ask = async (): Promise<Usage> =>
      late.aborted ? {} : usageOfStats(await this.#docker.getContainer(id).stats({ stream: false, 'one-shot': true }));
    return this.#turns.add(() => ask().catch(() => ({})));
  }

  /** Where the engine keeps images and volumes; undefined if that is on another machine, or not known yet. */
  directory(): string | undefined {
    if (!this.#isAsked) void this.#askDirectory();
    return this.#directory;
  }

  async #askDirectory(): Promise<void> {
    this.#isAsked = true;
    try {
      const { DockerRootDir: directory, Name: name } = (await this.#docker.info()) as { DockerRootDir?: string; Name?: string };
      if (name === hostname()) this.#directory = directory;
    } catch {
      this.#isAsked = false;
    }
  }
}
