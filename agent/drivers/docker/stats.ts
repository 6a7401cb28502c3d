// The usage of containers on another machine, from the engine: it needs much longer for an answer than the kernel.
import type Docker from 'dockerode';
import PQueue from 'p-queue';
import { usageOfStats } from '#plan/explain/usage/files.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import { dockerClient } from './client.ts';

const timeoutMs = 3000;
const atOnce = 16;

export class DockerStats {
  readonly #docker: Docker;
  readonly #turns = new PQueue({ concurrency: atOnce });

  /** Default socket: DOCKER_HOST, or Docker's default. */
  constructor(socketPath?: string) {
    this.#docker = dockerClient({ socketPath, timeout: timeoutMs });
  }

  /** Returns the usage of a container; empty if the engine does not respond in time. */
  async read(id: string): Promise<Usage> {
    const late = AbortSignal.timeout(timeoutMs);
    const ask = async (): Promise<Usage> =>
      late.aborted ? {} : usageOfStats(await this.#docker.getContainer(id).stats({ stream: false, 'one-shot': true }));
    return this.#turns.add(() => ask().catch(() => ({})));
  }
}
