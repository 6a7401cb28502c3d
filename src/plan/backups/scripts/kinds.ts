// The scripts that dump and load each kind of database server. `common.sh` describes their input.
import { embed } from '#model/core/embed.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';

interface KindScripts {
  defaultPort: number;
  /** The options of the server that change its port. */
  portOptions: RegExp;
  /** If it saves less than all, it prints each database that it lacks. */
  dump: string;
  /** Whether the dump has the steps of `pause.sh`. Otherwise a pause lasts until it has ended. */
  outlastsPause: boolean;
  /** Starts a server on empty volumes, and defines `end_load`. */
  server: string;
  /** Runs `server`, and loads the dump. */
  load: string;
  /** Replaces one database of a running server of `db create` by one of a dump, and keeps the previous one. */
  replace?: string;
  /** Runs `server`, and converts the dump for `replace`. */
  extract?: string;
}

export const kindScripts: Record<DatabaseKind, KindScripts> = {
  postgres: {
    defaultPort: 5432,
    portOptions: /-p|(?:--)?port/,
    dump: embed(import.meta, './postgres/dump.sh'),
    outlastsPause: true,
    server: embed(import.meta, './postgres/server.sh'),
    load: embed(import.meta, './postgres/load.sh'),
    replace: embed(import.meta, './postgres/replace.sh'),
    extract: embed(import.meta, './postgres/extract.sh'),
  },
  mysql: {
    defaultPort: 3306,
    portOptions: /-P|--port/,
    dump: embed(import.meta, './mysql/dump.sh'),
    outlastsPause: true,
    server: embed(import.meta, './mysql/server.sh'),
    load: embed(import.meta, './mysql/load.sh'),
    replace: embed(import.meta, './mysql/replace.sh'),
  },
  mongo: {
    defaultPort: 27_017,
    portOptions: /--port/,
    dump: embed(import.meta, './mongo/dump.sh'),
    outlastsPause: false,
    server: embed(import.meta, './mongo/server.sh'),
    load: embed(import.meta, './mongo/load.sh'),
  },
  redis: {
    defaultPort: 6379,
    portOptions: /--port/,
    dump: embed(import.meta, './redis/dump.sh'),
    outlastsPause: true,
    server: embed(import.meta, './redis/server.sh'),
    load: embed(import.meta, './redis/load.sh'),
    replace: embed(import.meta, './redis/replace.sh'),
  },
};
