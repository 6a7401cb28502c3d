// Gives the user behind `sudo` a certificate and a configuration.
// Guarantees: root reads and writes that user's files only with the user's own permissions, as any of them may be a
// link.
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { installPaths } from '#model/install/installation.ts';
import { certificateNameOf } from '#plan/access/users.ts';
import { diskFiles } from '#platform/system/files.ts';
import { saveCredentials } from '#install/store/client-config.ts';
import { runAsAdmin } from './admin.ts';
import type { InstallHost } from '#install/context.ts';
import { tryTool } from './facts.ts';

export interface SudoUser {
  name: string;
  uid: number;
  gid: number;
  /** Of its configuration. */
  dir: string;
}

/** Returns the user behind `sudo`; undefined if root itself runs the command. */
export async function findSudoUser({ SUDO_USER: name }: NodeJS.ProcessEnv): Promise<SudoUser | undefined> {
  if (name === undefined) return undefined;
  const [user] = await listUsers(name);
  return user?.uid === 0 ? undefined : user;
}

/** Returns the users of this machine with these names; without names, all. */
export async function listUsers(...names: string[]): Promise<SudoUser[]> {
  const lines = ((await tryTool('getent', 'passwd', '--', ...names)) ?? '').split('\n').filter(Boolean);
  return lines.map((line) => {
    const [name = '', , uid, gid, , home = ''] = line.split(':');
    return { name, uid: Number(uid), gid: Number(gid), dir: join(home, '.config/photoncloud') };
  });
}

/** Runs `act` as another user. No other work may run meanwhile: the ids belong to the whole process. */
export async function asUser<T>({ gid, uid }: Pick<SudoUser, 'gid' | 'uid'>, act: () => Promise<T>): Promise<T> {
  const groups = process.getgroups?.() ?? [];
  process.setgroups?.([]);
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    return await act();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
    process.setgroups?.(groups);
  }
}

/** Checks whether the user has a certificate from the CA of this machine's cluster. */
export async function hasAccess(user: SudoUser, clusterId: string): Promise<boolean> {
  const roots = await diskFiles.read(join(installPaths.settings, `${clusterId}-ca.crt`));
  const read = (name: string): Promise<string | undefined> =>
    asUser(user, () => diskFiles.read(join(user.dir, name)).catch(() => undefined));
  return (
    roots !== undefined && (await read(`${clusterId}-ca.crt`)) === roots && (await read('config.toml')) !== undefined
  );
}

/**
 * Issues store credentials for the user behind `sudo`, and saves them in that user's configuration directory. Returns
 * the configuration file, which is beside config.toml if that names another cluster.
 */
export async function giveAccess(
  host: InstallHost,
  user: SudoUser,
  cluster: { clusterId: string; endpoints: string[] },
): Promise<string> {
  const out = await mkdtemp('/run/photoncloud-access-');
  try {
    await runAsAdmin(host, ['store', 'credentials', '--name', certificateNameOf(user.name), '--out', out]);
    const read = (end: string): Promise<string> => readFile(join(out, cluster.clusterId + end), 'utf8');
    const issued = { ca: await read('-ca.crt'), cert: await read('.crt'), key: await read('.key') };
    return await asUser(user, () =>
      saveCredentials(join(user.dir, 'config.toml'), { ...cluster, issued, caFile: undefined }),
    );
  } finally {
    await rm(out, { recursive: true, force: true });
  }
}
