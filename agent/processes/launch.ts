// Builds the command line of a process: helpers that each take one step, then the program.
// Guarantees for an app: its user has no supplementary groups if the agent is root, and no program gives it more privileges. Its variables
// take effect only after the last helper: they also change other programs, such as LD_PRELOAD. They are in no argument list.
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, dirname, isAbsolute, join, normalize } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import type { Launch, ProcessSpec } from '#platform/ports.ts';
import { closeAbstractSockets, hasSocketScopes, isVisible } from './confinement.ts';
import { limitSockets } from './socket-families.ts';
import { asUser } from './users.ts';

export const defaultPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** The environment of a program. */
export interface Variables {
  env: Record<string, string> & { PATH: string };
  /** Variables by which the agent finds processes. The helpers have them too. */
  marks: Record<string, string>;
}

/** What a confined process needs: the script that confines it, or the flags of `nsenter` that lead into the namespaces of an app. */
export type Confining = { script: string } | { enter: readonly string[] };

/** How to start the program of a spec. Throws `process_failed` if a program is missing, or if this agent cannot change the user. */
export function launchOf(spec: ProcessSpec, { env, marks }: Variables, confining?: Confining): Launch {
  const program = [executable(spec, env.PATH), ...spec.args];
  const launch = ([command = '', ...args]: string[], variables: Launch['env']): Launch => ({
    command,
    args,
    env: variables,
    ...(spec.cwd !== undefined && { cwd: spec.cwd }),
  });
  if (!spec.isApp) {
    const user = spec.uid === undefined ? [] : [helper('setpriv'), ...asUser(spec)];
    return launch([...user, ...(spec.keepExit ? waiter(spec) : []), ...program], { ...env, ...marks });
  }
  const packed = Object.fromEntries(Object.entries({ ...env, ...marks }).map((pair, at) => [`PHOTONCLOUD_ENV_${at}`, pair.join('=')]));
  const unpack = [helper('env'), '-S', ['-i', '--', ...Object.keys(packed).map((name) => `\${${name}}`)].join(' ')];
  // `env` would read a path with this sign as a variable.
  const exec = program[0]?.includes('=') ? withoutPrivileges([]) : [];
  return launch([...restrictions(spec, confining), ...unpack, ...exec, ...program], { PATH: defaultPath, ...packed, ...marks });
}

function restrictions(spec: ProcessSpec, confining: Confining | undefined): string[] {
  const drop = withoutPrivileges(userFlags(spec));
  if (!spec.confinement) return [...drop, ...(spec.keepExit ? waiter(spec) : [])];
  const { gid, name, uid } = spec;
  if (!confining || !uid || !gid) throw new PhotonError('internal', `process ${name} cannot be confined`);
  const scope = [helper('perl'), '-e', limitSockets(hasSocketScopes), '-e', closeAbstractSockets, '--'];
  // Nothing runs as root among the files of an app that has started.
  if ('enter' in confining)
    return [helper('nsenter'), ...confining.enter, `--setuid=${uid}`, `--setgid=${gid}`, '--', ...withoutPrivileges([]), ...scope];
  const network = spec.confinement.isOffline ? ['--net'] : [];
  // The first child of the waiter is the first process of the namespace.
  const namespaces = [helper('unshare'), '--mount', '--pid', '--ipc', ...network, '--', ...waiter(spec)];
  return [...namespaces, '/bin/sh', '-c', confining.script, 'sh', ...drop, ...scope];
}

/** How many shells wait for the program, each as the parent of the next: the waiter, and the first process of its namespaces. */
export function shellsAbove({ confinement, keepExit }: ProcessSpec): number {
  return confinement ? 2 : Number(keepExit ?? false);
}

function withoutPrivileges(flags: readonly string[]): string[] {
  return [helper('setpriv'), ...flags, '--no-new-privs', '--'];
}

/**
 * A shell that waits for the program; with `keepExit` it writes the exit code to an open file. It ignores the stop signals, which go to the
 * whole group. If it is killed too, it writes nothing.
 */
function waiter({ keepExit }: ProcessSpec): string[] {
  const keep = keepExit ? 'echo "$c" >&3; ' : '';
  return ['/bin/sh', '-c', `trap : HUP INT QUIT TERM USR1 USR2 PIPE; "$@" 3>&-; c=$?; ${keep}exit "$c"`, 'sh'];
}

/** Only root can change the user and the groups. */
function userFlags({ name, uid, gid }: ProcessSpec): string[] {
  const [ownUid, ownGid] = [process.getuid?.(), process.getgid?.()];
  if (ownUid === 0) return [`--reuid=${uid ?? ownUid}`, `--regid=${gid ?? ownGid}`, '--clear-groups'];
  if ((uid ?? ownUid) === ownUid && (gid ?? ownGid) === ownGid) return [];
  throw new PhotonError('process_failed', `could not start ${name} as ${uid}:${gid}: the agent does not run as root`, {
    next: 'Remove run.user, or run the agent as root',
  });
}

function helper(name: string): string {
  const found = placesOf(name, defaultPath).find(isExecutable);
  if (found !== undefined) return found;
  throw new PhotonError('process_failed', `the node has no program ${name}, which the agent needs to start processes`, {
    next: 'Install the packages util-linux, coreutils and perl-base there',
  });
}

/** The absolute path of an executable program. */
function executable({ command, confinement }: ProcessSpec, path: string): string {
  // With `..`, the result would show whether a hidden directory exists.
  const places = placesOf(command, path).map((place) => (confinement ? normalize(place) : place));
  const found = places.find((place) => isExecutable(place) && (!confinement || isVisible(place, confinement)));
  if (found !== undefined) return found;
  // The same words for a missing and a hidden file: the author of a service must not learn which files the machine has.
  if (confinement) {
    const directory = isAbsolute(command) ? dirname(command) : 'DIRECTORY';
    throw new PhotonError('process_failed', `no executable program ${command} among the files that the process sees on this node`, {
      facts: { command },
      next: `Install it below /usr or /opt, or add its directory to run.volumes, which needs a grant: { source: ${directory}, target: ${directory}, read_only: true }`,
    });
  }
  throw new PhotonError('process_failed', `no executable program ${command} on this node`, {
    facts: { command },
    expected: 'an absolute path, or a name in the PATH',
    next: isAbsolute(command) ? 'Install it, or correct run.command' : `Install it, or use its absolute path; the agent searched ${path}`,
  });
}

function placesOf(command: string, path: string): string[] {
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
