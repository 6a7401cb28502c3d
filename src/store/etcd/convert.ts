// Converts between etcd's messages and the types of the Store port.
// Guarantees: revisions are exact numbers; lease ids stay decimal text.
import { CompareResult, CompareTarget, type ICompare, type IKeyValue, type IRequestOp } from 'etcd3';
import type { Guard, KeyValue, Operation } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { rangeOf } from '#store/limits.ts';

/** Parses a revision: etcd3 returns 64-bit numbers as decimal text. Throws `internal` above 2^53. */
export function revisionNumber(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value))
    throw new PhotonError('internal', `etcd's revision ${text} is too large for an exact number`);
  return value;
}

/** Decodes key and value as UTF-8. Throws as `revisionNumber`. */
export function keyValue(kv: IKeyValue): KeyValue {
  return {
    key: kv.key.toString('utf8'),
    value: kv.value.toString('utf8'),
    createRevision: revisionNumber(kv.create_revision),
    modRevision: revisionNumber(kv.mod_revision),
    version: revisionNumber(kv.version),
    lease: kv.lease,
  };
}

/** Returns the range that `rangeOf` defines for the prefix, as fields of a request. */
export function rangeRequest(prefix: string): { key: Buffer; range_end?: Buffer } {
  const { start, end } = rangeOf(prefix);
  return { key: Buffer.from(start), ...(end !== undefined && { range_end: Buffer.from(end) }) };
}

/** Returns the comparison for equality that a transaction needs for this guard. */
export function compareOf(guard: Guard): ICompare {
  const key = Buffer.from(guard.key);
  const result = CompareResult.Equal;
  if ('modRevision' in guard) return { key, result, target: CompareTarget.Mod, mod_revision: guard.modRevision };
  if ('createRevision' in guard)
    return { key, result, target: CompareTarget.Create, create_revision: guard.createRevision };
  return { key, result, target: CompareTarget.Value, value: Buffer.from(guard.value) };
}

/** Returns the operation of a transaction. */
export function requestOf(operation: Operation): IRequestOp {
  const key = Buffer.from(operation.key);
  if (operation.type === 'delete')
    return {
      request_delete_range: { key, ...(operation.end !== undefined && { range_end: Buffer.from(operation.end) }) },
    };
  return {
    request_put: {
      key,
      value: Buffer.from(operation.value),
      ...(operation.lease !== undefined && { lease: operation.lease }),
    },
  };
}
