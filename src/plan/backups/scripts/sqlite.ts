// Copies, restores and checks one database of SQLite with the node's `sqlite3`, because few images have it.
// Each script runs under `sh -e`, and gets the path that the database has in a snapshot.
// Guarantees: a copy is the state between two transactions, or does not exist. Making it changes no data of the app.

/** In a snapshot: the directory that has each copy below the path of its original. */
export const sqlitePath = '/sqlite';

const client = 'sqlite3 -init /dev/null -batch -bail';

// An app may only store the file, so one at rest keeps its bytes, and gets no -wal file beside it.
// Without the open transaction, each write of the app would restart .backup.
const copy = `umask 077; cd ${sqlitePath}; trap 'rm -f new new-*' EXIT
at_rest() { [ ! -e "$1-wal" ] && [ ! -e "$1-journal" ] && find "$1" -cmin +1 -printf '%i %C@' | grep .; }
if ! { before=$(at_rest "$1") && cp --reflink=auto "$1" new && [ "$(at_rest "$1")" = "$before" ]; }; then
  rm -f new; [ -e "$1" ] || exit 0
  ${client} -readonly "$1" '.timeout 30000' 'BEGIN; PRAGMA schema_version' '.backup new' >/dev/null
fi
mkdir -p ".\${1%/*}"; mv -T new ".$1"`;

// The original keeps its owner, mode, attributes and hard links. It is missing if the app has deleted it during the backup.
const restore = `[ -f "$1" ] || exit 0
rm -f "$1-wal" "$1-shm" "$1-journal"; touch -r "$1" "${sqlitePath}$1"; cp --preserve=timestamps "${sqlitePath}$1" "$1"`;

// A row that violates a CHECK is no damage, and its expression may call a function of the app.
const check = `result=$(${client} "$1" 'PRAGMA ignore_check_constraints = ON; PRAGMA integrity_check(1)')
[ "$result" = ok ] || { printf '%s' "$result"; exit 1; }`;

export const sqlite = { copy, restore, check };

/** Whether the error of `check` means only that the node's SQLite is missing, or lacks an extension or a feature that the app's has. */
export function isUncheckable(error: string): boolean {
  return /sqlite3: (command )?not found|no such (collation|function|module|tokenizer)|unknown (function|tokenizer)|malformed database schema .*syntax error/.test(
    error,
  );
}
