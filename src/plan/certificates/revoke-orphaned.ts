// Revokes the certificates of deleted nodes and services, and deletes the records of expired certificates. Runs
// periodically, not with every change.
// Guarantees: pure; deletes the record of a valid certificate only if the certificate is revoked. An owner that is
// missing only for a moment, as after a mistake or a move, keeps its certificates. An unreadable owner counts as
// present. Writes only what is due, and a limited number of records at once.
import type { Entry } from '#model/store/entry.ts';
import type { CertificateBinding, IssuedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { reservedService } from '#model/network/rules.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { sameJson } from '#model/core/json.ts';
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

interface Look {
  snapshot: ClusterSnapshot;
  /** Records that expired before this time are deleted. */
  overMs: number;
  before: OwnerlessSince;
  since: Map<string, number>;
  revoked: ClusterAction[];
  forgotten: ClusterAction[];
}

/**
 * Plans the revocation of certificates without an owner, and the deletion of expired records. `before`: `since` of the
 * previous call.
 */
export function planCertificates(
  snapshot: ClusterSnapshot,
  before: OwnerlessSince,
): { actions: ClusterAction[]; since: OwnerlessSince } {
  const { tables } = snapshot;
  const look: Look = {
    snapshot,
    overMs: confirmedNowMs(snapshot) - expiredMs,
    before,
    since: new Map(),
    revoked: [],
    forgotten: [],
  };
  const key = (kind: 'node' | 'service', id: string): string => keyOf(tables.clusterId, kind, id);
  const isThere = (kind: 'node' | 'service', id: string): boolean =>
    tables[`${kind}s`].has(id) || tables.invalid.has(key(kind, id)) || (kind === 'service' && id === reservedService);
  for (const [nodeId, entry] of tables.nodeBindings)
    evaluate(look, entry, isThere('node', nodeId) ? undefined : { reason: nodeDeleted, afterMs: deletedMs });
  for (const [service, row] of tables.issued) {
    const nodes = assignedNodesOf(tables, service);
    for (const [nodeId, entry] of row) {
      if (!isThere('node', nodeId)) evaluate(look, entry, { reason: nodeDeleted, afterMs: deletedMs });
      else if (nodes.has(nodeId)) evaluate(look, entry, undefined);
      else if (!isThere('service', service)) evaluate(look, entry, { reason: 'service_removed', afterMs: deletedMs });
      // The next run of the job may need it again.
      else if (tables.services.get(service)?.record.kind === 'job') evaluate(look, entry, undefined);
      else evaluate(look, entry, { reason: 'service_removed', afterMs: movedMs });
    }
  }
  for (const [service, entry] of tables.bindings)
    if (isPast(look, entry.record.expires_at)) forget(look, entry, 'it has expired');
    else if (!isThere('service', service) && !tables.issued.has(service)) forget(look, entry, 'its service is deleted');
  for (const entry of tables.revoked.values())
    if (isPast(look, entry.record.until)) forget(look, entry, 'it has expired');
  const inOrder = (actions: ClusterAction[]): ClusterAction[] => actions.sort((a, b) => (a.key < b.key ? -1 : 1));
  return { actions: [...inOrder(look.revoked), ...inOrder(look.forgotten)].slice(0, maxAtOnce), since: look.since };
}

/** Returns the nodes that a service is assigned to, including those of unreadable assignments. */
export function assignedNodesOf({ assignments, invalid }: ClusterTables, service: string): ReadonlySet<string> {
  const nodes = new Set([...(assignments.get(service)?.values() ?? [])].map(({ record }) => record.node_id));
  for (const { kind, ids } of invalid.values())
    if (kind === 'assignment' && ids['service'] === service) nodes.add(ids['node_id'] ?? '');
  return nodes;
}

/** Returns when the last certificate in the record expires. There are thousands of records, and few are due. */
const endOf = oncePer(
  ({ record: { expires_at, previous = [] } }: Entry<CertificateBinding> | Entry<IssuedCertificate>) =>
    Math.max(
      ...[expires_at, ...previous.map((certificate) => certificate.expires_at)].map((at) => parseTimestamp(at) ?? 0),
    ),
);

interface Ownerless {
  reason: typeof nodeDeleted | 'service_removed';
  afterMs: number;
}

/** Forgets an expired certificate, and revokes one that has had no owner for long enough. */
function evaluate(
  look: Look,
  entry: Entry<CertificateBinding> | Entry<IssuedCertificate>,
  ownerless: Ownerless | undefined,
): void {
  const { monotonicMs } = look.snapshot;
  if (endOf(entry) < look.overMs) return forget(look, entry, 'it has expired');
  if (!ownerless) return;
  const sinceMs = look.before.get(entry.key) ?? monotonicMs;
  look.since.set(entry.key, sinceMs);
  if (monotonicMs - sinceMs >= ownerless.afterMs) revoke(look, entry, ownerless.reason);
}

/**
 * Plans to revoke the certificates of a deleted node, or of a service that has left a node, and to delete their record.
 */
function revoke(
  look: Look,
  entry: Entry<CertificateBinding> | Entry<IssuedCertificate>,
  reason: Ownerless['reason'],
): void {
  const { nowMs: atMs, tables } = look.snapshot;
  const held =
    'node_id' in entry.record ? { nodes: [], issued: [entry.record] } : { nodes: [entry.record], issued: [] };
  const isService = held.nodes.length === 0;
  // The service may be assigned to the node again, but a deleted node must join again.
  const writes = revocationsOf(held, { reason, by: 'controller', atMs, reissue: isService }).flatMap(
    (record): RecordWrite[] => {
      const existing = tables.revoked.get(record.fingerprint_sha256);
      const key = keyOf(tables.clusterId, 'revoked-certificate', record.fingerprint_sha256);
      if (!existing) return [{ key, record, expect: 0 }];
      const { revoked_at } = isRefused(existing.record, atMs) ? existing.record : record;
      const next = { ...existing.record, revoked_at, ...(!isService && { reissue: false }) };
      return sameJson(next, existing.record) ? [] : [replace(existing, next)];
    },
  );
  if (writes.length === 0) return forget(look, entry, 'it is no longer used, and already revoked');
  const { subject } = entry.record;
  look.revoked.push({
    kind: 'certificate_revoke',
    key: entry.key,
    reason: reason === nodeDeleted ? 'its node is deleted' : 'its service is no longer assigned to the node',
    writes: [...writes, remove(entry)],
    guards: [],
    acts: [{ actor: 'controller', action: 'certificate_revoked', subject, result: 'done', reason }],
  });
}

function isPast({ overMs }: Look, time: string): boolean {
  return (parseTimestamp(time) ?? Number.POSITIVE_INFINITY) < overMs;
}

function forget(look: Look, entry: Entry<AnyRecord>, reason: string): void {
  look.forgotten.push({ kind: 'certificate_delete', key: entry.key, reason, writes: [remove(entry)], guards: [] });
}
