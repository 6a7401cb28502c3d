// The API's copy of cluster records: the states of the authorities, revoked certificates, live controllers, nodes.
// Guarantees: a record that becomes invalid keeps its previous content; while the store is unreachable, the last known
// records stay in effect.
// Callers must: call `close`.
import type { ChangeSet } from '#store/follow.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { ClusterPorts, Guard, KeyValue } from '#platform/ports.ts';
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { ClusterMeta, Controller, MasterKeys, Node, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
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

export function openClusterCache(options: ClusterCacheOptions) {
  const { store, clusterId, clock, onAuthorities } = options;
  const caKey = keyOf(clusterId, 'ca');
  const metaKey = keyOf(clusterId, 'cluster');
  const ofKeys = [keyOf(clusterId, 'master-keys'), prefixOf(clusterId, 'controller')];
  const revoked = new Map<string, RevokedCertificate>();
  const controllers = new Map<string, Controller>();
  const nodes = new Map<string, Entry<Node>>();
  const sourcesAt = (key: string): string[] => [nodes.get(key)?.record ?? []].flat().flatMap(sourceAddressesOf);
  let onAddresses: (() => void) | undefined;
  let meta: ClusterMeta | undefined;
  let masterKeys: Entry<MasterKeys> | undefined;
  const prefixes = [metaKey, caKey, prefixOf(clusterId, 'revoked-certificate'), prefixOf(clusterId, 'node'), ...ofKeys];
  const mirror = openMirror(store, prefixes, options);
  const take = (parsed: ParsedEntry): void => {
    if (!parsed.ok) return;
    const { key, record } = parsed.entry;
    if (parsed.kind === 'cluster') meta = parsed.entry.record;
    else if (parsed.kind === 'master-keys') masterKeys = parsed.entry;
    else if (parsed.kind === 'node') nodes.set(key, parsed.entry);
    else if (parsed.kind === 'controller') controllers.set(key, record as Controller);
    else if (parsed.kind === 'revoked-certificate') revoked.set(key, record as RevokedCertificate);
  };
  const takeAll = ({ changes, relisted }: ChangeSet): void => {
    for (const { key, after } of changes) {
      const parsed = after && parseEntry(clusterId, after);
      const sources = sourcesAt(key).join();
      if (parsed) take(parsed);
      else {
        if (key === masterKeys?.key) masterKeys = undefined;
        controllers.delete(key);
        revoked.delete(key);
        nodes.delete(key);
      }
      if (sourcesAt(key).join() !== sources) onAddresses?.();
    }
    if (!relisted && !changes.some(({ key }) => key === caKey || key === metaKey)) return;
    const authorities = mirror.get(caKey);
    // Without a record of the cluster, the store was emptied or belongs to another cluster: it gets no CA from here.
    if (authorities ?? mirror.get(metaKey)) onAuthorities(authorities);
  };
  mirror.onChange((change) => retryOnce('record', () => takeAll(change)));
  return {
    environment: () => meta?.environment,
    floating: { current: () => floatingAddressOf(meta), onChange: subscriberOf(mirror, [metaKey]) },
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
    masterKeys: () => masterKeys,
    /** Calls the handler after each change of these two. */
    onKeysChange: subscriberOf(mirror, ofKeys),
    node: (nodeId: string) => nodes.get(keyOf(clusterId, 'node', nodeId)),
    /** Returns the addresses from which the nodes connect, sorted. */
    nodeAddresses: () => [...new Set([...nodes.keys()].flatMap(sourcesAt))].sort(),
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
