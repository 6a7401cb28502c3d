// Checks whether a request is allowed: every key and range that it touches, in nested transactions too, on both
// branches.
import { refused } from '#chainfire/data/errors.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from '#chainfire/wire/etcd.ts';
import type { Leases } from '#chainfire/data/leases.ts';
import { keyRange } from '#chainfire/data/range.ts';
import type { Access, Actor } from './users.ts';

function permit(actor: Actor, access: Access, key: Buffer, rangeEnd: Buffer): void {
  const range = keyRange(key, rangeEnd);
  if (range && !actor.may(access, range)) throw refused('permission_denied');
}

const oneKey = Buffer.alloc(0);

export function permitRange(actor: Actor, { key, range_end: rangeEnd }: RangeRequest): void {
  permit(actor, 'read', key, rangeEnd);
}

export function permitPut(actor: Actor, { key, prev_kv: returnsPrevious, lease }: PutRequest, leases: Leases): void {
  permit(actor, 'write', key, oneKey);
  if (returnsPrevious) permit(actor, 'read', key, oneKey);
  if (lease !== 0n) permitLease(actor, lease, leases);
}

export function permitDelete(
  actor: Actor,
  { key, range_end: rangeEnd, prev_kv: returnsPrevious }: DeleteRangeRequest,
): void {
  permit(actor, 'write', key, rangeEnd);
  if (returnsPrevious) permit(actor, 'read', key, rangeEnd);
}

/**
 * Throws `permission_denied` unless the actor has this access to all keys of a lease. Revoking a lease deletes its
 * keys, and attaching a key or keeping the lease alive decides when they are deleted: all need the right to write them.
 * Listing the keys needs the right to read them. Reads one key for each range with this right: a lease can have any
 * number.
 */
export function permitLease(
  actor: Actor,
  lease: bigint,
  leases: Pick<Leases, 'keysOf'>,
  access: Access = 'write',
): void {
  // The empty buffer sorts first. Each round finds a key of the lease, and skips the permitted range around it.
  for (let from: Buffer | undefined = oneKey; from;) {
    const [key] = leases.keysOf(lease, from);
    if (!key) return;
    const range = actor.rangeAround(access, key);
    if (!range) throw refused('permission_denied');
    from = range.to;
  }
}

export function permitTransaction(actor: Actor, request: TxnRequest, leases: Leases): void {
  if (actor.isRoot) return;
  for (const { key, range_end: rangeEnd } of request.compare) permit(actor, 'read', key, rangeEnd);
  for (const op of [...request.success, ...request.failure]) permitOp(actor, op, leases);
}

function permitOp(actor: Actor, op: RequestOp, leases: Leases): void {
  if (op.request_range) permitRange(actor, op.request_range);
  if (op.request_put) permitPut(actor, op.request_put, leases);
  if (op.request_delete_range) permitDelete(actor, op.request_delete_range);
  if (op.request_txn) permitTransaction(actor, op.request_txn, leases);
}
