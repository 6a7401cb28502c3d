// Finds the users of processes, and gives them access.
import { chmod, stat } from 'node:fs/promises';
import { PhotonError } from '#model/core/errors.ts';
import { runTool } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';

/** A user and a group of this machine, as numbers. */
export interface UserIds {
  uid: number;
  gid: number;
}

/** Returns the arguments of `setpriv` before a command that runs as a user, and may listen on ports below 1024. */
export function asUser({ uid, gid }: Partial<UserIds>): string[] {
  const capability = '=-all,+net_bind_service';
  return [
    ...(uid === undefined ? [] : [`--reuid=${uid}`]),
    ...(gid === undefined ? [] : [`--regid=${gid}`]),
    '--clear-groups',
    ...['--inh-caps', '--ambient-caps', '--bounding-set'].map((flag) => flag + capability),
    '--',
  ];
}

/** Resolves `name`, `uid`, `name:group` or `uid:gid` with the node's /etc/passwd and /etc/group. */
export async function resolveUser(user: string): Promise<UserIds> {
  const ids = /^(\d+):(\d+)$/.exec(user);
  if (ids) return { uid: Number(ids[1]), gid: Number(ids[2]) };
  const [name = '', group] = user.split(':');
  const numeric = /^\d+$/;
  const account = (await entries('/etc/passwd')).find((fields) =>
    numeric.test(name) ? fields[2] === name : fields[0] === name,
  );
  const uid = numeric.test(name) ? Number(name) : Number(account?.[2] ?? Number.NaN);
  let gid = Number(account?.[3] ?? (numeric.test(name) ? name : Number.NaN));
  if (group !== undefined) {
    const found = (await entries('/etc/group')).find((fields) => fields[0] === group);
    gid = numeric.test(group) ? Number(group) : Number(found?.[2] ?? Number.NaN);
  }
  if (Number.isNaN(uid) || Number.isNaN(gid)) {
    throw new PhotonError('process_failed', `user ${user} is unknown on this node`, {
      expected: 'a name in /etc/passwd, or uid:gid',
    });
  }
  return { uid, gid };
}

/** Runs a tool to its end. Throws `process_failed` if it fails. */
export async function runChecked(tool: string, args: readonly string[]): Promise<void> {
  const { error, status } = await runTool(tool, args);
  if (status !== 0) throw new PhotonError('process_failed', `${tool} failed with exit code ${status}: ${error.trim()}`);
}

/** Lets all users of the machine open what they may read below a directory, but not list it. */
export async function letOthersEnter(directory: string): Promise<void> {
  await chmod(directory, ((await stat(directory)).mode & 0o777) | 0o001);
}

async function entries(path: string): Promise<string[][]> {
  const text = (await diskFiles.read(path)) ?? '';
  return text.split('\n').map((line) => line.split(':'));
}
