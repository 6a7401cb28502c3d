// Leaves out the parts of a report that are too large. Pure.
// Guarantees: no report makes the record of a node or an instance large. The controller writes these records again with
// each small change, and all sidecars read the instances.
import type { Condition, InstanceReport, NodeReport, OrderReport } from '#model/core/generated.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { observedPart } from '#plan/core/observed-instance.ts';

/** As JSON. */
const maxBytes = {
  capacity: 256,
  names: 18_432,
  policy: 16_384,
  pools: 4096,
  marked: 16_384,
  paths: 16_384,
  conditions: 16_384,
  details: 8192,
  copies: 8192,
  order: 16_384,
};

const sizeOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

/**
 * Returns a node's report without the parts that exceed their size limit. Of the conditions, it keeps the smallest ones
 * that fit together, in their original order. The agent still enforces an omitted policy.
 */
export function boundedNodeReport({
  capacity,
  conditions,
  local_names: names,
  marked_volumes: marked,
  policy,
  pools,
  previous_bind_mounts: paths,
  ...rest
}: NodeReport): NodeReport {
  const bySize = (conditions ?? [])
    .map((condition) => ({ condition, bytes: sizeOf(condition) }))
    .sort((a, b) => a.bytes - b.bytes);
  const fitting = new Set<Condition>();
  let remainingBytes = maxBytes.conditions;
  for (const { condition, bytes } of bySize) {
    remainingBytes -= bytes;
    if (remainingBytes >= 0) fitting.add(condition);
  }

  return {
    ...rest,
    ...(capacity && sizeOf(capacity) <= maxBytes.capacity && { capacity }),
    ...(names && sizeOf(names) <= maxBytes.names && { local_names: names }),
    ...(policy && sizeOf(policy) <= maxBytes.policy && { policy }),
    ...(pools && sizeOf(pools) <= maxBytes.pools && { pools }),
    ...(marked && sizeOf(marked) <= maxBytes.marked && { marked_volumes: marked }),
    ...(paths && sizeOf(paths) <= maxBytes.paths && { previous_bind_mounts: paths }),
    ...(conditions && { conditions: conditions.filter((condition) => fitting.has(condition)) }),
  };
}

/**
 * Returns the report without its oversized parts, and without unknown fields, which can take twenty times their size in
 * memory.
 */
export function boundedInstanceReport(report: InstanceReport): InstanceReport {
  const { copies, reason_details: details, ...rest } = observedPart(report);
  return {
    ...rest,
    ...(details && sizeOf(details) <= maxBytes.details && { reason_details: details }),
    ...(copies && sizeOf(copies) <= maxBytes.copies && { copies }),
    reported_at: report.reported_at,
  };
}

/** Returns the status in the report of an order; undefined if it is too large. */
export function boundedOrderStatus({ status }: OrderReport): OrderStatus | undefined {
  return sizeOf(status) <= maxBytes.order ? status : undefined;
}
