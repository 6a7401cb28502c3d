// The cgroups by which the firewall knows containers on the host network. They are in the hierarchy of
// version 2, which machines with controllers of version 1 have too.
// Guarantees: no cgroup is removed, because rules that name a missing one can't be written again. They end with the
// machine's next boot.
import { existsSync } from 'node:fs';
import { mkdir, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import { cgroupPrefixOf } from '#plan/network/firewall/table-names.ts';
import { inCgroup } from '#plan/network/nftables/host-network.ts';
import type { Cgroup } from '#plan/core/node/firewall-rules.ts';
import { runTool } from '#platform/system/exec.ts';

/** `nft` reads paths from here. */
const mounts = '/sys/fs/cgroup';
const unsupported = (why: string): PhotonError =>
  new PhotonError('filter_failed', `could not tell apps on the host network from its own programs: ${why}`);

/**
 * Returns the directory of the cgroup v2 hierarchy, relative to `mounts`: '' for `mounts` itself, undefined if there is
 * none.
 */
const findHierarchy = (): string | undefined =>
  ['', 'unified'].find((directory) => existsSync(join(mounts, directory, 'cgroup.controllers')));

/**
 * Returns the path of a cgroup as rules name it; undefined if it does not exist. `name`: below the root of the
 * hierarchy.
 */
export function cgroupPathOf(name: string): string | undefined {
  const hierarchy = findHierarchy();
  return hierarchy !== undefined && existsSync(join(mounts, hierarchy, name)) ? join(hierarchy, name) : undefined;
}

/** Returns a cgroup with its id, which is the inode number of its directory. `path` is relative to `mounts`. */
async function cgroupAt(path: string): Promise<Cgroup> {
  return { path, id: String((await stat(join(mounts, path), { bigint: true })).ino) };
}

/** The cgroups of one table. */
export class FirewallCgroups {
  readonly #prefix: string;
  readonly #hierarchy = findHierarchy();
  #isSupported = false;

  constructor(table: string) {
    this.#prefix = cgroupPrefixOf(table);
  }

  /**
   * Creates these cgroups, and returns all cgroups of this nftables table by name, including those created earlier.
   * Rejects if the firewall can't match cgroups on this machine.
   */
  async ensure(names: readonly string[]): Promise<Map<string, Cgroup>> {
    const hierarchy = this.#hierarchy;
    if (hierarchy === undefined) {
      if (names.length === 0) return new Map();
      throw unsupported(`no cgroups of version 2 are mounted at ${mounts}`);
    }
    for (const name of names) await mkdir(join(mounts, hierarchy, name), { recursive: true });

    const entries = await readdir(join(mounts, hierarchy));
    const found = new Map<string, Cgroup>();
    for (const name of entries.filter((entry) => entry.startsWith(this.#prefix))) {
      const path = join(hierarchy, name);
      await this.#checkSupport(path);
      found.set(name, await cgroupAt(path));
    }
    return found;
  }

  /** Throws unless the kernel can match a cgroup: if it refuses one rule, it refuses the whole table. */
  async #checkSupport(path: string): Promise<void> {
    if (this.#isSupported) return;
    const script = `table inet ${this.#prefix} { chain check { type filter hook output priority 0; ${inCgroup({ path })} accept; }; }\n`;
    const { status, error } = await runTool('nft', ['--check', '-f', '-'], script);
    if (status !== 0)
      throw unsupported(`that needs Linux 5.13 and nftables 0.9.9, and nft answered: ${error.trim().split('\n')[0]}`);
    this.#isSupported = true;
  }
}
