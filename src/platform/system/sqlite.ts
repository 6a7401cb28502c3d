// A SQLite file for what a program remembers but can work without, such as its history.
// Guarantees: the file never exceeds its size, and only the owner can read it. A damaged file is replaced by an empty
// one, and kept as `.damaged`. A power cut loses at most the latest writes. The event loop never waits for a sync of
// the disk. While the file is open, no other program can use it.
import { closeSync, fdatasync, mkdirSync, openSync, renameSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { promisify } from 'node:util';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { Log } from '#platform/ports.ts';

export interface SqliteOptions {
  path: string;
  /** Runs each time the file is opened: `CREATE TABLE IF NOT EXISTS`. */
  schema: string;
  /** A write that needs more fails. The write-ahead log adds 1 MiB and the last write. */
  maxBytes: number;
  log: Log;
}

const pageBytes = 4096;
const maxLogBytes = 2 ** 20;
/** SQLITE_CORRUPT and SQLITE_NOTADB. */
const damageCodes: ReadonlySet<number> = new Set([11, 26]);

/** Opens the file at its first use, and again after a failure to open it. */
export class SqliteFile {
  readonly #options: SqliteOptions;
  readonly #turns = new KeyedMutex();
  /**
   * `descriptor`: for syncs. It outlives the database, as closing any descriptor of a file releases the process's locks
   * on it.
   */
  #opened: { database: DatabaseSync; descriptor: number } | undefined;

  constructor(options: SqliteOptions) {
    this.#options = options;
  }

  /** Runs queries. Throws SQLite's errors. If the file is damaged, `use` runs again on an empty one. */
  read<T>(use: (database: DatabaseSync) => T): T {
    try {
      return use(this.#open());
    } catch (thrown) {
      if (!damageCodes.has(((thrown as { errcode?: number }).errcode ?? 0) & 0xff)) throw thrown;
      const { log, path } = this.#options;
      log.warn({ err: thrown, path }, 'a file with history is damaged; starting an empty one');
      this.#close();
      renameSync(path, `${path}.damaged`);
      rmSync(`${path}-wal`, { force: true });
      return use(this.#open());
    }
  }

  /**
   * Runs `change` as one transaction. Rejects with SQLite's errors, such as for a full disk or file; then nothing is
   * written.
   */
  write<T>(change: (database: DatabaseSync) => T): Promise<T> {
    return this.#turns.take('file', async () => {
      const result = this.read((database) => {
        database.exec('BEGIN');
        try {
          const changed = change(database);
          database.exec('COMMIT');
          return changed;
        } finally {
          if (database.isTransaction) database.exec('ROLLBACK');
        }
      });
      await this.#sync().catch((thrown: unknown) =>
        this.#options.log.warn({ err: thrown }, 'could not sync a file with history'),
      );
      return result;
    });
  }

  /** Returns the share of `maxBytes` that holds data, from 0 to 1. */
  fullness(): number {
    const sql = 'SELECT page_count - freelist_count AS pages FROM pragma_page_count, pragma_freelist_count';
    return (
      (Number(this.read((database) => database.prepare(sql).get())?.['pages']) * pageBytes) / this.#options.maxBytes
    );
  }

  /** Waits for open writes. */
  close(): Promise<void> {
    return this.#turns.take('file', async () => {
      // SQLite would end with a checkpoint that is not synced.
      await this.#sync(0).catch(() => undefined);
      this.#close();
    });
  }

  /**
   * Syncs the write-ahead log, and copies it into the database file if it exceeds `allowedBytes`. Each is on the disk
   * before the other changes, as with `synchronous = FULL`, but the event loop does not wait.
   */
  async #sync(allowedBytes = maxLogBytes): Promise<void> {
    const { path } = this.#options;
    if (!this.#opened) return;
    const { database, descriptor } = this.#opened;
    await using log = await open(`${path}-wal`);
    await log.datasync();
    if ((await log.stat()).size <= allowedBytes) return;
    database.exec('PRAGMA wal_checkpoint(PASSIVE)');
    await promisify(fdatasync)(descriptor);
    database.exec('PRAGMA wal_checkpoint(TRUNCATE)');
    await log.datasync();
  }

  /** Returns the database, and opens or creates its file at the first call. */
  #open(): DatabaseSync {
    if (this.#opened) return this.#opened.database;
    const { maxBytes, path, schema } = this.#options;
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const descriptor = openSync(path, 'a', 0o600);
    let database: DatabaseSync | undefined;
    try {
      database = new DatabaseSync(path);
      // The exclusive mode needs no memory-mapped file, which would end the program if the disk is full.
      database.exec(`PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0;
        PRAGMA cache_size = -512; PRAGMA temp_store = MEMORY; PRAGMA max_page_count = ${Math.floor(maxBytes / pageBytes)}; ${schema}`);
    } catch (thrown) {
      database?.close();
      closeSync(descriptor);
      throw thrown;
    }
    this.#opened = { database, descriptor };
    return database;
  }

  #close(): void {
    if (!this.#opened) return;
    this.#opened.database.close();
    closeSync(this.#opened.descriptor);
    this.#opened = undefined;
  }
}
