#!/bin/sh
# Starts psql as the administrator. In an app's $DATABASE it logs in as that app.
# An app's function could undo a SET ROLE of the superuser.
export PGUSER=postgres
if [ "$DATABASE" ]; then
  login=$(
    psql -XAt -v ON_ERROR_STOP=1 -v name="$DATABASE" postgres <<'SQL'
SELECT coalesce(min(rolname::text), owner) FROM pg_database, pg_get_userbyid(datdba) owner
  LEFT JOIN pg_roles ON rolcanlogin AND rolname IN (owner || '.a', owner || '.b') WHERE datname = :'name' GROUP BY owner
SQL
  ) || exit
  export PGDATABASE="$DATABASE" PGUSER="${login:-postgres}"
fi
exec psql "$@"
