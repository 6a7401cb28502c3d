// Runs programs of the node on the files of an app.
// Guarantees: such a program sees only the machine's programs and the given directories, and opens no device there. So no symlink of an app
// or of a snapshot leads it to another file.
import { realpathSync } from 'node:fs';
import { commandLine } from '#agent/processes/command-line.ts';
import type { OpenCopy } from '#agent/volumes/orders/copies.ts';
import { setupScript } from '#agent/processes/confinement.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isWithin } from '#plan/grants/host-access.ts';
import type { OpenVolume } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';

/** A directory, and where a program sees it. */
export interface Shown {
  path: string;
  open<T>(use: (copy: OpenCopy) => Promise<T>): Promise<T | undefined>;
}

/** Calls `use` while all these directories are open. Throws `process_failed` if one is missing. */
export async function withOpen<T>(shown: readonly Shown[], isReadOnly: boolean, use: (opened: OpenVolume[]) => Promise<T>): Promise<T> {
  const [first, ...rest] = shown;
  if (!first) return use([]);
  const found = await first.open(async (copy) => {
    const own: OpenVolume = { ...copy, path: first.path, kind: 'directory', isReadOnly };
    return [await withOpen(rest, isReadOnly, (others) => use([own, ...others]))] as const;
  });
  if (found) return found[0];
  throw new PhotonError('process_failed', `the directory for ${first.path} has vanished`);
}

/** Runs a script once for each path, without a network, and with write access to `shown`. Returns the failures. */
export async function runOnEach(
  script: string,
  paths: readonly string[],
  { shown, signal }: { shown: readonly Shown[]; signal: AbortSignal },
): Promise<{ path: string; error: string }[]> {
  if (paths.length === 0) return [];
  const report = `said=$(sh -ec "$0" sh "$1" 2>&1); printf '%s %.200s\\0' $? "$said"`;
  const command = ['env', '-i', 'PATH=/usr/bin:/bin', 'xargs', '-0', '-n', '1', 'sh', '-c', report, script];
  // unshare ignores SIGTERM, so it ends with a shell.
  const isolate = 'setpriv --pdeathsig=KILL unshare --net --ipc --pid --kill-child "$@"; exit';
  const output = await withOpen(shown, false, (opened) =>
    runProgram('setpriv', ['--pdeathsig=KILL', 'sh', '-c', isolate, 'sh', ...confined(opened, '/bin/sh', command)], {
      input: paths.join('\0'),
      signal,
    }),
  );
  const results = output.split('\0').map((result) => result.split(/[\s\p{Cc}]+/u).filter(Boolean));
  return paths.flatMap((path, at) => {
    const [code, ...words] = results[at] ?? [];
    return code === '0' ? [] : [{ path, error: words.join(' ') || `exit code ${code}` }];
  });
}

/** Without these, root can still read and write all files that it sees, and can't leave them. No mknod: a node can forge a snapshot. */
const capabilities = '-all,+chown,+dac_override,+fowner,+fsetid,+setfcap';

/** Apps may keep data there, which root could read. */
const localDirectories = ['/opt', '/usr/local'];

/** Returns a command that runs `command` in the sandbox. It has no /proc, which would show the keys of a repository. */
export function confined(volumes: readonly OpenVolume[], program: string, command: string[]): string[] {
  const needed = [program, realpathSync(program), ...volumes.map(({ path }) => path)];
  const hidden = localDirectories.filter((directory) => !needed.some((path) => isWithin(path, directory)));
  const points = volumes.flatMap(({ isReadOnly, path }, at) => [path, `/.setup/${at}`].map((point) => ({ point, isReadOnly })));
  const steps = [
    ...points.map(({ isReadOnly, point }) =>
      commandLine(['mount', '-n', '-o', `remount,bind,nodev,nosuid,${isReadOnly ? 'ro' : 'rw'}`, point]),
    ),
    ...hidden.map((directory) => `[ ! -d ${directory} ] || mount -n -t tmpfs -o ro tmpfs ${directory}`),
    'umount -n /proc',
    `exec setpriv --no-new-privs --bounding-set=${capabilities} --inh-caps=-all "$@"`,
  ];
  // Any other working directory would stay outside the new root.
  const unshare = ['unshare', '--mount', '--wd=/'];
  return [...unshare, 'sh', '-c', setupScript('/sys', volumes), 'sh', 'sh', '-ec', steps.join('\n'), 'sh', ...command];
}
