#!/bin/sh -e
# Creates $DATABASE on $SERVER, and lets exactly the logins in /run/secrets/logins use it. Runs under `sh -e`.
# The owner cannot log in. Its two users act as the owner, so that each finds the tables of the other.
# Stored in the records of jobs: see `stored-scripts.test.ts` before you change more than a comment.
export PGPASSWORD="$POSTGRES_PASSWORD"
{
  cat <<SQL
SET log_min_error_statement = panic; SET client_min_messages = warning;
SELECT format('CREATE ROLE %I', name) FROM unnest(ARRAY['$DATABASE', '$DATABASE.a', '$DATABASE.b']) name
  WHERE name NOT IN (SELECT rolname FROM pg_roles) \gexec
SELECT 'CREATE DATABASE "$DATABASE" OWNER "$DATABASE" TEMPLATE template0 ALLOW_CONNECTIONS false'
  WHERE '$DATABASE' NOT IN (SELECT datname FROM pg_database) \gexec
BEGIN;
SELECT pg_advisory_xact_lock(1);
REVOKE ALL ON DATABASE "$DATABASE", postgres, template1 FROM PUBLIC;
ALTER DATABASE "$DATABASE" ALLOW_CONNECTIONS true;
GRANT "$DATABASE" TO "$DATABASE.a", "$DATABASE.b";
SQL
  for user in "$DATABASE.a" "$DATABASE.b"; do
    echo "ALTER ROLE \"$user\" NOLOGIN PASSWORD NULL; ALTER ROLE \"$user\" SET role = '$DATABASE';"
  done
  while read -r user password; do echo "ALTER ROLE \"$user\" LOGIN PASSWORD '$password';"; done </run/secrets/logins
  echo "COMMIT; SELECT pg_terminate_backend(pid) FROM pg_stat_activity JOIN pg_roles ON usesysid = oid
    WHERE rolname IN ('$DATABASE.a', '$DATABASE.b') AND NOT rolcanlogin;"
} | psql -X -q -o /dev/null -v ON_ERROR_STOP=1 -v VERBOSITY=terse -h "$SERVER" -U postgres
