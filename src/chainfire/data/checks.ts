// Checks of requests that do not depend on the contents of the store.
import { refused } from './errors.ts';
import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  sortOrders,
  sortTargets,
  type TxnRequest,
} from '#chainfire/wire/etcd.ts';
import { maxKeyBytes } from './records.ts';
import { holds, type KeyRange, keyRange } from './range.ts';

/** The limit for the comparisons and for each branch of a transaction. Those of nested transactions count too. */
const maxOps = 128;
/**
 * The limit for all operations of a transaction and its nested ones, whichever branch runs: each is compared with all
 * others.
 */
const maxNestedOps = 2048;

export function checkRange({ key, sort_order: order, sort_target: target }: RangeRequest): void {
  if (key.length === 0) throw refused('empty_key');
  if (order > sortOrders.descend || target > sortTargets.value) throw refused('invalid_sort');
}

export function checkPut({ key, value, lease, ignore_value: keepsValue, ignore_lease: keepsLease }: PutRequest): void {
  if (key.length === 0) throw refused('empty_key');
  if (key.length > maxKeyBytes) throw refused('key_too_long');
  if (keepsValue && value.length > 0) throw refused('value_provided');
  if (keepsLease && lease !== 0n) throw refused('lease_provided');
}

export function checkDelete({ key }: DeleteRangeRequest): void {
  if (key.length === 0) throw refused('empty_key');
}

/** Throws etcd's error if a transaction has too many operations, an invalid one, or changes a key twice. */
export function checkTransaction(request: TxnRequest, remainingOps = maxOps): void {
  const ops = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (ops > remainingOps) throw refused('too_many_ops');
  if (request.compare.some(({ key }) => key.length === 0)) throw refused('empty_key');
  for (const op of [...request.success, ...request.failure]) {
    if (op.request_range) checkRange(op.request_range);
    else if (op.request_put) checkPut(op.request_put);
    else if (op.request_delete_range) checkDelete(op.request_delete_range);
    else if (op.request_txn) checkTransaction(op.request_txn, remainingOps - ops);
    else throw refused('key_not_found');
  }
  // The remaining checks cover nested transactions too, so only the outermost call runs them.
  if (remainingOps !== maxOps) return;
  if (opsIn(request) > maxNestedOps) throw refused('too_many_ops');
  checkOnce(request.success);
  checkOnce(request.failure);
}

const opsIn = ({ success, failure }: TxnRequest): number =>
  [...success, ...failure].reduce((sum, { request_txn: inner }) => sum + 1 + (inner ? opsIn(inner) : 0), 0);

interface Touched {
  puts: Set<string>;
  deleted: KeyRange[];
}

/**
 * Throws `duplicate_key` if these operations put a key twice, or put and delete it, in branches that can run together.
 * Returns the keys that they put and the ranges that they delete, nested transactions included.
 */
function checkOnce(ops: readonly RequestOp[]): Touched {
  const puts = new Set<string>();
  // etcd ignores deletions that reach to the end of all keys, so such a transaction deletes, then puts. Chainfire does
  // the same.
  const deleted = ops.flatMap(({ request_delete_range: request }) => {
    const range = request && keyRange(request.key, request.range_end);
    return range?.to ? [range] : [];
  });
  const addPut = (key: string, putsOfOtherBranch?: ReadonlySet<string>): void => {
    if (puts.has(key) && !putsOfOtherBranch?.has(key)) throw refused('duplicate_key');
    const bytes = Buffer.from(key, 'latin1');
    if (deleted.some((range) => holds(range, bytes))) throw refused('duplicate_key');
    puts.add(key);
  };
  for (const { request_txn: inner } of ops) {
    if (!inner) continue;
    const success = checkOnce(inner.success);
    const failure = checkOnce(inner.failure);
    for (const key of success.puts) addPut(key);
    // Only one of the two branches runs.
    for (const key of failure.puts) addPut(key, success.puts);
    deleted.push(...success.deleted, ...failure.deleted);
  }
  for (const { request_put: put } of ops) if (put) addPut(put.key.toString('latin1'));
  return { puts, deleted };
}
