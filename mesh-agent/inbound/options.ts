// The inputs of a mesh port, which its modules share.
import type { BasePorts } from '#platform/ports.ts';
import type { AccessDecision } from '#plan/network/policies/access-policy.ts';
import type { Caller, PolicyRule } from '#plan/network/policies/mtls-policy.ts';
import type { Refusals } from '#plan/network/policies/refusal-counts.ts';
import type { InstanceConfig } from '#mesh-agent/config/config.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import type { Clients } from '#mesh-agent/io/client-shares.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import type { Membership } from '#mesh-agent/io/server-names.ts';
import type { AccessLog } from '#mesh-agent/telemetry/access-log.ts';
import type { CallWindow } from '#mesh-agent/telemetry/call-window.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import type { RecentCalls } from '#mesh-agent/telemetry/recent-calls.ts';

/** Whether a connection is admitted, whether its caller may call the service, and by which rules. */
export interface PolicyResult {
  admitted: boolean;
  rule: PolicyRule;
  access: AccessDecision;
}

/** What a mesh port gets from its service. */
export interface InboundOptions extends BasePorts {
  service: string;
  stack: () => string | undefined;
  /** The service with its port, as callers name it. */
  called: string;
  /** Whether requests are parsed, so that the app gets the caller's identity. */
  sendsPeer: () => boolean;
  clusterId: string;
  instance: InstanceConfig;
  identity: Identity | undefined;
  check: (caller: Caller) => PolicyResult;
  /** Whether the calls of a service need TLS even within this process. */
  needsTls: (source: string) => boolean;
  /** Resolves when a refusal of the caller can no longer be due to a late record. */
  awaitRecords: (caller: Caller) => Promise<void>;
  revoked: () => ReadonlySet<string>;
  /** Whether the service has another instance that accepts calls. */
  hasOther: () => boolean;
  /** The result of the instance's checks; undefined if it has no subsets, or has ended. */
  membership: () => Membership | undefined;
  /** Whether this sidecar follows the store. */
  hasStore: () => boolean;
  clients: Clients;
  limits: Limits;
  metrics: MeshMetrics;
  refusals: Refusals;
  recentCalls: RecentCalls;
  accessLog: AccessLog;
}

/** The options as the modules of a port see them. */
export interface PortContext extends Omit<InboundOptions, 'instance' | 'identity'> {
  /** The current configuration, which changes while connections are open. */
  instance: () => InstanceConfig;
  calls: CallWindow;
}
