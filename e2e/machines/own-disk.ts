// Gives a booted machine a file system of its own, which a test can freeze as if its disk hung.
// Guarantees: only that file system is frozen, and it thaws when the test process ends: no signal ends a process that
// waits for it.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { runProgram } from '#platform/system/exec.ts';
import type { Machine } from './machine.ts';
import { path } from './shell.ts';

export interface OwnDisk {
  /** Runs `during` while each write of the machine blocks. */
  frozen(during: () => Promise<unknown>): Promise<void>;
  /** Call before the machine is removed. */
  release(): void;
}

const move = `set -e; cd "$0"
  truncate --size=4G disk.img; mkfs.ext4 -q disk.img
  mv disk previous; mkdir disk; mount -o loop disk.img disk
  cp --archive previous/. disk; rm -rf previous`;

/** Passes each line of its input to fsfreeze as an option. */
const freezer = `exec 3<"$0"; echo opened
  while read -r option; do fsfreeze "$option" /proc/self/fd/3; echo "$?"; done
  fsfreeze --unfreeze /proc/self/fd/3`;

/** Shuts the machine down, and boots it from an ext4 in a loop file. Its files do not survive a further boot. */
export async function bootFromOwnDisk(machine: Machine): Promise<OwnDisk> {
  const disk = join(machine.dir, 'disk');
  await machine.shutDown();
  await runProgram('sh', ['-c', move, machine.dir]);
  const child = spawn('sh', ['-c', freezer, disk], { env: { PATH: path }, detached: true });
  const lines = createInterface(child.stdout);
  try {
    await once(lines, 'line');
    await machine.boot();
  } finally {
    // From now on, only the machine and the freezer have the mount, so it ends with them.
    await runProgram('umount', ['--lazy', disk]);
  }

  const fsfreeze = async (option: string): Promise<void> => {
    child.stdin.write(`${option}\n`);
    const [code] = (await once(lines, 'line')) as [string];
    if (code !== '0') throw new Error(`fsfreeze ${option} exited with ${code}`);
  };
  return {
    frozen: async (during) => {
      await fsfreeze('--freeze');
      try {
        await during();
      } finally {
        await fsfreeze('--unfreeze');
      }
    },
    release: () => void child.stdin.end(),
  };
}
