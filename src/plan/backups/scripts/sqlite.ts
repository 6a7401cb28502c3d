// Copies, restores and checks databases of SQLite with the node's `sqlite3`, because few images have it.
// `copy` runs under `bash -e`, and reads the paths that the databases have in a snapshot. The others run under `sh -e`,
// and get one such path.
// Guarantees: a copy is the state between two transactions, or does not exist. All copies are from one moment, unless
// `copy` reports otherwise. Making them changes no data of the app.

/** In a snapshot: the directory that has each copy below the path of its original. */
export const sqlitePath = '/sqlite';

const client = 'sqlite3 -init /dev/null -batch -bail';
const sideFiles = '"$1-wal" "$1-shm" "$1-journal"';
/** SQLite would wait for ever at a named pipe. */
const refuseOddSideFiles = `for side in ${sideFiles}; do [ ! -p "$side" ] || { echo 'its journal is no regular file'; exit 1; }; done`;

/** Each needs up to two processes. */
const maxLockedFiles = 100;

/**
 * Talks to processes of `sqlite3`, so that none has to start while the app waits for a lock. `receive` fails if one has
 * printed more than numbers, and sets `error`.
 */
const sessions = `declare -A to from; end=$RANDOM$RANDOM$RANDOM; trap '' PIPE
open() {
  local input output
  mkfifo /tmp/in /tmp/out
  sqlite3 -init /dev/null -batch -cmd '.timeout 250' "\${@:2}" </tmp/in >/tmp/out 2>&1 &
  exec {input}>/tmp/in {output}</tmp/out
  rm /tmp/in /tmp/out; to[$1]=$input from[$1]=$output
}
send() { printf '%s\\n' "\${@:2}" ".print $end" >&"\${to[$1]}" 2>/dev/null || true; }
receive() {
  local line; error=
  while IFS= read -r -u "\${from[$1]}" line; do
    if [ "$line" = "$end" ]; then [ -z "$error" ]; return; fi
    [[ $line =~ ^-?[0-9]+$ ]] || error=\${error:-\${line#* near line *: }}
  done
  error=\${error:-sqlite3 has exited}; return 1
}
ask() { send "$@"; receive "$1"; }
tell_all() {
  local name error
  for name in "\${!to[@]}"; do [[ $name != $1* ]] || ask "$name" "$2" || true; done
}
close_all() {
  local name input output
  tell_all '' .quit; wait
  for name in "\${!to[@]}"; do input=\${to[$name]} output=\${from[$name]}; exec {input}>&- {output}<&-; done
  to=() from=()
}`;

/**
 * Copies the files with these indexes from one moment, or sets `error` and `culprit`. A transaction commits its files one by one, so
 * none may be writing when the readers begin. Without a WAL, a reader ensures that itself. With one, a second session
 * holds the write lock until all readers have begun; it must not create the file, nor write a checkpoint. Nested
 * volumes show a file twice.
 *
 * The app may take its locks in another order. So a file that stays locked comes first in the next attempt.
 * Without the open transaction, each write of the app would restart .backup.
 */
const copyChanging = `open_all() {
  local at place; local -A places
  for at; do
    open "reader$at" -readonly "\${paths[at]}"
    [ $# -gt 1 ] && [ "$(od -An -j 18 -N 1 -t x1 "\${paths[at]}")" = ' 02' ] || continue
    place=$(stat -c %d:%i "\${paths[at]%/*}")/\${paths[at]##*/}
    [ -z "\${places[$place]}" ] || continue
    places[$place]=1; ln -sf "\${paths[at]}" "/tmp/$at"
    open "writer$at" "file:/tmp/$at?mode=rw"; ask "writer$at" '.dbconfig no_ckpt_on_close on' || true
  done
}
lock_all() {
  local order=("$@") at other until=$((SECONDS + 30))
  while :; do
    for at in "\${order[@]}"; do
      [ -z "\${to[writer$at]}" ] || ask "writer$at" 'BEGIN IMMEDIATE;' || break
      ask "reader$at" 'BEGIN; PRAGMA schema_version;' || break
    done
    tell_all writer 'ROLLBACK;'
    [ "$error" ] || return 0
    [[ $error == *locked* ]] && ((SECONDS < until)) || { culprit=\${paths[at]}; return 1; }
    tell_all reader 'ROLLBACK;'
    set -- "$at"; for other in "\${order[@]}"; do [ "$other" = "$at" ] || set -- "$@" "$other"; done; order=("$@")
    sleep 0.05
  done
}
copy_changing() {
  local at; culprit=
  [ $# -le ${maxLockedFiles} ] || { error="$# of them are in use, and at most ${maxLockedFiles} can be locked together"; return 1; }
  open_all "$@"
  lock_all "$@" || { close_all; return 1; }
  for at; do rm -f "new$at"; send "reader$at" ".backup new$at" 'ROLLBACK;'; done
  for at; do if receive "reader$at"; then keep "$at"; else fail "$at" "$error"; fi; done
  close_all
}`;

// It prints records that end with a null byte: `INDEX ERROR` for a file without a copy, and `apart WHY`.
// An app may only store a file, so one at rest keeps its bytes, and gets no -wal file beside it. That copy belongs to
// the moment of the others only if the file is still at rest afterwards.
const copy = `umask 077; cd ${sqlitePath}; trap 'rm -f new*' EXIT; mapfile -d '' paths; resting=() changing=()
${sessions}
${copyChanging}
at_rest() { [ ! -e "$1-wal" ] && [ ! -e "$1-journal" ] && find "$1" -cmin +1 -printf '%i %C@' 2>/dev/null | grep .; }
check_side_files() (${refuseOddSideFiles})
keep() { mkdir -p ".\${paths[$1]%/*}" && mv -T "new$1" ".\${paths[$1]}" || exit; }
fail() { rm -f ".\${paths[$1]}"; printf '%s %.200s\\0' "$1" "$2"; }
add_changing() {
  rm -f ".\${paths[$1]}"; [ -e "\${paths[$1]}" ] || return 0
  if error=$(check_side_files "\${paths[$1]}"); then changing[$1]=; else fail "$1" "$error"; fi
}
has_woken() {
  local at count=\${#resting[@]}
  for at in "\${!resting[@]}"; do
    [ "$(at_rest "\${paths[at]}")" = "\${resting[at]}" ] || { unset "resting[at]"; add_changing "$at"; }
  done
  [ \${#resting[@]} != "$count" ]
}
drop_deleted() {
  local at count=\${#changing[@]}
  for at in "\${!changing[@]}"; do [ -e "\${paths[at]}" ] || { unset "changing[at]"; rm -f ".\${paths[at]}"; }; done
  [ \${#changing[@]} != "$count" ]
}
for at in "\${!paths[@]}"; do
  if state=$(at_rest "\${paths[at]}") && cp --reflink=auto "\${paths[at]}" "new$at"; then keep "$at"; resting[at]=$state
  else add_changing "$at"; fi
done
while :; do
  if [ \${#changing[@]} = 0 ] || copy_changing "\${!changing[@]}"; then has_woken || exit 0
  else why=$error; drop_deleted || break; fi
done
if [ \${#changing[@]} = 1 ]; then fail "\${!changing[@]}" "$why"; exit; fi
printf 'apart %.300s\\0' "\${culprit:+$culprit: }$why"
has_woken || true
for at in "\${!changing[@]}"; do copy_changing "$at" || [ ! -e "\${paths[at]}" ] || fail "$at" "$error"; done`;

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
