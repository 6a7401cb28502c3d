// Limits of the store's access control, which depend on its type, version and configuration. Pure.

/** Facts about the store. */
export interface StoreFacts {
  /** As etcd reports it: `3.5.36`. */
  version: string;
  /** Addresses for the connections between members. */
  peerUrls: readonly string[];
}

/**
 * Checks whether the store is photoncloud-chainfire. It also reports an etcd version, for compatibility, but unlike
 * etcd it has no peer address.
 */
export function isEmbedded({ peerUrls }: Pick<StoreFacts, 'peerUrls'>): boolean {
  return peerUrls.length === 0;
}

/** Returns the name of the store's daemon, for messages. */
export function nameOfStore(facts: Pick<StoreFacts, 'peerUrls'>): string {
  return isEmbedded(facts) ? 'photoncloud-chainfire' : 'etcd';
}

/** Something that the store's access control cannot prevent. */
export interface StoreLimit {
  /** Stable, for programs. */
  id: string;
  /** What is possible despite all access rights. */
  message: string;
  /** What the operator can do about it; absent if there is no remedy. */
  next?: string;
}

interface Flaw extends Omit<StoreLimit, 'next'> {
  /**
   * Minor version → first patch release with the fix. Newer minor versions never had the flaw; all others have no fix.
   */
  mended: Readonly<Record<string, number>>;
}

/** Each flaw gives a client with any certificate of the cluster more access than its rights allow. */
const flaws: readonly Flaw[] = [
  {
    id: 'nested_transactions',
    message: 'a client can read and write every key in a nested transaction, whatever its permissions (CVE-2026-33343)',
    mended: { '3.4': 42, '3.5': 28, '3.6': 9 },
  },
  {
    id: 'open_calls',
    message:
      'a client with any certificate of the cluster can compact the history, raise alarms and use leases of other clients (CVE-2026-33413)',
    mended: { '3.4': 42, '3.5': 28, '3.6': 9 },
  },
  {
    id: 'previous_values',
    message:
      'a write in a transaction returns the previous value, even to a client that has no permission to read it (CVE-2026-44283)',
    mended: { '3.4': 44, '3.5': 30, '3.6': 11 },
  },
  {
    id: 'open_watches',
    message: 'a client with permission to read one key can watch all keys that follow it (CVE-2026-73499)',
    mended: { '3.5': 33, '3.6': 14, '3.7': 1 },
  },
  {
    id: 'full_store',
    message: 'while the store is out of space, a node can delete every key and turn authentication off',
    mended: { '3.5': 36, '3.6': 0 },
  },
];

/**
 * The embedded store ends a watch when its rights are revoked, checks whether certificates are, and limits each writer.
 */
const etcdOnlyLimits = new Set(['lasting_watches', 'revoked_certificates', 'no_shares']);

/** Limits of every version of etcd. */
const always: readonly StoreLimit[] = [
  {
    id: 'node_access',
    message: 'a compromised node can read all services with their `env`, and report wrong states of its own instances',
    next: 'Keep secrets out of `env`: use `run.secrets`',
  },
  {
    id: 'lasting_watches',
    message: 'a client that loses a permission still receives the changes that it watches, until its connection closes',
    next: 'To end all watches at once, restart the etcd members one after another',
  },
  {
    id: 'revoked_certificates',
    message:
      'etcd does not check revocation: a stolen certificate gives access to the store until it expires or its node is deleted',
    next: 'If the key of a node was stolen, delete the node, and let the machine join under another id',
  },
  {
    id: 'no_shares',
    message:
      'etcd does not limit a client: a deployer can fill it, and so can a node with leases, or while no controller runs',
    next: 'Keep the quota of etcd at 2 GiB or more, and alert on its size',
  },
  {
    id: 'controllers_are_root',
    message:
      'controllers have full access to the store, including other clusters in it, because only root can manage users',
    next: 'Use separate stores for clusters that do not trust each other',
  },
];

/** Limits that no other version or setting removes. */
export const unavoidable: ReadonlySet<string> = new Set(always.map(({ id }) => id));

/** The versions without any of the flaws. */
export const fixedEtcd = '3.5.36, 3.6.14, 3.7.1 or newer';

export const isFlawed = (version: string): boolean => flaws.some(({ mended }) => !hasFix(version, mended));

/** Returns the limits of this store, most severe first. */
export function storeLimits({ version, peerUrls }: StoreFacts): StoreLimit[] {
  if (isEmbedded({ peerUrls })) return always.filter(({ id }) => !etcdOnlyLimits.has(id));
  const unfixed = flaws.filter(({ mended }) => !hasFix(version, mended));
  const upgrade = `Upgrade etcd ${version} to ${fixedEtcd}`;
  const hasPlaintextPeers = peerUrls.length > 1 && peerUrls.some((url) => url.startsWith('http:'));
  return [
    ...unfixed.map(({ id, message }) => ({ id, message, next: upgrade })),
    ...(hasPlaintextPeers ? [openPeers] : []),
    ...always,
  ];
}

const openPeers: StoreLimit = {
  id: 'open_peers',
  message: 'etcd members communicate in plaintext: anyone who can reach their peer ports has full access',
  next: 'Restrict the peer ports to the members, or use TLS: --peer-cert-file, --peer-key-file, --peer-trusted-ca-file, --peer-client-cert-auth',
};

/** Checks whether an etcd version has the fix for a flaw. An unreadable version is not etcd's, and counts as fixed. */
function hasFix(version: string, fixedIn: Flaw['mended']): boolean {
  const [, major, minor, patch] = /^v?(\d+)\.(\d+)\.(\d+)/.exec(version) ?? [];
  if (major === undefined) return true;
  const firstFixedPatch = fixedIn[`${major}.${minor}`];
  if (firstFixedPatch !== undefined) return Number(patch) >= firstFixedPatch;
  const rankOf = (version: string): number => Number(version.split('.')[0]) * 1000 + Number(version.split('.')[1]);
  return rankOf(`${major}.${minor}`) > Math.max(...Object.keys(fixedIn).map(rankOf));
}
