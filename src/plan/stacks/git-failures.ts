// The limits of git on a builder, and what its failures mean. Pure.
// Guarantees: no message has the body of an HTTP response, so a URL reads no page of another server.
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { GitUrl } from '#model/stacks/git.ts';

/** For one run of git. After `turnMs`, a fetch no longer delays others. */
export const gitLimits = {
  ms: 600_000,
  turnMs: 20_000,
  memoryBytes: 2 ** 29,
  packBytes: 2 ** 29,
  outputBytes: 2 ** 24,
};

interface EndedGit {
  code: number | null;
  /** The end of its error output, in English, without credentials. */
  said: string;
  isLate: boolean;
}

const notReached =
  /^(ssh: |kex_exchange|Connection (closed|reset|timed out|to )|Timeout, |client_loop|Unable to negotiate)/;
const refused = /Permission denied \(|could not read (Username|Password)|Authentication failed|error: 40[13]/;

/** Returns the error for a failed run of git or ssh. Without `server`, it has only read what was fetched before. */
export function gitFailure({ code, isLate, said }: EndedGit, server: GitUrl | undefined): PhotonError {
  const lines = said.split(/[\r\n]+/).filter((line) => line !== '' && !line.startsWith('remote:'));
  const has = (pattern: RegExp): boolean => lines.some((line) => pattern.test(line));
  const causeLine =
    lines.find((line) => notReached.test(line)) ?? lines.find((line) => /^(fatal|error):/.test(line)) ?? lines.at(-1);
  const why = isLate
    ? `timed out after ${gitLimits.ms / 60_000}m`
    : (causeLine?.replace(/^\w+: /, '').slice(0, 300) ?? 'no response');
  const what = server ? `could not fetch from ${server.url}` : 'could not read the commit';
  const error = (kind: PhotonError['code'], problem: string, next?: string) =>
    new PhotonError(kind, `${what}: ${problem}`, { next });
  if (code === 127 || has(/ssh: not found/))
    return error('unsupported', 'the builder lacks git or ssh', 'Install them there: apt install git openssh-client');
  if (has(/^(unshare|mount|chroot|setpriv): /))
    return error('unsupported', `the builder can't confine git: ${why}`, 'Run its agent as root');
  if (has(/No space left on device|Out of diskspace/)) return error('disk_full', 'the disk of the builder is full');
  if (has(/File too large|[Oo]ut of memory|maximum allowed size/))
    return error('too_large', `the commit needs more than ${bytesText(gitLimits.packBytes)} of disk or memory`);
  if (!server) return error(has(/^(fatal|error):/) ? 'invalid_argument' : 'internal', why);
  if (has(/Host key verification failed/))
    return error(
      'host_key_changed',
      'the server does not have the pinned host key',
      'Check its key, and connect the repository again',
    );
  if (has(/not our ref|unadvertised object|remote ref/)) return error('not_found', 'the server has no such commit');
  if (has(/returned error: 30\d/))
    return error('policy_refused', 'the server redirects', 'Use the URL to which it redirects');
  // Also from a reverse proxy whose git server is down.
  if (has(/error: 404|repository .{0,1100} not found/))
    return error(
      'git_unreachable',
      'the server responds with 404',
      'Check the URL, and that the token may read the repository',
    );
  if (has(refused) || (has(/Could not read from remote repository/) && !has(notReached))) {
    const next =
      server.scheme === 'ssh' ? 'add the deploy key to the repository' : 'give a token that may read the repository';
    return error('git_denied', 'the server refuses access, or has no such repository', `Check the URL, and ${next}`);
  }
  const isUntrusted = has(/certificate/i);
  return error(
    'git_unreachable',
    why,
    isUntrusted ? "To trust the server's CA, add it to the CA bundle of the builder" : undefined,
  );
}
