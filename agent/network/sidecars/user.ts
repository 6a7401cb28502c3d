// Gives the sidecars a user of their own, if the agent runs as root: they read requests from the network.
// Guarantees: this user can read the configuration and the certificates of sidecars, and change only their state and
// sockets. If it can't run the program, the sidecars run as the agent's user.
import { chmod, chown, lchown, lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { embed } from '#model/core/embed.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import type { Files, Log, ObservedProcess } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { trustUser } from '#platform/system/nftables.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { asUser, letOthersEnter, resolveUser, runChecked, type UserIds } from '#agent/processes/users.ts';
import type { SidecarUser } from '#agent/core/interfaces.ts';
import { sidecarLabels } from './sidecar.ts';

const checkScript = embed(import.meta, './check-user.sh');

/**
 * Returns the unprivileged user for sidecars, after checking that it can run the program and giving it access to their
 * files. Both steps are skipped if a sidecar already runs as that user among `processes`, which the previous agent has
 * left. Returns undefined if the sidecars must run as root: by configuration, or after a failure, which is logged.
 */
export async function findSidecarUser(
  config: AgentConfig,
  processes: readonly ObservedProcess[],
  log: Log,
): Promise<SidecarUser | undefined> {
  const { cluster, data_dir: dataDir, mesh } = config;
  const { ca_file, cert_file, key_file, password_file } = cluster;
  try {
    const user = await resolveUser(mesh.user);
    if (user.uid === 0) return undefined;
    await letOthersEnter(dataDir);
    const isRunningAsUser = processes.some(
      ({ spec, state }) =>
        state === 'running' && spec.uid === user.uid && spec.labels?.['role'] === sidecarLabels['role'],
    );
    const credentialFiles = [ca_file, cert_file, key_file, password_file].filter((file) => file !== undefined);
    if (!isRunningAsUser) {
      await runChecked('setpriv', [
        ...asUser(user),
        '/bin/sh',
        '-c',
        checkScript,
        'sh',
        dataDir,
        ...credentialFiles,
        '--',
        ...mesh.command,
      ]);
      await prepare(config, user);
    }
    return { ...user, shared: (files) => sharedWith(files, user.gid), prepare: () => prepare(config, user) };
  } catch (thrown) {
    log.warn(
      { err: asPhotonError(thrown), user: mesh.user },
      'the sidecar runs as root, because its user cannot run the program or use its files. Check mesh.user and their permissions',
    );
    return undefined;
  }
}

/** Wraps `files` so that each written file belongs to this group, and is readable by it. */
function sharedWith(files: Files, gid: number): Files {
  return {
    read: (path) => files.read(path),
    write: (path, content, mode) => files.write(path, content, mode | modes.file, gid),
    remove: (path) => files.remove(path),
    rename: (from, to) => files.rename(from, to),
    list: (path) => files.list(path),
  };
}

/** What the group of the user may do. Among the sockets, the sticky bit protects entries of other users. */
const modes = { file: 0o040, directory: 0o050, enter: 0o010, sockets: 0o1070 };

/** Gives the sidecars' user access to the directories and sockets that it needs, and trusts it in the firewall. */
async function prepare({ cluster, data_dir: dataDir, mesh, node }: AgentConfig, { uid, gid }: UserIds): Promise<void> {
  const paths = pathsOf(dataDir);
  const state = join(paths.mesh, 'state');
  for (const path of [paths.meshConfig, paths.certificates, state]) {
    makeDirectory(path, gid);
    if (path !== state) await shareAll(path, gid);
  }
  await share(paths.identity, gid, modes.enter);
  await share(paths.mesh, gid, modes.sockets);
  // A running sidecar may replace files meanwhile. It treats unreadable ones as missing.
  await runTool('chown', ['-R', '-h', `${uid}:${gid}`, state]);
  for (const name of await readdir(paths.mesh)) {
    const path = join(paths.mesh, name);
    // Other sidecars may open and close theirs meanwhile.
    const found = await lstat(path).catch(() => undefined);
    if (found?.isSocket() && found.uid !== uid) await lchown(path, uid, gid);
  }
  if (mesh.packet_filter) await trustUser(tableOf(cluster.cluster_id, node.node_id), uid);
}

/** Makes a directory and everything below it readable by a group. */
async function shareAll(directory: string, gid: number): Promise<void> {
  await share(directory, gid, modes.directory);
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true }))
    await share(join(entry.parentPath, entry.name), gid, entry.isDirectory() ? modes.directory : modes.file);
}

/** Gives a file to a group, and adds these permissions. Ignores a symlink, and a file that has disappeared. */
async function share(path: string, gid: number, mode: number): Promise<void> {
  try {
    const found = await lstat(path);
    if (found.isSymbolicLink() || (found.gid === gid && (found.mode & mode) === mode)) return;
    await chown(path, found.uid, gid);
    await chmod(path, (found.mode & 0o7777) | mode);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT') throw thrown;
  }
}
