// Copies, restores and checks one database of SQLite with the node's `sqlite3`, because few images have it.
// Each script runs under `sh -e`, and gets the path that the database has in a snapshot.
// Guarantees: a copy is the state between two transactions, or does not exist. Making it changes no data of the app.

/** In a snapshot: the directory that has each copy below the path of its original. */
export const sqlitePath = '/sqlite';

const client = 'sqlite3 -init /dev/null -batch -bail';
const sideFiles = '"$1-wal" "$1-shm" "$1-journal"';
/** SQLite would wait for ever at a named pipe. */
const refuseOddSideFiles = `for side in ${sideFiles}; do [ ! -p "$side" ] || { echo 'its journal is no regular file'; exit 1; }; done`;

// An app may only store the file, so one at rest keeps its bytes, and gets no -wal file beside it.
// Without the open transaction, each write of the app would restart .backup.
const copy = `umask 077; cd ${sqlitePath}; trap 'rm -f new new-*' EXIT
at_rest() { [ ! -e "$1-wal" ] && [ ! -e "$1-journal" ] && find "$1" -cmin +1 -printf '%i %C@' | grep .; }
if ! { before=$(at_rest "$1") && cp --reflink=auto "$1" new && [ "$(at_rest "$1")" = "$before" ]; }; then
  rm -f new; [ -e "$1" ] || exit 0
  ${refuseOddSideFiles}
  ${client} -readonly "$1" '.timeout 30000' 'BEGIN; PRAGMA schema_version' '.backup new' >/dev/null
fi
mkdir -p ".\${1%/*}"; mv -T new ".$1"`;

// The original keeps its owner, mode and attributes. It is missing if the app has deleted it during the backup.
// Another hard link has its own copy, which lacks the transactions in the WAL of this name.
const restore = `[ -f "$1" ] || exit 0
for side in ${sideFiles}; do [ ! -f "$side" ] || rm "$side"; done
copy=${sqlitePath}$1; ! cmp -s "$copy" "$1" || exit 0
if [ "$(stat -c %h "$1")" != 1 ]; then own=$(mktemp -p "\${1%/*}"); cp -a --attributes-only "$1" "$own"; mv -T "$own" "$1"; fi
touch -r "$1" "$copy"; cp --preserve=timestamps "$copy" "$1"`;

// A row that violates a CHECK is no damage. The app's SQLite may compute the expression of an index differently;
// quick_check skips that.
const check = `${refuseOddSideFiles}
ask() { ${client} "$1" "PRAGMA ignore_check_constraints = ON; $2" 2>&1 || true; }
result=$(ask "$1" 'PRAGMA integrity_check(1)'); [ "$result" != ok ] || exit 0
computed=$(ask "$1" 'SELECT count(*) > 0 FROM sqlite_master t, pragma_index_list(t.name) i, pragma_index_xinfo(i.name) WHERE partial OR cid = -2')
[ "$computed" != 1 ] || [ "$(ask "$1" 'PRAGMA quick_check(1)')" != ok ] || result='it has a computed index'
printf %s "$result"; exit 1`;

export const sqlite = { copy, restore, check };

const uncheckable = [
  /sqlite3: (command )?not found/,
  /(no such|unknown) (collation|function|module|tokenizer)/,
  /malformed database schema .{0,1000}(syntax error|unrecognized token|wrong number of arguments)/,
  /^it has a computed index$|^its journal is no regular file$|unable to open database/,
];

/**
 * Checks whether an error of `check` leaves open if there is damage: the node's SQLite may be missing, or lack a
 * feature of the app's.
 */
export const isUncheckable = (error: string): boolean => uncheckable.some((pattern) => pattern.test(error));
