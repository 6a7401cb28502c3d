// Finds a process that uses a directory: it has the directory or a part of it mounted, or a file there open or mapped.
// Guarantees: asks the kernel, so it also finds the containers of other engines. The agent itself does not count.
import { readdir, readFile, readlink, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { isWithin } from '#model/core/path.ts';
import { runTool } from '#platform/system/exec.ts';

interface Mount {
  device: string;
  /** The directory within its file system. */
  root: string;
  point: string;
}

async function mountsOf(pid: number | string): Promise<Mount[]> {
  const unescapeOctal = (text = ''): string =>
    text.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
  const lines = (await readFile(`/proc/${pid}/mountinfo`, 'utf8').catch(() => '')).split('\n').filter(Boolean);
  return lines
    .map((line) => line.split(' '))
    .map(([, , device = '', root, point]) => ({ device, root: unescapeOctal(root), point: unescapeOctal(point) }));
}

/** Returns a mount point below a directory; undefined if it has none. */
export async function mountBelow(real: string): Promise<string | undefined> {
  return (await mountsOf(process.pid)).find(({ point }) => point !== real && isWithin(point, real))?.point;
}

/** Names a process that uses the directory; undefined if there is none. */
export async function processUsing({ real }: { real: string }): Promise<string | undefined> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name) && name !== String(process.pid));
  const pid = (await findMountingProcess(pids, real)) ?? (await findProcessWithOpenFile(pids, real));
  if (pid === undefined) return undefined;
  return `process ${pid} (${(await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => 'ended')).trim()})`;
}

/** Returns one of these processes that has mounted the directory, or a part of it, in its own mount namespace. */
async function findMountingProcess(pids: readonly string[], real: string): Promise<string | undefined> {
  const ownMounts = await mountsOf(process.pid);
  const containingMount = ownMounts
    .filter(({ point }) => isWithin(real, point))
    .sort((a, b) => a.point.length - b.point.length)
    .at(-1);
  if (!containingMount) return undefined;
  const pathInFileSystem = join(containingMount.root, relative(containingMount.point, real));
  const isOfDirectory = (mount: Mount): boolean =>
    mount.device === containingMount.device && isWithin(mount.root, pathInFileSystem);
  const hostMounts = ownMounts.filter(isOfDirectory);
  const namespaces = await Promise.all(
    pids.map(async (pid) => [await readlink(`/proc/${pid}/ns/mnt`).catch(() => ''), pid] as const),
  );
  // The map leaves one process for each mount namespace.
  for (const pid of new Map(namespaces).values()) {
    const found = (await mountsOf(pid)).filter(isOfDirectory);
    // Services of systemd have a copy of each mount of the machine, and monitors have them below another root.
    if (found.some(({ point }) => !hostMounts.some((mount) => point.endsWith(mount.point)))) return pid;
  }
  return undefined;
}

/** Returns one of these processes that has a file below the directory `real` open or mapped. */
async function findProcessWithOpenFile(pids: readonly string[], real: string): Promise<string | undefined> {
  const directories = pids.flatMap((pid) => [`/proc/${pid}/fd`, `/proc/${pid}/map_files`]);
  const pattern = `${real.replaceAll(/[*?[\\]/g, '\\$&')}/*`;
  const { out } = await runTool('find', [...directories, '-maxdepth', '1', '-lname', pattern]);
  const { dev } = await stat(real);
  // In a container, the same path may lead to its own files.
  for (const link of out.split('\n').filter(Boolean))
    if ((await stat(link).catch(() => undefined))?.dev === dev) return link.split('/')[2];
  return undefined;
}
