// Gives a booted machine a wrong clock. The machines share the kernel's clock with the tests, so a preloaded library
// shifts it instead. That reaches Node.js and the machine's tools, but neither containers nor programs in Go: Docker,
// Caddy, etcd and restic keep the right time.
import { join } from 'node:path';
import { compile } from './images.ts';
import type { Machine } from './machine.ts';

const offsetFile = '/etc/clock-offset';
const library = '/usr/lib/shift-clock.so';

function offsetOf(ms: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64LE(BigInt(Math.round(ms / 1000)));
  return bytes;
}

/** Makes the clock adjustable for all programs that start from now on. Call it before `install`. */
export async function prepareClock(machine: Machine): Promise<void> {
  const source = join(import.meta.dirname, 'shift-clock.c');
  await machine.write(library, await compile(source, ['-shared', '-fPIC', '-nostdlib', '-fno-stack-protector']));
  await machine.write(offsetFile, offsetOf(0));
  await machine.write('/etc/ld.so.preload', `${library}\n`);
}

/** Sets the clock of all running programs, as NTP does. `offsetMs`: how far it is ahead of the right time. */
export async function setClock(machine: Machine, offsetMs: number): Promise<void> {
  await machine.must(`dd of=${offsetFile} conv=notrunc status=none`, { input: offsetOf(offsetMs) });
}

/** Shuts the machine down, and boots it with a clock that is `offsetMs` ahead of the right time. */
export async function bootWithClock(machine: Machine, offsetMs: number): Promise<void> {
  // Running programs keep the previous file.
  await machine.write(offsetFile, offsetOf(offsetMs));
  await machine.reboot();
}
