// Reads what constraints can ask of this machine: its architecture, its system and its devices.
// Guarantees: the result fits the schema of a report. What cannot be read, or does not fit, is absent and so unknown.
import { readdir, readFile } from 'node:fs/promises';
import { machine } from 'node:os';
import { join } from 'node:path';
import { architectures } from '#model/install/installation.ts';
import type { Platform } from '#plan/apps/instances/report.ts';
import { runProgram } from '#platform/system/exec.ts';
import { unlessMissing } from '#platform/system/files.ts';
import { isProxmoxHost } from '#platform/system/proxmox.ts';

/** The names of the devices that apps use, by directory. */
const deviceNames = {
  '/dev': /^(nvidia\d+|kfd|kvm|fuse|snd|apex_\d+|hailo\d+|video\d+|tty(USB|ACM)\d+)$/,
  '/dev/dri': /^(card|renderD)\d+$/,
  '/dev/accel': /^accel\d+$/,
  '/dev/net': /^tun$/,
  '/dev/serial/by-id': /^[!-~]{1,100}$/,
};
const maxDevices = 64;

/** Reads the platform of the machine whose root directory is `root`. */
export async function readPlatform(root = '/'): Promise<Platform> {
  const arch = Object.entries(architectures).find(([name]) => name === machine())?.[1];
  const system = isProxmoxHost(root) ? ['proxmox', ...(await readProxmoxVersion())] : await readOsRelease(root);
  const devices = await listDevices(root).catch(() => undefined);
  return {
    ...(arch && { arch }),
    ...(system.length > 0 && { system: system.join(' ') }),
    ...(devices && devices.length <= maxDevices && { devices }),
  };
}

/** Returns the name and the version of the system, as far as /etc/os-release has them. */
async function readOsRelease(root: string): Promise<string[]> {
  const release = await readFile(join(root, 'etc/os-release'), 'utf8').catch(() => '');
  return ['ID', 'VERSION_ID'].flatMap(
    (name) => new RegExp(`^${name}=["']?([a-zA-Z0-9._-]{1,30})["']?$`, 'm').exec(release)?.[1] ?? [],
  );
}

/** Returns the major and minor version of Proxmox VE, whose /etc/os-release is that of Debian; empty if it is unknown. */
async function readProxmoxVersion(): Promise<string[]> {
  const version = await runProgram('dpkg-query', ['--show', '--showformat=${Version}', 'pve-manager']).catch(() => '');
  return /^\d{1,3}\.\d{1,3}/.exec(version) ?? [];
}

/** Lists the paths of the machine's devices that match `deviceNames`, sorted. */
async function listDevices(root: string): Promise<string[]> {
  const found = Object.entries(deviceNames).map(async ([directory, pattern]) => {
    const names = await unlessMissing(readdir(join(root, directory)), []);
    return names.filter((name) => pattern.test(name)).map((name) => `${directory}/${name}`);
  });
  return (await Promise.all(found)).flat().sort();
}
