// Gives a managed Caddy a user of its own, if the agent runs as root: Caddy reads requests from the network.
// Guarantees: Caddy's files belong to its user before each start. If that user can't run the program or reach the
// files, Caddy runs as the agent's user, as it did before.
import { asPhotonError } from '#model/core/errors.ts';
import type { Log } from '#platform/ports.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { asUser, letOthersEnter, resolveUser, runChecked, type UserIds } from '#agent/processes/users.ts';

/** Returns the uid of a managed or external Caddy; undefined if the machine has no such user. */
export async function findCaddyUid({ caddy }: AgentConfig): Promise<number | undefined> {
  return (await resolveUser(caddy.user).catch(() => undefined))?.uid;
}

/** Prepares the next start of Caddy, which must not run. Undefined: it runs as the agent's user. */
export async function prepareCaddyUser(
  { caddy, data_dir: dataDir }: AgentConfig,
  log: Log,
): Promise<UserIds | undefined> {
  const directory = pathsOf(dataDir).caddy;
  const [program = ''] = caddy.command;
  try {
    const user = await resolveUser(caddy.user);
    if (user.uid === 0) return undefined;
    makeDirectory(directory);
    await letOthersEnter(dataDir);
    await runChecked('chown', ['-R', '-h', `${user.uid}:${user.gid}`, directory]);
    await runChecked('setpriv', [
      ...asUser(user),
      '/bin/sh',
      '-c',
      'cd "$1" && command -v "$2" >/dev/null',
      'sh',
      directory,
      program,
    ]);
    return user;
  } catch (thrown) {
    log.warn(
      { err: asPhotonError(thrown), user: caddy.user },
      'Caddy runs as root, because its user cannot run the program or reach its directory. Check caddy.user and the permissions of both',
    );
    return undefined;
  }
}
