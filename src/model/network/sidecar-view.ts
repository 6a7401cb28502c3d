// Types of a sidecar's answers on its admin socket, for photoncloud-ctl. Times are in milliseconds.
import type { MTLSPolicy } from '#model/core/generated.ts';

/** The path from a service of this node to an instance of another service, with its current load-balancing state. */
export interface CallPathView {
  source: string;
  endpoint: string;
  transport: string;
  latency_ms: number;
  under_way: number;
  /** Consecutive failures. */
  failures: number;
  /** How much longer the load balancer skips this endpoint. */
  left_out_ms: number;
}

export interface EndpointsView {
  service: string;
  exists: boolean;
  endpoints: { instance_id: string; ip: string; port: number; mesh_port?: number | undefined }[];
  ways: CallPathView[];
}

/** How calls from one service to another are secured, as seen by the sidecar on one side. */
export interface PairView {
  /** The calling service, or `*` for callers without an identity. */
  source: string;
  target: string;
  /** The side of the call that this sidecar is on. */
  side: 'outbound' | 'inbound';
  /** The transport that the caller uses, or the transports that the callee accepts. */
  transports: string[];
  rule: string;
  /** Whether the calls are allowed, and by which rule; only on the inbound side, which decides. */
  access?: 'allow' | 'deny';
  access_rule?: string;
}

export interface PoliciesView {
  pairs: PairView[];
  policies: MTLSPolicy[];
  /** Time since the sidecar was last sure to have the current policies. */
  stale_ms: number;
}

export interface ConnectionView {
  source: string;
  target: string;
  side: 'outbound' | 'inbound';
  transport: string;
  /** Address of the peer. */
  remote: string;
  /** Unix time in milliseconds. */
  since: number;
}

/** A service that called one of this node, within a day. */
export interface CallView {
  /** The calling service, or `*` for callers without an identity. */
  source: string;
  target: string;
  /** Unix time in milliseconds of its last connection; now if one is open. */
  last_seen: number;
  /** The sidecar refused these calls. */
  denied?: boolean;
}

/** A called service, and another node on which one of its instances accepts no connection from this node. */
export interface UnreachedTarget {
  target: string;
  node: string;
}

/** A service that was called in plaintext, and the node and IP address of the instance that got the call. */
export interface PlainCall extends UnreachedTarget {
  ip: string;
}

/** A policy, a revocation, an address or the cluster's record, as one process of a sidecar enforces it. */
export interface RecordText {
  key: string;
  /** Empty if the process has no such record. */
  text: string;
}
