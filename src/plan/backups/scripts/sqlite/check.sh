#!/bin/sh -e
# check.sh DATABASE: checks the integrity of a database of SQLite, and prints the damage. Runs under `sh -e`.
# A row that violates a CHECK is no damage. The app's SQLite may compute the expression of an index differently;
# quick_check skips that.

. ./refuse-odd-side-files.sh
ask() { sqlite3 -init /dev/null -batch -bail "$1" "PRAGMA ignore_check_constraints = ON; $2" 2>&1 || true; }
result=$(ask "$1" 'PRAGMA integrity_check(1)')
[ "$result" != ok ] || exit 0
computed=$(ask "$1" 'SELECT count(*) > 0 FROM sqlite_master t, pragma_index_list(t.name) i, pragma_index_xinfo(i.name) WHERE partial OR cid = -2')
[ "$computed" != 1 ] || [ "$(ask "$1" 'PRAGMA quick_check(1)')" != ok ] || result='it has a computed index'
printf %s "$result"
exit 1
