// Finds where the engine keeps images, volumes and the files of a container, with either image store of Docker, and
// with Podman.
// Guarantees: every path comes from an API, none from a known layout on disk. A path that this process does not see
// counts as unknown.
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import type Docker from 'dockerode';
import type { StorageDirectories } from '#agent/core/driver.ts';
import { type StoreInfo, usesContainerdStore } from '#plan/apps/instances/engine-api.ts';
import { type ContainerdInfo, snapshotDirectory, snapshotLayers } from './containerd.ts';

/** A part of the engine's answer to `GET /info`. */
export interface StorageInfo extends ContainerdInfo, StoreInfo {
  DockerRootDir?: string;
  /** Host name of its machine. */
  Name?: string;
}

export class EngineStorage {
  readonly #info: () => Promise<StorageInfo>;
  #directories: StorageDirectories = {};
  #isAsking = false;
  /** The answer of the engine from which `#directories` follow. */
  #source: StorageInfo | undefined;

  /** `info` returns the same object until the engine may have restarted. */
  constructor(info: () => Promise<StorageInfo>) {
    this.#info = info;
  }

  /**
   * Returns the layers of a container, top first; undefined if they are no overlay, or not on this machine. Throws
   * engine_*.
   */
  async layersOf({ GraphDriver: driver, Id: id }: Docker.ContainerInspectInfo): Promise<string[] | undefined> {
    const info = await this.#info();
    const { LowerDir: lower, UpperDir: upper } = (driver?.Data ?? {}) as { LowerDir?: string; UpperDir?: string };
    const layers = usesContainerdStore(info)
      ? await snapshotLayers(info, id)
      : lower && upper && [upper, ...lower.split(':')];
    return layers && layers.every((layer) => existsSync(layer)) ? layers : undefined;
  }

  /** Returns the last known directories at once, and asks for the current ones. */
  directories(): StorageDirectories {
    if (!this.#isAsking) {
      this.#isAsking = true;
      const release = (): void => void (this.#isAsking = false);
      this.#find().then(release, release);
    }
    return this.#directories;
  }

  /** Finds the engine's directories for volumes and images. They are unknown if it runs on another machine. */
  async #find(): Promise<void> {
    const info = await this.#info();
    if (info === this.#source) return;
    const volumes = info.Name === hostname() ? info.DockerRootDir : undefined;
    // Stays if containerd does not respond, as to an agent that is not root.
    this.#directories = { ...this.#directories, volumes };
    this.#source = info;
    this.#directories = {
      volumes,
      images: volumes !== undefined && usesContainerdStore(info) ? await snapshotDirectory(info) : volumes,
    };
  }
}
