// Checks files with keys and the directories above them: only their owner may read or replace them, and only the
// sidecars may read theirs.
import { type Advice, commandFor } from '#model/core/advice.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import type { FileFacts } from './facts.ts';
import { checkFindings, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';

/**
 * Checks that only their owner can read or replace key files. `uid`: the expected owner. `renew`: the command that
 * replaces a key.
 */
export function checkKeyFiles(
  check: string,
  secrets: Known<readonly FileFacts[]>,
  uid: number,
  renew: Advice,
): Finding[] {
  const troubles = troublesOf(secrets, (files) => files.map((file) => exposureOf(file, uid, renew)));
  const count = isKnown(secrets) ? secrets.value.length : 0;
  return checkFindings(check, troubles, count, 'only their owner can read or replace keys');
}

/** Checks the modes of the keys of the admin, the store and the controller, whichever user owns them. */
export function checkClusterKeys(keys: Known<readonly FileFacts[]>): Finding[] {
  const renew = commandFor('rotateCa');
  const troubles = troublesOf(keys, (files) => files.map((file) => exposureOf(file, file.uid, renew)));
  const count = isKnown(keys) ? keys.value.filter(({ directory }) => !directory).length : 0;
  return checkFindings('store_key_files', troubles, count, "only their owner can read or replace the store's keys");
}

/** Returns a trouble if a key or its directory has the wrong owner, or a mode that gives others access. */
function exposureOf(
  { path, directory, isForGroup, mode, uid: owner }: FileFacts,
  expectedUid: number,
  renew: Advice,
): Trouble | undefined {
  const octalMode = (mode & 0o777).toString(8).padStart(4, '0');
  // A directory that root owns is safe, but the expected user can't use a key that root owns.
  if (owner !== expectedUid && !(directory && owner === 0))
    return troubleOf(reasonOf('file_owner', { path, owner, uid: expectedUid }));
  if (directory)
    return (mode & 0o022) === 0 ? undefined : troubleOf(reasonOf('directory_writable', { path, mode: octalMode }));
  // Only the owner may have access, except that the group of the sidecars, or of etcd, may read its keys.
  return (mode & (isForGroup ? 0o037 : 0o077)) === 0
    ? undefined
    : troubleOf(reasonOf('key_readable', { path, mode: octalMode }), { renew });
}
