// Reserved disk space that is released when the disk is full: deletions and compaction need to write before they free
// space.
import { appendFileSync, existsSync, rmSync, statfsSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname } from 'node:path';

/** The most bytes written in one go: requests wait in the meantime. */
const pieceBytes = 33_554_432;
/** Reserved in addition to the requested size: deletions use some of it, and the rest must still be enough. */
const spareBytes = 4_194_304;
const triedBytes = 1_048_576;

/** Checks whether the disk, or this user's quota on it, is full. LMDB passes on the system's error text. */
export function isDiskFull(thrown: unknown): boolean {
  const { code, message } = thrown as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EDQUOT' || /no space|quota exceeded|MDB_MAP_FULL/i.test(message);
}

export class Reserve {
  readonly #file: string;
  #bytes: number;

  get bytes(): number {
    return this.#bytes;
  }

  constructor(file: string) {
    this.#file = file;
    this.#bytes = existsSync(file) ? statSync(file).size : 0;
  }

  /**
   * Grows the reserve file towards `bytes` plus some spare room, by at most `pieceBytes` for each call. Returns false
   * if the disk has no room.
   */
  grow(bytes: number): boolean {
    const missing = bytes - this.#bytes;
    if (missing <= 0) return true;
    const { bavail, bsize } = statfsSync(dirname(this.#file));
    const free = bavail * bsize;
    const added = Math.min(pieceBytes, free < missing + spareBytes ? missing : missing + spareBytes);
    if (free < added) return false;
    try {
      appendFileSync(this.#file, Buffer.alloc(added), { mode: 0o600 });
      this.#bytes += added;
      return true;
    } catch {
      truncateSync(this.#file, this.#bytes);
      return false;
    }
  }

  /** Deletes the reserve file to free its disk space. Returns whether there was a reserve. */
  release(): boolean {
    const hadSome = this.#bytes > 0;
    rmSync(this.#file, { force: true });
    this.#bytes = 0;
    return hadSome;
  }

  /** Runs a transaction. If the disk is full, releases the reserve and runs it again. */
  use<T>(transact: () => T): T {
    try {
      return transact();
    } catch (thrown) {
      if (!this.isCausedByFullDisk(thrown) || !this.release()) throw thrown;
      return transact();
    }
  }

  /**
   * Checks whether a write failed because the disk is full. LMDB reports a short write as an I/O error: writing a small
   * file shows the cause.
   */
  isCausedByFullDisk(thrown: unknown): boolean {
    if (isDiskFull(thrown)) return true;
    if ((thrown as { code?: unknown }).code !== constants.errno.EIO) return false;
    const tried = `${this.#file}.try`;
    try {
      writeFileSync(tried, Buffer.alloc(triedBytes), { mode: 0o600 });
      return false;
    } catch (another) {
      return isDiskFull(another);
    } finally {
      rmSync(tried, { force: true });
    }
  }
}
