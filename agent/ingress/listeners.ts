// Caddy reopens its listeners after each change of routes. By default Linux then resets the connections that wait at
// the old ones; with tcp_migrate_req (Linux 5.14 or newer) it moves them to the new ones. Without it, each change under
// load loses about one connection.
import { readFile, writeFile } from 'node:fs/promises';
import type { Log } from '#platform/ports.ts';
import { migrateFile } from '#model/nodes/node-files.ts';

/** Enables tcp_migrate_req if the agent has the permission, and logs the result. */
export async function handOnWaiting(log: Log): Promise<void> {
  const before = await readFile(migrateFile, 'utf8').catch(() => undefined);
  if (before === undefined || before.trim() !== '0') return;
  const setting = { setting: 'net.ipv4.tcp_migrate_req' };
  try {
    await writeFile(migrateFile, '1\n');
    log.info({ ...setting, value: 1 }, 'enabled tcp_migrate_req, so that route changes drop no connection');
  } catch (err) {
    log.warn(
      { ...setting, err },
      'could not enable tcp_migrate_req, so route changes may drop connections. Run sysctl -w net.ipv4.tcp_migrate_req=1',
    );
  }
}
