// Images that behave like the official ones of PostgreSQL, MariaDB, MySQL and Redis: there may be no registry to pull
// from.
// They have the same entrypoint, variables (also `*_FILE`), /docker-entrypoint-initdb.d, directories and clients. Needs
// root.
// The programs are Debian's, except MySQL, which is from e2e/conda.sh.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Readable } from 'node:stream';

export const databaseImages = {
  postgres: 'localhost/postgres:15',
  mariadb: 'localhost/mariadb:10',
  mysql: 'localhost/mysql:8',
  redis: 'localhost/redis:7',
} as const;

export type DatabaseName = keyof typeof databaseImages;

const instructions: Record<DatabaseName, string[]> = {
  postgres: [
    'ENV PG_MAJOR=15 PGDATA=/var/lib/postgresql/data',
    'VOLUME /var/lib/postgresql/data',
    'EXPOSE 5432',
    'CMD ["postgres"]',
  ],
  mariadb: ['VOLUME /var/lib/mysql', 'EXPOSE 3306', 'CMD ["mariadbd"]'],
  mysql: ['VOLUME /var/lib/mysql', 'EXPOSE 3306', 'CMD ["mysqld"]'],
  redis: ['VOLUME /data', 'WORKDIR /data', 'EXPOSE 6379', 'CMD ["redis-server"]'],
};

const path = '/usr/local/bin:/usr/sbin:/usr/bin:/bin:/usr/lib/postgresql/15/bin';

/**
 * The arguments of `docker` that create the image, and their input. Docker 20 imports no STOPSIGNAL: PostgreSQL's is
 * SIGINT.
 */
export function databaseImport(name: DatabaseName): { args: string[]; input: Readable } {
  const changes = [`ENV PATH=${path}`, 'ENTRYPOINT ["docker-entrypoint.sh"]', ...instructions[name]];
  return {
    args: ['import', ...changes.map((change) => `--change=${change}`), '-', databaseImages[name]],
    input: spawn(join(import.meta.dirname, 'database-images/archive.sh'), [name], {
      stdio: ['ignore', 'pipe', 'inherit'],
    }).stdout,
  };
}
