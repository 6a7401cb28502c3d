// Checks that the required programs are installed. `e2e/setup.sh bench-mesh` installs them.
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';

/** Command and Debian package. */
const tools = { nginx: 'nginx', wrk: 'wrk', h2load: 'nghttp2-client', curl: 'curl', etcd: 'etcd-server' };

/** Whether the machine has the command, or the program at an absolute path. */
export function isInstalled(command: string): boolean {
  return isAbsolute(command) || (process.env['PATH'] ?? '').split(':').some((dir) => existsSync(join(dir, command)));
}

export function missingTools(): string[] {
  return Object.entries(tools).flatMap(([command, name]) =>
    isInstalled(command) ? [] : [`${command} (Debian's package ${name})`],
  );
}
