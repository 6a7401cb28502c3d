// Decides which devices of the WireGuard mesh have ended with their owner. Pure.
// Guarantees: a device does not outlive its owner's login. A device without an owner never ends by itself.
import type { Peer, User } from '#model/core/generated.ts';

/** Returns the field that binds a device to the current login of a user. */
export function ownedBy({ login_id: loginId, name }: User): Pick<Peer, 'owner'> {
  return { owner: { user: name, login_id: loginId } };
}

/**
 * Checks whether a peer is a device whose owner is disabled, deleted or invited again. `users`: the valid records.
 * `unknownUsers`: the names of the invalid ones, whose devices stay.
 */
export function hasEndedOwner({ owner, type }: Peer, users: readonly User[], unknownUsers: readonly string[]): boolean {
  if (type !== 'device' || !owner || unknownUsers.includes(owner.user)) return false;
  const user = users.find(({ name }) => name === owner.user);
  return !user || user.disabled === true || user.login_id !== owner.login_id;
}
