// What differs between the official images of database servers: their settings, and the shell scripts that jobs run in
// them. Pure.
// Guarantees: no script has a password in an argument list or prints one. Each fails if one of its commands does.
import { type DatabaseKind, parseServerImage } from '#plan/volumes/database-detection.ts';
import type { Run } from '#model/core/generated.ts';

export interface Engine {
  port: number;
  scheme: string;
  /** The variable in which the image expects the administrator's password. */
  adminVariable: string;
  /** It cannot separate the data of two users, so it has one database. The server then reads `loginsFile` itself. */
  isSingle?: true;
  /** A user has only one password, so a rotation alternates between two users. */
  hasTwoUsers?: true;
  dataPath(major: number): string;
  settings?: Pick<Run, 'command' | 'shm_bytes'>;
  /** Starts the server, and initializes an empty volume first. */
  start: string;
  /** Succeeds if the server answers on its port. */
  check: string;
  /** Creates $DATABASE on $SERVER, and lets exactly the logins in `loginsFile` use it. */
  provide: string;
  /** The administrator's client. In an app's $DATABASE it has only that app's rights: its queries run the app's code. */
  shell: string;
  /** The scripts with which an upgrade dumps and loads. Absent: a new version reads the files of the previous one. */
  dumps?: DatabaseKind;
}

/** Has a line `USER PASSWORD` for each valid login; the first is the current one. */
export const loginsFile = '/run/secrets/logins';

// The owner cannot log in. Its two users act as the owner, so that each finds the tables of the other.
const providePostgres = String.raw`export PGPASSWORD="$POSTGRES_PASSWORD"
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
  while read -r user password; do echo "ALTER ROLE \"$user\" LOGIN PASSWORD '$password';"; done <${loginsFile}
  echo "COMMIT; SELECT pg_terminate_backend(pid) FROM pg_stat_activity JOIN pg_roles ON usesysid = oid
    WHERE rolname IN ('$DATABASE.a', '$DATABASE.b') AND NOT rolcanlogin;"
} | psql -X -q -o /dev/null -v ON_ERROR_STOP=1 -v VERBOSITY=terse -h "$SERVER" -U postgres`;

// An app's function could undo a SET ROLE of the superuser.
const postgresShell = `export PGUSER=postgres
if [ "$DATABASE" ]; then
  login=$(psql -XAt -v ON_ERROR_STOP=1 -v name="$DATABASE" postgres <<'SQL'
SELECT coalesce(min(rolname::text), owner) FROM pg_database, pg_get_userbyid(datdba) owner
  LEFT JOIN pg_roles ON rolcanlogin AND rolname IN (owner || '.a', owner || '.b') WHERE datname = :'name' GROUP BY owner
SQL
  ) || exit
  export PGDATABASE="$DATABASE" PGUSER="\${login:-postgres}"
fi
exec psql "$@"`;

const postgres: Engine = {
  port: 5432,
  scheme: 'postgresql',
  adminVariable: 'POSTGRES_PASSWORD',
  hasTwoUsers: true,
  dataPath: (major) => (major < 18 ? '/var/lib/postgresql/data' : '/var/lib/postgresql'),
  settings: { shm_bytes: 256 * 1024 * 1024 },
  start: 'exec docker-entrypoint.sh postgres',
  check: 'pg_isready -q -h 127.0.0.1 -U postgres',
  provide: providePostgres,
  shell: postgresShell,
  dumps: 'postgres',
};

const asRoot = 'export MYSQL_PWD="$MARIADB_ROOT_PASSWORD"';

// In a GRANT, an underscore matches any character.
const grantDatabase = String.raw`GRANT ALL ON "$(echo "$DATABASE" | sed 's/_/\\_/g')".*`;

// The account stays, as the definer of what the user creates. To complete names, the client would open each view.
const mariadbShell = `${asRoot}
case $DATABASE in app_*)
  user=shell_$DATABASE password=$(printf %s "$MYSQL_PWD$DATABASE" | sha256sum | cut -c 1-64)
  mariadb -u root --loose-skip-print-query-on-error "$DATABASE" <<SQL || exit
SET sql_mode = ANSI_QUOTES;
CREATE USER IF NOT EXISTS '$user'@localhost ACCOUNT LOCK;
ALTER USER '$user'@localhost IDENTIFIED BY '$password' ACCOUNT UNLOCK;
${grantDatabase} TO '$user'@localhost;
SQL
  MYSQL_PWD=$password exec mariadb -u "$user" "$@" "$DATABASE"
esac
exec mariadb -u root --skip-auto-rehash "$@" $DATABASE`;

const mariadb: Engine = {
  port: 3306,
  scheme: 'mysql',
  adminVariable: 'MARIADB_ROOT_PASSWORD',
  dataPath: () => '/var/lib/mysql',
  start: 'exec docker-entrypoint.sh mariadbd',
  check: `${asRoot}; mariadb -h 127.0.0.1 -u root -e 'DO 1'`,
  provide: `${asRoot}
via= or=
while read -r _ password; do via="$via $or mysql_native_password USING PASSWORD('$password')" or=OR; done <${loginsFile}
mariadb -h "$SERVER" -u root --loose-skip-print-query-on-error <<SQL
SET sql_mode = ANSI_QUOTES;
CREATE DATABASE IF NOT EXISTS "$DATABASE";
CREATE USER IF NOT EXISTS '$DATABASE' ACCOUNT LOCK;
ALTER USER '$DATABASE' IDENTIFIED VIA $via ACCOUNT UNLOCK;
${grantDatabase} TO '$DATABASE';
SQL`,
  shell: mariadbShell,
  dumps: 'mysql',
};

function keyValueStore(name: 'redis' | 'valkey'): Engine {
  const asAdmin = 'export REDISCLI_AUTH="$REDIS_PASSWORD"';
  const rules = `rules='app reset on ~* &* +@all -@admin'; while read -r _ password; do rules="$rules >$password"; done <${loginsFile}`;
  // The users are not part of a dump, so each start creates them.
  const start = `${rules}
printf '%s\\n' "requirepass $REDIS_PASSWORD" "user $rules" 'dir /data' 'appendonly yes' >/tmp/users
exec docker-entrypoint.sh ${name}-server --include /tmp/users`;
  return {
    port: 6379,
    scheme: 'redis',
    adminVariable: 'REDIS_PASSWORD',
    isSingle: true,
    dataPath: () => '/data',
    settings: { command: ['sh', '-ec', start] },
    start,
    check: `${asAdmin}; [ "$(${name}-cli ping)" = PONG ]`,
    provide: `${asAdmin}; ${rules}
[ "$(echo "ACL SETUSER $rules" | ${name}-cli -h "$SERVER")" = OK ]`,
    shell: `${asAdmin}; exec ${name}-cli "$@"`,
  };
}

const engines = {
  postgres,
  pgvector: postgres,
  postgis: postgres,
  mariadb,
  valkey: keyValueStore('valkey'),
  redis: keyValueStore('redis'),
};

/** Returns the engine of an image and the version of its server, or undefined if one of them is unknown. */
export function parseImage(image: string): { engine: Engine; version: number[] } | undefined {
  const server = parseServerImage(image);
  return server && { engine: engines[server.name], version: server.version };
}
