// Checks that Docker runs on its real data directory: without the mount it shows no container, and would create empty
// volumes.
// Guarantees: Docker reads the directory only at its start, so a mount that arrives later counts only after Docker's
// restart.
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import type Docker from 'dockerode';
import { PhotonError } from '#model/core/errors.ts';
import { missingMountOf } from '#platform/system/fstab.ts';
import { failedTo } from '#agent/drivers/docker/api/errors.ts';

export class DataRoot {
  readonly #docker: Docker;
  #isChecked = false;
  /** The mount that was missing, and the dockerd that ran without it. */
  #missed: { point: string; pid: string } | undefined;

  constructor(docker: Docker) {
    this.#docker = docker;
  }

  /**
   * Checks that Docker started with its data directory mounted. A mount that was missing counts as missing until
   * dockerd has another pid. Throws `mount_missing` and engine_*.
   */
  async check(): Promise<void> {
    if (this.#isChecked) return;
    const pid = await readFile('/run/docker.pid', 'utf8').catch(() => undefined);
    const point = (await this.#missingMount()) ?? (this.#missed?.pid === pid ? this.#missed?.point : undefined);
    this.#isChecked = point === undefined;
    if (point === undefined) return;
    if (pid !== undefined) this.#missed = { point, pid };
    throw new PhotonError('mount_missing', `Docker has started without its data: ${point} was not mounted`, {
      next: `On the node: mount ${point}; systemctl restart docker. To make Docker wait at each boot, add RequiresMountsFor=${point} to docker.service`,
    });
  }

  /** Forgets the last check. Call if Docker may have restarted. */
  forget(): void {
    this.#isChecked = false;
  }

  /**
   * Returns the mount point that Docker's data directory needs and that is not mounted; undefined if Docker runs
   * elsewhere.
   */
  async #missingMount(): Promise<string | undefined> {
    const asked = this.#docker.info().catch(failedTo('read the data directory of Docker'));
    const { DockerRootDir: root, Name: host } = (await asked) as { DockerRootDir?: string; Name?: string };
    return root !== undefined && host === hostname() ? missingMountOf(`${root}/volumes`) : undefined;
  }
}
