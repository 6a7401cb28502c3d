// Decides what happens if the machine of the store no longer has the address at which the store listens.
// Guarantees: only a single server follows its address, and only if its operator has fixed none: other machines would
// lose the store, and a chosen address may keep the cluster off a public network.
import { addressKindOf } from '#model/core/address.ts';
import { commandLine } from '#model/core/advice.ts';

export interface LostAddress {
  /** In the settings of this machine. */
  address: string;
  /** The machine's address on its default route; undefined if it has no such route. */
  current: string | undefined;
  /** The machine is a member of etcd, and has no embedded store. */
  isMember: boolean;
}

/** What the files of this machine's agent say, as the store is unreachable. */
export interface KnownNodes {
  ownId: string;
  /** All nodes of the cluster, when the agent last read the store. */
  ids: readonly string[];
  /** `node.follow_address`, which `install` sets unless the operator names an address. */
  mayFollow: boolean;
}

/** Returns the address to which the machine moves its programs by itself; undefined if it must not. */
export function addressToFollow(lost: LostAddress, { ids, mayFollow, ownId }: KnownNodes): string | undefined {
  const isAlone = ids.length > 0 && ids.every((id) => id === ownId);
  return mayFollow && isAlone && !lost.isMember ? usableAddress(lost) : undefined;
}

/** Returns the cause and the remedy for the operator. */
export function describeLostAddress(lost: LostAddress): { message: string; advice: string } {
  const { address, isMember } = lost;
  const current = usableAddress(lost);
  const remedy = isMember
    ? 'replace this member of etcd: see docs/guides/control-plane.md#replace-a-machine-of-the-control-plane'
    : `move the cluster to the new one: sudo ${commandLine('reconnect', { ip: current ?? 'ADDRESS' })}`;
  return {
    message: `this machine no longer has the address ${address}, at which its store listens${current === undefined ? '' : `; it has ${current}`}`,
    advice: `give the machine its address again, or ${remedy}`,
  };
}

/** Returns the current address, unless it is one that a machine takes while DHCP fails. */
function usableAddress({ current }: LostAddress): string | undefined {
  return addressKindOf(current ?? '') === 'unicast' ? current : undefined;
}
