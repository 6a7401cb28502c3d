// Revokes the certificates of deleted nodes and services, and deletes the records of expired certificates. Runs
// periodically, not with every change.
// Guarantees: pure; deletes the record of a valid certificate only if the certificate is revoked. An owner that is
// missing only for a moment, as after a mistake or a move, keeps its certificates. An unreadable owner counts as
// present. Writes only what is due, and a limited number of records at once.
import type { Entry } from '#model/store/entry.ts';
import type { CertificateBinding, IssuedCertificate, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { reservedService } from '#model/network/rules.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { sameJson } from '#model/core/json.ts';
import { isOnRecord } from './lifetime.ts';
import { isRefused, nodeDeleted, revocationsOf } from './revocation.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import { confirmedNowMs } from '#plan/nodes/clock-skew.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { oncePer } from '#model/core/once-per.ts';

/** Records are kept for this long after expiry: clocks differ, and an operator may ask why a certificate is refused. */
const expiredMs = 3_600_000;
/** A node or service whose record is missing for this long was deleted. */
const deletedMs = 60_000;
/** A service that has not been on a node for this long has moved. */
const movedMs = 600_000;
const maxAtOnce = 100;

/** Since when the owner of a certificate is missing (monotonic ms), by the key of the certificate's record. */
export type OwnerlessSince = ReadonlyMap<string, number>;

/** The inputs and the results so far of one call of `planCertificates`. */
interface CleanupPass {
  snapshot: ClusterSnapshot;
  /** Records that expired before this time are deleted. */
  expiryCutoffMs: number;
  previousOwnerlessSince: OwnerlessSince;
  ownerlessSince: Map<string, number>;
  revocations: ClusterAction[];
  deletions: ClusterAction[];
}

/**
 * Plans to revoke certificates whose owner (a node, or a service on a node) has been missing for a while, and to delete
 * the records of expired ones. Revocations come first, and the number of actions is limited. The result's `since`
 * records since when each owner is missing; pass it to the next call as `previousOwnerlessSince`.
 */
export function planCertificates(
  snapshot: ClusterSnapshot,
  previousOwnerlessSince: OwnerlessSince,
): { actions: ClusterAction[]; since: OwnerlessSince } {
  const { tables } = snapshot;
  const pass: CleanupPass = {
    snapshot,
    expiryCutoffMs: confirmedNowMs(snapshot) - expiredMs,
    previousOwnerlessSince,
    ownerlessSince: new Map(),
    revocations: [],
    deletions: [],
  };
  const key = (kind: 'node' | 'service', id: string): string => keyOf(tables.clusterId, kind, id);
  // An unreadable record counts as existing. The service of the ingress nodes never has a record.
  const exists = (kind: 'node' | 'service', id: string): boolean =>
    tables[`${kind}s`].has(id) || tables.invalid.has(key(kind, id)) || (kind === 'service' && id === reservedService);
  const deletedNode: Ownerless = { reason: nodeDeleted, afterMs: deletedMs };
  const deletedService: Ownerless = { reason: 'service_removed', afterMs: deletedMs };
  const movedService: Ownerless = { reason: 'service_removed', afterMs: movedMs };

  // The record of an existing node stays: it shows that the node is back too late, and whether it may renew itself.
  for (const [nodeId, entry] of tables.nodeBindings) if (!exists('node', nodeId)) planCleanup(pass, entry, deletedNode);

  for (const [service, issuedByNode] of tables.issued) {
    const assignedNodes = assignedNodesOf(tables, service);
    const whyOwnerless = (nodeId: string): Ownerless | undefined => {
      if (!exists('node', nodeId)) return deletedNode;
      if (assignedNodes.has(nodeId)) return undefined;
      if (!exists('service', service)) return deletedService;
      // The next run of a job may need the certificate again.
      return tables.services.get(service)?.record.kind === 'job' ? undefined : movedService;
    };
    for (const [nodeId, entry] of issuedByNode) planCleanup(pass, entry, whyOwnerless(nodeId));
  }

  for (const [service, entry] of tables.bindings)
    if (isBeforeCutoff(pass, entry.record.expires_at)) planDeletion(pass, entry, 'it has expired');
    else if (!exists('service', service) && !tables.issued.has(service))
      planDeletion(pass, entry, 'its service is deleted');
  for (const entry of tables.revoked.values())
    if (isBeforeCutoff(pass, entry.record.until) && !preventsRenewal(tables, entry.record))
      planDeletion(pass, entry, 'it has expired');

  const sortByKey = (actions: ClusterAction[]): ClusterAction[] => actions.sort((a, b) => (a.key < b.key ? -1 : 1));
  const actions = [...sortByKey(pass.revocations), ...sortByKey(pass.deletions)];
  return { actions: actions.slice(0, maxAtOnce), since: pass.ownerlessSince };
}

/** Checks whether a revocation still keeps a machine with the CA from renewing the expired certificate of its node. */
function preventsRenewal({ nodeBindings }: ClusterTables, revocation: RevokedCertificate): boolean {
  const { fingerprint_sha256: fingerprint, node_id: nodeId = '', reissue } = revocation;
  const binding = nodeBindings.get(nodeId)?.record;
  return reissue === false && binding !== undefined && isOnRecord(binding, fingerprint);
}

/** Returns the nodes that a service is assigned to, including those of unreadable assignments. */
export function assignedNodesOf({ assignments, invalid }: ClusterTables, service: string): ReadonlySet<string> {
  const nodes = new Set([...(assignments.get(service)?.values() ?? [])].map(({ record }) => record.node_id));
  for (const { kind, ids } of invalid.values())
    if (kind === 'assignment' && ids['service'] === service) nodes.add(ids['node_id'] ?? '');
  return nodes;
}

/** Returns when the last certificate in a record expires. Cached: there are thousands of records, and few are due. */
const lastExpiryMsOf = oncePer(
  ({ record: { expires_at, previous = [] } }: Entry<CertificateBinding> | Entry<IssuedCertificate>) =>
    Math.max(
      ...[expires_at, ...previous.map((certificate) => certificate.expires_at)].map((at) => parseTimestamp(at) ?? 0),
    ),
);

/** Why a certificate has no owner, and how long that must last until it is revoked. */
interface Ownerless {
  reason: typeof nodeDeleted | 'service_removed';
  afterMs: number;
}

/**
 * Plans to delete a certificate record that has long expired, or to revoke its certificates once their owner has been
 * missing for `ownerless.afterMs`. `ownerless` is undefined if the owner exists. Notes in `pass` since when the owner
 * is missing.
 */
function planCleanup(
  pass: CleanupPass,
  entry: Entry<CertificateBinding> | Entry<IssuedCertificate>,
  ownerless: Ownerless | undefined,
): void {
  const { monotonicMs } = pass.snapshot;
  if (lastExpiryMsOf(entry) < pass.expiryCutoffMs) return planDeletion(pass, entry, 'it has expired');
  if (!ownerless) return;

  const sinceMs = pass.previousOwnerlessSince.get(entry.key) ?? monotonicMs;
  pass.ownerlessSince.set(entry.key, sinceMs);
  if (monotonicMs - sinceMs >= ownerless.afterMs) planRevocation(pass, entry, ownerless.reason);
}

/**
 * Plans one transaction that revokes the certificates of a deleted node, or of a service that has left a node, and
 * deletes their record. An existing revocation is only tightened: it takes effect now at the latest, and for a node it
 * forbids a reissue. If no revocation needs a write, only the record is deleted.
 */
function planRevocation(
  pass: CleanupPass,
  entry: Entry<CertificateBinding> | Entry<IssuedCertificate>,
  reason: Ownerless['reason'],
): void {
  const { nowMs: atMs, tables } = pass.snapshot;
  const certificates =
    'node_id' in entry.record ? { nodes: [], issued: [entry.record] } : { nodes: [entry.record], issued: [] };
  const isService = certificates.nodes.length === 0;
  // The service may be assigned to the node again, but a deleted node must join again.
  const writes = revocationsOf(certificates, { reason, by: 'controller', atMs, reissue: isService }).flatMap(
    (record): RecordWrite[] => {
      const existing = tables.revoked.get(record.fingerprint_sha256);
      const key = keyOf(tables.clusterId, 'revoked-certificate', record.fingerprint_sha256);
      if (!existing) return [{ key, record, expect: 0 }];
      const { revoked_at } = isRefused(existing.record, atMs) ? existing.record : record;
      const next = { ...existing.record, revoked_at, ...(!isService && { reissue: false }) };
      return sameJson(next, existing.record) ? [] : [replace(existing, next)];
    },
  );
  if (writes.length === 0) return planDeletion(pass, entry, 'it is no longer used, and already revoked');

  const { subject } = entry.record;
  pass.revocations.push({
    kind: 'certificate_revoke',
    key: entry.key,
    reason: reason === nodeDeleted ? 'its node is deleted' : 'its service is no longer assigned to the node',
    writes: [...writes, remove(entry)],
    guards: [],
    acts: [{ actor: 'controller', action: 'certificate_revoked', subject, result: 'done', reason }],
  });
}

/** Checks whether an expiry time is old enough for its record to be deleted. An unreadable time is not. */
function isBeforeCutoff({ expiryCutoffMs }: CleanupPass, time: string): boolean {
  return (parseTimestamp(time) ?? Number.POSITIVE_INFINITY) < expiryCutoffMs;
}

function planDeletion(pass: CleanupPass, entry: Entry<AnyRecord>, reason: string): void {
  pass.deletions.push({ kind: 'certificate_delete', key: entry.key, reason, writes: [remove(entry)], guards: [] });
}
