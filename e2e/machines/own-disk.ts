// Gives a booted machine a file system of its own, which a test can freeze as if its disk hung.
import { createDisk, type Disk } from '#testing/disk.ts';
import { runProgram } from '#platform/system/exec.ts';
import type { Machine } from './machine.ts';

const move = `set -e; cd "$0"
  mv disk previous; mkdir disk; mount "$1" disk
  cp --archive previous/. disk; rm -rf previous`;

/**
 * Shuts the machine down, and boots it from a new disk. Its files do not survive a further boot. Remove the disk before
 * the machine: no signal ends a process that waits for a frozen one.
 */
export async function bootFromOwnDisk(machine: Machine): Promise<Disk> {
  const [disk] = await Promise.all([createDisk(), machine.shutDown()]);
  await runProgram('sh', ['-c', move, machine.dir, disk.device]);
  try {
    await machine.boot();
  } finally {
    // From now on, the mount ends with the machine.
    await runProgram('umount', ['--lazy', `${machine.dir}/disk`]);
  }
  return disk;
}
