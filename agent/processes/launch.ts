// Builds the command line of a process: helpers that each take one step, then the program.
// Guarantees for an app: its user has no supplementary groups if the agent is root, and no program gives it more
// privileges. Its variables take effect only after the last helper: they also change other programs, such as
// LD_PRELOAD. They are in no argument list.
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import { killedFirst } from '#model/apps/oom-score.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Launch, ProcessSpec } from '#platform/ports.ts';
import { withLogRelay } from './log-relay.ts';
import { asUser } from './users.ts';

export const defaultPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * A shell that waits for the program, and writes its exit code to an open file. It ignores the stop signals, which go
 * to the whole group. If it is killed too, it writes nothing.
 */
const exitKeeper = [
  '/bin/sh',
  '-c',
  'trap : HUP INT QUIT TERM USR1 USR2 PIPE; "$@" 3>&-; c=$?; echo "$c" >&3; exit "$c"',
  'sh',
];

/** The environment of a program. */
export interface Variables {
  env: Record<string, string> & { PATH: string };
  /** Variables by which the agent finds processes. The helpers have them too. */
  marks: Record<string, string>;
}

/**
 * Returns how to start the program of a spec. Throws `process_failed` if a program is missing, or if this agent cannot
 * change the user.
 */
export function launchOf(spec: ProcessSpec, { env, marks }: Variables): Launch {
  const program = [executable(spec.command, env.PATH), ...spec.args];
  const launch = ([command = '', ...args]: string[], variables: Launch['env']): Launch => ({
    command,
    args,
    env: variables,
    ...(spec.cwd !== undefined && { cwd: spec.cwd }),
  });
  const exitRecorder = spec.keepExit ? exitKeeper : [];
  if (!spec.isApp) {
    const user = spec.uid === undefined ? [] : [findHelper('setpriv'), ...asUser(spec)];
    const relay = spec.hasLogRelay ? [findHelper('bash'), ...withLogRelay] : [];
    return launch([...user, ...relay, ...exitRecorder, ...program], { ...env, ...marks });
  }
  // An app's variables pass the helpers under other names, so that one such as LD_PRELOAD can't affect them. `env -S`
  // restores the real names just before the program.
  const disguisedEnv = Object.fromEntries(
    Object.entries({ ...env, ...marks }).map((pair, at) => [`PHOTONCLOUD_ENV_${at}`, pair.join('=')]),
  );
  const restoreEnv = [
    findHelper('env'),
    '-S',
    ['-i', '--', ...Object.keys(disguisedEnv).map((name) => `\${${name}}`)].join(' '),
  ];
  // `env` would read a path with "=" as a variable, so setpriv executes such a program instead.
  const exec = program[0]?.includes('=') ? withoutPrivileges([]) : [];
  return launch(
    [...killedFirst, ...withoutPrivileges(userFlags(spec)), ...exitRecorder, ...restoreEnv, ...exec, ...program],
    {
      PATH: defaultPath,
      ...disguisedEnv,
      ...marks,
    },
  );
}

function withoutPrivileges(flags: readonly string[]): string[] {
  return [findHelper('setpriv'), ...flags, '--no-new-privs', '--'];
}

/** Returns the flags that set the user and the groups, which only root can change. */
function userFlags({ name, uid, gid }: ProcessSpec): string[] {
  const ownUid = process.getuid?.();
  const ownGid = process.getgid?.();
  if (ownUid === 0) return [`--reuid=${uid ?? ownUid}`, `--regid=${gid ?? ownGid}`, '--clear-groups'];
  if ((uid ?? ownUid) === ownUid && (gid ?? ownGid) === ownGid) return [];
  throw new PhotonError('process_failed', `could not start ${name} as ${uid}:${gid}: the agent does not run as root`, {
    next: 'Remove run.user, or run the agent as root',
  });
}

function findHelper(name: string): string {
  const found = candidatePaths(name, defaultPath).find(isExecutable);
  if (found !== undefined) return found;
  throw new PhotonError('process_failed', `the node has no program ${name}, which the agent needs to start processes`, {
    next: 'Install the packages util-linux, coreutils and bash there',
  });
}

/** Returns the absolute path of an executable program. */
function executable(command: string, path: string): string {
  const found = candidatePaths(command, path).find(isExecutable);
  if (found !== undefined) return found;
  throw new PhotonError('process_failed', `no executable program ${command} on this node`, {
    facts: { command },
    expected: 'an absolute path, or a name in the PATH',
    next: isAbsolute(command)
      ? 'Install it, or correct run.command'
      : `Install it, or use its absolute path; the agent searched ${path}`,
  });
}

function candidatePaths(command: string, path: string): string[] {
  if (isAbsolute(command)) return [command];
  return command.includes('/') ? [] : path.split(delimiter).map((directory) => join(directory, command));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
