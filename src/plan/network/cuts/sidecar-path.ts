// Decides from tests whether the containers of this node reach their sidecar, which has their DNS server and takes
// their calls. Pure.
// Guarantees: no test involves an app. One success ends the critical problem, so an app can cause only a warning about
// itself beside others that work.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { dnsAddressOf } from '#model/network/service-range.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import { networkAt } from '#plan/network/firewall/local-connections.ts';

/** Returns the failures in a row that are a problem: one for each service, and for longer than a sidecar restarts. */
export const failuresForReport = (services: number): number => Math.max(4, services);

/** A service counts once its own tests have failed for this long. A sidecar restarts in less time. */
export const failingForReportMs = 15_000;

/** Returns the least time until the next test. `isUrgent`: a failure awaits its confirmation, or all tests fail. */
export const testPauseMs = (isUrgent: boolean): number => (isUrgent ? 5000 : 20_000);

/** A condition has room for so many texts. */
const maxServices = 64;

/** A test from the network of a container. */
export interface SidecarProbe {
  service: string;
  pid: number;
  dnsAddress: string;
}

/**
 * Returns a test for each service that has a running container and a sidecar. Returns undefined while a test would show
 * nothing, because the agent's own rules are not in effect.
 */
export function sidecarProbesOf(snapshot: NodeSnapshot, work: readonly LocalInstance[]): SidecarProbe[] | undefined {
  const { firewall, mesh } = snapshot;
  const rules = firewall?.view.known && firewall.view.value.table === 'current' ? writtenRulesOf(snapshot) : undefined;
  if (!rules) return undefined;
  if (rules.range === undefined) return [];

  const dnsAddress = dnsAddressOf(rules.range);
  const byService = new Map<string, SidecarProbe>();
  for (const { assignment, memory, unit } of work) {
    const pid = unit.known && unit.value?.state === 'running' ? unit.value.pid : undefined;
    const bridge = networkAt(firewall?.lastNetworks ?? [], memory.address ?? '')?.bridge;
    const hasNames = rules.bridges.some((rule) => rule.bridge === bridge && rule.namesPort !== undefined);
    if (pid !== undefined && hasNames && mesh.served.has(assignment.service) && !mayHaveFirewall(assignment))
      byService.set(assignment.service, { service: assignment.service, pid, dnsAddress });
  }
  return [...byService.values()];
}

/** Checks whether an app may filter or route its own packets, as the client of a VPN does. */
function mayHaveFirewall({ run }: LocalInstance['assignment']): boolean {
  const capabilities = run?.sandbox?.cap_add ?? [];
  return run?.privileged === true || capabilities.some((name) => /^(CAP_)?(NET_ADMIN|ALL)$/i.test(name));
}

/** Returns the problem of a node whose containers do not reach their sidecar. */
export function sidecarPathProblem({ firewall }: NodeSnapshot): Reason<'sidecar_unreachable'> | undefined {
  const failure = firewall?.sidecarFailure;
  return (
    failure && reasonOf('sidecar_unreachable', { fails: failure.resolves ? 'calls' : 'names', chains: failure.chains })
  );
}

/** Returns the problem of a node on which only some services do not reach their sidecar. */
export function cutOffServicesProblem({ firewall }: NodeSnapshot): Reason<'services_cut_off'> | undefined {
  const services = firewall?.cutOffServices ?? [];
  return services.length === 0 ? undefined : reasonOf('services_cut_off', { services: services.slice(0, maxServices) });
}
