// Identifies this machine and its boot.
import { readFile } from 'node:fs/promises';

async function firstLine(path: string): Promise<string | undefined> {
  const [line = ''] = (await readFile(path, 'utf8').catch(() => '')).split('\n');
  return line.trim() || undefined;
}

/** Changes with each boot. */
export async function readBootId(): Promise<string> {
  return (await firstLine('/proc/sys/kernel/random/boot_id')) ?? 'unknown';
}

/** Returns the machine's id, as in the record of a node. Without /etc/machine-id, it changes with each boot. */
export async function readMachineId(): Promise<string> {
  const id =
    (await firstLine('/etc/machine-id')) ??
    (await firstLine('/var/lib/dbus/machine-id')) ??
    `boot-${await readBootId()}`;
  return id.slice(0, 64);
}
