// The API's copy of cluster records: the states of the authorities, revoked certificates, live controllers, nodes,
// peers.
// Guarantees: a record that becomes invalid keeps its previous content; while the store is unreachable, the last known
// records stay in effect.
// Callers must: call `close`.
import type { ChangeSet } from '#store/follow.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { ClusterPorts, Guard, KeyValue } from '#platform/ports.ts';
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type {
  ClusterMeta,
  Controller,
  MasterKeys,
  Node,
  OidcSettings,
  Peer,
  RevokedCertificate,
} from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import { containerMeshOf } from '#model/network/wireguard.ts';
import { sourceAddressesOf } from '#plan/install/ufw.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

export type ClusterCache = ReturnType<typeof openClusterCache>;

export interface ClusterCacheOptions extends ClusterPorts {
  /** Called with the value of `mtls/ca`, at first and after each change; undefined if the key does not exist. */
  onAuthorities: (kv: KeyValue | undefined) => void;
}

/** Returns a function that subscribes a handler to the changes below these prefixes. */
function subscriberOf(mirror: Mirror, prefixes: readonly string[]): (handler: () => void) => void {
  return (handler) =>
    void mirror.onChange(({ changes }) => {
      if (changes.some(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))) handler();
    });
}

/** The last valid version of each record that the cache follows. */
class CachedRecords {
  meta: ClusterMeta | undefined;
  masterKeys: Entry<MasterKeys> | undefined;
  oidc: Entry<OidcSettings> | undefined;
  readonly controllers = new Map<string, Controller>();
  readonly nodes = new Map<string, Entry<Node>>();
  readonly peers = new Map<string, Peer>();
  readonly revoked = new Map<string, RevokedCertificate>();

  /** Stores a record. If it is invalid, its previous version stays. */
  put(parsed: ParsedEntry): void {
    if (!parsed.ok) return;
    const { key, record } = parsed.entry;
    if (parsed.kind === 'cluster') this.meta = parsed.entry.record;
    if (parsed.kind === 'master-keys') this.masterKeys = parsed.entry;
    if (parsed.kind === 'oidc') this.oidc = parsed.entry;
    if (parsed.kind === 'node') this.nodes.set(key, parsed.entry);
    if (parsed.kind === 'peer') this.peers.set(key, parsed.entry.record);
    if (parsed.kind === 'controller') this.controllers.set(key, record as Controller);
    if (parsed.kind === 'revoked-certificate') this.revoked.set(key, record as RevokedCertificate);
  }

  /** Forgets a deleted record. Only the record of the cluster stays. */
  delete(key: string): void {
    if (key === this.masterKeys?.key) this.masterKeys = undefined;
    if (key === this.oidc?.key) this.oidc = undefined;
    this.controllers.delete(key);
    this.revoked.delete(key);
    this.nodes.delete(key);
    this.peers.delete(key);
  }

  /** Returns the addresses in a WireGuard mesh that was turned on later, of the nodes at these hosts. */
  meshAddressesOf(hosts: readonly string[]): string[] {
    if (containerMeshOf(this.meta) === undefined) return [];
    const peers = this.peers.values().filter(({ endpoint }) => endpoint !== undefined && hosts.includes(endpoint));
    return peers.map(({ address }) => address).toArray();
  }

  /** Returns the addresses from which the node with this key connects; none for the key of another record. */
  addressesAt(key: string): string[] {
    const node = this.nodes.get(key);
    return node ? [...sourceAddressesOf(node.record)] : [];
  }
}

/** Follows the records that the controller's API needs for its requests, and returns functions that read them. */
export function openClusterCache(options: ClusterCacheOptions) {
  const { store, clusterId, clock, onAuthorities } = options;
  const caKey = keyOf(clusterId, 'ca');
  const metaKey = keyOf(clusterId, 'cluster');
  const keyringPrefixes = [
    keyOf(clusterId, 'master-keys'),
    keyOf(clusterId, 'oidc'),
    prefixOf(clusterId, 'controller'),
  ];
  const prefixes = (['revoked-certificate', 'node', 'peer'] as const).map((kind) => prefixOf(clusterId, kind));
  const mirror = openMirror(store, [metaKey, caKey, ...prefixes, ...keyringPrefixes], options);
  const records = new CachedRecords();
  const { controllers, nodes, revoked } = records;
  let onAddresses: (() => void) | undefined;

  const applyChanges = ({ changes, relisted }: ChangeSet): void => {
    for (const { key, after } of changes) {
      const addressesBefore = records.addressesAt(key).join();
      const parsed = after && parseEntry(clusterId, after);
      if (parsed) records.put(parsed);
      else records.delete(key);
      if (records.addressesAt(key).join() !== addressesBefore) onAddresses?.();
    }

    const mayAffectCa = relisted || changes.some(({ key }) => key === caKey || key === metaKey);
    if (!mayAffectCa) return;
    const authorities = mirror.get(caKey);
    // Without a record of the cluster, the store was emptied or belongs to another cluster: it gets no CA from here.
    if (authorities ?? mirror.get(metaKey)) onAuthorities(authorities);
  };
  mirror.onChange((changes) => retryOnce('record', () => applyChanges(changes)));

  return {
    environment: () => records.meta?.environment,
    isHardened: () => records.meta?.hardened === true,
    floating: { current: () => floatingAddressOf(records.meta), onChange: subscriberOf(mirror, [metaKey]) },
    meshAddressesOf: (hosts: readonly string[]) => records.meshAddressesOf(hosts),

    /**
     * Returns a guard that holds only in a store of this cluster; undefined if the store's cluster is another one or
     * unknown.
     */
    ofOurStore: (): Guard | undefined => {
      const kv = mirror.get(metaKey);
      return kv && { key: metaKey, modRevision: kv.modRevision };
    },

    /** Returns the API addresses of the live controllers, in the order of their ids. */
    controllers: () => [...controllers].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, { api }]) => api),
    liveControllers: () => [...controllers.values()],
    masterKeys: () => records.masterKeys,
    hasUnsealSetting: () => records.oidc?.record.unseal !== undefined,

    /** Calls the handler after each change of the master keys, the OIDC settings or the controllers. */
    onKeysChange: subscriberOf(mirror, keyringPrefixes),
    node: (nodeId: string) => nodes.get(keyOf(clusterId, 'node', nodeId)),

    /** Returns the addresses from which the nodes connect, sorted. */
    nodeAddresses: () => [...new Set([...nodes.keys()].flatMap((key) => records.addressesAt(key)))].sort(),

    /** Calls the handler after each change of these addresses. */
    onAddressesChange: (handler: () => void): void => void (onAddresses = handler),

    /** Certificates that are refused now. */
    revoked: {
      has: (fingerprint: string) => {
        const record = revoked.get(keyOf(clusterId, 'revoked-certificate', fingerprint));
        return record !== undefined && isRefused(record, clock.now());
      },
    },

    /** Returns the record that revokes a certificate, now or later. */
    revocation: (fingerprint: string) => mirror.get(keyOf(clusterId, 'revoked-certificate', fingerprint)),

    /**
     * Returns why an operator has barred this service from certificates on that node; undefined if it is not barred.
     */
    barred: (subject: string, nodeId: string) =>
      [...revoked.values()].find(
        (record) => record.reissue === false && record.subject === subject && (record.node_id ?? nodeId) === nodeId,
      )?.reason,

    /** Returns the record of a revoked certificate; undefined if there is none, or only an invalid one. */
    revocationOf: (fingerprint: string) => revoked.get(keyOf(clusterId, 'revoked-certificate', fingerprint)),
    close: () => mirror.close(),
  };
}
