// The scripts that archive a running PostgreSQL, and replay that archive (ADR 34). They run as the owner of its files.
import { embed } from '#model/core/embed.ts';

/**
 * Below the data directory, so that it moves with the data, and ends with it. pg_basebackup and pg_rewind skip a name
 * with this prefix.
 */
export const spoolPath = ['pg_wal', 'pgsql_tmp.archive'];

/** Patroni must ignore this replication slot. */
export const archiveSlot = 'photoncloud_archive';

export const archiveScripts = {
  base: embed(import.meta, './archive/base.sh'),
  wal: embed(import.meta, './archive/wal.sh'),
  replay: embed(import.meta, './archive/replay.sh'),
  replace: embed(import.meta, './postgres/replace.sh'),
};
