// Exchanges two entries of a file system atomically. Node.js has no function for that, a call through `node:ffi` would
// block the process while a disk hangs, and `mv --exchange` needs coreutils 9.5.
import { lstat } from 'node:fs/promises';
import { embed } from '#model/core/embed.ts';
import { runProgram } from './exec.ts';

const program = embed(import.meta, './exchange.pl');

/** The numbers of the system call. */
const renameat2: Partial<Record<NodeJS.Architecture, number>> = { arm64: 276, x64: 316 };

/**
 * Exchanges two entries of any type, and follows neither if it is a symlink. Returns false if that has failed, as it does
 * on NFS or without Perl. No other process may replace `first` meanwhile.
 */
export async function tryExchange(first: Buffer, second: Buffer): Promise<boolean> {
  const call = renameat2[process.arch];
  if (call === undefined) return false;

  const inodeOfFirst = async (): Promise<bigint> => (await lstat(first, { bigint: true })).ino;
  const before = await inodeOfFirst();
  // The exit code proves nothing: the process may be killed after its system call.
  const args = ['-e', program, String(call), first.toString('hex'), second.toString('hex')];
  await runProgram('perl', args).catch(() => undefined);
  return (await inodeOfFirst()) !== before;
}
