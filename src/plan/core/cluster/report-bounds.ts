// Leaves out the parts of a report that are too large. Pure.
// Guarantees: no report makes the record of a node or an instance large. The controller writes these records again with
// each small change, and all sidecars read the instances.
import type { InstanceReport, NodeReport, OrderReport } from '#model/core/generated.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { observedPart } from '#plan/core/observed-instance.ts';

/** As JSON. */
const maxBytes = {
  capacity: 256,
  names: 18_432,
  policy: 16_384,
  pools: 4096,
  marked: 16_384,
  conditions: 16_384,
  details: 8192,
  copies: 8192,
  order: 16_384,
};

const sizeOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

/**
 * Leaves out the oversized parts of a node's report, and keeps the smallest conditions. The agent still enforces an
 * omitted policy.
 */
export function boundedNodeReport({
  capacity,
  conditions,
  local_names: names,
  marked_volumes: marked,
  policy,
  pools,
  ...rest
}: NodeReport): NodeReport {
  let remainingBytes = maxBytes.conditions;
  const bySize = (conditions ?? [])
    .map((condition) => ({ condition, bytes: sizeOf(condition) }))
    .sort((a, b) => a.bytes - b.bytes);
  const kept = new Set(bySize.flatMap(({ condition, bytes }) => ((remainingBytes -= bytes) >= 0 ? [condition] : [])));
  return {
    ...rest,
    ...(capacity && sizeOf(capacity) <= maxBytes.capacity && { capacity }),
    ...(names && sizeOf(names) <= maxBytes.names && { local_names: names }),
    ...(policy && sizeOf(policy) <= maxBytes.policy && { policy }),
    ...(pools && sizeOf(pools) <= maxBytes.pools && { pools }),
    ...(marked && sizeOf(marked) <= maxBytes.marked && { marked_volumes: marked }),
    ...(conditions && { conditions: conditions.filter((condition) => kept.has(condition)) }),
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
