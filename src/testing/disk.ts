// A file system in a loop file, which a test can freeze as a disk hangs, and empty loop devices. Needs root.
// Guarantees: it is mounted in a namespace of its own, and is thawed when the test process ends.
// Callers must: call `remove`.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { ownDirectory } from './owned.ts';

export interface Disk {
  device: string;
  /** Its root, for processes of this machine. */
  path: string;
  /** Writes block from then on, and no signal ends them. */
  freeze(): Promise<void>;
  thaw(): Promise<void>;
  remove(): Promise<void>;
}

export async function createDisk(): Promise<Disk> {
  const dir = await ownDirectory('run', 'disk');
  const child = spawn('unshare', ['--mount', join(import.meta.dirname, 'disk.sh'), dir], {
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const nextLine = async (): Promise<string> => (await lines.next()).value ?? assert.fail('disk.sh has failed');
  const fsfreeze = async (option: string): Promise<void> => {
    child.stdin.write(`${option}\n`);
    await nextLine();
  };

  return {
    device: await nextLine(),
    path: `/proc/${child.pid}/root${dir}/root`,
    freeze: () => fsfreeze('--freeze'),
    thaw: () => fsfreeze('--unfreeze'),
    remove: async () => {
      child.stdin.end();
      await once(child, 'exit');
      await rm(dir, { recursive: true });
    },
  };
}

/** An empty block device in a loop file. It ends after `remove` or with the test process, once nothing uses it. */
export interface LoopDevice {
  device: string;
  /** The arguments of mknod that create it on a booted machine. */
  node: string;
  remove(): Promise<void>;
}

/** `size`: as truncate takes it. */
export async function createLoopDevice(size: string): Promise<LoopDevice> {
  const dir = await ownDirectory('run', 'loop');
  const child = spawn(join(import.meta.dirname, 'loop-device.sh'), [dir, size], { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const device: string = (await lines.next()).value ?? assert.fail('loop-device.sh has failed');
  const number = await readFile(`/sys/block/${basename(device)}/dev`, 'utf8');

  return {
    device,
    node: `${device} b ${number.trim().replace(':', ' ')}`,
    remove: async () => {
      child.stdin.end();
      await once(child, 'exit');
      await rm(dir, { recursive: true });
    },
  };
}
