// The agent's directory in memory, for the secrets of its instances. It outlives the agent, but no boot.
// Guarantees: nothing is written to a disk, and nothing is read from a directory that another user has made. A reader
// sees the old or the new content of a file, unless it is overwritten in place. A tenth of the file system stays free.
import { constants, existsSync, ftruncateSync, statfsSync, writeSync } from 'node:fs';
import { chmod, type FileHandle, lstat, mkdir, open, rename, rm, statfs, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { hasRoom } from '#plan/secrets/files-and-variables.ts';
import type { MemoryFile, MemoryFiles } from '#platform/ports.ts';
import { asFileError, diskFiles } from '#platform/system/files.ts';

/** Only root can write to the first. */
export const memoryPrefixes = ['/run/photoncloud-secrets-', '/dev/shm/photoncloud-secrets-'] as const;
/** In the directory: says whose it is. */
export const ownerFile = 'data_dir';
/** In the directory: has the secrets of orders, as the directory has those of instances. */
export const ordersDirectory = 'orders';
const tmpfsType = 0x01_02_19_94;
const othersMayRead = 0o004;

const isInMemory = (directory: string): boolean => existsSync(directory) && statfsSync(directory).type === tmpfsType;

/** Opens the directory. It has the same path after a boot, as containers keep their mounts. */
export function openMemoryFiles(dataDir: string): MemoryFiles {
  const uid = process.getuid?.() ?? 0;
  const prefix = memoryPrefixes[uid === 0 && isInMemory('/run') ? 0 : 1];
  const root = prefix + sha256Hex(`${uid} ${dataDir}`).slice(0, 12);
  const isOwn = (): Promise<boolean> =>
    lstat(root).then(
      (found) => found.isDirectory() && found.uid === uid,
      () => false,
    );
  const prepare = async (): Promise<void> => {
    if (await isOwn()) return;
    if (!isInMemory(dirname(root))) throw refused(`${dirname(root)} is not in memory`, 'Mount a tmpfs there');
    // Processes of other users must reach their files.
    await makeDirectory(root, uid === 0 ? 0o711 : 0o700);
    if (!(await isOwn())) throw refused(`another user has created ${root}`, 'Remove it');
    await writeFile(`${root}/${ownerFile}`, dataDir, { mode: 0o600 });
  };
  const explained = (work: Promise<void>): Promise<void> =>
    work.catch((thrown: unknown) => Promise.reject(asFileError(thrown)));
  return {
    root,
    list: async () =>
      (await isOwn())
        ? (await diskFiles.list(root)).filter((name) => name !== ownerFile && name !== ordersDirectory)
        : [],
    read: (path) => diskFiles.read(path),
    makeDirectory: (path, mode) => explained(prepare().then(() => makeDirectory(path, mode))),
    write: (path, content, file) => explained(write(path, content, file)),
    remove: async (path) => ((await isOwn()) ? diskFiles.remove(path) : undefined),
  };
}

function refused(problem: string, next: string): PhotonError {
  return new PhotonError('process_failed', `could not write the secrets: ${problem}`, { next });
}

async function makeDirectory(path: string, mode: number): Promise<void> {
  try {
    await mkdir(path, { mode });
    await chmod(path, mode);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'EEXIST') throw thrown;
  }
}

/** Writes a secret's file with its owner and mode: through `file.temporary` and a rename, or else in place. */
async function write(path: string, content: Buffer, file: MemoryFile): Promise<void> {
  if (!hasRoom(await statfs(dirname(path)), content.length))
    throw refused(`the file system of ${path} is almost full`, 'Free some of its space or inodes, or raise its size');
  const { temporary } = file;
  if (temporary !== undefined) await rm(temporary, { force: true });
  // An agent that is not root can't open a read-only file of its own.
  else if (existsSync(path) && process.getuid?.() !== 0) await chmod(path, file.mode | 0o200);
  // Root in a container can take a lease on its file, which would block the call.
  const handle = await open(
    temporary ?? path,
    constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW | constants.O_NONBLOCK,
    0o600,
  );
  try {
    // Without a pause between the two.
    if (writeSync(handle.fd, content) !== content.length)
      throw refused(`the file system of ${path} is full`, 'Free some of its space');
    ftruncateSync(handle.fd, content.length);
    await setOwner(handle, file);
    await handle.chmod(file.mode);
  } finally {
    await handle.close();
  }
  if (temporary !== undefined) await rename(temporary, path);
}

/** Sets the owner of a file. A refusal does not matter if everyone may read it. */
async function setOwner(handle: FileHandle, { gid = -1, mode, uid = -1 }: MemoryFile): Promise<void> {
  await handle.chown(uid, gid).catch((thrown: NodeJS.ErrnoException) => {
    if (thrown.code !== 'EPERM') throw thrown;
    if ((mode & othersMayRead) === 0 && uid !== process.getuid?.())
      throw refused(
        'only root can give a file to another user or group',
        'Run the agent as root, or give the secret the mode 0444',
      );
  });
}
