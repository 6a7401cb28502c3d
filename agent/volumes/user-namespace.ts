// The user namespace in which restic and rsync run if Docker remaps users. There the kernel shows owners, ACLs and file
// capabilities as containers see them, so a backup or a copy fits a machine with any other remapping, or with none.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { PhotonError } from '#model/core/errors.ts';
import { type IdRemap, swappedIdMap } from '#plan/volumes/id-remap.ts';

/** By `UID.GID`. They stay open until the agent ends. */
const namespaces = new Map<string, string>();

/** Returns a path that leads to the namespace of a remapping, for `nsenter`. Needs root. Throws `process_failed`. */
export async function openUserNamespace(remap: IdRemap): Promise<string> {
  const key = `${remap.uid}.${remap.gid}`;
  const path = namespaces.get(key) ?? (await create(remap));
  namespaces.set(key, path);
  return path;
}

async function create(remap: IdRemap): Promise<string> {
  // Without newuidmap, only a process outside of a namespace can give it several ids.
  const placeholder = spawn('unshare', ['--user', 'sh', '-c', 'echo; read -r _'], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  try {
    await Promise.race([once(placeholder.stdout, 'data'), once(placeholder, 'close')]);
    if (placeholder.exitCode !== null) throw new Error('unshare --user has failed');

    for (const kind of ['uid', 'gid'] as const) {
      // In an LXC container, the machine itself has only a part of all ids.
      const [, , total] = (await readFile(`/proc/self/${kind}_map`, 'utf8')).trim().split(/\s+/);
      await writeFile(`/proc/${placeholder.pid}/${kind}_map`, swappedIdMap(remap[kind], Number(total)));
    }
    return `/proc/${process.pid}/fd/${openSync(`/proc/${placeholder.pid}/ns/user`, 'r')}`;
  } catch (cause) {
    throw new PhotonError(
      'process_failed',
      `could not create a user namespace for Docker's userns-remap: ${(cause as Error).message}`,
      { next: 'Allow user namespaces for the agent on this node', cause },
    );
  } finally {
    placeholder.kill();
  }
}
