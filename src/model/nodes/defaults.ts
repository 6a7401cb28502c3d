// Fills in the defaults of a node, and of the timings by which it counts as lost.
import type * as t from '#model/core/generated.ts';

export interface Timings {
  lease_s: number;
  node_grace_s: number;
  unfit_after_s: number;
  heartbeat_s: number;
  events_ttl_s: number;
}

/** Returns the timings of the cluster; the defaults if its meta record is not known yet. */
export function timingsOf(meta: t.ClusterMeta | undefined): Timings {
  const timings = meta?.timings ?? {};
  return {
    lease_s: timings.lease_s ?? 15,
    node_grace_s: timings.node_grace_s ?? 30,
    unfit_after_s: timings.unfit_after_s ?? 20,
    heartbeat_s: timings.heartbeat_s ?? 30,
    events_ttl_s: timings.events_ttl_s ?? 10_800,
  };
}

/**
 * Returns the inclusive range of ports that may be allocated on a node. The default is outside the kernel's ephemeral
 * range.
 */
export function portRangeOf(node: Pick<t.Node, 'port_range'>): { from: number; to: number } {
  return { from: node.port_range?.from ?? 20_000, to: node.port_range?.to ?? 29_999 };
}

/** Returns the address that apps on a node listen on. */
export function appAddrOf(node: Pick<t.Node, 'app_addr'>): string {
  return node.app_addr ?? '127.0.0.1';
}

/** Returns the operator's intent for a node. */
export function intentOf(node: Pick<t.Node, 'intent'>): NonNullable<t.Node['intent']> {
  return node.intent ?? 'active';
}

/** Returns the node's state as the controller determined it. */
export function nodeStateOf(node: Pick<t.Node, 'state'>): NonNullable<t.Node['state']> {
  return node.state ?? 'pending';
}
