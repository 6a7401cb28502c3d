// Exchanges two entries of a file system atomically. Node.js has no function for that, a call through `node:ffi` would
// block the process while a disk hangs, and `mv --exchange` needs coreutils 9.5.
import { embed } from '#model/core/embed.ts';
import { succeeds } from '#platform/promises.ts';
import { runProgram } from './exec.ts';

const program = embed(import.meta, './exchange.pl');

/** The numbers of the system call. */
const renameat2: Partial<Record<NodeJS.Architecture, number>> = { arm64: 276, x64: 316 };

/**
 * Exchanges two entries of any type, and follows neither if it is a symlink. Returns false if that has failed, as it does
 * on NFS or without Perl.
 */
export async function tryExchange(first: Buffer, second: Buffer): Promise<boolean> {
  const call = renameat2[process.arch];
  if (call === undefined) return false;
  return succeeds(runProgram('perl', ['-e', program, String(call), first.toString('hex'), second.toString('hex')]));
}
